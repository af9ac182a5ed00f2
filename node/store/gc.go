package store

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/store/gc"
)

func (s *Store) newCollector() *gc.Collector {
	c := &s.cfg
	return gc.New(gc.Config{Engine: s.state, Clock: c.Clock, TTL: c.GCTTL, HotKeyAge: c.HotKeyAge, HotKeyVersions: c.HotKeyVersions,
		MaxTxnAge: c.MaxTxnAge, UnknownReadAge: c.UnknownReadAge, SpaceShort: s.SpaceShort,
		Collected: s.metrics.collected, HotKeys: s.metrics.hotKeys})
}

// Collectable returns the timestamp up to which garbage may be collected now.
func (s *Store) Collectable() hlc.Timestamp { return s.collector.Collectable() }

// gcJobs returns the garbage collection that is due in a range.
func (s *Store) gcJobs(r *localReplica, now time.Time, commands int64) []job {
	var jobs []job
	for _, j := range s.collector.Due(&r.gc, now, commands, s.cfg.Interval) {
		jobs = append(jobs, job{j.Name, func(ctx context.Context, r *localReplica) error { return j.Run(ctx, s.gcRange(r)) }})
	}
	return jobs
}

// gcRange shows a range to the collector, with the bounds that it has now.
func (s *Store) gcRange(r *localReplica) gc.Range {
	d := r.desc().Clone()
	return gc.Range{ID: r.rangeID, Span: keys.Span{Key: dataStart(&d), EndKey: d.End},
		Threshold: func() hlc.Timestamp { return r.replica.Load().GCThreshold() },
		Send: func(ctx context.Context, req *kv.GCRequest) error {
			h := kv.Header{RangeID: r.rangeID, Generation: d.Generation, CommandID: newID(), CommandIssuedAt: s.cfg.Clock.Now().WallNanos, Gateway: s.cfg.Node}
			_, err := s.Send(ctx, &kv.BatchRequest{Header: h, Requests: []kv.Request{req}})
			return err
		}}
}
