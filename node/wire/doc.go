// Package wire is the codec of messages between nodes and of records on disks. It writes numbered fields
// in protobuf's wire format, without schema files, generated code or reflection.
//
// A type declares each field once, in a function that serves both directions:
//
//	func (m *InFlightWrite) fields(c *wire.Codec) {
//		wire.Bytes(c, 1, &m.Key)
//		wire.Int(c, 2, &m.Seq)
//	}
//
// [Encode] and [Decode] call that function exactly once. The rules:
//
//   - Fields are written in the order of their declarations, and read in any order.
//   - A field that is zero or empty is not written. A missing field leaves its variable as it is.
//   - A reader skips the numbers that it does not declare, so a later version may add fields.
//   - Numbers run from 1 to 63. Never reuse one. Declaring one twice panics in both directions.
//   - A field of another wire type, or a number that does not fit its variable, is an error.
//   - A declaration reports whether it has read its field. Checks follow it, and call [Codec.Failf].
//   - While it encodes, the function must not write to its value: other goroutines may read it.
//
// # Formats without field numbers
//
// These are written by hand on purpose:
//
//   - Keys (packages keys, encoding and storage, and index keys in sql/rowenc) must sort as bytes.
//   - Row values (sql/rowenc) take their layout from the table, and scans skip over their columns.
//   - MVCC values and intents (mvcc), and entries of the Raft log (storage), are read on every access.
//     A fixed header lets the reader slice them without parsing.
//   - Frames (rpc) have a fixed header, because the reader needs the length before the payload.
//   - Long lists of small items leave out the tags to save space: closed timestamps, the locks of a
//     lock table, the pairs of a snapshot, and command IDs with their outcomes.
//   - Pushed-down programs (sql/exec/pushdown) are trees of operations, not records.
//
// A replica's applied state, the counters of package cluster, the store's small messages and the first
// format of its status are a version byte and values at fixed positions. Old nodes and stores have these
// bytes, so they stay. Use this package for anything new. Placement policies and recovery files are JSON,
// for people to read.
package wire
