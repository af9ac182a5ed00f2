package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/kv/dist"
	"github.com/atolldb/atoll/node/rpc"
)

// handle registers what other nodes ask of the store.
func (s *Store) handle() {
	n := s.cfg.Network
	n.Handle(rpc.MethodKVBatch, func(ctx context.Context, _ keys.NodeID, payload []byte) ([]byte, error) {
		return serve(ctx, s, payload), nil
	})
	n.Handle(rpc.MethodReplicaCreate, s.onReplicaCreate)
	n.Handle(rpc.MethodReplicaRemove, s.onReplicaRemove)
	n.Handle(rpc.MethodReplicaDigest, s.onDigest)
	n.Handle(rpc.MethodReplicaQuarantine, s.onQuarantine)
	n.Handle(rpc.MethodReplicaFrozen, s.onFrozen)
	n.Handle(rpc.MethodReplicaApplied, s.onApplied)
	n.Handle(rpc.MethodKVRangeLookup, s.onMetaDesc)
	n.Handle(rpc.MethodStatus, s.planner.OnStatus)
	n.Handle(rpc.MethodReplicaClosed, s.onClosed)
	n.Handle(rpc.MethodReplicaTail, s.onTail)
}

const (
	metaTries   = 8
	metaTimeout = 10 * time.Second
)

// writeMeta brings the meta record of a range up to desc, unless it is at or beyond that
// generation already.
func (s *Store) writeMeta(ctx context.Context, desc *kv.RangeDescriptor) error {
	r := s.get(desc.RangeID)
	if r != nil && r.meta.generation.Load() >= desc.Generation {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metaTimeout)
	defer cancel()
	key := keys.Meta(desc.End)
	for try := 0; ; try++ {
		got, err := sendOne[*kv.GetResponse](ctx, &s.sender, &kv.GetRequest{Key: key})
		if err != nil {
			return err
		}
		if got.Exists {
			have, err := kv.DecodeRangeDescriptor(got.Value)
			if err != nil {
				return fmt.Errorf("store: meta record %s: %w", key, err)
			}
			if have.Generation >= desc.Generation {
				break
			}
		}
		_, err = sendOne[*kv.PutResponse](ctx, &s.sender, &kv.PutRequest{Key: key, Value: kv.EncodeRangeDescriptor(nil, desc),
			Cond: kv.Condition{Check: true, Seen: got.Version}})
		var retry *kv.RetryError
		var old *kv.WriteTooOldError
		if (errors.As(err, &retry) || errors.As(err, &old)) && try < metaTries {
			continue
		}
		if err != nil {
			return err
		}
		s.metrics.metaWrites.Inc()
		break
	}
	if err := s.dropInnerMeta(ctx, desc); err != nil {
		return err
	}
	if r != nil {
		r.meta.generation.Store(desc.Generation)
	}
	return nil
}

// maxInnerMeta is how many records are looked at inside a range: one merge leaves one.
const maxInnerMeta = 64

// dropInnerMeta removes the records of ranges that end inside desc and are older: the left side of a
// merge had its record where its right neighbour began (S20, S29). What is younger was split off since.
func (s *Store) dropInnerMeta(ctx context.Context, desc *kv.RangeDescriptor) error {
	span := keys.Span{Key: keys.Meta(desc.Start).Next(), EndKey: keys.Meta(desc.End)}
	got, err := sendOne[*kv.ScanResponse](ctx, &s.sender, &kv.ScanRequest{Span: span, MaxKeys: maxInnerMeta})
	if err != nil {
		return err
	}
	for _, row := range got.Rows {
		have, err := kv.DecodeRangeDescriptor(row.Value)
		if err != nil {
			return fmt.Errorf("store: meta record %s: %w", row.Key, err)
		}
		if have.Generation >= desc.Generation {
			continue
		}
		if _, err := sendOne[*kv.PutResponse](ctx, &s.sender, &kv.PutRequest{Key: row.Key, Delete: true,
			Cond: kv.Condition{Check: true, Seen: row.Version}}); err != nil {
			return err // it was changed meanwhile: the other writer has newer news, which the next try sees
		}
	}
	return nil
}

// lookup reads the descriptor of the range that holds key from meta. After a split, the record of the right side may
// be there before that of the left one: then nothing is known of the left side's keys.
func (s *Store) lookup(ctx context.Context, key keys.Key) (*kv.RangeDescriptor, error) {
	resp, err := sendOne[*kv.ScanResponse](ctx, &s.sender, &kv.ScanRequest{
		Span: keys.Span{Key: keys.Meta(key).Next(), EndKey: keys.MetaMax}, MaxKeys: 1})
	if err != nil {
		return nil, err
	}
	if len(resp.Rows) == 0 {
		return nil, fmt.Errorf("store: meta knows no range that holds %s", key)
	}
	d, err := kv.DecodeRangeDescriptor(resp.Rows[0].Value)
	if err == nil && !d.Contains(key) {
		return nil, fmt.Errorf("store: meta has no record of the range that holds %s yet, the next one is %s; try again", key, &d)
	}
	return &d, err
}

// learnMeta remembers where the meta range is (S29).
func (s *Store) learnMeta(d kv.RangeDescriptor) {
	s.structure.Lock()
	defer s.structure.Unlock()
	if have := s.metaDesc.Load(); have != nil && have.Generation >= d.Generation {
		return
	}
	if err := s.log.SetLocal([]byte(metaDescKey), kv.EncodeRangeDescriptor(nil, &d)); err != nil {
		return
	}
	s.metaDesc.Store(&d)
}

// onMetaDesc takes the meta range's descriptor, and answers with the one known here.
func (s *Store) onMetaDesc(_ context.Context, _ keys.NodeID, payload []byte) ([]byte, error) {
	if len(payload) > 0 {
		d, err := kv.DecodeRangeDescriptor(payload)
		if err != nil {
			return nil, err
		}
		if d.RangeID == keys.MetaRangeID {
			s.learnMeta(d)
		}
	}
	if d, ok := s.MetaSeed(); ok {
		return kv.EncodeRangeDescriptor(nil, &d), nil
	}
	return nil, nil
}

// spreadMeta tells all nodes where the meta range is while its lease is here, and asks as
// long as this node does not know.
func (s *Store) spreadMeta() {
	const every = 5 * time.Second
	var told int64
	for n := 0; ; n++ {
		wait := every
		d, known := s.MetaSeed()
		r := s.get(keys.MetaRangeID)
		nodes := s.cfg.Directory.Nodes()
		if r != nil && known {
			if _, leads := r.leads(); leads && (told != d.Generation || n%6 == 0) {
				told = d.Generation
				for _, node := range nodes {
					if node != s.cfg.Node {
						s.cfg.Network.Notify(node, rpc.Control, rpc.MethodKVRangeLookup, kv.EncodeRangeDescriptor(nil, &d))
					}
				}
			}
		}
		if !known && len(nodes) > 0 {
			wait = 200 * time.Millisecond
			if node := nodes[n%len(nodes)]; node != s.cfg.Node {
				s.askMeta(node)
			}
		}
		if !s.sleep(wait) {
			return
		}
	}
}

func (s *Store) askMeta(node keys.NodeID) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*time.Second)
	defer cancel()
	b, err := s.cfg.Network.Call(ctx, node, rpc.Control, rpc.MethodKVRangeLookup, nil)
	if err != nil || len(b) == 0 {
		return
	}
	if d, err := kv.DecodeRangeDescriptor(b); err == nil && d.RangeID == keys.MetaRangeID {
		s.learnMeta(d)
	}
}

func serve(ctx context.Context, s *Store, payload []byte) []byte { return dist.Serve(ctx, s, payload) }

// metaQueue keeps a range's descriptor and meta record in line with its raft configuration.
type metaQueue struct {
	generation atomic.Int64 // that the meta record is known to have
	// followed found that this descriptor and the configuration of this index agree.
	agreedDesc   *kv.RangeDescriptor
	agreedConfig uint64
}

// followed reports whether the descriptor names what the raft configuration names. Both are
// compared again only when one of them has changed since they last agreed.
func (r *localReplica) followed(d *kv.RangeDescriptor) bool {
	st := r.group.Load().State()
	if r.meta.agreedDesc == d && r.meta.agreedConfig == st.ConfigIndex {
		return true
	}
	if !sameMembers(st.Config, d) {
		return false
	}
	r.meta.agreedDesc, r.meta.agreedConfig = d, st.ConfigIndex
	return true
}

// fixMeta makes descriptor and meta record follow the configuration (S19, S29).
func (s *Store) fixMeta(ctx context.Context, r *localReplica) error {
	r.admin.Lock()
	defer r.admin.Unlock()
	return s.settle(ctx, r)
}
