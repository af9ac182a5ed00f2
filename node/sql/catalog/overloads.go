package catalog

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Looking functions up
//
// Each call of a built-in function must find out whether a user has overloaded its name. So a node remembers the
// overloads of a name, also that there are none, until it notices a change of the catalog. A transaction that gives a
// function a name publishes such a change (wroteName).

// Overloads are the functions and procedures that a name may mean, in the order of the search path.
type Overloads struct {
	Functions []*Function
	// Early is how many of them come before pg_catalog.
	Early int
}

type overloadKey struct {
	database     ID
	schema, name string
}

// overloadIDs is what a schema has under a name.
type overloadIDs struct {
	schema ID // 0: there is no such schema
	ids    []ID
}

// overloadCache is valid while Manager.changes is at.
type overloadCache struct {
	at    uint64
	names map[overloadKey]overloadIDs
}

// Overloads finds the functions of a name in a schema, or else in the search path.
func (c *Collection) Overloads(ctx context.Context, p Path, schema, name string) (Overloads, error) {
	out, err := c.overloads(ctx, p, schema, name)
	if s := p.Searched; s != nil && err == nil {
		if !slices.ContainsFunc(s.functions, func(f foundFunctions) bool {
			return f.schema == schema && f.name == name && f.anySchema == (p.Usable == nil)
		}) {
			s.functions = append(s.functions, foundFunctions{schema, name, out.Functions, s.changes, p.Usable == nil})
		}
	}
	return out, err
}

func (c *Collection) overloads(ctx context.Context, p Path, schema, name string) (out Overloads, err error) {
	if id := PinnedID(schema); id != 0 {
		f, err := c.Function(ctx, id)
		if err != nil || f == nil || f.Database != p.Database {
			return out, err
		}
		ok, err := p.usable(ctx, f.Schema) // a client can write such a name, too
		if ok {
			out.Functions = []*Function{f}
		}
		return out, err
	}
	if schema != "" {
		out.Functions, err = c.functionsIn(ctx, p, p.RealSchema(schema), name, true)
		return out, err
	}
	for _, s := range p.Schemas(true) {
		if s == CatalogSchema {
			out.Early = len(out.Functions)
		}
		if strings.HasPrefix(s, "pg_") {
			continue // as in PostgreSQL, a temporary function needs its schema's name
		}
		more, err := c.functionsIn(ctx, p, s, name, false)
		if err != nil {
			return out, err
		}
		out.Functions = append(out.Functions, more...)
	}
	return out, nil
}

// functionsIn finds the functions of a name in one schema. If that was named, it must exist and be usable.
func (c *Collection) functionsIn(ctx context.Context, p Path, schema, name string, named bool) (out []*Function, err error) {
	if IsVirtualSchema(schema) {
		return nil, nil
	}
	found, err := c.overloadIDs(ctx, overloadKey{p.Database, schema, name})
	switch {
	case err != nil || !named && len(found.ids) == 0:
		return nil, err
	case found.schema == 0:
		return nil, NoSchema(schema)
	}
	if ok, err := p.usable(ctx, found.schema); err != nil || !ok {
		if err == nil && named {
			err = pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied for schema %s", schema)
		}
		return nil, err
	}
	for _, id := range found.ids {
		f, err := c.Function(ctx, id)
		if err != nil {
			return nil, err
		}
		if f != nil && f.Name == name && f.Schema == found.schema {
			out = append(out, f)
		}
	}
	return out, nil
}

func (c *Collection) overloadIDs(ctx context.Context, k overloadKey) (found overloadIDs, err error) {
	m, at := c.m, c.changesSeen()
	m.mu.Lock()
	found, ok := m.overloads.names[k]
	ok = ok && at != 0 && m.overloads.at == at
	m.mu.Unlock()
	if ok {
		return found, nil
	}
	if c.schemas || c.past != nil {
		defer c.latestNames()()
		found, err = readOverloads(ctx, c.Query(), k)
	} else { // a scan would fix the snapshot of the client's transaction, which may be too old for the cache
		err = m.cfg.DB.Run(ctx, "functions", func(ctx context.Context, t Txn) (err error) {
			found, err = readOverloads(ctx, t, k)
			return err
		})
	}
	if err != nil || at == 0 {
		return found, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.overloads.at < at || len(m.overloads.names) >= cacheMax {
		m.overloads = overloadCache{at, map[overloadKey]overloadIDs{}}
	}
	if m.overloads.at == at {
		m.overloads.names[k] = found
	}
	return found, nil
}

func readOverloads(ctx context.Context, t Txn, k overloadKey) (found overloadIDs, err error) {
	r, err := t.Get(ctx, Name{Class: ClassSchema, Database: k.database, Name: k.schema}.key(), false)
	if err != nil || !r.Exists {
		return found, err
	}
	schema, err := decodeEntry(r.Value)
	if err != nil {
		return found, err
	}
	found.schema = schema.ID
	first := FunctionName(k.database, schema.ID, k.name, nil).key()
	rows, err := t.Scan(ctx, keys.Span{Key: first, EndKey: first.PrefixEnd()}, 0)
	if err != nil {
		return found, err
	}
	for _, row := range rows {
		e, err := decodeEntry(row.Value)
		if err != nil {
			return found, err
		}
		found.ids = append(found.ids, e.ID)
	}
	return found, nil
}

// Function returns the function or procedure, or nil.
func (c *Collection) Function(ctx context.Context, id ID) (*Function, error) {
	return typed[*Function](c.Get(ctx, id))
}

// foundFunctions is what a statement found under a name.
type foundFunctions struct {
	schema, name string
	found        []*Function
	changes      uint64 // as Searched.changes
	anySchema    bool   // USAGE did not count
}

// sameFunctions reports whether the names of functions mean the definitions that they did.
func (c *Collection) sameFunctions(ctx context.Context, p Path, s *Searched) bool {
	for i := range s.functions {
		was, changes := &s.functions[i], c.changesSeen()
		if len(was.found) == 0 && changes != 0 && changes == was.changes {
			continue
		}
		path := p
		if was.anySchema {
			path.Usable = nil
		}
		now, err := c.overloads(ctx, path, was.schema, was.name)
		if err != nil || !slices.EqualFunc(now.Functions, was.found, (*Function).Same) {
			return false // planning again reports the error
		}
		was.changes = changes
	}
	return true
}

// Same reports whether two descriptors are the same version of one function.
func (f *Function) Same(o *Function) bool {
	return f.ID == o.ID && f.Version == o.Version && f.ModTime == o.ModTime
}

func (f *Function) dependOn(g *edges) {
	whole := Whole(f.ID)
	g.addType(whole, f.Result)
	for _, a := range f.Args {
		g.addType(whole, a.Type)
		g.addExpr(whole, a.Default)
	}
	for _, id := range f.Needs {
		g.add(whole, Whole(id), DependNormal)
	}
}
