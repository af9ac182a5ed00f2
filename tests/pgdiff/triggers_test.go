package pgdiff

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
)

// TestTriggersOfCopy covers what the files of statements cannot: COPY, and recursion without an end.
func TestTriggersOfCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	for name, dsn := range map[string]string{"postgres": startPostgres(t), "atoll": e2e.StartCluster(t).DSN(1)} {
		query(t, dsn, `CREATE TABLE t (id int PRIMARY KEY, word text); CREATE TABLE seen (n bigint);
			CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS
				'BEGIN IF NEW.id = 2 THEN RETURN NULL; END IF; NEW.word := upper(NEW.word); RETURN NEW; END';
			CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen SELECT count(*) FROM added; RETURN NULL; END';
			CREATE TRIGGER shout BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION shout();
			CREATE TRIGGER tally AFTER INSERT ON t REFERENCING NEW TABLE added EXECUTE FUNCTION tally()`)
		conn, err := pgconn.Connect(t.Context(), dsn)
		require.NoError(t, err, name)
		tag, err := conn.CopyFrom(t.Context(), strings.NewReader("1\ta\n2\tb\n3\tc\n"), "COPY t FROM STDIN")
		require.NoError(t, err, name)
		require.Equal(t, "COPY 2", tag.String(), name)
		require.Equal(t, "AC2", query(t, dsn, "SELECT string_agg(word, '' ORDER BY id) || (SELECT n FROM seen) FROM t"), name)

		query(t, dsn, "CREATE TRIGGER tally AFTER INSERT ON seen REFERENCING NEW TABLE added EXECUTE FUNCTION tally()")
		require.ErrorContains(t, conn.Exec(t.Context(), "INSERT INTO seen VALUES (0)").Close(), "54001", name)
		require.NoError(t, conn.Close(t.Context()), name)
	}
}
