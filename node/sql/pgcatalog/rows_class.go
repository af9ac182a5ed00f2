package pgcatalog

import (
	"fmt"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// OIDs of access methods.
const (
	heapAM  = 2
	btreeAM = 403
)

// catalogRows are the relations of pg_catalog with rows of their own; the others have
// PostgreSQL's static rows or none.
var catalogRows map[string]func(*scan) error

func init() {
	catalogRows = map[string]func(*scan) error{
		"pg_type": pgType, "pg_enum": pgEnum,
		"pg_class": both(pgClass, compositeClasses), "pg_attribute": both(pgAttribute, compositeAttributes), "pg_attrdef": pgAttrdef, "pg_index": pgIndex,
		"pg_constraint": both(pgConstraint, domainConstraints), "pg_namespace": pgNamespace, "pg_sequence": pgSequence,
		"pg_database": pgDatabase, "pg_roles": pgRoles, "pg_authid": pgRoles, "pg_user": pgUser, "pg_shadow": pgUser,
		"pg_group": pgGroup, "pg_auth_members": pgAuthMembers, "pg_settings": pgSettings, "pg_description": pgDescription,
		"pg_shdescription": pgShdescription, "pg_depend": both(pgDepend, compositeDepends), "pg_extension": pgExtension, "pg_init_privs": pgInitPrivs, "pg_tables": pgTables, "pg_indexes": pgIndexes,
		"pg_sequences": pgSequences, "pg_views": pgViews, "pg_stat_activity": pgStatActivity, "pg_locks": pgLocks,
		"pg_rewrite": pgRewrite, "pg_matviews": pgMatviews,
		"pg_cursors": pgCursors, "pg_default_acl": pgDefaultACL,

		"pg_stat_all_tables": statTables(true), "pg_stat_user_tables": statTables(false),
		"pg_statio_all_tables": statTables(true), "pg_statio_user_tables": statTables(false),
		"pg_proc": pgProc, "pg_trigger": pgTrigger,

		"pg_stat_all_indexes": statIndexes, "pg_stat_user_indexes": statIndexes,
		"pg_statio_all_indexes": statIndexes, "pg_statio_user_indexes": statIndexes,
		"pg_statio_all_sequences": statSequences, "pg_statio_user_sequences": statSequences,

		"pg_stat_database": pgStatDatabase, "pg_db_role_setting": pgDBRoleSetting,
		"pg_available_extensions": pgAvailableExtensions, "pg_available_extension_versions": pgAvailableExtensions,
	}
}

func pgClass(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range virtualTables() {
		am := 0
		if t.kind == 'r' {
			am = heapAM
		}
		if err := s.class(t.id, t.name, catalog.VirtualSchemaID(t.schema), catalog.SuperuserID, t.kind, am, len(t.cols)); err != nil {
			return err
		}
	}
	if err := s.q.Catalog.LoadStatistics(s.ctx, snap.tables); err != nil {
		return err
	}
	for _, t := range snap.tables {
		if err := s.tableClass(snap, t); err != nil {
			return err
		}
	}
	for _, q := range snap.sequences {
		if err := s.class(q.ID, q.Name, q.Schema, q.Owner, 'S', 0, 3, "relpersistence", snap.persistence(q.Schema), "relpages", 1, "reltuples", 1, "relacl", s.acls(snap, q.ACL)); err != nil {
			return err
		}
	}
	for _, v := range snap.views {
		if err := s.viewClass(snap, v); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) acls(snap *snapshot, items []catalog.ACLItem) any {
	if len(items) == 0 {
		return nil
	}
	return snap.acl(items)
}

func (s *scan) tableClass(snap *snapshot, t *catalog.Table) error {
	if !s.skips("oid", t.ID) && !s.skips("relname", t.Name) {
		if err := s.tableRow(snap, t); err != nil {
			return err
		}
	}
	for _, ix := range indexes(t) {
		if s.skips("oid", ix.ID) || s.skips("relname", ix.Name) {
			continue
		}
		var opts any
		if len(ix.Options) > 0 {
			opts = ix.Options
		}
		_, tuples, err := s.size(t)
		if err != nil {
			return err
		}
		err = s.class(ix.ID, ix.Name, t.Schema, t.Owner, 'i', accessMethod(ix), len(ix.Columns)+len(ix.Stored),
			"relpersistence", byte(t.Persistence), "relpages", 1, "reltuples", tuples, "reloptions", opts)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) tableRow(snap *snapshot, t *catalog.Table) error {
	checks := 0
	for _, c := range t.Constraints {
		if c.Kind == catalog.CheckConstraint {
			checks++
		}
	}
	pages, tuples, err := s.size(t)
	if err != nil {
		return err
	}
	var opts any
	if len(t.Options) > 0 {
		opts = t.Options
	}
	kind, m := byte('r'), t.Materialized
	if m != nil {
		kind = 'm'
	}
	return s.class(t.ID, t.Name, t.Schema, t.Owner, kind, heapAM, int(t.NextColumn)-1, "relhasrules", m != nil, "relispopulated", m == nil || m.Populated,
		"relpersistence", byte(t.Persistence), "relpages", pages, "reltuples", tuples, "reloptions", opts,
		"relhasindex", len(indexes(t)) > 0, "relchecks", checks, "relhastriggers", hasTriggers(t), "relacl", s.acls(snap, t.ACL))
}

// hasTriggers is relhastriggers. PostgreSQL enforces foreign keys by triggers, and psql and pg_dump look for
// such keys only where this is true.
func hasTriggers(t *catalog.Table) bool {
	return len(t.Triggers) > 0 || t.ChecksLater() || len(t.ReferencedBy) > 0
}

// size returns how large a table was when it was analyzed.
func (s *scan) size(t *catalog.Table) (pages int, tuples types.Datum, err error) {
	st, err := s.q.Catalog.Statistics(s.ctx, t.ID)
	if err != nil || st == nil {
		return 0, types.NewFloat(-1), err
	}
	return int((st.Bytes + 8191) / 8192), types.NewFloat(float64(st.Rows)), nil
}

// class emits a row of pg_class.
func (s *scan) class(id catalog.ID, name string, schema, owner catalog.ID, kind byte, am, natts int, more ...any) error {
	if s.skips("oid", id) || s.skips("relname", name) {
		return nil
	}
	ident := byte('d')
	if catalog.VirtualSchemaName(schema) != "" || kind != 'r' && kind != 'm' {
		ident = 'n'
	}
	filenode := id
	if kind == 'v' {
		filenode = 0
	}
	row := []any{"oid", id, "relname", name, "relnamespace", schema, "reltype", rowTypeOf(id, kind), "reloftype", 0, "relowner", owner, "relam", am,
		"relfilenode", filenode, "reltablespace", 0, "relpages", 0, "reltuples", types.NewFloat(0), "relallvisible", 0, "reltoastrelid", 0,
		"relhasindex", false, "relisshared", false, "relpersistence", "p", "relkind", kind, "relnatts", natts, "relchecks", 0,
		"relhasrules", false, "relhastriggers", false, "relhassubclass", false, "relrowsecurity", false, "relforcerowsecurity", false,
		"relispopulated", true, "relreplident", ident, "relispartition", false, "relrewrite", 0, "relfrozenxid", 0, "relminmxid", 0}
	return s.row(append(row, more...)...)
}

func pgAttribute(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	skip := func(id catalog.ID) bool { return s.skips("attrelid", id) }
	for _, t := range virtualTables() {
		if skip(t.id) {
			continue
		}
		for i := range t.cols {
			if err := s.attribute(t.id, i+1, &t.cols[i]); err != nil {
				return err
			}
		}
	}
	for _, t := range snap.tables {
		if !skip(t.ID) {
			if err := s.tableAttributes(t); err != nil {
				return err
			}
		}
		for _, ix := range indexes(t) {
			if skip(ix.ID) {
				continue
			}
			for i, c := range indexAttributes(t, ix) {
				if err := s.attribute(ix.ID, i+1, &c); err != nil {
					return err
				}
			}
		}
	}
	for _, v := range snap.views {
		if skip(v.ID) {
			continue
		}
		for i := range v.Columns {
			if err := s.attribute(v.ID, i+1, &v.Columns[i]); err != nil {
				return err
			}
		}
	}
	for _, q := range snap.sequences {
		if skip(q.ID) {
			continue
		}
		for i, c := range SequenceColumns {
			if err := s.attribute(q.ID, i+1, &c); err != nil {
				return err
			}
		}
	}
	return nil
}

// tableAttributes emits a row for every column number that the table has used. pg_dump refuses a table
// with a gap, so dropped columns have a row too, as in PostgreSQL.
func (s *scan) tableAttributes(t *catalog.Table) error {
	for id := catalog.ColumnID(1); id < t.NextColumn; id++ {
		c := t.ColumnByID(id)
		if c == nil || !c.State.Readable() {
			c = &catalog.Column{Name: fmt.Sprintf("........pg.dropped.%d........", id), Type: catalog.TypeRef{Mod: -1}}
		}
		if err := s.attribute(t.ID, int(id), c); err != nil {
			return err
		}
	}
	return nil
}

// SequenceColumns are what SELECT * FROM a sequence returns.
var SequenceColumns = []catalog.Column{
	{ID: 1, Name: "last_value", Type: catalog.TypeRef{OID: types.OIDInt8, Mod: -1}, NotNull: true, State: catalog.StatePublic, StatTarget: -1},
	{ID: 2, Name: "log_cnt", Type: catalog.TypeRef{OID: types.OIDInt8, Mod: -1}, NotNull: true, State: catalog.StatePublic, StatTarget: -1},
	{ID: 3, Name: "is_called", Type: catalog.TypeRef{OID: types.OIDBool, Mod: -1}, NotNull: true, State: catalog.StatePublic, StatTarget: -1},
}

func indexColumns(ix *catalog.Index) []catalog.ColumnID {
	var out []catalog.ColumnID
	for _, c := range ix.Columns {
		out = append(out, c.Column)
	}
	return append(out, ix.Stored...)
}

func (s *scan) attribute(rel catalog.ID, num int, c *catalog.Column) error {
	t, ok := types.Lookup(c.Type.OID)
	if !ok {
		t = &types.Type{Len: -1, Align: 'i', Storage: 'x'}
	}
	declared, mod := c.Type.Declared()
	dims := 0
	if t.IsArray() && !declared.IsDomain() {
		dims = 1
	}
	identity := ""
	if c.Identity != catalog.NoIdentity {
		identity = string(rune(c.Identity))
	}
	generated := ""
	if c.Generated != "" {
		generated = "s"
	}
	collation := t.Collation
	switch c.Collation {
	case "C":
		collation = 950
	case "POSIX":
		collation = 951
	}
	var missing any
	if c.HasMissing {
		missing = nil // anyarray: shown by nothing that tools use
	}
	return s.row("attrelid", rel, "attname", c.Name, "atttypid", declared, "attstattarget", c.StatTarget, "attlen", t.Len,
		"attnum", num, "attndims", dims, "attcacheoff", -1, "atttypmod", mod, "attbyval", t.ByVal, "attalign", t.Align,
		"attstorage", t.Storage, "attcompression", "", "attnotnull", c.NotNull, "atthasdef", c.Expression() != "", "atthasmissing", c.HasMissing,
		"attidentity", identity, "attgenerated", generated, "attisdropped", c.Type.OID == 0, "attislocal", true, "attinhcount", 0,
		"attcollation", collation, "attmissingval", missing)
}

func pgAttrdef(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		if s.skips("adrelid", t.ID) {
			continue
		}
		for _, c := range t.VisibleColumns() {
			if c.Expression() == "" {
				continue
			}
			if err := s.row("oid", attrdefOID(t.ID, c.ID), "adrelid", t.ID, "adnum", c.ID, "adbin", snap.expr(c.Expression(), s.q.Path)); err != nil {
				return err
			}
		}
	}
	return nil
}

// attrdefOID makes up an OID for a default, which has none here: distinct per column.
func attrdefOID(table catalog.ID, column catalog.ColumnID) int64 {
	return int64(uint32(table)*2048+uint32(column)) | 1<<31
}

func pgIndex(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		if s.skips("indrelid", t.ID) {
			continue
		}
		for _, ix := range indexes(t) {
			if s.skips("indexrelid", ix.ID) {
				continue
			}
			var classes, collations, options []int64
			for _, c := range ix.Columns {
				classes, collations = append(classes, keyClass(t, ix, &c)), append(collations, keyCollation(t, &c))
				var o int64 // INDOPTION_DESC, INDOPTION_NULLS_FIRST
				if c.Dir == catalog.Descending {
					o |= 1
				}
				if c.NullsFirst {
					o |= 2
				}
				options = append(options, o)
			}
			exprs, predicate := snap.indexExprs(ix, s.q.Path)
			key := t.DeferrableKeyOf(ix)
			primary := ix.Primary || key != nil && key.Kind == catalog.PrimaryKeyConstraint
			err := s.row("indexprs", exprs, "indpred", predicate, "indexrelid", ix.ID, "indrelid", t.ID, "indnatts", len(ix.Columns)+len(ix.Stored), "indnkeyatts", len(ix.Columns),
				"indisunique", ix.Unique || key != nil, "indnullsnotdistinct", ix.NullsNotDistinct, "indisprimary", primary, "indisexclusion", false,
				"indimmediate", key == nil, "indisclustered", false, "indisvalid", ix.State == catalog.StatePublic, "indcheckxmin", false,
				"indisready", ix.State >= catalog.StateWriteOnly, "indislive", true, "indisreplident", false,
				"indkey", ordinals(indexColumns(ix)), "indcollation", collations, "indclass", classes, "indoption", options)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func pgConstraint(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		if s.skips("conrelid", t.ID) {
			continue
		}
		for i := range t.Constraints {
			c := &t.Constraints[i]
			act := func(b byte) any {
				if c.Kind != catalog.ForeignKeyConstraint {
					return " "
				}
				return b
			}
			row := []any{"oid", c.ID, "conname", c.Name, "connamespace", t.Schema, "contype", byte(c.Kind), "condeferrable", c.Deferrable,
				"condeferred", c.Deferred, "convalidated", c.Validated, "conrelid", t.ID, "contypid", 0, "conindid", c.Index, "conparentid", 0,
				"confrelid", c.RefTable, "confupdtype", act(c.OnUpdate), "confdeltype", act(c.OnDelete), "confmatchtype", act(c.MatchType),
				"conislocal", true, "coninhcount", 0, "connoinherit", c.Kind != catalog.CheckConstraint || c.NoInherit}
			if len(c.Columns) > 0 {
				row = append(row, "conkey", ordinals(c.Columns))
			}
			if len(c.RefColumns) > 0 {
				row = append(row, "confkey", ordinals(c.RefColumns))
			}
			if len(c.DeleteColumns) > 0 {
				row = append(row, "confdelsetcols", ordinals(c.DeleteColumns))
			}
			if c.Kind == catalog.CheckConstraint {
				row = append(row, "conbin", snap.expr(c.Expr, s.q.Path))
			}
			if err := s.row(row...); err != nil {
				return err
			}
		}
	}
	return nil
}

// virtualSchemas are those that every database has, virtualACL what they grant.
var (
	virtualSchemas = []string{catalog.CatalogSchema, catalog.InfoSchema, catalog.AtollSchema}
	virtualACL     = []catalog.ACLItem{{Grantee: catalog.SuperuserID, Grantor: catalog.SuperuserID, Privs: catalog.PrivUsage | catalog.PrivCreate},
		{Grantor: catalog.SuperuserID, Privs: catalog.PrivUsage}}
)

// pgInitPrivs tells pg_dump which rights need no GRANT.
func pgInitPrivs(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, name := range virtualSchemas {
		if err := s.row("objoid", catalog.VirtualSchemaID(name), "classoid", int64(catalog.ClassOIDSchema), "objsubid", 0, "privtype", "i",
			"initprivs", snap.acl(virtualACL)); err != nil {
			return err
		}
	}
	return nil
}

func pgNamespace(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, name := range virtualSchemas {
		if err := s.row("oid", catalog.VirtualSchemaID(name), "nspname", name, "nspowner", catalog.SuperuserID, "nspacl", snap.acl(virtualACL)); err != nil {
			return err
		}
	}
	if err := s.row("oid", catalog.ToastSchemaID, "nspname", "pg_toast", "nspowner", catalog.SuperuserID); err != nil {
		return err
	}
	for _, d := range snap.schemas {
		if err := s.row("oid", d.ID, "nspname", d.Name, "nspowner", d.Owner, "nspacl", s.acls(snap, d.ACL)); err != nil {
			return err
		}
	}
	return nil
}

func pgSequence(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, q := range snap.sequences {
		if err := s.row("seqrelid", q.ID, "seqtypid", q.Type, "seqstart", q.Start, "seqincrement", q.Increment, "seqmax", q.Max,
			"seqmin", q.Min, "seqcache", q.Cache, "seqcycle", q.Cycle); err != nil {
			return err
		}
	}
	return nil
}

// atollExtension is the OID in pg_extension to which the relations of schema atoll belong. It lies below
// those of users' objects: pg_dump leaves such an extension and its members out.
const atollExtension = catalog.AtollSchemaID

const classOIDExtension = 3079

func pgExtension(s *scan) error {
	if err := s.plpgsqlRow(); err != nil {
		return err
	}
	return s.row("oid", atollExtension, "extname", "atoll", "extowner", catalog.SuperuserID, "extnamespace", catalog.AtollSchemaID,
		"extrelocatable", false, "extversion", "1.0")
}

func pgDepend(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	dep := func(class uint32, obj, sub any, refClass uint32, ref, refSub any, kind string) error {
		return s.row("classid", int64(class), "objid", obj, "objsubid", sub, "refclassid", int64(refClass), "refobjid", ref, "refobjsubid", refSub, "deptype", kind)
	}
	if err := dep(catalog.ClassOIDSchema, catalog.AtollSchemaID, 0, classOIDExtension, atollExtension, 0, "e"); err != nil {
		return err
	}
	for _, t := range virtualTables() {
		if t.schema == catalog.AtollSchema {
			if err := dep(catalog.ClassOIDRelation, t.id, 0, classOIDExtension, atollExtension, 0, "e"); err != nil {
				return err
			}
		}
	}
	if err := s.memberDependencies(snap); err != nil {
		return err
	}
	return s.graphRows(snap)
}

func pgDescription(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, c := range snap.comments {
		if c.ClassOID == catalog.ClassOIDDatabase || c.ClassOID == catalog.ClassOIDRole {
			continue
		}
		if err := s.row("objoid", int64(c.Object), "classoid", int64(c.ClassOID), "objsubid", c.Sub, "description", c.Text); err != nil {
			return err
		}
	}
	return nil
}

func pgShdescription(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, c := range snap.comments {
		if c.ClassOID != catalog.ClassOIDDatabase && c.ClassOID != catalog.ClassOIDRole {
			continue
		}
		if err := s.row("objoid", int64(c.Object), "classoid", int64(c.ClassOID), "description", c.Text); err != nil {
			return err
		}
	}
	return nil
}
