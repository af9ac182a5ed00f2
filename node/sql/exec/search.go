package exec

import (
	"bytes"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/txn"
)

// The entries of one token of an inverted index are in the order of their rows' primary keys. So a search merges such
// lists, and keeps only a page of each. A row is named by its primary key without the prefix.

// rowList is an ascending list of rows.
type rowList interface {
	// seek returns the first row at or after from; nil if there is none. from never decreases.
	seek(rt *runtime, from []byte) ([]byte, error)
}

// search is a running physical.Search.
type search struct {
	rows    rowList
	primary keys.Key // the prefix of the table's rows
	from    []byte
	done    bool
	page    int64 // how many entries of a token are read at a time
	held    int64
}

// searchEntries is about how many entries a search keeps.
const searchEntries = 4096

// newSearch returns nil if the index can't narrow the rows down for these operands.
func newSearch(rt *runtime, n *physical.Search, c *rowio.Codec) (*search, error) {
	l, err := queriesOf(rt, n.Conds)
	if err != nil {
		return nil, err
	}
	q := opclass.And(l...)
	size := q.Size()
	if q.Kind == opclass.Everything || size > opclass.MaxTokens {
		return nil, nil
	}
	s := &search{primary: c.Indexes[0].Prefix(), page: int64(min(getMany, max(16, searchEntries/max(size, 1))))}
	if s.rows, err = s.list(rt, c.Index(n.Index), q); s.rows == nil || err != nil {
		rt.release(s.held)
		return nil, err
	}
	return s, nil
}

func queriesOf(rt *runtime, conds []physical.SearchCond) ([]opclass.Query, error) {
	out := make([]opclass.Query, len(conds))
	for i, c := range conds {
		if c.Op == nil {
			l, err := queriesOf(rt, c.Any)
			if err != nil {
				return nil, err
			}
			out[i] = opclass.Or(l...)
			continue
		}
		v, err := c.Arg.Eval(&rt.x, nil)
		if err != nil {
			return nil, err
		}
		q, err := c.Op.Query(rt.x.Eval, c.Arg.Type(), v)
		if err != nil {
			return nil, err
		}
		out[i] = q.On(c.Key)
	}
	return out, nil
}

// list returns nil if a query finds too much to be of help.
func (s *search) list(rt *runtime, ic *rowio.IndexCodec, q opclass.Query) (rowList, error) {
	switch q.Kind {
	case opclass.HasToken:
		return &tokenRows{s: s, prefix: ic.TokenPrefix(q.Key, q.Token), more: true}, nil
	case opclass.HasPrefix:
		return s.withPrefix(rt, ic, q)
	}
	var l []rowList
	for _, a := range q.Args {
		switch in, err := s.list(rt, ic, a); {
		case err != nil || in == nil && q.Kind == opclass.SomeOf:
			return nil, err
		case in != nil:
			l = append(l, in)
		}
	}
	switch {
	case q.Kind == opclass.SomeOf:
		return &quorum{lists: l, least: q.Least}, nil
	case len(l) == 0:
		return nil, nil
	}
	return intersection(l), nil
}

// prefixBytes bounds the entries that a search reads for prefixes.
const prefixBytes = 8 << 20

// withPrefix reads and sorts the rows of all tokens with a prefix. It returns nil if they are too many.
func (s *search) withPrefix(rt *runtime, ic *rowio.IndexCodec, q opclass.Query) (rowList, error) {
	var rows sortedRows
	for span := new(ic.TokenSpan(q.Key, q.Token)); span != nil; {
		if err := rt.yield(); err != nil || s.held > min(prefixBytes, rt.mem.left()/4) {
			return nil, err
		}
		mark := rt.x.Eval.Held()
		res, err := rt.scanPage(*span, txn.ScanOptions{TargetBytes: firstPage, LockTimeout: rt.ec.LockTimeout})
		if err != nil {
			return nil, err
		}
		s.held += rt.detach(mark)
		for _, e := range res.Rows {
			row, err := ic.AfterToken(e.Key)
			if err != nil {
				return nil, err
			}
			rows = append(rows, row)
		}
		span = res.Resume
	}
	slices.SortFunc(rows, bytes.Compare)
	return &rows, nil
}

// sortedRows is a list in memory.
type sortedRows [][]byte

func (l *sortedRows) seek(_ *runtime, from []byte) ([]byte, error) {
	i, _ := slices.BinarySearchFunc(*l, from, bytes.Compare)
	if i == len(*l) {
		return nil, nil
	}
	return (*l)[i], nil
}

// next returns the primary keys of up to n further rows.
func (s *search) next(rt *runtime, n int) (out []keys.Key, err error) {
	for len(out) < n {
		row, err := s.rows.seek(rt, s.from)
		if err != nil {
			return nil, err
		}
		if s.done = row == nil; s.done {
			break
		}
		out, s.from = append(out, slices.Concat(s.primary, row)), keys.Key(row).Next()
	}
	return out, nil
}

// tokenRows are the rows that have a token.
type tokenRows struct {
	s      *search
	prefix keys.Key
	page   []kv.KeyValue
	more   bool // there may be entries after the page
	held   int64
}

func (l *tokenRows) seek(rt *runtime, from []byte) ([]byte, error) {
	for ; len(l.page) > 0; l.page = l.page[1:] {
		if row := l.page[0].Key[len(l.prefix):]; bytes.Compare(row, from) >= 0 {
			return row, nil
		}
	}
	span := keys.Span{Key: slices.Concat(l.prefix, from), EndKey: l.prefix.PrefixEnd()}
	for l.more {
		if err := rt.yield(); err != nil {
			return nil, err
		}
		mark := rt.x.Eval.Held()
		res, err := rt.scanPage(span, txn.ScanOptions{MaxRows: l.s.page, TargetBytes: firstPage, LockTimeout: rt.ec.LockTimeout})
		if err != nil {
			return nil, err
		}
		size := rt.detach(mark)
		rt.release(l.held)
		l.s.held += size - l.held
		l.page, l.more, l.held = res.Rows, res.Resume != nil, size
		if len(l.page) > 0 {
			return l.page[0].Key[len(l.prefix):], nil
		}
		if l.more {
			span = *res.Resume
		}
	}
	return nil, nil
}

// intersection has the rows that are in all of its lists, of which there is at least one.
type intersection []rowList

func (l intersection) seek(rt *runtime, from []byte) ([]byte, error) {
	for i, agree := 0, 0; agree < len(l); i = (i + 1) % len(l) {
		row, err := l[i].seek(rt, from)
		if row == nil || err != nil {
			return nil, err
		}
		if agree++; !bytes.Equal(row, from) {
			from, agree = row, 1
		}
	}
	return from, nil
}

// quorum has the rows that are in at least so many of its lists.
type quorum struct {
	lists []rowList
	least int
	heads [][]byte
}

func (l *quorum) seek(rt *runtime, from []byte) ([]byte, error) {
	for {
		l.heads = l.heads[:0]
		for _, in := range l.lists {
			row, err := in.seek(rt, from)
			if err != nil {
				return nil, err
			}
			if row != nil {
				l.heads = append(l.heads, row)
			}
		}
		switch {
		case len(l.heads) < l.least:
			return nil, nil
		case l.least == 1:
			return slices.MinFunc(l.heads, bytes.Compare), nil
		}
		// A row before this one is in too few lists.
		slices.SortFunc(l.heads, bytes.Compare)
		if from = l.heads[l.least-1]; bytes.Equal(from, l.heads[0]) {
			return from, nil
		}
	}
}
