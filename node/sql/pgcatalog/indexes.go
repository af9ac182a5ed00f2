package pgcatalog

import (
	"cmp"
	"strings"
	"sync"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/types"
)

// accessMethod returns the OID of an index's access method.
func accessMethod(ix *catalog.Index) int {
	switch ix.Method {
	case catalog.MethodHash:
		return 405
	case catalog.MethodGiST:
		return 783
	case catalog.MethodGIN:
		return 2742
	case catalog.MethodBRIN:
		return 3580
	}
	return btreeAM
}

type className struct {
	method int
	name   string
}

// classOIDs has the OIDs of the operator classes of PostgreSQL and of extensions.
var classOIDs = sync.OnceValue(func() map[className]int64 {
	m := map[className]int64{}
	t := all()[catalog.CatalogSchema]["pg_opclass"]
	rows, err := t.static.load(t)
	if err != nil {
		panic(err) // the embedded file is part of the build
	}
	for _, r := range rows {
		m[className{int(r[t.pos["opcmethod"]].Int()), r[t.pos["opcname"]].Str()}] = r[t.pos["oid"]].Int()
	}
	for _, x := range builtins.Extensions() {
		for _, c := range x.Members().Classes {
			m[className{accessMethod(&catalog.Index{Method: c.Method}), c.Name}] = int64(c.OID)
		}
	}
	return m
})

// keyClass returns the OID of a key's operator class.
func keyClass(t *catalog.Table, ix *catalog.Index, k *catalog.IndexColumn) int64 {
	name := cmp.Or(k.OpClass, opclass.Default(ix.MethodName(), t.KeyType(k).OID))
	return classOIDs()[className{accessMethod(ix), name}]
}

// ownCollation returns the name of the collation that a key has unless it names one.
func ownCollation(t *catalog.Table, k *catalog.IndexColumn) string {
	if k.Column == 0 {
		return "default"
	}
	return cmp.Or(t.ColumnByID(k.Column).Collation, "default")
}

// keyCollation returns the OID of a key's collation.
func keyCollation(t *catalog.Table, k *catalog.IndexColumn) int64 {
	switch cmp.Or(k.Collation, ownCollation(t, k)) {
	case "C":
		return 950
	case "POSIX":
		return 951
	}
	if ty, ok := types.Lookup(t.KeyType(k).OID); ok {
		return int64(ty.Collation)
	}
	return 0
}

// indexAttributes returns the columns of an index as a relation.
func indexAttributes(t *catalog.Table, ix *catalog.Index) []catalog.Column {
	var out []catalog.Column
	for i, id := range indexColumns(ix) {
		if id == 0 {
			out = append(out, catalog.Column{Name: ix.Columns[i].Name, Type: ix.Columns[i].Type, StatTarget: -1})
		} else {
			out = append(out, catalog.Column{Name: t.ColumnByID(id).Name, Type: t.ColumnByID(id).Type, StatTarget: -1})
		}
	}
	return out
}

// indexExprs returns pg_index.indexprs and indpred.
func (s *snapshot) indexExprs(ix *catalog.Index, path catalog.Path) (exprs, predicate any) {
	var l []string
	for i := range ix.Columns {
		if k := &ix.Columns[i]; k.Column == 0 {
			l = append(l, s.expr(k.Expr, path))
		}
	}
	if len(l) > 0 {
		exprs = strings.Join(l, ", ")
	}
	if ix.Predicate != "" {
		predicate = s.expr(ix.Predicate, path)
	}
	return exprs, predicate
}

// keyText returns a key's column or expression.
func (s *snapshot) keyText(t *catalog.Table, k *catalog.IndexColumn, pretty bool, path catalog.Path) string {
	if k.Column == 0 {
		return builtins.IndexKey(s.expr(k.Expr, path), pretty)
	}
	return catalog.QuoteIdent(t.ColumnByID(k.Column).Name)
}

// keyOptions returns the collation and the operator class of a key, where they are not the defaults.
func (s *snapshot) keyOptions(t *catalog.Table, ix *catalog.Index, k *catalog.IndexColumn, path catalog.Path) string {
	text, typ := "", t.KeyType(k).OID
	if k.Collation != "" && k.Collation != ownCollation(t, k) {
		text = " COLLATE " + catalog.QuoteIdent(k.Collation)
	}
	// Earlier versions stored any name.
	named := k.OpClass != "" && opclass.Check(ix.MethodName(), k.OpClass, typ) == nil
	if named && (k.OpClass != opclass.Default(ix.MethodName(), typ) || k.ClassOptions != "") {
		text += " " + s.memberText(catalog.ClassExtensionName(ix.Method, k.OpClass), k.OpClass, path)
	}
	if k.ClassOptions != "" {
		text += " (" + optionList(strings.Split(k.ClassOptions, ",")) + ")"
	}
	return text
}
