package pgdiff

import "testing"

// rightsGranted are what the role of rights has on table t, in turn.
var rightsGranted = []string{"INSERT", "UPDATE", "DELETE", "SELECT", "INSERT, UPDATE", "INSERT, SELECT", "UPDATE, SELECT", "DELETE, SELECT",
	"INSERT, UPDATE, SELECT"}

// rightsStatements differ in what they take: each column that is read takes SELECT, however it is written.
var rightsStatements = []string{
	"SELECT count(*) FROM t",
	"SELECT 1 FROM t LIMIT 1",
	"SELECT id FROM t WHERE id = 1 FOR UPDATE",
	"SELECT id FROM t WHERE id = 1 FOR KEY SHARE",
	"INSERT INTO t VALUES (900, 0)",
	"INSERT INTO t VALUES (900, 0) RETURNING 1",
	"INSERT INTO t VALUES (900, 0) RETURNING id",
	"INSERT INTO t VALUES (900, 0) RETURNING *",
	"INSERT INTO t VALUES (900, 0) RETURNING t.*",
	"INSERT INTO t VALUES (900, 0) RETURNING t::text",
	"INSERT INTO t VALUES (900, 0) RETURNING tableoid > 0",
	"INSERT INTO t SELECT 900, max(id) FROM t",
	"INSERT INTO t VALUES (1, 0) ON CONFLICT DO NOTHING",
	"INSERT INTO t VALUES (1, 0) ON CONFLICT (id) DO NOTHING",
	"INSERT INTO t VALUES (1, 0) ON CONFLICT ON CONSTRAINT t_pkey DO NOTHING",
	"INSERT INTO t VALUES (1, 7) ON CONFLICT (id) DO UPDATE SET v = excluded.v",
	"INSERT INTO t VALUES (1, 7) ON CONFLICT (id) DO UPDATE SET v = t.v + excluded.v",
	"UPDATE t SET v = 1",
	"UPDATE t SET v = DEFAULT",
	"UPDATE t SET v = v + 1",
	"UPDATE t SET v = 1 WHERE id = 1",
	"UPDATE t SET v = 1 WHERE true",
	"UPDATE t SET v = 1 RETURNING 1",
	"UPDATE t SET v = 2 RETURNING t.*",
	"UPDATE t SET v = u.n FROM u",
	"UPDATE t SET v = other.n FROM other",
	"UPDATE t SET v = (SELECT max(n) FROM other)",
	"DELETE FROM t",
	"DELETE FROM t WHERE id = 2",
	"DELETE FROM t USING u WHERE u.n = 99",
	"DELETE FROM t WHERE EXISTS (SELECT FROM u WHERE n = t.v + 100)",
	"WITH d AS (DELETE FROM t RETURNING 1) SELECT count(*) FROM d",
	"WITH d AS (INSERT INTO t VALUES (900, 0) RETURNING v) SELECT * FROM d",
	"WITH s AS (SELECT id FROM t) DELETE FROM u USING s WHERE false",
	"TRUNCATE t",
	"EXPLAIN (COSTS OFF) SELECT 1 FROM other",
}

// rights compares what every combination of rights lets a role do.
func (p *pair) rights(t *testing.T) {
	p.fresh(t)
	for _, s := range []string{"DROP ROLE IF EXISTS pgdiff_role", "CREATE ROLE pgdiff_role", "GRANT USAGE ON SCHEMA pgdiff TO pgdiff_role",
		"CREATE TABLE t (id int PRIMARY KEY, v int)", "CREATE TABLE u (n int)", "CREATE TABLE other (n int)",
		"INSERT INTO t VALUES (1, 1), (2, 2)", "INSERT INTO u VALUES (5)", "GRANT SELECT, DELETE ON u TO pgdiff_role"} {
		p.both(t, s)
	}
	for _, granted := range rightsGranted {
		p.both(t, "GRANT "+granted+" ON t TO pgdiff_role")
		for _, sql := range rightsStatements {
			p.both(t, "BEGIN")
			p.both(t, "SET LOCAL ROLE pgdiff_role")
			if got, want, diff := p.run(t, Simple, Compare{Loose: true}, sql); diff != "" {
				t.Errorf("with %s on t: %s\n  %s\n  Atoll: %s\n  PostgreSQL: %s", granted, diff, sql, got, want)
			}
			p.both(t, "ROLLBACK")
		}
		p.both(t, "REVOKE ALL ON t FROM pgdiff_role")
	}
	for _, s := range []string{"DROP TABLE t, u, other", "REVOKE ALL ON SCHEMA pgdiff FROM pgdiff_role", "DROP ROLE pgdiff_role"} {
		p.both(t, s)
	}
}

// lockRights compares which privilege lets a role lock a table in which mode.
func (p *pair) lockRights(t *testing.T) {
	p.fresh(t)
	for _, s := range []string{"DROP ROLE IF EXISTS pgdiff_locker", "CREATE ROLE pgdiff_locker", "GRANT USAGE ON SCHEMA pgdiff TO pgdiff_locker", "CREATE TABLE t (id int)"} {
		p.both(t, s)
	}
	for _, granted := range []string{"SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER", "ALL"} {
		p.both(t, "GRANT "+granted+" ON t TO pgdiff_locker")
		for _, mode := range []string{"ACCESS SHARE", "ROW SHARE", "ROW EXCLUSIVE", "SHARE UPDATE EXCLUSIVE", "SHARE", "SHARE ROW EXCLUSIVE", "EXCLUSIVE", "ACCESS EXCLUSIVE"} {
			p.both(t, "BEGIN")
			p.both(t, "SET LOCAL ROLE pgdiff_locker")
			if got, want, diff := p.run(t, Simple, Compare{}, "LOCK TABLE t IN "+mode+" MODE"); diff != "" {
				t.Errorf("%s with %s: %s\n  Atoll: %s\n  PostgreSQL: %s", mode, granted, diff, got, want)
			}
			p.both(t, "ROLLBACK")
		}
		p.both(t, "REVOKE ALL ON t FROM pgdiff_locker")
	}
	for _, s := range []string{"DROP TABLE t", "REVOKE ALL ON SCHEMA pgdiff FROM pgdiff_locker", "DROP ROLE pgdiff_locker"} {
		p.both(t, s)
	}
}
