package replica

import (
	"context"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/replica/eval"
	"github.com/atolldb/atoll/node/replica/raftcmd"
)

// resolution is a finished transaction whose intents and locks elsewhere are to be resolved
// (S13). Nothing acknowledged depends on it: a request that meets an intent resolves it.
type resolution struct {
	txn     kv.TxnMeta
	status  kv.TxnStatus
	ignored []kv.SeqRange
	spans   []keys.Span
	record  bool // its record is removed afterwards
}

// resolver resolves asynchronously, with a bounded number of goroutines and a bounded queue.
// What does not fit the queue keeps its record, and CleanupRecords finds it later.
type resolver struct {
	r *Replica

	mu       sync.Mutex
	queue    []resolution
	running  int
	removals []kv.TxnMeta // records to remove
	removing bool
}

func (q *resolver) init(r *Replica) { q.r = r }

// add queues one resolution; false if the queue is full.
func (q *resolver) add(res resolution) bool {
	q.mu.Lock()
	if len(q.queue) >= q.r.limits.AsyncQueue {
		q.mu.Unlock()
		return false
	}
	q.queue = append(q.queue, res)
	start := q.running < q.r.limits.AsyncResolvers
	if start {
		q.running++
	}
	q.mu.Unlock()
	if start && !q.r.spawn(q.work) {
		q.mu.Lock()
		q.running--
		q.mu.Unlock()
	}
	return true
}

// work resolves until the queue is empty.
func (q *resolver) work() {
	for {
		q.mu.Lock()
		if len(q.queue) == 0 || q.r.ctx.Err() != nil {
			q.running--
			q.mu.Unlock()
			return
		}
		res := q.queue[0]
		q.queue[0] = resolution{}
		q.queue = q.queue[1:]
		q.mu.Unlock()
		early := res.record && planted.On(planted.EarlyRemoval)
		if early {
			_ = q.r.removeRecords(q.r.ctx, []kv.TxnMeta{res.txn})
		}
		if q.resolve(&res) && res.record && !early {
			q.remove(res.txn)
		}
	}
}

const (
	// resolveTries bounds the tries in which nothing gets done.
	resolveTries = 5
	// resolveTimeout bounds one batch, of at most resolveChunk requests.
	resolveTimeout = 10 * time.Second
	resolveChunk   = 200
)

func (q *resolver) resolve(res *resolution) bool {
	const first = 100 * time.Millisecond
	backoff := first
	for try := 1; ; try++ {
		progress, err := q.resolveOnce(q.r.ctx, res)
		if err == nil {
			return true
		}
		if progress {
			try, backoff = 1, first
		}
		if try == resolveTries || q.r.ctx.Err() != nil {
			return false
		}
		t := time.NewTimer(backoff)
		select {
		case <-t.C:
		case <-q.r.ctx.Done():
			t.Stop()
			return false
		}
		backoff *= 2
	}
}

// resolveOnce resolves until nothing is left or a batch fails. res.spans is what is left then. progress
// says that something was done.
func (q *resolver) resolveOnce(ctx context.Context, res *resolution) (progress bool, err error) {
	for len(res.spans) > 0 {
		n := min(len(res.spans), resolveChunk)
		ba := q.r.internal()
		for _, s := range res.spans[:n] {
			ba.Requests = append(ba.Requests, &kv.ResolveIntentRequest{Span: s, Txn: res.txn, Status: res.status, IgnoredSeqs: res.ignored, Partly: true})
		}
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		br, err := q.r.cfg.Sender.Send(ctx, ba)
		cancel()
		if err != nil {
			return progress, err
		}
		var left []keys.Span
		for _, resp := range br.Responses {
			r, ok := resp.(*kv.ResolveIntentResponse)
			if !ok {
				return progress, &kv.InternalError{Detail: "a resolution was answered with something else"}
			}
			left = append(left, r.Rest...)
		}
		res.spans, progress = append(left, res.spans[n:]...), true
	}
	return progress, nil
}

// removeDelay gathers records, so that their removal costs one command for many.
const removeDelay = 100 * time.Millisecond

// remove queues a record for removal. REQUIRES: S11; every intent that it lists is resolved,
// durably: the resolutions were applied through the log.
func (q *resolver) remove(t kv.TxnMeta) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.removals = append(q.removals, t)
	if q.removing {
		return
	}
	q.removing = q.r.spawn(func() {
		timer := time.NewTimer(removeDelay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-q.r.ctx.Done():
		}
		q.mu.Lock()
		txns := q.removals
		q.removals, q.removing = nil, false
		q.mu.Unlock()
		const chunk = 500
		for from := 0; from < len(txns) && q.r.ctx.Err() == nil; from += chunk {
			// What fails here stays until CleanupRecords.
			_ = q.r.removeRecords(q.r.ctx, txns[from:min(from+chunk, len(txns))])
		}
	})
}

// removeRecords removes the records of finished transactions in one command.
func (r *Replica) removeRecords(ctx context.Context, txns []kv.TxnMeta) error {
	t, _, err := r.lease()
	if err != nil {
		return err
	}
	desc := r.desc.Load()
	var spans []concurrency.LatchSpan
	for i := range txns {
		spans = append(spans, concurrency.LatchSpan{Span: keys.Span{Key: keys.TxnRecord(txns[i].Key, txns[i].ID)}, Access: concurrency.Exclusive})
	}
	g, err := t.latches.Acquire(ctx, t.over, spans)
	if err != nil {
		return r.waitError(err)
	}
	defer t.latches.Release(g)
	b := r.cfg.Engine.NewWriteBatch()
	defer b.Close()
	for i := range txns {
		m := &txns[i]
		rec, err := eval.LoadRecord(r.cfg.Engine, m.Key, m.ID)
		if err != nil {
			return err
		}
		if rec == nil || !desc.Contains(m.Key) || (rec.Status != kv.TxnCommitted && rec.Status != kv.TxnAborted) {
			continue
		}
		if rec.Status == kv.TxnAborted { // before the record goes: it can't be made again (S10)
			t.tscache.MarkExpired(m)
		} else {
			t.tscache.MarkEnded(m)
		}
		if err := b.Delete(keys.TxnRecord(m.Key, m.ID)); err != nil {
			return err
		}
	}
	if b.Empty() || r.desc.Load() != desc {
		return nil
	}
	cmd := &raftcmd.Command{Term: t.term, Proposer: r.cfg.Node, Batch: append([]byte(nil), b.Repr()...)}
	_, err = r.cfg.Group.Propose(ctx, cmd)
	return err
}
