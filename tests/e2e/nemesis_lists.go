package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/atolldb/atoll/node/sim/check"
)

const (
	listWidth = 6 // lists that are in use at a time
	// listLife is after how many transactions the clients go on to new lists, so that they stay short.
	listLife = 150
	// clockOffset is by how much nodes' clocks may differ (--max-offset); see check.InRealTime.
	clockOffset = 250 * time.Millisecond
)

// lists appends to lists and reads them. Each level has its own idea of a valid history.
type lists struct {
	*ledger
	history []check.Txn
}

func (w *lists) setup() []string {
	return []string{
		fmt.Sprintf("CREATE TABLE %s (k int PRIMARY KEY, v bigint[] NOT NULL, newest bigint NOT NULL)", w.name),
		fmt.Sprintf("CREATE INDEX ON %s (newest)", w.name),
	}
}

func (w *lists) step(cl *client) {
	w.mu.Lock()
	first := len(w.history) / listLife * listWidth
	w.mu.Unlock()
	txn := check.Txn{Client: int(cl.id), Ops: make([]check.Op, 1+cl.rng.IntN(4))}
	for i := range txn.Ops {
		txn.Ops[i] = check.Op{Key: first + cl.rng.IntN(listWidth), Append: cl.rng.IntN(2) == 0}
	}
	if cl.level == "READ COMMITTED" { // in order, nobody deadlocks
		slices.SortStableFunc(txn.Ops, func(a, b check.Op) int { return a.Key - b.Key })
	}
	tried := 0 // operations; a read that failed says nothing, an append that failed must not be there
	r := cl.transact(func(ctx context.Context, tx pgx.Tx) error {
		for i := range txn.Ops {
			err := w.do(ctx, tx, cl, &txn.Ops[i])
			if err == nil || txn.Ops[i].Append {
				tried++
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	txn.Ops, txn.Outcome, txn.Start, txn.End, txn.Gateway = txn.Ops[:tried], r.Outcome, r.start, r.end, r.node
	w.mu.Lock()
	defer w.mu.Unlock()
	w.txns[cl.nextID()] = r
	w.history = append(w.history, txn)
}

func (w *lists) do(ctx context.Context, tx pgx.Tx, cl *client, op *check.Op) (err error) {
	op.Start = time.Now()
	if op.Append {
		op.Value = int(cl.nextID())
		_, err = tx.Exec(ctx, "INSERT INTO "+w.name+" AS l (k, v, newest) VALUES ($1, ARRAY[$2::bigint], $2) ON CONFLICT (k) DO UPDATE SET v = l.v || $2::bigint, newest = $2", op.Key, op.Value)
	} else if err = tx.QueryRow(ctx, "SELECT v FROM "+w.name+" WHERE k = $1", op.Key).Scan(&op.List); errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	op.End = time.Now()
	return err
}

func (w *lists) judge(t testing.TB, cl *client) {
	last := check.Txn{Client: int(cl.id), Start: time.Now()}
	read := rowsOf(t, cl, "SELECT k, v FROM "+w.name, func(r pgx.Rows, op *check.Op) error { return r.Scan(&op.Key, &op.List) })
	last.Gateway, last.End = cl.node, time.Now()
	w.examine(cl.level, last, read)
	w.report(t)
}

// examine judges the history, with a last transaction that read everything.
func (w *lists) examine(level string, last check.Txn, read []check.Op) {
	values := map[int][]int{} // a list that is gone reads as an empty one
	for _, txn := range w.history {
		for _, op := range txn.Ops {
			values[op.Key] = nil
		}
	}
	for _, op := range read {
		values[op.Key] = op.List
	}
	for k, v := range values {
		last.Ops = append(last.Ops, check.Op{Key: k, List: v, Start: last.Start, End: last.End})
	}
	judge := map[string]func([]check.Txn, time.Duration) []error{
		"READ COMMITTED": check.ReadCommitted, "REPEATABLE READ": check.SnapshotIsolated, "SERIALIZABLE": check.InRealTime,
	}[level]
	for _, err := range judge(append(w.history, last), clockOffset) {
		w.fault(result{}, "%v", err)
	}
}
