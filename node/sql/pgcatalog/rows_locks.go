package pgcatalog

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
)

// pgLocks lists locks in PostgreSQL's shape. A transaction holds its own ID, and a lock on each table that
// it uses or has locked. A session that waits for a row waits for the ID of the transaction that has the row,
// and its lock on the tuple names the table. Locked rows that nobody waits for are not listed, as in PostgreSQL.
func pgLocks(s *scan) error {
	if s.q.Sessions == nil {
		return nil
	}
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	databases := map[string]catalog.ID{}
	for _, d := range snap.databases {
		databases[d.Name] = d.ID
	}
	for _, a := range s.q.Sessions(s.ctx) {
		if a.TxnStart.IsZero() {
			continue
		}
		lock := func(kind, mode string, granted bool, more ...any) error {
			return s.row(append([]any{"locktype", kind, "mode", mode, "granted", granted, "fastpath", false, "pid", a.PID,
				"virtualtransaction", virtualXID(a.PID)}, more...)...)
		}
		if err := lock("virtualxid", "ExclusiveLock", true, "virtualxid", virtualXID(a.PID)); err != nil {
			return err
		}
		if a.Txn != (kv.TxnID{}) {
			if err := lock("transactionid", "ExclusiveLock", true, "transactionid", xid(a.Txn)); err != nil {
				return err
			}
		}
		db := databases[a.Database]
		for _, h := range heldRelations(a.Holds) {
			if err := lock("relation", h.Mode, true, "database", db, "relation", h.ID); err != nil {
				return err
			}
		}
		if a.Wait == nil {
			continue
		}
		switch {
		case a.Wants != nil:
			err = lock("relation", cmp.Or(a.Wants.Mode, "AccessExclusiveLock"), false, "database", db, "relation", a.Wants.ID, "waitstart", a.Wants.Since)
		case a.Wait.Table != 0:
			err = lock("tuple", "ExclusiveLock", true, "database", db, "relation", a.Wait.Table)
		}
		if err != nil {
			return err
		}
		for _, id := range a.Wait.BlockedBy {
			if err := lock("transactionid", "ShareLock", false, "transactionid", xid(id), "waitstart", a.Wait.Since); err != nil {
				return err
			}
		}
	}
	return advisoryLocks(s)
}

func advisoryLocks(s *scan) error {
	if s.q.AdvisoryLocks == nil {
		return nil
	}
	return s.q.AdvisoryLocks(s.ctx, func(l catalog.AdvisoryLock) error {
		mode := catalog.Exclusive
		if l.Shared {
			mode = catalog.Share
		}
		var since any
		if !l.Granted {
			since = l.Since
		}
		return s.row("locktype", "advisory", "database", l.Database, "classid", int64(l.High), "objid", int64(l.Low), "objsubid", l.Form,
			"virtualtransaction", virtualXID(l.PID), "pid", l.PID, "mode", mode.String(), "granted", l.Granted, "fastpath", false, "waitstart", since)
	})
}

// heldRelations returns each relation and mode once, by ID. A transaction may use several versions of a table.
func heldRelations(holds []catalog.Hold) []catalog.Hold {
	var out []catalog.Hold
	for _, h := range holds {
		if h.Mode != "" {
			out = append(out, catalog.Hold{ID: h.ID, Mode: h.Mode})
		}
	}
	slices.SortFunc(out, func(a, b catalog.Hold) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Mode, b.Mode)) })
	return slices.Compact(out)
}

// xid is a transaction's number in columns of type xid, which has 32 bits.
func xid(id kv.TxnID) int64 { return int64(uint32(catalog.XactID(id))) }

// virtualXID names the transaction that a session runs; it has one at a time.
func virtualXID(pid int32) string { return strconv.Itoa(int(pid)) + "/1" }
