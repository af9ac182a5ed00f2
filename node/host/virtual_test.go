package host

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/txn"
)

const maxOffset = 250 * time.Millisecond

// skewedTime is virtual time with a wall clock that is ahead.
type skewedTime struct {
	hlc.TimeSource
	ahead time.Duration
}

func (s skewedTime) Read() hlc.Reading {
	r := s.TimeSource.Read()
	r.Wall += int64(s.ahead)
	return r
}

// startVirtual bootstraps a cluster inside a synctest bubble, with one node for each clock offset.
// Messages take no time, and leases stay where they are.
func startVirtual(t *testing.T, tune func(*Config), offsets ...time.Duration) ([]*Node, *rpc.MemNet) {
	net := rpc.NewMemNet(1)
	nodes, errs := make([]*Node, len(offsets)), make([]error, len(offsets))
	var addrs []string
	for i := range offsets {
		addrs = append(addrs, fmt.Sprintf("node-%d", i+1))
	}
	var opening sync.WaitGroup
	for i, ahead := range offsets {
		endpoint := net.Listen(addrs[i])
		cfg := Config{
			Dir: "/store", FS: storage.MemFS(), Small: true, Join: addrs, AwaitRules: true,
			Self:    cluster.NodeInfo{Addr: addrs[i], Zone: addrs[i]},
			Clock:   hlc.NewClock(func() time.Time { return time.Now().Add(ahead) }, maxOffset),
			Time:    skewedTime{hlc.GoTime(), ahead},
			Listen:  func(func(keys.NodeID) (string, bool), rpc.BootRegistry) (Network, error) { return endpoint, nil },
			OnFatal: func(err error) { t.Errorf("%s: %v", addrs[i], err) },
		}
		tune(&cfg)
		opening.Go(func() { nodes[i], errs[i] = Open(t.Context(), cfg) })
	}
	t.Cleanup(func() {
		opening.Wait()
		for _, n := range nodes {
			if n != nil {
				n.Crash()
			}
		}
		net.Close()
		time.Sleep(2 * time.Minute) // background lookups end at their own time limits
	})
	client := net.Listen("client")
	await(t, func() bool {
		_, err := cluster.Init(t.Context(), client, "virtual", addrs, "")
		return err == nil
	})
	opening.Wait()
	for i, n := range nodes {
		require.NoError(t, errs[i])
		await(t, func() bool { return n.Ready(t.Context()) == nil })
		for _, other := range n.Directory.Nodes() {
			await(t, func() bool { return n.Agent.Live(other) })
		}
	}
	return nodes, net
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 10*time.Millisecond)
}

func send(t *testing.T, n *Node, req kv.Request) error {
	_, err := n.Sender.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{req}})
	return err
}

func write(t *testing.T, n *Node, key keys.Key, value string) {
	t.Helper()
	require.NoError(t, n.DB.Run(t.Context(), txn.Options{}, func(ctx context.Context, tx *txn.Txn) error {
		return tx.Put(ctx, key, []byte(value), kv.Condition{})
	}))
}
