package notify

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

// A session that takes nothing is ended. It costs the others no message, and its memory is free again.
func TestFullQueueEndsItsSession(t *testing.T) {
	h := NewHub(Config{})
	defer h.Close()
	var ended *pgerror.Error
	slow, fast := h.NewListener(1, func() {}, func(e *pgerror.Error) { ended = e }), h.NewListener(1, func() {}, nil)
	h.channels[channel{1, "c"}] = map[*Listener]struct{}{slow: {}, fast: {}}
	slow.names, fast.names = []string{"c"}, []string{"c"}
	m := Message{"c", strings.Repeat("x", 7999)}
	for range maxQueued/m.Size() + 1 {
		require.Nil(t, ended)
		h.deliver(&entry{Database: 1, Messages: []Message{m}})
		_, ok := fast.Take()
		require.True(t, ok)
	}
	require.Equal(t, "57P01", ended.Code)
	require.Empty(t, slow.Channels())
	require.Zero(t, h.Usage())
}

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "head", (*head).encode, decodeHead, wiretest.Samples[head](nil)...)
	wiretest.Check(f, "entry", (*entry).encode, decodeEntry, wiretest.Samples[entry](nil)...)
}

func FuzzDecode(f *testing.F) {
	f.Add((&entry{Number: 1, Messages: []Message{{"c", "p"}}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeHead(b)
		if e, err := decodeEntry(b); err == nil {
			again, err := decodeEntry(e.encode())
			require.NoError(t, err)
			require.Equal(t, e, again)
		}
	})
}
