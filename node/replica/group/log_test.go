package group

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/storage"
)

// A leader that was opened at an applied index knows its term without the log. When its log is
// truncated right after it, a follower that ends there must get a snapshot, not an empty entry
// in the place of the one that is gone (found by the simulator: a replica without one command).
func TestTruncatedRightBehindWhatRaftWasOpenedWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestClusterWith(t, 3, func(cfg *Config) { cfg.ShortLog = 1 })
		l := c.leader()
		require.NoError(t, l.put("base", "1"))
		c.settle()
		for _, n := range c.nodes { // so that each one's raft starts at the same index
			require.NoError(t, n.state.Flush())
			n.g.Close()
		}
		behind := c.nodes[3]
		c.nodes[1].open()
		c.nodes[2].open()
		l = c.leader()
		booted := l.g.log.booted
		require.Equal(t, booted, behind.g.AppliedIndex(), "all have applied the same")
		for i := range 8 {
			require.NoError(t, l.put(fmt.Sprintf("k%d", i), "x"))
		}
		require.NoError(t, l.state.Flush())
		var e raft.Log
		require.NoError(t, l.g.log.GetLog(booted+1, &e))
		require.NoError(t, l.g.log.truncate(Position{Index: booted + 1, Term: e.Term}))
		require.ErrorIs(t, l.g.log.GetLog(booted+1, &e), raft.ErrLogNotFound)
		behind.open()
		c.settle()
		for i := range 8 {
			require.Equal(t, "x", behind.get(fmt.Sprintf("k%d", i)))
		}
		c.close()
	})
}

func TestAbsentEntriesAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.leader()
		for i := range 8 {
			require.NoError(t, l.put(fmt.Sprintf("k%d", i), "x"))
		}
		var e raft.Log
		at := l.g.LastIndex() - 3
		require.NoError(t, l.g.log.GetLog(at, &e))
		require.NoError(t, l.state.Flush())
		require.NoError(t, l.g.log.truncate(Position{Index: at, Term: e.Term}))
		var stub raft.Log
		require.NoError(t, l.g.log.GetLog(at, &stub))
		require.Equal(t, e.Term, stub.Term)
		require.ErrorContains(t, checkEntries([]*raft.Log{{Index: at - 1}, &stub}), fmt.Sprintf("entry %d was truncated", at))
		require.NoError(t, checkEntries([]*raft.Log{{Index: at + 1, Type: raft.LogNoop}}))
		c.close()
	})
}

// S18: a log that lacks what the state has applied is refused, unless a snapshot explains it.
func TestLogMustFitItsState(t *testing.T) {
	applied := Position{Index: 15, Term: 3}
	store := func(t *testing.T, l *storage.RaftLog, from, to, term uint64) {
		for i := from; i <= to; i++ {
			require.NoError(t, l.StoreLog(&raft.Log{Index: i, Term: term, Type: raft.LogCommand}))
		}
	}
	for name, tc := range map[string]struct {
		make    func(*testing.T, *storage.RaftLog)
		applied Position
		misfit  string
	}{
		"nothing yet":       {func(*testing.T, *storage.RaftLog) {}, Position{}, ""},
		"a new range":       {func(*testing.T, *storage.RaftLog) {}, Position{Index: InitialIndex, Term: InitialTerm}, ""},
		"as it should be":   {func(t *testing.T, l *storage.RaftLog) { store(t, l, 11, 20, 3) }, applied, ""},
		"all are truncated": {func(t *testing.T, l *storage.RaftLog) { store(t, l, 16, 20, 3) }, applied, ""},
		"after a snapshot":  {func(t *testing.T, l *storage.RaftLog) { require.NoError(t, BeginLog(l, applied)) }, applied, ""},
		"no log":            {func(*testing.T, *storage.RaftLog) {}, applied, "it is empty"},
		"no log since a snapshot": {func(t *testing.T, l *storage.RaftLog) { require.NoError(t, BeginLog(l, Position{12, 2})) }, applied,
			"began behind entry 12"},
		"no state":       {func(t *testing.T, l *storage.RaftLog) { store(t, l, 11, 20, 3) }, Position{}, "it begins at entry 11"},
		"an older log":   {func(t *testing.T, l *storage.RaftLog) { store(t, l, 11, 14, 3) }, applied, "it ends at entry 14"},
		"an older state": {func(t *testing.T, l *storage.RaftLog) { store(t, l, 17, 20, 3) }, applied, "it begins at entry 17"},
		"another log":    {func(t *testing.T, l *storage.RaftLog) { store(t, l, 11, 20, 2) }, applied, "entry 15 is of term 2"},
	} {
		t.Run(name, func(t *testing.T) {
			e, err := storage.OpenLog(storage.LogOptions{Dir: "/log", FS: storage.MemFS(), Small: true})
			require.NoError(t, err)
			defer e.Close()
			open := func(id keys.RangeID) *logStore {
				l, err := e.RaftLog(id, 1)
				require.NoError(t, err)
				tc.make(t, l)
				s, err := openLog(l)
				require.NoError(t, err)
				return s
			}
			s := open(1)
			if err := s.reconcile(tc.applied, false); tc.misfit == "" {
				require.NoError(t, err)
				require.NoError(t, s.reconcile(tc.applied, false), "again")
				return
			} else {
				require.ErrorIs(t, err, ErrForgotten)
				require.ErrorContains(t, err, tc.misfit)
			}
			require.NoError(t, s.reconcile(tc.applied, true), "it is known")
			require.NoError(t, s.reconcile(tc.applied, false), "and fits now")

			s = open(2)
			require.NoError(t, s.beginInstall(Position{Index: 14, Term: 3}))
			require.ErrorIs(t, s.reconcile(tc.applied, false), ErrForgotten, "another snapshot was never installed")
			if tc.applied.Index == 0 {
				return
			}
			require.NoError(t, s.beginInstall(tc.applied))
			require.NoError(t, s.reconcile(tc.applied, false), "a snapshot was being installed")
			last, err := s.LastIndex()
			require.NoError(t, err)
			require.Zero(t, last)
		})
	}
}

// While a disk does not answer, a truncation waits for it, and what followers need is still read from the log.
func TestTruncationLeavesTheLogReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := storage.NewStallingFS(storage.MemFS())
		e, err := storage.OpenLog(storage.LogOptions{Dir: "/log", FS: disk, Small: true})
		require.NoError(t, err)
		l, err := e.RaftLog(1, 1)
		require.NoError(t, err)
		s, err := openLog(l)
		require.NoError(t, err)
		disk.SetStall(storage.Stuck)
		done := make(chan error, 1)
		go func() { done <- s.truncate(Position{Index: 3, Term: 1}) }()
		synctest.Wait()
		require.Empty(t, done)
		require.True(t, s.mu.TryLock(), "a reader of the log would wait for the disk")
		s.mu.Unlock()
		disk.SetStall(storage.Answering)
		require.NoError(t, <-done)
		require.Equal(t, Position{Index: 3, Term: 1}, s.start)
		require.NoError(t, e.Close())
	})
}

// Half a vote, after a crash, would be one for the candidate of an earlier term, whatever its log lacks.
func TestVoteIsWrittenWhole(t *testing.T) {
	fs := storage.MemFS()
	vote := func(term uint64, candidate string, steps int) (uint64, string) {
		e, err := storage.OpenLog(storage.LogOptions{Dir: "/log", FS: fs, Small: true})
		require.NoError(t, err)
		l, err := e.RaftLog(1, 1)
		require.NoError(t, err)
		s, err := openLog(l)
		require.NoError(t, err)
		require.NoError(t, s.SetUint64(lastVoteKey, term))
		if steps == 2 {
			require.NoError(t, s.Set(lastVoteForKey, []byte(candidate)))
		}
		left := storage.CrashClone(fs, 0, rand.New(rand.NewPCG(1, 1)))
		require.NoError(t, e.Close())
		fs = left
		e, err = storage.OpenLog(storage.LogOptions{Dir: "/log", FS: fs, Small: true})
		require.NoError(t, err)
		defer e.Close()
		l, err = e.RaftLog(1, 1)
		require.NoError(t, err)
		inTerm, err := l.GetUint64(lastVoteKey)
		require.NoError(t, err)
		whom, err := l.Get(lastVoteForKey)
		require.NoError(t, err)
		return inTerm, string(whom)
	}
	for _, tc := range []struct {
		term      uint64
		candidate string
		steps     int
		inTerm    uint64
		whom      string
	}{{5, "n2/2", 2, 5, "n2/2"}, {6, "n3/3", 1, 5, "n2/2"}, {6, "n3/3", 2, 6, "n3/3"}} {
		inTerm, whom := vote(tc.term, tc.candidate, tc.steps)
		require.Equal(t, tc.inTerm, inTerm)
		require.Equal(t, tc.whom, whom)
	}
}

// Raft names these keys.
func TestVotesAreFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.leader()
		term, err := l.g.log.GetUint64(lastVoteKey)
		require.NoError(t, err)
		require.Equal(t, l.g.Raft().CurrentTerm(), term)
		whom, err := l.g.log.Get(lastVoteForKey)
		require.NoError(t, err)
		require.Equal(t, string(ServerID(l.id, keys.ReplicaID(l.id))), string(whom))
		c.close()
	})
}

// A follower goes on from its snapshot with the log behind it. One that dies before it has asked for that must not
// keep the log from being truncated.
func TestSnapshotPinsTheLogForAWhile(t *testing.T) {
	for name, received := range map[string]bool{"received": true, "lost on the way": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p peers
				ids := []raft.ServerID{"n2/2"}
				p.matched(ids[0], 5, 1)
				p.snapshot(ids[0], 100, true)
				time.Sleep(time.Hour)
				snapshots, match := p.pins(5, ids)
				require.Equal(t, []uint64{100, 1}, []uint64{snapshots, match}, "it is under way")
				if received {
					p.matched(ids[0], 5, 100)
				}
				p.snapshot(ids[0], 100, false)
				snapshots, _ = p.pins(5, ids)
				require.Equal(t, uint64(100), snapshots)
				time.Sleep(followUp)
				snapshots, match = p.pins(5, ids)
				require.Equal(t, ^uint64(0), snapshots)
				require.Equal(t, received, match == 100)
			})
		})
	}
}
