package ddl

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

func (x *Executor) createIndex(ctx context.Context, s *ast.IndexStmt) error {
	cat := x.Session.Catalog()
	schema, name, err := x.rangeVar(s.Relation)
	if err != nil {
		return err
	}
	t, err := cat.ResolveStored(ctx, x.Session.Path(), schema, name, x.Session.Position(s.Relation.Location))
	if err != nil {
		return err
	}
	if err := cat.CheckOwner(ctx, x.Session.User().ID, t); err != nil {
		return err
	}
	ix, err := x.indexDef(ctx, t, s)
	if err != nil || ix == nil {
		return err
	}
	if s.Concurrent {
		return x.buildOnline(ctx, t, ix, nil, true)
	}
	return x.addIndex(ctx, t, ix, nil)
}

// indexDef reads CREATE INDEX; nil if the index exists and that is fine.
func (x *Executor) indexDef(ctx context.Context, t *catalog.Table, s *ast.IndexStmt) (*catalog.Index, error) {
	ix, cols, err := x.indexShape(ctx, t, s)
	if err != nil {
		return nil, err
	}
	if ix.Name = s.Idxname; ix.Name == "" {
		ix.Name, err = x.freeName(ctx, t.Database, t.Schema, t.Name, columnsInName(cols), "idx", nil)
		if err != nil {
			return nil, err
		}
	} else {
		ix.Name = x.name(ix.Name)
		_, used, err := x.Session.Catalog().Lookup(ctx, catalog.Name{Class: catalog.ClassRelation, Database: t.Database, Schema: t.Schema, Name: ix.Name})
		if err != nil {
			return nil, err
		}
		if used {
			if s.IfNotExists {
				x.notice(pgerrcode.DuplicateTable, "relation %q already exists, skipping", ix.Name)
				return nil, nil
			}
			return nil, duplicate(pgerrcode.DuplicateTable, "relation", ix.Name)
		}
	}
	id, err := x.Session.Catalog().NewIDs(ctx, 2)
	if err != nil {
		return nil, err
	}
	ix.ID, ix.Storage = id, uint32(id+1)
	return ix, nil
}

// columnsInName is the part of an index's default name that its key and INCLUDE columns make.
func columnsInName(cols []string) string {
	var names []string
	for _, col := range cols[:min(len(cols), catalog.MaxNameLen)] { // no more of them fit into a name
		names = appendColumnName(names, col)
	}
	return strings.Join(names, "_")
}

// appendColumnName appends the name of an index's column. One that comes again gets a number (PostgreSQL's
// ChooseIndexColumnNames).
func appendColumnName(names []string, col string) []string {
	name := col
	for i := 1; slices.Contains(names, name); i++ {
		name = col + strconv.Itoa(i)
	}
	return append(names, name)
}

// addIndex adds a secondary index, and its constraint if there is one.
func (x *Executor) addIndex(ctx context.Context, t *catalog.Table, ix *catalog.Index, con *catalog.Constraint) error {
	cat := x.Session.Catalog()
	atOnce, err := x.takesSmall(ctx, t)
	if err != nil {
		return err
	}
	if atOnce {
		m, err := x.mutableTable(ctx, t, true)
		if err != nil {
			return err
		}
		if err := refit(t, m, ix); err != nil {
			return err
		}
		m.Indexes = append(m.Indexes, *ix)
		b := &tableBuilder{x: x, t: m, added: []string{ix.Name}}
		if con != nil {
			m.Constraints = append(m.Constraints, *con)
		}
		if err := x.rewrite(ctx, &rewrite{from: m, to: m, indexes: []*catalog.Index{&m.Indexes[len(m.Indexes)-1]}, fresh: true}); err != nil {
			return err
		}
		if err := cat.Write(ctx, m); err != nil {
			return err
		}
		return b.enterNames(ctx)
	}
	return x.buildOnline(ctx, t, ix, con, false)
}

// smallTable is up to how many rows a table's indexes are built while the transaction has the table for
// itself. That takes one change of the table, and an online build four.
const smallTable = 100

// takesSmall reports whether an index is to be built in the transaction: in a block, or if the table is small
// and nobody is in the way. Then the transaction has it for itself.
func (x *Executor) takesSmall(ctx context.Context, t *catalog.Table) (bool, error) {
	cat := x.Session.Catalog()
	if x.Session.InBlock() || cat.Created(t.ID) {
		return true, nil
	}
	if t.UnfinishedIndex() != nil {
		return false, nil
	}
	rows, err := cat.Query().Scan(ctx, t.IndexSpan(&t.Primary), smallTable+1)
	if err != nil || len(rows) > smallTable {
		return false, err
	}
	return cat.TryLock(ctx, t.ID)
}

// refit makes an index that was defined for one version of a table fit another one, or says why it
// can't: between the two, others may have changed the table.
func refit(from, to *catalog.Table, ix *catalog.Index) error {
	column := func(id catalog.ColumnID) (*catalog.Column, error) {
		c := to.ColumnByID(id)
		if c == nil || c.State != catalog.StatePublic {
			return nil, pgerror.New(pgerrcode.UndefinedColumn, "column %q does not exist", from.ColumnByID(id).Name)
		}
		return c, nil
	}
	for i := range ix.Columns {
		k := &ix.Columns[i]
		if k.Column == 0 {
			continue
		}
		c, err := column(k.Column)
		if err != nil {
			return err
		}
		if err := fitClass(ix, k, c.Type.OID); err != nil {
			return err
		}
	}
	for _, id := range ix.Reads {
		c, err := column(id)
		if err != nil {
			return err
		}
		if was := from.ColumnByID(id); c.Name != was.Name || c.Type != was.Type {
			return &catalog.RestartError{Reason: "column " + was.Name + " was changed"}
		}
	}
	for _, id := range ix.Stored {
		if _, err := column(id); err != nil {
			return err
		}
	}
	setSuffix(to, ix)
	return nil
}

// buildOnline adds an index while traffic runs (SAFETY S27): delete-only, write-only,
// backfill, public, each its own version, published once no node uses the version before
// the last. The client's transaction takes no part in it. As in PostgreSQL, the build
// begins after the table's present writers unless it is concurrent.
func (x *Executor) buildOnline(ctx context.Context, from *catalog.Table, ix *catalog.Index, con *catalog.Constraint, concurrent bool) error {
	cat, table := x.Session.Catalog(), from.ID
	m := cat.Manager()
	cat.Reset() // its pins would hold the changes up
	if !concurrent {
		if err := cat.AwaitPresentUsers(ctx, from, true); err != nil {
			return err
		}
	}
	b, err := m.BeginBuild(ctx, table, ix.ID)
	if err != nil {
		return err
	}
	defer b.End()
	ix.State = catalog.StateDeleteOnly
	err = x.changeOnline(ctx, "create index", func(ctx context.Context, c *catalog.Collection) error {
		t, err := c.ExtendTable(ctx, table)
		if err != nil {
			return err
		}
		if err := refit(from, t, ix); err != nil {
			return err
		}
		t.Indexes = append(t.Indexes, *ix)
		ok, err := c.AddName(ctx, catalog.Name{Class: catalog.ClassRelation, Database: t.Database, Schema: t.Schema, Name: ix.Name},
			catalog.Entry{Kind: catalog.KindIndex, ID: ix.ID, Table: t.ID})
		if err != nil {
			return err
		}
		if !ok {
			return duplicate(pgerrcode.DuplicateTable, "relation", ix.Name)
		}
		if err := b.Start(ctx, c); err != nil {
			return err
		}
		return c.Write(ctx, t)
	})
	if err != nil {
		return err
	}
	if err = x.finishOnline(ctx, b, table, ix, con); err == nil {
		return nil
	}
	// Take the half-built index away, whatever becomes of the client.
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoLimit)
	defer cancel()
	if uerr := m.RemoveIndex(undo, table, ix.ID, 0); uerr != nil {
		x.Session.Notice("WARNING", pgerrcode.Warning, "the half-built index \""+ix.Name+"\" could not be removed yet: "+uerr.Error()+"; it is tried again")
	}
	return err
}

// undoLimit bounds how long a statement waits for the removal of its half-built index. The background
// goes on with it.
const undoLimit = 10 * time.Second

// changeOnline makes one change of the catalog on its own. Its waits are bounded as the client's are.
func (x *Executor) changeOnline(ctx context.Context, name string, f func(context.Context, *catalog.Collection) error) error {
	cat := x.Session.Catalog()
	return cat.Manager().Run(ctx, name, func(ctx context.Context, c *catalog.Collection) error {
		c.LimitWaits(cat.LockTimeout)
		return f(ctx, c)
	})
}

func (x *Executor) finishOnline(ctx context.Context, b *catalog.Build, table catalog.ID, ix *catalog.Index, con *catalog.Constraint) error {
	var t *catalog.Table
	for _, state := range []catalog.State{catalog.StateWriteOnly, catalog.StateBackfill, catalog.StatePublic} {
		err := x.changeOnline(ctx, "create index", func(ctx context.Context, c *catalog.Collection) error {
			var err error
			// This returns once every node has left the version before the present one.
			if t, err = c.ExtendTable(ctx, table); err != nil {
				return err
			}
			if err := b.Step(ctx, c, state == catalog.StatePublic); err != nil {
				return err
			}
			i := t.IndexByID(ix.ID)
			if i == nil {
				return pgerror.New(pgerrcode.UndefinedObject, "index %q was dropped while it was built", ix.Name)
			}
			i.State = state
			if state == catalog.StatePublic && con != nil {
				t.Constraints = append(t.Constraints, *con)
			}
			return c.Write(ctx, t)
		})
		if err != nil {
			return err
		}
		if state == catalog.StateBackfill {
			// All nodes write entries of the index now: what the pass does not see, they add.
			err := x.rewrite(ctx, &rewrite{from: t, to: t, indexes: []*catalog.Index{t.IndexByID(ix.ID)}, separate: true, parallel: true, check: b.Check})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// dropIndex drops an index of a table, in the transaction or online. only says that the statement drops
// nothing else: what is dropped online stays so if a later part of the statement fails. concurrent is for
// CONCURRENTLY: nobody waits for it.
func (x *Executor) dropIndex(ctx context.Context, t *catalog.Table, index catalog.ID, only, concurrent bool) error {
	cat := x.Session.Catalog()
	if err := catalog.DropComments(ctx, cat.Txn(), catalog.ClassOIDRelation, uint32(index)); err != nil {
		return err
	}
	if only && !x.Session.InBlock() && !cat.Created(t.ID) {
		free := false
		if !concurrent && t.UnfinishedIndex() == nil {
			var err error
			if free, err = cat.TryLock(ctx, t.ID); err != nil {
				return err
			}
		}
		if !free {
			return x.removeOnline(ctx, t, index, concurrent)
		}
	}
	m, err := x.lockedTable(ctx, t, true)
	if err != nil {
		return err
	}
	ix := m.IndexByID(index)
	if ix == nil {
		return &catalog.RestartError{Reason: "an index was dropped"}
	}
	if err := cat.CheckUnneeded(ctx, m, ix); err != nil {
		return err
	}
	n := catalog.NameOf(m)
	n.Name = ix.Name
	if err := cat.RemoveName(ctx, n); err != nil {
		return err
	}
	m.DeleteIndex(index)
	cat.NeedsCleanup()
	return cat.Write(ctx, m)
}

// removeOnline drops an index while traffic runs. It begins after the table's present users unless it is concurrent.
func (x *Executor) removeOnline(ctx context.Context, t *catalog.Table, index catalog.ID, concurrent bool) error {
	cat := x.Session.Catalog()
	cat.Reset() // its pins would hold the changes up
	if !concurrent {
		if err := cat.AwaitPresentUsers(ctx, t, false); err != nil {
			return err
		}
	}
	return cat.Manager().RemoveIndex(ctx, t.ID, index, cat.LockTimeout())
}
