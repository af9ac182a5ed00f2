package regress

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
	"github.com/atolldb/atoll/tests/pgdiff"
)

var (
	sourceFlag  = flag.String("source", "", "the source tree of PostgreSQL 15")
	onlyFlag    = flag.String("only", "", "scripts to run after test_setup, separated by commas")
	detailsFlag = flag.String("details", "", "a file for each statement that differs, with both answers")
	rewriteFlag = flag.Bool("rewrite", false, "write "+expectedFile)
)

const expectedFile = "testdata/expected.txt"

// TestRegress runs the scripts in the order of PostgreSQL's schedule, each on what the others left. No script may
// have more statements that differ than expectedFile says.
func TestRegress(t *testing.T) {
	if *sourceFlag == "" {
		t.Skip("runs with -source")
	}
	r := newRunner(t, filepath.Join(*sourceFlag, "src/test/regress"))
	text, err := os.ReadFile(expectedFile)
	require.NoError(t, err)
	expected := parseScores(string(text))
	var scores []score
	for _, script := range r.schedule(t) {
		s := r.run(t, script)
		scores = append(scores, s)
		t.Logf("%s: %d of %d agree", script, s.agree(), s.statements)
		if want, ok := expected[script]; ok && *onlyFlag == "" && s.statements-s.agree() > want.statements-want.agree() {
			t.Errorf("%s: %d statements differ, and %s allows %d", script, s.statements-s.agree(), expectedFile, want.statements-want.agree())
		}
	}
	report := formatScores(scores)
	total, _, _ := strings.Cut(report, "\n")
	t.Log(total)
	if *rewriteFlag {
		require.Empty(t, *onlyFlag, "-rewrite needs all scripts")
		require.False(t, t.Failed(), "%s may only shrink", expectedFile)
		require.NoError(t, os.WriteFile(expectedFile, []byte(report), 0o600))
	}
}

type runner struct {
	suite           string // PostgreSQL's folder src/test/regress
	work            string // a folder that the PostgreSQL server can read and write
	atoll, postgres string
	details         io.Writer
}

func newRunner(t *testing.T, suite string) *runner {
	r := &runner{suite: suite, details: io.Discard}
	r.atoll, r.postgres = pgdiff.Servers(t)
	for _, dsn := range []string{r.atoll, r.postgres} {
		s, err := pgdiff.Dial(t.Context(), dsn, dsn)
		require.NoError(t, err)
		out, err := s.Run(t.Context(), pgdiff.Simple, "CREATE DATABASE regression")
		s.Close()
		require.NoError(t, err)
		require.Nil(t, out.Err)
	}
	var err error
	r.work, err = os.MkdirTemp("", "atoll-regress-") //nolint:usetesting // the server's user can't enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(r.work) })
	results := filepath.Join(r.work, "results")
	require.NoError(t, errors.Join(os.CopyFS(filepath.Join(r.work, "data"), os.DirFS(filepath.Join(suite, "data"))),
		os.Mkdir(results, 0o777), os.Chmod(results, 0o777), os.Chmod(r.work, 0o755)))
	if *detailsFlag != "" {
		f, err := os.Create(*detailsFlag)
		require.NoError(t, err)
		t.Cleanup(func() { _ = f.Close() })
		r.details = f
	}
	return r
}

func (r *runner) schedule(t *testing.T) (scripts []string) {
	text, err := os.ReadFile(filepath.Join(r.suite, "parallel_schedule"))
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if group, ok := strings.CutPrefix(line, "test:"); ok {
			scripts = append(scripts, strings.Fields(group)...)
		}
	}
	return slices.DeleteFunc(scripts, func(s string) bool {
		return *onlyFlag != "" && s != "test_setup" && !slices.Contains(strings.Split(*onlyFlag, ","), s)
	})
}

// psqlOnly matches the commands of psql that send queries of their own. Those hold PostgreSQL's OIDs, and
// are no statements of the script. \gdesc discards the statement before it, as \r does.
var psqlOnly = regexp.MustCompile(`(?m)^\s*\\(d|l|z|s[fv]).*$|\\gdesc`)

// run sends one script through the proxy.
func (r *runner) run(t *testing.T, script string) score {
	text, err := os.ReadFile(filepath.Join(r.suite, "sql", script+".sql"))
	require.NoError(t, err)
	s := score{script: script, reasons: map[string]int{}}
	var mu sync.Mutex
	p := &proxy{atoll: r.atoll, postgres: r.postgres, record: func(sql string, got, want outcome) {
		counts, ordered := classify(sql)
		if !counts {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		s.statements++
		if reason := difference(got, want, ordered); reason != "" {
			s.reasons[reason]++
			fmt.Fprintf(r.details, "== %s: %s\n%s\n-- Atoll:      %s\n-- PostgreSQL: %s\n", script, reason, sql, got, want)
		}
	}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var connections sync.WaitGroup
	connections.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			connections.Go(func() {
				if err := p.serve(t.Context(), conn); err != nil {
					t.Errorf("%s: %v", script, err)
				}
			})
		}
	})
	psql := exec.CommandContext(t.Context(), e2e.Tool(t, "psql", "postgresql-client-15"), "-Xq",
		"postgresql://postgres@"+l.Addr().String()+"/regression?sslmode=disable&gssencmode=disable")
	psql.Dir = r.work
	psql.Env = append(os.Environ(), "PG_ABS_SRCDIR="+r.work, "PG_ABS_BUILDDIR="+r.work, "PG_LIBDIR="+r.work, "PG_DLSUFFIX=.so")
	psql.Stdin = strings.NewReader(psqlOnly.ReplaceAllStringFunc(string(text), func(command string) string {
		if command == `\gdesc` {
			return `\r`
		}
		return ""
	}))
	err = psql.Run()
	_ = l.Close()
	connections.Wait()
	require.NoError(t, err, "psql on %s", script)
	return s
}
