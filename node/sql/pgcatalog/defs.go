package pgcatalog

import (
	"strings"
	"sync"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// indexDef is pg_get_indexdef.
func (s *snapshot) indexDef(t *catalog.Table, ix *catalog.Index, column int, pretty bool, path catalog.Path) string {
	if column > 0 {
		if column > len(ix.Columns) {
			if i := column - len(ix.Columns) - 1; i < len(ix.Stored) {
				return catalog.QuoteIdent(t.ColumnByID(ix.Stored[i]).Name)
			}
			return ""
		}
		return s.keyText(t, &ix.Columns[column-1], pretty, path)
	}
	var b strings.Builder
	b.WriteString("CREATE ")
	if ix.Unique || t.DeferrableKeyOf(ix) != nil {
		b.WriteString("UNIQUE ")
	}
	b.WriteString("INDEX " + catalog.QuoteIdent(ix.Name) + " ON ")
	if !pretty || !s.visible(t.Schema, t.Name, path) {
		b.WriteString(catalog.QuoteIdent(s.schemaName(t.Schema)) + ".")
	}
	b.WriteString(catalog.QuoteIdent(t.Name) + " USING " + ix.MethodName() + " (")
	for i, c := range ix.Columns {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(s.keyText(t, &c, pretty, path) + s.keyOptions(t, ix, &c, path))
		if c.Dir == catalog.Descending {
			b.WriteString(" DESC")
			if !c.NullsFirst {
				b.WriteString(" NULLS LAST")
			}
		} else if c.NullsFirst {
			b.WriteString(" NULLS FIRST")
		}
	}
	b.WriteByte(')')
	if len(ix.Stored) > 0 {
		b.WriteString(" INCLUDE (" + columnList(t, ix.Stored) + ")")
	}
	if ix.NullsNotDistinct {
		b.WriteString(" NULLS NOT DISTINCT")
	}
	if len(ix.Options) > 0 {
		b.WriteString(" WITH (" + optionList(ix.Options) + ")")
	}
	if e := s.expr(ix.Predicate, path); e != "" && pretty {
		b.WriteString(" WHERE " + builtins.Short(e))
	} else if e != "" {
		b.WriteString(" WHERE " + e)
	}
	return b.String()
}

// optionList prints options as pg_get_indexdef does: values quoted, unless they are plain words.
func optionList(opts []string) string {
	out := make([]string, 0, len(opts))
	for _, o := range opts {
		n, v, _ := strings.Cut(o, "=")
		if catalog.QuoteIdent(v) != v {
			v = "'" + strings.ReplaceAll(v, "'", "''") + "'"
		}
		out = append(out, n+"="+v)
	}
	return strings.Join(out, ", ")
}

func columnList(t *catalog.Table, ids []catalog.ColumnID) string {
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		if c := t.ColumnByID(id); c != nil {
			names = append(names, catalog.QuoteIdent(c.Name))
		}
	}
	return strings.Join(names, ", ")
}

// constraintDef is pg_get_constraintdef.
func (s *snapshot) constraintDef(t *catalog.Table, c *catalog.Constraint, pretty bool, path catalog.Path) string {
	var b strings.Builder
	switch c.Kind {
	case catalog.PrimaryKeyConstraint, catalog.UniqueConstraint:
		b.WriteString(map[catalog.ConstraintKind]string{catalog.PrimaryKeyConstraint: "PRIMARY KEY", catalog.UniqueConstraint: "UNIQUE"}[c.Kind])
		if ix := t.IndexByID(c.Index); ix != nil && ix.NullsNotDistinct {
			b.WriteString(" NULLS NOT DISTINCT")
		}
		b.WriteString(" (" + columnList(t, c.Columns) + ")")
		if ix := t.IndexByID(c.Index); ix != nil && len(ix.Stored) > 0 {
			b.WriteString(" INCLUDE (" + columnList(t, ix.Stored) + ")")
		}
	case catalog.TriggerConstraint:
		b.WriteString("TRIGGER")
	case catalog.CheckConstraint:
		e := s.expr(c.Expr, path)
		if pretty {
			e = builtins.Short(e)
		}
		b.WriteString("CHECK (" + e + ")")
		if c.NoInherit {
			b.WriteString(" NO INHERIT")
		}
	case catalog.ForeignKeyConstraint:
		b.WriteString("FOREIGN KEY (" + columnList(t, c.Columns) + ") REFERENCES ")
		name, _ := s.relationText(c.RefTable, path)
		b.WriteString(name)
		if r, ok := s.byID[c.RefTable].(*catalog.Table); ok {
			b.WriteString("(" + columnList(r, c.RefColumns) + ")")
		}
		if c.MatchType == catalog.MatchFull {
			b.WriteString(" MATCH FULL")
		}
		for _, a := range []struct {
			word string
			act  byte
		}{{" ON UPDATE ", c.OnUpdate}, {" ON DELETE ", c.OnDelete}} {
			if act := map[byte]string{'r': "RESTRICT", 'c': "CASCADE", 'n': "SET NULL", 'd': "SET DEFAULT"}[a.act]; act != "" {
				b.WriteString(a.word + act)
			}
		}
		if len(c.DeleteColumns) > 0 {
			b.WriteString(" (" + columnList(t, c.DeleteColumns) + ")")
		}
	}
	if c.Deferrable {
		b.WriteString(" DEFERRABLE")
	}
	if c.Deferred {
		b.WriteString(" INITIALLY DEFERRED")
	}
	if !c.Validated {
		b.WriteString(" NOT VALID")
	}
	return b.String()
}

// descriptions are PostgreSQL's comments on its own objects, by catalog and OID; class 0
// finds one of any catalog.
var descriptions = sync.OnceValue(func() map[[2]types.OID]string {
	m := map[[2]types.OID]string{}
	t := all()[catalog.CatalogSchema]["pg_description"]
	rows, err := t.static.load(t)
	if err != nil {
		panic(err) // the embedded file is part of the build
	}
	for _, r := range rows {
		if r[t.pos["objsubid"]].Int() != 0 {
			continue
		}
		class, obj := types.OID(r[t.pos["classoid"]].Int()), types.OID(r[t.pos["objoid"]].Int())
		text := r[t.pos["description"]].Str()
		m[[2]types.OID{class, obj}] = text
		m[[2]types.OID{0, obj}] = text
	}
	return m
})
