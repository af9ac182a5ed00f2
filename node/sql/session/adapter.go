package session

import (
	"context"
	"math"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/txn"
)

// catalogTxn shows a transaction to the catalog.
type catalogTxn struct {
	t         *txn.Txn
	unchecked bool
}

// Unchecked implements catalog.Txn.
func (c catalogTxn) Unchecked() catalog.Txn { return catalogTxn{c.t, true} }

func (c catalogTxn) Get(ctx context.Context, key keys.Key, lock bool) (kv.GetResponse, error) {
	o := txn.ReadOptions{Unchecked: c.unchecked && !lock}
	if lock {
		o.Lock = kv.LockExclusive
	}
	return c.t.Get(ctx, key, o)
}

func (c catalogTxn) Trial() func(context.Context, keys.Key) { return c.t.Trial() }

func (c catalogTxn) Unlock(ctx context.Context, key keys.Key) error { return c.t.Unlock(ctx, key) }

func (c catalogTxn) LockFirst(ctx context.Context, key keys.Key) error {
	return c.t.LockFirst(ctx, key)
}

func (c catalogTxn) ID() kv.TxnID { return c.t.SentID() }

func (c catalogTxn) ReadOnly() bool { return c.t.ReadOnly() }

func (c catalogTxn) HoldsLocks() bool { return c.t.HoldsLocks() }

func (c catalogTxn) Share(ctx context.Context, ks []keys.Key) ([]kv.GetResponse, error) {
	return c.t.GetMany(ctx, ks, txn.ReadOptions{Lock: kv.LockShared})
}

func (c catalogTxn) GetMany(ctx context.Context, ks []keys.Key) ([]kv.GetResponse, error) {
	return c.t.GetMany(ctx, ks, txn.ReadOptions{})
}

func (c catalogTxn) Scan(ctx context.Context, span keys.Span, limit int64) ([]kv.KeyValue, error) {
	rows, _, err := c.ScanSome(ctx, span, limit, math.MaxInt64)
	return rows, err
}

// ScanSome reads on until the span or a limit is exhausted: the server stops earlier at its own limits.
func (c catalogTxn) ScanSome(ctx context.Context, span keys.Span, limit, bytes int64) (rows []kv.KeyValue, rest *keys.Span, err error) {
	for {
		// Ranges make larger pages wait for each other. Statements and schema leases wait for these.
		o := txn.ScanOptions{Unchecked: c.unchecked, TargetBytes: min(bytes, 512<<10)}
		if limit > 0 {
			o.MaxRows = limit - int64(len(rows))
		}
		r, err := c.t.Scan(ctx, span, o)
		if err != nil {
			return nil, nil, err
		}
		rows = append(rows, r.Rows...)
		for i := range r.Rows {
			bytes -= int64(len(r.Rows[i].Key) + len(r.Rows[i].Value))
		}
		if r.Resume == nil || bytes <= 0 || (limit > 0 && int64(len(rows)) >= limit) {
			return rows, r.Resume, nil
		}
		span = *r.Resume
	}
}

func (c catalogTxn) Put(ctx context.Context, key keys.Key, value []byte, cond kv.Condition) error {
	return c.t.Put(ctx, key, value, cond)
}

func (c catalogTxn) Delete(ctx context.Context, key keys.Key, cond kv.Condition) error {
	return c.t.Delete(ctx, key, cond)
}

func (c catalogTxn) Wrote(span keys.Span) bool { return c.t.Wrote(span) }

func (c catalogTxn) Changes(ctx context.Context, spans []keys.Span, since hlc.Timestamp) ([]kv.KeyValue, bool, error) {
	return c.t.Changes(ctx, spans, since)
}

func (c catalogTxn) Step() { c.t.StepWithin() }
func (c catalogTxn) ReadFrom(ctx context.Context, ts hlc.Timestamp) error {
	return c.t.ReadFrom(ctx, ts)
}

func (c catalogTxn) WithoutWrites() (back func()) { return c.t.WithoutWrites() }
func (c catalogTxn) LaidIntents() bool            { return c.t.LaidIntents() }

func (c catalogTxn) Latest() (back func())                     { return c.t.Latest() }
func (c catalogTxn) ReadTimestamp() hlc.Timestamp              { return c.t.ReadTimestamp() }
func (c catalogTxn) SetDeadline(deadline func() hlc.Timestamp) { c.t.SetDeadline(deadline) }
func (c catalogTxn) Isolation() kv.Isolation                   { return c.t.Isolation() }

// CatalogDB shows the transaction layer to the catalog.
type CatalogDB struct {
	DB     *txn.DB
	Clock  *hlc.Clock
	Sender kv.Sender
}

// Run implements catalog.DB.
func (c CatalogDB) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	return c.DB.Run(ctx, txn.Options{Name: name}, func(ctx context.Context, t *txn.Txn) error {
		t.SetFence(fenceOf(ctx))
		return f(ctx, catalogTxn{t: t})
	})
}

// Increment implements catalog.DB.
func (c CatalogDB) Increment(ctx context.Context, key keys.Key, delta int64) (int64, error) {
	return c.DB.Increment(ctx, key, delta)
}

// clearWait bounds each wait for a transaction that has written to dropped data and is not over. One whose
// node died takes seconds to expire.
const clearWait = 10 * time.Second

// ClearSpan implements catalog.DB.
func (c CatalogDB) ClearSpan(ctx context.Context, span keys.Span, threshold hlc.Timestamp) error {
	_, err := c.Sender.Send(ctx, &kv.BatchRequest{Header: kv.Header{LockTimeout: clearWait},
		Requests: []kv.Request{&kv.ClearRangeRequest{Span: span, Threshold: threshold}}})
	return err
}

// Now implements catalog.DB.
func (c CatalogDB) Now() hlc.Timestamp { return c.Clock.Now() }
