package rpc

import (
	"testing"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	wiretest.Check(wiretest.Open(t), "hello", func(h *hello) []byte { return appendHello(nil, h) }, decodeHello, wiretest.Samples[hello](nil)...)
}
