// Package raftnet carries every range's raft group over the network of package rpc.
//
// Router, RangeTransport and Takeover are hashicorp/raft's transport for many ranges. They add the
// guards that turn support between nodes (package liveness) into leader leases. The rules are
// SAFETY S2 to S5 in docs/safety.md; transport.go states the argument.
//
// # Rules
//
// Leases stand on stock hashicorp/raft. This is the only list of these rules. Comments cite
// them by number: "rule 3" here, "raftnet rule 3" elsewhere. A number never changes its meaning.
//
// D is how long one node's support for another lasts; B supports A.
//
//  1. Support. B promises A until D after B received A's heartbeat. A counts it from when it sent that, less a
//     margin for clock rates. The largest D ever promised is synced before it is first used.
//  2. Epoch. Each lapse of B's support raises its epoch, which is never reused, not even after a restart.
//  3. Fortify. When B receives entries of term T from A, before raft sees them: if B supports A, no vote of the
//     range is in flight and T is not below the recorded term, B records (A, T, epoch) and says so in its answer.
//     It takes that back if raft's term turns out higher.
//  4. Lease. A leads, an entry of its term is committed and applied, and a majority of the voters has fortified
//     it for this term, in epochs whose support still holds. Reads are evaluated first and check the lease then.
//  5. Guard. Votes and pre-votes, in and out, are refused while a node supports another leader than the candidate
//     that it has fortified, in the epoch in which it did. Outgoing too: a candidate's own vote passes no transport.
//  6. Campaign. A node stands for election only if its own guard allows it, as a voter, and once a quorum of voters
//     supports the leader no more.
//  7. Restart. After a restart a node neither votes nor asks for votes for the largest D ever promised, plus a margin.
//  8. Transfer. The old leader gives its lease up for good, then asks the target to stand for election with a
//     token that lets exactly that vote pass the guards. If raft does not end the transfer in time, it refuses
//     writes: the old leader has itself elected again.
//  9. Stall. A node whose own ticker was late prolongs its promises: heartbeats may lie unread.
//  10. Takeover. One preferred node stands for election, the next one later. A voter whose log is longer than the
//     candidate's stands itself. Elections that take long hold up no other range's.
//  11. Unstick. A stuck candidate waits for raft's whole election timeout. A vote request as if from a fellow voter,
//     which raft must refuse, makes it a follower that can campaign again. While votes may still come it is left alone.
//  12. Commit nudge. A range that falls silent sends its commit index once more, with the entry before it.
//  13. Later term. A later term in any answer ends the lease; the leader has itself elected again, unless it had given
//     the lease up: then that is the target's term.
//  14. Ready. A leader serves once an entry of its term is committed and every command before it is applied.
//  15. Membership. It changes one replica at a time; quorums are those of the latest configuration. Replica IDs are
//     never reused.
//  16. Recovery. Recovery without a quorum breaks all promises: a generation in each message keeps old replicas out.
//  17. Blocking. Blocking calls to a peer end with the leadership, the peer's removal or the shutdown.
//
// Raft server IDs are "n<node>/<replica>", never network addresses (SAFETY S29). See ServerID.
package raftnet
