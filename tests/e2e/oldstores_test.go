package e2e

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/clusterversion"
)

var saveStore = flag.String("save-store", "", "save the store of a new cluster under this name in testdata/stores")

const storesDir = "testdata/stores"

// The files of a saved store, beside those of its demo. Each store has the queries that were asked of it.
const savedQueries, savedAnswers = "read.sql", "answers.txt"

// TestOlderStoresOpen starts this binary on the stores that earlier commits wrote. Their nodes were killed, so
// this binary also applies their Raft logs. Never change or remove a saved store.
func TestOlderStoresOpen(t *testing.T) {
	archives, err := filepath.Glob(filepath.Join(storesDir, "*.tar.gz"))
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			c := NewCluster(t)
			tar(t, "-xzf", archive, "-C", c.Store, "--no-same-owner")
			c.Up(t)
			c.AwaitHealthy(t, 0, time.Minute)
			for node := range c.Nodes() {
				require.Equal(t, readFile(t, c.Store, savedAnswers), runScript(t, c, node, readFile(t, c.Store, savedQueries)))
			}
			require.Eventually(t, func() bool {
				return c.Int(t, 0, "SELECT count(*) FROM atoll.node_versions WHERE active_version = max_version") == int64(c.Nodes())
			}, time.Minute, 100*time.Millisecond, "the cluster version rises")
			for statement, held := range map[string]int64{"HOLD": 1, "RELEASE": 0} {
				c.Exec(t, 1, "ALTER CLUSTER VERSION "+statement)
				require.Equal(t, held, c.Int(t, 2, "SELECT is_held::int FROM atoll.cluster_version WHERE active_version = $1 AND reason IS NULL", int64(clusterversion.Latest)))
			}
			last := c.Int(t, 0, "SELECT max(id) FROM shop.kinds")
			require.Greater(t, c.Int(t, 1, "INSERT INTO shop.kinds (name) VALUES ('new') RETURNING id"), last)
			c.Exec(t, 2, "ALTER TABLE shop.kinds ADD COLUMN newer int", "CREATE INDEX ON shop.kinds (big)")
			c.Down(t)
		})
	}
}

// TestSaveStore adds a store for TestOlderStoresOpen; CONTRIBUTING.md says when.
func TestSaveStore(t *testing.T) {
	if *saveStore == "" {
		t.Skip("runs with -save-store")
	}
	archive := filepath.Join(storesDir, *saveStore+".tar.gz")
	require.NoFileExists(t, archive)
	c := StartCluster(t)
	runScript(t, c, 0, readFile(t, storesDir, "fill.sql"))
	// An orderly stop puts those rows into table files. The next ones are only in the Raft logs.
	c.Down(t)
	c.Up(t)
	c.Exec(t, 0, "UPDATE shop.kinds SET late = id WHERE id % 7 = 0", "ALTER TABLE shop.notes ADD COLUMN logged bool DEFAULT true")
	queries := readFile(t, storesDir, savedQueries)
	answers := runScript(t, c, 0, queries)
	c.SIGKILLAll(t)
	require.NoError(t, os.WriteFile(filepath.Join(c.Store, savedQueries), []byte(queries), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(c.Store, savedAnswers), []byte(answers), 0o644))
	tar(t, "-czSf", archive, "-C", c.Store, "--exclude=./n*/node.log*", "--owner=0", "--group=0", ".")
}

func runScript(t *testing.T, c *Cluster, node int, script string) string {
	t.Helper()
	out, stderr, code := c.PSQL(t, node, script, "-v", "ON_ERROR_STOP=1", "-At")
	require.Zero(t, code, stderr)
	return out
}

func readFile(t *testing.T, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(t, err)
	return string(b)
}

func tar(t *testing.T, args ...string) {
	t.Helper()
	_, stderr, code := run(t, "", Tool(t, "tar", "tar"), args...)
	require.Zero(t, code, stderr)
}
