package bind

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// Definition returns an expression's text as PostgreSQL shows it in its catalogs, for a default (table is nil)
// or a check over a table's columns, of which to is the type. The text means the same in every session. ok is
// false if the expression has a form that can't be written like that.
func Definition(ctx context.Context, opts Options, text string, table *catalog.Table, to catalog.TypeRef) (out string, ok bool) {
	written := &Uses{}
	opts.Uses = written
	if out, ok = define(ctx, opts, text, table, to); !ok || out == "" {
		return out, ok
	}
	// Each use reads the text again: it must say the same. Some casts are added the first time, as in PostgreSQL.
	shown := &Uses{}
	opts.Uses, opts.reread = shown, true
	again, ok := define(ctx, opts, out, table, to)
	if opts.Uses = nil; ok && again != out {
		var stays string
		stays, ok = define(ctx, opts, again, table, to)
		ok = ok && stays == again
	}
	for _, o := range written.Objects { // a name without its schema may mean another object
		ok = ok && slices.Contains(shown.Objects, o)
	}
	return shown.pin(out, len(selectPrefix)), ok
}

// Pinned pins the names of types and functions in an expression that Definition can't write. See catalog.PinnedID.
func Pinned(ctx context.Context, opts Options, text string, table *catalog.Table, to catalog.TypeRef) string {
	opts.Uses = &Uses{}
	define(ctx, opts, text, table, to)
	return opts.Uses.pin(text, len(selectPrefix))
}

const selectPrefix = "SELECT "

func define(ctx context.Context, opts Options, text string, table *catalog.Table, to catalog.TypeRef) (string, bool) {
	opts.written, opts.Literal = true, nil
	sts, err := parser.Parse(selectPrefix + text)
	if err != nil || len(sts) != 1 || len(sts[0].Node.GetSelectStmt().GetTargetList()) != 1 {
		return "", false
	}
	b := New(ctx, sts[0], opts)
	sc, names := &scope{}, map[expr.ColID]string{}
	if opts.oldAndNew {
		sc = b.oldAndNew(table).scope
		for _, it := range sc.items {
			for _, c := range it.cols {
				names[c.ID] = it.alias + "." + catalog.QuoteIdent(c.Name)
			}
		}
	} else if table != nil {
		var row []logical.Column
		for _, c := range table.Columns {
			id := b.newID()
			row, names[id] = append(row, logical.Column{ID: id, Name: c.Name, Typ: c.Type.OID, Mod: c.Type.Mod}), catalog.QuoteIdent(c.Name)
		}
		sc.items = []*nsItem{newItem(table.Name, row)}
	}
	written := sts[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val
	e, err := b.expr(&exprCtx{scope: sc, clause: "definitions"}, written)
	if err != nil {
		return "", false
	}
	if opts.inspect != nil {
		opts.inspect(written, e)
	}
	e, ok, err := b.coerce(e, to.OID, to.Mod, assignment, -1)
	if err != nil || !ok || b.unwritten {
		return "", false
	}
	if c, ok := expr.Strip(e).(*expr.Const); ok && c.Val.IsNull() && table == nil {
		return "", true // the same as no default
	}
	env := types.DefaultEnv()
	env.Names = opts.Env.Names
	return expr.Definition(e, env, func(id expr.ColID) string { return names[id] }, catalog.QuoteIdent)
}
