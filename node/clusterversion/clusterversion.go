// Package clusterversion lists the cluster versions, and says which of them this binary reads.
//
// A cluster version names a set of formats: records, messages and descriptors. A node writes a
// format only while its version is active. A version becomes active once no node can run a binary
// that does not read it (SAFETY S30). Package cluster raises the active version.
// CONTRIBUTING.md says how to add one.
package clusterversion

import (
	"errors"
	"fmt"
)

// Version is a cluster version. Stores keep these numbers: never change or reuse one.
type Version uint32

const (
	// Baseline is what binaries from before cluster versions read and write.
	Baseline Version = 1
	// NumberedStatus gives numbered fields to the status that stores exchange (rpc.MethodStatus).
	NumberedStatus Version = 2
	// SQLObjects adds foreign keys, more kinds of indexes, types, functions, views and other SQL objects to
	// the catalog. See catalog.NeedsVersion.
	SQLObjects Version = 3
)

// The oldest and the newest version that this binary reads.
const (
	Oldest = Baseline
	Latest = SQLObjects
)

// Range is the versions that a binary reads, Min and Max included.
type Range struct{ Min, Max Version }

// Binary returns the range of this binary.
func Binary() Range { return Range{Oldest, Latest} }

// ErrOutside marks a version that a binary does not read.
var ErrOutside = errors.New("this binary does not read the cluster's version")

// Contains reports whether v is in the range.
func (r Range) Contains(v Version) bool { return r.Min <= v && v <= r.Max }

// Check returns an error that wraps ErrOutside and names the next step, unless v is in the range.
func (r Range) Check(v Version) error {
	switch {
	case v > r.Max:
		return fmt.Errorf("%w: the cluster needs version %d, and the binary reads %s; start a newer binary", ErrOutside, v, r)
	case v < r.Min:
		return fmt.Errorf("%w: the cluster has version %d, and the binary reads %s; run an earlier release until every node has version %d in atoll.node_versions",
			ErrOutside, v, r, r.Min)
	}
	return nil
}

// String returns the range in words.
func (r Range) String() string {
	if r.Min == r.Max {
		return fmt.Sprintf("only version %d", r.Min)
	}
	return fmt.Sprintf("versions %d to %d", r.Min, r.Max)
}
