package pgdiff

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
)

const dumped = `
CREATE SCHEMA shop;
CREATE TABLE shop.customer (id serial PRIMARY KEY, name varchar(40) NOT NULL, email text UNIQUE, balance numeric(12,2) DEFAULT 0 CHECK (balance >= -100), meta jsonb, tags text[], raw bytea);
CREATE TABLE shop."Order" (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int NOT NULL REFERENCES shop.customer ON DELETE CASCADE, note text DEFAULT 'x''y');
CREATE INDEX ON shop."Order" (customer, note DESC);
CREATE TABLE plain (a int, gone int, b text, c bool DEFAULT true, d interval);
ALTER TABLE plain DROP gone;
INSERT INTO shop.customer (name, email, balance, meta, tags, raw) SELECT 'n' || g, 'e' || g, g * 1.25, jsonb_build_object('k', g), ARRAY['a', 'b"c', NULL], '\x00ff' FROM generate_series(1, 300) g;
INSERT INTO shop."Order" (customer, note) SELECT g, E'tab\there\nnl \\ back' FROM generate_series(1, 200) g;
INSERT INTO plain VALUES (1, 'x', false, '1 day 02:03'), (NULL, NULL, NULL, NULL);
ALTER TABLE plain ADD twice int GENERATED ALWAYS AS (a * 2) STORED, ADD UNIQUE NULLS NOT DISTINCT (a);
CREATE UNIQUE INDEX ON shop.customer (lower(name), (balance + 1) DESC) WHERE email IS NOT NULL;
CREATE INDEX ON shop.customer USING gin (meta jsonb_path_ops, tags);
CREATE INDEX ON plain USING hash (b);
CREATE FUNCTION shop.net(gross numeric, rate numeric DEFAULT 0.19) RETURNS numeric LANGUAGE sql IMMUTABLE STRICT AS 'SELECT gross / (1 + rate)';
CREATE INDEX ON shop.customer (shop.net(balance, 0.07));
CREATE PROCEDURE shop.count_orders(INOUT n bigint) LANGUAGE sql SECURITY DEFINER SET search_path = shop, public AS 'SELECT count(*) FROM "Order"';
CREATE FUNCTION shop.touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.name := NEW.name || TG_ARGV[0]; RETURN NEW; END $$;
CREATE TRIGGER touch BEFORE INSERT OR UPDATE OF email ON shop.customer FOR EACH ROW WHEN (NEW.balance > 0) EXECUTE FUNCTION shop.touch('!');
CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON shop.customer INITIALLY DEFERRED FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION shop.touch();
ALTER TABLE shop.customer DISABLE TRIGGER late;
COMMENT ON TRIGGER touch ON shop.customer IS 'marks';
REVOKE ALL ON FUNCTION shop.net FROM PUBLIC;
ALTER TABLE plain ADD FOREIGN KEY (b) REFERENCES shop.customer (email) MATCH FULL ON DELETE SET NULL (b) INITIALLY DEFERRED NOT VALID;
CREATE VIEW shop.totals (who) WITH (security_barrier) AS SELECT c.id, name, count(*) AS orders FROM shop.customer c JOIN shop."Order" o ON o.customer = c.id GROUP BY c.id ORDER BY id;
CREATE VIEW a_first AS SELECT * FROM shop.totals NATURAL JOIN (SELECT a AS who, b FROM plain) p;
CREATE MATERIALIZED VIEW kept AS SELECT * FROM a_first;
CREATE UNIQUE INDEX ON kept (who);
CREATE MATERIALIZED VIEW a_kept AS SELECT who, name FROM kept;
ALTER TABLE shop."Order" RENAME customer TO buyer; ALTER TABLE shop."Order" ADD customer int, ADD name text;
COMMENT ON TABLE plain IS 'what''s plain';
CREATE EXTENSION citext; CREATE EXTENSION pg_trgm SCHEMA shop; CREATE EXTENSION "uuid-ossp";
CREATE VIEW folded AS SELECT name = 'n1' AS equal, name IN ('n1', 'n2') AS listed, name LIKE 'n%' AS alike FROM (SELECT 'N1'::citext AS name) n;
CREATE TABLE member (mail citext PRIMARY KEY CHECK (mail <> 'root'), id uuid DEFAULT uuid_generate_v4(), bio text, words tsvector GENERATED ALWAYS AS (to_tsvector('english', bio)) STORED);
CREATE INDEX ON member USING gin (bio shop.gin_trgm_ops, words);
INSERT INTO member (mail, bio) VALUES ('Ann@Example', 'likes dumps'), ('bob', 'likes dumps');
CREATE VIEW ann AS SELECT mail, words FROM member WHERE mail = 'ANN@example' AND mail LIKE 'ann%' AND mail IN ('ann@example', 'x') AND bio OPERATOR(shop.%) 'like dump';
CREATE ROLE lender; CREATE ROLE borrower;
CREATE TABLE visit (ip inet PRIMARY KEY, net cidr DEFAULT '10/8', mac macaddr, flags bit(3) DEFAULT B'101', paid money, page xml);
INSERT INTO visit VALUES ('::1', DEFAULT, '01:02:03:04:05:06', DEFAULT, '-1234.5', '<a>b</a>');
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO borrower;
ALTER DEFAULT PRIVILEGES FOR ROLE lender REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
GRANT SELECT ON plain TO lender WITH GRANT OPTION;
SET ROLE lender; GRANT SELECT ON plain TO borrower;`

const content = `SELECT (SELECT md5(string_agg(c::text, '' ORDER BY id)) FROM shop.customer c) || (SELECT md5(string_agg(o::text, '' ORDER BY id)) FROM shop."Order" o)
	|| (SELECT md5(string_agg(p::text, '' ORDER BY a)) FROM plain p) || nextval('shop.customer_id_seq')
	|| (SELECT string_agg(indexdef, '' ORDER BY indexname) FROM pg_indexes WHERE schemaname IN ('shop', 'public'))
	|| (SELECT string_agg(pg_get_constraintdef(oid), '; ' ORDER BY conname) FROM pg_constraint WHERE contype = 'f')
	|| (SELECT md5(string_agg(to_json(v)::text, '' ORDER BY who)) FROM shop.totals v) || (SELECT string_agg(to_json(k)::text, '') FROM a_kept k)
	|| coalesce((SELECT ann::text FROM ann), 'nobody')
	|| (SELECT to_json(f)::text FROM folded f)
	|| (SELECT relacl::text FROM pg_class WHERE relname = 'plain')`

// TestDumps dumps a database of each server in every format and restores it in both.
func TestDumps(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	servers := map[string]string{"postgres": startPostgres(t), "atoll": e2e.StartCluster(t).DSN(1)}
	t.Run("settings", func(t *testing.T) { dumpedSettings(t, servers["atoll"], servers["postgres"]) })
	t.Run("empty", func(t *testing.T) {
		for name, dsn := range servers {
			query(t, dsn, "CREATE DATABASE empty")
			for _, db := range []string{"empty", "template1"} {
				file := filepath.Join(t.TempDir(), db)
				tool(t, "pg_dump", "--file", file, "--dbname", dsn+"&dbname="+db)
				dump, err := os.ReadFile(file)
				require.NoError(t, err)
				require.NotContains(t, string(dump), "SCHEMA public", "%s of %s", db, name)
			}
		}
	})
	dir, want := t.TempDir(), ""
	for _, dsn := range servers {
		query(t, dsn, dumped) // a dump has no roles: each server needs them before any restore
	}
	for from, dsn := range servers {
		for _, format := range []string{"plain", "custom", "directory"} {
			file := filepath.Join(dir, from+"."+format)
			args := []string{"--format", format, "--file", file, "--dbname", dsn}
			if format == "directory" {
				args = append(args, "--jobs", "3")
			}
			tool(t, "pg_dump", args...)
			for to, dst := range servers {
				name := from + "_" + format
				query(t, dst, "CREATE DATABASE "+name)
				config, err := pgx.ParseConfig(dst)
				if err != nil {
					t.Fatal(err)
				}
				restored := "postgresql://postgres@127.0.0.1:" + port(config) + "/" + name + "?sslmode=disable"
				switch format {
				case "plain":
					tool(t, "psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-f", file, restored)
				case "directory":
					tool(t, "pg_restore", "--exit-on-error", "--jobs", "3", "--dbname", restored, file)
				default:
					tool(t, "pg_restore", "--exit-on-error", "--dbname", restored, file)
				}
				got := query(t, restored, content)
				if want == "" {
					want = got
				}
				if got != want {
					t.Errorf("%s of %s, restored in %s: %s, want %s", format, from, to, got, want)
				}
			}
		}
	}
}

// dumpedSettings moves a role and a database with settings to the other server, and back.
func dumpedSettings(t *testing.T, from, to string) {
	query(t, from, "CREATE DATABASE tuned")
	query(t, from, `CREATE ROLE tuned; ALTER ROLE tuned SET search_path = "Acme", public; ALTER ROLE tuned SET app.note = 'it''s';
		ALTER DATABASE tuned SET statement_timeout = '5min'`)
	for range 2 {
		roles, database := filepath.Join(t.TempDir(), "roles"), filepath.Join(t.TempDir(), "database")
		tool(t, "pg_dumpall", "--globals-only", "--file", roles, "--dbname", from)
		tool(t, "pg_dump", "--create", "--file", database, "--dbname", from+"&dbname=tuned")
		tool(t, "psql", "-X", "-q", "-f", roles, to) // CREATE ROLE postgres always fails
		tool(t, "psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-f", database, to)
		require.Equal(t, `app.note=it's; search_path="Acme", public; statement_timeout=5min`,
			query(t, to, "SELECT string_agg(s, '; ' ORDER BY s) FROM pg_db_role_setting, unnest(setconfig) s"))
		query(t, from, "DROP DATABASE tuned WITH (FORCE)")
		query(t, from, "DROP ROLE tuned")
		from, to = to, from
	}
}

func port(c *pgx.ConnConfig) string { return strconv.Itoa(int(c.Port)) }

// query runs a string of statements and returns the last value, or "".
func query(t *testing.T, dsn, sql string) string {
	t.Helper()
	c, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	all, err := c.PgConn().Exec(t.Context(), sql).ReadAll()
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	if last := all[len(all)-1]; len(last.Rows) > 0 {
		return string(last.Rows[0][0])
	}
	return ""
}

// tool runs one of PostgreSQL's programs.
func tool(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(pgBin, name), args...)
	cmd.WaitDelay = time.Minute
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}
