package e2e

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// TestBlocksOlderThanGCTTL: what open transactions read stays, on whatever node they are, and goes when they end.
func TestBlocksOlderThanGCTTL(t *testing.T) {
	const ttl = 2 * time.Second
	c := StartCluster(t, WithNodeArgs("--gc-ttl="+ttl.String(), "--gc-max-txn-age=90m"))
	for node := range 3 {
		require.Equal(t, 5400.0, c.metric(t, node, "atoll_store_max_txn_age_seconds"), "node %d", node)
	}
	c.Exec(t, 0, "CREATE TABLE t (id int PRIMARY KEY, v int)", "INSERT INTO t SELECT g, 0 FROM generate_series(1, 300) g")
	report, cursor := c.Connect(t, 1), c.Connect(t, 2)
	exec := func(sql string) {
		_, err := report.Exec(t.Context(), sql)
		require.NoError(t, err, sql)
	}
	exec("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
	require.Equal(t, "0", texts(t, report, "SELECT sum(v)::text FROM t"))
	_, err := cursor.Exec(t.Context(), "BEGIN; DECLARE c CURSOR FOR SELECT v::text FROM t")
	require.NoError(t, err)
	require.Equal(t, "0", texts(t, cursor, "FETCH 1 FROM c"))
	c.Exec(t, 0, "CREATE TABLE totals (id int PRIMARY KEY, v int)", "INSERT INTO totals VALUES (0, 0), (1, 0), (2, 0)")
	var writers []*pgx.Conn
	for i, level := range isolationLevels {
		writers = append(writers, c.Connect(t, i))
		_, err := writers[i].Exec(t.Context(), fmt.Sprintf("BEGIN ISOLATION LEVEL %s; UPDATE totals SET v = v + 1 WHERE id = %d", level, i))
		require.NoError(t, err, level)
	}

	began := time.Now()
	stop := writes(t, c, 0, "UPDATE t SET v = v + 1 WHERE id = 1 + $1 % 300")
	eventually(t, time.Minute, "the blocks are much older than --gc-ttl", func() string {
		for _, node := range []int{1, 2} {
			if age := c.metric(t, node, "atoll_store_oldest_read_seconds"); age < 5*ttl.Seconds() {
				return fmt.Sprintf("the oldest read of node %d is %.1f s old", node, age)
			}
		}
		return ""
	})
	stop()
	require.Equal(t, "0", texts(t, report, "SELECT sum(v)::text FROM t"))
	require.Equal(t, "0", texts(t, cursor, "FETCH 1 FROM c"))
	rows, err := cursor.Query(t.Context(), "FETCH ALL FROM c")
	require.NoError(t, err)
	n := 0
	for ; rows.Next(); n++ {
		require.Equal(t, "0", string(rows.RawValues()[0]))
	}
	require.NoError(t, rows.Err())
	require.Equal(t, 298, n)
	for i, conn := range writers {
		_, err := conn.Exec(t.Context(), fmt.Sprintf("UPDATE totals SET v = v + 1 WHERE id = %d; COMMIT", i))
		require.NoError(t, err, isolationLevels[i])
	}
	require.EqualValues(t, 6, c.Int(t, 0, "SELECT sum(v) FROM totals"))

	// Nothing but the blocks kept the versions.
	exec("COMMIT")
	_, err = cursor.Exec(t.Context(), "COMMIT")
	require.NoError(t, err)
	eventually(t, time.Minute, "the old versions are collected", func() string {
		_, err := report.Exec(t.Context(), fmt.Sprintf("SELECT sum(v) FROM t AS OF SYSTEM TIME %d", began.UnixNano()))
		if pe := (*pgconn.PgError)(nil); errors.As(err, &pe) && pe.Code == "72000" {
			return ""
		}
		return fmt.Sprint("a read of then says ", err)
	})
}
