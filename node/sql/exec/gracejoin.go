package exec

import (
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// A hash join whose R does not fit into memory divides both sides by the hash of their keys, and
// joins a partition of one with that of the other. Where dividing does not help, because many rows
// have the same key, it reads the partition of L again for each part of R that does fit.

// joinParts are both sides on disk.
type joinParts struct {
	file *diskFile
	l, r *partitions
	at   int
	join *hashJoinOp // of the partitions before at
}

func (p *joinParts) close(rt *runtime) {
	if p == nil {
		return
	}
	if p.join != nil {
		p.join.close(rt)
		p.join = nil
	}
	p.l.close(rt)
	p.r.close(rt)
	p.file.close()
}

// divide puts the table's rows, and all that follow them, on disk.
func (o *hashJoinOp) divide(rt *runtime) error {
	f, err := rt.newDiskFile()
	if err != nil {
		return err
	}
	o.parts = &joinParts{file: f}
	rows := o.rows
	o.rows = store{width: rows.width}
	defer func() { rows.free(rt) }()
	o.clear(rt)
	rows.lend(rt, partitionBuffers)
	if o.parts.r, err = rt.partition(f, o.level, rows.width); err != nil {
		return err
	}
	for i := range rows.n {
		if i%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		mark := rt.x.Eval.Held()
		key, ok, err := rt.evalKeys(o.key[:0], o.n.RKeys, rows.row(i))
		rt.x.Eval.Release(mark)
		o.key = key
		if err == nil {
			err = o.parts.r.add(rt, key, ok, rows.row(i))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// divideLeft divides L as R was.
func (o *hashJoinOp) divideLeft(rt *runtime) error {
	p := o.parts
	err := p.r.finish(rt)
	if err != nil {
		return err
	}
	if p.l, err = rt.partition(p.file, o.level, len(o.n.L.Info().Cols)); err != nil {
		return err
	}
	// Without a match, rows of L are in the result or not.
	keep := o.n.Kind == logical.Left || o.n.Kind == logical.Full || o.n.Kind == logical.Anti
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.l.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			return p.l.finish(rt)
		}
		for i := range b.Len {
			mark := rt.x.Eval.Held()
			key, ok, err := rt.evalKeys(o.key[:0], o.n.LKeys, b.Row(i))
			rt.x.Eval.Release(mark)
			o.key = key
			if err == nil && (keep || ok && p.r.has(key)) {
				err = p.l.add(rt, key, ok, b.Row(i))
			}
			if err != nil {
				return err
			}
		}
	}
}

// nextPart joins one partition after another.
func (o *hashJoinOp) nextPart(rt *runtime, want int) (*Batch, error) {
	p := o.parts
	for {
		if p.join == nil {
			if p.at == fanout {
				return nil, nil
			}
			l, r := &p.l.parts[p.at], &p.r.parts[p.at]
			p.join = &hashJoinOp{n: o.n, l: l.scan(), r: r.scan(), level: o.level + 1}
			// One key has most of the rows, or a few have.
			if r.n > p.r.n/2 || o.level+1 == maxLevel {
				p.join.passes = &joinPasses{l: l}
			}
			p.at++
		}
		b, err := p.join.next(rt, want)
		if b != nil || err != nil {
			return b, err
		}
		p.join.close(rt)
		p.join = nil
	}
}

// joinPasses are for reading L several times.
type joinPasses struct {
	l       *diskRows
	row     int64
	matched []uint64 // a bit for each row of L that had a match
	held    int64
}

// begin prepares for a pass that is not the only one.
func (p *joinPasses) begin(rt *runtime) error {
	if p.matched != nil {
		return nil
	}
	words := p.l.n/64 + 1
	if err := rt.keep(8 * words); err != nil {
		return err
	}
	p.held, p.matched = 8*words, make([]uint64, words)
	return nil
}

func (p *joinPasses) close(rt *runtime) {
	if p != nil {
		rt.release(p.held)
		p.held, p.matched = 0, nil
	}
}

// match notes whether the next row of L has a match in this pass, and returns whether it had one before.
func (p *joinPasses) match(now bool) (before bool) {
	if p.matched == nil {
		return false
	}
	word, bit := &p.matched[p.row/64], uint64(1)<<(p.row%64)
	p.row++
	before = *word&bit != 0
	if now {
		*word |= bit
	}
	return before
}

// nextPass takes the next part of R and returns to the start of L.
func (o *hashJoinOp) nextPass(rt *runtime) error {
	o.clear(rt)
	o.l.close(rt)
	o.l, o.b, o.row, o.drained, o.passes.row = o.passes.l.scan(), nil, 0, false, 0
	return o.load(rt)
}
