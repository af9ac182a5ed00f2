package exec

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// tableWriter writes rows of one table with all its indexes, within one statement.
type tableWriter struct {
	w     *physical.Write
	codec *rowio.Codec
	pos   []int // position in table.Columns of each of w.Attrs
	same  bool  // Attrs are all of the table's columns, in order
	// touched says which keys the rows of one batch wrote: they were all read before that. true: there is a row
	// now; false: there is none. Reads for later batches show it (txn.ReadOptions.OwnWrites). nil: nobody asks.
	touched map[string]bool
	checked bool // see report
	// assigned are the columns that an update sets, for triggers with UPDATE OF.
	assigned []catalog.ColumnID
}

func newWriter(w *physical.Write) (*tableWriter, error) {
	c, err := rowio.For(w.Table)
	if err != nil {
		return nil, err
	}
	t := &tableWriter{w: w, codec: c, same: len(w.Attrs) == len(w.Table.Columns)}
	t.checked = w.Table.ChecksLater() || len(w.Table.ReferencedBy) > 0
	for i, a := range w.Attrs {
		for j := range w.Table.Columns {
			if w.Table.Columns[j].ID == a.ID {
				t.pos = append(t.pos, j)
				t.same = t.same && i == j
			}
		}
	}
	return t, nil
}

// full spreads a row of w.Attrs over all columns of the table.
func (t *tableWriter) full(row []types.Datum) []types.Datum {
	if t.same {
		return row
	}
	out := make([]types.Datum, len(t.w.Table.Columns))
	for i, p := range t.pos {
		out[p] = row[i]
	}
	return out
}

// check completes a new row with its generated columns, and applies NOT NULL and CHECK to it.
func (t *tableWriter) check(rt *runtime, row []types.Datum) error {
	if err := t.generate(rt, row); err != nil {
		return err
	}
	for i, a := range t.w.Attrs {
		if row[i].IsNull() && a.State.Writable() && (a.NotNull || t.w.Table.Primary.HasColumn(a.ID)) {
			e := pgerror.New(pgerrcode.NotNullViolation, "null value in column \"%s\" of relation \"%s\" violates not-null constraint", a.Name, t.w.Table.Name)
			e.Table, e.Column = t.w.Table.Name, a.Name
			return t.failing(rt, row, e)
		}
	}
	for i := range t.w.Checks {
		c := &t.w.Checks[i]
		v, err := c.Cond.Eval(&rt.x, row)
		if err != nil {
			return err
		}
		if c.View && !v.Bool() {
			return t.failing(rt, row, pgerror.New(pgerrcode.WithCheckOptionViolation, "new row violates check option for view \"%s\"", c.Name))
		}
		if !v.IsNull() && !v.Bool() {
			e := pgerror.New(pgerrcode.CheckViolation, "new row for relation \"%s\" violates check constraint \"%s\"", t.w.Table.Name, c.Name)
			e.Table, e.Constraint = t.w.Table.Name, c.Name
			return t.failing(rt, row, e)
		}
	}
	return nil
}

// failing adds the row that is refused to an error. A role that may not read the table sees only the values that its
// own statement gave.
func (t *tableWriter) failing(rt *runtime, row []types.Datum, e *pgerror.Error) error {
	all := rt.ec.MayRead == nil || rt.ec.MayRead(t.w.Table)
	var names, values []string
	for i, a := range t.w.Attrs {
		if a.Hidden || !a.State.Readable() || !all && !slices.Contains(t.w.Given, i) {
			continue
		}
		s := "null"
		if !row[i].IsNull() {
			s = types.Text(a.Type.OID, row[i], rt.x.Eval.Env)
		}
		if len(s) > 64 {
			s = strings.ToValidUTF8(s[:64], "") + "..."
		}
		names, values = append(names, a.Name), append(values, s)
	}
	switch {
	case all:
		return e.WithDetail("Failing row contains (%s).", strings.Join(values, ", "))
	case len(names) == 0:
		return e
	}
	return e.WithDetail("Failing row contains (%s) = (%s).", strings.Join(names, ", "), strings.Join(values, ", "))
}

func (t *tableWriter) touch(key keys.Key, present bool) {
	if t.touched != nil {
		t.touched[string(key)] = present
	}
}

// anyVersion is a Seen that every version is at or below: the write then only insists on
// the key's being absent.
var anyVersion = hlc.MaxTimestamp

// absent is the condition of a write to a key that was read, and locked, as absent.
func absent(seen hlc.Timestamp) kv.Condition {
	return kv.Condition{Check: true, MustBeAbsent: true, Seen: seen}
}

// unchanged is the condition of a write over a version that was read. A version of the
// transaction's own has no timestamp: the condition of its first write stands (S26).
func unchanged(seen hlc.Timestamp) kv.Condition {
	return kv.Condition{Check: !seen.IsEmpty(), Seen: seen}
}

// entry is one index entry of a row that is to be written.
type entry struct {
	ic     *rowio.IndexCodec
	key    keys.Key
	row    []types.Datum // of the index: see logical.Computed.IndexRow
	unique bool
	resp   kv.GetResponse
	locked bool     // as resp was read
	leads  *located // to this row: see insertOp.lockExisting
}

// located is a row that was locked, as it is now.
type located struct {
	key  keys.Key
	resp kv.GetResponse
}

// entries computes the keys of a new row in the indexes that writers maintain.
func (t *tableWriter) entries(rt *runtime, row []types.Datum) (out []entry, err error) {
	out = make([]entry, 0, len(t.codec.Indexes))
	for _, ic := range t.codec.Indexes {
		if !ic.Index.Primary && !ic.Index.State.Writable() {
			continue
		}
		if out, err = t.appendEntries(rt, out, ic, row); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// put writes an entry.
func (t *tableWriter) put(rt *runtime, e *entry, cond kv.Condition) error {
	value, err := e.ic.EncodeValue(e.row)
	if err != nil {
		return err
	}
	t.touch(e.key, true)
	err = rt.kv.Put(rt.ctx, e.key, value, cond)
	// Earlier writes may have been sent with this one. The session knows the tables that they belong to.
	if f, ok := err.(*kv.ConditionFailedError); ok && f.Key.Equal(e.key) { //nolint:errorlint // exact: see kv.PartialError
		return t.duplicate(rt, e.ic, e.row, f)
	}
	return err
}

func (t *tableWriter) delete(rt *runtime, key keys.Key, cond kv.Condition) error {
	t.touch(key, false)
	return rt.kv.Delete(rt.ctx, key, cond)
}

// duplicate is PostgreSQL's unique violation.
func (t *tableWriter) duplicate(rt *runtime, ic *rowio.IndexCodec, row []types.Datum, cause error) error {
	return uniqueViolation(ic, row, rt.x.Eval.Env, rt.ec.MayRead, cause)
}

func uniqueViolation(ic *rowio.IndexCodec, row []types.Datum, env *types.Env, mayRead func(*catalog.Table) bool, cause error) error {
	t, name := ic.Table, ic.Index.Name
	e := pgerror.Wrap(cause, pgerrcode.UniqueViolation, "duplicate key value violates unique constraint \"%s\"", name)
	e.Table, e.Constraint = t.Name, name
	if mayRead != nil && !mayRead(t) {
		return e
	}
	return e.WithDetail("Key %s already exists.", ic.DescribeKey(row, env))
}

// DuplicateKey turns a condition that failed when a write landed (at commit) into the unique
// violation it means. tables are those that the transaction wrote; err is returned as it is
// if the key belongs to none of them. mayRead is Context.MayRead.
func DuplicateKey(tables []*catalog.Table, err *kv.ConditionFailedError, env *types.Env, mayRead func(*catalog.Table) bool) error {
	for _, t := range tables {
		c, cerr := rowio.For(t)
		if cerr != nil {
			continue
		}
		for _, ic := range c.Indexes {
			if len(err.Key) <= len(ic.Prefix()) || string(err.Key[:len(ic.Prefix())]) != string(ic.Prefix()) {
				continue
			}
			if row, derr := c.DecodeKeyRow(ic, err.Key, err.Actual); derr == nil {
				return uniqueViolation(ic, row, env, mayRead, err)
			}
		}
	}
	return err
}

// pending is a row on its way into the table.
type pending struct {
	row     []types.Datum // of the table's shape
	attrs   []types.Datum // of w.Attrs' shape
	entries []entry
}

// newKeys is how keys are locked that must be absent: nobody can refer to a row that is not there yet, and
// a reader that wants it to stay (FOR KEY SHARE) does not have to wait.
const newKeys = kv.LockNoKeyUpdate

// readUnique reads, and locks, the keys that must be absent, in one batch, and with them those that a row loses
// to them. What is locked already is not read again.
func (t *tableWriter) readUnique(rt *runtime, rows []pending, lost []keys.Key, lock kv.LockStrength) error {
	l := make([]*entry, len(lost))
	for i, key := range lost {
		l[i] = &entry{key: key}
	}
	for i := range rows {
		for j := range rows[i].entries {
			if e := &rows[i].entries[j]; e.unique && !e.locked && !(e.ic.Index.Primary && t.w.Table.HasRowID()) {
				l = append(l, e)
			}
		}
	}
	return t.readEntries(rt, l, lock)
}

// readEntries reads, and locks, entries of unique indexes as they are now.
func (t *tableWriter) readEntries(rt *runtime, l []*entry, lock kv.LockStrength) error {
	opts := txn.ReadOptions{Lock: lock, LockTimeout: rt.ec.LockTimeout, Newest: lock == kv.LockNone, OwnWrites: true}
	if len(l) == 1 {
		resp, err := rt.kv.Get(rt.ctx, l[0].key, opts)
		l[0].resp, l[0].locked = resp, lock != kv.LockNone
		return err
	}
	ks := make([]keys.Key, len(l))
	for i, e := range l {
		ks[i] = e.key
	}
	for f := new(fetcher); len(ks) > 0; {
		resp, err := f.get(rt, ks, opts)
		if err != nil {
			return err
		}
		for i := range resp {
			l[i].resp, l[i].locked = resp[i], lock != kv.LockNone
		}
		ks, l = ks[len(resp):], l[len(resp):]
	}
	return nil
}

// taken reports whether an entry's key has a row, as the statement leaves it so far.
func (t *tableWriter) taken(e *entry) bool {
	if present, ok := t.touched[string(e.key)]; ok {
		return present
	}
	return e.resp.Exists
}

// cond is the condition for writing an entry of a new row.
func (t *tableWriter) cond(e *entry, blind bool) kv.Condition {
	switch {
	case !e.unique:
		return kv.Condition{}
	case blind, e.ic.Index.Primary && t.w.Table.HasRowID():
		return absent(anyVersion)
	}
	if _, ok := t.touched[string(e.key)]; ok {
		return kv.Condition{} // an earlier row of the batch removed it: that condition stands
	}
	return absent(e.resp.Version)
}

// insertRows writes new rows; the first duplicate is an error.
func (t *tableWriter) insertRows(rt *runtime, rows []pending, blind bool) error {
	if !blind {
		if err := t.readUnique(rt, rows, nil, newKeys); err != nil {
			return err
		}
	}
	for i := range rows {
		if err := t.insertRow(rt, &rows[i], blind); err != nil {
			return err
		}
	}
	return nil
}

func (t *tableWriter) insertRow(rt *runtime, p *pending, blind bool) error {
	if err := t.report(rt, nil, p.row); err != nil {
		return err
	}
	return t.putEntries(rt, p, blind)
}

// putEntries writes entries that a row did not have.
func (t *tableWriter) putEntries(rt *runtime, p *pending, blind bool) error {
	for j := range p.entries {
		if e := &p.entries[j]; e.unique && t.taken(e) {
			return t.duplicate(rt, e.ic, e.row, nil)
		}
	}
	for j := range p.entries {
		e := &p.entries[j]
		if err := t.put(rt, e, t.cond(e, blind)); err != nil {
			return err
		}
	}
	return nil
}

// updateRow replaces a row: old and row have the table's shape. fresh are the entries of
// the new row whose unique keys were read, if they changed.
func (t *tableWriter) updateRow(rt *runtime, oldKey keys.Key, seen hlc.Timestamp, old, row []types.Datum) error {
	if err := t.report(rt, old, row); err != nil {
		return err
	}
	if err := rt.stillCurrent(oldKey, "updated"); err != nil {
		return err
	}
	var fresh []pending
	var changed []entry
	var gone []entry
	// If a column has changed that others may refer to: oldKey, and the unique keys that the row leaves. A writer
	// that wants one of those waits for the outcome.
	var lost []keys.Key
	for _, ic := range t.codec.Indexes {
		if !ic.Index.Plain() {
			left, added, err := t.changeEntries(rt, ic, oldKey, old, row)
			if err != nil {
				return err
			}
			gone, changed = append(gone, left...), append(changed, added...)
			continue
		}
		primary := ic.Index.Primary
		newKey, err := ic.EncodeKey(row)
		if err != nil {
			return err
		}
		was := oldKey
		if !primary {
			if was, err = ic.EncodeKey(old); err != nil {
				return err
			}
		}
		writable := primary || ic.Index.State.Writable()
		if string(was) == string(newKey) {
			if primary {
				err = t.put(rt, &entry{ic: ic, key: newKey, row: row}, unchanged(seen))
			} else {
				err = t.rewrite(rt, ic, newKey, oldKey, old, row)
			}
			if err != nil {
				return err
			}
			continue
		}
		gone = append(gone, entry{ic: ic, key: was, row: old, unique: !primary && ic.Unique(old)})
		if (primary || ic.Index.Unique) && len(lost) == 0 {
			lost = append(lost, oldKey)
		}
		if writable {
			changed = append(changed, entry{ic: ic, key: newKey, row: row, unique: ic.Unique(row)})
		}
	}
	if len(gone)+len(changed) == 0 {
		return nil
	}
	for i := range gone {
		if gone[i].unique {
			lost = append(lost, gone[i].key)
		}
	}
	fresh = []pending{{row: row, entries: changed}}
	lock := newKeys
	if len(lost) > 0 {
		lock = kv.LockRemoval // the statement has locked the row FOR NO KEY UPDATE
	}
	if err := t.readUnique(rt, fresh, lost, lock); err != nil {
		return err
	}
	for _, g := range gone {
		var err error
		if g.ic.Index.Primary {
			if err = t.delete(rt, g.key, unchanged(seen)); err == nil && len(g.key) < txn.MaxKeyBytes {
				err = rt.kv.Delete(rt.ctx, moveKey(g.key), kv.Condition{})
			}
		} else {
			err = t.forget(rt, g.ic, g.key, oldKey, g.row)
		}
		if err != nil {
			return err
		}
	}
	return t.putEntries(rt, &fresh[0], false)
}

// rewrite writes an entry whose key stays, if its value changes. The primary row's condition
// covers it: every change of this entry writes that row, too.
func (t *tableWriter) rewrite(rt *runtime, ic *rowio.IndexCodec, key, primary keys.Key, old, row []types.Datum) error {
	was, err := ic.EncodeValue(old)
	if err != nil {
		return err
	}
	now, err := ic.EncodeValue(row)
	if err != nil || string(was) == string(now) {
		return err
	}
	if !ic.Index.State.Writable() {
		return t.delete(rt, key, kv.Condition{}) // it may be there, with the old value
	}
	cond := kv.Condition{}
	if contested(ic, row) {
		c, mine, err := t.claim(rt, ic, key, primary)
		if err != nil {
			return err
		}
		if !mine {
			return t.alike(rt, ic, primary, row)
		}
		cond = c
	}
	t.touch(key, true)
	return rt.kv.Put(rt.ctx, key, now, cond)
}

// deleteRow removes a row and its entries in all indexes.
func (t *tableWriter) deleteRow(rt *runtime, key keys.Key, seen hlc.Timestamp, old []types.Datum) error {
	if err := t.report(rt, old, nil); err != nil {
		return err
	}
	if err := rt.stillCurrent(key, "deleted"); err != nil {
		return err
	}
	for _, ic := range t.codec.Indexes {
		if ic.Index.Primary {
			if err := t.delete(rt, key, unchanged(seen)); err != nil {
				return err
			}
			continue
		}
		entries, err := t.appendEntries(rt, nil, ic, old)
		if err != nil {
			return err
		}
		for i := range entries {
			if err := t.forget(rt, ic, entries[i].key, key, entries[i].row); err != nil {
				return err
			}
		}
	}
	return nil
}

// evalRow evaluates expressions over a row.
func (rt *runtime) evalRow(exprs []expr.Expr, row, out []types.Datum) error {
	for i, e := range exprs {
		v, err := e.Eval(&rt.x, row)
		if err != nil {
			return err
		}
		out[i] = v
	}
	return nil
}
