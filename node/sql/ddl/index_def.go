package ddl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// indexShape reads all of CREATE INDEX but the name. It also returns the names of the index's columns.
func (x *Executor) indexShape(ctx context.Context, t *catalog.Table, s *ast.IndexStmt) (*catalog.Index, []string, error) {
	if len(s.IndexParams)+len(s.IndexIncludingParams) > catalog.MaxIndexColumns {
		return nil, nil, pgerror.New(pgerrcode.TooManyColumns, "cannot use more than %d columns in an index", catalog.MaxIndexColumns)
	}
	ix := &catalog.Index{Unique: s.Unique, NullsNotDistinct: s.NullsNotDistinct, State: catalog.StatePublic}
	err := setMethod(ix, s)
	if err != nil {
		return nil, nil, err
	}
	if s.WhereClause != nil {
		e, err := x.RowExprs.Define(ctx, s.WhereClause, t, catalog.IndexPredicate, nil)
		if err != nil {
			return nil, nil, err
		}
		ix.Predicate, ix.Reads = e.Text, e.Reads
	}
	if ix.Options, err = indexOptions(ix, s.Options); err != nil {
		return nil, nil, err
	}
	var names []string
	for _, p := range s.IndexParams {
		k, name, err := x.indexKey(ctx, t, ix, p.GetIndexElem())
		if err != nil {
			return nil, nil, err
		}
		if names = appendColumnName(names, name); k.Column == 0 {
			k.Name = names[len(names)-1]
		}
		if k.Column == 0 || ix.Inverted() || !ix.HasColumn(k.Column) { // a column twice orders nothing more
			ix.Columns = append(ix.Columns, k)
		}
	}
	for _, p := range s.IndexIncludingParams {
		e := p.GetIndexElem()
		if e.Expr != nil {
			return nil, nil, pgerror.New(pgerrcode.FeatureNotSupported, "expressions are not supported in included columns")
		}
		c := t.ColumnByName(e.Name)
		if c == nil {
			return nil, nil, pgerror.New(pgerrcode.UndefinedColumn, "column %q does not exist", e.Name)
		}
		ix.Stored, names = append(ix.Stored, c.ID), appendColumnName(names, c.Name)
	}
	setSuffix(t, ix)
	return ix, names, nil
}

// setMethod sets the access method, if it can do what the statement asks for.
func setMethod(ix *catalog.Index, s *ast.IndexStmt) error {
	switch s.AccessMethod {
	case "", "btree":
		return nil
	case catalog.MethodHash, catalog.MethodBRIN, catalog.MethodGIN, catalog.MethodGiST:
		ix.Method = s.AccessMethod
	case "spgist":
		return pgerror.New(pgerrcode.FeatureNotSupported, "index access method %q is not supported yet", s.AccessMethod)
	default:
		return pgerror.New(pgerrcode.UndefinedObject, "access method %q does not exist", s.AccessMethod)
	}
	switch {
	case s.Unique:
		return methodLacks(ix, "unique indexes")
	case len(s.IndexIncludingParams) > 0:
		return methodLacks(ix, "included columns")
	case len(s.IndexParams) > 1 && ix.Method == catalog.MethodHash:
		return methodLacks(ix, "multicolumn indexes")
	}
	return nil
}

func methodLacks(ix *catalog.Index, what string) error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "access method %q does not support %s", ix.Method, what)
}

// indexOptions is storageOptions for an index. None of them has an effect.
func indexOptions(ix *catalog.Index, opts []*ast.Node) ([]string, error) {
	var known []string
	switch ix.Method {
	case "":
		return storageOptions(opts)
	case catalog.MethodHash:
		known = []string{"fillfactor"}
	case catalog.MethodBRIN:
		known = []string{"pages_per_range", "autosummarize"}
	case catalog.MethodGIN:
		known = []string{"fastupdate", "gin_pending_list_limit"}
	case catalog.MethodGiST:
		known = []string{"fillfactor", "buffering"}
	}
	return knownOptions(opts, known)
}

func knownOptions(opts []*ast.Node, known []string) (out []string, err error) {
	for _, o := range opts {
		d := o.GetDefElem()
		if !slices.Contains(known, d.Defname) {
			return nil, pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized parameter %q", d.Defname)
		}
		out = append(out, d.Defname+"="+defText(d))
	}
	return out, nil
}

// indexKey reads one key of an index, and returns it with its name.
func (x *Executor) indexKey(ctx context.Context, t *catalog.Table, ix *catalog.Index, e *ast.IndexElem) (k catalog.IndexColumn, name string, err error) {
	name, collation := e.Name, list(e.Collation)
	if e.Expr == nil {
		c := t.ColumnByName(e.Name)
		if c == nil {
			return k, "", pgerror.New(pgerrcode.UndefinedColumn, "column %q does not exist", e.Name)
		}
		k.Column = c.ID
	} else {
		def, err := x.RowExprs.Define(ctx, e.Expr, t, catalog.IndexExpression, nil)
		if err != nil {
			return k, "", err
		}
		name = cmp.Or(def.Name, "expr")
		bare := e.Expr
		if c := bare.GetCollateClause(); c != nil {
			if bare = c.Arg; len(collation) == 0 {
				collation = list(c.Collname)
			}
		}
		if bare.GetColumnRef() != nil {
			k.Column = def.Reads[0]
		} else {
			k.Expr, k.Type, ix.Reads = def.Text, def.Type, addColumns(ix.Reads, def.Reads)
		}
	}
	typ := t.KeyType(&k).OID
	if k.Collation, err = keyCollation(collation, typ); err != nil {
		return k, "", err
	}
	if err := x.keyClass(ctx, ix, &k, e, typ); err != nil {
		return k, "", err
	}
	if err := storable(name, typ); err != nil {
		return k, "", err
	}
	return k, name, keyOrder(ix, &k, e)
}

func addColumns(ids, more []catalog.ColumnID) []catalog.ColumnID {
	for _, id := range more {
		if !contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// keyCollation accepts the collations that order bytes, which is how Atoll orders all text.
func keyCollation(names []string, typ types.OID) (string, error) {
	if len(names) == 0 {
		return "", nil
	}
	name := names[len(names)-1]
	if !slices.Contains([]string{"default", "C", "POSIX", "ucs_basic"}, name) {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "collation %q is not supported yet", name).WithHint(`Use COLLATE "C", which is the default.`)
	}
	if t, ok := types.Lookup(typ); !ok || t.Collation == 0 {
		return "", pgerror.New(pgerrcode.DatatypeMismatch, "collations are not supported by type %s", types.FormatType(typ, -1))
	}
	return name, nil
}

// keyClass sets a key's operator class.
func (x *Executor) keyClass(ctx context.Context, ix *catalog.Index, k *catalog.IndexColumn, e *ast.IndexElem, typ types.OID) (err error) {
	if names := list(e.Opclass); len(names) > 0 {
		k.OpClass = names[len(names)-1]
		if err := x.classVisible(ctx, ix.MethodName(), names); err != nil {
			return err
		}
	} else if err := x.defaultClassExists(ctx, ix.MethodName(), typ); err != nil {
		return err
	}
	if err := fitClass(ix, k, typ); err != nil || len(e.Opclassopts) == 0 {
		return err
	}
	if ix.Method != catalog.MethodGiST && ix.Method != catalog.MethodBRIN {
		return pgerror.New(pgerrcode.InvalidParameterValue, "operator class %s has no options", k.OpClass)
	}
	opts, err := knownOptions(e.Opclassopts, []string{"siglen", "n_distinct_per_range", "false_positive_rate", "values_per_range"})
	k.ClassOptions = strings.Join(opts, ",")
	return err
}

// fitClass checks that a key's class takes a type. The keys of an inverted index always name their class, because it
// decides on the entries.
func fitClass(ix *catalog.Index, k *catalog.IndexColumn, typ types.OID) error {
	if ix.Method == "" && k.OpClass == "" {
		return indexable(typ)
	}
	if err := opclass.Check(ix.MethodName(), k.OpClass, typ); err != nil {
		return err
	}
	if ix.Inverted() && k.OpClass == "" {
		k.OpClass = opclass.Default(ix.Method, typ)
	}
	return nil
}

func keyOrder(ix *catalog.Index, k *catalog.IndexColumn, e *ast.IndexElem) error {
	desc, first, last := e.Ordering == ast.SortByDir_SORTBY_DESC, e.NullsOrdering == ast.SortByNulls_SORTBY_NULLS_FIRST, e.NullsOrdering == ast.SortByNulls_SORTBY_NULLS_LAST
	switch {
	case ix.Method != "" && (desc || e.Ordering == ast.SortByDir_SORTBY_ASC):
		return methodLacks(ix, "ASC/DESC options")
	case ix.Method != "" && (first || last):
		return methodLacks(ix, "NULLS FIRST/LAST options")
	case desc:
		k.Dir = catalog.Descending
	}
	k.NullsFirst = first || desc && !last
	return nil
}

// redefine binds a stored expression again, after edit has changed a copy of its tree. edit may be nil.
func (x *Executor) redefine(ctx context.Context, text string, t *catalog.Table, use catalog.ExprUse, column *catalog.Column, edit func(*ast.Node)) (catalog.RowExpr, error) {
	e, err := parser.ParseExpr(text)
	if err != nil {
		return catalog.RowExpr{}, err
	}
	if edit != nil {
		e = proto.CloneOf(e) // REQUIRES: all sessions share the tree
		edit(e)
	}
	out, err := x.RowExprs.Define(ctx, e, t, use, column)
	if pe, ok := errors.AsType[*pgerror.Error](err); ok {
		pe.Position = 0 // it points into the stored text
	}
	return out, err
}

// redefineIndex is redefine for all expressions of an index.
func (x *Executor) redefineIndex(ctx context.Context, t *catalog.Table, ix *catalog.Index, edit func(*ast.Node)) error {
	if ix.Predicate != "" {
		e, err := x.redefine(ctx, ix.Predicate, t, catalog.IndexPredicate, nil, edit)
		if err != nil {
			return err
		}
		ix.Predicate = e.Text
	}
	for i := range ix.Columns {
		if k := &ix.Columns[i]; k.Column == 0 {
			e, err := x.redefine(ctx, k.Expr, t, catalog.IndexExpression, nil, edit)
			if err != nil {
				return err
			}
			k.Expr, k.Type = e.Text, e.Type
		}
	}
	return nil
}

// renameInRowExprs gives a column, which has its new name already, that name in indexes and generated columns.
func (x *Executor) renameInRowExprs(ctx context.Context, t *catalog.Table, c *catalog.Column, from string) error {
	rename := func(e *ast.Node) { renameRefs(e.ProtoReflect(), from, c.Name) }
	for i := range t.Indexes {
		if ix := &t.Indexes[i]; contains(ix.Reads, c.ID) {
			if err := x.redefineIndex(ctx, t, ix, rename); err != nil {
				return err
			}
		}
	}
	for i := range t.Columns {
		if g := &t.Columns[i]; contains(g.Reads, c.ID) {
			e, err := x.redefine(ctx, g.Generated, t, catalog.GenerationExpression, g, rename)
			if err != nil {
				return err
			}
			g.Generated = e.Text
		}
	}
	return nil
}

// retypeIndexes fits the indexes to the columns that have another type now.
func (a *alteration) retypeIndexes(ctx context.Context) error {
	converted := func(id catalog.ColumnID) bool { return a.convert[id] != nil }
	for _, ix := range a.t.DeletableIndexes() {
		before := a.old.IndexByID(ix.ID)
		if before == nil {
			continue
		}
		reads := slices.ContainsFunc(ix.Reads, converted)
		if reads {
			if err := a.x.redefineIndex(ctx, a.t, ix, nil); err != nil {
				return err
			}
		}
		for i := range ix.Columns {
			k := &ix.Columns[i]
			if !converted(k.Column) && (k.Column != 0 || !reads) {
				continue
			}
			if k.OpClass == opclass.Default(ix.MethodName(), a.old.KeyType(&before.Columns[i]).OID) {
				k.OpClass = ""
				if err := a.x.defaultClassExists(ctx, ix.MethodName(), a.t.KeyType(k).OID); err != nil {
					return err
				}
			}
			if err := fitClass(ix, k, a.t.KeyType(k).OID); err != nil {
				return err
			}
		}
	}
	return nil
}
