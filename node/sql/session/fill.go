package session

import (
	"context"
	"fmt"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// Statements that fill a table with a query's rows. They change the catalog as of now, like any schema change, but
// their query reads the transaction's snapshot.

// fillCommand returns the command of CREATE TABLE AS, SELECT INTO, CREATE MATERIALIZED VIEW or REFRESH MATERIALIZED
// VIEW; nil for other statements.
func (s *Session) fillCommand(st *parser.Statement) *command {
	create, refresh, name := st.Node.GetCreateTableAsStmt(), st.Node.GetRefreshMatViewStmt(), "CREATE TABLE AS"
	switch {
	case refresh != nil:
		name = "REFRESH MATERIALIZED VIEW"
	case create.GetObjtype() == ast.ObjectType_OBJECT_MATVIEW:
		name = "CREATE MATERIALIZED VIEW"
	case create != nil:
	case firstSelect(st.Node).GetIntoClause() != nil:
		create, name = &ast.CreateTableAsStmt{Query: proto.CloneOf(st.Node)}, "SELECT INTO"
		first := firstSelect(create.Query)
		create.Into, first.IntoClause = first.IntoClause, nil
	default:
		return nil
	}
	c := &command{catalog: true, fills: true}
	if create.GetObjtype() != ast.ObjectType_OBJECT_MATVIEW && create.GetQuery().GetSelectStmt() != nil {
		c.query = st.WithNode(create.Query)
	}
	c.run = func(ctx context.Context, _ frontend.RowWriter) (string, error) {
		if s.tx.readOnly {
			return "", readOnlyViolation(name)
		}
		if err := s.loadRole(ctx); err != nil {
			return "", err
		}
		defer s.opens(st)()
		s.tx.nestedCommand = s.tx.nestedCommand || s.nest.depth > 0
		var rows int64
		var err error
		switch {
		case refresh != nil:
			return name, s.refresh(ctx, st, refresh)
		case create.Objtype == ast.ObjectType_OBJECT_MATVIEW:
			rows, err = s.createMaterialized(ctx, st, create)
		default:
			rows, err = s.createTableAs(ctx, st, create, c)
		}
		if rows == notFilled {
			return name, err
		}
		return fmt.Sprintf("SELECT %d", rows), err
	}
	return c
}

// notFilled is the number of rows if the query did not run.
const notFilled = -1

// firstSelect returns the leftmost SELECT of a query, which may have INTO.
func firstSelect(n *ast.Node) *ast.SelectStmt {
	sel := n.GetSelectStmt()
	for sel.GetLarg() != nil {
		sel = sel.Larg
	}
	return sel
}

// changeCatalog runs the part of a statement that makes or empties its table.
func (s *Session) changeCatalog(ctx context.Context, st *parser.Statement, f func(context.Context, *ddl.Executor) (*catalog.Table, error)) (*catalog.Table, error) {
	defer s.kvTxn().Latest()()
	return f(s.catalogView().WithSteps(ctx), s.executor(ctx, st))
}

func (s *Session) createTableAs(ctx context.Context, st *parser.Statement, n *ast.CreateTableAsStmt, c *command) (int64, error) {
	p, args, err := s.sourceOf(ctx, n.Query, c)
	if err != nil {
		return 0, err
	}
	t, err := s.changeCatalog(ctx, st, func(ctx context.Context, x *ddl.Executor) (*catalog.Table, error) {
		return x.CreateTableAs(ctx, n, bind.NewColumns(p.plan.Columns))
	})
	if err != nil || t == nil || n.Into.SkipData {
		return notFilled, err
	}
	return s.fill(ctx, t, p, args)
}

// sourceOf plans the query of CREATE TABLE AS. The plan is final: the new table may hide one that the query reads.
func (s *Session) sourceOf(ctx context.Context, query *ast.Node, c *command) (*prepared, []types.Datum, error) {
	execute := query.GetExecuteStmt()
	if execute == nil {
		p := &prepared{s: s, st: c.query, paramTypes: c.params, final: true}
		return p, c.args, p.replan(ctx)
	}
	named, args, err := s.executeStmt(ctx, execute)
	if err != nil {
		return nil, nil, err
	}
	if named.cmd != nil || named.st.Node.GetSelectStmt() == nil {
		return nil, nil, pgerror.New(pgerrcode.WrongObjectType, "prepared statement is not a SELECT")
	}
	if err := named.ensure(ctx); err != nil {
		return nil, nil, err
	}
	p := *named
	p.final = true
	return &p, args, nil
}

func (s *Session) createMaterialized(ctx context.Context, st *parser.Statement, n *ast.CreateTableAsStmt) (int64, error) {
	t, err := s.changeCatalog(ctx, st, func(ctx context.Context, x *ddl.Executor) (*catalog.Table, error) {
		return x.CreateMaterialized(ctx, n)
	})
	if err != nil || t == nil || n.Into.SkipData {
		return notFilled, err
	}
	return s.populate(ctx, t)
}

func (s *Session) refresh(ctx context.Context, st *parser.Statement, n *ast.RefreshMatViewStmt) error {
	t, err := s.changeCatalog(ctx, st, func(ctx context.Context, x *ddl.Executor) (*catalog.Table, error) {
		return x.EmptyMaterialized(ctx, n)
	})
	if err == nil && !n.SkipData {
		_, err = s.populate(ctx, t)
	}
	return err
}

// populate fills a materialized view. Its query runs as the owner, so that no function in it gets the caller's rights.
func (s *Session) populate(ctx context.Context, t *catalog.Table) (rows int64, err error) {
	defer s.guards(guard{table: t, restricted: true})()
	err = s.asOwner(ctx, func() (err error) {
		rows, err = s.fillMaterialized(ctx, t)
		return err
	})
	return rows, err
}

func (s *Session) fillMaterialized(ctx context.Context, t *catalog.Table) (int64, error) {
	sts, err := parser.Parse(t.Materialized.Query)
	if err != nil {
		return 0, err
	}
	p := &prepared{s: s, st: sts[0], final: true, nested: true, stored: true}
	if err := p.replan(ctx); err != nil {
		return 0, err
	}
	if err := bind.CheckStored(t, p.plan.Columns); err != nil {
		return 0, err
	}
	return s.fill(ctx, t, p, nil)
}

// fill inserts a query's rows, and returns their number.
func (s *Session) fill(ctx context.Context, t *catalog.Table, p *prepared, args []types.Datum) (n int64, err error) {
	ins, err := s.newInserter(ctx, &copyStatement{st: p.st, table: t, columns: t.VisibleColumns()})
	if err != nil {
		return 0, err
	}
	defer ins.Close()
	ex, err := s.open(ctx, p, args, false)
	if err != nil {
		return 0, err
	}
	defer ex.close()
	defer s.catalogView().Running(nil)()
	defer s.nest.runs(ex.plan)()
	defer s.nest.runs(writing(t))()
	var rows [][]types.Datum
	for {
		b, err := ex.rows.Next(ctx, 0)
		if err != nil || b == nil {
			return n, err
		}
		rows = rows[:0]
		for i := range b.Len {
			rows = append(rows, b.Row(i))
		}
		if err := ins.Insert(ctx, rows); err != nil {
			return n, err
		}
		n += int64(b.Len)
	}
}

// defineView implements ddl.Executor.DefineView.
func (d definer) defineView(ctx context.Context, query *ast.Node) (*catalog.View, error) {
	return plan.DefineView(ctx, d.s.planContext(ctx), d.st.WithNode(query))
}
