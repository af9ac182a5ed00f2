package session

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/replica/eval"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/pushdown"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/storage"
)

// testCluster is three nodes on virtual time and an in-memory network. It is the Backends of all of them, and
// loses every message, so that sessions find out by themselves.
type testCluster struct {
	t     *testing.T
	net   *rpc.MemNet
	nodes []*testNode
	pids  uint32
	// updating holds the cluster version below clusterversion.SQLObjects.
	updating atomic.Bool
}

type testNode struct {
	c      *testCluster
	host   *host.Node
	engine *Engine
	killed bool
}

func (c *testCluster) Sessions(context.Context) ([]catalog.SessionInfo, []catalog.LockWait) {
	return nil, nil
}
func (c *testCluster) Signal(context.Context, int32, string, bool) (bool, error) { return false, nil }
func (c *testCluster) Notified(keys.NodeID)                                      {}
func (c *testCluster) Granted(keys.NodeID, uint64)                               {}

func (c *testCluster) version() clusterversion.Version {
	if c.updating.Load() {
		return clusterversion.SQLObjects - 1
	}
	return clusterversion.Latest
}

func withCluster(t *testing.T, f func(*testing.T, *testCluster)) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, net: rpc.NewMemNet(1)}
		c.net.SetDelay(100*time.Microsecond, 500*time.Microsecond)
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // requests of a dead node have still to give up
		t.Cleanup(c.net.Close)
		addrs, opened := []string{"a", "b", "c"}, make(chan error, 3)
		for _, addr := range addrs {
			n := &testNode{c: c}
			c.nodes = append(c.nodes, n)
			go func() { opened <- n.open(addr, addrs) }()
		}
		operator := c.net.Listen("operator")
		defer operator.Close()
		c.eventually(func() bool {
			_, err := cluster.Init(t.Context(), operator, "c", addrs, "")
			return err == nil
		})
		for range addrs {
			require.NoError(t, <-opened)
		}
		for _, n := range c.nodes {
			n.startSQL()
		}
		f(t, c)
	})
}

type filters struct{}

func (filters) Compile(spec []byte) (eval.RowFilter, error) { return pushdown.Compile(spec) }

func (n *testNode) open(addr string, join []string) (err error) {
	n.host, err = host.Open(n.c.t.Context(), host.Config{
		Dir: "/store", FS: storage.MemFS(), Small: true, Pushdown: filters{}, Join: join, Self: cluster.NodeInfo{Addr: addr, Region: "r", Zone: addr},
		Clock: hlc.NewClock(time.Now, 250*time.Millisecond), Log: slog.New(slog.DiscardHandler), OnFatal: func(err error) { n.c.t.Error(err) },
		Listen: func(func(keys.NodeID) (string, bool), rpc.BootRegistry) (host.Network, error) {
			return n.c.net.Listen(addr), nil
		},
	})
	return err
}

func (n *testNode) startSQL() {
	t, h := n.c.t, n.host
	db := CatalogDB{DB: h.DB, Clock: h.Clock, Sender: h.Sender}
	cat := catalog.NewManager(catalog.Config{DB: db, Node: h.Identity.Node, Live: h.Agent.Live, ClusterVersion: n.c.version})
	var err error
	n.engine, err = NewEngine(Config{DB: h.DB, Catalog: cat, CatalogDB: db, Node: h.Identity.Node, Backends: n.c})
	require.NoError(t, err)
	cat.Start()
	t.Cleanup(func() {
		n.engine.Close()
		cat.Close()
		if !n.killed {
			h.Close()
		}
	})
	n.c.eventually(func() bool { return h.Ready(t.Context()) == nil && n.engine.Bootstrap(t.Context()) == nil })
}

func (n *testNode) kill() {
	n.killed = true
	n.host.Crash()
}

func (c *testCluster) eventually(cond func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !cond(); time.Sleep(20 * time.Millisecond) {
		require.True(c.t, time.Now().Before(end), "not within a minute")
	}
}

// testClient has a session. Unlike the protocol, it goes on after it was told to leave.
type testClient struct {
	t    *testing.T
	s    *Session
	left atomic.Pointer[pgerror.Error]
}

func (*testClient) ParameterStatus(string, string) {}
func (*testClient) Notice(*frontend.Notice)        {}

func (n *testNode) connect() *testClient {
	c := &testClient{t: n.c.t}
	n.c.pids++
	s, err := n.engine.Connect(context.Background(), frontend.ConnectParams{
		User: catalog.DefaultUser, Database: catalog.DefaultDatabase, Notify: c, ProcessID: frontend.ProcessID(int32(n.host.Identity.Node), n.c.pids),
		KeepPortals: func(func(frontend.Portal) bool) {}, Leave: c.left.Store, Wake: func() {},
	})
	require.NoError(c.t, err)
	c.s = s.(*Session)
	c.t.Cleanup(s.Close)
	return c
}

// textRows keeps a statement's values as text.
type textRows struct {
	columns []frontend.Column
	values  []string
}

func (r *textRows) WriteRow(row []types.Datum) error {
	for i, v := range row {
		r.values = append(r.values, types.Text(r.columns[i].Type, v, nil))
	}
	return nil
}
func (r *textRows) BeforeLeaving(func() error) {}
func (r *textRows) Retract() bool              { r.values = nil; return true }

// try runs one statement, and returns the values of its rows.
func (c *testClient) try(format string, args ...any) (text string, err error) {
	ctx := c.t.Context()
	defer func() {
		if synced := c.s.Sync(ctx, err != nil); err == nil {
			err = synced
		}
	}()
	list, err := c.s.Parse(fmt.Sprintf(format, args...))
	if err != nil {
		return "", err
	}
	p, err := c.s.Prepare(ctx, list[0], nil)
	if err != nil {
		return "", err
	}
	defer p.Close()
	portal, err := p.Bind(ctx, nil)
	if err != nil {
		return "", err
	}
	defer portal.Close()
	rows := &textRows{columns: portal.Columns()}
	_, _, err = portal.Run(ctx, rows, 0, true)
	return strings.Join(rows.values, " "), err
}

func (c *testClient) run(sql string) string {
	c.t.Helper()
	text, err := c.try("%s", sql)
	require.NoError(c.t, err, sql)
	return text
}

// start runs a statement in the background.
func (c *testClient) start(sql string) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := c.try("%s", sql)
		done <- err
	}()
	return done
}

func requireState(t *testing.T, code string, err error) {
	t.Helper()
	var pe *pgerror.Error
	require.ErrorAs(t, err, &pe)
	require.Equal(t, code, pe.Code, pe.Message)
}
