// Package gc removes old versions from the ranges that a node leads (SAFETY S25).
//
// Every range has one replicated threshold, and reads at or below it fail. A Collector raises the
// threshold before it removes a version. It raises it to TTL before now in every range that was written
// since, and to HotKeyAge before now where single keys have many versions.
//
// The threshold stays below the timestamps at which open transactions of any node read, for up to
// MaxTxnAge. Nodes report those when the store asks for their status, every ten seconds. A read below the
// threshold gets BelowGCThresholdError, never a wrong row. So safety rests on the threshold alone, and the
// reports only keep long transactions alive.
package gc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/storage"
)

const (
	// Batch is how many keys one command of background work covers.
	Batch = 1000
	// Pause is the time between two commands.
	Pause = 5 * time.Millisecond

	hotKeyScan = 500_000 // versions that one search for hot keys looks at
	maxHotKeys = 1000    // keys that it collects
)

// Config configures a Collector. All fields are required.
type Config struct {
	Engine *storage.StateEngine
	Clock  *hlc.Clock
	// TTL is how long old versions are kept.
	TTL time.Duration
	// A key with HotKeyVersions recent versions is hot. Its old versions are kept for HotKeyAge only.
	HotKeyAge      time.Duration
	HotKeyVersions int
	// MaxTxnAge is the age up to which an open transaction keeps the versions that it reads.
	MaxTxnAge time.Duration
	// UnknownReadAge is the age assumed for the reads of a node that does not know them. The last report of
	// a silent node counts for as long.
	UnknownReadAge time.Duration
	// SpaceShort reports whether a disk of the cluster is nearly full.
	SpaceShort func() bool
	// Collected counts keys of which versions were removed, and HotKeys those among them that were hot.
	Collected, HotKeys prometheus.Counter
}

// Range is a range whose lease this node holds.
type Range struct {
	ID keys.RangeID
	// Span is its data.
	Span keys.Span
	// Threshold returns its present threshold.
	Threshold func() hlc.Timestamp
	// Send replicates a request. It fails if the range's bounds have changed.
	Send func(context.Context, *kv.GCRequest) error
}

// Collector collects the garbage of one store. It is safe for concurrent use.
type Collector struct {
	cfg Config

	mu    sync.RWMutex
	reads map[keys.NodeID]report
	// laterReads is a lower bound for transactions that began after the last reports. It is zero before the first.
	laterReads hlc.Timestamp
}

// New returns a collector. It keeps the versions of the last MaxTxnAge until LearnReads is called.
func New(cfg Config) *Collector { return &Collector{cfg: cfg, reads: map[keys.NodeID]report{}} }

// byAge removes the versions that no read above the threshold can see, in the whole range.
func (c *Collector) byAge(ctx context.Context, r Range, threshold hlc.Timestamp) error {
	for span := r.Span; ; {
		snap, err := c.cfg.Engine.NewSnapshot()
		if err != nil {
			return err
		}
		found, rest, err := mvcc.FindGarbage(snap, span, threshold, Batch)
		if err := errors.Join(err, snap.Close()); err != nil {
			return err
		}
		if err := c.remove(ctx, r, threshold, found); err != nil || rest == nil {
			return err
		}
		span = *rest
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(Pause):
		}
	}
}

// hotKeys removes versions early from the keys that got many of them since the last search.
func (c *Collector) hotKeys(ctx context.Context, r Range, since time.Duration) error {
	now := c.cfg.Clock.Now()
	hot, err := findHotKeys(c.cfg.Engine, r.Span, now.Add(-since-c.cfg.HotKeyAge), now, c.cfg.HotKeyVersions)
	if err != nil || len(hot) == 0 {
		return err
	}
	threshold := c.threshold(c.cfg.HotKeyAge)
	var found []kv.GCKey
	for _, k := range hot {
		g, _, err := mvcc.FindGarbage(c.cfg.Engine, keys.Span{Key: k, EndKey: k.Next()}, threshold, 1)
		if err != nil {
			return err
		}
		found = append(found, g...)
	}
	if err := c.remove(ctx, r, threshold, found); err != nil {
		return err
	}
	c.cfg.HotKeys.Add(float64(len(found)))
	return nil
}

// remove deletes garbage. REQUIRES: S25; a command of its own raises the threshold first.
func (c *Collector) remove(ctx context.Context, r Range, threshold hlc.Timestamp, found []kv.GCKey) error {
	if len(found) == 0 {
		return nil
	}
	var err error
	if r.Threshold().Less(threshold) {
		err = r.Send(ctx, &kv.GCRequest{Span: r.Span, Threshold: threshold})
	}
	if err == nil {
		err = r.Send(ctx, &kv.GCRequest{Span: r.Span, Threshold: threshold, Keys: found})
	}
	if err != nil {
		return fmt.Errorf("gc: range %d: %w", r.ID, err)
	}
	c.cfg.Collected.Add(float64(len(found)))
	return nil
}

// findHotKeys returns keys with at least n versions in [from, to]. Blocks without a version
// in the interval are not read.
func findHotKeys(rd storage.Reader, span keys.Span, from, to hlc.Timestamp, n int) ([]keys.Key, error) {
	it, err := rd.NewIter(storage.IterOptions{Lower: span.Key, Upper: span.EndKey, MinVersion: from, MaxVersion: to})
	if err != nil {
		return nil, err
	}
	var out []keys.Key
	var key keys.Key
	run, scanned := 0, 0
	for ok := it.First(); ok && scanned < hotKeyScan && len(out) < maxHotKeys; scanned++ {
		if !it.Key().Equal(key) {
			key = append(key[:0], it.Key()...)
			run = 0
		}
		if !it.Version().IsEmpty() {
			run++
		}
		if run >= n {
			out = append(out, key.Clone())
			ok = it.NextKey()
			continue
		}
		ok = it.Next()
	}
	return out, it.Close()
}
