package mvcc

import (
	"github.com/atolldb/atoll/node/keys"
)

// Stats counts what a span holds, or by how much a write changed that. Bytes are those of
// keys and values before compression, with 14 more to a version for its timestamp.
type Stats struct {
	Bytes    int64 // of versions and intent records
	Versions int64 // tombstones and provisional versions included
	Intents  int64
}

// Add adds d.
func (s *Stats) Add(d Stats) {
	s.Bytes += d.Bytes
	s.Versions += d.Versions
	s.Intents += d.Intents
}

const versionOverhead = 14

func (s *Stats) version(key keys.Key, stored int, sign int64) {
	if s != nil {
		s.Versions += sign
		s.Bytes += sign * int64(len(key)+stored+versionOverhead)
	}
}

func (s *Stats) record(key keys.Key, record int, sign int64) {
	if s != nil {
		s.Intents += sign
		s.Bytes += sign * int64(len(key)+record+1)
	}
}
