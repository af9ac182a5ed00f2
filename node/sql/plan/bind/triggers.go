package bind

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

const whenClause = "trigger WHEN conditions"

// oldAndNew returns what the WHEN condition of a trigger sees: the old row's columns, then the new row's.
func (b *Binder) oldAndNew(t *catalog.Table) *tableRow {
	old, row := b.tableRow(t, "old"), b.tableRow(t, "new")
	return &tableRow{scope: &scope{items: slices.Concat(old.scope.items, row.scope.items)}, cols: slices.Concat(old.cols, row.cols)}
}

// triggers binds the triggers of a table that the statement writes.
func (b *Binder) triggers(t *catalog.Table) (out []logical.Trigger, err error) {
	for i := range t.Triggers {
		tr := logical.Trigger{Trigger: &t.Triggers[i]}
		if tr.Enabled == catalog.TriggerDisabled {
			continue
		}
		if tr.When != "" {
			rows := b.oldAndNew(t)
			if tr.Condition, err = b.snippet(tr.When, rows.scope, whenClause); err != nil {
				return nil, err
			}
			if tr.Condition, err = b.boolean(tr.Condition, "WHEN", -1); err != nil {
				return nil, err
			}
			tr.Condition = rows.slots(tr.Condition)
		}
		out, b.Result.Calls = append(out, tr), true
	}
	return out, nil
}

// DefineWhen checks the WHEN condition of a trigger, and sets its When and Reads. st is the statement that n is a part of.
func DefineWhen(ctx context.Context, opts Options, st *parser.Statement, n *ast.Node, t *catalog.Table, tr *catalog.Trigger) (err error) {
	times := map[int32]string{} // by location
	opts.MaxParams, opts.oldAndNew = -1, true
	opts.Literal = func(location int32, typ types.OID, v types.Datum) {
		if category, _ := category(typ); category == 'D' {
			times[location] = types.Text(typ, v, types.DefaultEnv())
		}
	}
	b := New(ctx, st, opts)
	n = proto.CloneOf(n) // REQUIRES: all sessions share the tree
	ast.Walk(n, func(m proto.Message) {
		if s, ok := m.(*ast.SubLink); ok && err == nil {
			err = b.errorf(s.Location, pgerrcode.FeatureNotSupported, "cannot use subquery in trigger WHEN condition")
		}
	})
	var e expr.Expr
	if err == nil {
		e, err = b.expr(&exprCtx{scope: b.oldAndNew(t).scope, clause: whenClause}, n)
	}
	if err == nil {
		_, err = b.boolean(e, "WHEN", location(n))
	}
	tr.Reads = nil
	ast.Walk(n, func(m proto.Message) {
		switch v := m.(type) {
		case *ast.ColumnRef:
			if err == nil {
				err = b.readInWhen(v, t, tr)
			}
		case *ast.A_Const:
			if text, ok := times[v.Location]; ok && v.GetSval() != nil {
				v.GetSval().Sval = text
			}
		}
	})
	if err != nil {
		return err
	}
	text, err := parser.DeparseExpr(n)
	if err != nil {
		return err
	}
	to := catalog.TypeRef{OID: types.OIDBool, Mod: -1}
	var ok bool
	if tr.When, ok = Definition(ctx, opts, text, t, to); !ok {
		tr.When = "(" + Pinned(ctx, opts, text, t, to) + ")"
	}
	return nil
}

// readInWhen notes a column that a WHEN condition reads, and refuses a row that the trigger does not have.
func (b *Binder) readInWhen(r *ast.ColumnRef, t *catalog.Table, tr *catalog.Trigger) error {
	parts := names(r.Fields)
	refuse := func(text string) error { return b.errorf(r.Location, pgerrcode.InvalidObjectDefinition, "%s", text) }
	c := t.ColumnByName(parts[len(parts)-1])
	if len(parts) == 1 {
		c = nil // the whole row
	}
	generated := func(g catalog.Column) bool { return g.Generated != "" && (c == nil || c.ID == g.ID) }
	switch i := slices.IndexFunc(t.Columns, generated); {
	case tr.Type&catalog.TriggerRow == 0:
		return refuse("statement trigger's WHEN condition cannot reference column values")
	case parts[0] == "old" && tr.Type&catalog.TriggerInsert != 0:
		return refuse("INSERT trigger's WHEN condition cannot reference OLD values")
	case parts[0] == "new" && tr.Type&catalog.TriggerDelete != 0:
		return refuse("DELETE trigger's WHEN condition cannot reference NEW values")
	case parts[0] == "new" && tr.Type&catalog.TriggerBefore != 0 && i >= 0:
		e := b.errorf(r.Location, pgerrcode.InvalidObjectDefinition, "BEFORE trigger's WHEN condition cannot reference NEW generated columns")
		if c == nil {
			return e.WithDetail("A whole-row reference is used and the table contains generated columns.")
		}
		return e.WithDetail("Column \"%s\" is a generated column.", c.Name)
	case c != nil && !slices.Contains(tr.Reads, c.ID):
		tr.Reads = append(tr.Reads, c.ID)
	}
	return nil
}

// comparesRecords reports whether a WHEN condition compares OLD with NEW. They are two values then, not two lists: NULL
// fields are equal, and a column that has no equality does not keep the condition from being bound.
func (x *exprCtx) comparesRecords(l, r *expr.Row) bool {
	return x.clause == whenClause && l.Names != nil && r.Names != nil
}
