package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestSchemaChangeOfALostNode kills the node that changes a table. Others use the table soon, and nothing
// of the change stays in force.
func TestSchemaChangeOfALostNode(t *testing.T) {
	c := StartCluster(t)
	c.Exec(t, 0, "CREATE TABLE changed (id int PRIMARY KEY, n int)", "INSERT INTO changed SELECT g, g FROM generate_series(1, 200000) g")
	victim := c.Others(c.LeaseZone(t, 0))[0]
	via := c.NodeOf(c.Others(victim)[0])
	lost, conn := c.Connect(t, c.NodeOf(victim)), c.Connect(t, via)

	_, err := lost.Exec(t.Context(), "BEGIN; ALTER TABLE changed ADD COLUMN late int")
	require.NoError(t, err)
	c.Zone(t, "kill", victim)
	start := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), maxSilence)
	defer cancel()
	_, err = conn.Exec(ctx, "INSERT INTO changed VALUES (0, 0)")
	require.NoError(t, err)
	t.Logf("the table that the lost node had locked could be written after %s", time.Since(start).Round(10*time.Millisecond))
	// These lock their table, so they wait until the lost node's schema lease has expired.
	c.Exec(t, via, "CREATE TABLE spare (id serial)", "TRUNCATE spare", "ALTER TABLE spare RENAME TO unused", "DROP TABLE unused")

	c.Zone(t, "heal", victim)
	c.AwaitHealthy(t, via, 2*time.Minute)
	lost = c.Connect(t, c.NodeOf(victim))
	built := make(chan error, 1)
	go func() {
		_, err := lost.Exec(context.Background(), "CREATE UNIQUE INDEX changed_n ON changed (n)")
		built <- err
	}()
	eventually(t, time.Minute, "the index in force", func() string {
		if _, err := conn.Exec(t.Context(), "INSERT INTO changed VALUES (-1, -1), (-2, -1)"); err != nil {
			return ""
		}
		if _, err := conn.Exec(t.Context(), "DELETE FROM changed WHERE n = -1"); err != nil {
			return err.Error()
		}
		return "rows may be alike"
	})
	c.Zone(t, "kill", victim)
	require.Error(t, <-built, "the index was there before the node was lost")
	start = time.Now()
	// It is first taken out of force, then removed. ALTER TABLE waits for that.
	for _, step := range [][2]string{{"out of force", "INSERT INTO changed VALUES (-1, -1), (-2, -1)"}, {"gone", "ALTER TABLE changed ADD COLUMN late int"}} {
		what, query := step[0], step[1]
		eventually(t, time.Minute, "the unfinished index "+what, func() string {
			if _, err := conn.Exec(t.Context(), query); err != nil {
				return err.Error()
			}
			return ""
		})
		t.Logf("the unfinished index was %s after %s", what, time.Since(start).Round(10*time.Millisecond))
	}
	c.Exec(t, via, "CREATE INDEX changed_n ON changed (n)")
	require.EqualValues(t, 200003, c.Int(t, via, "SELECT count(*) FROM changed WHERE n > -5"))
}
