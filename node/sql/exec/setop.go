package exec

import (
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// newSetOp makes UNION, INTERSECT and EXCEPT. Without ALL, their rows are made distinct.
func newSetOp(n *physical.SetOp, l, r operator) operator {
	on, typ := wholeRow(n.Cols)
	var op operator = &appendOp{l: l, r: r}
	if n.Kind != logical.Union {
		op = &setOp{n: n, l: l, r: r, on: on, typ: typ}
	}
	if n.All {
		return op
	}
	return newDistinct(op, on, n.Cols)
}

// appendOp yields L's rows, then R's.
type appendOp struct {
	l, r  operator
	right bool
}

func (o *appendOp) close(rt *runtime) { o.l.close(rt); o.r.close(rt) }
func (o *appendOp) next(rt *runtime, want int) (*Batch, error) {
	if !o.right {
		if b, err := o.l.next(rt, want); b != nil || err != nil {
			return b, err
		}
		o.right = true
	}
	return o.r.next(rt, want)
}

// setOp is INTERSECT and EXCEPT. It counts R's rows, then looks L's up. If there are too many, both
// sides are divided on disk, R as keys and their numbers.
type setOp struct {
	n     *physical.SetOp
	l, r  operator
	on    []int
	typ   []types.OID
	open  bool
	count map[string]int64
	size  int64
	key   []byte

	file  *diskFile
	lp    *partitions
	rp    *partitions
	level int // above 0, R is what was counted before
	at    int
	part  *setOp // of the partitions before at
}

func (o *setOp) close(rt *runtime) {
	o.forget(rt)
	if o.part != nil {
		o.part.close(rt)
		o.part = nil
	}
	o.lp.close(rt)
	o.rp.close(rt)
	o.file.close()
	o.l.close(rt)
	o.r.close(rt)
}

func (o *setOp) forget(rt *runtime) {
	rt.release(o.size)
	o.size, o.count = 0, nil
}

// load counts R's rows.
func (o *setOp) load(rt *runtime) error {
	o.open, o.count = true, map[string]int64{}
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.r.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		for i := range b.Len {
			row, n := b.Row(i), int64(1)
			if o.level > 0 {
				o.key, n = append(o.key[:0], row[0].Bytes()...), row[1].Int()
			} else {
				o.key = hashKey(o.key[:0], o.on, o.typ, row)
			}
			if err := o.add(rt, n); err != nil {
				return err
			}
		}
		if rt.mem.scarce(o.size) && o.divisible(rt) {
			if err := o.divide(rt); err != nil {
				return err
			}
		}
	}
	if o.rp == nil {
		return nil
	}
	return o.divideLeft(rt)
}

// divisible reports whether dividing what was counted can help: one key stays in one partition.
func (o *setOp) divisible(rt *runtime) bool {
	return len(o.count) > 1 && o.level+1 < maxLevel && rt.spills()
}

// add counts a key n times more.
func (o *setOp) add(rt *runtime, n int64) error {
	if o.rp != nil {
		return o.putAside(rt, o.key, n)
	}
	if have := o.count[string(o.key)]; have > 0 {
		o.count[string(o.key)] = have + n
		return nil
	}
	size := int64(len(o.key)) + 48
	if err := rt.keep(size); err != nil {
		if !outOfMemory(err) || o.size < minSpill || !o.divisible(rt) {
			return err
		}
		if err := o.divide(rt); err != nil {
			return err
		}
		return o.putAside(rt, o.key, n)
	}
	o.size += size
	o.count[string(o.key)] = n
	return nil
}

func (o *setOp) putAside(rt *runtime, key []byte, n int64) error {
	return o.rp.add(rt, key, true, []types.Datum{types.NewBytes(key), types.NewInt(n)})
}

// divide puts what was counted, and all that follows, on disk.
func (o *setOp) divide(rt *runtime) (err error) {
	if o.file, err = rt.newDiskFile(); err != nil {
		return err
	}
	count := o.count
	o.forget(rt)
	if o.rp, err = rt.partition(o.file, o.level, 2); err != nil {
		return err
	}
	steps := 0
	for k, n := range count {
		if steps++; steps%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		if err := o.putAside(rt, []byte(k), n); err != nil {
			return err
		}
	}
	return nil
}

func (o *setOp) divideLeft(rt *runtime) error {
	err := o.rp.finish(rt)
	if err != nil {
		return err
	}
	if o.lp, err = rt.partition(o.file, o.level, len(o.n.Cols)); err != nil {
		return err
	}
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.l.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			return o.lp.finish(rt)
		}
		for i := range b.Len {
			o.key = hashKey(o.key[:0], o.on, o.typ, b.Row(i))
			if err := o.lp.add(rt, o.key, true, b.Row(i)); err != nil {
				return err
			}
		}
	}
}

// keep reports whether a row of L is in the result.
func (o *setOp) keep(row []types.Datum) bool {
	o.key = hashKey(o.key[:0], o.on, o.typ, row)
	n := o.count[string(o.key)]
	if n > 0 && o.n.All {
		o.count[string(o.key)] = n - 1
	}
	return n > 0 == (o.n.Kind == logical.Intersect)
}

func (o *setOp) next(rt *runtime, want int) (*Batch, error) {
	if !o.open {
		if err := o.load(rt); err != nil {
			return nil, err
		}
	}
	if o.rp != nil {
		return o.nextPart(rt, want)
	}
	for {
		if err := rt.yield(); err != nil {
			return nil, err
		}
		b, err := o.l.next(rt, want)
		if err != nil || b == nil {
			return nil, err
		}
		kept := 0
		for i := range b.Len {
			row := b.Row(i)
			if !o.keep(row) {
				continue
			}
			if kept != i {
				copy(b.Row(kept), row)
			}
			kept++
		}
		if kept > 0 {
			b.Len, b.Data = kept, b.Data[:kept*b.Width]
			return b, nil
		}
	}
}

func (o *setOp) nextPart(rt *runtime, want int) (*Batch, error) {
	for {
		if o.part == nil {
			if o.at == fanout {
				return nil, nil
			}
			o.part = &setOp{n: o.n, l: o.lp.parts[o.at].scan(), r: o.rp.parts[o.at].scan(), on: o.on, typ: o.typ, level: o.level + 1}
			o.at++
		}
		if b, err := o.part.next(rt, want); b != nil || err != nil {
			return b, err
		}
		o.part.close(rt)
		o.part = nil
	}
}
