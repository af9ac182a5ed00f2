package pgdiff

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

const userTypes = `
CREATE SCHEMA kinds;
CREATE TYPE kinds."Mood" AS ENUM ('sad', 'it''s ok', 'happy');
CREATE TYPE size AS ENUM ('s', 'l');
CREATE DOMAIN amount AS numeric(8,2) DEFAULT 1 NOT NULL CHECK (VALUE >= 0);
CREATE DOMAIN cheerful AS kinds."Mood" CHECK (VALUE <> 'sad');
CREATE TYPE parcel AS (s size, weight int, note varchar(9));
CREATE TABLE box (id int PRIMARY KEY, m kinds."Mood" DEFAULT 'it''s ok', l kinds."Mood"[] DEFAULT '{"it''s ok"}', a amount, c cheerful, p parcel, CHECK (m IN ('sad', 'it''s ok')));
CREATE INDEX ON box (m);
INSERT INTO box (id, c, p) VALUES (1, 'happy', '(l,2,"a b")');
ALTER TYPE size ADD VALUE 'm' BEFORE 'l';
COMMENT ON TYPE size IS 'of a parcel';
REVOKE USAGE ON TYPE size FROM PUBLIC`

// userTypes compares what clients make of user-defined types: psql, pg_dump, and pgx in the binary format.
func (p *pair) userTypes(t *testing.T) {
	var got [2][]string
	for i, server := range []string{p.atollDSN, p.postgresDSN} {
		for _, db := range []string{"user_types", "user_types_again"} {
			query(t, server, "DROP DATABASE IF EXISTS "+db)
			query(t, server, "CREATE DATABASE "+db)
		}
		dsn, again := server+"&dbname=user_types", server+"&dbname=user_types_again"
		query(t, dsn, userTypes)
		got[i] = driverValues(t, dsn)
		for _, command := range []string{`\dT+`, `\dT+ kinds.*`, `\dD+`, `\d box`, `\d parcel`} {
			out, err := exec.CommandContext(t.Context(), filepath.Join(pgBin, "psql"), "-X", "-c", command, dsn).CombinedOutput()
			require.NoError(t, err, "%s", out)
			got[i] = append(got[i], string(out))
		}
		file := filepath.Join(t.TempDir(), "dump")
		tool(t, "pg_dump", "--file", file, "--dbname", dsn)
		tool(t, "psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-f", file, again)
		dump, err := os.ReadFile(file)
		require.NoError(t, err)
		got[i] = append(got[i], ownLines.ReplaceAllString(string(dump), ""), query(t, again, "SELECT string_agg(b::text, ' ' ORDER BY id) FROM box b"))
	}
	require.Len(t, got[0], len(got[1]))
	for i, want := range got[1] {
		require.Equal(t, want, got[0][i])
	}
}

// ownLines are the lines of a dump that differ between any two servers.
var ownLines = regexp.MustCompile(`(?m)^(-- Dumped |\\(un)?restrict ).*$`)

// driverValues loads the types into pgx, and sends values as parameters and by COPY.
func driverValues(t *testing.T, dsn string) (out []string) {
	ctx := t.Context()
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	defer conn.Close(ctx)
	for _, name := range []string{`kinds."Mood"`, `kinds."Mood"[]`, "size", "amount", "cheerful", "parcel"} {
		loaded, err := conn.LoadType(ctx, name)
		require.NoError(t, err, name)
		conn.TypeMap().RegisterType(loaded)
	}
	type parcel struct {
		Size   string
		Weight int
		Note   *string
	}
	_, err = conn.Exec(ctx, "INSERT INTO box (id, m, l, a, p) VALUES ($1, $2, $3, $4, $5)", 2, "sad", []string{"happy", "sad"}, 2.5, parcel{"m", 7, nil})
	require.NoError(t, err)
	_, err = conn.Exec(ctx, "INSERT INTO box (id, p) VALUES (3, ROW($1, $2, $3))", "s", 8, "x")
	require.NoError(t, err)
	for i, cheerful := range []string{"happy", "sad", "none"} {
		row := []any{4 + i, []string{"it's ok"}, cheerful, parcel{"l", 9, nil}}
		_, err = conn.CopyFrom(ctx, pgx.Identifier{"box"}, []string{"id", "l", "c", "p"}, pgx.CopyFromRows([][]any{row}))
		out = append(out, fmt.Sprint(err))
	}
	rows, err := conn.Query(ctx, "SELECT * FROM box WHERE m = ANY ($1) ORDER BY id", []string{"sad", "it's ok"})
	require.NoError(t, err)
	values, err := pgx.CollectRows(rows, pgx.RowToMap)
	require.NoError(t, err)
	require.Len(t, values, 4)
	return append(out, fmt.Sprint(values))
}
