package exec

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// INSERT … ON CONFLICT locks in the same order as all other statements: first the row that is there, then index
// entries. A statement that changes or deletes a row has it locked and then needs its entries, at the latest
// for the commit. If somebody held one of those and waited for the row, that would be a deadlock, which
// PostgreSQL does not have.

// flushConflict is flush with ON CONFLICT.
func (o *insertOp) flushConflict(rt *runtime) error {
	rows := o.rows
	var err error
	if o.n.Conflict.Update {
		err = o.lockExisting(rt)
	} else {
		rows, err = o.withoutExisting(rt)
	}
	if err != nil {
		return err
	}
	var fresh []pending
	for i := range rows {
		if o.conflict(&rows[i]) == nil {
			fresh = append(fresh, rows[i])
		}
	}
	if err := o.t.readUnique(rt, fresh, nil, newKeys); err != nil {
		return err
	}
	for i := range rows {
		p := &rows[i]
		hit := o.conflict(p)
		if hit == nil {
			// An earlier row of the batch may have made room for this one, whose keys are not locked then.
			if err := o.t.readUnique(rt, rows[i:i+1], nil, newKeys); err != nil {
				return err
			}
			hit = o.conflict(p)
		}
		switch {
		case hit == nil:
			if err := o.t.insertRow(rt, p, false); err != nil {
				return err
			}
			o.affected++
			if err := o.ret.add(rt, o.n.Returning, p.attrs); err != nil {
				return err
			}
		case o.n.Conflict.Update:
			if err := o.update(rt, p, hit); err != nil {
				return err
			}
		}
	}
	return nil
}

// withoutExisting returns the rows that may have to be written. As in PostgreSQL, DO NOTHING neither locks
// a row that is there nor waits for its locks, unless somebody is about to remove it. What counts is what is there
// now: a row that the statement's snapshot still shows may be gone.
func (o *insertOp) withoutExisting(rt *runtime) ([]pending, error) {
	if err := o.t.readUnique(rt, o.rows, nil, kv.LockNone); err != nil {
		return nil, err
	}
	if err := o.awaitRemovals(rt); err != nil {
		return nil, err
	}
	var rows []pending
	for i := range o.rows {
		if o.conflict(&o.rows[i]) == nil {
			rows = append(rows, o.rows[i])
		}
	}
	return rows, nil
}

// awaitRemovals waits for the outcome where only rows that others are about to remove are in the way. It locks them
// for that: the keys that become free are this statement's.
func (o *insertOp) awaitRemovals(rt *runtime) error {
	var primary, secondary []*entry
	for i := range o.rows {
		entries := o.rows[i].entries
		taken := func(e *entry) bool { return e.unique && o.t.taken(e) && o.arbitrates(e) }
		for j := range entries {
			if e := &entries[j]; taken(e) && !e.resp.Leaving {
				entries = nil // this one stays
				break
			}
		}
		for j := range entries {
			switch e := &entries[j]; {
			case !taken(e):
			case e.ic.Index.Primary:
				primary = append(primary, e)
			default:
				secondary = append(secondary, e)
			}
		}
	}
	if err := o.t.readEntries(rt, primary, newKeys); err != nil {
		return err
	}
	return o.t.readEntries(rt, secondary, newKeys)
}

// lockExisting locks the rows that DO UPDATE changes. Entries of secondary indexes lead to them, and stay unlocked.
func (o *insertOp) lockExisting(rt *runtime) error {
	var primary, secondary []*entry
	for i := range o.rows {
		for j := range o.rows[i].entries {
			switch e := &o.rows[i].entries[j]; {
			case !e.unique || !o.arbitrates(e):
			case e.ic.Index.Primary:
				primary = append(primary, e)
			default:
				secondary = append(secondary, e)
			}
		}
	}
	if err := o.t.readEntries(rt, primary, newKeys); err != nil {
		return err
	}
	if err := o.t.readEntries(rt, secondary, kv.LockNone); err != nil {
		return err
	}
	var found []*entry
	var owners []keys.Key
	for _, e := range secondary {
		if e.resp.Exists {
			key, err := o.t.owner(e.ic, e.key, e.resp.Value)
			if err != nil {
				return err
			}
			found, owners = append(found, e), append(owners, key)
		}
	}
	for f := new(fetcher); len(owners) > 0; {
		resp, err := f.get(rt, owners, txn.ReadOptions{Lock: kv.LockNoKeyUpdate, LockTimeout: rt.ec.LockTimeout, OwnWrites: true})
		if err != nil {
			return err
		}
		for i := range resp {
			if err := o.leadsTo(rt, found[i], owners[i], resp[i]); err != nil {
				return err
			}
		}
		found, owners = found[len(resp):], owners[len(resp):]
	}
	return nil
}

// leadsTo notes the row that an entry leads to. If the row has lost the entry before it was locked, the entry counts
// as not read.
func (o *insertOp) leadsTo(rt *runtime, e *entry, key keys.Key, row kv.GetResponse) error {
	if row.Exists {
		vals, err := rowio.DecodeRow(o.n.Table, key, row.Value)
		if err != nil {
			return err
		}
		now, err := o.t.appendEntries(rt, nil, e.ic, vals)
		if err != nil {
			return err
		}
		if len(now) > 0 && now[0].key.Equal(e.key) {
			e.leads = &located{key, row}
			return nil
		}
	}
	e.resp = kv.GetResponse{}
	return nil
}

// arbitrates reports whether a conflict at an entry is one that the clause is for.
func (o *insertOp) arbitrates(e *entry) bool {
	a := o.n.Conflict.Arbiters
	return a == nil || slices.ContainsFunc(a, func(ix *catalog.Index) bool { return ix.Storage == e.ic.Index.Storage })
}

// conflict returns the entry of an arbiter index that is taken.
func (o *insertOp) conflict(p *pending) *entry {
	for j := range p.entries {
		if e := &p.entries[j]; e.unique && o.t.taken(e) && o.arbitrates(e) {
			return e
		}
	}
	return nil
}

// update applies DO UPDATE to the row that an entry belongs to.
func (o *insertOp) update(rt *runtime, p *pending, hit *entry) error {
	t := o.t
	key, resp := hit.key, hit.resp
	_, mine := t.touched[string(key)]
	if !mine && !hit.ic.Index.Primary {
		if hit.leads == nil {
			if err := o.locate(rt, hit); err != nil {
				return err
			}
		}
		key, resp = hit.leads.key, hit.leads.resp
		_, mine = t.touched[string(key)]
	}
	if mine || resp.Seq != 0 {
		return pgerror.New(pgerrcode.CardinalityViolation, "ON CONFLICT DO UPDATE command cannot affect row a second time").
			WithHint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")
	}
	old, err := rowio.DecodeRow(o.n.Table, key, resp.Value)
	if err != nil {
		return err
	}
	c := o.n.Conflict
	k := len(o.n.Attrs)
	both := make([]types.Datum, 2*k)
	for i, pos := range t.pos {
		both[i] = old[pos]
	}
	copy(both[k:], p.attrs)
	if c.Where != nil {
		ok, err := expr.Truthy(&rt.x, c.Where, both)
		if err != nil || !ok {
			return err
		}
	}
	attrs := append([]types.Datum(nil), both[:k]...)
	if err := rt.assign(&c.Set, both, attrs); err != nil {
		return err
	}
	if ok, err := t.beforeRow(rt, catalog.TriggerUpdate, both[:k], attrs); !ok || err != nil {
		return err
	}
	if err := t.check(rt, attrs); err != nil {
		return err
	}
	row := append([]types.Datum(nil), old...)
	for i, pos := range t.pos {
		row[pos] = attrs[i]
	}
	if err := t.updateRow(rt, key, resp.Version, old, row); err != nil {
		return err
	}
	o.affected++
	return o.ret.add(rt, o.n.Returning, attrs)
}

// locate locks the row that an entry leads to which came to be after lockExisting.
func (o *insertOp) locate(rt *runtime, hit *entry) error {
	key, err := o.t.owner(hit.ic, hit.key, hit.resp.Value)
	if err != nil {
		return err
	}
	resp, err := rt.kv.Get(rt.ctx, key, txn.ReadOptions{Lock: kv.LockNoKeyUpdate, LockTimeout: rt.ec.LockTimeout, OwnWrites: true})
	if err == nil && !resp.Exists {
		err = &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "the row of a conflicting index entry is gone"}
	}
	hit.leads = &located{key, resp}
	return err
}
