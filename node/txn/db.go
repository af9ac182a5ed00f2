package txn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
)

// Limits and their reasons.
const (
	// BufferLimit is how many bytes of writes a transaction keeps before it flushes (S9).
	BufferLimit = 4 << 20
	// BuffersLimit is how much the buffers of all transactions of a node take together before they flush
	// earlier: from minBuffer on.
	BuffersLimit, minBuffer = 64 << 20, 128 << 10
	// PieceLimit bounds the writes of one batch, so that its raft entry stays below 1 MiB (S9)
	// with what intents add; a single large value may go beyond it, up to MaxValueBytes.
	PieceLimit = 768 << 10
	// MaxKeyBytes and MaxValueBytes bound one write. They are package mvcc's limits.
	MaxKeyBytes   = 16 << 10
	MaxValueBytes = 960 << 10
	// MaxInFlight bounds the writes that a STAGING record lists (S9).
	MaxInFlight = 1000
	// DefaultScanBytes bounds the answer of one Scan that names no bound.
	DefaultScanBytes = 4 << 20
	// maxReadBytes bounds the read spans that are kept one by one.
	maxReadBytes = 256 << 10
	maxReadSpans = 4096
	// maxLockSpans bounds the lock spans that are kept one by one.
	maxLockSpans = 4096
	maxLockBytes = 128 << 10
	// maxMoves bounds how often one batch is sent again at a later timestamp.
	maxMoves = 100
	// maxRunAttempts bounds Run.
	maxRunAttempts = 50
	// commitTimeout bounds what comes before a commit is sent, and then the batch that may
	// commit: a statement's cancellation does not reach that one, since half a commit helps
	// nobody.
	commitTimeout = 30 * time.Second
	// commitLockTimeout bounds each wait of that batch for a lock. It is shorter: then the
	// commit has certainly failed.
	commitLockTimeout = 20 * time.Second
	// settleTimeout bounds the search for an outcome after it.
	settleTimeout = kv.OutcomeTimeout - commitTimeout
	// releaseWait bounds how long a rollback, or a commit without writes, waits for the release of its locks:
	// their leaseholder may be gone.
	releaseWait = 250 * time.Millisecond
	// cleanupTimeout bounds one background resolution.
	cleanupTimeout = 10 * time.Second
	// maxQueued bounds the background resolutions that wait for their turn; a transaction that
	// finds all places taken resolves its own intents before it returns.
	maxQueued = 256
	// maxCleanups bounds the background resolutions that run and are not slow (inSlot), maxAllCleanups
	// those that run.
	maxCleanups, maxAllCleanups = 32, 1024
)

// rangeBounds is what a Sender may offer: the bounds of the range that holds a key, as far
// as it knows. Without it, all keys are taken to lie in one range.
type rangeBounds interface {
	RangeBounds(ctx context.Context, key keys.Key) (keys.Span, error)
}

// Config is what a DB needs. Sender and Clock are required.
type Config struct {
	Sender kv.Sender
	Clock  *hlc.Clock
	// BufferLimit and BuffersLimit, if not 0, replace the defaults (tests).
	BufferLimit, BuffersLimit int
	// ReadClocks forwards Clock to what the clocks of all nodes showed after the call began. It
	// returns false if a node that may have acknowledged a write is missing. nil: always false.
	ReadClocks func(context.Context) bool
	Registerer prometheus.Registerer
	Logger     *slog.Logger
}

// DB makes transactions. It is safe for concurrent use.
type DB struct {
	sender kv.Sender
	bounds rangeBounds
	clock  *hlc.Clock
	limit  int
	// What the write buffers of all transactions may take together, and take.
	buffersLimit int64
	buffered     atomic.Int64
	readClocks   func(context.Context) bool
	log          *slog.Logger
	met          metrics
	hb           heartbeats

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu     sync.Mutex
	closed bool
	queue  []func(context.Context)
	// Background resolutions that run: those that are not slow, and all.
	cleanups, allCleanups int
	wg                    sync.WaitGroup
}

// NewDB returns a DB. Close ends its background work.
func NewDB(cfg Config) *DB {
	if cfg.Sender == nil || cfg.Clock == nil {
		panic("txn: Config.Sender and Config.Clock are required")
	}
	db := &DB{sender: cfg.Sender, clock: cfg.Clock, limit: cfg.BufferLimit, readClocks: cfg.ReadClocks, log: cfg.Logger}
	if db.readClocks == nil {
		db.readClocks = func(context.Context) bool { return false }
	}
	db.bounds, _ = cfg.Sender.(rangeBounds)
	if db.limit <= 0 {
		db.limit = BufferLimit
	}
	if db.buffersLimit = int64(cfg.BuffersLimit); db.buffersLimit <= 0 {
		db.buffersLimit = BuffersLimit
	}
	if db.log == nil {
		db.log = slog.Default()
	}
	db.ctx, db.cancel = context.WithCancel(context.Background())
	db.met.init(cfg.Registerer)
	db.hb.init(db)
	return db
}

// Close stops heartbeats and background resolution and waits for what runs. Intents that
// are left are resolved by the requests that meet them (S13).
func (db *DB) Close() {
	db.hb.close()
	db.mu.Lock()
	db.closed, db.queue = true, nil
	db.mu.Unlock()
	db.cancel()
	db.wg.Wait()
}

// Clock returns the node's clock.
func (db *DB) Clock() *hlc.Clock { return db.clock }

// Drain waits until the background work that was begun so far is done, or ctx ends.
func (db *DB) Drain(ctx context.Context) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		db.mu.Lock()
		idle := len(db.queue) == 0 && db.allCleanups == 0
		db.mu.Unlock()
		if idle {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// background runs f soon, or now if too much waits already.
func (db *DB) background(f func(context.Context)) {
	db.mu.Lock()
	full := len(db.queue) >= maxQueued
	if !full && !db.closed {
		db.queue = append(db.queue, f)
		db.startCleanups()
	}
	db.mu.Unlock()
	if full {
		db.clean(f)
	}
}

// startCleanups starts what may start of the queue. REQUIRES: db.mu is held.
func (db *DB) startCleanups() {
	for len(db.queue) > 0 && db.cleanups < maxCleanups && db.allCleanups < maxAllCleanups {
		f := db.queue[0]
		db.queue[0] = nil
		db.queue = db.queue[1:]
		db.cleanups++
		db.allCleanups++
		db.wg.Add(1)
		go db.cleanup(f)
	}
}

func (db *DB) cleanup(f func(context.Context)) {
	defer db.wg.Done()
	inSlot(func() { db.clean(f) }, func() { db.cleaned(&db.cleanups) })
	db.cleaned(&db.allCleanups)
}

// cleaned counts one cleanup less, and starts what waited for that.
func (db *DB) cleaned(running *int) {
	db.mu.Lock()
	defer db.mu.Unlock()
	*running--
	db.startCleanups()
}

// clean runs f within its time. A panic costs this cleanup only: readers resolve what is left (S13).
func (db *DB) clean(f func(context.Context)) {
	ctx, cancel := context.WithTimeout(db.ctx, cleanupTimeout)
	defer cancel()
	err := panics.Run(func() error { f(ctx); return nil })
	if p := panics.Of(err); p != nil {
		db.log.Error("the cleanup after a transaction panicked", "panic", p.Value, "stack", string(p.Stack))
	}
}

// Options say what kind of transaction NewTxn makes.
type Options struct {
	Isolation kv.Isolation
	ReadOnly  bool
	// ReadTimestamp fixes the timestamp of a read-only transaction (AS OF SYSTEM TIME);
	// zero means now.
	ReadTimestamp hlc.Timestamp
	// Name is for error messages.
	Name string
}

// NewTxn begins a transaction. Nothing is sent before its first request.
func (db *DB) NewTxn(opts Options) *Txn {
	t := &Txn{db: db, opts: opts}
	now := db.clock.Now()
	t.begun = now
	t.txn.ID = newID()
	t.txn.Isolation = opts.Isolation
	t.txn.MinTimestamp = now
	t.txn.ReadTimestamp, t.txn.WriteTimestamp = now, now
	t.txn.UncertaintyLimit = now.Add(db.clock.MaxOffset())
	if !opts.ReadTimestamp.IsEmpty() {
		// A fixed timestamp reads the past as it was: nothing there is uncertain.
		ts := opts.ReadTimestamp
		t.txn.ReadTimestamp, t.txn.WriteTimestamp, t.txn.UncertaintyLimit = ts, ts, ts
		t.opts.ReadOnly = true
	}
	return t
}

func newID() (id kv.TxnID) {
	binary.LittleEndian.PutUint64(id[:8], rand.Uint64())
	binary.LittleEndian.PutUint64(id[8:], rand.Uint64())
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // RFC 9562, version 4
	return id
}

// IsRetryable reports whether the transaction that failed with err did not happen and may
// succeed when it is run again.
func IsRetryable(err error) bool {
	var (
		retry    *kv.RetryError
		aborted  *kv.AbortedError
		deadlock *kv.DeadlockError
	)
	return errors.As(err, &retry) || errors.As(err, &aborted) || errors.As(err, &deadlock)
}

// Run executes f in a transaction and commits, again and again while that fails with a
// retryable error. f must have no effect outside the transaction. An AmbiguousError is
// returned as it is.
func (db *DB) Run(ctx context.Context, opts Options, f func(context.Context, *Txn) error) error {
	t := db.NewTxn(opts)
	for attempt := 1; ; attempt++ {
		err := f(ctx, t)
		if err == nil {
			if err = t.Commit(ctx); err == nil {
				return nil
			}
		}
		if !IsRetryable(err) {
			_ = t.Rollback(ctx)
			return err
		}
		if attempt == maxRunAttempts {
			_ = t.Rollback(ctx)
			return fmt.Errorf("transaction %q gave up after %d attempts: %w", opts.Name, attempt, err)
		}
		if err := backoff(ctx, attempt); err != nil {
			_ = t.Rollback(ctx)
			return err
		}
		t.Restart()
	}
}

// backoff waits longer with every attempt: not at all at first, 200 ms at most.
func backoff(ctx context.Context, attempt int) error {
	if attempt <= 1 {
		return ctx.Err()
	}
	most := min(time.Millisecond<<min(attempt, 10), 200*time.Millisecond)
	timer := time.NewTimer(most/2 + rand.N(most/2))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Increment adds delta to the integer at key, outside any transaction, and returns the new
// value. After an AmbiguousError the caller may call again: a step is lost at worst.
func (db *DB) Increment(ctx context.Context, key keys.Key, delta int64) (int64, error) {
	br, err := db.sender.Send(ctx, &kv.BatchRequest{
		Requests: []kv.Request{&kv.IncrementRequest{Key: key, Delta: delta}},
	})
	if err != nil {
		return 0, err
	}
	resp, ok := br.Responses[0].(*kv.IncrementResponse)
	if !ok {
		return 0, &kv.InternalError{Detail: fmt.Sprintf("increment was answered with %T", br.Responses[0])}
	}
	return resp.NewValue, nil
}

// boundsOf returns the bounds of the range that holds key.
func (db *DB) boundsOf(ctx context.Context, key keys.Key) (keys.Span, error) {
	if db.bounds == nil {
		return keys.Span{Key: keys.MinKey, EndKey: keys.MaxKey}, nil
	}
	return db.bounds.RangeBounds(ctx, key)
}
