package session

import (
	"context"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/pgcatalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// relations finds relations for the binder. It implements bind.Catalog.
type relations struct {
	s        *Session
	searched *catalog.Searched // notes where they were looked for; it may be nil
}

// Relation implements bind.Catalog.
func (r relations) Relation(ctx context.Context, database, schema, name string) (*bind.Relation, error) {
	if database != "" && database != r.s.database {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "cross-database references are not implemented: %q.%q.%q", database, schema, name)
	}
	if t := r.s.transitionTable(schema, name); t != nil {
		return t, nil
	}
	path := r.s.catalogPath()
	path.Searched = r.searched
	var rel *catalog.Relation
	var err error
	if id := catalog.PinnedID(schema); id != 0 {
		rel, err = r.s.catalogView().PinnedRelation(ctx, path.Database, id)
	} else {
		rel, err = r.s.catalogView().ResolveRelation(ctx, path, schema, name)
	}
	if err != nil || rel == nil {
		return nil, err
	}
	out := &bind.Relation{Schema: rel.Schema, Table: rel.Table, Sequence: rel.Sequence, View: rel.View, Index: rel.Index}
	if rel.Virtual != "" {
		vt := pgcatalog.Lookup(rel.Schema, rel.Virtual)
		if vt == nil {
			return nil, nil
		}
		out.Virtual = virtualTable{vt}
	}
	return out, nil
}

// virtualTable shows a virtual table to the planner.
type virtualTable struct{ catalog.VirtualTable }

// Columns implements logical.VirtualTable.
func (v virtualTable) Columns() []logical.VirtualColumn {
	cols := v.VirtualTable.Columns()
	out := make([]logical.VirtualColumn, len(cols))
	for i, c := range cols {
		out[i] = logical.VirtualColumn{Name: c.Name, Type: c.Type}
	}
	return out
}

// virtualRows yields virtual tables' rows to the executor. All tables of a statement share one view of
// the catalog, which is expensive to make.
func virtualRows(q *catalog.VirtualQuery) exec.VirtualRows {
	return func(ctx context.Context, t logical.VirtualTable, equal map[int]types.Datum, emit func([]types.Datum) error) error {
		if changes, ok := t.(transitionTable); ok {
			return changes.rows(ctx, emit)
		}
		v, ok := t.(virtualTable)
		if !ok {
			return pgerror.New(pgerrcode.InternalError, "virtual table %s has no rows here", t.Name())
		}
		outer := q.Equal // a condition on the rows may read another table
		q.Equal = equal
		defer func() { q.Equal = outer }()
		return v.VirtualTable.Rows(ctx, q, emit)
	}
}

// virtualQuery is what virtual tables depend on.
func (s *Session) virtualQuery() *catalog.VirtualQuery {
	return &catalog.VirtualQuery{
		Catalog: s.catalogView(), Rights: s.rights(), Path: s.catalogPath(), User: s.roleID, Cluster: s.eng.cfg.Cluster, ClusterVersion: s.eng.cfg.ClusterVersion,
		Settings: s.settingRows, Cursors: s.cursorRows, Sessions: s.eng.allSessions, AdvisoryLocks: s.eng.locks.List,
	}
}

// settingRows lists pg_settings: values are plain numbers there, in the parameter's unit.
func (s *Session) settingRows() []catalog.Setting {
	var out []catalog.Setting
	for _, name := range s.vars.names() {
		r := catalog.Setting{Name: name, Type: "string", Context: "user", Category: "Atoll", ResetValue: s.defaultOf(name), Source: s.vars.source(name)}
		if d, ok := settingIndex[strings.ToLower(name)]; ok {
			d.describe(&r)
		}
		if r.Unit != "" {
			r.Value = s.vars.raw(name)
		} else {
			r.Value, _ = s.showValue(name)
			r.ResetValue = display(strings.ToLower(name), r.ResetValue)
		}
		out = append(out, r)
	}
	return out
}
