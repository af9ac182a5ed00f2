package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/replica/eval"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/pushdown"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	sqlclient "github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/session"
	"github.com/atolldb/atoll/node/sql/types"
)

// Some clusters run SQL: clients change the rows of a table through any node, while indexes on it are
// built and dropped (SAFETY S27). It is the code that servers run, without the protocol.

const (
	sqlIDs    = 60 // of rows
	sqlValues = 90 // of columns that may get a unique index
	// ddlTimeout bounds a schema change: it waits for nodes that are gone until their leases end.
	ddlTimeout = 40 * time.Second
)

// sqlLayer is what a node needs to run SQL.
type sqlLayer struct {
	catalog *catalog.Manager
	engine  *session.Engine
}

// sqlStats counts what succeeded of what SQL's clients asked for.
type sqlStats struct {
	Changed, Refused int // strings of statements that change rows
	Built, Unbuilt   int // indexes; unique ones often can't be built
	Dropped          int
	Compared         int // public indexes, with their table
}

func startSQL(h *host.Node, log *slog.Logger) (*sqlLayer, error) {
	db := session.CatalogDB{DB: h.DB, Clock: h.Clock, Sender: h.Sender}
	l := &sqlLayer{catalog: catalog.NewManager(catalog.Config{
		DB: db, Node: h.Identity.Node, Live: h.Agent.Live, Logger: log, KeepDropped: 2 * time.Second, Collectable: h.Store.Collectable,
		ClusterVersion: h.Versions.Active,
		OnPublish: func() {
			for _, id := range h.Directory.Nodes() {
				if id != h.Identity.Node {
					h.Net.Notify(id, rpc.Control, rpc.MethodSQLSchema, nil)
				}
			}
		},
	})}
	h.Net.Handle(rpc.MethodSQLSchema, func(context.Context, keys.NodeID, []byte) ([]byte, error) {
		l.catalog.Nudge()
		return nil, nil
	})
	var err error
	l.engine, err = session.NewEngine(session.Config{DB: h.DB, Catalog: l.catalog, CatalogDB: db, Node: h.Identity.Node, Log: log})
	l.catalog.Start()
	return l, err
}

func (p *process) endSQL() {
	if p.sql != nil {
		p.sql.catalog.Close()
	}
}

// filters evaluates SQL's filters where the data is.
type filters struct{}

// Compile implements eval.Pushdown.
func (filters) Compile(spec []byte) (eval.RowFilter, error) { return pushdown.Compile(spec) }

// silent is a client that reads nothing.
type silent struct{}

func (silent) ParameterStatus(string, string) {}
func (silent) Notice(*sqlclient.Notice)       {}
func (silent) WriteRow([]types.Datum) error   { return nil }
func (silent) BeforeLeaving(func() error)     {}
func (silent) Retract() bool                  { return true }

// run runs a string of statements in a session of its own.
func (l *sqlLayer) run(ctx context.Context, sql string) error {
	c, err := l.engine.Connect(ctx, sqlclient.ConnectParams{
		User: catalog.DefaultUser, Database: catalog.DefaultDatabase, Notify: silent{},
		KeepPortals: func(func(sqlclient.Portal) bool) {}, // each ends with its statement
	})
	if err != nil {
		return err
	}
	defer c.Close()
	list, err := c.Parse(sql)
	for i, st := range list {
		if err != nil {
			break
		}
		err = runOne(ctx, c, st, i == len(list)-1)
	}
	return errors.Join(err, c.Sync(ctx, err != nil))
}

func runOne(ctx context.Context, c sqlclient.Session, st sqlclient.Statement, last bool) error {
	p, err := c.Prepare(ctx, st, nil)
	if err != nil {
		return err
	}
	defer p.Close()
	portal, err := p.Bind(ctx, nil)
	if err != nil {
		return err
	}
	defer portal.Close()
	_, _, err = portal.Run(ctx, silent{}, 0, last)
	return err
}

// sql runs statements through a node, as a client does.
func (s *sim) sql(p *process, limit time.Duration, text string) error {
	done := make(chan error, 1)
	s.stopping.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		done <- p.sql.run(ctx, text)
	})
	err := errKilled
	select {
	case err = <-done:
	case <-p.gone:
	}
	s.trace.add("n%d sql: %s: %v", p.n.num(), text, err)
	if broken := panics.Of(err); broken != nil && !p.dead.Load() {
		s.fault("n%d: %s: %w\n%s", p.n.num(), text, err, broken.Stack)
	}
	var pe *pgerror.Error
	if errors.As(err, &pe) && pe.Code == pgerrcode.InternalError && !p.dead.Load() {
		s.fault("n%d: %s: %v", p.n.num(), text, err)
	}
	return err
}

// countSQL counts an outcome.
func (s *sim) countSQL(err error, succeeded, failed *int) {
	s.hist.mu.Lock()
	defer s.hist.mu.Unlock()
	if err == nil {
		*succeeded++
	} else {
		*failed++
	}
}

// setupSQL makes the table, and a range boundary inside it.
func (s *sim) setupSQL(ctx context.Context) error {
	p := s.nodes[0].running()
	if err := p.sql.engine.Bootstrap(ctx); err != nil {
		return fmt.Errorf("sim: making the catalog: %w", err)
	}
	err := p.sql.run(ctx, "create table t (id int primary key, a int, b int, c int); insert into t select i, i, i % 7, 0 from generate_series(0, 29) i")
	if err != nil {
		return fmt.Errorf("sim: making the table: %w", err)
	}
	return p.sql.catalog.Run(ctx, "setup", func(ctx context.Context, c *catalog.Collection) error {
		tb, err := sqlTable(ctx, c)
		if err != nil {
			return err
		}
		k, _, err := rowio.EncodeEntry(tb, &tb.Primary, []types.Datum{types.NewInt(sqlIDs / 4), types.Null, types.Null, types.Null})
		s.sqlKeys = []keys.Key{tb.Span().Key, k}
		return errors.Join(err, s.split(ctx, p.host.Sender, k))
	})
}

func sqlTable(ctx context.Context, c *catalog.Collection) (*catalog.Table, error) {
	return c.ResolveTable(ctx, catalog.Path{Database: catalog.PostgresDatabaseID, DatabaseName: catalog.DefaultDatabase, Search: []string{"public"}, User: catalog.DefaultUser}, "", "t", 0)
}

// startSQLClients begins to change rows at every node, and the table's indexes.
func (s *sim) startSQLClients() {
	loop := func(stream uint64, think time.Duration, f func(*rand.Rand)) {
		rng := rand.New(rand.NewPCG(s.opts.Seed, stream))
		s.clients.Go(func() {
			for {
				select {
				case <-s.stop:
					return
				case <-time.After(time.Duration(rng.Int64N(int64(2 * think)))):
					f(rng)
				}
			}
		})
	}
	// Each step of a schema change waits for slow transactions: where they are many, few changes succeed.
	slow := s.opts.Seed%2 == 0
	for _, n := range s.nodes {
		loop(uint64(1010+n.place), 150*time.Millisecond, func(rng *rand.Rand) {
			if p := n.open(); p != nil {
				s.countSQL(s.sql(p, opTimeout, changeRows(rng, slow)), &s.hist.stats.SQL.Changed, &s.hist.stats.SQL.Refused)
			}
		})
	}
	var indexes []string
	made := 0
	loop(1000, 400*time.Millisecond, func(rng *rand.Rand) {
		p := s.nodes[rng.IntN(len(s.nodes))].open()
		if p == nil {
			return
		}
		if rng.IntN(4) < len(indexes) {
			i := rng.IntN(len(indexes))
			if s.sql(p, ddlTimeout, "drop index if exists "+indexes[i]) == nil {
				indexes = slices.Delete(indexes, i, i+1)
				s.countSQL(nil, &s.hist.stats.SQL.Dropped, nil)
			}
			return
		}
		made++
		name := fmt.Sprintf("i%d", made)
		indexes = append(indexes, name)
		on := []string{"(a)", "(b)", "(b, id)", "(a, id) include (c)", "(c)"}[rng.IntN(5)]
		// Without CONCURRENTLY a small table is locked instead, if nobody uses it for a moment.
		kind := []string{"index ", "index concurrently ", "index concurrently ", "unique index ", "unique index concurrently "}[rng.IntN(5)]
		err := s.sql(p, ddlTimeout, "create "+kind+name+" on t "+on)
		s.countSQL(err, &s.hist.stats.SQL.Built, &s.hist.stats.SQL.Unbuilt)
	})
	loop(1001, time.Second, func(rng *rand.Rand) {
		if p := s.nodes[rng.IntN(len(s.nodes))].open(); p != nil {
			ctx, cancel := context.WithTimeout(context.Background(), opTimeout)
			defer cancel()
			building, err := s.compareIndexes(ctx, p)
			s.trace.add("n%d compares indexes: %v are not public, %v", p.n.num(), building, err)
		}
	})
}

// changeRows draws statements that change rows. slow says that many transactions take long.
func changeRows(rng *rand.Rand, slow bool) string {
	one := func() string {
		id, v := rng.IntN(sqlIDs), rng.IntN(sqlValues)
		switch rng.IntN(7) {
		case 0, 1:
			return fmt.Sprintf("insert into t values (%d, %d, %d, %d) on conflict do nothing", id, v, v%7, id%5)
		case 2:
			return fmt.Sprintf("insert into t values (%d, %d, %d, 1) on conflict (id) do update set a = excluded.a, c = t.c + 1", id, v, v%7)
		case 3:
			return fmt.Sprintf("update t set a = %d, b = null where id = %d", v, id)
		case 4:
			return fmt.Sprintf("update t set b = %d where id between %d and %d", v%7, id, id+4)
		case 5:
			return fmt.Sprintf("update t set id = %d where a = %d", id, v)
		default:
			return fmt.Sprintf("delete from t where id between %d and %d", id, id+1)
		}
	}
	if rng.IntN(3) > 0 {
		return one()
	}
	level := []string{"read committed", "repeatable read", "serializable"}[rng.IntN(3)]
	// Slow ones still use the schema that was in force when they began, while it changes.
	pause := 0.0
	switch {
	case slow:
		pause = []float64{0, 0.3, 3}[rng.IntN(3)]
	case rng.IntN(16) == 0:
		pause = 1.5
	}
	return fmt.Sprintf("begin isolation level %s; %s; savepoint s; %s; rollback to s; %s; select pg_sleep(%g); commit", level, one(), one(), one(), pause)
}

// compareIndexes checks that each public index has the entries that its table's rows ask for, and no
// others. It returns the indexes that are not public.
func (s *sim) compareIndexes(ctx context.Context, p *process) (building []string, err error) {
	var wrong error
	compared := 0
	err = p.sql.catalog.Run(ctx, "compare indexes", func(ctx context.Context, c *catalog.Collection) error {
		building, wrong, compared = nil, nil, 0
		tb, err := sqlTable(ctx, c)
		if err != nil {
			return err
		}
		t := c.Txn()
		rows, err := t.Scan(ctx, tb.IndexSpan(&tb.Primary), 0)
		if err != nil {
			return err
		}
		for i := range tb.Indexes {
			ix := &tb.Indexes[i]
			if ix.State != catalog.StatePublic {
				building = append(building, ix.Name)
				continue
			}
			entries, err := t.Scan(ctx, tb.IndexSpan(ix), 0)
			if err != nil {
				return err
			}
			wrong = errors.Join(wrong, compareIndex(tb, ix, rows, entries))
			compared++
		}
		return nil
	})
	if err == nil {
		s.hist.mu.Lock()
		s.hist.stats.SQL.Compared += compared
		s.hist.mu.Unlock()
	}
	if err == nil && wrong != nil {
		s.fault("SQL: n%d reads: %w", p.n.num(), wrong)
	}
	return building, err
}

func compareIndex(tb *catalog.Table, ix *catalog.Index, rows, entries []kv.KeyValue) error {
	want := map[string]string{}
	for _, r := range rows {
		row, err := rowio.DecodeRow(tb, r.Key, r.Value)
		if err != nil {
			return err
		}
		k, v, err := rowio.EncodeEntry(tb, ix, row)
		if err != nil {
			return err
		}
		if _, twice := want[string(k)]; twice {
			return fmt.Errorf("two rows have the same key %x in the unique index %s", k, ix.Name)
		}
		want[string(k)] = string(v)
	}
	have := map[string]string{}
	for _, e := range entries {
		have[string(e.Key)] = string(e.Value)
	}
	if !maps.Equal(want, have) {
		return fmt.Errorf("index %s differs from its table of %d rows: it has %x, want %x", ix.Name, len(rows), have, want)
	}
	return nil
}

// settleSQL waits until no index is half-built, and compares all with their table.
func (s *sim) settleSQL() error {
	var building []string
	var err error
	for end := time.Now().Add(wholeLimit); time.Now().Before(end); time.Sleep(time.Second) {
		p := s.other(nil)
		if p == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		building, err = s.compareIndexes(ctx, p)
		cancel()
		if err == nil && len(building) == 0 {
			return nil
		}
	}
	return fmt.Errorf("%s after the last schema change indexes are half-built: %v, %w", wholeLimit, building, err)
}
