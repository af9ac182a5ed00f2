package storage

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	wiretest.Check(wiretest.Open(t), "entry", func(e *raft.Log) []byte { return appendEntry(nil, e) }, func(b []byte) (e raft.Log, err error) {
		err = decodeEntry(b, &e)
		return e, err
	}, wiretest.Samples(func(e *raft.Log) { e.Index = 0 })...) // the index is in the key
}
