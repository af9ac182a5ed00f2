// Package rpc moves messages between nodes. It knows nothing of ranges or raft.
//
// A Network offers calls and notifications in three classes (Control, Data, Bulk), so that a large
// snapshot never delays a heartbeat. ListenTCP returns the real one. MemNet is the one for simulations
// on virtual time (testing/synctest). methods.go numbers the methods of all layers above.
//
// Nodes are named by keys.NodeID. An injected Resolve turns an ID into host:port (SAFETY S29).
package rpc
