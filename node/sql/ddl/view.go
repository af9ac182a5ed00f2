package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func (x *Executor) createView(ctx context.Context, s *ast.ViewStmt) error {
	if s.View.Relpersistence == "u" {
		return pgerror.New(pgerrcode.SyntaxError, "views cannot be unlogged because they do not have storage")
	}
	if s.Query.GetSelectStmt().GetIntoClause() != nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "views must not contain SELECT INTO")
	}
	v, err := x.DefineView(ctx, s.Query)
	if err != nil {
		return err
	}
	if len(s.Aliases) > len(v.Columns) {
		return pgerror.New(pgerrcode.SyntaxError, "CREATE VIEW specifies more column names than columns")
	}
	if err := x.nameColumns(v.Columns, list(s.Aliases)); err != nil {
		return err
	}
	options := slices.Clone(s.Options)
	if word := map[ast.ViewCheckOption]string{ast.ViewCheckOption_LOCAL_CHECK_OPTION: "local", ast.ViewCheckOption_CASCADED_CHECK_OPTION: "cascaded"}[s.WithCheckOption]; word != "" {
		options = append(options, &ast.Node{Node: &ast.Node_DefElem{DefElem: &ast.DefElem{Defname: "check_option", Arg: ast.Strings(word)[0]}}})
	}
	if err := setViewOptions(v, options); err != nil {
		return err
	}
	name := s.View
	if temp, err := x.usesTemp(ctx, v); err != nil {
		return err
	} else if temp && name.Relpersistence != "t" {
		x.notice(pgerrcode.SuccessfulCompletion, "view %q will be a temporary view", name.Relname)
		name = &ast.RangeVar{Catalogname: name.Catalogname, Schemaname: name.Schemaname, Relname: name.Relname, Relpersistence: "t", Location: -1}
	}
	var taken bool
	if v.Header, taken, err = x.newRelation(ctx, name); err != nil {
		return err
	}
	if taken && s.Replace {
		return x.replaceView(ctx, v)
	}
	ok, err := x.Session.Catalog().Create(ctx, v)
	if err == nil && !ok {
		err = duplicate(pgerrcode.DuplicateTable, "relation", v.Name)
	}
	return err
}

// newRelation returns the header of a new relation, and whether another one has its name.
func (x *Executor) newRelation(ctx context.Context, r *ast.RangeVar) (h catalog.Header, taken bool, err error) {
	cat := x.Session.Catalog()
	_, name, err := x.rangeVar(r)
	if err != nil {
		return h, false, err
	}
	h = catalog.Header{Name: x.name(name), Database: x.Session.Path().Database, Owner: x.Session.User().ID}
	if h.Schema, err = x.relationSchema(ctx, r); err != nil {
		return h, false, x.at(err, r.Location)
	}
	if _, taken, err = cat.Lookup(ctx, catalog.Name{Class: catalog.ClassRelation, Database: h.Database, Schema: h.Schema, Name: h.Name}); err != nil {
		return h, false, err
	}
	h.ID, err = cat.NewIDs(ctx, 1)
	return h, taken, err
}

// nameColumns gives the first columns of a query other names, and checks that a relation can have all of them.
func (x *Executor) nameColumns(columns []catalog.Column, names []string) error {
	if len(columns) > catalog.MaxColumns {
		return pgerror.New(pgerrcode.TooManyColumns, "tables can have at most %d columns", catalog.MaxColumns)
	}
	seen := map[string]bool{}
	for i := range columns {
		c := &columns[i]
		if i < len(names) {
			c.Name = x.name(names[i])
		}
		if seen[c.Name] {
			return pgerror.New(pgerrcode.DuplicateColumn, "column %q specified more than once", c.Name)
		}
		seen[c.Name] = true
		if err := storable(c.Name, c.Type.OID); err != nil {
			return err
		}
	}
	return nil
}

// replaceView gives the view that has v's name the definition of v.
func (x *Executor) replaceView(ctx context.Context, v *catalog.View) error {
	cat := x.Session.Catalog()
	e, _, err := cat.Lookup(ctx, catalog.NameOf(v))
	if err != nil {
		return err
	}
	if e.Kind != catalog.KindView {
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a view", v.Name)
	}
	d, err := cat.Get(ctx, e.ID)
	if err != nil {
		return err
	}
	if d == nil {
		return &catalog.RestartError{Reason: "view " + v.Name + " was dropped"}
	}
	return x.changeView(ctx, d, func(old *catalog.View) error {
		if err := keepsColumns(old.Columns, v.Columns); err != nil {
			return err
		}
		v.Header = old.Header
		*old = *v
		return nil
	})
}

// keepsColumns checks that a view's new definition only adds columns. Other views rely on the old ones.
func keepsColumns(old, now []catalog.Column) error {
	if len(now) < len(old) {
		return pgerror.New(pgerrcode.InvalidTableDefinition, "cannot drop columns from view")
	}
	for i, was := range old {
		switch is := now[i]; {
		case is.Name != was.Name:
			return pgerror.New(pgerrcode.InvalidTableDefinition, "cannot change name of view column %q to %q", was.Name, is.Name).
				WithHint("Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead.")
		case is.Type != was.Type:
			return pgerror.New(pgerrcode.InvalidTableDefinition, "cannot change data type of view column %q from %s to %s", was.Name,
				types.FormatType(was.Type.OID, was.Type.Mod), types.FormatType(is.Type.OID, is.Type.Mod))
		}
	}
	return nil
}

// changeView changes a view that the user owns. It first waits for the view's users, as PostgreSQL does.
func (x *Executor) changeView(ctx context.Context, d catalog.Descriptor, f func(*catalog.View) error) error {
	cat := x.Session.Catalog()
	if err := cat.CheckOwner(ctx, x.Session.User().ID, d); err != nil {
		return err
	}
	d, err := lockRelation(ctx, cat, d)
	if err != nil {
		return err
	}
	return x.change(ctx, d, func(m catalog.Descriptor) error { return f(m.(*catalog.View)) })
}

// setViewOptions sets options of WITH (...) or SET (...).
func setViewOptions(v *catalog.View, options []*ast.Node) error {
	seen := map[string]bool{}
	for _, o := range options {
		name, value := o.GetDefElem().Defname, defText(o.GetDefElem())
		_, isBool := catalog.OptionBool(value)
		switch word := strings.ToLower(value); {
		case seen[name]:
			return pgerror.New(pgerrcode.InvalidParameterValue, "parameter %q specified more than once", name)
		case name == "check_option" && word != "local" && word != "cascaded":
			return pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for enum option %q: %s", name, value).
				WithDetail("Valid values are \"local\" and \"cascaded\".")
		case name == "check_option" && v.ReadOnly != "":
			return notCheckable(v.ReadOnly)
		case name == "check_option" && !slices.ContainsFunc(v.BaseColumns, func(c catalog.ColumnID) bool { return c != 0 }):
			return notCheckable("Views that have no updatable columns are not automatically updatable.")
		case name == "check_option":
		case name != "security_barrier" && name != "security_invoker":
			return pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized parameter %q", name)
		case !isBool:
			return pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for boolean option %q: %s", name, value)
		}
		seen[name] = true
		resetViewOption(v, name)
		v.Options = append(v.Options, name+"="+value)
	}
	return nil
}

func notCheckable(why string) error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "WITH CHECK OPTION is supported only on automatically updatable views").WithHint("%s", why)
}

func resetViewOption(v *catalog.View, name string) {
	v.Options = slices.DeleteFunc(v.Options, func(o string) bool { return strings.HasPrefix(o, name+"=") })
}

// alterView runs ALTER VIEW, or ALTER TABLE on a view.
func (x *Executor) alterView(ctx context.Context, d *catalog.View, s *ast.AlterTableStmt) error {
	return x.changeView(ctx, d, func(v *catalog.View) error {
		for _, n := range s.Cmds {
			if err := x.viewCommand(ctx, v, n.GetAlterTableCmd()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (x *Executor) viewCommand(ctx context.Context, v *catalog.View, cmd *ast.AlterTableCmd) error {
	switch cmd.Subtype {
	case ast.AlterTableType_AT_ChangeOwner:
		r, err := x.role(ctx, cmd.Newowner)
		if err != nil {
			return err
		}
		return x.giveTo(ctx, r)(v)
	case ast.AlterTableType_AT_SetRelOptions:
		return setViewOptions(v, cmd.Def.GetList().GetItems())
	case ast.AlterTableType_AT_ResetRelOptions:
		for _, o := range cmd.Def.GetList().GetItems() {
			resetViewOption(v, o.GetDefElem().Defname)
		}
		return nil
	case ast.AlterTableType_AT_ColumnDefault:
		return pgerror.New(pgerrcode.FeatureNotSupported, "defaults for the columns of a view are not supported yet")
	}
	return wrongAction(cmd, v)
}

// wrongAction refuses a command of ALTER TABLE that is not for views or materialized views.
func wrongAction(cmd *ast.AlterTableCmd, d catalog.Descriptor) error {
	action, ok := map[ast.AlterTableType]string{
		ast.AlterTableType_AT_AddColumn: "ADD COLUMN", ast.AlterTableType_AT_DropColumn: "DROP COLUMN",
		ast.AlterTableType_AT_AddConstraint: "ADD CONSTRAINT", ast.AlterTableType_AT_DropConstraint: "DROP CONSTRAINT",
		ast.AlterTableType_AT_SetNotNull: "ALTER COLUMN ... SET NOT NULL", ast.AlterTableType_AT_DropNotNull: "ALTER COLUMN ... DROP NOT NULL",
		ast.AlterTableType_AT_AlterColumnType: "ALTER COLUMN ... SET DATA TYPE", ast.AlterTableType_AT_ColumnDefault: "ALTER COLUMN ... SET DEFAULT",
	}[cmd.Subtype]
	if !ok {
		action = strings.TrimPrefix(cmd.Subtype.String(), "AT_")
	}
	return pgerror.New(pgerrcode.WrongObjectType, "ALTER action %s cannot be performed on relation %q", action, d.Head().Name).
		WithDetail("This operation is not supported for %ss.", catalog.Word(d))
}

func (x *Executor) renameViewColumn(ctx context.Context, d *catalog.View, from, to string) error {
	return x.changeView(ctx, d, func(v *catalog.View) error {
		at := slices.IndexFunc(v.Columns, func(c catalog.Column) bool { return c.Name == from })
		if at < 0 {
			return pgerror.New(pgerrcode.UndefinedColumn, "column %q does not exist", from)
		}
		if slices.ContainsFunc(v.Columns, func(c catalog.Column) bool { return c.Name == to }) {
			return pgerror.New(pgerrcode.DuplicateColumn, "column %q of relation %q already exists", to, v.Name)
		}
		v.Columns[at].Name = to
		return nil
	})
}

// refuseViewed fails if a view uses a column whose type is about to change.
func (a *alteration) refuseViewed(ctx context.Context, c *catalog.Column) error {
	others, err := a.x.Session.Catalog().Dependents(ctx, a.t)
	if err != nil {
		return err
	}
	for _, d := range others {
		for _, e := range catalog.Dependencies(d) {
			if e.From.Part != catalog.PartQuery || e.On != catalog.ColumnOf(a.t.ID, c.ID) {
				continue
			}
			view, err := a.x.describe(ctx, d, catalog.Whole(e.From.ID))
			if err != nil {
				return err
			}
			return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type of a column used by a view or rule").
				WithDetail("rule _RETURN on %s depends on column %q", view, c.Name)
		}
	}
	return nil
}

// commentedColumn finds the column of COMMENT ON COLUMN in a view or materialized view. It returns nil for the
// column of any other relation.
func (x *Executor) commentedColumn(ctx context.Context, schema, name, column string, c *catalog.Comment) (catalog.Descriptor, error) {
	rel, err := x.find(ctx, schema, name)
	if err != nil || rel == nil || rel.View == nil && !isMaterialized(rel) {
		return nil, err
	}
	d := descriptorOf(rel)
	for _, col := range catalog.ColumnsOf(d) {
		if col.Name == column {
			c.ClassOID, c.Object, c.Sub = catalog.ClassOIDRelation, uint32(rel.ID()), int32(col.ID)
			return d, nil
		}
	}
	return nil, pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", column, name)
}
