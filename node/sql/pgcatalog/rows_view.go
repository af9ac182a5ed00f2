package pgcatalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// classOIDRewrite is pg_rewrite, where PostgreSQL keeps a view's query as a rule. Here the rule has its view's OID.
const classOIDRewrite = 2618

// queried returns the views and materialized views.
func (s *snapshot) queried() (out []catalog.Descriptor) {
	for _, v := range s.views {
		out = append(out, v)
	}
	for _, t := range s.tables {
		if t.Materialized != nil {
			out = append(out, t)
		}
	}
	return out
}

func pgRewrite(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, d := range snap.queried() {
		id := d.Head().ID
		if err := s.row("oid", id, "rulename", "_RETURN", "ev_class", id, "ev_type", "1", "ev_enabled", "O", "is_instead", true, "ev_qual", "<>", "ev_action", "<>"); err != nil {
			return err
		}
	}
	return nil
}

func pgMatviews(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		if t.Materialized == nil || s.skips("matviewname", t.Name) {
			continue
		}
		text, err := snap.viewDef(t, s.q.Path)
		if err != nil {
			return err
		}
		if err := s.row("schemaname", snap.schemaName(t.Schema), "matviewname", t.Name, "matviewowner", snap.roleName(t.Owner),
			"hasindexes", len(indexes(t)) > 0, "ispopulated", t.Materialized.Populated, "definition", text); err != nil {
			return err
		}
	}
	return nil
}

// viewClass emits a view's row of pg_class.
func (s *scan) viewClass(snap *snapshot, v *catalog.View) error {
	var options any
	if len(v.Options) > 0 {
		options = v.Options
	}
	return s.class(v.ID, v.Name, v.Schema, v.Owner, 'v', 0, len(v.Columns), "relhasrules", true, "reltuples", types.NewFloat(-1),
		"relpersistence", snap.persistence(v.Schema), "reloptions", options, "relacl", s.acls(snap, v.ACL))
}

// eachView calls f for the views on which the user has a right. column is where the table at hand has their names.
func (s *scan) eachView(snap *snapshot, column string, f func(*catalog.View) error) error {
	for _, v := range snap.views {
		if s.skips(column, v.Name) {
			continue
		}
		ok, err := s.may(v)
		if err == nil && ok {
			err = f(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// infoView emits a row of information_schema.views. Only owners see the definition.
func (s *scan) infoView(snap *snapshot, v *catalog.View) error {
	var definition any
	owns, err := s.q.Catalog.Owns(s.ctx, cmp.Or(s.q.User, catalog.SuperuserID), v)
	if err == nil && owns {
		definition, err = snap.viewDef(v, s.q.Path)
	}
	if err != nil {
		return err
	}
	writable := snap.insertable(v)
	return s.row("table_catalog", snap.databaseName(), "table_schema", snap.schemaName(v.Schema), "table_name", v.Name,
		"view_definition", definition, "check_option", strings.ToUpper(cmp.Or(v.Option("check_option"), "none")), "is_updatable", writable,
		"is_insertable_into", writable, "is_trigger_updatable", false, "is_trigger_deletable", false, "is_trigger_insertable_into", false)
}

func (s *snapshot) insertable(v *catalog.View) bool {
	return slices.ContainsFunc(v.Columns, func(c catalog.Column) bool { return s.updatable(v, c.ID) })
}

// updatable reports whether a view's column is a table's.
func (s *snapshot) updatable(v *catalog.View, column catalog.ColumnID) bool {
	for range s.views { // views may form a cycle
		if v.ReadOnly != "" || v.BaseColumns[column-1] == 0 {
			return false
		}
		base, ok := s.byID[v.Base].(*catalog.View)
		if !ok {
			return true
		}
		v, column = base, v.BaseColumns[column-1]
	}
	return false
}
