package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Temporary objects: see catalog/temp.go.

// namesTemp reports whether a new object with this schema in its name is temporary.
func (x *Executor) namesTemp(schema string) bool {
	p := x.Session.Path()
	if schema == "" && len(p.Search) > 0 {
		schema = p.Search[0]
	}
	return schema == catalog.TempAlias || p.Temp != nil && p.Temp.ID != 0 && schema == p.Temp.Name
}

// tempSchema checks that the user may create temporary objects, and returns their schema.
func (x *Executor) tempSchema(ctx context.Context) (catalog.ID, error) {
	cat, path := x.Session.Catalog(), x.Session.Path()
	db, err := cat.Database(ctx, path.Database)
	if err != nil {
		return 0, err
	}
	if db == nil {
		return 0, pgerror.New(pgerrcode.InvalidCatalogName, "database %q does not exist", path.DatabaseName)
	}
	may, err := cat.HasPrivilege(ctx, x.Session.User().ID, db, catalog.PrivTemporary, false)
	if err != nil {
		return 0, err
	}
	if !may {
		return 0, pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to create temporary tables in database %q", db.Name)
	}
	return cat.TempSchema(ctx, path)
}

// relationSchema is creationSchema for a relation, which may be called TEMPORARY.
func (x *Executor) relationSchema(ctx context.Context, r *ast.RangeVar) (catalog.ID, error) {
	schema := r.Schemaname
	if r.Relpersistence == "t" && schema == "" {
		schema = catalog.TempAlias
	}
	id, err := x.creationSchema(ctx, schema)
	switch temp := x.Session.Path().IsTemp(id); {
	case err != nil:
		return 0, err
	case r.Relpersistence == "t" && !temp:
		return 0, pgerror.New(pgerrcode.InvalidTableDefinition, "cannot create temporary relation in non-temporary schema")
	case r.Relpersistence == "u" && temp:
		return 0, pgerror.New(pgerrcode.InvalidTableDefinition, "only temporary relations may be created in temporary schemas")
	}
	return id, nil
}

// setPersistence says how long a new table and its rows last.
func (x *Executor) setPersistence(t *catalog.Table, r *ast.RangeVar, onCommit ast.OnCommitAction) error {
	path := x.Session.Path()
	switch {
	case path.IsTemp(t.Schema):
		t.Persistence, t.EmptiedAtCommit = catalog.Temporary, onCommit == ast.OnCommitAction_ONCOMMIT_DELETE_ROWS
		if onCommit == ast.OnCommitAction_ONCOMMIT_DROP {
			path.Temp.DropAtCommit = append(path.Temp.DropAtCommit, t.ID)
		}
	case onCommit > ast.OnCommitAction_ONCOMMIT_NOOP:
		return pgerror.New(pgerrcode.InvalidTableDefinition, "ON COMMIT can only be used on temporary tables")
	case r.Relpersistence == "u":
		t.Persistence = catalog.Unlogged
	default:
		t.Persistence = catalog.Permanent
	}
	return nil
}

// usesTemp reports whether a query uses a temporary relation.
func (x *Executor) usesTemp(ctx context.Context, v *catalog.View) (bool, error) {
	path := x.Session.Path()
	if path.Temp == nil || path.Temp.ID == 0 {
		return false, nil
	}
	for _, o := range v.Uses {
		d, err := x.Session.Catalog().Get(ctx, o.ID)
		if err != nil {
			return false, err
		}
		if d != nil && path.IsTemp(d.Head().Schema) && catalog.NameOf(d).Class == catalog.ClassRelation {
			return true, nil
		}
	}
	return false, nil
}

// OnCommit does what ON COMMIT asks for. written are the tables that the transaction has written.
func (x *Executor) OnCommit(ctx context.Context, written map[catalog.ID]*catalog.Table) error {
	cat := x.Session.Catalog()
	cat.Txn().Step() // the last statement's writes
	var doomed []catalog.Object
	for _, id := range x.Session.Path().Temp.DropAtCommit {
		if !cat.Created(id) {
			continue // it was rolled back
		}
		if t, err := cat.Table(ctx, id); err != nil {
			return err
		} else if t != nil {
			doomed = append(doomed, catalog.Whole(id))
		}
	}
	for id, was := range written {
		if !was.EmptiedAtCommit {
			continue
		}
		t, err := cat.Table(ctx, id)
		if err == nil && t != nil {
			err = x.deleteRows(ctx, t)
		}
		if err != nil {
			return err
		}
	}
	return x.dropQuietly(ctx, doomed)
}

// DiscardTemp drops all that is in the session's temporary schema.
func (x *Executor) DiscardTemp(ctx context.Context) error {
	cat, temp := x.Session.Catalog(), x.Session.Path().Temp
	defer cat.Txn().Latest()()
	schema, err := cat.Newest(ctx, temp.ID)
	if err != nil {
		return err
	}
	if schema == nil {
		cat.Manager().EndTemp(temp)
		return nil
	}
	members, err := cat.Dependents(ctx, schema)
	if err != nil {
		return err
	}
	var doomed []catalog.Object
	for _, d := range slices.DeleteFunc(members, func(d catalog.Descriptor) bool { return d.Head().Schema != temp.ID }) {
		doomed = append(doomed, catalog.Whole(d.Head().ID))
	}
	return x.dropQuietly(ctx, doomed)
}

func (x *Executor) dropQuietly(ctx context.Context, targets []catalog.Object) error {
	if len(targets) == 0 {
		return nil
	}
	return (&dropping{x: x, targets: targets, cascade: true, quiet: true}).run(ctx)
}

// DropTempSchema drops the temporary schema of a session that has ended, in a transaction of its own.
func DropTempSchema(ctx context.Context, m *catalog.Manager, rows RowCodec, id catalog.ID) error {
	return m.Run(ctx, "drop temporary schema", func(ctx context.Context, c *catalog.Collection) error {
		d, err := c.Newest(ctx, id)
		if err != nil || d == nil {
			return err
		}
		x := &Executor{Session: janitor{c, d.Head().Database}, Rows: rows}
		return x.dropQuietly(ctx, []catalog.Object{catalog.Whole(id)})
	})
}

// janitor is a superuser without a client. It implements Session.
type janitor struct {
	c        *catalog.Collection
	database catalog.ID
}

func (j janitor) Catalog() *catalog.Collection { return j.c }
func (j janitor) Path() catalog.Path           { return catalog.Path{Database: j.database} }
func (janitor) SessionUser() catalog.ID        { return catalog.SuperuserID }
func (janitor) InBlock() bool                  { return true }
func (janitor) Notice(_, _, _ string)          {}
func (janitor) Position(int32) int             { return 0 }

func (janitor) User() *catalog.Role {
	return &catalog.Role{Header: catalog.Header{ID: catalog.SuperuserID}, Superuser: true}
}
