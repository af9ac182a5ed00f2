package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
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

// workState is what the maintenance loop knows of one range, for all queues.
type workState struct {
	busy    atomic.Bool              // a job works on the range
	ledTerm uint64                   // the term in which the range was last seen with its lease here
	streaks map[string]failureStreak // by the kind of work; the range's running job owns it
}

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
func (s *Store) look(r *localReplica, now time.Time, slots *semaphore.Weighted, planned map[keys.RangeID]rebalance.Change) (logBytes int64, waits bool) {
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
	if r.work.busy.Load() {
		return logBytes, false
	}
	if !slots.TryAcquire(1) {
		return logBytes, true // nothing is marked as done
	}
	jobs := s.jobs(r, now, planned)
	if (worth || r.truncation.cutShort.Load()) && now.Sub(r.truncation.last) > s.truncateEvery(r) {
		r.truncation.last = now
		jobs = append(jobs, job{"truncate the log", s.truncate})
	}
	if len(jobs) == 0 {
		slots.Release(1)
		return logBytes, false
	}
	r.work.busy.Store(true)
	ok := s.spawn(func() {
		defer slots.Release(1)
		defer r.work.busy.Store(false)
		ctx, cancel := context.WithTimeout(s.ctx, workTimeout)
		defer cancel()
		for _, j := range jobs {
			s.noteResult(r, j.name, j.do(ctx, r))
		}
	})
	if !ok {
		r.work.busy.Store(false)
		slots.Release(1)
	}
	return logBytes, false
}

// truncateEvery is how often a log that is long is looked at: a witness asks another node.
func (s *Store) truncateEvery(r *localReplica) time.Duration {
	if r.witness {
		return 2 * s.cfg.Interval
	}
	return s.cfg.Interval
}

// job is work on a range.
type job struct {
	name string // of the kind
	do   func(context.Context, *localReplica) error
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
func (s *Store) noteResult(r *localReplica, name string, err error) {
	s.account(r, &r.work.streaks, name, err)
}

// account is noteResult for work that runs in a goroutine of its own, with its own streaks.
func (s *Store) account(r *localReplica, streaks *map[string]failureStreak, name string, err error) {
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
func (s *Store) jobs(r *localReplica, now time.Time, planned map[keys.RangeID]rebalance.Change) []job {
	d := r.desc()
	term, leads := r.leads()
	if !leads || d == nil {
		switch {
		case r.hasLeader():
			r.members.leaderless = time.Time{}
			if d != nil && r.trans.Muted() && r.quarantineOf(d) == kv.Trusted && now.Sub(r.quarantine.lastTry) > repairEvery {
				r.quarantine.lastTry = now
				return []job{{"report a quarantine", s.reportQuarantine}}
			}
		case r.members.leaderless.IsZero():
			r.members.leaderless, r.members.lastCheck = now, now
		case now.Sub(r.members.lastCheck) > leaderlessFor:
			r.members.lastCheck = now
			if d == nil && now.Sub(r.members.leaderless) > blankFor {
				return []job{{"remove an empty replica", s.removeBlank}}
			}
			return []job{{"check membership", s.checkMembership}, {"ensure voters", s.ensureVoters}}
		}
		return nil
	}
	r.members.leaderless = time.Time{}
	if r.inQuarantine.Load() {
		return []job{{"move the lease", s.moveLease}} // all else would rest on what it holds
	}
	if r.frozen.Load() != nil {
		return s.frozenJobs(r, now) // nothing else may change it (S20)
	}
	var jobs []job
	jobs = append(jobs, s.watchQuarantine(r, d, now)...)
	if r.work.ledTerm != term {
		r.work.ledTerm = term
		r.members.lastEnsure = now
		r.merges.coldSince = time.Time{} // what it served before is not known
		r.meta.generation.Store(0)       // the previous leaseholder may have left the record behind
	}
	if r.meta.generation.Load() < d.Generation || !r.followed(d) {
		jobs = append(jobs, job{"meta record", s.fixMeta})
	}
	if now.Sub(r.members.lastEnsure) > ensureEvery {
		r.members.lastEnsure = now
		if len(s.strangers(r, d)) > 0 {
			jobs = append(jobs, job{"ensure replicas", s.ensureReplicas})
		}
	}
	jobs = append(jobs, s.placementJobs(r, d, planned)...)
	commands := r.group.Load().Commands()
	if now.Sub(r.splits.lastSize) > sizeEvery && commands != r.splits.sizeCommands && d.RangeID != keys.MetaRangeID && !s.full.Load() {
		r.splits.lastSize, r.splits.sizeCommands = now, commands
		jobs = append(jobs, job{"split by size", s.splitBySize})
	}
	if r.load.ForeignPerSecond() > float64(s.cfg.MaxRangeBatches) && d.RangeID != keys.MetaRangeID && !s.full.Load() && now.Sub(r.splits.lastLoad) > rebalance.LoadEvery {
		r.splits.lastLoad = now
		jobs = append(jobs, job{"split by load", s.splitByLoad})
	}
	jobs = append(jobs, s.mergeJobs(r, d, now)...)
	s.finishSoon(r, now, commands)
	return append(jobs, s.gcJobs(r, now, commands)...)
}

// truncationQueue is the state of one range's log truncation. All but last is about witnesses (S22).
type truncationQueue struct {
	last     time.Time
	cutShort atomic.Bool // this witness had to drop too much of its log, and says so until it is repaired
	tails    sync.Map    // keys.ReplicaID: tail, what the range's witnesses told this leader of their logs
	atRisk   atomic.Bool // a witness had to drop what only one failure domain has
}

func (s *Store) truncate(ctx context.Context, r *localReplica) error {
	if r.witness {
		return s.truncateWitness(ctx, r)
	}
	_, err := r.group.Load().Truncate()
	if err == nil {
		s.metrics.truncations.Inc()
	}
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
