package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/atolldb/atoll/node/sim/check"
)

const keyNames = 12

// uniqueKeys takes names, gives them back and swaps them. A name has one owner at a time.
type uniqueKeys struct {
	*ledger
	owners  map[int64]*owner
	refused []claim // names that were taken, as 23505 said
}

// claim is a transaction that did something to a name.
type claim struct {
	result
	name string
}

// owner is a row: who took which name, and who gave it back.
type owner struct {
	taken claim
	freed []claim
}

func (w *uniqueKeys) setup() []string {
	w.owners = map[int64]*owner{}
	return []string{fmt.Sprintf("CREATE TABLE %s (id bigint PRIMARY KEY, name text NOT NULL UNIQUE)", w.name)}
}

// step takes a name, frees one, or frees one and takes a later one.
func (w *uniqueKeys) step(cl *client) {
	id, freed := cl.nextID(), int64(0)
	from := cl.rng.IntN(keyNames - 1)
	to := from + 1 + cl.rng.IntN(keyNames-1-from) // in order, nobody deadlocks
	kind := cl.rng.IntN(3)                        // 0: take, 1: free, 2: both
	refused := false
	s := claim{name: fmt.Sprintf("name %02d", to)}
	old := fmt.Sprintf("name %02d", from)
	s.result = cl.transact(func(ctx context.Context, tx pgx.Tx) error {
		if kind > 0 {
			err := tx.QueryRow(ctx, "DELETE FROM "+w.name+" WHERE name = $1 RETURNING id", old).Scan(&freed)
			if errors.Is(err, pgx.ErrNoRows) {
				return errGiveUp
			}
			if err != nil {
				return err
			}
		}
		if kind == 1 {
			return nil
		}
		_, err := tx.Exec(ctx, "INSERT INTO "+w.name+" (id, name) VALUES ($1, $2)", id, s.name)
		if refused = sqlState(err) == "23505"; refused {
			return errGiveUp
		}
		return err
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if refused {
		w.refused = append(w.refused, s)
	}
	if kind != 1 {
		w.txns[id] = s.result
		w.owner(id).taken = s
	}
	if freed != 0 {
		s.name = old
		w.owner(freed).freed = append(w.owner(freed).freed, s)
	}
}

// owner returns a row's story. Its end can be told before its beginning.
func (w *uniqueKeys) owner(id int64) *owner {
	o := w.owners[id]
	if o == nil {
		o = &owner{taken: claim{result: result{Outcome: check.Unknown}}}
		w.owners[id] = o
	}
	return o
}

func (w *uniqueKeys) judge(t testing.TB, cl *client) {
	names := map[int64]string{}
	for _, c := range rowsOf(t, cl, "SELECT id, name FROM "+w.name, func(r pgx.Rows, x *nameRow) error { return r.Scan(&x.id, &x.name) }) {
		names[c.id] = c.name
	}
	w.examine(names)
	w.report(t)
}

type nameRow struct {
	id   int64
	name string
}

// examine judges the names that are taken in the end, and all that clients were told before.
func (w *uniqueKeys) examine(names map[int64]string) {
	there, holder := map[int64]bool{}, map[string]int64{}
	for id, name := range names {
		there[id] = true
		if o := w.owners[id]; o == nil || o.taken.name != name {
			w.fault(result{}, "row %x holds %q, which it never took", id, name)
		}
		if other, twice := holder[name]; twice {
			w.fault(w.txns[id], "rows %x and %x both hold %q", id, other, name)
		}
		holder[name] = id
	}
	for id, o := range w.owners {
		w.judgeOwner(id, o, there)
	}
	w.judgeOverlaps()
	w.judgeRefusals()
	w.compare(there)
}

// judgeOwner looks at what was freed, and leaves to compare what was not.
func (w *uniqueKeys) judgeOwner(id int64, o *owner, there map[int64]bool) {
	times, maybe := 0, false
	for _, f := range o.freed {
		switch f.Outcome {
		case check.Committed:
			times++
			if o.taken.Outcome == check.Aborted {
				w.fault(f.result, "row %x was freed, and its INSERT was reported as failed (%s)", id, o.taken)
			}
			if there[id] {
				w.fault(f.result, "row %x was deleted and is there", id)
			}
			if times > 1 {
				w.fault(f.result, "row %x was deleted %d times", id, times)
			}
		case check.Unknown:
			maybe = true
		}
	}
	if times > 0 || maybe && !there[id] {
		there[id] = o.taken.Outcome != check.Aborted // it was there
	}
}

// judgeOverlaps looks for a name that two rows certainly held at the same time.
func (w *uniqueKeys) judgeOverlaps() {
	type hold struct {
		id       int64
		from, to time.Time
	}
	holds := map[string][]hold{}
	for id, o := range w.owners {
		if o.taken.Outcome != check.Committed {
			continue
		}
		h := hold{id: id, from: o.taken.end, to: time.Now()}
		for _, f := range o.freed {
			if f.Outcome != check.Aborted && f.start.Before(h.to) {
				h.to = f.start
			}
		}
		if h.from.Before(h.to) {
			holds[o.taken.name] = append(holds[o.taken.name], h)
		}
	}
	for name, all := range holds {
		for i, a := range all {
			for _, b := range all[:i] {
				if a.from.Before(b.to) && b.from.Before(a.to) {
					w.fault(w.txns[a.id], "rows %x and %x (%s) held %q at the same time", a.id, b.id, w.txns[b.id], name)
				}
			}
		}
	}
}

// judgeRefusals looks for names that were called taken while nobody can have held them.
func (w *uniqueKeys) judgeRefusals() {
	byName := map[string][]*owner{}
	for _, o := range w.owners {
		if o.taken.Outcome != check.Aborted {
			byName[o.taken.name] = append(byName[o.taken.name], o)
		}
	}
	for _, r := range w.refused {
		held := false
		for _, o := range byName[r.name] {
			free := false
			for _, f := range o.freed {
				free = free || f.Outcome == check.Committed && f.end.Before(r.start)
			}
			held = held || !free && o.taken.start.Before(r.end)
		}
		if !held {
			w.fault(r.result, "%q was refused as taken, and nobody held it", r.name)
		}
	}
}

// jobQueue hands jobs to workers, which skip what others have locked. Every job is done once.
type jobQueue struct {
	*ledger
	made map[int64]result // by job
}

func (w *jobQueue) setup() []string {
	w.made = map[int64]result{}
	return []string{
		fmt.Sprintf("CREATE TABLE %s (id bigint PRIMARY KEY, state text NOT NULL)", w.name),
		fmt.Sprintf("CREATE INDEX ON %s (state, id)", w.name),
		fmt.Sprintf("CREATE TABLE %s_done (id bigint PRIMARY KEY, job bigint NOT NULL)", w.name),
		fmt.Sprintf("CREATE INDEX ON %s_done (job)", w.name),
	}
}

func (w *jobQueue) step(cl *client) {
	if cl.rng.IntN(4) == 0 {
		w.produce(cl)
		return
	}
	w.work(cl)
}

func (w *jobQueue) produce(cl *client) {
	jobs := make([]int64, 1+cl.rng.IntN(4))
	for i := range jobs {
		jobs[i] = cl.nextID()
	}
	r := cl.transact(func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO "+w.name+" (id, state) SELECT j, 'ready' FROM unnest($1::bigint[]) j", jobs)
		return err
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, j := range jobs {
		w.made[j] = r
	}
}

// work does a job: it marks or deletes the job and notes that it was done.
func (w *jobQueue) work(cl *client) {
	id := cl.nextID()
	next := "SELECT id FROM " + w.name + " WHERE state = 'ready' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
	take := next
	if cl.rng.IntN(2) == 0 {
		take = "DELETE FROM " + w.name + " WHERE id = (" + next + ") RETURNING id"
	}
	var job int64
	found := int64(1)
	r := cl.transact(func(ctx context.Context, tx pgx.Tx) error {
		err := tx.QueryRow(ctx, take).Scan(&job)
		if errors.Is(err, pgx.ErrNoRows) {
			return errGiveUp
		}
		if err != nil {
			return err
		}
		time.Sleep(time.Duration(cl.rng.IntN(20)) * time.Millisecond)
		if _, err := tx.Exec(ctx, "INSERT INTO "+w.name+"_done (id, job) VALUES ($1, $2)", id, job); err != nil {
			return err
		}
		if take != next {
			return nil
		}
		tag, err := tx.Exec(ctx, "UPDATE "+w.name+" SET state = 'done' WHERE id = $1", job)
		found = tag.RowsAffected()
		return err
	})
	if r.Outcome == check.Committed && found != 1 {
		w.fault(r, "a committed transaction had locked job %x, and its UPDATE found %d rows", job, found)
	}
	w.record(id, r)
}

func (w *jobQueue) judge(t testing.TB, cl *client) {
	eventually(t, time.Minute, w.name+" is worked off", func() string {
		w.work(cl)
		type none struct{}
		if n := len(rowsOf(t, cl, "SELECT 1 FROM "+w.name+" WHERE state = 'ready'", func(pgx.Rows, *none) error { return nil })); n > 0 {
			return fmt.Sprintf("%d jobs are left", n)
		}
		return ""
	})
	w.examine(rowsOf(t, cl, "SELECT id, job FROM "+w.name+"_done", func(r pgx.Rows, x *[2]int64) error { return r.Scan(&x[0], &x[1]) }))
	w.report(t)
}

// examine judges which transactions (the first number) did which jobs.
func (w *jobQueue) examine(log [][2]int64) {
	there, done := map[int64]bool{}, map[int64]int64{}
	for _, r := range log {
		id, job := r[0], r[1]
		there[id] = true
		if other, twice := done[job]; twice {
			w.fault(w.txns[id], "job %x was done by %x, and by %x (%s)", job, id, other, w.txns[other])
		}
		done[job] = id
	}
	for job, made := range w.made {
		by, did := done[job]
		if !did && made.Outcome == check.Committed {
			w.fault(made, "job %x was acknowledged and never done", job)
		}
		if did && made.Outcome == check.Aborted {
			w.fault(made, "job %x was done by %x, and its INSERT was reported as failed", job, by)
		}
		delete(done, job)
	}
	for job, by := range done {
		w.fault(w.txns[by], "job %x was done and never made", job)
	}
	w.compare(there)
}
