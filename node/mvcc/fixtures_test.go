package mvcc

import (
	"testing"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	in := intent{txn: wiretest.Samples[kv.TxnMeta](nil)[0], tombstone: true, storedLen: 1,
		history: []write{{seq: 1, value: []byte("x")}, {seq: 4, tombstone: true}}}
	wiretest.Check(wiretest.Open(t), "intent", func(in *intent) []byte { return appendIntent(nil, in) }, func(b []byte) (in intent, err error) {
		err = decodeIntent(b, &in)
		return in, err
	}, in, intent{txn: in.txn, storedLen: 9})
}
