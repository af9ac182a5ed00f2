package exec_test

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/exec/pushdown"
	"github.com/atolldb/atoll/node/txn"
)

// fakeTxn is a transaction over a map: what a statement writes shows from the next Step on.
// It checks conditions as a range would.
type fakeTxn struct {
	rows      map[string]fakeRow
	sorted    []string           // the keys of rows; nil: unknown
	buffer    map[string]*[]byte // nil value: deleted
	clock     int64
	gets      int
	scans     int
	locked    int
	unbounded bool // a scan locked as many rows as there are
	filtered  int
	projected int
	latency   time.Duration // of a scan
	// deleted says when the keys without a row went. beforeLock runs once, before the first lock.
	deleted    map[string]hlc.Timestamp
	beforeLock func()
	ifExists   []bool // LockIfExists of each GetMany
}

type fakeRow struct {
	value []byte
	at    hlc.Timestamp
}

func newFakeTxn() *fakeTxn {
	return &fakeTxn{rows: map[string]fakeRow{}, buffer: map[string]*[]byte{}, deleted: map[string]hlc.Timestamp{}, clock: 1}
}

func (f *fakeTxn) Step() {
	f.clock++
	if len(f.buffer) > 0 {
		f.sorted = nil
	}
	for k, v := range f.buffer {
		if v == nil {
			delete(f.rows, k)
			f.deleted[k] = hlc.Timestamp{WallNanos: f.clock}
		} else {
			f.rows[k] = fakeRow{*v, hlc.Timestamp{WallNanos: f.clock}}
		}
	}
	f.buffer = map[string]*[]byte{}
}

func (f *fakeTxn) Discard() { f.buffer = map[string]*[]byte{} }

func (f *fakeTxn) Get(_ context.Context, key keys.Key, o txn.ReadOptions) (kv.GetResponse, error) {
	f.gets++
	return f.get(key, o), nil
}

func (f *fakeTxn) get(key keys.Key, o txn.ReadOptions) kv.GetResponse {
	if before := f.beforeLock; before != nil && o.Lock != kv.LockNone {
		f.beforeLock = nil
		before()
	}
	if o.LockFilter != nil {
		filter, err := pushdown.Compile(o.LockFilter)
		if err != nil {
			panic(err)
		}
		r, ok := f.rows[string(key)]
		if !ok {
			return kv.GetResponse{Skipped: true, Version: f.deleted[string(key)]}
		}
		if ok, _, _ = filter.Next(key, r.value); !ok {
			return kv.GetResponse{Skipped: true}
		}
	}
	if o.Lock != kv.LockNone {
		f.locked++
	}
	if v, ok := f.buffer[string(key)]; ok && o.OwnWrites {
		if v == nil {
			return kv.GetResponse{Seq: 1}
		}
		return kv.GetResponse{Value: *v, Exists: true, Seq: 1}
	}
	r, ok := f.rows[string(key)]
	if !ok {
		r.at = f.deleted[string(key)]
	}
	return kv.GetResponse{Value: r.value, Exists: ok, Version: r.at}
}

func (f *fakeTxn) GetMany(_ context.Context, ks []keys.Key, o txn.ReadOptions) ([]kv.GetResponse, error) {
	f.gets++
	f.ifExists = append(f.ifExists, o.LockIfExists)
	out, size := make([]kv.GetResponse, 0, len(ks)), 0
	for _, k := range ks {
		out = append(out, f.get(k, o))
		if size += len(out[len(out)-1].Value); o.Partly && size > 1<<20 {
			break
		}
	}
	return out, nil
}

func (f *fakeTxn) Scan(_ context.Context, span keys.Span, o txn.ScanOptions) (txn.ScanResult, error) {
	f.scans++
	time.Sleep(f.latency)
	f.unbounded = f.unbounded || o.Lock != kv.LockNone && o.MaxRows == 0
	if f.sorted == nil {
		f.sorted = slices.Sorted(maps.Keys(f.rows))
	}
	first, _ := slices.BinarySearch(f.sorted, string(span.Key))
	end, _ := slices.BinarySearch(f.sorted, string(span.EndKey))
	most := o.MaxRows
	if most == 0 || most >= 10_000 {
		most = 3 // pages are small, so that resuming is tested
	}
	var filter *pushdown.Filter
	if o.Pushdown != nil {
		var err error
		if filter, err = pushdown.Compile(o.Pushdown); err != nil {
			return txn.ScanResult{}, err
		}
	}
	var res txn.ScanResult
	size := int64(0)
	for i := first; i < end; i++ {
		k := f.sorted[i]
		if o.Reverse {
			k = f.sorted[end-1-(i-first)]
		}
		row := kv.KeyValue{Key: keys.Key(k), Value: f.rows[k].value, Version: f.rows[k].at}
		if filter != nil {
			keep, out, err := filter.Next(row.Key, row.Value)
			if err != nil {
				return txn.ScanResult{}, err
			}
			if out != nil {
				row.Value = out
				f.projected++
			}
			if !keep {
				f.filtered++
				continue
			}
		}
		if int64(len(res.Rows)) == most || o.TargetBytes > 0 && size >= o.TargetBytes {
			res.Resume = &keys.Span{Key: row.Key, EndKey: span.EndKey}
			if o.Reverse {
				res.Resume = &keys.Span{Key: span.Key, EndKey: row.Key.Next()}
			}
			break
		}
		res.Rows = append(res.Rows, row)
		size += int64(len(row.Value))
	}
	if o.Lock != kv.LockNone {
		f.locked += len(res.Rows)
	}
	return res, nil
}

func (f *fakeTxn) check(key keys.Key, c kv.Condition) error {
	if v, ok := f.buffer[string(key)]; ok {
		if c.MustBeAbsent && v != nil {
			return &kv.ConditionFailedError{Key: key, Actual: *v}
		}
		return nil
	}
	r, ok := f.rows[string(key)]
	if c.Check && ok && c.Seen.Less(r.at) {
		return &kv.RetryError{Reason: kv.RetryLockLost}
	}
	if c.MustBeAbsent && ok {
		return &kv.ConditionFailedError{Key: key, Actual: r.value}
	}
	return nil
}

func (f *fakeTxn) Put(_ context.Context, key keys.Key, value []byte, c kv.Condition) error {
	if err := f.check(key, c); err != nil {
		return err
	}
	f.buffer[string(key)] = &value
	return nil
}

func (f *fakeTxn) Delete(_ context.Context, key keys.Key, c kv.Condition) error {
	if err := f.check(key, c); err != nil {
		return err
	}
	f.buffer[string(key)] = nil
	return nil
}

func (f *fakeTxn) Overlaps(span keys.Span) bool {
	for k := range f.buffer {
		if span.Contains(keys.Key(k)) {
			return true
		}
	}
	return false
}
