package e2e

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

var (
	nemesisFor  = flag.Duration("nemesis", time.Minute, "how long TestNemesis disturbs the cluster")
	nemesisSeed = flag.Uint64("nemesis-seed", 1, "what TestNemesis chooses (0: another choice each time)")
)

// recovery bounds the time from the last fault to every client's next commit: who needs longer hangs.
const recovery = 2 * time.Minute

// TestNemesis runs applications at every isolation level while nodes are drained, stopped, killed,
// frozen and cut off, ranges are split and tables are changed. It judges what their clients were
// told by what is there at the end. make nemesis runs it for ten minutes.
func TestNemesis(t *testing.T) {
	seed := *nemesisSeed
	if seed == 0 {
		seed = 1 + rand.Uint64N(1_000_000)
	}
	again := fmt.Sprintf("seed %d; the same plan again: make nemesis SEED=%d FOR=%s", seed, seed, *nemesisFor)
	t.Log(again)
	c := StartCluster(t)
	t.Cleanup(func() { t.Log(again) }) // below the nodes' logs
	log := &journal{}
	n := &nemesis{c: c, plan: newPlan(seed, c.Nodes()), notes: newErrorNotes(log), log: log}
	n.setup(t)
	n.start(seed)
	defer n.stop()

	op := &operator{t: t, c: c, notes: n.notes, log: n.log}
	ctx, stopOperator := context.WithCancel(t.Context())
	var operating sync.WaitGroup
	operating.Go(func() { op.run(ctx, newDuties(seed, c.Nodes(), n.indexable(t))) })
	defer operating.Wait()
	defer stopOperator()
	start := time.Now()
	pause(ctx, *nemesisFor/4)
	n.restart(t)
	n.notes.enter(faulty)
	for i := 0; time.Since(start) < *nemesisFor || i < len(faults); i++ {
		n.disturb(t)
	}
	stopOperator()
	operating.Wait()
	c.AwaitHealthy(t, 0, time.Minute)
	n.awaitCommits(t)
	n.stop()
	t.Logf("the operator did %d things; errors that clients saw:%s", op.done, n.notes)
	n.judge(t)
}

// nemesis is a run: the applications' clients, and what disturbs them.
type nemesis struct {
	c       *Cluster
	plan    *plan
	notes   *errorNotes
	log     *journal
	apps    []app
	clients []*client

	quit    context.CancelFunc
	running sync.WaitGroup
}

// app is a workload at an isolation level.
type app struct {
	workload
	name, level string
	clients     int
}

func (n *nemesis) setup(t testing.TB) {
	for i, level := range isolationLevels {
		name := func(what string) string { return what + []string{"_rc", "_rr", "_ser"}[i] }
		add := func(what string, clients int, w func(*ledger) workload) {
			n.apps = append(n.apps, app{w(newLedger(name(what), n.log)), name(what), level, clients})
		}
		add("bank", 3, func(l *ledger) workload { return &bank{l} })
		add("lists", 3, func(l *ledger) workload { return &lists{ledger: l} })
		add("names", 3, func(l *ledger) workload { return &uniqueKeys{ledger: l} })
		add("jobs", 3, func(l *ledger) workload { return &jobQueue{ledger: l} })
		add("counters", 3, func(l *ledger) workload { return &counters{l} })
		add("batches", 1, func(l *ledger) workload { return &loader{ledger: l} })
	}
	for _, a := range n.apps {
		n.c.Exec(t, 0, a.setup()...)
	}
}

func (n *nemesis) start(seed uint64) {
	ctx, quit := context.WithCancel(context.Background())
	n.quit = quit
	for _, a := range n.apps {
		for range a.clients {
			cl := newClient(n.c, int64(len(n.clients)+1), a.level, seed, n.notes)
			cl.app = a.name
			n.clients = append(n.clients, cl)
			n.running.Go(func() {
				defer cl.close()
				for ctx.Err() == nil {
					a.step(cl)
					pause(ctx, time.Duration(cl.rng.Int64N(int64(2*clientPause))))
				}
			})
		}
	}
}

func (n *nemesis) stop() {
	n.quit()
	n.running.Wait()
}

// restart stops one node after the other in order, as an update does, and waits until it is back.
func (n *nemesis) restart(t testing.TB) {
	n.notes.enter(restarted)
	for node := range n.c.Nodes() {
		end := n.log.begin(t, "restart node %d", node)
		n.c.signal(t, node, syscall.SIGTERM)
		eventually(t, startTimeout, "the node stops", func() string {
			if _, _, err := n.c.Get(node, "/readyz"); err == nil {
				return "it answers"
			}
			return ""
		})
		n.c.AwaitHealthy(t, (node+1)%n.c.Nodes(), startTimeout)
		end()
	}
}

// disturb takes a node away for a while, and waits until it is back.
func (n *nemesis) disturb(t testing.TB) {
	d := n.plan.next()
	end := n.log.begin(t, "%s node %d for %s", d.fault, d.node, d.lasts)
	n.c.strike(t, d)
	end()
	if d.settle {
		n.c.AwaitHealthy(t, (d.node+1)%n.c.Nodes(), time.Minute)
		return
	}
	eventually(t, startTimeout, "the node is back", func() string {
		if code, body, err := n.c.Get(d.node, "/readyz"); err != nil || code != 200 {
			return fmt.Sprint(code, body, err)
		}
		return ""
	})
}

// awaitCommits waits until every client has committed again.
func (n *nemesis) awaitCommits(t testing.TB) {
	since := time.Now().UnixNano()
	deadline := time.Now().Add(recovery)
	for _, cl := range n.clients {
		for cl.lastCommit.Load() < since {
			if time.Now().After(deadline) {
				t.Errorf("client %d of %s (node %d, %d commits) has not committed for %s, %s of them after the last fault",
					cl.id, cl.app, cl.hosts[0], cl.committed.Load(), time.Since(time.Unix(0, cl.lastCommit.Load())).Round(time.Second), recovery)
				n.showWaits(t)
				break
			}
			time.Sleep(pollEvery)
		}
	}
	t.Logf("all clients commit %s after the cluster was healthy", time.Since(time.Unix(0, since)).Round(time.Millisecond))
}

// showWaits tells what the cluster's sessions are doing.
func (n *nemesis) showWaits(t testing.TB) {
	out, errOut, _ := n.c.PSQL(t, 0, "SELECT pid, state, wait_event, age(now(), xact_start) AS transaction, pg_blocking_pids(pid) AS blocked_by, left(query, 100) AS query"+
		" FROM pg_stat_activity WHERE state <> 'idle' ORDER BY xact_start")
	t.Logf("sessions:\n%s%s", out, errOut)
}

func (n *nemesis) judge(t testing.TB) {
	for _, fault := range n.notes.faults {
		t.Errorf("a client saw an error that it may not see: %s", fault)
	}
	for i, a := range n.apps {
		cl := newClient(n.c, int64(1000+i), a.level, 0, n.notes)
		a.judge(t, cl)
		cl.close()
	}
	n.judgeIndexes(t)
	n.judgeLogs(t)
}

// judgeLogs looks for what no node may log.
func (n *nemesis) judgeLogs(t testing.TB) {
	bad := regexp.MustCompile(`(?m)^.*(panic|XX000|fatal error|internal error|DATA RACE|quarantine).*$`)
	for node := range n.c.Nodes() {
		b, err := os.ReadFile(n.c.logPath(node))
		if err != nil {
			t.Error(err)
		}
		if lines := bad.FindAllString(string(b), 5); len(lines) > 0 {
			t.Errorf("node %d logged:\n%s", node, strings.Join(lines, "\n"))
		}
	}
}
