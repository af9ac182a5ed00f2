package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/jackc/pgerrcode"
)

func (a *alteration) dropColumn(ctx context.Context, cmd *ast.AlterTableCmd) error {
	x, t := a.x, a.t
	c := t.ColumnByName(cmd.Name)
	if c == nil {
		if cmd.MissingOk {
			x.notice(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist, skipping", cmd.Name, t.Name)
			return nil
		}
		return pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", cmd.Name, t.Name)
	}
	return a.drop(ctx, catalog.ColumnOf(t.ID, c.ID), cmd.Behavior == ast.DropBehavior_DROP_CASCADE)
}

func (a *alteration) dropIndex(ctx context.Context, ix *catalog.Index) error {
	n := catalog.NameOf(a.t)
	n.Name = ix.Name
	if i := slices.Index(a.added, ix.Name); i >= 0 {
		a.added = slices.Delete(a.added, i, i+1)
	} else if err := a.x.Session.Catalog().RemoveName(ctx, n); err != nil {
		return err
	}
	a.t.DeleteIndex(ix.ID)
	return nil
}

// dropPrimary puts the rows under a hidden key.
func (a *alteration) dropPrimary(ctx context.Context) error {
	t := a.t
	old := t.Primary
	n := catalog.NameOf(t)
	n.Name = old.Name
	if err := a.x.Session.Catalog().RemoveName(ctx, n); err != nil {
		return err
	}
	t.Constraints = slices.DeleteFunc(t.Constraints, func(k catalog.Constraint) bool { return k.Kind == catalog.PrimaryKeyConstraint })
	s, err := a.x.newStorage(ctx)
	if err != nil {
		return err
	}
	addRowID(t, s)
	a.primary = true
	for i := range t.Indexes {
		setSuffix(t, &t.Indexes[i])
	}
	return nil
}

func (a *alteration) dropConstraint(ctx context.Context, cmd *ast.AlterTableCmd) error {
	t := a.t
	c := t.ConstraintByName(cmd.Name)
	if c == nil {
		if cmd.MissingOk {
			a.x.notice(pgerrcode.UndefinedObject, "constraint %q of relation %q does not exist, skipping", cmd.Name, t.Name)
			return nil
		}
		return noConstraint(cmd.Name, t.Name)
	}
	if i := slices.IndexFunc(t.Triggers, func(tr catalog.Trigger) bool { return tr.Constraint == c.ID }); i >= 0 {
		table := catalog.QuoteIdent(t.Name)
		return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop constraint %s on table %s because trigger %s on table %s requires it",
			c.Name, table, t.Triggers[i].Name, table).WithHint("You can drop trigger %s on table %s instead.", t.Triggers[i].Name, table)
	}
	return a.drop(ctx, catalog.Object{ID: t.ID, Part: catalog.PartConstraint, Sub: c.ID}, cmd.Behavior == ast.DropBehavior_DROP_CASCADE)
}

func (a *alteration) columnType(ctx context.Context, cmd *ast.AlterTableCmd) error {
	x := a.x
	def := cmd.Def.GetColumnDef()
	c, err := a.column(cmd.Name)
	if err != nil {
		return err
	}
	to, err := x.typeRef(ctx, def.TypeName)
	if err != nil {
		return err
	}
	if err := a.refuseViewed(ctx, c); err != nil {
		return err
	}
	if err := a.refuseTriggered(c); err != nil {
		return err
	}
	if err := storable(c.Name, to.OID); err != nil {
		return err
	}
	if c.Collation, err = keyCollation(list(def.CollClause.GetCollname()), to.OID); err != nil {
		return err
	}
	if c.Collation == "default" {
		c.Collation = ""
	}
	if to == c.Type && def.RawDefault == nil {
		return nil
	}
	if err := a.retypeGenerated(ctx, c, to, def.RawDefault); err != nil {
		return err
	}
	oldCol := a.old.ColumnByID(c.ID)
	conv, err := x.Exprs.BindUsing(ctx, def.RawDefault, a.old, oldCol, to)
	if err != nil {
		return err
	}
	if c.Default != "" {
		if err := a.castDefault(ctx, c, to); err != nil {
			return err
		}
	}
	if c.Identity != catalog.NoIdentity {
		as := &ast.DefElem{Defname: "as", Arg: &ast.Node{Node: &ast.Node_TypeName{TypeName: &ast.TypeName{TypeOid: uint32(to.OID)}}}}
		if err := x.changeSequence(ctx, c.Sequence, []*ast.Node{{Node: &ast.Node_DefElem{DefElem: as}}}); err != nil {
			return err
		}
	}
	c.Type = to
	c.HasMissing, c.Missing = false, ""
	a.convert[c.ID] = conv
	a.primary = true
	return nil
}

// recheck binds the checks on columns of another type again, for all rows to be verified.
func (a *alteration) recheck(ctx context.Context) error {
	for i := range a.t.Constraints {
		k := &a.t.Constraints[i]
		changed := slices.ContainsFunc(k.Columns, func(id catalog.ColumnID) bool { return a.convert[id] != nil })
		if k.Kind != catalog.CheckConstraint || !changed || slices.Contains(a.checks, k.Name) {
			continue
		}
		e, err := parser.ParseExpr(k.Expr)
		if err != nil {
			return err
		}
		if k.Expr, _, err = a.x.Exprs.BindCheck(ctx, e, a.t); err != nil {
			return err
		}
		if k.Validated {
			a.checks = append(a.checks, k.Name)
		}
	}
	return nil
}

// castDefault rebinds a column's default to another type.
func (a *alteration) castDefault(ctx context.Context, c *catalog.Column, to catalog.TypeRef) error {
	fail := pgerror.New(pgerrcode.DatatypeMismatch, "default for column %q cannot be cast automatically to type %s", c.Name, types.FormatType(to.OID, to.Mod))
	e, err := parser.ParseExpr(c.Default)
	if err != nil {
		return fail
	}
	changed := *c
	changed.Type = to
	if err := a.x.bindDefault(ctx, &changed, e); err != nil {
		return fail
	}
	c.Default = changed.Default
	return nil
}

func (a *alteration) identity(ctx context.Context, cmd *ast.AlterTableCmd) error {
	x, t := a.x, a.t
	c, err := a.column(cmd.Name)
	if err != nil {
		return err
	}
	switch cmd.Subtype {
	case ast.AlterTableType_AT_AddIdentity:
		switch {
		case c.Identity != catalog.NoIdentity:
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q is already an identity column", c.Name, t.Name)
		case !c.NotNull:
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q must be declared NOT NULL before identity can be added", c.Name, t.Name)
		case c.Expression() != "":
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q already has a default value", c.Name, t.Name)
		}
		k := cmd.Def.GetConstraint()
		n := &newColumn{identity: k}
		c.Identity = catalog.IdentityByDefault
		if k.GeneratedWhen == "a" {
			c.Identity = catalog.IdentityAlways
		}
		return x.attachSequence(ctx, t, n, c)
	case ast.AlterTableType_AT_DropIdentity:
		if c.Identity == catalog.NoIdentity {
			if cmd.MissingOk {
				x.notice(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q is not an identity column, skipping", c.Name, t.Name)
				return nil
			}
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q is not an identity column", c.Name, t.Name)
		}
		sequence := catalog.Whole(c.Sequence)
		c.Identity, c.Sequence = catalog.NoIdentity, 0
		return a.drop(ctx, sequence, false)
	}
	if c.Identity == catalog.NoIdentity {
		return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "column %q of relation %q is not an identity column", c.Name, t.Name)
	}
	var seqOpts []*ast.Node
	for _, o := range cmd.Def.GetList().GetItems() {
		d := o.GetDefElem()
		if d.Defname != "generated" {
			seqOpts = append(seqOpts, o)
			continue
		}
		c.Identity = catalog.IdentityByDefault
		if defText(d) == "a" || d.Arg.GetInteger().GetIval() == 'a' {
			c.Identity = catalog.IdentityAlways
		}
	}
	if len(seqOpts) == 0 {
		return nil
	}
	return x.changeSequence(ctx, c.Sequence, seqOpts)
}

// alterOther runs ALTER TABLE's forms that sequences and indexes accept.
func (x *Executor) alterOther(ctx context.Context, rel *catalog.Relation, s *ast.AlterTableStmt) error {
	if err := x.ownsRelation(ctx, rel); err != nil {
		return err
	}
	if err := checkRelationKind(rel, s.Objtype); err != nil {
		return err
	}
	for _, n := range s.Cmds {
		cmd := n.GetAlterTableCmd()
		switch cmd.Subtype {
		case ast.AlterTableType_AT_SetRelOptions, ast.AlterTableType_AT_ResetRelOptions, ast.AlterTableType_AT_SetTableSpace,
			ast.AlterTableType_AT_SetLogged, ast.AlterTableType_AT_SetUnLogged, ast.AlterTableType_AT_SetStatistics:
		case ast.AlterTableType_AT_ChangeOwner:
			if rel.Sequence == nil {
				return pgerror.New(pgerrcode.WrongObjectType, "cannot change owner of index %q", rel.Index.Name).
					WithHint("Change the ownership of the index's table instead.")
			}
			r, err := x.role(ctx, cmd.Newowner)
			if err != nil {
				return err
			}
			if err := x.giveSequence(ctx, rel.Sequence, r); err != nil {
				return err
			}
		default:
			var word, name string
			if rel.Sequence != nil {
				word, name = "sequence", rel.Sequence.Name
			} else {
				word, name = "index", rel.Index.Name
			}
			return pgerror.New(pgerrcode.WrongObjectType, "ALTER action %s cannot be performed on relation %q",
				strings.ReplaceAll(strings.TrimPrefix(cmd.Subtype.String(), "AT_"), "_", " "), name).
				WithDetail("This operation is not supported for %ses.", strings.TrimSuffix(word, "x"))
		}
	}
	return nil
}

// change locks a descriptor, checks ownership, changes and stores it.
func (x *Executor) change(ctx context.Context, d catalog.Descriptor, f func(catalog.Descriptor) error) error {
	cat := x.Session.Catalog()
	if err := cat.CheckOwner(ctx, x.Session.User().ID, d); err != nil {
		return err
	}
	m, err := cat.Mutable(ctx, d.Head().ID)
	if err != nil {
		return err
	}
	if m == nil {
		return &catalog.RestartError{Reason: d.Head().Name + " was dropped"}
	}
	if err := f(m); err != nil {
		return err
	}
	return cat.Write(ctx, m)
}
