package exec

import (
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// At READ COMMITTED a row is locked in its newest version, while the index entry that led to it is
// as of the statement's snapshot. As in PostgreSQL, a row that the condition on the index no longer
// holds for is left out.

// keyReader decodes the columns of the scan's index from a row of the primary index.
func keyReader(c *rowio.Codec, n *physical.Scan) *rowio.Reader {
	if !n.Index.Plain() {
		return nil // the scan's filter has all conditions
	}
	ids := slices.Clone(n.Index.Suffix)
	for _, ic := range slices.Concat(n.Index.Columns, n.Table.Primary.Columns) {
		ids = append(ids, ic.Column)
	}
	slices.Sort(ids)
	var cols []rowio.Column
	for _, id := range slices.Compact(ids) {
		pos := columnPos(n, id)
		cols = append(cols, rowio.Column{Pos: pos, Slot: pos})
	}
	return c.NewReader(c.Indexes[0], cols)
}

// has reports whether a row still has the index entry by which it was found. buf has the width of
// the table.
func (r *scanReader) has(entry, row *kv.KeyValue, buf []types.Datum) (bool, error) {
	if row.Version == entry.Version {
		return true, nil // one transaction wrote both
	}
	if err := r.key.Decode(row.Key, row.Value, buf); err != nil {
		return false, err
	}
	key, err := r.ix.EncodeKey(buf)
	return err == nil && key.Equal(entry.Key), err
}

// rescan looks again at rows of a scan that had changed before they were locked.
type rescan struct {
	n    *physical.Scan
	r    *scanReader
	area area // keys and spans count only if the scan read another index than the rows' own
	buf  []types.Datum
}

func newRescan(rt *runtime, n *physical.Scan) (*rescan, error) {
	n, err := rt.chosen(n)
	if err != nil {
		return nil, err
	}
	r, err := readerOf(n)
	if err != nil {
		return nil, err
	}
	s := &rescan{n: n, r: r, buf: make([]types.Datum, len(n.Table.Columns))}
	if s.area.cond = n.Filter; n.Primary || len(n.Keyed) > 0 {
		s.area, err = areaOf(rt, n, r.ix)
	}
	return s, err
}

// matches decodes the newest version of a row over the one that was read, and reports whether the
// scan's conditions hold for it.
func (s *rescan) matches(rt *runtime, e *kv.KeyValue, row []types.Datum) (bool, error) {
	if s.n.Primary && s.r.key != nil {
		if err := s.r.key.Decode(e.Key, e.Value, s.buf); err != nil {
			return false, err
		}
		key, err := s.r.ix.EncodeKey(s.buf)
		if err != nil || !slices.ContainsFunc(s.area.keys, key.Equal) && !slices.ContainsFunc(s.area.spans, func(p keys.Span) bool { return p.Contains(key) }) {
			return false, err
		}
	}
	if err := s.r.decode(s.n, e, row); err != nil || len(s.area.cond) == 0 {
		return err == nil, err
	}
	return rt.truthy(s.area.cond, row)
}

func errRowChanged() error {
	return &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "a row changed before it was locked"}
}

// joinedRows looks again at rows that were joined, computed or sorted when one of the locked tables' rows has changed.
type joinedRows struct {
	n       *physical.Recheck
	readers []*rowio.Reader // for each table
	same    []types.Datum
}

func newJoinedRows(n *physical.LockRows) (*joinedRows, error) {
	j := &joinedRows{n: n.Recheck, same: make([]types.Datum, len(n.Recheck.Same))}
	for i, t := range n.Tables {
		c, err := rowio.For(t)
		if err != nil {
			return nil, err
		}
		var cols []rowio.Column
		for _, s := range n.Recheck.Tables[i].Columns {
			cols = append(cols, rowio.Column{Pos: slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return c.ID == s.Column }), Slot: s.Slot})
		}
		j.readers = append(j.readers, c.NewReader(c.Indexes[0], cols))
	}
	return j, nil
}

// matches puts the newest version of the i-th table's row into a row, and reports whether the conditions hold for it.
func (j *joinedRows) matches(rt *runtime, i int, key keys.Key, a *kv.GetResponse, row []types.Datum) (bool, error) {
	for k, s := range j.n.Same {
		j.same[k] = row[s.Slot]
	}
	if err := j.readers[i].Decode(key, a.Value, row); err != nil {
		return false, err
	}
	t := &j.n.Tables[i]
	for _, s := range t.Wall {
		row[s] = types.NewInt(a.Version.WallNanos)
	}
	for _, s := range t.Logical {
		row[s] = types.NewInt(int64(a.Version.Logical))
	}
	if ok, err := rt.truthy(t.Conds, row); err != nil || !ok {
		return false, err
	}
	for _, c := range j.n.Computed {
		v, err := c.Expr.Eval(&rt.x, row)
		if err != nil {
			return false, err
		}
		row[c.Pos] = v
	}
	for k, s := range j.n.Same {
		if !types.Equal(s.Type, j.same[k], row[s.Slot]) {
			return false, errRowChanged()
		}
	}
	return true, nil
}

// Rows are known by their primary keys. An update that gives a row another one deletes it at the old key, as if it
// had gone, and another row may take that key at once. So the update also deletes moveKey of the old key, where
// nothing ever is: all that stays is the time. A statement that waited to lock the row must find it again.

// moveKey is the key that a row's update deletes when the row leaves key. No row has it, since it goes on after
// the last column.
func moveKey(key keys.Key) keys.Key { return append(key[:len(key):len(key)], 'm') }

// place is where a statement found a row, and since when the row, or what led to it, was there.
type place struct {
	key  keys.Key
	seen hlc.Timestamp
}

// stayed fails if one of the rows has got another primary key since. Then the statement must run again.
// REQUIRES: the keys are locked.
func (rt *runtime) stayed(rows []place) error {
	ks := make([]keys.Key, len(rows))
	for i := range rows {
		ks[i] = moveKey(rows[i].key)
	}
	for f := new(fetcher); len(ks) > 0; {
		mark := rt.x.Eval.Held()
		resp, err := f.get(rt, ks, txn.ReadOptions{Newest: true})
		if err != nil {
			return err
		}
		rt.x.Eval.Release(mark)
		for i := range resp {
			if rows[i].seen.Less(resp[i].Version) {
				return &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "a row got another primary key before it was locked"}
			}
		}
		ks, rows = ks[len(resp):], rows[len(resp):]
	}
	return nil
}
