package plpgsql

import (
	"cmp"
	"context"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func builtin(oid types.OID) *Type { return &Type{OID: oid, Mod: -1} }

// elem returns the element type of an array, or 0.
func (t *Type) elem() types.OID {
	if b, ok := types.Lookup(t.OID); ok && b.IsArray() {
		return b.Elem
	}
	return 0
}

// describe completes a composite type with its fields, and resolves a domain.
func describe(ctx context.Context, h Host, t *Type) (*Type, error) {
	if t.Fields != nil || !t.OID.IsComposite() && !t.OID.Element().IsDomain() {
		return t, nil
	}
	full, err := t.current(ctx, h.Catalog)
	return &full, err
}

// current looks the type up again.
func (t *Type) current(ctx context.Context, cat Catalog) (Type, error) {
	return cat.Type(ctx, &ast.TypeName{TypeOid: uint32(cmp.Or(t.Domain, t.OID)), Typemod: t.Mod})
}

// dataType reads the type of a declaration. It returns a variable that has the type.
func (c *compiler) dataType(name string) (*variable, error) {
	first := c.peek()
	parts := c.dotted()
	n := 2*len(parts) - 1
	var like *variable
	var err error
	if parts != nil && c.ahead(n).is("%") && (c.ahead(n+1).is("type") || c.ahead(n+1).is("rowtype")) {
		c.at += n + 2
		if c.last().is("type") {
			like, err = c.typeOf(parts)
		} else {
			like, err = c.lookUp(func(ctx context.Context, cat Catalog) (Type, error) { return cat.RowType(ctx, parts) })
		}
		if like == nil && err == nil {
			return nil, c.near(c.ahead(-2), "syntax error")
		}
	} else if like, err = c.namedType(); err != nil {
		return nil, pgerror.Amend(err, func(e *pgerror.Error) {
			if e.Position == 0 {
				e.Position = c.syntaxAt(first, "").Position
			}
		})
	}
	if err != nil {
		return nil, err
	}
	if b, ok := types.Lookup(like.typ.OID); ok && b.IsPseudo() && b.OID != types.OIDRecord {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "variable \"%s\" has pseudo-type %s", name, types.TypeName(b.OID))
	}
	return like, nil
}

func (c *compiler) lookUp(resolve func(context.Context, Catalog) (Type, error)) (*variable, error) {
	t, err := resolve(c.ctx, c.host.Catalog)
	return &variable{typ: &t, resolve: resolve}, err
}

// typeOf resolves name%TYPE: a variable, or a column of a table. It returns nil if there is neither.
func (c *compiler) typeOf(parts []string) (*variable, error) {
	if v, used := c.names.find(parts); used == len(parts) {
		return v, nil
	}
	if len(parts) == 1 {
		return nil, nil
	}
	table, column := parts[:len(parts)-1], parts[len(parts)-1]
	like, err := c.lookUp(func(ctx context.Context, cat Catalog) (Type, error) {
		row, err := cat.RowType(ctx, table)
		if err != nil {
			return Type{}, err
		}
		i := row.field(column)
		if i < 0 {
			return Type{}, pgerror.New(pgerrcode.UndefinedColumn, "column \"%s\" of relation \"%s\" does not exist", column, strings.Join(table, "."))
		}
		return row.Fields[i].Type.current(ctx, cat)
	})
	if e, ok := err.(*pgerror.Error); ok && (e.Code == pgerrcode.UndefinedTable || e.Code == pgerrcode.UndefinedColumn) { //nolint:errorlint // not what wraps one
		return nil, nil
	}
	return like, err
}

// namedType reads a type's name, which PostgreSQL's grammar parses.
func (c *compiler) namedType() (*variable, error) {
	first := c.peek()
	for depth := 0; ; c.next() {
		t := c.peek()
		if t.kind == 0 {
			return nil, c.near(t, "incomplete data type declaration")
		}
		if t.is(";") || t.is("collate") || t.is("not") || t.assigns() || t.is("default") || depth == 0 && (t.is(",") || t.is(")")) {
			break
		}
		if t.is("(") {
			depth++
		} else if t.is(")") {
			depth--
		}
	}
	if c.peek() == first {
		return nil, c.near(first, "missing data type declaration")
	}
	// Nothing but a type's name fits here.
	const prefix = "DROP TYPE "
	sts, err := parser.Parse(prefix + c.body[first.start:c.last().end])
	if err != nil {
		return nil, c.within(err, first.start, len(prefix))
	}
	name := sts[0].Node.GetDropStmt().GetObjects()[0].GetTypeName()
	like, err := c.lookUp(func(ctx context.Context, cat Catalog) (Type, error) { return cat.Type(ctx, name) })
	if t := like.typ; t.Fields == nil && t.Domain == 0 && !t.OID.IsUser() {
		like.resolve = nil
	}
	return like, err
}
