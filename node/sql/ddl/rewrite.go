package ddl

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
	"github.com/jackc/pgerrcode"
	"golang.org/x/sync/errgroup"
)

const (
	// rewriteChunk is how many rows one transaction of a rewrite or backfill handles at most.
	rewriteChunk = 2000
	// rewriteBytes is about how many bytes of writes it makes: so many that it commits in one
	// phase, without intents.
	rewriteBytes = txn.PieceLimit * 3 / 4
	// rewriteOverhead is what an entry counts besides its bytes.
	rewriteOverhead = 256
	// rewriteWorkers is how many of them run at a time.
	rewriteWorkers = 4
	// truncateByDelete and truncateBytes are up to how many rows TRUNCATE deletes one by one: then the
	// table keeps its storage.
	truncateByDelete = 10000
	truncateBytes    = 4 << 20
)

// rewrite describes one pass over a table's rows.
type rewrite struct {
	from *catalog.Table // how rows are stored now
	to   *catalog.Table // how they will be; may be from
	// indexes (of to) get an entry for every row.
	indexes []*catalog.Index
	// row turns a row of from into one of to; nil: the same.
	row func([]types.Datum) ([]types.Datum, error)
	// verify checks a row of to; nil: nothing to check.
	verify func([]types.Datum) error
	// fresh: nobody else writes the indexes, which were empty before. An entry that is there
	// already is another row's, even one with the same value.
	fresh bool
	// separate: chunks commit on their own. Otherwise all of it belongs to the client's
	// transaction, whose own rows are seen.
	separate bool
	// check is called in each transaction that writes entries on its own; nil: nothing to check.
	check func(context.Context, catalog.Txn) error
	// parallel: row and verify may be called by several goroutines at a time.
	parallel bool
	// generate: the rows' generated columns are computed, before they are verified.
	generate bool
	// eval is set during the pass, if there is something to compute.
	eval RowEvaluator
}

// pageBytes is about how many bytes of rows are handled at a time. A row has many entries in an inverted index.
func (r *rewrite) pageBytes() int64 {
	if slices.ContainsFunc(r.indexes, (*catalog.Index).Inverted) {
		return rewriteBytes / 32
	}
	return rewriteBytes
}

// rewrite makes the pass. REQUIRES: others can't write rows that it misses: the caller has
// the table for itself, or all writers maintain the indexes already.
func (x *Executor) rewrite(ctx context.Context, r *rewrite) error {
	err := x.pass(ctx, r)
	var pe *pgerror.Error
	if errors.As(err, &pe) && pe.Table == r.to.Name && pe.Schema == "" {
		named := *pe
		if named.Schema, _ = x.Session.Catalog().SchemaName(ctx, r.to.Schema); named.Schema != "" {
			return &named
		}
	}
	return err
}

func (x *Executor) pass(ctx context.Context, r *rewrite) (err error) {
	if r.generate || slices.ContainsFunc(r.indexes, func(ix *catalog.Index) bool { return !ix.Plain() }) {
		if r.eval, err = x.RowExprs.Evaluator(ctx, r.to); err != nil {
			return err
		}
		defer r.eval.Close()
		r.parallel = false
	}
	if r.separate {
		return x.rewriteSeparately(ctx, r)
	}
	t := x.Session.Catalog().Txn()
	span := r.from.IndexSpan(&r.from.Primary)
	for {
		rows, rest, err := t.ScanSome(ctx, span, rewriteChunk, r.pageBytes())
		if err != nil {
			return err
		}
		entries, order, err := x.encodeEntries(r, rows)
		if err == nil {
			err = x.putEntries(ctx, t, r, entries, order)
		}
		if err != nil {
			return err
		}
		t.Step()
		if rest == nil {
			return nil
		}
		span = *rest
	}
}

// rewriteSeparately handles the rows in chunks, several at a time, each in a transaction of
// its own. A chunk begins where the one before says that it ends, as soon as that one has
// read its rows.
func (x *Executor) rewriteSeparately(ctx context.Context, r *rewrite) error {
	client := ctx
	workers, ctx := errgroup.WithContext(client)
	workers.SetLimit(1)
	if r.parallel {
		workers.SetLimit(rewriteWorkers)
	}
	span := r.from.IndexSpan(&r.from.Primary)
	for ctx.Err() == nil {
		c := &chunk{x: x, r: r, span: span, end: make(chan keys.Key, 1)}
		workers.Go(func() error { return panics.Run(func() error { return c.run(ctx) }) })
		next, more := <-c.end
		if !more {
			break
		}
		span.Key = next
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	return client.Err()
}

// chunk is one transaction's part of a rewrite.
type chunk struct {
	x    *Executor
	r    *rewrite
	span keys.Span
	// end takes the key after the chunk's last row, and is closed without one after the
	// table's last row or an error.
	end   chan keys.Key
	known bool // span ends where the chunk does
	// careful: entries that are there already are looked at before any is written.
	careful bool
	entries map[string]entry
}

func (c *chunk) run(ctx context.Context) error {
	defer func() { // also after a panic: the next chunk is waited for
		if !c.known {
			close(c.end)
		}
	}()
	db := c.x.Session.Catalog().Manager().DB()
	err := db.Run(ctx, "table rewrite", c.try)
	var taken *kv.ConditionFailedError
	if errors.As(err, &taken) {
		if e, ok := c.entries[string(taken.Key)]; ok && c.r.fresh {
			err = c.x.duplicateKey(c.r.to, e.ix, e.row)
		} else {
			c.careful = true // a concurrent writer's, for the same row perhaps
			err = db.Run(ctx, "table rewrite", c.try)
		}
	}
	return err
}

func (c *chunk) try(ctx context.Context, t catalog.Txn) error {
	limit, most := int64(rewriteChunk), c.r.pageBytes()
	if c.known {
		limit, most = 0, math.MaxInt64
	}
	rows, rest, err := t.ScanSome(ctx, c.span, limit, most)
	if err != nil {
		return err
	}
	if !c.known {
		n := c.fits(rows)
		if rest == nil && n == len(rows) {
			close(c.end)
		} else {
			rows = rows[:n]
			c.span.EndKey = rows[n-1].Key.Next()
			c.end <- c.span.EndKey
		}
		c.known = true
	}
	order, err := c.encode(rows)
	if err == nil && c.r.check != nil {
		err = c.r.check(ctx, t)
	}
	if err != nil {
		return err
	}
	if c.careful {
		return c.x.putEntries(ctx, t, c.r, c.entries, order)
	}
	for _, k := range order {
		// Rows that change meanwhile fail the commit, since they were read here: it does not
		// matter which older versions the entry has.
		if err := t.Put(ctx, k, c.entries[string(k)].value, kv.Condition{Check: true, MustBeAbsent: true, Seen: hlc.MaxTimestamp}); err != nil {
			return err
		}
	}
	return nil
}

// fits returns how many of the rows one chunk takes.
func (c *chunk) fits(rows []kv.KeyValue) int {
	bytes := 0
	for i := range rows {
		bytes += (3*len(rows[i].Key) + len(rows[i].Value) + rewriteOverhead) * max(len(c.r.indexes), 1)
		if bytes > rewriteBytes && i > 0 {
			return i
		}
	}
	return len(rows)
}

func (c *chunk) encode(rows []kv.KeyValue) (order []keys.Key, err error) {
	c.entries, order, err = c.x.encodeEntries(c.r, rows)
	return order, err
}

type entry struct {
	ix    *catalog.Index
	row   []types.Datum
	value []byte
}

// encodeEntries computes the index entries of rows, in the rows' order.
func (x *Executor) encodeEntries(r *rewrite, rows []kv.KeyValue) (map[string]entry, []keys.Key, error) {
	entries := make(map[string]entry, len(rows)*len(r.indexes))
	order := make([]keys.Key, 0, len(rows)*len(r.indexes))
	for _, kvp := range rows {
		row, err := x.Rows.DecodeRow(r.from, kvp.Key, kvp.Value)
		if err != nil {
			return nil, nil, err
		}
		if r.row != nil {
			if row, err = r.row(row); err != nil {
				return nil, nil, err
			}
		}
		if r.generate {
			if err := r.eval.Generate(row); err != nil {
				return nil, nil, err
			}
		}
		if r.verify != nil {
			if err := r.verify(row); err != nil {
				return nil, nil, err
			}
		}
		for _, ix := range r.indexes {
			ks, e, err := x.entriesOf(r.eval, r.to, ix, row)
			if err != nil {
				return nil, nil, err
			}
			for _, k := range ks {
				if _, twice := entries[string(k)]; twice {
					return nil, nil, x.duplicateKey(r.to, ix, e.row)
				}
				entries[string(k)] = e
			}
			order = append(order, ks...)
		}
	}
	return entries, order, nil
}

// entriesOf returns the keys of a row's entries in an index, and what the entries share. eval may be nil for a plain index.
func (x *Executor) entriesOf(eval RowEvaluator, t *catalog.Table, ix *catalog.Index, row []types.Datum) (ks []keys.Key, e entry, err error) {
	e = entry{ix: ix, row: row}
	if !ix.Plain() {
		if e.row, err = eval.IndexRow(ix, row); e.row == nil || err != nil {
			return nil, e, err
		}
	}
	ks, e.value, err = x.Rows.EncodeEntries(t, ix, e.row)
	return ks, e, err
}

// putEntries writes index entries that must not be there with another value. The reads
// belong to the transaction, so that a concurrent write of the same key is a conflict.
func (x *Executor) putEntries(ctx context.Context, t catalog.Txn, r *rewrite, entries map[string]entry, order []keys.Key) error {
	if len(order) == 0 {
		return nil
	}
	have, err := t.GetMany(ctx, order)
	if err != nil {
		return err
	}
	for i, k := range order {
		e := entries[string(k)]
		if have[i].Exists {
			if r.fresh || string(have[i].Value) != string(e.value) {
				return x.duplicateKey(r.to, e.ix, e.row)
			}
			continue // a writer was here
		}
		cond := kv.Condition{Check: true, MustBeAbsent: true, Seen: have[i].Version}
		if err := t.Put(ctx, k, e.value, cond); err != nil {
			return err
		}
	}
	return nil
}

// duplicateKey is PostgreSQL's error for a unique index that can't be built.
func (x *Executor) duplicateKey(t *catalog.Table, ix *catalog.Index, row []types.Datum) error {
	e := pgerror.New(pgerrcode.UniqueViolation, "could not create unique index %q", ix.Name)
	key, err := x.Rows.DescribeKey(t, ix, row, x.Env)
	if err != nil {
		return err
	}
	e.Detail = "Key " + key + " is duplicated."
	e.Table, e.Constraint = t.Name, ix.Name
	return e
}

// notNull returns a check that a column of every row has a value.
func notNull(t *catalog.Table, ids ...catalog.ColumnID) func([]types.Datum) error {
	return func(row []types.Datum) error {
		for i := range t.Columns {
			if contains(ids, t.Columns[i].ID) && row[i].IsNull() {
				e := pgerror.New(pgerrcode.NotNullViolation, "column %q of relation %q contains null values", t.Columns[i].Name, t.Name)
				e.Table, e.Column = t.Name, t.Columns[i].Name
				return e
			}
		}
		return nil
	}
}

// chunked reports whether a rewrite of the table is to commit in chunks: it is not small, nor the
// client's own uncommitted table, and the client's transaction has no rows in it.
func (x *Executor) chunked(ctx context.Context, t *catalog.Table) (bool, error) {
	cat := x.Session.Catalog()
	if x.Session.InBlock() || cat.Created(t.ID) {
		return false, nil
	}
	_, rest, err := cat.Query().ScanSome(ctx, t.IndexSpan(&t.Primary), smallTable, rewriteBytes)
	return rest != nil, err
}
