package group

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/storage"
)

// A frozen range's log takes nothing but the end of the same freeze, on every replica and over a restart
// (S17, S20).
func TestFrozenLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.leader()
		require.NoError(t, l.put("k", "before"))
		attempt := raftcmd.ID{7}
		freeze := func(generation int64) error {
			return l.propose(&raftcmd.Command{Freeze: &raftcmd.FreezeTrigger{Attempt: attempt, Left: 6, LeftStart: keys.Key("A"), LeftGeneration: 3, Generation: generation}})
		}
		require.ErrorContains(t, freeze(2), "freeze of generation 2")
		require.NoError(t, freeze(1))
		require.ErrorContains(t, freeze(1), "the range is frozen")
		require.ErrorContains(t, l.propose(l.command("k", "meanwhile")), "the range is frozen")
		d := c.desc.Clone()
		d.Generation++
		require.ErrorContains(t, l.propose(&raftcmd.Command{ChangeDesc: &d}), "the range is frozen")
		require.ErrorContains(t, l.propose(&raftcmd.Command{GCThreshold: hlc.Timestamp{WallNanos: 1}}), "the range is frozen")
		require.ErrorContains(t, l.propose(&raftcmd.Command{Unfreeze: &raftcmd.UnfreezeTrigger{Attempt: raftcmd.ID{8}}}), "not frozen by attempt")
		st, err := LoadState(l.state, 7)
		require.NoError(t, err)
		require.Equal(t, attempt, st.Frozen.Attempt)
		require.Equal(t, st.Frozen, l.g.State().Frozen)
		require.NoError(t, l.propose(&raftcmd.Command{Unfreeze: &raftcmd.UnfreezeTrigger{Attempt: attempt}}))
		require.ErrorContains(t, l.propose(&raftcmd.Command{Unfreeze: &raftcmd.UnfreezeTrigger{Attempt: attempt}}), "not frozen by attempt")
		require.NoError(t, l.put("k", "after"))
		require.Equal(t, "after", l.get("k"))
		_, frozen, err := l.state.Get(keys.RangeLocal(7, frozenSuffix))
		require.NoError(t, err)
		require.False(t, frozen)
		c.close()
	})
}

// A merge is applied only to the range as it was when the merge was decided (S20).
func TestMergesThatDoNotFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.leader()
		fits := func() *raftcmd.MergeTrigger {
			m := &raftcmd.MergeTrigger{Attempt: raftcmd.ID{7}, Merged: c.desc.Clone(), LeftGeneration: 1, Right: 9}
			m.Merged.End, m.Merged.Generation = keys.Key("zz"), 2
			return m
		}
		for name, spoil := range map[string]func(*raftcmd.MergeTrigger){
			"an older generation":             func(m *raftcmd.MergeTrigger) { m.LeftGeneration = 0 },
			"a generation that is no younger": func(m *raftcmd.MergeTrigger) { m.Merged.Generation = 1 },
			"another start":                   func(m *raftcmd.MergeTrigger) { m.Merged.Start = keys.Key("aa") },
			"no more keys":                    func(m *raftcmd.MergeTrigger) { m.Merged.End = c.desc.End },
			"another range":                   func(m *raftcmd.MergeTrigger) { m.Merged.RangeID = 8 },
		} {
			m := fits()
			spoil(m)
			require.ErrorContains(t, l.propose(&raftcmd.Command{Merge: m}), "merge into", name)
		}
		c.close()
	})
}

// Raft may send a removed replica entries from after its removal. A merge among them has not waited for its node,
// so the right side is not frozen there (S20).
func TestRemovedReplicaAppliesNoMerge(t *testing.T) {
	e, err := storage.OpenState(storage.Options{Dir: "/state", FS: storage.MemFS(), Small: true, OnFatal: func(err error) { t.Error(err) }})
	require.NoError(t, err)
	defer func() { require.NoError(t, e.Close()) }()
	desc := kv.RangeDescriptor{RangeID: 7, Start: keys.Key("a"), End: keys.Key("m"), Generation: 1, NextReplicaID: 3,
		Replicas: []kv.ReplicaDescriptor{{Node: 1, Replica: 1, Type: kv.Voter}, {Node: 2, Replica: 2, Type: kv.Voter}}}
	require.NoError(t, e.ApplyRepr(nil, func(w storage.Writer) error { return WriteInitialState(w, &desc, hlc.Timestamp{}, hlc.Timestamp{}) }))
	merged := desc.Clone()
	merged.Replicas, merged.End, merged.Generation = merged.Replicas[1:], keys.Key("z"), 2
	merge := &raftcmd.Command{Term: 2, Merge: &raftcmd.MergeTrigger{Attempt: raftcmd.ID{7}, Merged: merged, LeftGeneration: 1, Right: 9}}
	logs := []*raft.Log{
		{Index: 100, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(Configuration(&merged))},
		{Index: 101, Term: 2, Type: raft.LogCommand, Data: raftcmd.AppendToEntry([]byte{merge.EntryVersion()}, merge.Encode())},
	}
	for _, when := range []string{"at first", "after a restart"} {
		f := &fsm{state: e, self: Configuration(&desc).Servers[0].ID, fatal: func(error) {}}
		require.NoError(t, f.load(e, desc.RangeID))
		f.ApplyBatch(logs)
		require.NoError(t, f.bad, when)
		require.EqualValues(t, 100, f.st.Applied.Index, when)
	}
}

// A recovery applies the merges in the log's end if the plan has the range that far, and only then: else what they
// take in is recovered by itself.
func TestRecoveryTakesPlannedMerges(t *testing.T) {
	f := &fsm{alone: &reach{wanted: keys.Key("m")}}
	f.st.Desc = kv.RangeDescriptor{RangeID: 7, Start: keys.Key("a"), End: keys.Key("m"), Generation: 1}
	m := &raftcmd.MergeTrigger{Attempt: raftcmd.ID{7}, Merged: f.st.Desc.Clone(), LeftGeneration: 1, Right: 9}
	m.Merged.End, m.Merged.Generation = keys.Key("z"), 2
	require.Contains(t, f.rejectMerge(&raftcmd.Command{Merge: m}), "the range is recovered up to")
	f.alone.wanted = keys.Key("z")
	require.Empty(t, f.rejectMerge(&raftcmd.Command{Merge: m}))
	f.alone = nil
	require.Empty(t, f.rejectMerge(&raftcmd.Command{Merge: m}))
}

// What a range takes over of another one's memory is the newest part, and the low-water mark covers the rest (S12).
func TestNewestOfAMemory(t *testing.T) {
	a := &appliedIDs{rangeID: 3, byID: map[raftcmd.ID]appliedID{}, most: 40, dedupLowWater: 2}
	for i := range 10 {
		a.remember(uint64(i+11), int64(10*(i+1)), []idRecord{{id: commandID(i), outcome: []byte{byte(i)}}})
	}
	taken, issuedAt, dedupLowWater := a.newest()
	require.Len(t, taken, 40/inheritedPart)
	require.Equal(t, commandID(5), taken[0].id)
	require.Equal(t, []byte{9}, taken[4].outcome)
	require.EqualValues(t, 100, issuedAt)
	require.EqualValues(t, 50, dedupLowWater)
	taken, issuedAt, dedupLowWater = (&appliedIDs{most: 40, dedupLowWater: 2}).newest()
	require.Empty(t, taken)
	require.Zero(t, issuedAt)
	require.EqualValues(t, 2, dedupLowWater)
}

// What a snapshot clears is in key order, whatever the numbers of the ranges that it swallows.
func TestSpansThatASnapshotClears(t *testing.T) {
	old := kv.RangeDescriptor{RangeID: 5, Start: keys.Key("\x04b"), End: keys.Key("\x04c")}
	desc := kv.RangeDescriptor{RangeID: 5, Start: keys.Key("\x04b"), End: keys.Key("\x04e")}
	right := func(id keys.RangeID, end string) *Group {
		g := &Group{cfg: Config{RangeID: id}, fsm: &fsm{}}
		g.fsm.st.Desc = kv.RangeDescriptor{RangeID: id, Start: keys.Key("\x04c"), End: keys.Key(end)}
		return g
	}
	spans := clearedSpans(&old, &desc, []*Group{right(9, "\x04d"), right(3, "\x04e")})
	require.Len(t, spans, 5)
	for i := 1; i < len(spans); i++ {
		require.False(t, spans[i].Key.Less(spans[i-1].EndKey), "%v", spans)
	}
	require.Equal(t, desc.End, spans[4].EndKey)
	// The merged range was split since: what it gave up goes too, nobody else here can hold it.
	spans = clearedSpans(&old, &desc, []*Group{right(9, "\x04g")})
	require.Equal(t, keys.Key("\x04g"), spans[3].EndKey)
	markers := mergedMarkers([]keys.RangeID{9, 3})
	require.Negative(t, storage.CompareEngineKeys(markers[0].engineKey, markers[1].engineKey))
}
