package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	// A lock table with one life and no locks. Package concurrency has the fixtures of tables.
	table := []byte{0x0a, 4, 0x0a, 0, 0x10, 7}
	wiretest.Check(wiretest.Open(t), "leftover", func(l *leftover) []byte {
		sent := *l
		var err error
		sent.locks, err = concurrency.DecodeLockTable(l.encoded, concurrency.LockLimits{}, time.Now)
		require.NoError(t, err)
		b, ok := sent.encode(keys.MinKey, 1<<20)
		require.True(t, ok)
		return b
	}, wiretest.Deref(decodeLeftover),
		leftover{term: 2, generation: 3, encoded: table, lockAfter: 4, ended: hlc.Timestamp{WallNanos: 5, Logical: 6}})
}
