package rpc

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
)

// A node that comes back with an older boot counter is told so at its first message, as over TCP, and its
// messages reach nobody.
func TestMemNetRefusesOldBoots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewMemNet(1)
		defer n.Close()
		start := func(id keys.NodeID, boot uint64, boots BootRegistry) (*MemNode, *error) {
			e, refused := n.Listen(MemAddr(id)), new(error)
			e.CheckBoots(boots, func(err error) { *refused = err })
			e.Handle(MethodNodeStatus, func(context.Context, keys.NodeID, []byte) ([]byte, error) { return []byte("here"), nil })
			e.SetIdentity(Identity{Node: id, Boot: boot})
			return e, refused
		}
		_, _ = start(1, 1, &memBoots{})
		for _, c := range []struct {
			boot uint64
			ok   bool
		}{{2, true}, {3, true}, {3, false}, {1, false}, {4, true}} {
			two, refused := start(2, c.boot, &memBoots{})
			_, err := two.Call(t.Context(), 1, Data, MethodNodeStatus, nil)
			if c.ok {
				require.NoError(t, err)
				require.NoError(t, *refused)
			} else {
				require.ErrorIs(t, err, errStaleBoot)
				require.ErrorIs(t, *refused, errStaleBoot)
			}
			require.NoError(t, two.Close())
		}
	})
}
