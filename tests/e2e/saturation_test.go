package e2e

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

var saturateFor = flag.Duration("saturate", 0, "how long TestSaturatedCores keeps all cores busy (0: skip it)")

// TestSaturatedCores: no lease moves while 64 clients sort and join on all nodes.
func TestSaturatedCores(t *testing.T) {
	if *saturateFor == 0 {
		t.Skip("it measures deadlines, so it needs a machine to itself: make saturate")
	}
	const clients, rows = 64, 20_000
	c := StartCluster(t)
	c.Exec(t, 0, "CREATE TABLE big (id int PRIMARY KEY, other int, v text)",
		fmt.Sprintf("INSERT INTO big SELECT g, %d - g, md5(g::text) FROM generate_series(1, %d) g", rows+1, rows), "ANALYZE big",
		"CREATE TABLE small (id int PRIMARY KEY)")
	c.AwaitHealthy(t, 0, startTimeout)
	sum := func(metric string) (n float64) {
		for node := range c.Nodes() {
			n += c.metric(t, node, metric)
		}
		return n
	}
	const lapses = "atoll_liveness_lapses_total"
	lapsesBefore := sum(lapses)
	began := texts(t, c.Connect(t, 0), "SELECT now()::text")

	busy, stop := context.WithTimeout(t.Context(), *saturateFor)
	defer stop()
	stopWrites := writes(t, c, 1, "INSERT INTO small VALUES ($1)")
	var running sync.WaitGroup
	var queries atomic.Int64
	for i := range clients {
		conn := c.Connect(t, i%c.Nodes())
		running.Go(func() {
			for busy.Err() == nil {
				var n int
				err := conn.QueryRow(t.Context(), `SELECT count(*) FROM
					(SELECT a.v FROM big a JOIN big b ON b.other = a.id ORDER BY md5(a.v || b.v) OFFSET 1) s`).Scan(&n)
				if err != nil || n != rows-1 {
					t.Errorf("client %d: %d rows: %v", i, n, err)
					return
				}
				queries.Add(1)
			}
		})
	}
	running.Wait()
	stopWrites()

	const rtt = "atoll_liveness_heartbeat_rtt_seconds"
	t.Logf("%d queries and %d inserts in %s; %.0f heartbeats took %.1f ms on average", queries.Load(),
		c.Int(t, 0, "SELECT count(*) FROM small"), *saturateFor, sum(rtt+"_count"), 1000*sum(rtt+"_sum")/sum(rtt+"_count"))
	require.Equal(t, lapsesBefore, sum(lapses), "support between nodes has lapsed")
	const leases = "SELECT count(*) FROM atoll.events WHERE kind = 'lease' AND happened_at "
	require.Positive(t, c.Int(t, 0, leases+"<= $1::text::timestamptz", began), "the event log has the first leases")
	require.Zero(t, c.Int(t, 0, leases+"> $1::text::timestamptz", began), "leases have moved")
}
