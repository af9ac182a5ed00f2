package store

import (
	"testing"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	// parts holds what the store's small messages are made of.
	type parts struct {
		id                keys.RangeID
		replica           keys.ReplicaID
		desc              *kv.RangeDescriptor
		freeze            *raftcmd.FreezeTrigger
		dropped, all, two uint64
	}
	wiretest.Check(f, "replica", func(p *parts) []byte { return encodeReplicaMsg(p.replica, p.desc) }, func(b []byte) (p parts, err error) {
		p.replica, p.desc, err = decodeReplicaMsg(b)
		return p, err
	}, parts{replica: 3, desc: &kv.RangeDescriptor{RangeID: 7, Start: keys.Key("a"), End: keys.Key("z")}})
	wiretest.Check(f, "frozen", func(p *parts) []byte { return encodeFrozenMsg(p.id, p.replica, p.freeze) }, func(b []byte) (p parts, err error) {
		p.id, p.replica, p.freeze, err = decodeFrozenMsg(b)
		return p, err
	}, parts{id: 7, replica: 3, freeze: &wiretest.Samples[raftcmd.FreezeTrigger](nil)[0]})
	wiretest.Check(f, "tail", func(p *parts) []byte { return encodeTail(p.id, p.replica, p.dropped) }, func(b []byte) (p parts, err error) {
		p.id, p.replica, p.dropped, err = decodeTail(b)
		return p, err
	}, parts{id: 7, replica: 3, dropped: 99})
	wiretest.Check(f, "copies", func(p *parts) []byte { return encodeCopies(p.all, p.two) }, func(b []byte) (p parts, err error) {
		p.all, p.two, err = decodeCopies(b)
		return p, err
	}, parts{all: 5, two: 9})
	wiretest.Check(f, "lowest", func(id *keys.ReplicaID) []byte { return encodeLowest(*id) }, decodeLowest, 9)
	wiretest.Check(f, "applied", func(of *[2]appliedUpTo) []byte { return encodeAppliedMsg(*of) }, decodeAppliedMsg, [2]appliedUpTo{{2, 70}, {3, 80}})
}
