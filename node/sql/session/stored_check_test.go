package session

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

func TestChangeStoredSettings(t *testing.T) {
	change := func(clause string) ([]string, error) {
		st, err := parser.Parse("ALTER ROLE r " + clause)
		require.NoError(t, err)
		return changeStoredSettings([]string{"nonsense=1"}, st[0].Node.GetAlterRoleSetStmt().GetSetstmt())
	}
	list, err := change("SET lock_timeout = '1s'")
	require.NoError(t, err, "an invalid entry from an older version is no obstacle")
	require.Equal(t, []string{"nonsense=1", "lock_timeout=1s"}, list)
	list, err = change("RESET nonsense")
	require.NoError(t, err)
	require.Empty(t, list)

	for _, c := range []struct{ clause, code, detail string }{
		{"SET nonsense = 2", "42704", ""},
		{`SET "lock_timeout=a.b" = 2`, "42704", ""},
		{"SET log_statement = 'some'", "22023", ""},
		{"SET array_nulls = off", "0A000", ""},
		{"SET TIME ZONE INTERVAL '2 hours'", "0A000", ""},
	} {
		_, err := change(c.clause)
		var pe *pgerror.Error
		require.ErrorAs(t, err, &pe, c.clause)
		require.Equal(t, c.code, pe.Code, c.clause)
		require.Equal(t, c.detail, pe.Detail, c.clause)
	}
}
