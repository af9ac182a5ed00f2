package server

import (
	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/wire"
)

// maxWaits bounds the waiting transactions that one node tells of.
const maxWaits = 2000

// lockWaits lists the transactions that wait for rows on this node.
func lockWaits(n *host.Node) (out []catalog.LockWait) {
	for _, w := range n.Store.LockWaits(maxWaits) {
		if w.Txn == (kv.TxnID{}) {
			continue
		}
		table, _ := w.Key.Table()
		out = append(out, catalog.LockWait{Txn: w.Txn, Table: catalog.ID(table), Since: w.Since, BlockedBy: w.Blockers})
	}
	return out
}

func waitFields(w *catalog.LockWait, c *wire.Codec) {
	wire.Fixed(c.Always(), 1, w.Txn[:])
	wire.Int(c, 2, &w.Table)
	wire.Time(c, 3, &w.Since)
	wire.Repeated(c, 4, &w.BlockedBy, wire.NoLimit, func(c *wire.Codec, n wire.Number, id *kv.TxnID) bool {
		return wire.Fixed(c, n, id[:])
	})
}
