package store

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/recovery"
	"github.com/atolldb/atoll/node/storage"
)

// recoveryPlan makes a plan from what a node knows, all others being lost.
func (n *testNode) recoveryPlan() (*recovery.Plan, error) {
	v := recovery.Inventory{Version: recovery.InventoryVersion, ClusterID: "test", Node: n.id, Boot: 1}
	for _, d := range n.dir.All() {
		v.Nodes = append(v.Nodes, recovery.Node{ID: d.ID, Version: d.Version, Addr: d.Addr, Zone: d.Zone, State: d.State.String(), Lost: d.Lost})
		if d.ID != n.id && n.agent.Live(d.ID) {
			v.Live = append(v.Live, d.ID)
		}
	}
	var err error
	if v.Replicas, err = n.store.Replicas(); err != nil {
		return nil, err
	}
	if v.Spent, err = n.store.Spent(); err != nil {
		return nil, err
	}
	return recovery.Make(recovery.Input{Inventories: []recovery.Inventory{v}, Now: time.Now()})
}

// stage makes a plan and has the node accept it and give the others up.
func (c *testCluster) stage(n *testNode) *recovery.Plan {
	c.t.Helper()
	var p *recovery.Plan
	var err error
	c.eventually(time.Minute, func() bool {
		if p, err = n.recoveryPlan(); err == nil {
			err = n.store.StagePlan(p)
		}
		return err == nil
	})
	for _, l := range p.Lost {
		require.NoError(c.t, n.dir.GiveUp(l.Node, l.Version))
	}
	return p
}

func floors(p *recovery.Plan) []Counter {
	return []Counter{{Key: cluster.RangeIDKey, Floor: p.RangeIDFloor}, {Key: cluster.NodeIDKey, Floor: p.NodeIDFloor}, {Key: keys.System("test/absent"), Leap: 7}}
}

func (n *testNode) recoverAll(p *recovery.Plan) error {
	ctx, cancel := context.WithTimeout(n.c.t.Context(), time.Minute)
	defer cancel()
	for i := range p.Ranges {
		if err := n.store.RecoverRange(ctx, p, p.Ranges[i].ID, floors(p)); err != nil {
			return err
		}
	}
	for i := range p.Ranges {
		if err := n.store.SettleMeta(ctx, p.Ranges[i].ID); err != nil {
			return err
		}
	}
	return nil
}

// A power cut between the rewritten state and the record of the new replica: the range serves nothing,
// and the same plan finishes it. S16, S18.
func TestRecoveryGoesOnAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		n := c.nodes[0]
		for i := range 30 {
			require.NoError(t, c.leaseholder(2).put(t.Context(), tkey(i), fmt.Sprint(i)))
		}
		c.eventually(time.Minute, func() bool {
			return n.store.get(2).group.Load().AppliedIndex() == c.leaseholder(2).store.get(2).group.Load().AppliedIndex()
		})
		c.nodes[1].kill()
		c.nodes[2].kill()
		p := c.stage(n)
		o, ok := p.Find(2)
		require.True(t, ok)

		n.store.get(2).close()
		_, err := n.store.goAlone(p, o, false, floors(p))
		require.NoError(t, err)
		n.kill()
		n.restart()
		half, err := n.store.rewritten(o)
		require.NoError(t, err)
		require.True(t, half)
		require.Equal(t, keys.ReplicaID(1), n.store.get(2).id)
		time.Sleep(20 * time.Second) // virtual: it would have stood for election by now
		_, leads := n.store.get(2).leads()
		require.False(t, leads, "the old replica is no voter of its own configuration")

		require.NoError(t, n.store.StagePlan(p))
		require.NoError(t, n.recoverAll(p))
		require.NoError(t, n.recoverAll(p), "once more does no harm")
		logs, err := n.engines.Log.ListRaftLogs()
		require.NoError(t, err)
		require.NotContains(t, logs, storage.ReplicaLog{Range: 2, Replica: 1})
		for i := range 30 {
			v, err := n.get(t.Context(), tkey(i))
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(i), v)
		}
		id, err := n.store.increment(t.Context(), cluster.RangeIDKey)
		require.NoError(t, err)
		require.Greater(t, id, p.RangeIDFloor, "S18: IDs of the lost nodes' last moments are not given out")
		id, err = n.store.increment(t.Context(), keys.System("test/absent"))
		require.NoError(t, err)
		require.EqualValues(t, 8, id)

		// S29: a split that only the lost nodes had made is in meta, and nothing is left of it.
		gone := n.store.get(2).desc().Clone()
		gone.RangeID, gone.End = 99, tkey(10)
		_, err = n.sender.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{&kv.PutRequest{Key: keys.Meta(gone.End), Value: kv.EncodeRangeDescriptor(nil, &gone)}}})
		require.NoError(t, err)
		time.Sleep(time.Second) // virtual: the write may be ahead of the clock
		d, err := n.store.lookup(t.Context(), tkey(5))
		require.NoError(t, err)
		require.Equal(t, keys.RangeID(99), d.RangeID)
		require.NoError(t, n.store.SettleMeta(t.Context(), 2))
		d, err = n.store.lookup(t.Context(), tkey(5))
		require.NoError(t, err)
		require.Equal(t, keys.RangeID(2), d.RangeID)
		require.NoError(t, n.store.SettleMeta(t.Context(), 1))
		d, err = n.store.lookup(t.Context(), keys.MetaMin)
		require.NoError(t, err)
		require.Equal(t, keys.MetaRangeID, d.RangeID)

		n.kill()
		n.restart()
		v, err := n.get(t.Context(), tkey(7))
		require.NoError(t, err)
		require.Equal(t, "7", v)
		c.close()
	})
}

// Entries of which nobody knows whether they were committed count as committed: a split among them makes
// a right side, which has lost its quorum as well, and a second plan recovers it. S20.
func TestRecoveryTakesASplitInDoubt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		n := c.leaseholder(2)
		for i := range 30 {
			require.NoError(t, n.put(t.Context(), tkey(i), fmt.Sprint(i)))
		}
		if m := c.leaseholder(1); m != n { // the split asks for an ID first
			require.NoError(t, m.store.get(1).trans.Transfer(t.Context(), raftnet.ServerID(n.id, n.store.get(1).id), "the test wants it"))
		}
		c.leaseholder(1)
		r := n.store.get(2)
		for _, o := range c.nodes {
			if o != n {
				c.net.Cut(n.id, o.id)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, _, err := n.store.split(ctx, r, r.replica.Load(), tkey(15), 77, true)
		cancel()
		require.Error(t, err, "nobody else has it")
		for _, o := range c.nodes {
			if o != n {
				o.kill()
			}
		}
		p := c.stage(n)
		o, ok := p.Find(2)
		require.True(t, ok)
		require.Positive(t, o.InDoubt())
		require.NoError(t, n.recoverAll(p))
		require.Equal(t, tkey(15), n.store.get(2).desc().End)
		v, err := n.get(t.Context(), tkey(14))
		require.NoError(t, err)
		require.Equal(t, "14", v)

		p = c.stage(n)
		require.Len(t, p.Ranges, 1)
		require.Equal(t, keys.RangeID(77), p.Ranges[0].ID)
		require.NoError(t, n.recoverAll(p))
		for i := range 30 {
			v, err := n.get(t.Context(), tkey(i))
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(i), v)
			require.NoError(t, n.put(t.Context(), tkey(i), "new"))
		}
		c.close()
	})
}

// The log of the chosen replica has a merge that it has not applied. If another one has, the plan drops the right
// side's replicas, and the merge is made; if nobody has, both ranges are recovered by themselves. S20.
func TestRecoveryTakesAMergeInDoubt(t *testing.T) {
	t.Parallel()
	for _, applied := range []bool{true, false} {
		t.Run(fmt.Sprintf("applied elsewhere=%t", applied), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, nil, "a", "b", "c")
				for i := range 10 {
					require.NoError(t, c.nodes[0].put(t.Context(), tkey(i), fmt.Sprint(i)))
				}
				require.NoError(t, c.nodes[0].splitAt(t.Context(), tkey(5)))
				c.whole(3)
				m := c.begin(2)
				n, right := c.leaseholder(2), m.r.RangeID
				for _, o := range c.nodes {
					if o != n {
						c.net.Cut(n.id, o.id)
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, err := m.propose(ctx)
				cancel()
				require.Error(t, err, "nobody else has it")
				for _, o := range c.nodes {
					if o != n {
						o.kill()
					}
				}
				p := c.stage(n)
				o, ok := p.Find(2)
				require.True(t, ok)
				require.Positive(t, o.InDoubt())
				require.Equal(t, recovery.Key(tkey(5)), o.Span.End)
				if applied { // what a node that has applied it makes of the plan
					o.Span.End = recovery.Key(m.r.End)
					p.Ranges = slices.DeleteFunc(p.Ranges, func(r recovery.Range) bool { return r.ID == right })
				}
				require.NoError(t, n.recoverAll(p))
				check := func() {
					t.Helper()
					for i := range 10 {
						v, err := n.get(t.Context(), tkey(i))
						require.NoError(t, err)
						require.Equal(t, fmt.Sprint(i), v)
					}
				}
				if applied {
					c.eventually(time.Minute, func() bool { return n.store.get(right) == nil })
					require.Equal(t, m.r.End, n.store.get(2).desc().End)
				}
				check()
				require.NoError(t, n.put(t.Context(), tkey(7), "7"))
				n.kill()
				n.restart()
				check()
				c.whole(map[bool]int{true: 2, false: 3}[applied])
				c.close()
			})
		})
	}
}

// Behind a merge, writes to the keys that it took in are acknowledged in the left side's log. A power failure may
// leave both there, not applied. Then the merge is certain: the plan takes the right side in. S16, S20.
func TestRecoveryKeepsWritesBehindAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		for i := range 10 {
			require.NoError(t, c.nodes[0].put(t.Context(), tkey(i), fmt.Sprint(i)))
		}
		require.NoError(t, c.nodes[0].splitAt(t.Context(), tkey(5)))
		c.whole(3)
		m := c.begin(2)
		n, right := c.leaseholder(2), m.r.RangeID
		n.stateDisk.SetStall(storage.Stuck) // nothing that is applied from here on is durable
		_, err := m.propose(t.Context())
		require.NoError(t, err)
		require.NoError(t, n.put(t.Context(), tkey(7), "acknowledged"))
		for _, o := range c.nodes {
			o.kill()
		}
		n.restart()
		require.Equal(t, tkey(5), n.store.get(2).desc().End, "the merge is in the log only")

		p := c.stage(n)
		o, ok := p.Find(2)
		require.True(t, ok)
		require.Equal(t, recovery.Key(m.r.End), o.Span.End)
		_, ok = p.Find(right)
		require.False(t, ok, "it is not recovered by itself")
		require.NoError(t, n.recoverAll(p))
		for i := range 10 {
			want := fmt.Sprint(i)
			if i == 7 {
				want = "acknowledged"
			}
			v, err := n.get(t.Context(), tkey(i))
			require.NoError(t, err)
			require.Equal(t, want, v)
		}
		c.whole(2)
		c.close()
	})
}

// A log that ends before a merge which another replica has applied can't stand for it. S20.
func TestRecoveryNeedsTheMerge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		require.NoError(t, c.nodes[0].splitAt(t.Context(), tkey(5)))
		c.whole(3)
		n := c.nodes[0]
		c.nodes[1].kill()
		c.nodes[2].kill()
		p := c.stage(n)
		o, ok := p.Find(2)
		require.True(t, ok)
		o.Span.End = recovery.Key(keys.MaxKey)
		_, err := n.store.recoverLocked(p, o, nil)
		require.ErrorContains(t, err, "another replica has applied a merge")
		require.Equal(t, tkey(5), n.store.get(2).desc().End, "it is as it was")
		c.close()
	})
}

// A range that was merged away on a node, and was recovered from a replica that knew nothing of that, may have
// replicas there again: under new IDs. S18.
func TestRecoveredRangeComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		require.NoError(t, c.nodes[0].splitAt(t.Context(), tkey(5)))
		c.whole(3)
		l := c.leaseholder(2).store
		n := c.nodes[0]
		if n.store == l {
			n = c.nodes[1]
		}
		d := l.startingAt(tkey(5)).desc().Clone()
		err := c.nodes[0].mergeAt(t.Context(), tkey(1))
		require.NoError(t, err)
		c.whole(2)
		s := n.store
		for lives, lowest := range map[bool]keys.ReplicaID{false: recovery.Never, true: 40} {
			require.ErrorContains(t, l.createReplica(t.Context(), n.id, 50, &d), "merged away")
			require.NoError(t, s.ForgetRange(d.RangeID, 40, lives))
			got, err := tombstone(s.log, d.RangeID)
			require.NoError(t, err)
			require.Equal(t, lowest, got)
			require.NoError(t, s.log.UpdateLocal(func(u *storage.LocalUpdate) error { return setTombstone(u, d.RangeID, recovery.Never) }))
		}
		c.close()
	})
}

// Replicas that are left behind when another one was chosen are removed for good, and make room. S18.
func TestForgottenReplicasDoNotComeBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		require.NoError(t, c.nodes[0].put(t.Context(), tkey(1), "x"))
		f := c.nodes[0]
		if f == c.leaseholder(2) {
			f = c.nodes[1]
		}
		old := f.store.get(2).id
		require.NoError(t, f.store.ForgetRange(2, 40, false))
		require.Nil(t, f.store.get(2))
		require.NoError(t, f.store.ForgetRange(2, 40, false), "once more does no harm")
		d := c.leaseholder(2).store.get(2).desc().Clone()
		err := c.leaseholder(2).store.createReplica(t.Context(), f.id, old, &d)
		var spent *spentError
		require.ErrorAs(t, err, &spent)
		require.Equal(t, keys.ReplicaID(40), spent.lowest)
		c.close()
	})
}
