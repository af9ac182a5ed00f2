package exec

import (
	"bytes"
	"slices"

	"github.com/atolldb/atoll/node/encoding"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// maxKeys bounds how many keys or spans several lists of one scan make together.
const maxKeys = 100_000

// maxSpans bounds how many spans an array makes: each takes a request.
const maxSpans = 10_000

// scanReader is what a scan needs to decode rows; it is made once for a plan.
type scanReader struct {
	codec *rowio.Codec
	ix    *rowio.IndexCodec
	rows  *rowio.Reader // the wanted columns, from the index that holds the rows
	// entry decodes the primary key's columns from an entry of a secondary index, into a row
	// of the table's shape.
	entry *rowio.Reader
	key   *rowio.Reader // see keyReader
}

func readerOf(n *physical.Scan) (*scanReader, error) {
	if r, ok := n.Memo.Load().(*scanReader); ok {
		return r, nil
	}
	c, err := rowio.For(n.Table)
	if err != nil {
		return nil, err
	}
	r := &scanReader{codec: c, ix: c.Index(n.Index)}
	var cols []rowio.Column
	for slot, a := range n.Attrs {
		cols = append(cols, rowio.Column{Pos: columnPos(n, a.ID), Slot: slot})
	}
	from := r.ix
	if n.Primary {
		from = c.Indexes[0]
		var pk []rowio.Column
		for _, ic := range n.Table.Primary.Columns {
			p := columnPos(n, ic.Column)
			pk = append(pk, rowio.Column{Pos: p, Slot: p})
		}
		r.entry, r.key = c.NewReader(r.ix, pk), keyReader(c, n)
	}
	r.rows = c.NewReader(from, cols)
	n.Memo.Store(r)
	return r, nil
}

// lockedRows bounds the rows that one scan locks. UPDATE and DELETE write them before they read on, and
// what is written as an intent needs no lock: so they never come near the limit of locks.
const lockedRows = 10_000

// scanOp reads a table.
type scanOp struct {
	n       *physical.Scan
	r       *scanReader
	open    bool
	keys    []keys.Key    // point reads left
	spans   []keys.Span   // scans left; the first is under way
	entries []kv.KeyValue // of a secondary index, whose rows are not read yet
	page    []kv.KeyValue
	rowSize int64 // of the page's rows
	arrays  bool  // there are columns whose values take much more memory than their encoding

	// The memory of the page, and of entries.
	held, entriesHeld int64

	get    fetcher
	out    Batch
	row    []types.Datum // for decoding entries
	cond   []expr.Expr   // the scan's filter, and what keys and spans leave open
	push   []byte        // serialized filter, if it can be evaluated at the leaseholder
	wants  []byte        // the same for rows that are locked by their keys, see lockFilterOf
	later  bool          // a page has been read
	listed bool          // a part of several keys has been read

	keysHeld int64 // for keys and spans

	search *search // finds the keys, if there is an inverted index to ask

	// byKeys reads the rows instead, see lockByKeys; its own scan is unlocked.
	byKeys   operator
	unlocked bool
}

func (o *scanOp) close(rt *runtime) {
	rt.release(o.held + o.entriesHeld + o.keysHeld)
	o.held, o.entriesHeld, o.keysHeld = 0, 0, 0
	if o.search != nil {
		rt.release(o.search.held)
		o.search = nil
	}
	if o.byKeys != nil {
		o.byKeys.close(rt)
	}
}

func (o *scanOp) start(rt *runtime) error {
	o.open = true
	var err error
	if o.n, err = rt.chosen(o.n); err != nil {
		return err
	}
	if o.r, err = readerOf(o.n); err != nil {
		return err
	}
	for _, a := range o.n.Attrs {
		o.arrays = o.arrays || types.KindOf(a.Type.OID) == types.KindArray
	}
	var a area
	if a, err = areaOf(rt, o.n, o.r.ix); err != nil {
		return err
	}
	o.keys, o.spans, o.cond = a.keys, a.spans, a.cond
	if o.n.Search != nil {
		if o.search, err = newSearch(rt, o.n.Search, o.r.codec); o.search != nil || err != nil {
			o.spans = nil
			return err
		}
	}
	if n := len(o.keys) + len(o.spans); n > getMany {
		if err := rt.keep(int64(n) * keyBytes); err != nil {
			return err
		}
		o.keysHeld = int64(n) * keyBytes
	}
	if err == nil && !o.n.Primary && len(o.spans) > 0 && !rt.ec.NoPushdown {
		o.push = pushdownOf(rt, o.n)
	}
	if len(o.n.LockIf) > 0 && !rt.ec.NoPushdown {
		o.wants = lockFilterOf(rt, o.n, o.r)
	}
	return err
}

func (o *scanOp) next(rt *runtime, want int) (*Batch, error) {
	if !o.open {
		if err := o.start(rt); err != nil {
			return nil, err
		}
	}
	for {
		if o.byKeys != nil {
			rt.release(o.held)
			o.held = 0
			return o.byKeys.next(rt, want)
		}
		if len(o.page) == 0 {
			more, err := o.read(rt, want)
			if err != nil {
				return nil, err
			}
			if !more {
				return nil, nil
			}
			continue
		}
		if err := o.decode(rt, ahead(&o.n.Base, want)); err != nil {
			return nil, err
		}
		if o.out.Len > 0 {
			return &o.out, nil
		}
	}
}

// firstPage is the size of a scan's first page in bytes. It is small because ranges make large ones
// wait for each other.
const firstPage = 128 << 10

// read fills the page; false at the end. The page may come back empty.
func (o *scanOp) read(rt *runtime, want int) (more bool, err error) {
	if err := rt.yield(); err != nil {
		return false, err
	}
	rt.release(o.held) // nobody looks at the last page any more
	o.held = 0
	mark := rt.x.Eval.Held()
	defer func() {
		o.held = rt.detach(mark)
		if len(o.page) > 0 {
			o.rowSize = o.held / int64(len(o.page))
		}
	}()
	switch {
	case len(o.entries) > 0:
		return true, o.fetch(rt)
	case len(o.keys) > 0:
		o.page, err = o.readKeys(rt, want)
	case o.search != nil && !o.search.done:
		o.keys, err = o.search.next(rt, min(getMany, max(want, 16)))
	case len(o.spans) > 0:
		o.page, err = o.readSpan(rt, want)
	default:
		return false, nil
	}
	if o.n.Primary {
		rt.release(o.entriesHeld)
		o.entries, o.page, o.entriesHeld = o.page, nil, rt.detach(mark)
	}
	return true, err
}

// readSpan reads a page of the first span.
func (o *scanOp) readSpan(rt *runtime, want int) ([]kv.KeyValue, error) {
	span := o.spans[0]
	opts := txn.ScanOptions{Reverse: o.n.Reverse, LockTimeout: rt.ec.LockTimeout, Wait: o.n.Lock.Wait}
	if !o.n.Primary && !o.unlocked {
		opts.Lock = o.n.Lock.Strength
	}
	if len(o.cond) == 0 && want < 1<<30 {
		opts.MaxRows = int64(want)
	}
	if o.n.Locked() && (opts.MaxRows == 0 || opts.MaxRows > lockedRows) {
		opts.MaxRows = lockedRows
	}
	if o.push != nil && opts.Lock == kv.LockNone && !rt.kv.Overlaps(span) {
		// What comes back is filtered again: it may hold rows that the leaseholder could not
		// decide on.
		opts.Pushdown = o.push
	}
	// The rows that entries lead to are read some hundred at a time.
	if !o.later || o.n.Primary || opts.MaxRows > 0 && opts.MaxRows <= batchRows {
		opts.TargetBytes = firstPage
	}
	first := !o.later
	o.later = true
	res, err := rt.scanPage(span, opts)
	if err != nil {
		return nil, err
	}
	if rt.ec.ReadCommitted && first && opts.Lock != kv.LockNone && want == maxInt && (res.Resume != nil || len(o.spans) > 1) && o.n.Keys && !o.n.Table.HasRowID() {
		o.lockByKeys()
		return nil, nil
	}
	if res.Resume == nil {
		o.spans = o.spans[1:]
	} else {
		o.spans[0] = *res.Resume
	}
	return res.Rows, nil
}

// readKeys reads some of the keys.
func (o *scanOp) readKeys(rt *runtime, want int) ([]kv.KeyValue, error) {
	opts := txn.ReadOptions{LockTimeout: rt.ec.LockTimeout, Wait: o.n.Lock.Wait}
	if !o.n.Primary {
		opts.Lock, opts.LockFilter = o.n.Lock.Strength, o.wants
	}
	// As in PostgreSQL, a key without a row is not locked. That holds for the last batch only: a row could get
	// such a key instead of one in a later batch, and would be missed. Conditions leave keys without a row out anyway.
	opts.LockIfExists = opts.Lock != kv.LockNone && len(o.n.LockIf) == 0 && len(o.keys) <= min(want, o.get.most())
	if len(o.keys) == 1 && !o.listed && !o.looksFirst(&opts) {
		key := o.keys[0]
		o.keys = nil
		resp, err := rt.kv.Get(rt.ctx, key, opts)
		if err != nil || !resp.Exists || resp.Skipped {
			return nil, err
		}
		row := kv.KeyValue{Key: key, Value: resp.Value, Version: resp.Version}
		if len(row.Value) > minPage {
			err = rt.x.Eval.Grow(int64(len(row.Value)))
		}
		return append(o.page[:0], row), err
	}
	ks := o.keys
	if opts.Lock != kv.LockNone {
		ks = ks[:min(len(ks), want)]
	}
	f := &o.get
	if o.n.Primary {
		f = new(fetcher) // entries are smaller than rows
	}
	resp, err := o.getRows(rt, f, ks, opts)
	if err != nil {
		return nil, err
	}
	rows := make([]kv.KeyValue, 0, len(resp))
	for i := range resp {
		if resp[i].Exists && !resp[i].Skipped {
			rows = append(rows, kv.KeyValue{Key: ks[i], Value: resp[i].Value, Version: resp[i].Version})
		}
	}
	if len(rows) < len(resp) && opts.Lock != kv.LockNone {
		if err := o.movedInList(rt, ks[:len(resp)], resp); err != nil {
			return nil, err
		}
	}
	o.keys, o.listed = o.keys[len(resp):], true
	return rows, nil
}

// fetch reads rows that entries of a secondary index point at.
func (o *scanOp) fetch(rt *runtime) error {
	if o.row == nil {
		o.row = make([]types.Datum, len(o.n.Table.Columns))
	}
	opts := txn.ReadOptions{Lock: o.n.Lock.Strength, Wait: o.n.Lock.Wait, LockTimeout: rt.ec.LockTimeout, LockFilter: o.wants}
	ks := make([]keys.Key, min(len(o.entries), o.get.most()))
	for i := range ks {
		key, err := o.r.primaryKey(o.entries[i], o.row)
		if err != nil {
			return err
		}
		ks[i] = key
	}
	resp, err := o.getRows(rt, &o.get, ks, opts)
	if err != nil {
		return err
	}
	o.page = make([]kv.KeyValue, 0, len(resp))
	var gone []place
	for i := range resp {
		if resp[i].Skipped && resp[i].Version.IsEmpty() {
			continue // not because it is gone
		}
		row, ok := kv.KeyValue{Key: ks[i], Value: resp[i].Value, Version: resp[i].Version}, resp[i].Exists
		if ok && opts.Lock != kv.LockNone {
			if ok, err = o.r.has(&o.entries[i], &row, o.row); err != nil {
				return err
			}
		}
		if ok {
			o.page = append(o.page, row)
		} else if opts.Lock != kv.LockNone && opts.Wait != kv.WaitSkipLocked && !o.n.Table.HasRowID() {
			gone = append(gone, place{ks[i], o.entries[i].Version})
		}
	}
	o.entries = o.entries[len(resp):]
	return rt.stayed(gone)
}

func (r *scanReader) primaryKey(e kv.KeyValue, row []types.Datum) (keys.Key, error) {
	if err := r.entry.Decode(e.Key, e.Value, row); err != nil {
		return nil, err
	}
	return r.codec.Indexes[0].EncodeKey(row)
}

// decode turns entries of the page into rows, up to want, and filters them. Values that take much more memory
// than their encoding end a batch early.
func (o *scanOp) decode(rt *runtime, want int) error {
	n, page := o.n, o.page[:min(len(o.page), batchRows)]
	o.out.reset(len(n.Cols))
	used, mark := 0, rt.x.Eval.Held()
	for ; used < len(page) && o.out.Len < want && !(o.arrays && rt.large(mark)); used++ {
		row, before := o.out.add(), rt.x.Eval.Held()
		if err := o.r.decode(n, &page[used], row); err != nil {
			return err
		}
		if o.arrays {
			if err := rt.x.Eval.Grow(unpacked(row, len(page[used].Value))); err != nil {
				return err
			}
		}
		if len(o.cond) > 0 {
			if err := rt.yieldAt(used); err != nil {
				return err
			}
			ok, err := rt.truthy(o.cond, row)
			if err != nil {
				return err
			}
			if !ok {
				o.out.drop()
				rt.x.Eval.Release(before)
			}
		}
	}
	o.page = o.page[used:]
	return nil
}

func (r *scanReader) decode(n *physical.Scan, e *kv.KeyValue, row []types.Datum) error {
	if err := r.rows.Decode(e.Key, e.Value, row); err != nil {
		return err
	}
	if n.Keys {
		k := len(n.Attrs)
		row[k] = types.NewBytes(e.Key)
		row[k+1] = types.NewInt(e.Version.WallNanos)
		row[k+2] = types.NewInt(int64(e.Version.Logical))
	}
	return nil
}

// keyBytes is about what a key or span takes.
const keyBytes = 80

// area is what a scan reads: keys or spans, and what holds for the rows there that it yields.
type area struct {
	keys  []keys.Key
	spans []keys.Span
	cond  []expr.Expr
}

func areaOf(rt *runtime, n *physical.Scan, ix *rowio.IndexCodec) (a area, err error) {
	a.cond = n.Filter
	if len(n.Range.Eq) == 0 && n.Range.Lower == nil && n.Range.Upper == nil {
		a.spans = []keys.Span{n.Table.IndexSpan(n.Index)}
		return a, nil
	}
	prefixes, whole := []keys.Key{ix.Prefix()}, true
	// Where an index's entries lead to rows elsewhere, a list that only filters has all of them fetched.
	limit, exact := maxSpans, n.Range.Point || n.Primary
	if exact {
		limit = maxKeys
	}
	for i := range n.Range.Eq {
		vals, err := eqValues(rt, &n.Range.Eq[i])
		if err != nil || len(vals) == 0 {
			return a, err
		}
		one := exact && len(prefixes) == 1 // a list whose keys somebody wrote down
		if !one && len(prefixes)*len(vals) > limit && len(n.Keyed) > 0 {
			a.cond = slices.Concat(n.Filter, n.Keyed)
			whole = false
			break
		}
		if err := rt.keysFit(prefixes, vals); err != nil {
			return a, err
		}
		next := make([]keys.Key, 0, len(prefixes)*len(vals))
		for _, p := range prefixes {
			for _, v := range vals {
				k, err := ix.AppendKeyValue(append(make(keys.Key, 0, len(p)+24), p...), i, v)
				if err != nil {
					return a, err
				}
				next = append(next, k)
			}
		}
		prefixes = next
	}
	if len(prefixes) > 1 {
		slices.SortFunc(prefixes, func(a, b keys.Key) int { return bytes.Compare(a, b) })
		prefixes = slices.CompactFunc(prefixes, func(a, b keys.Key) bool { return bytes.Equal(a, b) })
		if n.Reverse {
			slices.Reverse(prefixes)
		}
	}
	switch {
	case !whole:
		for _, p := range prefixes {
			a.spans = append(a.spans, keys.Span{Key: p, EndKey: p.PrefixEnd()})
		}
	case n.Range.Point:
		a.keys = prefixes
	default:
		a.spans, err = spansOf(rt, n, ix, prefixes)
	}
	return a, err
}

// eqValues evaluates the values of one key column; NULL equals nothing.
func eqValues(rt *runtime, e *physical.KeyEq) ([]types.Datum, error) {
	if e.Null {
		return []types.Datum{types.Null}, nil
	}
	if e.Rows != nil {
		vals, _, err := e.Rows.List(&rt.x, 0) // chosen has seen them
		return vals, err
	}
	if e.Array != nil {
		v, err := e.Array.Eval(&rt.x, nil)
		if err != nil || v.IsNull() {
			return nil, err
		}
		out := make([]types.Datum, 0, len(v.Array().Values))
		for _, d := range v.Array().Values {
			if !d.IsNull() {
				out = append(out, d)
			}
		}
		return out, nil
	}
	out := make([]types.Datum, 0, len(e.Vals))
	for _, x := range e.Vals {
		v, err := x.Eval(&rt.x, nil)
		if err != nil {
			return nil, err
		}
		if !v.IsNull() {
			out = append(out, v)
		}
	}
	return out, nil
}

// spansOf adds the range of the next key column to each prefix.
func spansOf(rt *runtime, n *physical.Scan, ix *rowio.IndexCodec, prefixes []keys.Key) ([]keys.Span, error) {
	col := len(n.Range.Eq)
	first, last := n.Range.Lower, n.Range.Upper
	bounded := first != nil || last != nil
	nullsFirst := false
	if bounded {
		_, dir, nf := ix.KeyColumn(col)
		nullsFirst = nf
		if dir == encoding.Descending {
			first, last = last, first
		}
	}
	bound := func(b *physical.Bound) (v types.Datum, null bool, err error) {
		if b == nil {
			return types.Null, false, nil
		}
		v, err = b.Expr.Eval(&rt.x, nil)
		return v, v.IsNull(), err
	}
	fv, fnull, err := bound(first)
	if err != nil {
		return nil, err
	}
	lv, lnull, err := bound(last)
	if err != nil || fnull || lnull {
		return nil, err
	}
	spans := make([]keys.Span, 0, len(prefixes))
	for _, p := range prefixes {
		s := keys.Span{Key: p, EndKey: p.PrefixEnd()}
		extend := func(v types.Datum) (keys.Key, error) {
			return ix.AppendKeyValue(append(make(keys.Key, 0, len(p)+24), p...), col, v)
		}
		switch {
		case first != nil:
			k, err := extend(fv)
			if err != nil {
				return nil, err
			}
			if s.Key = k; !first.Inclusive {
				s.Key = k.PrefixEnd()
			}
		case bounded && nullsFirst:
			k, err := extend(types.Null)
			if err != nil {
				return nil, err
			}
			s.Key = k.PrefixEnd()
		}
		switch {
		case last != nil:
			k, err := extend(lv)
			if err != nil {
				return nil, err
			}
			if s.EndKey = k; last.Inclusive {
				s.EndKey = k.PrefixEnd()
			}
		case bounded && !nullsFirst:
			k, err := extend(types.Null)
			if err != nil {
				return nil, err
			}
			s.EndKey = k
		}
		if s.Key.Less(s.EndKey) {
			spans = append(spans, s)
		}
	}
	return spans, nil
}
