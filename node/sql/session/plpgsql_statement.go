package session

import (
	"context"
	"fmt"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plpgsql"
	"github.com/atolldb/atoll/node/sql/types"
)

// plStatement is a statement of a PL/pgSQL routine. It implements plpgsql.Statement.
type plStatement struct {
	plSession
	p       *prepared
	columns []frontend.Column // of info
	info    plpgsql.Info
}

// Prepare implements plpgsql.SQL.
func (h *plSession) Prepare(ctx context.Context, st *parser.Statement, vars plpgsql.Variables) (plpgsql.Statement, error) {
	p, err := h.s.prepareNested(ctx, st, vars, h.readOnly)
	if err != nil {
		return nil, err
	}
	p.variables = nil // the statement outlives the call
	out := &plStatement{plSession: *h, p: p, columns: p.Columns()}
	out.info.Row = rowType(out.columns)
	if p.cmd != nil {
		out.info.Writes = true
		return out, nil
	}
	out.info.Writes = len(p.plan.Written) > 0
	if p.plan.Kind == plan.Call {
		out.info.Writes, out.info.Outputs = true, callOutputs(p.plan, st.Node.GetCallStmt().Funccall)
	}
	if e := p.plan.Scalar(); e != nil {
		out.info.Simple = true
		if !p.plan.Frozen && plan.IsPure(e) {
			out.info.Pure = e
		}
	}
	return out, nil
}

func rowType(columns []frontend.Column) *plpgsql.Type {
	if columns == nil {
		return nil
	}
	t := &plpgsql.Type{OID: types.OIDRecord, Mod: -1, Fields: make([]plpgsql.Field, len(columns))}
	for i, c := range columns {
		t.Fields[i] = plpgsql.Field{Name: c.Name, Type: plpgsql.Type{OID: c.Type, Mod: c.TypeMod}}
	}
	return t
}

// Info implements plpgsql.Statement.
func (st *plStatement) Info() *plpgsql.Info { return &st.info }

// Stale implements plpgsql.Statement. A command has no plan to keep.
func (st *plStatement) Stale(ctx context.Context) (bool, error) {
	if st.p.cmd != nil || !sameColumns(st.columns, st.p.columns) {
		return true, nil
	}
	p := *st.p
	if p.plan.Frozen { // each run plans it again anyway
		thawed := *p.plan
		thawed.Frozen, p.plan = false, &thawed
	}
	var fresh bool
	err := st.s.within(ctx, st.readOnly, func() (err error) {
		fresh, err = p.fresh(ctx)
		return err
	})
	return !fresh, err
}

// Run implements plpgsql.Statement.
func (st *plStatement) Run(ctx context.Context, vars plpgsql.Variables, limit int64, each func([]types.Datum) error) (n int64, err error) {
	s, p := st.s, st.p
	if s.nest.unused && p.st.Node.GetVariableSetStmt() != nil {
		return 0, s.setBeforeUse(ctx, p.cmd)
	}
	s.nest.unused = false
	r := nestedRun{vars: vars, readOnly: st.readOnly, limit: limit}
	if checked := false; each != nil {
		r.row = func(row []types.Datum) error {
			// The catalog can change between Stale and the run.
			if !checked && !sameColumns(st.columns, p.Columns()) {
				return errChangedResult()
			}
			checked = true
			return each(row)
		}
	}
	if node := p.st.Node; node.GetFetchStmt() != nil || node.GetClosePortalStmt() != nil {
		r.readOnly = false // a cursor has its own snapshot, and changes nothing
	}
	n, err = s.runNested(ctx, p, r)
	p.variables = nil
	return n, err
}

// setBeforeUse runs SET in a transaction that a routine has just begun. SET TRANSACTION may replace that.
func (s *Session) setBeforeUse(ctx context.Context, set *command) error {
	s.tx.statements = 0
	s.nest.depth++
	_, err := set.run(ctx, nil)
	s.nest.depth--
	s.kvTxn().Step()
	s.tx.statements = 1
	return err
}

// Open implements plpgsql.Statement.
func (st *plStatement) Open(ctx context.Context, vars plpgsql.Variables, name string, scroll plpgsql.Scroll) (string, error) {
	s := st.s
	if st.p.cmd != nil || st.info.Writes {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "a cursor for %s is not supported", commandName(st.p.st)).
			WithHint("Use a FOR loop.")
	}
	if st.readOnly && st.p.plan.Locks {
		return "", errNotVolatile("SELECT FOR UPDATE")
	}
	if s.cursors[name] != nil {
		return "", pgerror.New(pgerrcode.DuplicateCursor, "cursor \"%s\" already in use", name)
	}
	s.nest.unused = false
	s.pl.opened++
	for n := s.pl.opened; name == "" || s.cursors[name] != nil; n++ {
		name = fmt.Sprintf("<unnamed portal %d>", n)
	}
	n := &ast.DeclareCursorStmt{Portalname: name, Query: st.p.st.Node}
	if scroll == plpgsql.MustScroll {
		n.Options = cursorScroll
	}
	declare := s.command(st.p.st.WithNode(&ast.Node{Node: &ast.Node_DeclareCursorStmt{DeclareCursorStmt: n}}))
	return name, s.within(ctx, st.readOnly, func() error {
		s.nest.variables = vars
		if _, err := declare.run(ctx, nil); err != nil {
			return err
		}
		s.cursors[name].opened = s.pl.opened
		return nil
	})
}

// closeOpenedSince closes the cursors that routines have opened since plState.opened was mark. A statement that runs
// again opens them again.
func (s *Session) closeOpenedSince(mark int64) {
	for name, c := range s.cursors {
		if c.opened > mark {
			c.close()
			delete(s.cursors, name)
		}
	}
}
