package ddl

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// typeStatement is statement for the statements about enums, domains and composite types.
func typeStatement(n *ast.Node) (runner, string, bool) {
	switch s := n.GetNode().(type) {
	case *ast.Node_CreateEnumStmt:
		return func(x *Executor, ctx context.Context) error { return x.createEnum(ctx, s.CreateEnumStmt) }, "CREATE TYPE", true
	case *ast.Node_AlterEnumStmt:
		return func(x *Executor, ctx context.Context) error { return x.alterEnum(ctx, s.AlterEnumStmt) }, "ALTER TYPE", true
	case *ast.Node_CompositeTypeStmt:
		return func(x *Executor, ctx context.Context) error { return x.createComposite(ctx, s.CompositeTypeStmt) }, "CREATE TYPE", true
	case *ast.Node_CreateDomainStmt:
		return func(x *Executor, ctx context.Context) error { return x.createDomain(ctx, s.CreateDomainStmt) }, "CREATE DOMAIN", true
	case *ast.Node_AlterDomainStmt:
		return func(x *Executor, ctx context.Context) error { return x.alterDomain(ctx, s.AlterDomainStmt) }, "ALTER DOMAIN", true
	case *ast.Node_AlterTableStmt:
		if s.AlterTableStmt.Objtype == ast.ObjectType_OBJECT_TYPE {
			return func(x *Executor, ctx context.Context) error { return x.alterComposite(ctx, s.AlterTableStmt) }, "ALTER TYPE", true
		}
	case *ast.Node_RenameStmt:
		switch r := s.RenameStmt; {
		case isTypeObject(r.RenameType):
			return func(x *Executor, ctx context.Context) error { return x.renameType(ctx, r) }, "ALTER " + objectWord(r.RenameType), true
		case r.RenameType == ast.ObjectType_OBJECT_ATTRIBUTE:
			return func(x *Executor, ctx context.Context) error { return x.renameAttribute(ctx, r) }, "ALTER TYPE", true
		case r.RenameType == ast.ObjectType_OBJECT_DOMCONSTRAINT:
			return func(x *Executor, ctx context.Context) error { return x.renameDomainCheck(ctx, r) }, "ALTER DOMAIN", true
		}
	case *ast.Node_AlterObjectSchemaStmt:
		if m := s.AlterObjectSchemaStmt; isTypeObject(m.ObjectType) {
			return func(x *Executor, ctx context.Context) error { return x.moveType(ctx, m) }, "ALTER " + objectWord(m.ObjectType), true
		}
	case *ast.Node_AlterOwnerStmt:
		if o := s.AlterOwnerStmt; isTypeObject(o.ObjectType) {
			return func(x *Executor, ctx context.Context) error { return x.giveType(ctx, o) }, "ALTER " + objectWord(o.ObjectType), true
		}
	}
	return nil, "", false
}

func isTypeObject(t ast.ObjectType) bool {
	return t == ast.ObjectType_OBJECT_TYPE || t == ast.ObjectType_OBJECT_DOMAIN
}

// typeEnv has the user-defined types as they are now. The statement may have changed some since the last call.
func (x *Executor) typeEnv(ctx context.Context) *types.Env {
	path := x.Session.Path()
	return &types.Env{Types: x.Session.Catalog().Types(ctx, &path)}
}

// typeRef resolves the type of a column, an attribute or a domain.
func (x *Executor) typeRef(ctx context.Context, n *ast.TypeName) (catalog.TypeRef, error) {
	oid, mod, err := x.Exprs.TypeName(n)
	if err != nil || !oid.IsUser() {
		return catalog.TypeRef{OID: oid, Mod: mod}, x.at(err, n.Location)
	}
	cat := x.Session.Catalog()
	d, err := cat.TypeDescriptor(ctx, catalog.ID(oid.Descriptor()))
	if err == nil && d != nil && d.Kind() == catalog.KindType {
		err = cat.CheckPrivilege(ctx, x.Session.User().ID, d, catalog.PrivUsage)
	}
	if err != nil {
		return catalog.TypeRef{}, err
	}
	r, err := x.typeEnv(ctx).Declare(oid, mod)
	return catalog.TypeRef(r), err
}

// typeParts returns the name of a type, in whichever form a statement has it.
func typeParts(n *ast.Node) []*ast.Node {
	if t := n.GetTypeName(); t != nil {
		return t.Names
	}
	return n.GetList().GetItems()
}

// typeOID resolves the name of a type that a statement is about.
func (x *Executor) typeOID(parts []*ast.Node, kind ast.ObjectType) (types.OID, error) {
	oid, _, err := x.Exprs.TypeName(&ast.TypeName{Names: parts, Typemod: -1})
	if err == nil && kind == ast.ObjectType_OBJECT_DOMAIN && !oid.IsDomain() {
		err = pgerror.New(pgerrcode.WrongObjectType, "%s is not a domain", types.TypeName(oid))
	}
	return oid, err
}

// findType returns the descriptor of a type that a statement changes.
func (x *Executor) findType(ctx context.Context, parts []*ast.Node, kind ast.ObjectType) (*catalog.Type, error) {
	oid, err := x.typeOID(parts, kind)
	switch name := types.TypeName(oid); {
	case err != nil:
		return nil, err
	case !oid.IsUser():
		return nil, pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied: %s is a built-in type", name)
	case oid.IsRowType():
		return nil, pgerror.New(pgerrcode.WrongObjectType, "%s is a table's row type", name).WithHint("Use ALTER TABLE instead.")
	case oid != oid.Element():
		return nil, pgerror.New(pgerrcode.WrongObjectType, "cannot alter array type %s", name).
			WithHint("You can alter type %s, which will alter the array type as well.", types.TypeName(oid.Element()))
	}
	d, err := x.Session.Catalog().TypeDescriptor(ctx, catalog.ID(oid))
	return asType(d, err)
}

func asType(d catalog.Descriptor, err error) (*catalog.Type, error) {
	t, ok := d.(*catalog.Type)
	if err == nil && !ok {
		err = &catalog.RestartError{Reason: "a type was dropped"}
	}
	return t, err
}

// mutableType checks that the user owns a type, and locks its descriptor for a change. exclusive first waits for
// all transactions that use the type.
func (x *Executor) mutableType(ctx context.Context, parts []*ast.Node, kind ast.ObjectType, exclusive bool) (*catalog.Type, error) {
	cat := x.Session.Catalog()
	t, err := x.findType(ctx, parts, kind)
	if err == nil {
		err = cat.CheckOwner(ctx, x.Session.User().ID, t)
	}
	if err == nil && exclusive {
		err = cat.Lock(ctx, t.ID)
	}
	if err != nil {
		return nil, err
	}
	now, err := asType(cat.Mutable(ctx, t.ID))
	if err == nil && (catalog.NameOf(now) != catalog.NameOf(t) || now.Owner != t.Owner) {
		err = &catalog.RestartError{Reason: "type " + t.Name + " has changed"}
	}
	return now, err
}

// newType returns the descriptor of a type that createType is to store.
func (x *Executor) newType(ctx context.Context, parts []string, class types.Class) (*catalog.Type, error) {
	schema, name, err := x.qualified(parts)
	if err != nil {
		return nil, err
	}
	t := &catalog.Type{Header: catalog.Header{Name: x.name(name), Database: x.Session.Path().Database, Owner: x.Session.User().ID}}
	if t.Schema, err = x.creationSchema(ctx, schema); err != nil {
		return nil, err
	}
	t.ID, err = x.Session.Catalog().NewTypeID(ctx, class)
	return t, err
}

func (x *Executor) createType(ctx context.Context, t *catalog.Type) error {
	ok, err := x.Session.Catalog().Create(ctx, t)
	if err == nil && !ok {
		err = duplicate(pgerrcode.DuplicateObject, "type", t.Name)
	}
	return err
}

func (x *Executor) renameType(ctx context.Context, s *ast.RenameStmt) error {
	t, err := x.mutableType(ctx, typeParts(s.Object), s.RenameType, false)
	if err != nil {
		return err
	}
	n := catalog.NameOf(t)
	n.Name = x.name(s.Newname)
	ok, err := x.Session.Catalog().Rename(ctx, t, n)
	if err == nil && !ok {
		err = duplicate(pgerrcode.DuplicateObject, "type", n.Name)
	}
	return err
}

func (x *Executor) moveType(ctx context.Context, s *ast.AlterObjectSchemaStmt) error {
	t, err := x.mutableType(ctx, typeParts(s.Object), s.ObjectType, false)
	if err != nil {
		return err
	}
	n := catalog.NameOf(t)
	if n.Schema, err = x.creationSchema(ctx, s.Newschema); err != nil || n.Schema == t.Schema {
		return err
	}
	ok, err := x.Session.Catalog().Rename(ctx, t, n)
	if pe, is := errors.AsType[*pgerror.Error](err); err == nil && !ok || is && pe.Code == pgerrcode.DuplicateObject {
		err = pgerror.New(pgerrcode.DuplicateObject, "type %q already exists in schema %q", n.Name, s.Newschema)
	}
	return err
}

func (x *Executor) giveType(ctx context.Context, s *ast.AlterOwnerStmt) error {
	r, err := x.role(ctx, s.Newowner)
	if err != nil {
		return err
	}
	t, err := x.findType(ctx, typeParts(s.Object), s.ObjectType)
	if err != nil {
		return err
	}
	return x.change(ctx, t, x.giveTo(ctx, r))
}

func (x *Executor) dropTypes(ctx context.Context, s *ast.DropStmt, cascade bool) error {
	var targets []catalog.Object
	for _, o := range s.Objects {
		oid, _, err := x.Exprs.TypeName(o.GetTypeName())
		if pe, ok := errors.AsType[*pgerror.Error](err); ok && s.MissingOk && (pe.Code == pgerrcode.UndefinedObject || pe.Code == pgerrcode.InvalidSchemaName) {
			x.notice(pgerrcode.SuccessfulCompletion, "%s, skipping", pe.Message)
			continue
		}
		if err != nil {
			return err
		}
		if s.RemoveType == ast.ObjectType_OBJECT_DOMAIN && !oid.IsDomain() {
			return pgerror.New(pgerrcode.WrongObjectType, "%q is not a domain", objectName(o))
		}
		if err := x.mayDropType(ctx, oid); err != nil {
			return err
		}
		targets = append(targets, catalog.Whole(catalog.ID(oid)))
	}
	return x.dropObjects(ctx, targets, cascade)
}

func (x *Executor) mayDropType(ctx context.Context, oid types.OID) error {
	name, owner := types.TypeName(oid), "type "+types.TypeName(oid.Element())
	switch {
	case !oid.IsUser():
		return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop type %s because it is required by the database system", name)
	case oid.IsRowType():
		owner = "table " + name
	case oid == oid.Element():
		t, err := asType(x.Session.Catalog().TypeDescriptor(ctx, catalog.ID(oid)))
		if err != nil {
			return err
		}
		return x.mayDrop(ctx, t)
	}
	return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop type %s because %s requires it", name, owner).
		WithHint("You can drop %s instead.", owner)
}

// describeType is describe for a type with a name, or a part of it.
func describeType(t *catalog.Type, o catalog.Object, name string) string {
	if o.Part == catalog.PartColumn {
		return "column " + t.Fields[o.Sub-1].Name + " of composite type " + name
	}
	for _, k := range t.Checks {
		if o.Part == catalog.PartConstraint && k.ID == uint32(o.Sub) {
			return "constraint " + k.Name
		}
	}
	return "type " + name
}

// removeTypeParts is removeParts for a type.
func (x *Executor) removeTypeParts(ctx context.Context, t *catalog.Type, parts []catalog.Object) error {
	t, err := asType(x.Session.Catalog().Mutable(ctx, t.ID))
	if err != nil {
		return err
	}
	slices.SortFunc(parts, func(a, b catalog.Object) int { return cmp.Compare(b.Sub, a.Sub) }) // so that positions hold
	for _, o := range parts {
		if o.Part == catalog.PartColumn {
			t.Fields = slices.Delete(t.Fields, int(o.Sub)-1, int(o.Sub))
		} else {
			t.Checks = slices.DeleteFunc(t.Checks, func(k types.Check) bool { return k.ID == uint32(o.Sub) })
		}
	}
	return x.Session.Catalog().Write(ctx, t)
}

// commentedType is commented for a type, or for a constraint of a domain.
func (x *Executor) commentedType(ctx context.Context, s *ast.CommentStmt, c *catalog.Comment) (catalog.Descriptor, error) {
	if isTypeObject(s.Objtype) {
		t, err := x.findType(ctx, typeParts(s.Object), s.Objtype)
		if err != nil {
			return nil, err
		}
		c.ClassOID, c.Object = catalog.ClassOIDType, uint32(t.ID)
		return t, nil
	}
	both := s.Object.GetList().GetItems()
	t, err := x.findType(ctx, typeParts(both[0]), ast.ObjectType_OBJECT_DOMAIN)
	if err != nil {
		return nil, err
	}
	name := both[1].GetString_().GetSval()
	k := domainCheck(t, name)
	if k == nil {
		return nil, errNoDomainCheck(t, name)
	}
	c.ClassOID, c.Object = catalog.ClassOIDConstraint, k.ID
	return t, nil
}
