package raftnet_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/raftnet"
)

// A blackholed leader's ranges have a lease elsewhere well within a second, and the old
// leader's lease has ended before.
func TestFailoverAfterBlackhole(t *testing.T) {
	for i, ranges := range []int{1, 100, 20, 20} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 3, ranges)
			// Raft's own lease timeout is 5 s: before that, the one who was cut off leads still.
			cutOff := []time.Duration{5, 5, 4, 1}[i] * time.Second
			first := c.leased(5*time.Second, 0)
			c.moveAll(1)
			time.Sleep(10 * time.Second)
			for id := keys.RangeID(1); int(id) <= ranges; id++ {
				require.Equal(t, keys.NodeID(1), c.holder(id), "an idle lease stays")
			}
			c.net.Isolate(1)
			d := c.leased(3*time.Second, 1)
			t.Logf("%d ranges: first leases after %v, taken over after %v", ranges, first, d)
			require.Less(t, d, 800*time.Millisecond)
			time.Sleep(cutOff)
			c.net.HealAll()
			time.Sleep(5 * time.Second)
			c.leased(time.Second, 0)
			for id := keys.RangeID(1); int(id) <= ranges; id++ {
				require.NotEqual(t, keys.NodeID(1), c.holder(id), "a healed node disturbs nobody")
			}
			c.close()
		})
	}
}

// A witness (S22) takes nothing over while a node with data can, even where it would be first. Where its
// log is ahead it is elected, at once, has no lease, and hands on what it brought up to date.
func TestWitnessComesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 3, 20, func(c *cluster) { c.witness = 3 })
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		c.net.Isolate(1)
		require.Less(t, c.leased(3*time.Second, 1), 800*time.Millisecond)
		for id := keys.RangeID(1); int(id) <= c.ranges; id++ {
			require.Equal(t, keys.NodeID(2), c.holder(id))
		}
		c.net.HealAll()
		time.Sleep(5 * time.Second)

		c.net.Isolate(1)
		for _, r := range c.node(2).reps {
			require.NoError(t, r.r.Apply([]byte("x"), 0).Error())
		}
		c.net.HealNode(1)
		c.net.Isolate(2)
		start := time.Now()
		for _, r := range c.node(3).reps {
			for r.r.State() != raft.Leader {
				require.Less(t, time.Since(start), 2*time.Second)
				time.Sleep(time.Millisecond)
			}
		}
		t.Logf("elected for its log after %v", time.Since(start))
		for _, r := range c.node(3).reps {
			for r.appliedTerm() != r.r.CurrentTerm() {
				time.Sleep(time.Millisecond)
			}
			require.False(t, r.tr.Lease().Valid)
			require.NoError(t, r.tr.Transfer(t.Context(), raftnet.ServerID(1, 1), "a test"))
		}
		t.Logf("leases with the data after %v", c.leased(time.Second, 2))
		for _, r := range c.node(1).reps {
			require.Equal(t, []string{"x"}, r.fsm.applied())
		}
		c.close()
	})
}

// A node that only hears, or is only heard, loses its leases as well.
func TestOneWayCuts(t *testing.T) {
	for _, deaf := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 3, 5)
			c.leased(5*time.Second, 0)
			c.moveAll(1)
			time.Sleep(time.Second)
			for _, o := range []keys.NodeID{2, 3} {
				if deaf {
					c.net.CutOneWay(o, 1)
				} else {
					c.net.CutOneWay(1, o)
				}
			}
			start := time.Now()
			if deaf {
				// Its heartbeats arrive: the others go on supporting it, although it does
				// not count them. It must not serve.
				time.Sleep(600 * time.Millisecond)
				for id := keys.RangeID(1); id <= 5; id++ {
					require.NotEqual(t, keys.NodeID(1), c.holder(id))
				}
			}
			c.leased(3*time.Second, 1)
			t.Logf("deaf %v: taken over after %v", deaf, time.Since(start))
			c.net.HealAll()
			time.Sleep(3 * time.Second)
			c.leased(time.Second, 0)
			c.close()
		})
	}
}

// A restart of the leader's node, shorter than the support period, and of the whole
// cluster.
func TestRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, 10)
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		time.Sleep(time.Second)
		c.node(1).stop()
		time.Sleep(50 * time.Millisecond)
		c.node(1).start()
		t.Logf("leader restarted: leases after %v", c.leased(3*time.Second, 0))
		time.Sleep(time.Second)
		for _, n := range c.nodes {
			n.stop()
		}
		for _, n := range c.nodes {
			n.start()
		}
		t.Logf("all restarted: leases after %v", c.leased(5*time.Second, 0))
		c.close()
	})
}

// Transfers are quick, and the low-water mark lies above what was served.
func TestTransferAndLowWater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, 1)
		c.leased(5*time.Second, 0)
		for i := range 9 {
			h := c.holder(1)
			to := keys.NodeID(i%3 + 1)
			if to == h {
				continue
			}
			served := c.node(h).reps[1].tr.Lease().ReadLimit
			start := time.Now()
			c.moveAll(to)
			d := time.Since(start)
			require.Less(t, d, 100*time.Millisecond)
			low := c.node(to).reps[1].tr.LowWater()
			require.False(t, low.Less(served), "low-water mark %s is below the served limit %s", low, served)
		}
		h := c.holder(1)
		served := c.node(h).reps[1].tr.Lease().ReadLimit
		c.net.Isolate(h)
		c.leased(2*time.Second, h)
		n := c.node(c.holder(1))
		low := n.reps[1].tr.LowWater()
		require.False(t, low.Less(served))
		require.Less(t, low.WallNanos, time.Now().Add(50*time.Millisecond).UnixNano(), "after a failover the mark lies in the past")
		c.close()
	})
}

// A vote that is answered once its voter follows the new leader carries that leader's own limit: it came
// too late to count, and must not put the range's writes half a second ahead of the clock.
func TestLateVoteMovesNoLowWater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, 1)
		c.leased(5*time.Second, 0)
		c.net.Isolate(c.holder(1))
		c.leased(2*time.Second, c.holder(1))
		tr := c.node(c.holder(1)).reps[1].tr
		before, lease := tr.LowWater(), tr.Lease()
		tr.TakeVote(lease.Term, lease.ReadLimit.WallNanos)
		require.Equal(t, before, tr.LowWater())
		c.close()
	})
}

// Commands committed at the leader reach idle followers without waiting for raft's timer.
func TestCommitNudge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 3, 1)
		c.leased(5*time.Second, 0)
		time.Sleep(time.Second)
		h := c.node(c.holder(1))
		require.NoError(t, h.reps[1].r.Apply([]byte("x"), time.Second).Error())
		time.Sleep(60 * time.Millisecond)
		for _, n := range c.nodes {
			require.Equal(t, []string{"x"}, n.reps[1].fsm.applied(), "n%d", n.id)
		}
		c.close()
	})
}

// A follower may have entries of an earlier leader beyond those that a message verifies. The leader's
// commit index says nothing of them.
func TestCommitsOnlyWhatAMessageVerifies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, 1)
		c.leased(5*time.Second, 0)
		h := c.node(c.holder(1))
		f := c.node(h.id%3 + 1)
		leader, follower := h.reps[1], f.reps[1].r
		last := leader.r.LastIndex()
		var prev raft.Log
		require.NoError(t, leader.store.GetLog(last, &prev))
		term := leader.r.CurrentTerm()
		send := func(entries int, commit uint64) {
			args := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: last, PrevLogTerm: prev.Term, LeaderCommitIndex: commit}
			for i := range entries {
				args.Entries = append(args.Entries, &raft.Log{Index: last + 1 + uint64(i), Term: term, Type: raft.LogNoop})
			}
			var resp raft.AppendEntriesResponse
			require.NoError(t, leader.tr.AppendEntries(raftnet.ServerID(f.id, keys.ReplicaID(f.id)), "", args, &resp))
			require.True(t, resp.Success)
		}
		send(3, last)
		send(1, last+3)
		require.Equal(t, last+3, follower.LastIndex())
		require.Equal(t, last+1, follower.CommitIndex())
		c.close()
	})
}

// A leader that is removed from the configuration does not hold up the next election.
func TestRemovedLeaderReleasesItsForts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 6, 3, 1)
		c.leased(5*time.Second, 0)
		time.Sleep(time.Second)
		h := c.holder(1)
		r := c.node(h).reps[1]
		require.NoError(t, r.r.RemoveServer(r.tr.ID(), 0, 0).Error())
		d := c.leased(5*time.Second, h)
		t.Logf("leases after the removal of the leader: %v", d)
		c.close()
	})
}

// A rogue higher term at a follower costs the lease only until the leader has moved on.
func TestRogueTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7, 3, 1)
		c.leased(5*time.Second, 0)
		time.Sleep(time.Second)
		h := c.holder(1)
		other := c.node(h%3 + 1)
		// TimeoutNow behind the guards' back: raft on the follower bumps its term.
		require.NoError(t, other.reps[1].tr.InjectTimeoutNow())
		// The leader meets the term at its next AppendEntries: an idle one sends within twice
		// raft's commit timeout of 15 s.
		time.Sleep(31 * time.Second)
		c.leased(time.Second, 0)
		require.NoError(t, c.node(c.holder(1)).reps[1].r.Apply([]byte("x"), time.Second).Error())
		c.close()
	})
}

// A leader whose voters are in a later term needs more than the next one, also if it can't stand at once.
func TestLaterTermIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7, 3, 1)
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		c.net.Isolate(3)
		time.Sleep(2 * time.Second)
		r := c.node(1).reps[1]
		for range 2 { // it stands again once a second
			later := r.r.CurrentTerm() + 10
			require.NoError(t, c.node(2).reps[1].tr.RaiseTerm(later))
			time.Sleep(5 * time.Millisecond)
			r.tr.MeetTerm(later)
			t.Logf("lease after %v", c.leased(3*time.Second, 0))
		}
		c.close()
	})
}

// Blocked replication RPCs end with their purpose, so that shutdown does not hang.
func TestShutdownWithBlockedPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8, 3, 3)
		c.leased(5*time.Second, 0)
		c.moveAll(2)
		c.net.Isolate(3)
		time.Sleep(2 * time.Second)
		for id := keys.RangeID(1); id <= 3; id++ {
			require.NoError(t, c.node(2).reps[id].r.Apply([]byte("x"), time.Second).Error())
		}
		start := time.Now()
		c.node(2).stop()
		require.Less(t, time.Since(start), time.Second)
		c.net.HealAll()
		time.Sleep(2 * time.Second)
		c.leased(time.Second, 0)
		require.Equal(t, raft.Shutdown, c.node(2).reps[1].r.State())
		c.close()
	})
}

// A leader that comes back in the same term, before anybody was elected, is left alone.
func TestLeaderThatComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 9, 3, 5)
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		time.Sleep(time.Second)
		// The others can't reach each other, so that nobody is elected.
		c.net.Isolate(1)
		c.net.Cut(2, 3)
		time.Sleep(700 * time.Millisecond)
		c.net.HealAll()
		time.Sleep(3 * time.Second)
		c.leased(time.Second, 0)
		var terms []uint64
		for id := keys.RangeID(1); id <= 5; id++ {
			terms = append(terms, c.node(c.holder(id)).reps[id].r.CurrentTerm())
		}
		time.Sleep(30 * time.Second)
		for id := keys.RangeID(1); id <= 5; id++ {
			require.Equal(t, terms[id-1], c.node(c.holder(id)).reps[id].r.CurrentTerm(), "no election without a reason")
		}
		c.close()
	})
}

// The leader does not stand against the target because it took long to encode its row locks.
func TestTransferWithSlowHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 10, 3, 1)
		defer c.close()
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		time.Sleep(time.Second)
		c.handOver.Store(int64(time.Second))
		term := c.node(1).reps[1].r.CurrentTerm()
		require.NoError(t, c.node(1).reps[1].tr.Transfer(t.Context(), "n2/2", "a test"))
		c.leased(5*time.Second, 0)
		require.EqualValues(t, 2, c.holder(1))
		require.Equal(t, term+1, c.node(2).reps[1].r.CurrentTerm())
	})
}

// A transfer to a target that can't win ends soon, and the lease comes back.
func TestFailedTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 10, 3, 1)
		c.leased(5*time.Second, 0)
		c.moveAll(1)
		time.Sleep(time.Second)
		// The target hears n1 but nobody hears its votes.
		c.net.CutOneWay(2, 3)
		c.net.CutOneWay(2, 1)
		_ = c.node(1).reps[1].tr.Transfer(t.Context(), "n2/2", "a test")
		start := time.Now()
		require.Error(t, c.node(1).reps[1].tr.Transfer(t.Context(), "n2/7", "a test"))
		c.leased(5*time.Second, 2)
		t.Logf("lease after %v", time.Since(start))
		require.NoError(t, c.node(c.holder(1)).reps[1].r.Apply([]byte("x"), time.Second).Error())
		c.close()
	})
}

// Raft refuses writes while it waits for the log of a transfer's target. One whose disk hangs, or that dies
// right then, must not cost the range more than the time that a transfer has.
func TestTransferToATargetThatHangs(t *testing.T) {
	for name, caller := range map[string]time.Duration{"the caller waits": time.Minute, "the caller gives up": 300 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 11, 3, 1)
				c.leased(5*time.Second, 0)
				c.moveAll(1)
				time.Sleep(time.Second)
				goOn := c.node(2).disks[1].hang()
				r := c.node(1).reps[1]
				require.NoError(t, r.r.Apply([]byte("x"), 0).Error())
				start := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), caller)
				defer cancel()
				require.Error(t, r.tr.Transfer(ctx, "n2/2", "a test"))
				for {
					if h := c.holder(1); h != 0 && c.node(h).reps[1].r.Apply([]byte("y"), 0).Error() == nil {
						break
					}
					require.Less(t, time.Since(start), 3*time.Second, "writes are refused")
					time.Sleep(time.Millisecond)
				}
				t.Logf("writes go on after %v", time.Since(start))
				goOn()
				time.Sleep(time.Second)
				c.moveAll(2)
				require.Subset(t, c.node(2).reps[1].fsm.applied(), []string{"x", "y"})
				c.close()
			})
		})
	}
}

// A leader that gave its lease up for a transfer whose target was not elected takes a new term.
func TestLeaderWithoutLeaseTakesANewTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 3, 1, func(*cluster) {})
		c.leased(5*time.Second, 0)
		tr := c.node(c.holder(1)).reps[1].tr
		tr.DropLease(tr.Lease().Term)
		require.False(t, tr.Lease().Valid)
		c.leased(2*time.Second, 0)
		c.close()
	})
}

// Disks may be slow, all of them, as long as they answer: a voter writes its term and its vote before it answers, and
// so does the candidate.
func TestElectionOnSlowDisks(t *testing.T) {
	for _, slow := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 350 * time.Millisecond} {
		t.Run(slow.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 12, 3, 20)
				c.leased(5*time.Second, 0)
				c.moveAll(1)
				time.Sleep(time.Second)
				for _, n := range c.nodes {
					for _, d := range n.disks {
						d.slow.Store(int64(slow))
					}
				}
				c.net.Isolate(1)
				t.Logf("taken over after %v", c.leased(5*time.Second, 1))
				c.close()
			})
		})
	}
}

// The same, for the first leader of a new range.
func TestFirstElectionOnSlowDisks(t *testing.T) {
	for _, slow := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 350 * time.Millisecond} {
		t.Run(slow.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 13, 3, 1, func(c *cluster) {
					c.router = func(rc *raftnet.RouterConfig) { rc.Orphaned = time.Minute } // nobody else stands
				})
				time.Sleep(time.Second)
				require.Zero(t, c.holder(1))
				for _, n := range c.nodes {
					n.disks[1].slow.Store(int64(slow))
				}
				r := c.node(2).reps[1]
				r.tr.StandForElection(raftnet.Cause{Why: "a test"})
				t.Logf("elected after %v, in term %d", c.leased(5*time.Second, 0), r.r.CurrentTerm())
				c.close()
			})
		})
	}
}

// Ranges that can't elect anybody must not hold up those that can: a node is lost, and the disk of another one hangs
// while it answers heartbeats.
func TestHopelessElectionsHoldUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ranges = 60
		hopeless := func(id keys.RangeID) bool { return id%3 != 0 }
		c := newCluster(t, 14, 5, ranges, func(c *cluster) {
			c.router = func(rc *raftnet.RouterConfig) { rc.Width = 4 } // as 64 are for many hundred ranges
			c.voters = func(id keys.RangeID) []keys.NodeID {
				a, b := 3+keys.NodeID(id/3%3), 3+keys.NodeID((id/3+1)%3)
				if hopeless(id) {
					return []keys.NodeID{1, 2, a}
				}
				return []keys.NodeID{1, a, b}
			}
		})
		c.leased(10*time.Second, 0)
		c.moveAll(1)
		time.Sleep(time.Second)
		var goOn []func()
		for _, d := range c.node(2).disks {
			goOn = append(goOn, d.hang())
		}
		c.net.Isolate(1)
		start := time.Now()
		for id := keys.RangeID(1); id <= ranges; id++ {
			for !hopeless(id) && c.holder(id) < 2 && time.Since(start) < time.Minute {
				time.Sleep(time.Millisecond)
			}
		}
		took := time.Since(start)
		for _, f := range goOn {
			f()
		}
		t.Logf("taken over after %v, the others %v later", took, c.leased(30*time.Second, 1))
		c.close()
		require.Less(t, took, 4*time.Second)
	})
}

// A voter does not stand against the candidate that it has just voted for. How long its disk took is no reason to
// hold back once that one has won, or if it could not wait for the vote.
func TestVoterWhoseDiskHungStands(t *testing.T) {
	for name, wins := range map[string]bool{"the candidate wins and is lost": true, "the candidate is lost": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 15, 5, 1, func(c *cluster) {
					c.router = func(rc *raftnet.RouterConfig) {
						rc.Prefer = func(_ keys.RangeID, live []keys.NodeID) keys.NodeID { return live[0] }
					}
				})
				c.leased(5*time.Second, 0)
				c.moveAll(1)
				time.Sleep(time.Second)
				var goOn []func()
				for id := keys.NodeID(3); id <= 5; id++ {
					goOn = append(goOn, c.node(id).disks[1].hang())
				}
				c.net.Isolate(1)
				time.Sleep(10 * time.Second)
				lost := keys.NodeID(2)
				if !wins {
					c.net.Isolate(lost)
				}
				for _, f := range goOn {
					f()
				}
				if wins {
					t.Logf("taken over after %v", c.leased(10*time.Second, 1))
					time.Sleep(time.Second)
					lost = c.holder(1)
					c.net.Isolate(lost)
				}
				t.Logf("taken over from n%d after %v", lost, c.leased(4*time.Second, lost))
				c.close()
			})
		})
	}
}
