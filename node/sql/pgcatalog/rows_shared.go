package pgcatalog

import (
	"net/netip"
	"slices"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

const encodingUTF8 = 6

func pgDatabase(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, d := range snap.databases {
		err := s.row("oid", d.ID, "datname", d.Name, "datdba", d.Owner, "encoding", encodingUTF8, "datlocprovider", "c",
			"datistemplate", d.IsTemplate, "datallowconn", d.AllowConn, "datconnlimit", d.ConnLimit, "datfrozenxid", 0, "datminmxid", 0,
			"dattablespace", 1663, "datcollate", "C", "datctype", "C.UTF-8", "datacl", s.acls(snap, d.ACL))
		if err != nil {
			return err
		}
	}
	return nil
}

// pgDBRoleSetting lists what ALTER DATABASE and ALTER ROLE have set. OID 0 means all databases or roles.
func pgDBRoleSetting(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	row := func(database, role catalog.ID, settings []string) error {
		if len(settings) == 0 {
			return nil
		}
		return s.row("setdatabase", database, "setrole", role, "setconfig", settings)
	}
	for _, d := range snap.databases {
		if err := row(d.ID, 0, d.Settings); err != nil {
			return err
		}
	}
	for _, r := range snap.roles {
		if err := row(0, r.ID, r.Settings); err != nil {
			return err
		}
		for _, in := range r.InDatabases {
			if !slices.ContainsFunc(snap.databases, func(d *catalog.Database) bool { return d.ID == in.Database }) {
				continue
			}
			if err := row(in.Database, r.ID, in.Settings); err != nil {
				return err
			}
		}
	}
	return nil
}

// settingsArray is a role's or database's SET list, or NULL.
func settingsArray(v []string) any {
	if len(v) == 0 {
		return nil
	}
	return v
}

// validUntil turns a role's expiry into a timestamptz, or NULL.
func validUntil(r *catalog.Role) any {
	if r.ValidUntil == 0 {
		return nil
	}
	return types.NewTimestamp(r.ValidUntil)
}

// pgRoles serves pg_roles and pg_authid.
func pgRoles(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	authid := s.t.name == "pg_authid"
	if authid {
		if err := s.needSuperuser(); err != nil {
			return err
		}
	}
	for _, r := range snap.roles {
		row := []any{"oid", r.ID, "rolname", r.Name, "rolsuper", r.Superuser, "rolinherit", r.Inherit, "rolcreaterole", r.CreateRole,
			"rolcreatedb", r.CreateDB, "rolcanlogin", r.Login, "rolreplication", r.Replication, "rolconnlimit", r.ConnLimit,
			"rolvaliduntil", validUntil(r), "rolbypassrls", r.BypassRLS}
		if !authid {
			row = append(row, "rolpassword", "********", "rolconfig", settingsArray(r.Settings))
		} else if r.Verifier != "" {
			row = append(row, "rolpassword", r.Verifier)
		}
		if err := s.row(row...); err != nil {
			return err
		}
	}
	return nil
}

// pgUser serves pg_user and pg_shadow.
func pgUser(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	shadow := s.t.name == "pg_shadow"
	if shadow {
		if err := s.needSuperuser(); err != nil {
			return err
		}
	}
	for _, r := range snap.roles {
		if !r.Login {
			continue
		}
		var password any = "********"
		if shadow {
			if password = nil; r.Verifier != "" {
				password = r.Verifier
			}
		}
		if err := s.row("usename", r.Name, "usesysid", r.ID, "usecreatedb", r.CreateDB, "usesuper", r.Superuser, "userepl", r.Replication,
			"usebypassrls", r.BypassRLS, "passwd", password, "valuntil", validUntil(r), "useconfig", settingsArray(r.Settings)); err != nil {
			return err
		}
	}
	return nil
}

func pgGroup(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, g := range snap.roles {
		if g.Login {
			continue
		}
		var members []int64
		for _, r := range snap.roles {
			for _, m := range r.MemberOf {
				if m.Role == g.ID {
					members = append(members, int64(r.ID))
				}
			}
		}
		if err := s.row("groname", g.Name, "grosysid", g.ID, "grolist", members); err != nil {
			return err
		}
	}
	return nil
}

func pgAuthMembers(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, r := range snap.roles {
		for _, m := range r.MemberOf {
			if err := s.row("roleid", m.Role, "member", r.ID, "grantor", m.Grantor, "admin_option", m.Admin); err != nil {
				return err
			}
		}
	}
	return nil
}

func pgSettings(s *scan) error {
	if s.q.Settings == nil {
		return nil
	}
	for _, g := range s.q.Settings() {
		var unit, lo, hi, enum any
		if g.Unit != "" {
			unit = g.Unit
		}
		if g.Min != "" {
			lo = g.Min
		}
		if g.Max != "" {
			hi = g.Max
		}
		if len(g.Enum) > 0 {
			enum = g.Enum
		}
		source := g.Source
		if source == "" {
			source = "default"
		}
		if err := s.row("name", g.Name, "setting", g.Value, "unit", unit, "category", g.Category, "short_desc", g.Description,
			"context", g.Context, "vartype", g.Type, "source", source, "min_val", lo, "max_val", hi, "enumvals", enum,
			"boot_val", g.BootValue, "reset_val", g.ResetValue, "pending_restart", false); err != nil {
			return err
		}
	}
	return nil
}

func pgTables(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range virtualTables() {
		if t.kind == 'r' {
			if err := s.row("schemaname", t.schema, "tablename", t.name, "tableowner", snap.roleName(catalog.SuperuserID),
				"hasindexes", false, "hasrules", false, "hastriggers", false, "rowsecurity", false); err != nil {
				return err
			}
		}
	}
	for _, t := range snap.tables {
		if t.Materialized != nil {
			continue
		}
		if err := s.row("schemaname", snap.schemaName(t.Schema), "tablename", t.Name, "tableowner", snap.roleName(t.Owner),
			"hasindexes", len(indexes(t)) > 0, "hasrules", false, "hastriggers", hasTriggers(t), "rowsecurity", false); err != nil {
			return err
		}
	}
	return nil
}

func pgIndexes(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		for _, ix := range indexes(t) {
			if err := s.row("schemaname", snap.schemaName(t.Schema), "tablename", t.Name, "indexname", ix.Name,
				"indexdef", snap.indexDef(t, ix, 0, false, s.q.Path)); err != nil {
				return err
			}
		}
	}
	return nil
}

func pgSequences(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, q := range snap.sequences {
		lastValue, err := s.lastValue(q)
		if err != nil {
			return err
		}
		if err := s.row("schemaname", snap.schemaName(q.Schema), "sequencename", q.Name, "sequenceowner", snap.roleName(q.Owner),
			"data_type", q.Type, "start_value", q.Start, "min_value", q.Min, "max_value", q.Max, "increment_by", q.Increment,
			"cycle", q.Cycle, "cache_size", q.Cache, "last_value", lastValue); err != nil {
			return err
		}
	}
	return nil
}

// lastValue returns a sequence's last value, or nil if it has none or the user may not read it.
func (s *scan) lastValue(q *catalog.Sequence) (any, error) {
	ok, err := s.superuser()
	for _, p := range []catalog.Privilege{catalog.PrivSelect, catalog.PrivUsage} {
		if err == nil && !ok {
			ok, err = s.rights().HasCurrent(s.ctx, s.q.User, q.ID, p)
		}
	}
	if err != nil || !ok {
		return nil, err
	}
	last, called, err := catalog.SequenceValue(s.ctx, s.q.Catalog.Query(), q)
	if err != nil || !called {
		return nil, err
	}
	return last, nil
}

func pgViews(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range virtualTables() {
		if t.kind == 'v' {
			if err := s.row("schemaname", t.schema, "viewname", t.name, "viewowner", snap.roleName(catalog.SuperuserID), "definition", ""); err != nil {
				return err
			}
		}
	}
	for _, v := range snap.views {
		if s.skips("viewname", v.Name) {
			continue
		}
		text, err := snap.viewDef(v, s.q.Path)
		if err != nil {
			return err
		}
		if err := s.row("schemaname", snap.schemaName(v.Schema), "viewname", v.Name, "viewowner", snap.roleName(v.Owner), "definition", text); err != nil {
			return err
		}
	}
	return nil
}

// visibleRoles returns the roles whose sessions the current role sees in full; a superuser and members of
// pg_read_all_stats see all.
func (s *scan) visibleRoles(snap *snapshot) (roles map[catalog.ID]bool, all bool, err error) {
	mine, err := s.rights().InheritedBy(s.ctx, s.q.User)
	if err != nil {
		return nil, false, err
	}
	all = mine[catalog.ReadAllStatsRole]
	for _, r := range snap.roles {
		all = all || r.ID == s.q.User && r.Superuser
	}
	return mine, all, nil
}

func pgStatActivity(s *scan) error {
	if s.q.Sessions == nil {
		return nil
	}
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	seen, all, err := s.visibleRoles(snap)
	if err != nil {
		return err
	}
	for _, a := range s.q.Sessions(s.ctx) {
		row := []any{"pid", a.PID, "application_name", a.Application}
		for _, d := range snap.databases {
			if d.ID == a.DatabaseID || a.DatabaseID == 0 && d.Name == a.Database {
				row = append(row, "datid", d.ID, "datname", d.Name)
			}
		}
		role := a.UserID
		for _, r := range snap.roles {
			if r.ID == a.UserID || a.UserID == 0 && r.Name == a.User {
				role = r.ID
				row = append(row, "usesysid", r.ID, "usename", r.Name)
			}
		}
		if !all && !seen[role] {
			if err := s.row(append(row, "query", "<insufficient privilege>")...); err != nil {
				return err
			}
			continue
		}
		row = append(row, "backend_start", a.BackendStart, "xact_start", a.TxnStart, "query_start", a.QueryStart, "state_change", a.StateChange,
			"query", a.Query, "backend_type", "client backend")
		switch {
		case a.Sending:
			row = append(row, "state", a.State, "wait_event_type", "Client", "wait_event", "ClientWrite")
		case a.State == "active":
			row = append(row, "state", a.State)
		default:
			row = append(row, "state", a.State, "wait_event_type", "Client", "wait_event", "ClientRead")
		}
		if a.Wait != nil {
			event := "transactionid"
			if a.Wants != nil {
				event = "relation"
			} else if a.Advisory != "" {
				event = "advisory"
			}
			row = append(row, "wait_event_type", "Lock", "wait_event", event)
		}
		if a.Txn != (kv.TxnID{}) {
			row = append(row, "backend_xid", xid(a.Txn))
		}
		if client, err := netip.ParseAddrPort(a.Client); err == nil {
			row = append(row, "client_addr", types.NewInet(client.Addr()), "client_port", int(client.Port()))
		}
		if err := s.row(row...); err != nil {
			return err
		}
	}
	return nil
}

// statTables serves the statistics views: which tables there are, and the row counts of
// ANALYZE. Access counts are not kept.
func statTables(system bool) func(*scan) error {
	return func(s *scan) error {
		snap, err := s.snapshot()
		if err != nil {
			return err
		}
		for _, t := range virtualTables() {
			if system && t.kind == 'r' {
				if err := s.row("relid", t.id, "schemaname", t.schema, "relname", t.name); err != nil {
					return err
				}
			}
		}
		for _, t := range snap.tables {
			row := []any{"relid", t.ID, "schemaname", snap.schemaName(t.Schema), "relname", t.Name}
			if st, err := s.q.Catalog.Statistics(s.ctx, t.ID); err != nil {
				return err
			} else if _, ok := s.t.pos["n_live_tup"]; ok && st != nil {
				row = append(row, "n_live_tup", st.Rows, "last_analyze", st.At.Time())
			}
			if err := s.row(row...); err != nil {
				return err
			}
		}
		return nil
	}
}

func pgStatDatabase(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, d := range snap.databases {
		if err := s.row("datid", d.ID, "datname", d.Name); err != nil {
			return err
		}
	}
	return nil
}
