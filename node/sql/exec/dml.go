package exec

import (
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// A statement that writes runs to its end before it returns its first row, as PostgreSQL's
// do: a client that fetches only some of RETURNING's rows still gets all of the effects.

// returned are the rows of RETURNING.
type returned struct {
	rows *spool
	pos  int
	out  Batch
	buf  []types.Datum
}

func (r *returned) add(rt *runtime, exprs []expr.Expr, row []types.Datum) error {
	if exprs == nil {
		return nil
	}
	if r.buf == nil {
		r.buf = make([]types.Datum, len(exprs))
		r.rows = &spool{spills: rt.spills(), rows: store{width: len(exprs)}}
	}
	if err := rt.evalRow(exprs, row, r.buf); err != nil {
		return err
	}
	return r.rows.append(rt, r.buf)
}

// each calls f with every row of an operator.
func (rt *runtime) each(in operator, f func(row []types.Datum) error) error {
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := in.next(rt, maxInt)
		if err != nil || b == nil {
			return err
		}
		for i := 0; i < b.Len; i++ {
			mark := rt.x.Eval.Held()
			if err := f(b.Row(i)); err != nil {
				return err
			}
			rt.x.Eval.Release(mark)
		}
	}
}

// insertOp writes its input's rows.
type insertOp struct {
	n        *physical.Insert
	in       operator
	done     bool
	t        *tableWriter
	rows     []pending
	ret      returned
	affected int64
}

func (o *insertOp) written() int64    { return o.affected }
func (o *insertOp) close(rt *runtime) { o.ret.rows.free(rt); o.in.close(rt) }

func (o *insertOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.done {
		o.done = true
		if err := o.run(rt); err != nil {
			return nil, err
		}
	}
	return o.ret.rows.batch(rt, &o.ret.pos, &o.ret.out)
}

func (o *insertOp) run(rt *runtime) error {
	var err error
	if o.t, err = newWriter(&o.n.Write); err != nil {
		return err
	}
	if err := o.begin(rt); err != nil {
		return err
	}
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.in.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		mark := rt.x.Eval.Held()
		for i := 0; i < b.Len; i++ {
			if err := o.add(rt, b.Row(i)); err != nil {
				return err
			}
		}
		if err := o.flush(rt); err != nil {
			return err
		}
		rt.x.Eval.Release(mark)
	}
	return o.end(rt)
}

// prepare checks a row and computes its keys.
func (o *insertOp) prepare(rt *runtime, row []types.Datum) error {
	if err := o.t.check(rt, row); err != nil {
		return err
	}
	attrs := append([]types.Datum(nil), row...)
	p := pending{attrs: attrs, row: o.t.full(attrs)}
	var err error
	if p.entries, err = o.t.entries(rt, p.row); err != nil {
		return err
	}
	o.rows = append(o.rows, p)
	size := 24 * len(attrs)
	for i := range p.entries {
		size += 2*len(p.entries[i].key) + entryBytes // its key is in tableWriter.touched, too
	}
	return rt.x.Eval.Grow(int64(size))
}

// entryBytes is what an index entry takes until it is written, besides its key.
const entryBytes = 200

func (o *insertOp) flush(rt *runtime) error {
	defer func() { o.rows, o.t.touched = o.rows[:0], nil }()
	if len(o.rows) > 1 {
		o.t.touched = make(map[string]bool, len(o.rows))
	}
	if o.n.Conflict != nil {
		return o.flushConflict(rt)
	}
	// A duplicate key must show before a missing parent does.
	blind := rt.ec.CommitsNext && o.n.Returning == nil && !o.n.Table.ChecksLater()
	if err := o.t.insertRows(rt, o.rows, blind); err != nil {
		return err
	}
	for i := range o.rows {
		o.affected++
		if err := o.ret.add(rt, o.n.Returning, o.rows[i].attrs); err != nil {
			return err
		}
	}
	return nil
}

// targets builds the input of UPDATE and DELETE, in which no row may be twice. If a join finds a row of the
// target again, the first match counts. key is the slot of the row's key.
func (rt *runtime) targets(n physical.Node, key int) operator {
	if once(n) {
		return rt.build(n)
	}
	if l, ok := n.(*physical.LockRows); ok && len(l.Keys) == 1 {
		return rt.wrap(n, &lockRowsOp{n: l, in: rt.targets(l.In, l.Keys[0])})
	}
	return &owner{in: newDistinct(rt.build(n), []int{key}, n.Info().Cols)}
}

// once reports whether no row of the table below can be twice in what a node yields.
func once(n physical.Node) bool {
	switch v := n.(type) {
	case *physical.Scan:
		return true
	case *physical.LockRows:
		return once(v.In)
	case *physical.Filter:
		return once(v.In)
	case *physical.Project:
		return once(v.In)
	}
	return false
}

// updateOp changes rows.
type updateOp struct {
	n        *physical.Update
	in       operator
	done     bool
	ret      returned
	affected int64
}

func (o *updateOp) written() int64    { return o.affected }
func (o *updateOp) close(rt *runtime) { o.ret.rows.free(rt); o.in.close(rt) }

func (o *updateOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.done {
		o.done = true
		if err := o.run(rt); err != nil {
			return nil, err
		}
	}
	return o.ret.rows.batch(rt, &o.ret.pos, &o.ret.out)
}

// version reads a row's version from the slots after its key.
func version(row []types.Datum, key int) hlc.Timestamp {
	return hlc.Timestamp{WallNanos: row[key+1].Int(), Logical: int32(row[key+2].Int())}
}

func (o *updateOp) run(rt *runtime) error {
	t, err := newWriter(&o.n.Write)
	if err != nil {
		return err
	}
	k := len(o.n.Attrs)
	vals := make([]types.Datum, 2*k)
	old, row := vals[:k:k], vals[k:]
	return t.each(rt, o.in, catalog.TriggerUpdate, o.n.Given, func(in []types.Datum) error {
		key := keys.Key(in[o.n.Key].Bytes())
		for i, s := range o.n.Old {
			old[i] = in[s]
		}
		copy(row, old)
		if err := rt.assign(&o.n.Set, in, row); err != nil {
			return err
		}
		if ok, err := t.beforeRow(rt, catalog.TriggerUpdate, old, row); !ok || err != nil {
			return err
		}
		if err := t.check(rt, row); err != nil {
			return err
		}
		if err := t.updateRow(rt, key, version(in, o.n.Key), t.full(old), t.full(row)); err != nil {
			return err
		}
		o.affected++
		if o.n.Returning == nil {
			return nil
		}
		return o.ret.add(rt, o.n.Returning, append(append(make([]types.Datum, 0, k+len(in)), row...), in...))
	})
}

// assign sets the columns of row that a statement assigns, by what it finds in the row in.
func (rt *runtime) assign(l *physical.SetList, in, row []types.Datum) error {
	for _, e := range l.Shared {
		v, err := e.Eval(&rt.x, in)
		if err != nil {
			return err
		}
		in = append(in[:len(in):len(in)], v)
	}
	for _, s := range l.Cols {
		v, err := s.Expr.Eval(&rt.x, in)
		if err != nil {
			return err
		}
		row[s.Pos] = v
	}
	return nil
}

// deleteOp removes rows.
type deleteOp struct {
	n        *physical.Delete
	in       operator
	done     bool
	ret      returned
	affected int64
}

func (o *deleteOp) written() int64    { return o.affected }
func (o *deleteOp) close(rt *runtime) { o.ret.rows.free(rt); o.in.close(rt) }

func (o *deleteOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.done {
		o.done = true
		if err := o.run(rt); err != nil {
			return nil, err
		}
	}
	return o.ret.rows.batch(rt, &o.ret.pos, &o.ret.out)
}

func (o *deleteOp) run(rt *runtime) error {
	t, err := newWriter(&o.n.Write)
	if err != nil {
		return err
	}
	old := make([]types.Datum, len(o.n.Attrs))
	if !rt.ec.CommitsNext && slices.ContainsFunc(t.codec.Indexes, secondaryUnique) {
		o.in = &lostKeysOp{in: o.in, n: o.n, t: t}
	}
	return t.each(rt, o.in, catalog.TriggerDelete, nil, func(in []types.Datum) error {
		key := keys.Key(in[o.n.Key].Bytes())
		for i, s := range o.n.Old {
			old[i] = in[s]
		}
		if ok, err := t.beforeRow(rt, catalog.TriggerDelete, old, nil); !ok || err != nil {
			return err
		}
		if err := t.deleteRow(rt, key, version(in, o.n.Key), t.full(old)); err != nil {
			return err
		}
		o.affected++
		return o.ret.add(rt, o.n.Returning, in)
	})
}

func secondaryUnique(ic *rowio.IndexCodec) bool { return ic.Index.Unique && !ic.Index.Primary }

// lostKeysOp locks the unique keys that rows to be deleted leave, a batch at a time. A writer that wants one of
// them waits for the outcome, as after an update.
type lostKeysOp struct {
	in operator
	n  *physical.Delete
	t  *tableWriter
}

func (o *lostKeysOp) close(rt *runtime) { o.in.close(rt) }

func (o *lostKeysOp) next(rt *runtime, want int) (*Batch, error) {
	b, err := o.in.next(rt, want)
	if b == nil || err != nil {
		return nil, err
	}
	mark := rt.x.Eval.Held()
	var lost []keys.Key
	old := make([]types.Datum, len(o.n.Old))
	for r := range b.Len {
		for i, s := range o.n.Old {
			old[i] = b.Row(r)[s]
		}
		row := o.t.full(old)
		for _, ic := range o.t.codec.Indexes {
			if !secondaryUnique(ic) {
				continue
			}
			entries, err := o.t.appendEntries(rt, nil, ic, row)
			if err != nil {
				return nil, err
			}
			if len(entries) == 0 || !entries[0].unique {
				continue
			}
			key := entries[0].key
			if err := rt.x.Eval.Grow(int64(len(key)) + entryBytes); err != nil {
				return nil, err
			}
			lost = append(lost, key)
		}
	}
	if err := o.t.readUnique(rt, nil, lost, kv.LockRemoval); err != nil {
		return nil, err
	}
	rt.x.Eval.Release(mark)
	return b, nil
}
