package server

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Idle clients of all nodes get every committed notification once, in the order of the commits. The writers count
// under an advisory lock, with a read and a write that nothing else keeps apart.
func TestNotificationsAndAdvisoryLocksAcrossNodes(t *testing.T) {
	const rounds = 15
	dsns, ctx := startNodes(t, 3), sqlContext(t)
	var listeners []*pgx.Conn
	for _, dsn := range dsns {
		c := connect(t, dsn)
		eventually(t, func() error { _, err := c.Exec(ctx, "LISTEN counted"); return err }) // the cluster version may have to rise
		listeners = append(listeners, c)
	}
	mustExec(t, listeners[0], "CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)")
	mustExec(t, listeners[0], "CREATE DATABASE other")
	mustExec(t, connect(t, dsns[1]+"&dbname=other"), "NOTIFY counted, 'of another database'")
	count := func(c *pgx.Conn, end string) error {
		var n int
		if _, err := c.Exec(ctx, "BEGIN; SELECT pg_advisory_xact_lock(1)"); err != nil {
			return err
		}
		if err := c.QueryRow(ctx, "SELECT n + 1 FROM counter").Scan(&n); err != nil {
			return err
		}
		_, err := c.Exec(ctx, fmt.Sprintf("UPDATE counter SET n = %d; NOTIFY counted, '%[1]d'; %s", n, end))
		return err
	}
	var wg sync.WaitGroup
	for i, dsn := range dsns {
		writer := connect(t, dsn)
		wg.Go(func() {
			for range rounds {
				assert.NoError(t, count(writer, "ROLLBACK"))
				assert.NoError(t, count(writer, "COMMIT"))
			}
		})
		wg.Go(func() {
			for want := 1; want <= rounds*len(dsns); want++ {
				n, err := listeners[i].WaitForNotification(ctx)
				if !assert.NoError(t, err) || !assert.Equal(t, strconv.Itoa(want), n.Payload) {
					return
				}
			}
		})
	}
	wg.Wait()

	// Notifications do not keep an idle session alive.
	mustExec(t, listeners[0], "SET idle_session_timeout = 300")
	flood, stop := context.WithCancel(ctx)
	wg.Go(func() {
		for flood.Err() == nil {
			_, _ = listeners[1].Exec(ctx, "NOTIFY counted")
		}
	})
	var err error
	for err == nil {
		_, err = listeners[0].WaitForNotification(ctx)
	}
	stop()
	wg.Wait()
	require.ErrorContains(t, err, "57P05")
}
