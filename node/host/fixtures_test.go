package host

import (
	"testing"
	"time"

	"github.com/atolldb/atoll/node/store"
	"github.com/atolldb/atoll/node/store/rebalance"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "Status", (*Status).encode, decodeStatus, wiretest.Samples[Status](nil)[0], Status{Started: time.Unix(1, 0), DiskFree: -1})
	wiretest.Check(f, "findings", func(all *[]rebalance.Finding) []byte { return encodeFindings(*all) }, decodeFindings,
		wiretest.Samples[[]rebalance.Finding](nil)...)
	wiretest.Check(f, "copies", func(all *[]store.Copy) []byte { return encodeCopies(*all) }, decodeCopies,
		wiretest.Samples[[]store.Copy](nil)...)
}
