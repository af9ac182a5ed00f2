package store

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/store/rebalance"
)

const (
	workers       = 16               // ranges worked on at a time
	workTimeout   = 2 * time.Minute  // for one range
	sizeEvery     = 10 * time.Second // between looks at a range's size
	ensureEvery   = 5 * time.Second  // between reminders to a follower without a replica
	leaderlessFor = 10 * time.Second // before a replica asks whether it still belongs
	blankFor      = time.Minute      // before one goes that no leader ever sent anything
	repairEvery   = 2 * time.Second  // between tries to quarantine a replica
	flushEvery    = 10 * time.Second // flushes for the sake of long logs
	longLog       = 32 << 20         // bytes
)

// maintain looks at every range once per interval, and sooner again at those for which no
// worker was free. A quiet range costs a few loads from memory.
func (s *Store) maintain() {
	tick := time.NewTimer(s.cfg.Interval)
	defer tick.Stop()
	slots := semaphore.NewWeighted(workers)
	var lastFlush, lastAsk, lastLoad time.Time
	var planned map[keys.RangeID]rebalance.Change
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		s.checkDisk()
		s.planner.TrackHealth(now)
		if now.Sub(lastAsk) > rebalance.AskEvery {
			lastAsk = now
			s.spawnOnce(&s.asking, s.askNodes)
		}
		if now.Sub(lastLoad) >= rebalance.LoadEvery {
			lastLoad = now
			s.measureLoad(now)
		}
		if changes, due := s.planner.Plan(now); due {
			planned = changes
		}
		var logBytes int64
		again := s.cfg.Interval
		for _, r := range s.all() {
			if s.ctx.Err() != nil {
				return
			}
			n, waits := s.look(r, now, slots, planned)
			logBytes += n
			if waits {
				again = min(again, busyAgain)
			}
		}
		// What was removed gives its space back once that is flushed.
		if (logBytes > longLog || s.SpaceShort()) && now.Sub(lastFlush) > flushEvery {
			lastFlush = now
			s.metrics.flushes.Inc()
			s.spawn(func() { _ = s.state.Flush() })
		}
		if s.draining.Load() || s.full.Load() {
			s.spawnOnce(&s.shedding, func() { s.shedLeases(s.ctx) })
		}
		tick.Reset(again)
	}
}

// busyAgain is when ranges that found no free worker are looked at again.
const busyAgain = 20 * time.Millisecond

// look decides what a range needs, from memory, and starts a worker. It returns the bytes
// of a log that waits for a flush, and whether the range waits for a worker.
func (s *Store) look(r *rep, now time.Time, slots *semaphore.Weighted, planned map[keys.RangeID]rebalance.Change) (logBytes int64, waits bool) {
	g := r.group.Load()
	if g == nil || r.mergedAway.Load() {
		return 0, false
	}
	if rr := r.replica.Load(); rr != nil {
		rr.ForgetFinished(now)
	}
	bytes, worth := g.Truncatable()
	if worth {
		logBytes = bytes
	}
	if r.busy.Load() {
		return logBytes, false
	}
	if !slots.TryAcquire(1) {
		return logBytes, true // nothing is marked as done
	}
	jobs := s.jobs(r, now, planned)
	if (worth || r.cutShort.Load()) && now.Sub(r.q.lastTruncate) > s.truncateEvery(r) {
		r.q.lastTruncate = now
		jobs = append(jobs, job{"truncate the log", s.truncate})
	}
	if len(jobs) == 0 {
		slots.Release(1)
		return logBytes, false
	}
	r.busy.Store(true)
	ok := s.spawn(func() {
		defer slots.Release(1)
		defer r.busy.Store(false)
		ctx, cancel := context.WithTimeout(s.ctx, workTimeout)
		defer cancel()
		for _, j := range jobs {
			s.noteResult(r, j.name, j.do(ctx, r))
		}
	})
	if !ok {
		r.busy.Store(false)
		slots.Release(1)
	}
	return logBytes, false
}

// truncateEvery is how often a log that is long is looked at: a witness asks another node.
func (s *Store) truncateEvery(r *rep) time.Duration {
	if r.witness {
		return 2 * s.cfg.Interval
	}
	return s.cfg.Interval
}

// job is work on a range.
type job struct {
	name string // of the kind
	do   func(context.Context, *rep) error
}

// failureStreak is a run of failures of one kind of work on a range: when it began, when the work last failed,
// and when the store last warned of it.
type failureStreak struct{ since, last, said time.Time }

// warnAfter is how long work on a range may fail before the store warns, and how often it warns then. A pause
// of that length ends a streak.
const warnAfter = time.Minute

// maxWarnings bounds the warnings of the whole store per warnAfter: in an outage all ranges fail.
const maxWarnings = 10

// allowWarning rate-limits warnings of repeated failures to maxWarnings per warnAfter.
func (s *Store) allowWarning(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.said.since) >= warnAfter {
		s.said.since, s.said.n = now, 0
	}
	s.said.n++
	return s.said.n <= maxWarnings
}

// noteResult records the result of work on a range. It runs in the goroutine that works on the range.
func (s *Store) noteResult(r *rep, name string, err error) { s.account(r, &r.streaks, name, err) }

// account is noteResult for work that runs in a goroutine of its own, with its own streaks.
func (s *Store) account(r *rep, streaks *map[string]failureStreak, name string, err error) {
	if err == nil {
		delete(*streaks, name)
		return
	}
	if s.ctx.Err() != nil {
		return // the store closes
	}
	s.metrics.failures.Inc()
	now := time.Now()
	t, ok := (*streaks)[name]
	if !ok || now.Sub(t.last) >= warnAfter {
		t = failureStreak{since: now, said: now}
	}
	t.last = now
	if now.Sub(t.said) >= warnAfter && s.allowWarning(now) {
		t.said = now
		s.logger.Warn("work on a range fails again and again; it is tried on", "range", r.rangeID, "work", name,
			"seconds", int(now.Sub(t.since).Seconds()), "err", err)
	} else {
		s.logger.Debug("work on a range failed and is tried again", "range", r.rangeID, "work", name, "err", err)
	}
	if *streaks == nil {
		*streaks = map[string]failureStreak{}
	}
	(*streaks)[name] = t
}

// jobs returns what is due. It runs in the maintenance goroutine, and only while no job of
// the range runs.
func (s *Store) jobs(r *rep, now time.Time, planned map[keys.RangeID]rebalance.Change) []job {
	d := r.desc()
	term, leads := r.leads()
	if !leads || d == nil {
		if r.hasLeader() {
			r.q.leaderless = time.Time{}
			if d != nil && r.trans.Muted() && r.quarantineOf(d) == kv.Trusted && now.Sub(r.q.lastQuarantine) > repairEvery {
				r.q.lastQuarantine = now
				return []job{{"report a quarantine", s.reportQuarantine}}
			}
		} else if r.q.leaderless.IsZero() {
			r.q.leaderless, r.q.lastMember = now, now
		} else if now.Sub(r.q.lastMember) > leaderlessFor {
			r.q.lastMember = now
			if d == nil && now.Sub(r.q.leaderless) > blankFor {
				return []job{{"remove an empty replica", s.removeBlank}}
			}
			return []job{{"check membership", s.checkMembership}, {"ensure voters", s.ensureVoters}}
		}
		return nil
	}
	r.q.leaderless = time.Time{}
	if r.inQuarantine.Load() {
		return []job{{"move the lease", s.moveLease}} // all else would rest on what it holds
	}
	if r.frozen.Load() != nil {
		return s.frozenJobs(r, now) // nothing else may change it (S20)
	}
	var jobs []job
	jobs = append(jobs, s.watchQuarantine(r, d, now)...)
	if r.q.ledTerm != term {
		r.q.ledTerm = term
		r.q.lastEnsure = now
		r.q.coldSince = time.Time{} // what it served before is not known
		r.metaGen.Store(0)          // whoever led before may have left the record behind
	}
	if r.metaGen.Load() < d.Generation || !r.followed(d) {
		jobs = append(jobs, job{"meta record", s.fixMeta})
	}
	if now.Sub(r.q.lastEnsure) > ensureEvery {
		r.q.lastEnsure = now
		if len(s.strangers(r, d)) > 0 {
			jobs = append(jobs, job{"ensure replicas", s.ensureReplicas})
		}
	}
	jobs = append(jobs, s.placementJobs(r, d, planned)...)
	commands := r.group.Load().Commands()
	if now.Sub(r.q.lastSize) > sizeEvery && commands != r.q.sizeCommands && d.RangeID != keys.MetaRangeID && !s.full.Load() {
		r.q.lastSize, r.q.sizeCommands = now, commands
		jobs = append(jobs, job{"split by size", s.splitBySize})
	}
	if r.load.ForeignPerSecond() > float64(s.cfg.MaxRangeBatches) && d.RangeID != keys.MetaRangeID && !s.full.Load() && now.Sub(r.q.lastLoad) > rebalance.LoadEvery {
		r.q.lastLoad = now
		jobs = append(jobs, job{"split by load", s.splitByLoad})
	}
	jobs = append(jobs, s.mergeJobs(r, d, now)...)
	s.finishSoon(r, now, commands)
	return append(jobs, s.gcJobs(r, now, commands)...)
}

// followed reports whether the descriptor names what the raft configuration names. Both are
// compared anew only when one of them is another than when they agreed last.
func (r *rep) followed(d *kv.RangeDescriptor) bool {
	st := r.group.Load().State()
	if r.q.agreedDesc == d && r.q.agreedConfig == st.ConfigIndex {
		return true
	}
	if !sameMembers(st.Config, d) {
		return false
	}
	r.q.agreedDesc, r.q.agreedConfig = d, st.ConfigIndex
	return true
}

func (s *Store) truncate(ctx context.Context, r *rep) error {
	if r.witness {
		return s.truncateWitness(ctx, r)
	}
	_, err := r.group.Load().Truncate()
	if err == nil {
		s.metrics.truncations.Inc()
	}
	return err
}

// fixMeta makes descriptor and meta record follow the configuration (S19, S29).
func (s *Store) fixMeta(ctx context.Context, r *rep) error {
	r.admin.Lock()
	defer r.admin.Unlock()
	return s.settle(ctx, r)
}

// goneAfter is how long a follower on a live node, which has acknowledged entries, may be silent
// before its node is asked whether it still has it. Idle ones answer every nine seconds.
const goneAfter = 2 * freshContact

// strangers returns the live followers that have acknowledged nothing and have not answered, or
// have fallen silent.
func (s *Store) strangers(r *rep, d *kv.RangeDescriptor) []kv.ReplicaDescriptor {
	var out []kv.ReplicaDescriptor
	for _, rd := range d.Replicas {
		if rd.Node == s.cfg.Node || !s.cfg.Support.Live(rd.Node) {
			continue
		}
		id := raftnet.ServerID(rd.Node, rd.Replica)
		p := r.group.Load().Peer(id)
		patience := ensureEvery
		if p.Match > 0 {
			patience = goneAfter
		}
		if !p.Snapshot && r.trans.Silence(id) >= patience {
			out = append(out, rd)
		}
	}
	return out
}

// ensureReplicas makes replicas that followers lack: one that never heard of the range, or
// whose split came with a snapshot of the left side, can't be reached by raft.
func (s *Store) ensureReplicas(ctx context.Context, r *rep) error {
	d := r.desc().Clone()
	var errs []error
	for _, rd := range s.strangers(r, &d) {
		err := s.createReplica(ctx, rd.Node, rd.Replica, &d)
		if spent := (*spentError)(nil); errors.As(err, &spent) {
			r.noteGone(rd.Replica)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// ensureVoters makes replicas that other voters lack while the range has no leader. A voter whose
// split came with a snapshot of the left side may never have been reached by a leader of the right
// side; were the others lost but one, its vote is what a quorum needs. It has acknowledged nothing
// under its ID, or it would have its replica (S18), so an empty log is what it may vote with.
func (s *Store) ensureVoters(ctx context.Context, r *rep) error {
	d := r.desc()
	if d == nil {
		return nil
	}
	var errs []error
	for _, rd := range d.Replicas {
		if rd.Node != s.cfg.Node && rd.Type.Votes() && s.cfg.Support.Live(rd.Node) {
			errs = append(errs, s.createReplica(ctx, rd.Node, rd.Replica, d))
		}
	}
	return errors.Join(errs...)
}

// checkMembership asks meta whether this replica still belongs to its range: the message
// that it was removed may have been lost.
func (s *Store) checkMembership(ctx context.Context, r *rep) error {
	d := r.desc()
	if d == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metaTimeout)
	defer cancel()
	now, err := s.lookup(ctx, d.Start)
	if err == nil && s.mergedSince(d, now) && !r.hasLeader() {
		return s.dropLeftOver(r)
	}
	if err != nil || now.RangeID != d.RangeID || now.Generation < d.Generation {
		return err
	}
	if s.isMember(now, r.id) || r.hasLeader() { // a leader that has appeared counts on it
		return nil
	}
	return s.removeIfStale(r.id, now)
}

// removeBlank removes a replica that a change made and that was given up before any leader reached it. It leaves no
// tombstone: since it has neither voted nor acknowledged anything, it may be made again under its ID (S18). Were
// it a voter after all, the range might need its vote.
func (s *Store) removeBlank(_ context.Context, r *rep) error {
	s.structure.Lock()
	defer s.structure.Unlock()
	if _, ok := s.splitPending(r.rangeID); ok {
		return nil // it is about to get what a split wrote
	}
	blank, err := r.group.Load().Blank()
	if err != nil || !blank || s.get(r.rangeID) != r || r.hasLeader() || r.trans.Muted() {
		return err
	}
	s.pause()
	r.close()
	// Only now can't it vote any more, or take a copy.
	if blank, err = r.group.Load().Blank(); err != nil || !blank {
		return errors.Join(err, s.startAgain(r))
	}
	err = s.log.UpdateLocal(func(u *storage.LocalUpdate) error {
		return errors.Join(u.RemoveLog(r.rangeID, r.id), u.Delete(recordKey(replicaPrefix, r.rangeID)))
	})
	if err != nil {
		return err
	}
	s.logger.Info("removed a replica that never had a leader", "range", r.rangeID, "replica", r.id)
	s.forget(r)
	return nil
}

// startAgain starts a closed replica that was empty a moment ago: with its data, if it has got a copy since.
func (s *Store) startAgain(r *rep) error {
	rec := replicaRecord{rangeID: r.rangeID, replica: r.id, witness: r.witness}
	if st := r.group.Load().State(); !st.Initialized() {
		return s.startEmpty(rec)
	}
	_, err := s.start(rec)
	return err
}

// spawnOnce runs fn in a goroutine unless the last one of the same flag still runs.
func (s *Store) spawnOnce(flag interface {
	CompareAndSwap(old, new bool) bool
	Store(bool)
}, fn func()) {
	if !flag.CompareAndSwap(false, true) {
		return
	}
	if !s.spawn(func() { defer flag.Store(false); fn() }) {
		flag.Store(false)
	}
}
