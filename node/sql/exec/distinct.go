package exec

import (
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// hashKey appends the key under which rows are the same if the values of some slots are.
func hashKey(dst []byte, on []int, typ []types.OID, row []types.Datum) []byte {
	for i, s := range on {
		dst = expr.AppendHashKey(dst, expr.HashNormal(typ[i], row[s]))
	}
	return dst
}

// wholeRow returns the slots and types with which hashKey compares rows as a whole.
func wholeRow(cols []logical.Column) (on []int, typ []types.OID) {
	for i, c := range cols {
		on, typ = append(on, i), append(typ, c.Typ)
	}
	return on, typ
}

// distinctOp keeps the first row for each key, in the order of its input. Keys that it has no memory
// to remember are divided on disk, each row behind its number, and looked at in the end.
type distinctOp struct {
	in   operator
	on   []int
	typ  []types.OID // of on
	seen map[string]struct{}
	size int64
	key  []byte

	ended bool // the input is at its end
	n     int64
	row   []types.Datum
	file  *diskFile
	parts *partitions
	level int // above 0, the input's rows have numbers
	at    int
	part  *distinctOp // of the partitions before at
	rest  *sorter     // what the partitions yield, by number
	out   Batch
}

func newDistinct(in operator, on []int, cols []logical.Column) *distinctOp {
	o := &distinctOp{in: in, on: on}
	for _, s := range on {
		o.typ = append(o.typ, cols[s].Typ)
	}
	return o
}

func (o *distinctOp) close(rt *runtime) {
	o.forget(rt)
	if o.part != nil {
		o.part.close(rt)
		o.part = nil
	}
	if o.rest != nil {
		o.rest.close(rt)
	}
	o.parts.close(rt)
	o.file.close()
	o.in.close(rt)
}

func (o *distinctOp) forget(rt *runtime) {
	rt.release(o.size)
	o.size, o.seen = 0, nil
}

func (o *distinctOp) next(rt *runtime, _ int) (*Batch, error) {
	if o.seen == nil && !o.ended {
		o.seen = map[string]struct{}{}
	}
	for !o.ended {
		if err := rt.yield(); err != nil {
			return nil, err
		}
		b, err := o.in.next(rt, maxInt)
		if err != nil {
			return nil, err
		}
		if b == nil {
			o.ended = true
			o.forget(rt)
			break
		}
		if err := o.filter(rt, b); err != nil {
			return nil, err
		}
		if o.parts == nil && rt.mem.scarce(o.size) && rt.spills() {
			if err := o.divide(rt, b.Width); err != nil {
				return nil, err
			}
		}
		if b.Len > 0 {
			return b, nil
		}
	}
	if o.parts == nil {
		return nil, nil
	}
	if o.level > 0 {
		return o.nextPart(rt)
	}
	return o.ordered(rt)
}

// filter keeps the rows of a batch whose keys are new.
func (o *distinctOp) filter(rt *runtime, b *Batch) error {
	kept := 0
	for i := range b.Len {
		row := b.Row(i)
		o.key = hashKey(o.key[:0], o.on, o.typ, row)
		if _, dup := o.seen[string(o.key)]; dup {
			continue
		}
		if o.parts != nil {
			if err := o.putAside(rt, row); err != nil {
				return err
			}
			continue
		}
		size := int64(len(o.key)) + 48
		if err := rt.keep(size); err != nil {
			if !outOfMemory(err) || o.size < minSpill || !rt.spills() {
				return err
			}
			if err := o.divide(rt, b.Width); err != nil {
				return err
			}
			if err := o.putAside(rt, row); err != nil {
				return err
			}
			continue
		}
		o.size += size
		o.seen[string(o.key)] = struct{}{}
		if kept != i {
			copy(b.Row(kept), row)
		}
		kept++
	}
	b.Len, b.Data = kept, b.Data[:kept*b.Width]
	return nil
}

// divide makes rows with further keys go to disk. Those that were seen stay in memory until the
// input ends.
func (o *distinctOp) divide(rt *runtime, width int) (err error) {
	if o.file, err = rt.newDiskFile(); err != nil {
		return err
	}
	if o.level == 0 {
		width++
	}
	o.row = make([]types.Datum, width)
	o.parts, err = rt.partition(o.file, o.level, width)
	return err
}

func (o *distinctOp) putAside(rt *runtime, row []types.Datum) error {
	if o.level == 0 {
		o.n++
		o.row[0] = types.NewInt(o.n)
		copy(o.row[1:], row)
		row = o.row
	}
	return o.parts.add(rt, o.key, true, row)
}

// nextPart yields what one partition after another has.
func (o *distinctOp) nextPart(rt *runtime) (*Batch, error) {
	if o.parts.held > 0 {
		if err := o.parts.finish(rt); err != nil {
			return nil, err
		}
	}
	for {
		if o.part == nil {
			if o.at == fanout {
				return nil, nil
			}
			on := o.on
			if o.level == 0 {
				on = make([]int, len(o.on))
				for i, s := range o.on {
					on[i] = s + 1
				}
			}
			o.part = &distinctOp{in: o.parts.parts[o.at].scan(), on: on, typ: o.typ, level: o.level + 1}
			o.at++
		}
		if b, err := o.part.next(rt, maxInt); b != nil || err != nil {
			return b, err
		}
		o.part.close(rt)
		o.part = nil
	}
}

// ordered yields the rows that were put aside in their order.
func (o *distinctOp) ordered(rt *runtime) (*Batch, error) {
	if o.rest == nil {
		o.rest = &sorter{ord: byNumber, spills: true, rows: store{width: len(o.row)}}
		for {
			if err := rt.yield(); err != nil {
				return nil, err
			}
			b, err := o.nextPart(rt)
			if err != nil {
				return nil, err
			}
			if b == nil {
				break
			}
			if err := o.rest.addAll(rt, b); err != nil {
				return nil, err
			}
		}
		if err := o.rest.finish(rt); err != nil {
			return nil, err
		}
	}
	return o.rest.batch(rt, 1, &o.out)
}
