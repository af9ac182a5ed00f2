package pgdiff

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
)

// family is a parent table with its children, and the isolation levels of its clients. Clients add children to
// the newest parent while another one deletes it. No key is used twice, so an orphan stays.
type family struct {
	name   string
	levels []string
	newest atomic.Int64
	// What the clients were told: committed children, deleted parents, and children without a parent.
	added, deleted, refused atomic.Int64
}

// The tables and columns by which a child refers to its parent.
var references = [][2]string{{"restricted", "id"}, {"restricted", "code"}, {"cascaded", "id"}, {"cascaded", "code"}}

func (f *family) sql(text string, id int64) string {
	return strings.NewReplacer("@", f.name+"_", "$", fmt.Sprint(id), "%", "ISOLATION LEVEL "+f.levels[rand.IntN(len(f.levels))]).Replace(text)
}

const familySchema = `CREATE TABLE @parent (id int PRIMARY KEY, code int UNIQUE);
CREATE TABLE @restricted (id int REFERENCES @parent ON DELETE RESTRICT, code int REFERENCES @parent (code));
CREATE TABLE @cascaded (id int REFERENCES @parent ON DELETE CASCADE, code int REFERENCES @parent (code) ON DELETE CASCADE);
CREATE INDEX ON @restricted (id); CREATE INDEX ON @cascaded (code)`

// addChild waits between its check and its commit, so that the deletion of the parent comes in between. It
// rests first, or deletions above READ COMMITTED would always meet a newer child.
func (f *family) addChild(c *client) {
	c.run("SELECT pg_sleep(random() * 0.15)")
	r := references[rand.IntN(len(references))]
	switch c.run(f.sql("BEGIN %; INSERT INTO @"+r[0]+" ("+r[1]+") VALUES ($); SELECT pg_sleep(random() * 0.1); COMMIT", f.newest.Load())) {
	case pgerrcode.SuccessfulCompletion:
		f.added.Add(1)
	case pgerrcode.ForeignKeyViolation:
		f.refused.Add(1)
	}
}

func (f *family) replaceParent(c *client) {
	id := f.newest.Load() + 1
	c.run(f.sql("INSERT INTO @parent VALUES ($, $)", id))
	f.newest.Store(id)
	const remove = "BEGIN %; DELETE FROM @restricted WHERE id = $ OR code = $; DELETE FROM @parent WHERE id = $; COMMIT"
	if c.run("SELECT pg_sleep(random() * 0.05)"); c.run(f.sql(remove, id)) == pgerrcode.SuccessfulCompletion {
		f.deleted.Add(1)
	}
}

// client connects to any node again after it has lost one.
type client struct {
	ctx     context.Context
	t       *testing.T
	cluster *e2e.Cluster
	conn    *pgx.Conn
}

// run returns the SQLSTATE, or nothing if the connection failed.
func (c *client) run(sql string) (code string) {
	var err error
	if c.conn == nil || c.conn.IsClosed() {
		if c.conn, err = pgx.Connect(c.ctx, c.cluster.DSN(rand.IntN(c.cluster.Nodes()))); err != nil {
			return ""
		}
	}
	if _, err = c.conn.Exec(c.ctx, sql); err == nil {
		return pgerrcode.SuccessfulCompletion
	}
	_, _ = c.conn.Exec(c.ctx, "ROLLBACK")
	pe, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return ""
	}
	if pgerrcode.IsInternalError(pe.Code) || pgerrcode.IsSyntaxErrororAccessRuleViolation(pe.Code) {
		c.t.Errorf("%s: %v", sql, err)
	}
	return pe.Code
}

// TestNoOrphans adds children while their parents are deleted, at each isolation level and at mixed ones. Meanwhile
// the node with the leases is drained, and the next one is killed.
func TestNoOrphans(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	cluster := e2e.StartCluster(t)
	families := []*family{{name: "rc", levels: scriptLevels[:1]}, {name: "rr", levels: scriptLevels[1:2]},
		{name: "ser", levels: scriptLevels[2:]}, {name: "mixed", levels: scriptLevels}}
	for _, f := range families {
		cluster.Exec(t, 0, f.sql(familySchema, 0))
	}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, f := range families {
		for _, work := range []func(*client){f.replaceParent, f.addChild, f.addChild} {
			clients.Go(func() {
				c := &client{ctx: ctx, t: t, cluster: cluster}
				for ctx.Err() == nil {
					work(c)
				}
				if c.conn != nil {
					_ = c.conn.Close(ctx)
				}
			})
		}
	}
	awaitProgress(t, families)
	zone := cluster.LeaseZone(t, 0)
	node := cluster.Int(t, 0, "SELECT node_id::bigint FROM atoll.nodes WHERE zone = $1", zone)
	cluster.Exec(t, 0, fmt.Sprintf("ALTER NODE %d DRAIN", node))
	require.Eventually(t, func() bool { return cluster.LeaseZone(t, 0) != zone }, time.Minute, 50*time.Millisecond)
	awaitProgress(t, families)
	cluster.Exec(t, 0, fmt.Sprintf("ALTER NODE %d UNDRAIN", node))
	zone = cluster.LeaseZone(t, 0)
	cluster.Zone(t, "kill", zone)
	awaitProgress(t, families)
	stop()
	clients.Wait()

	survivor := cluster.NodeOf(cluster.Others(zone)[0])
	for _, f := range families {
		t.Logf("%s: %d children added, %d refused, %d parents deleted", f.name, f.added.Load(), f.refused.Load(), f.deleted.Load())
		for _, r := range references {
			orphans := "SELECT count(*) FROM @" + r[0] + " WHERE " + r[1] + " NOT IN (SELECT id FROM @parent) AND " + r[1] + " IS NOT NULL"
			if n := cluster.Int(t, survivor, f.sql(orphans, 0)); n > 0 {
				t.Errorf("%s: %d orphans in %s (%s)", f.name, n, r[0], r[1])
			}
		}
	}
}

// awaitProgress waits until each family has had some more of each outcome.
func awaitProgress(t *testing.T, families []*family) {
	t.Helper()
	var all sync.WaitGroup
	for _, f := range families {
		added, deleted, refused := f.added.Load()+10, f.deleted.Load()+5, f.refused.Load()+1
		reached := func() bool {
			return f.added.Load() >= added && f.deleted.Load() >= deleted && f.refused.Load() >= refused
		}
		all.Go(func() {
			assert.Eventually(t, reached, time.Minute, 20*time.Millisecond, "%s makes no progress", f.name)
		})
	}
	all.Wait()
}
