package store

import (
	"fmt"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A disk that runs full must never stop its node: a database that can't write its log can't even
// delete. So a part of every disk is kept in reserve (Config.ReserveBytes). What users add is refused
// while the reserve is touched. The system's own records and what removes data may use it; users'
// deletes only its larger part, since a delete takes space before it gives any.

// deletesKeep is the part of the reserve, one of so many, that users' deletes leave alone.
const deletesKeep = 4

// checkDisk switches the reserve on and off, here and as other nodes say of theirs.
func (s *Store) checkDisk() {
	short := false
	for _, n := range s.cfg.Directory.Nodes() {
		short = short || n != s.cfg.Node && s.cfg.Support.Live(n) && s.cfg.DiskFull(n)
	}
	s.othersFull.Store(short)
	free, err := s.state.FreeBytes()
	if err != nil {
		return
	}
	s.free.Store(free)
	full := s.full.Load()
	switch {
	case !full && free < s.cfg.ReserveBytes:
		s.full.Store(true)
		s.recordNode("node %d refuses writes and gives its leases away: its disk has %d bytes left, and %d are kept in reserve", s.cfg.Node, free, s.cfg.ReserveBytes)
		s.logger.Error("the disk is nearly full: new data is refused; drop or truncate tables, delete rows, or enlarge the volume",
			"free_bytes", free, "reserve_bytes", s.cfg.ReserveBytes)
	case full && free > s.cfg.ReserveBytes+s.cfg.ReserveBytes/8:
		s.full.Store(false)
		s.recordNode("node %d takes writes again: its disk has %d bytes left", s.cfg.Node, free)
		s.logger.Info("the disk has space again", "free_bytes", free)
	}
}

// DiskFull reports whether this node's disk is nearly full.
func (s *Store) DiskFull() bool { return s.full.Load() }

// SpaceShort reports whether any node's disk is nearly full: what was dropped is then removed at once.
func (s *Store) SpaceShort() bool { return s.full.Load() || s.othersFull.Load() }

// Problem says what an operator should do something about on this node; empty if there is nothing.
func (s *Store) Problem() string {
	if !s.full.Load() {
		return ""
	}
	return fmt.Sprintf("the disk is nearly full: %d MiB are left, and %d MiB are kept in reserve. New data is refused (53100) until tables are dropped or truncated, or the volume is enlarged",
		s.free.Load()>>20, s.cfg.ReserveBytes>>20)
}

// admit refuses batches that need disk space while it is short: on this node, or on so many others that
// a quorum of the range's voters would be left without any.
func (r *localReplica) admit(ba *kv.BatchRequest) error {
	s := r.s
	full := s.full.Load()
	if !full && !s.othersFull.Load() {
		return nil
	}
	out := &kv.DiskFullError{Node: s.cfg.Node, FreeBytes: s.free.Load(), MinBytes: s.cfg.ReserveBytes}
	if !full {
		node := r.quorumFull()
		if node == 0 {
			return nil
		}
		out = &kv.DiskFullError{Node: node}
	}
	deletes := !full || s.free.Load() >= s.cfg.ReserveBytes/deletesKeep
	for _, req := range ba.Requests {
		if !mayUseReserve(req, deletes) {
			return out
		}
	}
	return nil
}

// quorumFull returns a node whose disk is nearly full if that is so for too many of the range's voters.
func (r *localReplica) quorumFull() (full keys.NodeID) {
	d := r.desc()
	if d == nil {
		return 0
	}
	voters, space := 0, 0
	for _, rd := range d.Replicas {
		if !rd.Type.Votes() {
			continue
		}
		voters++
		if rd.Node != r.s.cfg.Node && r.s.cfg.DiskFull(rd.Node) {
			full = rd.Node
		} else {
			space++
		}
	}
	if space > voters/2 {
		return 0
	}
	return full
}

// mayUseReserve reports whether a request may be served while space is short.
func mayUseReserve(req kv.Request, deletes bool) bool {
	users := keys.UserTables()
	switch r := req.(type) {
	case *kv.PutRequest:
		return !users.Contains(r.Key) || r.Delete && deletes
	case *kv.IncrementRequest:
		return !users.Contains(r.Key)
	case *kv.DeleteRangeRequest:
		return deletes || !users.Contains(r.Span.Key)
	}
	return true
}
