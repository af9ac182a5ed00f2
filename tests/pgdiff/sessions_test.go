package pgdiff

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var scriptFlag = flag.String("script", "", "run only the scripts of sessions that match this regular expression")

// script is what several sessions run, one line after the other: "a SELECT 1". "b& SELECT 2" does not wait for
// the answer; "b" alone does, later. "c \connect role database" replaces c's connection.
type script struct {
	about   string
	line    int
	steps   []string
	differs map[string]string // a known difference, by isolation level
	// deadlock: one of the sessions fails, and which one does not matter.
	deadlock bool
	setup    bool // it runs first, and once
}

// scriptLevels is what % stands for in a script, which runs at each of them.
var scriptLevels = []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}

// parseScripts splits a file into scripts, which an empty line ends. Comments come before their first line. The script
// below "-- setup" runs once, for the others of the file.
// "-- differs at LEVELS: reason" is a known difference that must still be there ("-- differs: reason" at all levels), and "-- deadlock" says that one of the
// sessions must fail, whichever it is. $ stands for a number that no
// other script has.
func parseScripts(text string) (out []script) {
	cur := script{}
	for i, line := range append(strings.Split(text, "\n"), "") {
		line = strings.TrimSpace(line)
		comment, ok := strings.CutPrefix(line, "-- ")
		switch {
		case line == "":
			if len(cur.steps) > 0 {
				out = append(out, cur)
			}
			cur = script{}
		case line == "-- setup":
			cur.setup = true
		case line == "-- deadlock":
			cur.deadlock = true
		case strings.HasPrefix(comment, "differs") && ok:
			levels, why, _ := strings.Cut(comment, ": ")
			cur.differs = map[string]string{}
			for _, level := range scriptLevels {
				if levels == "differs" || strings.Contains(levels, level) {
					cur.differs[level] = why
				}
			}
		case ok:
			cur.about += comment + " "
		default:
			if len(cur.steps) == 0 {
				cur.line = i + 1
			}
			cur.steps = append(cur.steps, line)
		}
	}
	return out
}

// lockTimeout is how long a statement of a script waits before it gives up.
const lockTimeout = "400ms"

const deadlockDetected = "40P01"

// waitsAfter is when a statement that was started counts as one that waits.
const waitsAfter = 300 * time.Millisecond

// sessions are connections to one server.
type sessions struct {
	dsn   string
	conns map[string]*pgx.Conn
}

func (s *sessions) conn(t *testing.T, who string) *pgx.Conn {
	c := s.conns[who]
	if c != nil && !c.IsClosed() {
		return c
	}
	c, err := pgx.Connect(t.Context(), s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	s.conns[who] = c
	for _, set := range []string{"SET client_min_messages = error", "SET statement_timeout = '20s'", "SET lock_timeout = '" + lockTimeout + "'"} {
		if got := ask(t.Context(), c, set); got != "SET" {
			t.Fatalf("%s: %s", set, got)
		}
	}
	return c
}

// login connects as a role and returns the SQLSTATEs of the warnings and of the error.
func (s *sessions) login(t *testing.T, who, role, database string) string {
	s.disconnect(t, who)
	cfg, err := pgx.ParseConfig(s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	var codes []string
	cfg.User, cfg.Database = role, database
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { codes = append(codes, n.Code) }
	var pe *pgconn.PgError
	switch c, err := pgx.ConnectConfig(t.Context(), cfg); {
	case err == nil:
		s.conns[who] = c
	case errors.As(err, &pe):
		codes = append(codes, pe.Code)
	default:
		t.Fatal(err)
	}
	return fmt.Sprint(codes)
}

func (s *sessions) disconnect(t *testing.T, who string) {
	if c := s.conns[who]; c != nil {
		_ = c.Close(t.Context())
		delete(s.conns, who)
	}
}

// ask returns the SQLSTATE, or the tag and the rows.
func ask(ctx context.Context, c *pgx.Conn, sql string) string {
	rows, _ := c.Query(ctx, sql, pgx.QueryExecModeSimpleProtocol) // rows.Err has its error
	out := ""
	for rows.Next() {
		v, _ := rows.Values()
		out += fmt.Sprint(" ", v)
	}
	var pe *pgconn.PgError
	if err := rows.Err(); errors.As(err, &pe) {
		return pe.Code
	} else if err != nil {
		return err.Error()
	}
	return rows.CommandTag().String() + out
}

// play runs a script and returns what the sessions were told.
func (s *sessions) play(t *testing.T, sc script, level string, number int) string {
	var told []string
	later := map[string]chan string{}
	for _, step := range sc.steps {
		who, sql, _ := strings.Cut(step, " ")
		sql = strings.NewReplacer("$", fmt.Sprint(number), "%", "ISOLATION LEVEL "+level).Replace(sql)
		who, started := strings.CutSuffix(who, "&")
		switch {
		case started:
			c, done := s.conn(t, who), make(chan string, 1)
			ask(t.Context(), c, "SET lock_timeout = 0") // it waits until the others let it
			later[who] = done
			go func() {
				o := ask(t.Context(), c, sql)
				if sc.deadlock {
					ask(t.Context(), c, "ROLLBACK") // the others go on
				}
				done <- o
			}()
			select {
			case o := <-done:
				done <- o
			case <-time.After(waitsAfter):
			}
		case strings.HasPrefix(sql, `\connect `):
			args := strings.Fields(sql)
			told = append(told, who+" "+sql+" -> "+s.login(t, who, args[1], args[2]))
			defer s.disconnect(t, who)
		case sql == "":
			told = append(told, who+" -> "+<-later[who])
			delete(later, who)
		default:
			told = append(told, who+" "+sql+" -> "+ask(t.Context(), s.conn(t, who), sql))
		}
	}
	for _, done := range later {
		<-done
	}
	for _, c := range s.conns {
		ask(t.Context(), c, "ROLLBACK")
		ask(t.Context(), c, "SET lock_timeout = '"+lockTimeout+"'")
	}
	out := strings.Join(told, "\n    ")
	if sc.deadlock && strings.Count(out, deadlockDetected) == 1 {
		return deadlockDetected
	}
	return out
}

// TestSessions compares what comes of sessions that meet at rows and tables, at each isolation level.
func TestSessions(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	p := connect(t)
	p.both(t, "DROP SCHEMA IF EXISTS public CASCADE")
	p.both(t, "CREATE SCHEMA public")
	atoll, postgres := &sessions{p.atollDSN, map[string]*pgx.Conn{}}, &sessions{p.postgresDSN, map[string]*pgx.Conn{}}
	only, number := regexp.MustCompile(*scriptFlag), 0
	files, err := os.ReadDir("testdata/sessions")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		t.Run(strings.TrimSuffix(f.Name(), ".sql"), func(t *testing.T) {
			b, err := os.ReadFile("testdata/sessions/" + f.Name())
			if err != nil {
				t.Fatal(err)
			}
			for _, sc := range parseScripts(string(b)) {
				for _, level := range scriptLevels {
					number++
					if text := strings.Join(sc.steps, "\n"); !sc.setup && !only.MatchString(sc.about+text) || level != scriptLevels[0] && !strings.Contains(text, "%") {
						continue
					}
					wants := make(chan string, 1)
					go func() { wants <- postgres.play(t, sc, level, number) }()
					got, want := atoll.play(t, sc, level, number), <-wants
					switch why := sc.differs[level]; {
					case got != want && why == "":
						t.Errorf("%s:%d at %s: %s\n  Atoll:\n    %s\n  PostgreSQL:\n    %s", f.Name(), sc.line, level, sc.about, got, want)
					case got == want && why != "":
						t.Errorf("%s:%d at %s: no difference any more, take the mark away (%s)", f.Name(), sc.line, level, why)
					}
				}
			}
		})
	}
}
