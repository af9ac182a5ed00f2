package ddl_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

var errDead = errors.New("the node is dead")

// mortal is the database as a node sees it that dies after some steps of an index build.
type mortal struct {
	*catalogtest.DB
	steps atomic.Int64
}

func (d *mortal) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	if slices.Contains([]string{"create index", "drop index", "table rewrite"}, name) && d.steps.Load() > 0 {
		defer d.steps.Add(-1)
	}
	if d.steps.Load() <= 0 {
		return errDead
	}
	return d.DB.Run(ctx, name, f)
}

func (d *mortal) Increment(ctx context.Context, key keys.Key, delta int64) (int64, error) {
	if d.steps.Load() <= 0 {
		return 0, errDead
	}
	return d.DB.Increment(ctx, key, delta)
}

func (d *mortal) ClearSpan(ctx context.Context, span keys.Span, ts hlc.Timestamp) error {
	if d.steps.Load() <= 0 {
		return errDead
	}
	return d.DB.ClearSpan(ctx, span, ts)
}

// TestNodeDiesWhileItChangesAnIndex kills a node after each step of CREATE UNIQUE INDEX and of DROP
// INDEX: the others take the index away, or make it public again if its removal had only begun, and the
// table can be altered.
func TestNodeDiesWhileItChangesAnIndex(t *testing.T) {
	for _, sql := range []string{"create unique index concurrently t_b on t (b)", "drop index concurrently t_c", "drop index concurrently t_d"} {
		done := false
		for steps := int64(1); !done; steps++ {
			require.Less(t, steps, int64(20))
			synctest.Test(t, func(t *testing.T) { done = dieAfter(t, steps, sql) })
		}
	}
}

// dieAfter reports whether the statement was done before the node died.
func dieAfter(t *testing.T, steps int64, sql string) (done bool) {
	ctx := context.Background()
	db := catalogtest.New()
	require.NoError(t, catalog.EnsureBootstrap(ctx, db))
	dying := &mortal{DB: db}
	dying.steps.Store(1000)
	ms := []*catalog.Manager{
		catalog.NewManager(catalog.Config{DB: dying, Node: 1}),
		catalog.NewManager(catalog.Config{DB: db, Node: 2}),
	}
	for _, m := range ms {
		m.Start()
		defer m.Close()
	}
	first, second := newSession(db, ms[0]), newSession(db, ms[1])
	for _, sql := range []string{
		"create table t (a int primary key, b int, c int, d int)", "create unique index t_c on t (c)", "create index t_d on t (d)",
		"insert into t values (1, 1, 1, 1), (2, 2, 2, 2)",
	} {
		_, err := first.exec(ctx, sql)
		require.NoError(t, err)
	}
	dying.steps.Store(steps)
	_, err := first.exec(ctx, sql)
	if err == nil {
		dying.steps.Store(1000)
		return true
	}
	require.ErrorIs(t, err, errDead)
	time.Sleep(2 * catalog.LeaseTTL)
	start := time.Now()
	name := strings.Fields(strings.NewReplacer("unique ", "", "concurrently ", "").Replace(sql))[2]
	if strings.HasPrefix(sql, "drop") && steps == 1 { // what has failed has not happened
		_, err := second.exec(ctx, "create index "+name+" on t (b)")
		var pe *pgerror.Error
		require.ErrorAs(t, err, &pe)
		require.Equal(t, pgerrcode.DuplicateTable, pe.Code)
		_, err = second.exec(ctx, "drop index "+name)
		require.NoError(t, err)
	}
	for _, sql := range []string{"insert into t values (3, 2, 3, 3)", "alter table t add column e int not null default 7", "create index " + name + " on t (b)"} {
		_, err = second.exec(ctx, sql)
		require.NoError(t, err, "%s after %d steps", sql, steps)
	}
	require.Less(t, time.Since(start), time.Second)
	return false
}

// interrupted lets something happen right before a node's next step of an index build.
type interrupted struct {
	*catalogtest.DB
	step   string // the name of its transactions
	before func()
}

func (d *interrupted) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	if name == d.step && d.before != nil {
		before := d.before
		d.before = nil
		before()
	}
	return d.DB.Run(ctx, name, f)
}

// TestIndexOnChangedColumn changes a column after CREATE INDEX has looked at it: the index does not come
// into the table.
func TestIndexOnChangedColumn(t *testing.T) {
	for _, c := range []struct{ index, step, change, code string }{
		{"create index concurrently on t (b)", "create index", "alter table t drop column b", pgerrcode.UndefinedColumn},
		{"create index concurrently on t (a) include (b)", "create index", "alter table t drop column b", pgerrcode.UndefinedColumn},
		{"create index concurrently on t (b)", "create index", "alter table t alter b type json using null", pgerrcode.UndefinedObject},
		{"create index on t (b)", "schema publish", "alter table t drop column b", pgerrcode.UndefinedColumn},
		{"create index on t (a) include (b)", "schema publish", "alter table t drop column b", pgerrcode.UndefinedColumn},
		{"alter table t add unique (b)", "schema publish", "alter table t drop column b", pgerrcode.UndefinedColumn},
		{"create index on t (b)", "schema publish", "alter table t alter b type json using null", pgerrcode.UndefinedObject},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := context.Background()
			db := catalogtest.New()
			require.NoError(t, catalog.EnsureBootstrap(ctx, db))
			d := &interrupted{DB: db, step: c.step}
			m := catalog.NewManager(catalog.Config{DB: d, Node: 1})
			m.Start()
			defer m.Close()
			first, second := newSession(db, m), newSession(db, m)
			_, err := first.exec(ctx, "create table t (a int primary key, b int)")
			require.NoError(t, err)
			d.before = func() {
				_, err := second.exec(ctx, c.change)
				require.NoError(t, err)
			}
			_, err = first.exec(ctx, c.index)
			var pe *pgerror.Error
			require.ErrorAs(t, err, &pe, c.index)
			require.Equal(t, c.code, pe.Code, pe.Message)
			_, err = second.exec(ctx, "insert into t (a) values (1)")
			require.NoError(t, err)
		})
	}
}

// TestTruncateBesideBuild empties a table whose rows an index build is about to read: no entry stays
// without its row.
func TestTruncateBesideBuild(t *testing.T) {
	for _, index := range []string{"create index concurrently on t (b)", "create unique index concurrently on t (b)"} {
		synctest.Test(t, func(t *testing.T) {
			ctx := context.Background()
			db := catalogtest.New()
			require.NoError(t, catalog.EnsureBootstrap(ctx, db))
			d := &interrupted{DB: db, step: "table rewrite"}
			m := catalog.NewManager(catalog.Config{DB: d, Node: 1})
			m.Start()
			defer m.Close()
			first, second := newSession(db, m), newSession(db, m)
			_, err := first.exec(ctx, "create table t (a int primary key, b int); insert into t values (1, 1), (2, 2)")
			require.NoError(t, err)
			done := make(chan error, 1)
			d.before = func() {
				_, err := second.exec(ctx, "begin")
				require.NoError(t, err)
				second.tx.SetIsolation(kv.ReadCommitted)
				_, err = second.exec(ctx, "truncate t")
				require.NoError(t, err)
				time.AfterFunc(time.Second, func() {
					_, err := second.exec(ctx, "commit")
					done <- err
				})
			}
			_, err = first.exec(ctx, index)
			require.NoError(t, err)
			rows := 2
			if <-done == nil {
				rows = 0
			}
			p := keys.TablePrefix(uint32(catalog.FirstUserID))
			require.Equal(t, 2*rows, db.Count(keys.Span{Key: p, EndKey: p.PrefixEnd()}))
		})
	}
}

// TestSpaceOfSmallTables: the data of a table that was emptied or dropped is gone once nothing keeps it, however
// few rows it has, if they are wide or a disk is nearly full.
func TestSpaceOfSmallTables(t *testing.T) {
	wide := "'" + strings.Repeat("x", 1<<20) + "'"
	for _, c := range []struct {
		sql, value string
		short      bool
	}{{"truncate t", "'x'", true}, {"drop table t", "'x'", true}, {"truncate t", wide, false}, {"drop table t", wide, false}} {
		synctest.Test(t, func(t *testing.T) {
			ctx := context.Background()
			db := catalogtest.New()
			require.NoError(t, catalog.EnsureBootstrap(ctx, db))
			cfg := catalog.Config{DB: db, Node: 1, SpaceShort: func() bool { return c.short }}
			if c.short {
				cfg.KeepDropped = time.Hour
			}
			m := catalog.NewManager(cfg)
			m.Start()
			defer m.Close()
			s := newSession(db, m)
			_, err := s.exec(ctx, "create table t (a int primary key, b text)")
			require.NoError(t, err)
			for i := range 5 {
				_, err := s.exec(ctx, fmt.Sprintf("insert into t values (%d, %s)", i, c.value))
				require.NoError(t, err)
			}
			p := keys.TablePrefix(uint32(catalog.FirstUserID))
			span := keys.Span{Key: p, EndKey: p.PrefixEnd()}
			require.Equal(t, 5, db.Versions(span))
			_, err = s.exec(ctx, c.sql)
			require.NoError(t, err)
			time.Sleep(time.Minute)
			require.Zero(t, db.Versions(span), c.sql)
		})
	}
}

// Each published version of a table costs a commit and a wait for all nodes, so their number decides how long
// a migration takes. A change under the table's lock publishes two: the lock and the result.
func TestVersionsPerSchemaChange(t *testing.T) {
	for _, c := range []struct {
		sql            string
		rows, versions int
	}{
		{"create index on t (b)", 0, 2},
		{"create index on t (b)", 100, 2},
		{"create index on t (b)", 101, 4},
		{"create index concurrently on t (b)", 0, 4},
		{"create unique index on t (b)", 100, 2},
		{"alter table t add unique (b)", 100, 2},
		{"alter table t add column d int", 100, 2},
		{"alter table t add column d int, add column e int not null default 7", 100, 2},
		{"alter table t alter b set default 1", 100, 1},
		{"alter table t alter b set not null", 100, 2},
		{"alter table t rename b to d", 100, 2},
		{"truncate t", 100, 2},
		{"alter table t drop column b", 100, 2},
	} {
		t.Run(fmt.Sprintf("%s, %d rows", c.sql, c.rows), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				db := catalogtest.New()
				require.NoError(t, catalog.EnsureBootstrap(ctx, db))
				m := catalog.NewManager(catalog.Config{DB: db, Node: 1})
				m.Start()
				defer m.Close()
				s := newSession(db, m)
				versionAfter := func(sql string) (version int) {
					_, err := s.exec(ctx, sql)
					require.NoError(t, err)
					require.NoError(t, s.in(ctx, func(ctx context.Context) error {
						table, err := s.col.ResolveTable(ctx, s.Path(), "", "t", 0)
						if err == nil {
							version = int(table.Version)
						}
						return err
					}))
					return version
				}
				setup := "create table t (a int primary key, b int)"
				for i := range c.rows {
					setup += fmt.Sprintf("; insert into t values (%d, %[1]d)", i)
				}
				before := versionAfter(setup)
				require.Equal(t, c.versions, versionAfter(c.sql)-before)
			})
		})
	}
}
