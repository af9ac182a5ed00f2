package raftcmd

import (
	"testing"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	commands := wiretest.Samples(func(c *Command) {
		c.NoIssueTime, c.LogicalBytes = false, -c.LogicalBytes
		if c.Split != nil {
			for _, d := range []*kv.RangeDescriptor{&c.Split.Left, &c.Split.Right, c.ChangeDesc, &c.Merge.Merged} {
				d.End = append(d.Start.Clone(), 1)
			}
		}
	})
	wiretest.Check(f, "Command", (*Command).Encode, wiretest.Deref(decode), commands...)
	wiretest.Check(f, "FreezeTrigger", (*FreezeTrigger).Encode, wiretest.Deref(DecodeFreeze), *commands[0].Freeze)
	wiretest.Check(f, "entry", func(cmds *[]*Command) []byte {
		entry := NewEntry(nil)
		for _, c := range *cmds {
			entry = AppendToEntry(entry, c.Encode())
			RaiseEntry(entry, c.EntryVersion())
		}
		return entry
	}, DecodeEntry, []*Command{{Term: 1, Batch: []byte("b")}, {}}, []*Command{&commands[0]})
}

func BenchmarkEntry(b *testing.B) {
	c := &Command{ID: ID{1}, IssuedAt: 1 << 60, Term: 9, Proposer: 2, Batch: make([]byte, 300), LogicalBytes: 200, Outcome: make([]byte, 20)}
	var entry []byte
	b.ReportAllocs()
	for b.Loop() {
		entry = NewEntry(entry[:0])
		for range 4 {
			entry = AppendToEntry(entry, c.Encode())
		}
		if _, err := DecodeEntry(entry); err != nil {
			b.Fatal(err)
		}
	}
}
