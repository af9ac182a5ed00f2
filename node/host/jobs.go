package host

import (
	"context"
	"errors"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/store"
	"github.com/atolldb/atoll/node/wire"
)

const maxCopies = 1000

// ErrCorruptCopies marks bytes that are no copies.
var ErrCorruptCopies = errors.New("host: corrupt encoding of copies")

var copiesFormat = listFormat[store.Copy]{wire.Format{Version: 1, Corrupt: ErrCorruptCopies}, maxCopies, copyFields}

func copyFields(m *store.Copy, c *wire.Codec) {
	wire.Int(c, 1, &m.Range)
	wire.Int(c, 2, &m.To)
	wire.Time(c, 3, &m.Since)
	wire.Int(c, 4, &m.Sent)
	wire.Int(c, 5, &m.Total)
	if m.Range <= 0 || m.To <= 0 || m.Sent < 0 || m.Total < m.Sent {
		c.Failf("range %d to node %d, %d of %d bytes", m.Range, m.To, m.Sent, m.Total)
	}
}

func encodeCopies(all []store.Copy) []byte        { return copiesFormat.encode(all) }
func decodeCopies(b []byte) ([]store.Copy, error) { return copiesFormat.decode(b) }

func (n *Node) onJobs(context.Context, keys.NodeID, []byte) ([]byte, error) {
	return encodeCopies(n.Store.Copies()), nil
}

// Copies asks every live node for the copies that it is sending. One that does not answer in time, or
// has not learned to, is missing.
func (n *Node) Copies(ctx context.Context) map[keys.NodeID][]store.Copy {
	return askLists(ctx, n, rpc.MethodJobs, n.Store.Copies(), decodeCopies)
}
