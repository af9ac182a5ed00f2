package events

import (
	"testing"
	"time"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	wiretest.Check(wiretest.Open(t), "Event", (*Event).Encode, func(b []byte) (Event, error) { return Decode(keyOf(3, 4), b) },
		wiretest.Samples(func(e *Event) { e.Node, e.At = 3, time.Unix(0, 4) })...)
}
