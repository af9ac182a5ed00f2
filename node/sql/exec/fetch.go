package exec

import (
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// Rows come from ranges a page at a time. What a page takes is charged before it is asked for where its
// size can be chosen, and otherwise when it is there.

const (
	// getMany is how many keys one batch of point reads holds.
	getMany = 512
	// fetchBytes is about what the rows of one batch of point reads take.
	fetchBytes = 1 << 20
	// minPage is the size of pages where memory is scarce.
	minPage = 32 << 10
	// rowBytes is what a row of a page takes besides its key and value.
	rowBytes = 64
)

// detach hands what was charged since mark to the caller, which must release it.
func (rt *runtime) detach(mark int64) int64 {
	n := rt.x.Eval.Detach(mark)
	rt.ownMem += n
	return n
}

// scanPage reads a page of a span. It asks for a small one where memory is scarce.
func (rt *runtime) scanPage(span keys.Span, opts txn.ScanOptions) (txn.ScanResult, error) {
	room := opts.TargetBytes
	if room == 0 {
		room = txn.DefaultScanBytes
	}
	if left := rt.mem.left() / 4; left < room {
		room = max(left, minPage)
		opts.TargetBytes = room
		if most := room / (2 * rowBytes); opts.MaxRows == 0 || opts.MaxRows > most {
			opts.MaxRows = most
		}
	}
	if err := rt.x.Eval.Grow(room); err != nil {
		return txn.ScanResult{}, err
	}
	res, err := rt.kv.Scan(rt.ctx, span, opts)
	if err != nil {
		return res, err
	}
	return res, rt.x.Eval.Grow(pageSize(res.Rows) - room)
}

func pageSize(rows []kv.KeyValue) int64 {
	n := rowBytes * int64(len(rows))
	for i := range rows {
		n += int64(len(rows[i].Key) + len(rows[i].Value))
	}
	return n
}

// fetcher reads rows by their keys, so many at a time that they take about fetchBytes. Nobody knows their
// size before the first answer, which the transaction bounds.
type fetcher struct{ size int64 } // of a row in the last answer

// most is how many keys the next call of get will ask for.
func (f *fetcher) most() int {
	if f.size == 0 {
		return getMany
	}
	return int(min(getMany, max(1, fetchBytes/f.size)))
}

// get answers the first of ks, one at least.
func (f *fetcher) get(rt *runtime, ks []keys.Key, opts txn.ReadOptions) ([]kv.GetResponse, error) {
	opts.Partly = true
	resp, err := rt.kv.GetMany(rt.ctx, ks[:min(len(ks), f.most())], opts)
	if err != nil {
		return nil, err
	}
	size := rowBytes * int64(len(resp))
	for i := range resp {
		size += int64(len(resp[i].Value))
	}
	f.size = size / int64(len(resp))
	return resp, rt.x.Eval.Grow(size)
}

// keysFit refuses keys that no memory is left for. A long value of one column is in the keys for all values of the
// next one.
func (rt *runtime) keysFit(prefixes []keys.Key, vals []types.Datum) error {
	before, values := 0, 0
	for _, p := range prefixes {
		before += len(p)
	}
	for _, v := range vals {
		values += v.Size()
	}
	size := int64(len(vals))*int64(before) + int64(len(prefixes))*int64(values)
	if size < minPage {
		return nil
	}
	mark := rt.x.Eval.Held()
	defer func() { rt.x.Eval.Release(mark) }()
	return rt.x.Eval.Grow(2 * size) // keys become spans
}
