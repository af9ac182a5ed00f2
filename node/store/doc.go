// Package store holds all replicas of a node: it opens the engines, runs a raft group and a
// replica.Replica for every range, routes requests to them, and does the work on ranges that
// nobody asks for: splits by size, log truncation, repair. It schedules garbage collection
// (package gc), publishes closed timestamps (package closedts), and moves replicas and leases as
// package rebalance plans it.
//
// # One replica
//
// A localReplica owns all parts of one replica. It makes them (startFrom), ends them (close), and
// keeps what the store's queues know of the range. The parts call downwards:
//
//	Store                             finds the replica of a batch
//	 └─ localReplica                  one for each range; owns the three below
//	     ├─ replica.Replica           latches, locks, evaluation; absent until there is data
//	     │      │ Lease, Propose, LookupCommand, Preceding
//	     │      ▼
//	     ├─ group.Group               proposer, state machine, log; owns the raft instance,
//	     │      │ Lease, raft's RPCs  and replaces it after a snapshot
//	     │      ▼
//	     └─ raftnet.RangeTransport    raft's messages, votes, the lease
//
// A write goes from Store.Send to Replica.Send to Group.Propose, which returns once the command is
// applied.
//
// These calls go upwards. A plain read or write at the leaseholder needs only the first two.
//
//	From       To            What
//	replica    localReplica  is there disk space for a write (admit)
//	transport  group         the applied term and the log (raftnet.RangeConfig)
//	transport  replica       a lease transfer: Served, HandOver, TakeOver (raftnet.RangeConfig)
//	group      replica       leadership is lost; a GC threshold was applied (Group.Attach)
//	group      localReplica  leadership is won; witnesses and quarantined replicas decline (onLead)
//	group      localReplica  a split, merge, descriptor or digest request was applied (group.Events)
//	group      localReplica  a follower needs a snapshot; the leader contradicts this replica
//	replica    localReplica  what a follower may serve (closedState)
//	replica    Store         requests that change the range itself (replica.Admin)
//
// # Which replicas exist
//
// The log engine's local records decide (SAFETY S16): one record per replica, and a
// tombstone per range that says below which ID no replica may be made here (S18). State
// without a record is left over from a crash, and no replica begins from it. A replica is removed in
// three synced steps: record marked and tombstone set; state cleared and flushed; log and
// record deleted. A split's right side is in the left side's state until it has a record.
//
// # Split
//
// Under an exclusive latch over the whole range, one command in the left range's log makes
// both sides on every replica (S20, package group). The store then flushes the state engine,
// records the right side, and starts it; the left leaseholder's node campaigns for it. The
// meta records follow: left, then right (S29). A lookup between the two still finds the left
// side for the right side's keys, and is sent on by RangeKeyMismatchError.
package store
