package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// scope is the names that an expression of one query level sees.
type scope struct {
	parent *scope
	items  []*nsItem
}

// nsItem is a FROM item, or the merged columns of a JOIN USING (then alias is empty).
type nsItem struct {
	schema string // of a table without an alias
	alias  string
	cols   []nsCol
	// table is the name of the relation behind an alias, for hints.
	table string
	// relation is set for a stored table, scan for the node that reads it.
	relation *catalog.Table
	scan     *logical.Scan
	virtual  catalog.ID // the OID of a virtual table
	// whole, if set, is what the whole row has in place of cols: see keepWholeRow.
	whole []nsCol
	// viewed is the table below the view that the statement writes: see showAsView.
	viewed *catalog.Table
	// function: the only column of a function's item is what the alias as a value means.
	function bool
	// hidden items can't be named at all: a FROM item before LATERAL applies.
	lateralOnly bool
	// missing is set on the side of an outer join that may have no row.
	missing *nullableSide
	// colsHidden: columns are found by qualified names only (a joined item under an alias).
	relHidden bool
}

type nsCol struct {
	logical.Column
	// merged columns are not found by their plain name: the USING column stands for them.
	merged bool
	hidden bool // not part of *: rowid and the like
	// value is set for a column of the view that the statement writes.
	value expr.Expr
}

// columns are those of the query itself, without the outer ones.
func (s *scope) columns() logical.Set {
	own := logical.Set{}
	for _, it := range s.items {
		for _, c := range it.cols {
			own.Add(c.Column)
		}
	}
	return own
}

// newItem makes an item of columns.
func newItem(alias string, cols []logical.Column) *nsItem {
	it := &nsItem{alias: alias}
	for _, c := range cols {
		it.cols = append(it.cols, nsCol{Column: c})
	}
	return it
}

// ref reads a column. Of a table that the statement otherwise only writes, that takes SELECT too.
func (b *Binder) ref(it *nsItem, c *nsCol, loc int32) *expr.Col {
	if it.relation != nil {
		b.needs(it.relation, catalog.PrivSelect)
	}
	b.noteObject(catalog.ColumnOf(c.Table, c.Attr))
	r := c.Ref()
	r.Location = loc
	if it.alias != "" {
		r.Name = it.alias + "." + c.Name
	} else {
		r.Name = c.Name
	}
	return r
}

// value is ref for an item that may be the view that the statement writes.
func (b *Binder) value(it *nsItem, c *nsCol, loc int32) expr.Expr {
	if it.viewed != nil {
		b.needsTarget(it.viewed, catalog.PrivSelect)
	}
	if c.value != nil {
		return c.value
	}
	return b.ref(it, c, loc)
}

// column finds a column by its plain name, in this query level and then outwards.
func (b *Binder) column(s *scope, name string, loc int32) (expr.Expr, error) {
	for lv := s; lv != nil; lv = lv.parent {
		var found expr.Expr
		for _, it := range lv.items {
			for i := range it.cols {
				c := &it.cols[i]
				if c.Name != name || c.merged || c.hidden {
					continue
				}
				if it.lateralOnly {
					return nil, b.errorf(loc, pgerrcode.UndefinedColumn, "column \"%s\" does not exist", name).
						WithDetail("There is a column named \"%s\" in table \"%s\", but it cannot be referenced from this part of the query.", name, it.alias)
				}
				if found != nil {
					return nil, b.errorf(loc, pgerrcode.AmbiguousColumn, "column reference \"%s\" is ambiguous", name)
				}
				found = b.value(it, c, loc)
				b.noteRef(s, it, loc, true)
			}
		}
		if found != nil {
			return found, nil
		}
		if name == "tableoid" && len(lv.items) == 1 {
			if e := b.systemColumn(lv.items[0], name); e != nil {
				return e, nil
			}
		}
	}
	return nil, nil
}

// item finds a FROM item by its alias.
func (b *Binder) item(s *scope, schema, alias string, loc int32) (*nsItem, error) {
	for lv := s; lv != nil; lv = lv.parent {
		var found *nsItem
		for _, it := range lv.items {
			if it.alias != alias || it.relHidden || it.alias == "" || schema != "" && it.schema != schema {
				continue
			}
			if it.lateralOnly {
				return nil, b.errorf(loc, pgerrcode.UndefinedTable, "invalid reference to FROM-clause entry for table \"%s\"", alias).
					WithDetail("There is an entry for table \"%s\", but it cannot be referenced from this part of the query.", alias)
			}
			if found != nil {
				return nil, b.errorf(loc, pgerrcode.AmbiguousAlias, "table reference \"%s\" is ambiguous", alias)
			}
			found = it
		}
		if found != nil {
			b.noteRef(s, found, loc, false)
			return found, nil
		}
	}
	return nil, nil
}

// missingFrom is the error for a table name that no FROM item has.
func (b *Binder) missingFrom(s *scope, alias string, loc int32) error {
	for lv := s; lv != nil; lv = lv.parent {
		for _, it := range lv.items {
			if it.table == alias && it.alias != alias {
				return b.errorf(loc, pgerrcode.UndefinedTable, "invalid reference to FROM-clause entry for table \"%s\"", alias).
					WithHint("Perhaps you meant to reference the table alias \"%s\".", it.alias)
			}
			if it.alias == alias { // in another schema
				return b.errorf(loc, pgerrcode.UndefinedTable, "invalid reference to FROM-clause entry for table \"%s\"", alias).
					WithHint("There is an entry for table \"%s\", but it cannot be referenced from this part of the query.", alias)
			}
		}
	}
	return b.errorf(loc, pgerrcode.UndefinedTable, "missing FROM-clause entry for table \"%s\"", alias)
}

// columnRef resolves a.b.c.
func (b *Binder) columnRef(s *scope, parts []string, loc int32) (expr.Expr, error) {
	switch len(parts) {
	case 1:
		e, err := b.column(s, parts[0], loc)
		if err != nil || e != nil {
			return e, err
		}
		if it, err := b.item(s, "", parts[0], loc); err != nil {
			return nil, err
		} else if it != nil {
			return b.wholeRow(it), nil
		}
		return nil, b.errorf(loc, pgerrcode.UndefinedColumn, "column \"%s\" does not exist", parts[0])
	case 2, 3, 4:
		schema, alias, name := "", parts[len(parts)-2], parts[len(parts)-1]
		if len(parts) > 2 {
			schema = parts[len(parts)-3]
		}
		it, err := b.item(s, schema, alias, loc)
		if err != nil {
			return nil, err
		}
		if it == nil {
			// A record column: c.field.
			if e, err := b.column(s, alias, loc); err == nil && e != nil && len(parts) == 2 && e.Type() == types.OIDRecord {
				return nil, b.unsupported(loc, "selecting a field of an anonymous record")
			}
			return nil, b.missingFrom(s, alias, loc)
		}
		var found expr.Expr
		for i := range it.cols {
			if c := &it.cols[i]; c.Name == name && !c.hidden {
				if found != nil {
					return nil, b.errorf(loc, pgerrcode.AmbiguousColumn, "column reference \"%s\" is ambiguous", name)
				}
				found = b.value(it, c, loc)
			}
		}
		if found == nil {
			if e := b.systemColumn(it, name); e != nil {
				return e, nil
			}
			return nil, b.errorf(loc, pgerrcode.UndefinedColumn, "column %s.%s does not exist", alias, name)
		}
		return found, nil
	}
	return nil, b.errorf(loc, pgerrcode.SyntaxError, "improper qualified name (too many dotted names)")
}

// systemColumn knows tableoid, which is constant here.
func (b *Binder) systemColumn(it *nsItem, name string) expr.Expr {
	if name != "tableoid" {
		return nil
	}
	oid := it.virtual
	if it.relation != nil {
		oid = it.relation.ID
		b.needs(it.relation, catalog.PrivSelect)
	}
	if oid != 0 {
		return &expr.Const{Val: types.NewInt(int64(oid)), Typ: types.OIDOID, TMod: -1, Location: -1}
	}
	return nil
}

// wholeRow is a reference to a FROM item as a record.
func (b *Binder) wholeRow(it *nsItem) expr.Expr {
	b.unwritten = b.unwritten || b.opts.oldAndNew // the row must follow the table's columns
	r := &expr.Row{}
	for _, c := range it.whole {
		if c.value == nil {
			c.value = c.Ref()
		}
		r.Args, r.Names = append(r.Args, c.value), append(r.Names, c.Name)
	}
	for i := range it.cols {
		if c := &it.cols[i]; !c.hidden && it.whole == nil {
			r.Args = append(r.Args, b.value(it, c, -1))
			r.Names = append(r.Names, c.Name)
		}
	}
	if len(r.Args) == 1 && it.function {
		return r.Args[0] // a function's alias names its only column
	}
	if it.missing != nil {
		r.Present = b.presence(it.missing)
	}
	return r
}

// nullableSide is an input of an outer join whose columns are NULL where no row matches. A
// whole-row reference to an item of it needs to know that, so the first one adds a column to
// the input that is true in each row.
type nullableSide struct {
	input   *logical.Node
	items   []*nsItem
	present logical.Column // ID 0: nobody has asked yet
	// above are the projections between the join and the scope; they must pass the column on.
	above []*logical.Project
}

// markNullable notes which items an outer join can leave without a row. An item that was
// nullable before stays so by its own join: what is NULL there is NULL above as well.
func markNullable(input *logical.Node, items []*nsItem) {
	side := &nullableSide{input: input, items: items}
	for _, it := range items {
		if it.missing == nil {
			it.missing = side
		}
	}
}

// passOn makes a new projection above items carry the columns that tell whether they have a row.
func passOn(p *logical.Project, items []*nsItem) {
	seen := map[*nullableSide]bool{}
	for _, it := range items {
		s := it.missing
		if s == nil || seen[s] {
			continue
		}
		seen[s] = true
		s.above = append(s.above, p)
	}
}

func (b *Binder) presence(s *nullableSide) expr.Expr {
	if s.present.ID == 0 {
		s.present = logical.Column{ID: b.newID(), Name: "(present)", Typ: types.OIDBool, Mod: -1}
		p := &logical.Project{In: *s.input}
		for _, c := range p.In.Cols() {
			p.Columns, p.Exprs = append(p.Columns, c), append(p.Exprs, c.Ref())
		}
		p.Columns, p.Exprs = append(p.Columns, s.present), append(p.Exprs, boolConst(true))
		*s.input = p
		var below []*nsItem
		for _, it := range s.items {
			if it.missing != s {
				below = append(below, it)
			}
		}
		passOn(p, below)
		for _, up := range s.above {
			up.Columns, up.Exprs = append(up.Columns, s.present), append(up.Exprs, s.present.Ref())
		}
	}
	return s.present.Ref()
}
