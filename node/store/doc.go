// Package store holds all replicas of a node: it opens the engines, runs a raft group and a
// replica.Replica for every range, routes requests to them, and does the work on ranges that
// nobody asks for: splits by size, log truncation, repair. It schedules garbage collection
// (package gc), publishes closed timestamps (package closedts), and moves replicas and leases as
// package rebalance plans it.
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
