package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// unbound is the Generated of a new column until its expression is bound. Other expressions must not read the column.
const unbound = "NULL"

// checkGenerated refuses a generated column that would get its value in another way, too.
func (x *Executor) checkGenerated(table string, n *newColumn) error {
	var other string
	switch {
	case n.generated == nil:
		return nil
	case n.dflt != nil || n.serial != 0:
		other = "default"
	case n.identity != nil:
		other = "identity"
	default:
		n.col.Generated = unbound
		return nil
	}
	last := n.def.Constraints[len(n.def.Constraints)-1].GetConstraint()
	return x.at(pgerror.New(pgerrcode.SyntaxError, "both %s and generation expression specified for column %q of table %q", other, n.col.Name, table), last.Location)
}

// bindGenerated binds the expression of a new column, if it is generated.
func (x *Executor) bindGenerated(ctx context.Context, t *catalog.Table, n *newColumn) error {
	if n.generated == nil {
		return nil
	}
	c := t.ColumnByID(n.col.ID)
	e, err := x.RowExprs.Define(ctx, n.generated.RawExpr, t, catalog.GenerationExpression, c)
	c.Generated, c.Reads = e.Text, e.Reads
	return err
}

// likeGenerated copies the generation expressions of another table's columns to those of the same names.
func likeGenerated(t, src *catalog.Table) {
	for _, from := range src.VisibleColumns() {
		c := t.ColumnByName(from.Name)
		c.Generated = from.Generated
		for _, id := range from.Reads {
			c.Reads = append(c.Reads, t.ColumnByName(src.ColumnByID(id).Name).ID)
		}
	}
}

func (a *alteration) dropExpression(cmd *ast.AlterTableCmd) error {
	c, err := a.column(cmd.Name)
	switch {
	case err != nil:
		return err
	case c.Generated != "":
		c.Generated, c.Reads = "", nil
	case cmd.MissingOk:
		a.x.notice(pgerrcode.SuccessfulCompletion, "column %q of relation %q is not a stored generated column, skipping", c.Name, a.t.Name)
	default:
		return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q is not a stored generated column", c.Name, a.t.Name)
	}
	return nil
}

// noDefault is the error for SET DEFAULT and DROP DEFAULT on a generated column.
func (a *alteration) noDefault(c *catalog.Column, cmd *ast.AlterTableCmd) error {
	e := pgerror.New(pgerrcode.SyntaxError, "column %q of relation %q is a generated column", c.Name, a.t.Name)
	if cmd.Def == nil {
		return e.WithHint("Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead.")
	}
	return e
}

// retypeGenerated is what ALTER COLUMN TYPE does about generated columns. using is its USING expression, or nil.
func (a *alteration) retypeGenerated(ctx context.Context, c *catalog.Column, to catalog.TypeRef, using *ast.Node) error {
	if i := slices.IndexFunc(a.t.Columns, func(g catalog.Column) bool { return contains(g.Reads, c.ID) }); i >= 0 {
		return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type of a column used by a generated column").
			WithDetail("Column %q is used by generated column %q.", c.Name, a.t.Columns[i].Name)
	}
	if c.Generated == "" {
		return nil
	}
	if using != nil {
		return pgerror.New(pgerrcode.InvalidColumnDefinition, "cannot specify USING when altering type of generated column").
			WithDetail("Column %q is a generated column.", c.Name)
	}
	changed := *c
	changed.Type = to
	e, err := a.x.redefine(ctx, c.Generated, a.t, catalog.GenerationExpression, &changed, nil)
	if err != nil {
		return pgerror.Wrap(err, pgerrcode.DatatypeMismatch, "column %q cannot be cast automatically to type %s", c.Name, types.FormatType(to.OID, -1))
	}
	c.Generated = e.Text
	return nil
}

// generates reports whether the rows get a generated column that they lack.
func (a *alteration) generates() bool {
	return slices.ContainsFunc(a.t.Columns, func(c catalog.Column) bool { return c.Generated != "" && a.old.ColumnByID(c.ID) == nil })
}
