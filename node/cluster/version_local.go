package cluster

import (
	"context"
	"fmt"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
)

// A store keeps two cluster versions (SAFETY S30). The required version is in the log engine's
// format file: no binary that does not read it opens the store. The active version is a local
// record: the node may write its formats. The active version is never above the required one.

// codeOutside is the rpc.RemoteError code for a joining node that does not read the cluster's version.
const codeOutside uint32 = 1000

// LoadVersion reads the store's active version, for a binary that reads the given range. It returns
// clusterversion.ErrOutside if the binary must not run on this store. Call it before the node
// listens.
func (l *Local) LoadVersion(reads clusterversion.Range) error {
	l.reads = reads
	stored, err := l.getUint(versionKey)
	if err != nil {
		return err
	}
	plan, _, err := l.Plan()
	if err != nil {
		return err
	}
	_, member, err := l.Identity()
	if err != nil || plan == nil && !member { // an empty store gets its version with its plan or identity
		return err
	}
	l.active.Store(uint32(toVersion(stored)))
	if !member {
		return reads.Check(orBaseline(plan.ClusterVersion))
	}
	return reads.Check(l.Version())
}

// Version returns the active cluster version. This node may write its formats, and those of all
// earlier versions. It never falls, not even over a restart. Other nodes may learn of it earlier or
// later, so a node reads every format of its binary at all times.
func (l *Local) Version() clusterversion.Version {
	return orBaseline(clusterversion.Version(l.active.Load()))
}

// orBaseline gives a meaning to a version that is missing: its writer knew no cluster versions.
func orBaseline(v clusterversion.Version) clusterversion.Version {
	return max(v, clusterversion.Baseline)
}

// require makes the store refuse every binary that does not read v, durably.
func (l *Local) require(v clusterversion.Version) error {
	if err := l.reads.Check(v); err != nil {
		return err
	}
	return l.log.RequireVersion(v)
}

// activate makes v the active version, durably. REQUIRES: S30, v is above the active version and is
// active in the cluster. Calls do not overlap.
func (l *Local) activate(v clusterversion.Version) error {
	if err := l.require(v); err != nil {
		return err
	}
	if err := l.setUint(versionKey, uint64(v)); err != nil {
		return fmt.Errorf("cluster: storing cluster version %d: %w", v, err)
	}
	l.active.Store(uint32(v))
	return nil
}

// onVersion says which versions this node reads. If the request names a version, the store requires
// it before the node answers.
func (l *Local) onVersion(_ context.Context, _ keys.NodeID, payload []byte) ([]byte, error) {
	req, err := decodeVersions(payload)
	if err != nil {
		return nil, err
	}
	if req.Required != 0 {
		if err := l.require(req.Required); err != nil {
			return nil, err
		}
	}
	return versions{Reads: l.reads, Active: l.Version()}.encode(), nil
}

// admissible returns the versions that a joining node takes over. It fails if the node's binary does
// not read them.
func (s *Service) admissible(ctx context.Context, reads clusterversion.Range) (versions, error) {
	rec, _, err := readVersionRecord(ctx, s.sender, s.dir.local)
	if err != nil {
		return versions{}, err
	}
	// The record may have gone back in a recovery from a lost quorum. This store has not.
	v := versions{Active: rec.Active, Required: max(rec.Required, s.dir.local.log.RequiredVersion())}
	for _, need := range []clusterversion.Version{v.Required, v.Active} {
		if err := reads.Check(need); err != nil {
			return v, rpc.RemoteErrorf(codeOutside, "%v", err)
		}
	}
	return v, nil
}

// commonVersion returns the newest version that all nodes of a new cluster read.
func commonVersion(addrs []string, all []*status) (clusterversion.Version, error) {
	oldest := 0
	for i, s := range all {
		if s.Versions.reads().Max < all[oldest].Versions.reads().Max {
			oldest = i
		}
	}
	reads := all[oldest].Versions.reads()
	for i, s := range all {
		if !s.Versions.reads().Contains(reads.Max) {
			return 0, refuse("the node at %s reads %s of the cluster, and the node at %s reads %s; start them with the same release",
				addrs[oldest], reads, addrs[i], s.Versions.reads())
		}
	}
	return reads.Max, nil
}

// outsideError is another node's refusal to admit this one. It wraps clusterversion.ErrOutside.
type outsideError struct{ addr, why string }

func (e *outsideError) Error() string {
	return fmt.Sprintf("cluster: the node at %s does not admit this one: %s", e.addr, e.why)
}

func (e *outsideError) Unwrap() error { return clusterversion.ErrOutside }
