// Package txn coordinates transactions at the gateway: it buffers writes, lays them over
// reads, keeps read spans valid as the timestamp moves, and commits.
//
// # Life of a transaction
//
// Reads go to the leaseholders at ReadTimestamp. A read that meets an uncertain version,
// or a locking read that meets a newer one, moves ReadTimestamp up: every span read so far
// is refreshed (S8), and the batch is sent again. Writes stay in a buffer with sequence
// numbers (S9) until the commit; above BufferLimit they are flushed as intents.
//
// Commit takes the cheapest way that is safe:
//
//   - no writes: nothing is sent, but for the proof and the release of locks;
//   - one phase: all writes lie in one range; one batch commits without intents or record;
//   - parallel: the writes and a STAGING record are sent together (S11); when all of them
//     are in place at or below the staging timestamp, the transaction is committed;
//   - explicit: writes first, then the record. More than MaxInFlight writes, and what a
//     parallel commit that failed only for its timestamp goes on with, go this way.
//
// The client is answered after the commit wait (S1). Locks and intents are resolved in the
// background (S13). A rollback, and a commit without writes, wait briefly for that: nothing else
// tells the ranges of their end. After other commits, NOWAIT and SKIP LOCKED ask the record's range.
//
// # Settled snapshots
//
// A version above the read timestamp is uncertain if it may have been acknowledged before the
// transaction began, on a node whose clock is ahead. Settle rules that out for good: it moves
// the read timestamp above the clocks of all nodes. docs/safety.md has the argument. It needs
// a round of messages, so that it is left to transactions that read again (Steady) and to
// statements that can't be run again. A single read moves at the leaseholder instead.
//
// # READ COMMITTED
//
// Step takes a new snapshot. Plain reads stay at it. A locking read sees the newest version of
// each row, and since the lock keeps that, nothing is refreshed (sendLocking). RestartStatement
// runs a statement again and keeps its locks.
//
// # Unchecked reads
//
// Queries on the catalogs and the look-up of names read at the transaction's snapshot and see
// its own writes, but take no part in conflict detection, as in PostgreSQL: no refresh, no
// restart for what others write. Whatever a write depends on must be read with a lock or
// checked (S8), or be protected by a schema lease (S27).
//
// # Row locks
//
// The transaction remembers which lock tables granted its locks, one for each range, and every
// commit carries them (S26; docs/safety.md has the argument). A condition does not replace that: a
// lock may guard rows that others write.
//
// # Reads that a condition covers
//
// A key that was read and is then written with a Condition needs no refresh: the
// condition, checked when the write lands, says that no foreign version appeared since the
// one that was read, and the write itself guards the key from then on. This is what keeps
// read-modify-write transactions on hot rows from refreshing at every move. When such a write
// leaves the buffer, because a savepoint rollback takes it back or a flush sends it, its key is
// refreshed (refreshCovered).
package txn
