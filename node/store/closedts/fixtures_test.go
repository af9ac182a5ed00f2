package closedts

import (
	"testing"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	target := hlc.Timestamp{WallNanos: 1 << 60, Logical: 2}
	list := []Entry{{Range: 3}, {Range: 4}}
	list[0].Index, list[0].Timestamp = 5, target
	list[1].Index, list[1].Timestamp = 6, hlc.Timestamp{WallNanos: target.WallNanos - 7, Logical: 8}
	wiretest.Check(wiretest.Open(t), "message", func(list *[]Entry) []byte { return encode(target, *list) }, Decode, list)
}
