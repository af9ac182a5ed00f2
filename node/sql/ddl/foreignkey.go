package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// RowChecks is what definitions need of the checks that run after writes. The session implements it.
type RowChecks interface {
	// Validate checks a foreign key or a deferrable unique key for all rows. The tables are stored already.
	Validate(ctx context.Context, t *catalog.Table, c *catalog.Constraint) error
	// Pending reports whether the transaction has deferred checks for its changes of a table.
	Pending(ctx context.Context, table catalog.ID) (bool, error)
}

// newForeignKey is a foreign key as a statement gives it.
type newForeignKey struct {
	def     *ast.Constraint
	columns []string
	// noRows says that no row can violate it: its column is new, and NULL everywhere.
	noRows bool
}

// columnConstraints returns a column's constraints, with DEFERRABLE and INITIALLY applied to the one before.
func (x *Executor) columnConstraints(def *ast.ColumnDef) (out []*ast.Constraint, err error) {
	var deferrability, initially bool // the last constraint has such a clause
	for _, n := range def.Constraints {
		k := n.GetConstraint()
		clause := attributeClauses[k.Contype]
		if clause == "" {
			out, deferrability, initially = append(out, k), false, false
			continue
		}
		fail := func(message string) error {
			return x.at(pgerror.New(pgerrcode.SyntaxError, "%s", message), k.Location)
		}
		if len(out) == 0 || !mayBeDeferred(out[len(out)-1].Contype) {
			return nil, fail("misplaced " + clause + " clause")
		}
		last := proto.Clone(out[len(out)-1]).(*ast.Constraint) // the tree may run again
		out[len(out)-1] = last
		switch isTiming := strings.HasPrefix(clause, "INITIALLY"); {
		case isTiming && initially:
			return nil, fail("multiple INITIALLY IMMEDIATE/DEFERRED clauses not allowed")
		case isTiming:
			initially, last.Initdeferred = true, k.Contype == ast.ConstrType_CONSTR_ATTR_DEFERRED
			last.Deferrable = last.Deferrable || last.Initdeferred && !deferrability
		case deferrability:
			return nil, fail("multiple DEFERRABLE/NOT DEFERRABLE clauses not allowed")
		default:
			deferrability, last.Deferrable = true, k.Contype == ast.ConstrType_CONSTR_ATTR_DEFERRABLE
		}
		if last.Initdeferred && !last.Deferrable {
			return nil, fail("constraint declared INITIALLY DEFERRED must be DEFERRABLE")
		}
	}
	return out, nil
}

var attributeClauses = map[ast.ConstrType]string{
	ast.ConstrType_CONSTR_ATTR_DEFERRABLE: "DEFERRABLE", ast.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE: "NOT DEFERRABLE",
	ast.ConstrType_CONSTR_ATTR_DEFERRED: "INITIALLY DEFERRED", ast.ConstrType_CONSTR_ATTR_IMMEDIATE: "INITIALLY IMMEDIATE",
}

func mayBeDeferred(t ast.ConstrType) bool {
	return t == ast.ConstrType_CONSTR_PRIMARY || t == ast.ConstrType_CONSTR_UNIQUE || t == ast.ConstrType_CONSTR_FOREIGN
}

// createForeignKeys adds the foreign keys of a table that was just stored. They may refer to it by its name.
func (b *tableBuilder) createForeignKeys(ctx context.Context) error {
	if len(b.foreign) == 0 {
		return nil
	}
	slices.SortStableFunc(b.foreign, func(x, y newForeignKey) int { return int(x.def.Location - y.def.Location) })
	for _, f := range b.foreign {
		c, err := b.foreignKey(ctx, f)
		if err != nil {
			return err
		}
		c.Validated = true // also with NOT VALID, as in PostgreSQL
	}
	return b.x.Session.Catalog().Write(ctx, b.t)
}

// foreignKey adds a foreign key to the table, and stores the referenced table, unless that is the same.
func (b *tableBuilder) foreignKey(ctx context.Context, f newForeignKey) (*catalog.Constraint, error) {
	t, def := b.t, f.def
	c := catalog.Constraint{Kind: catalog.ForeignKeyConstraint, State: catalog.StatePublic, Validated: !def.SkipValidation,
		Deferrable: def.Deferrable, Deferred: def.Initdeferred,
		OnUpdate: def.FkUpdAction[0], OnDelete: def.FkDelAction[0], MatchType: def.FkMatchtype[0]}
	var err error
	if c.Name, err = b.foreignKeyName(f); err != nil {
		return nil, err
	}
	parent, err := b.referencedTable(ctx, def.Pktable)
	if err != nil {
		return nil, err
	}
	if err := setReferencing(t, &c, f); err != nil {
		return nil, err
	}
	if err := setReferenced(parent, &c, list(def.PkAttrs)); err != nil {
		return nil, err
	}
	if err := checkKeyTypes(t, parent, &c); err != nil {
		return nil, err
	}
	cat := b.x.Session.Catalog()
	if c.ID, err = cat.NewIDs(ctx, 1); err != nil {
		return nil, err
	}
	t.Constraints = append(t.Constraints, c)
	parent.ReferencedBy = append(parent.ReferencedBy, catalog.Referrer{Table: t.ID, Constraint: c.ID, Columns: c.RefColumns})
	if parent != t {
		err = cat.Write(ctx, parent)
	}
	return &t.Constraints[len(t.Constraints)-1], err
}

func (b *tableBuilder) foreignKeyName(f newForeignKey) (string, error) {
	if f.def.Conname != "" {
		name := b.x.name(f.def.Conname)
		if b.t.ConstraintByName(name) != nil {
			return "", duplicateConstraint(name, b.t.Name)
		}
		return name, nil
	}
	for i, label := 1, "fkey"; ; i++ {
		if name := makeName(b.t.Name, strings.Join(f.columns, "_"), label); b.t.ConstraintByName(name) == nil {
			return name, nil
		}
		label = "fkey" + itoa(int64(i))
	}
}

// referencedTable returns the table that a new foreign key names, for changing. As in PostgreSQL, others can read
// it until the transaction ends, but not write it.
//
// SAFETY S27: the lock waits for all writers that have a definition without the key. One of them could delete a
// row that the key's first rows refer to.
func (b *tableBuilder) referencedTable(ctx context.Context, name *ast.RangeVar) (*catalog.Table, error) {
	x, cat := b.x, b.x.Session.Catalog()
	schema, relname, err := x.rangeVar(name)
	if err != nil {
		return nil, err
	}
	rel, err := x.find(ctx, schema, relname)
	switch {
	case err != nil:
		return nil, err
	case rel == nil:
		return nil, catalog.NoRelation(schema, relname)
	case rel.Index != nil:
		return nil, pgerror.New(pgerrcode.WrongObjectType, "\"%s\" is an index", relname)
	case rel.Virtual != "":
		return nil, pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied: \"%s\" is a system catalog", relname)
	case rel.Table == nil || isMaterialized(rel):
		return nil, pgerror.New(pgerrcode.WrongObjectType, "referenced relation \"%s\" is not a table", relname)
	}
	if err := mayRefer(b.t.Persistence, rel.Table.Persistence); err != nil {
		return nil, err
	}
	if rel.Table.EmptiedAtCommit && !b.t.EmptiedAtCommit {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "unsupported ON COMMIT and foreign key combination").
			WithDetail("Table \"%s\" references \"%s\", but they do not have the same ON COMMIT setting.", b.t.Name, relname)
	}
	if err := cat.CheckPrivilege(ctx, x.Session.User().ID, rel.Table, catalog.PrivReferences); err != nil {
		return nil, err
	}
	if rel.Table.ID == b.t.ID {
		return b.t, nil
	}
	if err := cat.LockRows(ctx, rel.Table.ID); err != nil {
		return nil, err
	}
	return x.lockedTable(ctx, rel.Table, false)
}

// mayRefer refuses a key to rows that may not last as long as the referencing ones.
func mayRefer(child, parent catalog.Persistence) error {
	message := "constraints on temporary tables may reference only temporary tables"
	switch {
	case child == parent || child == catalog.Unlogged && parent == catalog.Permanent:
		return nil
	case child == catalog.Permanent:
		message = "constraints on permanent tables may reference only permanent tables"
	case child == catalog.Unlogged:
		message = "constraints on unlogged tables may reference only permanent or unlogged tables"
	}
	return pgerror.New(pgerrcode.InvalidTableDefinition, "%s", message)
}

func foreignKeyColumns(t *catalog.Table, names []string) (ids []catalog.ColumnID, err error) {
	for _, name := range names {
		col := t.ColumnByName(name)
		switch {
		case isSystemColumn(name):
			return nil, pgerror.New(pgerrcode.FeatureNotSupported, "system columns cannot be used in foreign keys")
		case col == nil:
			return nil, pgerror.New(pgerrcode.UndefinedColumn, "column \"%s\" referenced in foreign key constraint does not exist", name)
		case len(ids) == catalog.MaxIndexColumns:
			return nil, pgerror.New(pgerrcode.TooManyColumns, "cannot have more than %d keys in a foreign key", catalog.MaxIndexColumns)
		}
		ids = append(ids, col.ID)
	}
	return ids, nil
}

// setReferencing sets a foreign key's own columns.
func setReferencing(t *catalog.Table, c *catalog.Constraint, f newForeignKey) (err error) {
	if c.Columns, err = foreignKeyColumns(t, f.columns); err != nil {
		return err
	}
	set, err := foreignKeyColumns(t, list(f.def.FkDelSetCols))
	if err != nil {
		return err
	}
	for _, id := range set {
		if !contains(c.Columns, id) {
			return pgerror.New(pgerrcode.InvalidColumnReference, "column \"%s\" referenced in ON DELETE SET action must be part of foreign key", t.ColumnByID(id).Name)
		}
		if !contains(c.DeleteColumns, id) {
			c.DeleteColumns = append(c.DeleteColumns, id)
		}
	}
	sets := func(action byte) bool { return action == catalog.SetNull || action == catalog.SetDefault }
	clause := "ON DELETE"
	switch {
	case !slices.ContainsFunc(c.Columns, func(id catalog.ColumnID) bool { return t.ColumnByID(id).Generated != "" }):
		return nil
	case sets(c.OnUpdate) || c.OnUpdate == catalog.Cascade:
		clause = "ON UPDATE"
	case !sets(c.OnDelete):
		return nil
	}
	return pgerror.New(pgerrcode.SyntaxError, "invalid %s action for foreign key constraint containing generated column", clause)
}

// setReferenced finds the unique index that a foreign key refers to: the oldest one that fits.
func setReferenced(parent *catalog.Table, c *catalog.Constraint, names []string) (err error) {
	c.RefTable = parent.ID
	if len(names) == 0 {
		key := parent.PrimaryKey()
		switch {
		case key == nil:
			return pgerror.New(pgerrcode.UndefinedObject, "there is no primary key for referenced table \"%s\"", parent.Name)
		case key.Deferrable:
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cannot use a deferrable primary key for referenced table \"%s\"", parent.Name)
		}
		c.RefColumns, c.Index = slices.Clone(key.Columns), key.Index
		return nil
	}
	if c.RefColumns, err = foreignKeyColumns(parent, names); err != nil {
		return err
	}
	if len(slices.Compact(slices.Sorted(slices.Values(c.RefColumns)))) < len(c.RefColumns) {
		return pgerror.New(pgerrcode.InvalidForeignKey, "foreign key referenced-columns list must not contain duplicates")
	}
	for _, ix := range parent.PublicIndexes() {
		if ix.Unique && ix.Predicate == "" && hasKey(ix, c.RefColumns) && (c.Index == 0 || ix.ID < c.Index) {
			c.Index = ix.ID
		}
	}
	switch {
	case c.Index != 0:
		return nil
	case slices.ContainsFunc(parent.PublicIndexes(), func(ix *catalog.Index) bool { return hasKey(ix, c.RefColumns) && parent.DeferrableKeyOf(ix) != nil }):
		return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cannot use a deferrable unique constraint for referenced table \"%s\"", parent.Name)
	}
	return pgerror.New(pgerrcode.InvalidForeignKey, "there is no unique constraint matching given keys for referenced table \"%s\"", parent.Name)
}

// hasKey reports whether an index's key is these distinct columns, in any order.
func hasKey(ix *catalog.Index, columns []catalog.ColumnID) bool {
	return len(ix.Columns) == len(columns) && !slices.ContainsFunc(columns, func(id catalog.ColumnID) bool { return !ix.HasColumn(id) })
}

func checkKeyTypes(child, parent *catalog.Table, c *catalog.Constraint) error {
	if len(c.Columns) != len(c.RefColumns) {
		return pgerror.New(pgerrcode.InvalidForeignKey, "number of referencing and referenced columns for foreign key disagree")
	}
	for i, id := range c.Columns {
		from, to := child.ColumnByID(id), parent.ColumnByID(c.RefColumns[i])
		if !constraint.Comparable(from.Type.OID, to.Type.OID) {
			return pgerror.New(pgerrcode.DatatypeMismatch, "foreign key constraint \"%s\" cannot be implemented", c.Name).
				WithDetail("Key columns \"%s\" and \"%s\" are of incompatible types: %s and %s.", from.Name, to.Name, types.TypeName(from.Type.OID), types.TypeName(to.Type.OID))
		}
	}
	return nil
}
