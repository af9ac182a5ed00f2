package constraint

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// Referencing rows are found and changed by ordinary statements. So the optimizer chooses an index, and an action
// obeys everything that any other write of the table obeys.

// QueryTable is how a Query names its table, in the schema pg_catalog. The table's own name may mean another
// table by the time that the query is planned.
const QueryTable = "referencing table"

const from = `pg_catalog."` + QueryTable + `"`

// Query is a statement about the rows of one table.
type Query struct {
	Table *catalog.Table
	Text  string
	Types []types.OID
	Args  []types.Datum
}

// param adds an argument and returns its placeholder.
func (q *Query) param(t types.OID, v types.Datum) string {
	q.Types, q.Args = append(q.Types, t), append(q.Args, v)
	return "$" + strconv.Itoa(len(q.Args))
}

func (k *foreignKey) columnName(id catalog.ColumnID) string {
	return catalog.QuoteIdent(k.child.ColumnByID(id).Name)
}

// keysPerQuery is how many referenced keys one query asks for. A list serves only a single column as it is stored.
func (k *foreignKey) keysPerQuery() int {
	if len(k.pairs) == 1 && k.pairs[0].how == asStored && types.KindOf(k.pairs[0].child) != types.KindArray {
		return batchEvents
	}
	return 1
}

// where returns the condition for the rows that refer to some keys, at most keysPerQuery.
func (k *foreignKey) where(q *Query, ks [][]types.Datum) string {
	var parts []string
	if len(ks) > 1 {
		size := 4 // lists have few sizes, so that their plans are used again
		for size < len(ks) {
			size *= 4
		}
		for i := range size {
			parts = append(parts, q.param(k.pairs[0].child, ks[min(i, len(ks)-1)][0]))
		}
		return " WHERE " + k.columnName(k.Columns[0]) + " IN (" + strings.Join(parts, ", ") + ")"
	}
	for i, p := range k.pairs {
		column, as := k.columnName(k.Columns[i]), p.parent
		switch p.how {
		case asStored:
			as = p.child
		case byCast:
			column = "CAST(" + column + " AS pg_catalog." + catalog.QuoteIdent(types.MustLookup(as).Name) + ")"
		}
		parts = append(parts, column+" = "+q.param(as, ks[0][i]))
	}
	return " WHERE " + strings.Join(parts, " AND ")
}

// oldKeys returns the keys that the parents of keyDeleted or keyUpdated events have lost.
func (k *foreignKey) oldKeys(batch []event) [][]types.Datum {
	out := make([][]types.Datum, len(batch))
	for i := range batch {
		out[i] = batch[i].values[:len(k.Columns)]
	}
	return out
}

// referenced reports whether a row refers to one of some keys, at most keysPerQuery. lock is a locking clause.
func (k *foreignKey) referenced(ctx context.Context, ks [][]types.Datum, lock string) (bool, error) {
	q := Query{Table: k.child}
	q.Text = "SELECT FROM " + from + k.where(&q, ks) + " LIMIT 1" + lock
	n, err := k.env.Run(ctx, q, nil)
	return n > 0, err
}

// unreferenced reports whether no committed or own row refers to keys that parents have lost.
func (k *foreignKey) unreferenced(ctx context.Context, ks [][]types.Datum, action byte) (ok bool, err error) {
	defer k.env.Txn.Latest()()
	if action != catalog.Restrict {
		if ks, err = k.withoutReplaced(ctx, ks); err != nil {
			return false, err
		}
	}
	for part := range slices.Chunk(ks, k.keysPerQuery()) {
		// Only a read without locks sees all rows at one time: a row that moves can pass a locking scan. The lock
		// waits for a transaction that is removing the row.
		for {
			found, err := k.referenced(ctx, part, "")
			if err != nil {
				return false, err
			}
			if !found {
				break
			}
			if stays, err := k.referenced(ctx, part, " FOR KEY SHARE"); err != nil || stays {
				return false, err
			}
		}
	}
	return true, nil
}

// withoutReplaced leaves out the keys that another parent has got since. That one is the transaction's own,
// because it has removed the key before.
func (k *foreignKey) withoutReplaced(ctx context.Context, ks [][]types.Datum) (gone [][]types.Datum, err error) {
	entries := make([]keys.Key, len(ks))
	for i, key := range ks {
		if entries[i], err = k.entry(key); err != nil {
			return nil, err
		}
	}
	k.env.Txn.StepWithin()
	found, err := k.existing(ctx, distinct(entries))
	for i, key := range ks {
		if !found[string(entries[i])] {
			gone = append(gone, key)
		}
	}
	return gone, err
}

// act runs CASCADE, SET NULL or SET DEFAULT.
func (k *foreignKey) act(ctx context.Context, s *Statement, batch []event, action byte) error {
	t, size := k.env.Txn, k.keysPerQuery()
	if action == catalog.SetDefault || action == catalog.Cascade && batch[0].kind == keyUpdated {
		size = 1
	}
	if t.Isolation() == kv.Serializable {
		// The commit comes later than this anyway. Rows that were added while the parent's lock was waited for
		// are no conflict then.
		if err := t.ReadNow(ctx); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(batch, size) {
		ks, q := k.oldKeys(part), Query{Table: k.child}
		q.Text = k.change(&q, &part[0], action)
		q.Text += k.where(&q, ks)
		if _, err := k.env.Run(ctx, q, s); err != nil {
			return err
		}
		if err := k.missedNone(ctx, ks); err != nil {
			return err
		}
		if action != catalog.SetDefault {
			continue
		}
		// The default may be the lost key. Then the rows have not changed, and have no check of their own.
		if ok, err := k.unreferenced(ctx, ks, action); err != nil {
			return err
		} else if !ok {
			return k.stillReferenced(ctx, ks[0])
		}
	}
	return nil
}

// change returns an action's statement without its condition.
func (k *foreignKey) change(q *Query, e *event, action byte) string {
	columns := k.Columns
	switch {
	case e.kind == keyDeleted && action == catalog.Cascade:
		return "DELETE FROM " + from
	case e.kind == keyDeleted && len(k.DeleteColumns) > 0:
		columns = k.DeleteColumns
	}
	parts := make([]string, len(columns))
	for i, id := range columns {
		value := "NULL"
		switch action {
		case catalog.SetDefault:
			value = "DEFAULT"
		case catalog.Cascade:
			value = q.param(k.parent.ColumnByID(k.RefColumns[i]).Type.OID, e.values[len(columns)+i])
		}
		parts[i] = k.columnName(id) + " = " + value
	}
	return "UPDATE " + from + " SET " + strings.Join(parts, ", ")
}

// missedNone fails if an action has missed a row that is newer than the snapshot. Above READ COMMITTED actions
// run at the snapshot, like all other writes of the transaction.
func (k *foreignKey) missedNone(ctx context.Context, ks [][]types.Datum) error {
	if k.env.Txn.Isolation() == kv.ReadCommitted {
		return nil
	}
	back := k.env.Txn.Latest()
	now, err := k.count(ctx, ks)
	back()
	if err != nil || now == 0 {
		return err
	}
	// The action itself may have left rows at the key. Then the snapshot shows them all.
	seen, err := k.count(ctx, ks)
	if err == nil && seen != now {
		err = errNewerChild()
	}
	return err
}

// count returns how many rows refer to some keys.
func (k *foreignKey) count(ctx context.Context, ks [][]types.Datum) (int64, error) {
	q := Query{Table: k.child}
	q.Text = "SELECT FROM " + from + k.where(&q, ks)
	return k.env.Run(ctx, q, nil)
}
