package apps

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadApplication(t *testing.T) {
	dir := t.TempDir()
	for path, text := range map[string]string{
		"db/postgres/v1.10/up.sql":  "\\restrict x\nCREATE TABLE c (); SELECT ';';",
		"db/postgres/v1.2/up.sql":   "-- +goose Up\nCREATE TABLE b ();\n-- +goose Down\nDROP TABLE b;",
		"db/postgres/v1.2/down.sql": "DROP TABLE b;",
		"db/mysql/1.sql":            "CREATE TABLE a (); CREATE TABLE b (); CREATE TABLE c ();",
		"scripts/report.sql":        "CREATE TABLE r ();",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600))
	}
	got, err := readApplication(dir)
	require.NoError(t, err)
	require.Len(t, got, 2)
	require.Equal(t, "db/postgres/v1.2/up.sql", got[0].path)
	require.Len(t, got[0].statements, 1)
	require.Len(t, got[1].statements, 2)
}
