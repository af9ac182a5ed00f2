package ddl

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// The options of LIKE, as PostgreSQL's parser numbers them. The others copy nothing that Atoll has.
const (
	likeComments    = 1 << 0
	likeConstraints = 1 << 2
	likeDefaults    = 1 << 3
	likeExpressions = 1 << 4
	likeIdentity    = 1 << 5
	likeIndexes     = 1 << 6
)

// likeness is one LIKE in CREATE TABLE.
type likeness struct {
	*tableBuilder
	columns map[catalog.ColumnID]catalog.ColumnID // the new ID of each of the source's columns
	parts   map[catalog.ID]catalog.ID             // the same for its indexes and constraints
}

// like copies the columns of a table or view, and what the options ask for.
func (b *tableBuilder) like(ctx context.Context, clause *ast.TableLikeClause) error {
	d, err := b.x.likeSource(ctx, clause.Relation)
	if err != nil {
		return err
	}
	l := &likeness{b, map[catalog.ColumnID]catalog.ColumnID{}, map[catalog.ID]catalog.ID{}}
	for _, c := range catalog.ColumnsOf(d) {
		if err := l.copyColumn(ctx, c, clause.Options); err != nil {
			return err
		}
	}
	if src, ok := d.Copy().(*catalog.Table); ok {
		if clause.Options&likeExpressions != 0 {
			likeGenerated(b.t, src)
		}
		if err := l.copyParts(ctx, src, clause.Options); err != nil {
			return err
		}
	}
	if clause.Options&likeComments != 0 {
		return l.copyComments(ctx, d.Head().ID)
	}
	return nil
}

func (x *Executor) likeSource(ctx context.Context, r *ast.RangeVar) (catalog.Descriptor, error) {
	schema, name, err := x.rangeVar(r)
	if err != nil {
		return nil, err
	}
	rel, err := x.find(ctx, schema, name)
	switch {
	case err != nil:
		return nil, err
	case rel == nil:
		return nil, x.at(catalog.NoRelation(schema, name), r.Location)
	case rel.Virtual != "":
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "LIKE a system catalog is not supported")
	case rel.Index != nil || rel.Sequence != nil:
		return nil, x.at(pgerror.New(pgerrcode.WrongObjectType, "relation %q is invalid in LIKE clause", name), r.Location)
	}
	d := descriptorOf(rel)
	return d, x.Session.Catalog().CheckPrivilege(ctx, x.Session.User().ID, d, catalog.PrivSelect)
}

func (l *likeness) copyColumn(ctx context.Context, from *catalog.Column, options uint32) error {
	t := l.t
	if t.ColumnByName(from.Name) != nil {
		return pgerror.New(pgerrcode.DuplicateColumn, "column %q specified more than once", from.Name)
	}
	if int(t.NextColumn) > catalog.MaxColumns {
		return pgerror.New(pgerrcode.TooManyColumns, "tables can have at most %d columns", catalog.MaxColumns)
	}
	c := catalog.Column{ID: t.NextColumn, Name: from.Name, Type: from.Type, NotNull: from.NotNull, State: catalog.StatePublic, Collation: from.Collation, StatTarget: -1}
	if options&likeDefaults != 0 {
		c.Default = from.Default
	}
	if options&likeIdentity != 0 && from.Identity != catalog.NoIdentity {
		seq, err := l.x.Session.Catalog().Sequence(ctx, from.Sequence)
		if err != nil {
			return err
		}
		if seq == nil {
			return &catalog.RestartError{Reason: "the sequence of column " + from.Name + " was dropped"}
		}
		c.Identity = from.Identity
		l.newCols = append(l.newCols, &newColumn{col: c, identity: &ast.Constraint{Options: optionsOf(seq)}})
	}
	l.columns[from.ID] = c.ID
	t.NextColumn++
	t.Columns = append(t.Columns, c)
	return nil
}

// optionsOf returns the options that make a sequence like s.
func optionsOf(s *catalog.Sequence) (out []*ast.Node) {
	add := func(name string, arg *ast.Node) {
		out = append(out, &ast.Node{Node: &ast.Node_DefElem{DefElem: &ast.DefElem{Defname: name, Arg: arg}}})
	}
	for name, v := range map[string]int64{"start": s.Start, "increment": s.Increment, "minvalue": s.Min, "maxvalue": s.Max, "cache": s.Cache} {
		add(name, &ast.Node{Node: &ast.Node_Float{Float: &ast.Float{Fval: itoa(v)}}})
	}
	add("cycle", &ast.Node{Node: &ast.Node_Boolean{Boolean: &ast.Boolean{Boolval: s.Cycle}}})
	return out
}

// copyParts copies checks and indexes. It takes them out of src, which is a copy. Expressions name columns, and the
// names stay the same.
func (l *likeness) copyParts(ctx context.Context, src *catalog.Table, options uint32) error {
	for _, ix := range src.PublicIndexes() {
		if ix.ID != 0 && options&likeIndexes != 0 {
			if err := l.copyIndex(ctx, src, *ix); err != nil {
				return err
			}
		}
	}
	for _, c := range src.Constraints {
		switch {
		case c.Kind == catalog.CheckConstraint && options&likeConstraints != 0:
			if l.t.ConstraintByName(c.Name) != nil {
				return duplicateConstraint(c.Name, l.t.Name)
			}
		case c.Kind != catalog.ForeignKeyConstraint && l.parts[c.Index] != 0:
			c.Index = l.parts[c.Index]
			c.Name = l.t.IndexByID(c.Index).Name
		default:
			continue
		}
		id, err := l.x.Session.Catalog().NewIDs(ctx, 1)
		if err != nil {
			return err
		}
		l.parts[c.ID], c.ID, c.Validated = id, id, true
		l.renumber(c.Columns)
		l.t.Constraints = append(l.t.Constraints, c)
	}
	return nil
}

func (l *likeness) copyIndex(ctx context.Context, src *catalog.Table, ix catalog.Index) error {
	t := l.t
	if ix.Primary && t.Primary.ID != 0 {
		return pgerror.New(pgerrcode.InvalidTableDefinition, "multiple primary keys for table %q are not allowed", t.Name)
	}
	var names []string
	for i := range ix.Columns {
		if c := &ix.Columns[i]; c.Column == 0 {
			names = append(names, c.Name)
		} else {
			names, c.Column = append(names, src.ColumnByID(c.Column).Name), l.columns[c.Column]
		}
	}
	for _, id := range ix.Stored {
		names = append(names, src.ColumnByID(id).Name)
	}
	l.renumber(ix.Stored)
	l.renumber(ix.Reads)
	middle, label := columnsInName(names), "idx"
	if ix.Primary {
		middle, label = "", "pkey"
	} else if ix.Constraint {
		label = "key"
	}
	id, err := l.x.Session.Catalog().NewIDs(ctx, 2)
	if err != nil {
		return err
	}
	l.parts[ix.ID], ix.ID, ix.Storage = id, id, uint32(id+1)
	if ix.Name, err = l.x.freeName(ctx, t.Database, t.Schema, t.Name, middle, label, l.taken); err != nil {
		return err
	}
	if l.added = append(l.added, ix.Name); ix.Primary {
		t.Primary = ix
	} else {
		t.Indexes = append(t.Indexes, ix)
	}
	return nil
}

func (l *likeness) renumber(ids []catalog.ColumnID) {
	for i, id := range ids {
		ids[i] = l.columns[id]
	}
}

// copyComments copies those on the columns, and on the indexes and constraints that were copied.
func (l *likeness) copyComments(ctx context.Context, src catalog.ID) error {
	cat := l.x.Session.Catalog()
	all, err := cat.List(ctx)
	if err != nil {
		return err
	}
	var copies []catalog.Comment
	for _, c := range all.Comments(src) {
		if c.Object, c.Sub = uint32(l.t.ID), int32(l.columns[catalog.ColumnID(c.Sub)]); c.Sub != 0 {
			copies = append(copies, c)
		}
	}
	for from, to := range l.parts {
		for _, c := range all.Comments(from) {
			c.Object = uint32(to)
			copies = append(copies, c)
		}
	}
	for _, c := range copies {
		if err := catalog.PutComment(ctx, cat.Txn(), c); err != nil {
			return err
		}
	}
	return nil
}
