package catalog

import (
	"context"
	"errors"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Txn is what the catalog needs of a transaction: package txn's, behind NewTxn, or a fake.
type Txn interface {
	// Get reads a key, locked exclusively when lock is set (also when it is absent).
	// Version is zero for the transaction's own write.
	Get(ctx context.Context, key keys.Key, lock bool) (kv.GetResponse, error)
	// Trial must be called before a lock is taken that may have to be given back while the transaction
	// goes on. The result gives back a key's lock.
	Trial() func(context.Context, keys.Key)
	// Unlock gives back the lock on a key, whenever it was taken. REQUIRES: the transaction has not written the key.
	Unlock(ctx context.Context, key keys.Key) error
	// LockFirst locks a key that nobody writes. What the transaction reads first comes after that.
	LockFirst(ctx context.Context, key keys.Key) error
	// ID is that under which the ranges know the transaction; zero if they do not.
	ID() kv.TxnID
	// ReadOnly reports whether the transaction can write nothing.
	ReadOnly() bool
	// HoldsLocks reports whether others may have to wait for the transaction.
	HoldsLocks() bool
	// Share reads the newest versions of several keys and locks them against changes.
	Share(ctx context.Context, ks []keys.Key) ([]kv.GetResponse, error)
	// GetMany reads several keys in one batch.
	GetMany(ctx context.Context, ks []keys.Key) ([]kv.GetResponse, error)
	// Scan reads a span in key order, at most max rows (0: all of them).
	Scan(ctx context.Context, span keys.Span, max int64) ([]kv.KeyValue, error)
	// ScanSome is Scan that also stops after about so many bytes. rest is what it did not read, nil at the end.
	ScanSome(ctx context.Context, span keys.Span, max, bytes int64) (rows []kv.KeyValue, rest *keys.Span, err error)
	Put(ctx context.Context, key keys.Key, value []byte, cond kv.Condition) error
	Delete(ctx context.Context, key keys.Key, cond kv.Condition) error
	// Step goes on with the statement: what was written before is seen from here on (SAFETY S9).
	Step()
	// WithoutWrites makes reads see none of the transaction's own writes, until the caller calls back.
	WithoutWrites() (back func())
	// LaidIntents reports whether writes have left the transaction's buffer. From then on a rollback to a
	// savepoint gives no locks back.
	LaidIntents() bool
	// Latest makes reads see the present, as in READ COMMITTED, until the caller calls back.
	Latest() (back func())
	// ReadFrom makes later reads see what was committed up to ts.
	ReadFrom(ctx context.Context, ts hlc.Timestamp) error
	// ReadTimestamp is where reads happen now; it may move up.
	ReadTimestamp() hlc.Timestamp
	// SetDeadline: the commit timestamp must be below what deadline returns during the commit (SAFETY S27).
	SetDeadline(deadline func() hlc.Timestamp)
	Isolation() kv.Isolation
	// Wrote reports whether a scan of the span may return what the transaction itself has written.
	Wrote(span keys.Span) bool
	// Changes returns how scans of the spans would differ from those at since of a transaction that had not
	// written there: committed rows, then the transaction's own, which have no Version. A deleted key has no
	// Value. known is false if only the scans can tell.
	Changes(ctx context.Context, spans []keys.Span, since hlc.Timestamp) (rows []kv.KeyValue, known bool, err error)
	// Unchecked returns the same transaction for reads that take no part in conflict detection:
	// they see its snapshot and its own writes, and nothing that others write fails it.
	Unchecked() Txn
}

// DB is what the catalog needs outside the client's transaction.
type DB interface {
	// Run executes f in a serializable transaction of its own, again when it must, and commits.
	Run(ctx context.Context, name string, f func(context.Context, Txn) error) error
	// Increment adds to an 8-byte integer outside any transaction, and returns the new
	// value, which is durable then.
	Increment(ctx context.Context, key keys.Key, delta int64) (int64, error)
	// ClearSpan removes data that nothing refers to any more. A read at or below the threshold, which
	// is zero if nobody ever could read the data, fails from then on (SAFETY S25). Transactions that have written
	// there are waited for, up to some limit.
	ClearSpan(ctx context.Context, span keys.Span, threshold hlc.Timestamp) error
	// Now is the node's hybrid clock.
	Now() hlc.Timestamp
}

// The catalog's own tables. Their IDs are below 100 and have no descriptor.
const (
	descriptorTable = 1  // <id:4>                               -> Encode
	namespaceTable  = 2  // <class:1> <db:4> <schema:4> <name>   -> Entry
	counterTable    = 3  // <name>                               -> 8-byte integer, by Increment
	changeTable     = 4  // "generation" and <generation:8>      -> what changed
	leaseTable      = 5  // <node:4> <session:8>                 -> lease record
	commentTable    = 6  // <class:4> <object:4> <sub:4>         -> text
	statisticsTable = 7  // <table:4>                            -> Statistics
	bootstrapTable  = 8  // "done"                               -> format version; "settings" -> the cluster's settings
	waitTable       = 9  // <node:4> <wait:8>                    -> wait record
	placementTable  = 10 // placement policies and what they are bound to, see placementKey
	workTable       = 11 // <table:4> <index:4>                  -> the owner of an unfinished change
	modeTable       = 12 // <table:4>                            -> nothing: LockUpdates locks it
	holderTable     = 13 // <table:4>                            -> nothing: the holder of the schema lock locks it
	draftTable      = 14 // <id:4> <transaction:16>              -> Encode, until the transaction commits: see draft.go
	edgeTable       = 17 // <needed:4> <dependent:4>             -> format version: see depend.go
	// FirstFreeSystemTable is for other packages that keep system data under keys.TablePrefix.
	FirstFreeSystemTable = 20
)

// RestartError means that the statement must be run again in a newer snapshot: a schema
// changed between the transaction's read timestamp and now. It is a retryable error.
type RestartError struct{ Reason string }

func (e *RestartError) Error() string {
	return "restart transaction: " + e.Reason
}

// Unwrap makes it a conflict for callers that retry conflicts.
func (e *RestartError) Unwrap() error {
	return &kv.RetryError{Detail: e.Reason}
}

// IsRestart reports whether err holds a RestartError. The session runs the statement
// again (SAFETY S14), or else reports SQLSTATE 40001.
func IsRestart(err error) bool {
	var r *RestartError
	return errors.As(err, &r)
}

// Timing bounds of the lease protocol, in time units of package time.
const (
	// LeaseTTL is how long a node's promise holds without renewal: a schema change waits at
	// most that long for a node that died.
	LeaseTTL = 15 * time.Second
	// renewEvery leaves two tries before the promise runs out.
	renewEvery = 5 * time.Second
	// pollEvery is how soon a node notices a schema change of which the news was lost
	// (Config.OnPublish): each look is a read from the leaseholder of the catalog.
	pollEvery = time.Second
)

var blind = kv.Condition{}

// condition makes a write depend on what a locking read saw (SAFETY S26). REQUIRES: r is
// not of the transaction's own write: then the first write's condition still holds.
func condition(r kv.GetResponse) kv.Condition {
	return kv.Condition{Check: true, MustBeAbsent: !r.Exists, Seen: r.Version}
}
