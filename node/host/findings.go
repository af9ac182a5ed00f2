package host

import (
	"context"
	"errors"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/store/rebalance"
	"github.com/atolldb/atoll/node/wire"
)

const (
	maxFindings = 1000
	maxReason   = 1000 // bytes
)

// ErrCorruptFindings marks bytes that are no findings.
var ErrCorruptFindings = errors.New("host: corrupt encoding of findings")

var findingsFormat = listFormat[rebalance.Finding]{wire.Format{Version: 1, Corrupt: ErrCorruptFindings}, maxFindings, findingFields}

func findingFields(f *rebalance.Finding, c *wire.Codec) {
	wire.Int(c, 1, &f.Range)
	wire.Time(c, 2, &f.Since)
	wire.Bool(c, 3, &f.Stuck)
	wire.Clipped(c, 4, &f.Reason, maxReason)
	if f.Range <= 0 || len(f.Reason) > maxReason {
		c.Failf("range %d, a reason of %d bytes (at most %d)", f.Range, len(f.Reason), maxReason)
	}
}

func encodeFindings(all []rebalance.Finding) []byte        { return findingsFormat.encode(all) }
func decodeFindings(b []byte) ([]rebalance.Finding, error) { return findingsFormat.decode(b) }

// listFormat describes a message that is one list. The sender cuts it at limit elements.
type listFormat[T any] struct {
	format wire.Format
	limit  int
	elem   func(*T, *wire.Codec)
}

func (f listFormat[T]) fields(list *[]T) func(*wire.Codec) {
	return func(c *wire.Codec) { wire.List(c, 1, list, f.limit, f.elem) }
}

func (f listFormat[T]) encode(list []T) []byte {
	list = list[:min(len(list), f.limit)]
	return f.format.Encode(f.fields(&list))
}

func (f listFormat[T]) decode(b []byte) (list []T, err error) {
	err = f.format.Decode(b, f.fields(&list))
	return list, err
}

func (n *Node) onFindings(context.Context, keys.NodeID, []byte) ([]byte, error) {
	return encodeFindings(n.Store.Findings()), nil
}

// Findings asks every live node what is not as it should be with the ranges that it leads. One that
// does not answer in time, or has not learned to, is missing.
func (n *Node) Findings(ctx context.Context) map[keys.NodeID][]rebalance.Finding {
	return askLists(ctx, n, rpc.MethodFindings, n.Store.Findings(), decodeFindings)
}

// askLists asks every live node for a list and adds this node's own.
func askLists[T any](ctx context.Context, n *Node, m rpc.Method, own []T, decode func([]byte) ([]T, error)) map[keys.NodeID][]T {
	out := map[keys.NodeID][]T{n.Identity.Node: own}
	n.Ask(ctx, rpc.Control, m, func(id keys.NodeID, answer []byte) {
		if all, err := decode(answer); err == nil {
			out[id] = all
		}
	})
	return out
}
