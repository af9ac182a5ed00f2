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

func (x *Executor) createComposite(ctx context.Context, s *ast.CompositeTypeStmt) error {
	schema, name, err := x.rangeVar(s.Typevar)
	if err != nil {
		return err
	}
	t, err := x.newType(ctx, []string{schema, name}, types.Composite)
	if err != nil {
		return err
	}
	for _, n := range s.Coldeflist {
		def := n.GetColumnDef()
		if fieldIndex(t, def.Colname) >= 0 {
			return pgerror.New(pgerrcode.DuplicateColumn, "column %q specified more than once", def.Colname)
		}
		if err := x.addAttribute(ctx, t, def); err != nil {
			return err
		}
	}
	return x.createType(ctx, t)
}

func fieldIndex(t *catalog.Type, name string) int {
	return slices.IndexFunc(t.Fields, func(f types.Field) bool { return f.Name == name })
}

func (x *Executor) addAttribute(ctx context.Context, t *catalog.Type, def *ast.ColumnDef) error {
	c, err := x.columnDef(ctx, t.Name, def)
	switch {
	case err != nil:
		return err
	case c.serial != 0:
		return pgerror.New(pgerrcode.UndefinedObject, "type %q does not exist", strings.Join(list(def.TypeName.Names), "."))
	case len(t.Fields) >= catalog.MaxColumns:
		return pgerror.New(pgerrcode.TooManyColumns, "tables can have at most %d columns", catalog.MaxColumns)
	case fieldIndex(t, c.col.Name) >= 0:
		return errAttributeExists(t, c.col.Name)
	}
	t.Fields = append(t.Fields, types.Field{Name: c.col.Name, Type: types.Ref(c.col.Type)})
	return nil
}

func errAttributeExists(t *catalog.Type, name string) error {
	return pgerror.New(pgerrcode.DuplicateColumn, "column %q of relation %q already exists", name, t.Name)
}

// lockedComposite waits for the transactions that use a composite type, and returns it for a change of its attributes.
// The catalog refuses that change if values of the type are stored.
func (x *Executor) lockedComposite(ctx context.Context, r *ast.RangeVar) (*catalog.Type, error) {
	schema, name, err := x.rangeVar(r)
	if err != nil {
		return nil, err
	}
	switch oid, err := x.typeEnv(ctx).Types.FindType(schema, name); {
	case err != nil:
		return nil, err
	case oid.IsRowType():
		return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is not a composite type", name)
	case !oid.IsComposite():
		return nil, catalog.NoRelation(schema, name)
	default:
		return x.mutableType(ctx, ast.Strings(catalog.PinnedSchema(catalog.ID(oid)), name), ast.ObjectType_OBJECT_TYPE, true)
	}
}

func (x *Executor) alterComposite(ctx context.Context, s *ast.AlterTableStmt) error {
	t, err := x.lockedComposite(ctx, s.Relation)
	if err != nil {
		return err
	}
	for _, n := range s.Cmds {
		if err := x.alterAttribute(ctx, t, n.GetAlterTableCmd()); err != nil {
			return err
		}
	}
	return x.Session.Catalog().Write(ctx, t)
}

func (x *Executor) alterAttribute(ctx context.Context, t *catalog.Type, cmd *ast.AlterTableCmd) error {
	switch i := fieldIndex(t, cmd.Name); {
	case cmd.Subtype == ast.AlterTableType_AT_AddColumn:
		return x.addAttribute(ctx, t, cmd.Def.GetColumnDef())
	case i < 0 && cmd.MissingOk:
		x.notice(pgerrcode.SuccessfulCompletion, "column %q of relation %q does not exist, skipping", cmd.Name, t.Name)
	case i < 0:
		return pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", cmd.Name, t.Name)
	case cmd.Subtype == ast.AlterTableType_AT_DropColumn:
		t.Fields = slices.Delete(t.Fields, i, i+1)
	default:
		r, err := x.typeRef(ctx, cmd.Def.GetColumnDef().TypeName)
		if err != nil {
			return err
		}
		t.Fields[i].Type = types.Ref(r)
		return storable(cmd.Name, r.OID)
	}
	return nil
}

func (x *Executor) renameAttribute(ctx context.Context, s *ast.RenameStmt) error {
	t, err := x.lockedComposite(ctx, s.Relation)
	if err != nil {
		return err
	}
	i, to := fieldIndex(t, s.Subname), x.name(s.Newname)
	switch {
	case i < 0:
		return pgerror.New(pgerrcode.UndefinedColumn, "column %q does not exist", s.Subname)
	case fieldIndex(t, to) >= 0:
		return errAttributeExists(t, to)
	}
	t.Fields[i].Name = to
	return x.Session.Catalog().Write(ctx, t)
}
