package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// permanentExtension reports whether every database has an extension. Those have no descriptor.
func permanentExtension(name string) bool { return name == "plpgsql" || name == catalog.AtollSchema }

// extensionOptions returns the values of SCHEMA, VERSION and CASCADE by name. No extension requires another, so
// CASCADE has nothing to do.
func (x *Executor) extensionOptions(options []*ast.Node) (map[string]string, error) {
	out := map[string]string{}
	for _, o := range options {
		e := o.GetDefElem()
		if _, twice := out[e.Defname]; twice {
			return nil, x.at(pgerror.New(pgerrcode.SyntaxError, "conflicting or redundant options"), e.Location)
		}
		out[e.Defname] = e.Arg.GetString_().GetSval()
	}
	return out, nil
}

func (x *Executor) createExtension(ctx context.Context, s *ast.CreateExtensionStmt) error {
	cat, database := x.Session.Catalog(), x.Session.Path().Database
	exists := func() error {
		if !s.IfNotExists {
			return duplicate(pgerrcode.DuplicateObject, "extension", s.Extname)
		}
		x.notice(pgerrcode.DuplicateObject, "extension %q already exists, skipping", s.Extname)
		return nil
	}
	if old, err := cat.ResolveExtension(ctx, database, s.Extname); err != nil {
		return err
	} else if old != nil || permanentExtension(s.Extname) {
		return exists()
	}
	options, err := x.extensionOptions(s.Options)
	if err != nil {
		return err
	}
	available := builtins.ExtensionByName(s.Extname)
	if available == nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "extension %q is not available", s.Extname).
			WithHint("pg_available_extensions lists the extensions that can be created.")
	}
	e := &catalog.Extension{Header: catalog.Header{Name: s.Extname, Database: database, Owner: x.Session.User().ID}, Release: available.DefaultVersion()}
	if v, ok := options["new_version"]; ok {
		if e.Release = v; !slices.Contains(available.Versions, v) {
			return pgerror.New(pgerrcode.InvalidParameterValue, "extension %q has no installation script nor update path for version %q", e.Name, v)
		}
	}
	if e.Schema, err = x.extensionSchema(ctx, options["schema"]); err != nil {
		return err
	}
	if err := x.mayCreateExtension(ctx, e.Name); err != nil {
		return err
	}
	if e.ID, err = cat.NewIDs(ctx, 1); err != nil {
		return err
	}
	if ok, err := cat.Create(ctx, e); err != nil {
		return err
	} else if !ok {
		return exists()
	}
	return catalog.PutComment(ctx, cat.Txn(), catalog.Comment{ClassOID: catalog.ClassOIDExtension, Object: uint32(e.ID), Text: available.Comment})
}

// mayCreateExtension checks the right that PostgreSQL asks for its trusted extensions, which all of ours are.
func (x *Executor) mayCreateExtension(ctx context.Context, name string) error {
	cat := x.Session.Catalog()
	db, err := cat.Database(ctx, x.Session.Path().Database)
	if err != nil {
		return err
	}
	if db == nil {
		return pgerror.New(pgerrcode.InvalidCatalogName, "database %q does not exist", x.Session.Path().DatabaseName)
	}
	if ok, err := cat.HasPrivilege(ctx, x.Session.User().ID, db, catalog.PrivCreate, false); ok || err != nil {
		return err
	}
	return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to create extension %q", name).
		WithHint("Must have CREATE privilege on current database to create this extension.")
}

// extensionSchema returns the schema with a name, or else the first of the search path. It may be pg_catalog.
func (x *Executor) extensionSchema(ctx context.Context, name string) (catalog.ID, error) {
	cat := x.Session.Catalog()
	if name == "" {
		id, _, err := cat.CreationSchema(ctx, x.Session.Path())
		return id, err
	}
	id, ok, err := cat.ResolveSchema(ctx, x.Session.Path().Database, name)
	if err == nil && !ok {
		err = catalog.NoSchema(name)
	}
	return id, err
}

// ownExtension finds an extension that the current role owns. With missingOK it returns nil if there is none.
func (x *Executor) ownExtension(ctx context.Context, name string, missingOK bool) (*catalog.Extension, error) {
	if permanentExtension(name) {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "extension %q is part of the database system and cannot be changed", name)
	}
	cat := x.Session.Catalog()
	e, err := cat.ResolveExtension(ctx, x.Session.Path().Database, name)
	switch {
	case err != nil:
		return nil, err
	case e != nil:
		return e, cat.CheckOwner(ctx, x.Session.User().ID, e)
	case !missingOK:
		return nil, pgerror.New(pgerrcode.UndefinedObject, "extension %q does not exist", name)
	}
	x.notice(pgerrcode.SuccessfulCompletion, "extension %q does not exist, skipping", name)
	return nil, nil
}

func (x *Executor) dropExtensions(ctx context.Context, s *ast.DropStmt, cascade bool) error {
	var targets []catalog.Object
	for _, o := range s.Objects {
		e, err := x.ownExtension(ctx, objectName(o), s.MissingOk)
		if err != nil {
			return err
		}
		if e != nil {
			targets = append(targets, catalog.Whole(e.ID))
		}
	}
	return x.dropObjects(ctx, targets, cascade)
}

// changeExtension stores what change makes of an extension.
func (x *Executor) changeExtension(ctx context.Context, name string, change func(*catalog.Extension) error) error {
	e, err := x.ownExtension(ctx, name, false)
	if err != nil {
		return err
	}
	d, err := x.Session.Catalog().Mutable(ctx, e.ID)
	if err != nil {
		return err
	}
	e, ok := d.(*catalog.Extension)
	if !ok {
		return &catalog.RestartError{Reason: "extension " + name + " was dropped"}
	}
	if err := change(e); err != nil {
		return err
	}
	return x.Session.Catalog().Write(ctx, e)
}

// updateExtension changes only the number: all versions have the members of the newest.
func (x *Executor) updateExtension(ctx context.Context, s *ast.AlterExtensionStmt) error {
	options, err := x.extensionOptions(s.Options)
	if err != nil {
		return err
	}
	return x.changeExtension(ctx, s.Extname, func(e *catalog.Extension) error {
		available := builtins.ExtensionByName(e.Name)
		if available == nil {
			return pgerror.New(pgerrcode.FeatureNotSupported, "extension %q is not available", e.Name)
		}
		to, ok := options["new_version"]
		if !ok {
			to = available.DefaultVersion()
		}
		if to == e.Release {
			x.notice(pgerrcode.SuccessfulCompletion, "version %q of extension %q is already installed", to, e.Name)
		} else if slices.Index(available.Versions, to) <= slices.Index(available.Versions, e.Release) {
			return pgerror.New(pgerrcode.InvalidParameterValue, "extension %q has no update path from version %q to version %q", e.Name, e.Release, to)
		}
		e.Release = to
		return nil
	})
}

func (x *Executor) moveExtension(ctx context.Context, s *ast.AlterObjectSchemaStmt) error {
	return x.changeExtension(ctx, objectName(s.Object), func(e *catalog.Extension) (err error) {
		if s.Newschema == catalog.CatalogSchema && x.Session.User().Superuser {
			e.Schema = catalog.CatalogSchemaID
			return nil
		}
		e.Schema, err = x.creationSchema(ctx, s.Newschema)
		return err
	})
}

// plpgsqlComment is the comment on extension plpgsql. Old dumps set it.
const plpgsqlComment = "PL/pgSQL procedural language"

func (x *Executor) commentOnExtension(ctx context.Context, s *ast.CommentStmt) error {
	name := objectName(s.Object)
	if name == "plpgsql" && s.Comment == plpgsqlComment {
		return nil
	}
	e, err := x.ownExtension(ctx, name, false)
	if err != nil {
		return err
	}
	t := x.Session.Catalog().Txn()
	defer t.Step()
	return catalog.PutComment(ctx, t, catalog.Comment{ClassOID: catalog.ClassOIDExtension, Object: uint32(e.ID), Text: s.Comment})
}

// classVisible fails for the name of an operator class whose extension is not where the name says.
func (x *Executor) classVisible(ctx context.Context, method string, name []string) error {
	schema, class, err := x.qualified(name)
	extension := catalog.ClassExtensionName(method, class)
	if err != nil || extension == "" {
		return err
	}
	if e, err := x.Session.Catalog().ExtensionIn(ctx, x.Session.Path(), schema, extension); e != nil || err != nil {
		return err
	}
	return opclass.Unknown(method, strings.Join(name, "."))
}

// defaultClassExists fails if the default operator class of a type belongs to an extension that the database lacks.
func (x *Executor) defaultClassExists(ctx context.Context, method string, t types.OID) error {
	extension := catalog.ClassExtensionName(method, opclass.Default(method, t))
	if extension == "" {
		return nil
	}
	if e, err := x.Session.Catalog().ResolveExtension(ctx, x.Session.Path().Database, extension); e != nil || err != nil {
		return err
	}
	return opclass.NoDefault(method, t)
}

// extensionStatement is statement for those about extensions.
func extensionStatement(n *ast.Node) (runner, string) {
	const extension = ast.ObjectType_OBJECT_EXTENSION
	switch {
	case n.GetCreateExtensionStmt() != nil:
		return func(x *Executor, ctx context.Context) error {
			return x.createExtension(ctx, n.GetCreateExtensionStmt())
		}, "CREATE EXTENSION"
	case n.GetAlterExtensionStmt() != nil:
		return func(x *Executor, ctx context.Context) error { return x.updateExtension(ctx, n.GetAlterExtensionStmt()) }, "ALTER EXTENSION"
	case n.GetAlterObjectSchemaStmt().GetObjectType() == extension:
		return func(x *Executor, ctx context.Context) error {
			return x.moveExtension(ctx, n.GetAlterObjectSchemaStmt())
		}, "ALTER EXTENSION"
	case n.GetAlterExtensionContentsStmt() != nil:
		return unsupported("ALTER EXTENSION ... ADD and DROP are not supported"), "ALTER EXTENSION"
	case n.GetCommentStmt().GetObjtype() == extension:
		return func(x *Executor, ctx context.Context) error { return x.commentOnExtension(ctx, n.GetCommentStmt()) }, "COMMENT"
	}
	return nil, ""
}
