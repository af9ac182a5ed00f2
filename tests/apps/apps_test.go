package apps

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
	"github.com/atolldb/atoll/tests/pgdiff"
)

var (
	corpusFlag = flag.String("corpus", "", "a folder with a folder for each application")
	reportFlag = flag.Int("report", 3, "differences to show for each application")
)

// TestApplications loads each application twice: statement by statement, and file by file in a
// transaction. Atoll must answer each statement as PostgreSQL does, and pg_dump must find the same schema.
func TestApplications(t *testing.T) {
	if *corpusFlag == "" {
		t.Skip("runs with -corpus")
	}
	folders, err := filepath.Glob(filepath.Join(*corpusFlag, "*"))
	require.NoError(t, err)
	require.NotEmpty(t, folders, "%s has no applications", *corpusFlag)
	atoll, postgres := pgdiff.Servers(t)
	var table bytes.Buffer
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "application\tfiles\tstatements\tPostgreSQL refuses\tdiffer\tdiffer in transactions\tsame dump\ttime, to PostgreSQL's")
	whole, all := 0, 0
	for i, folder := range folders {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			series, err := readApplication(folder)
			require.NoError(t, err)
			if len(series) == 0 {
				t.Skip("no SQL file creates a table")
			}
			plain := newLoad(t, atoll, postgres, fmt.Sprintf("app%d", i))
			blocks := newLoad(t, atoll, postgres, fmt.Sprintf("app%d_blocks", i))
			for _, m := range series {
				plain.statements(m)
				blocks.transaction(m)
			}
			dump := plain.differ == 0 && plain.sameDump()
			if all++; plain.differ+blocks.differ == 0 {
				whole++
			}
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%t\t%.1f\n", filepath.Base(folder), len(series), plain.count, plain.refused,
				plain.differ, blocks.differ, dump, plain.atoll.spent.Seconds()/plain.postgres.spent.Seconds())
		})
	}
	require.NoError(t, w.Flush())
	t.Logf("%d of %d applications load whole\n%s", whole, all, &table)
}

// database is a new database on one of the servers.
type database struct {
	*pgdiff.Server
	dsn   string
	spent time.Duration
}

func newDatabase(t *testing.T, server, dsn, name string) *database {
	admin, err := pgdiff.Dial(t.Context(), server, dsn)
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	for _, sql := range []string{"DROP DATABASE IF EXISTS ", "CREATE DATABASE "} {
		out, err := admin.Run(t.Context(), pgdiff.Simple, sql+name)
		require.NoError(t, err)
		require.Nil(t, out.Err)
	}
	u, err := url.Parse(dsn)
	require.NoError(t, err)
	u.Path = name
	s, err := pgdiff.Dial(t.Context(), server, u.String())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return &database{Server: s, dsn: u.String()}
}

// answer is an error's SQLSTATE or a command tag. text is the same for a reader.
func (d *database) answer(t *testing.T, sql string) (answer, text string, failed bool) {
	start := time.Now()
	out, err := d.Run(t.Context(), pgdiff.Simple, sql)
	require.NoError(t, err)
	d.spent += time.Since(start)
	if out.Err != nil {
		return out.Err.Code, out.Err.Code + " " + out.Err.Message, true
	}
	return out.Tag, out.Tag, false
}

// load is one application on both servers.
type load struct {
	t                      *testing.T
	name                   string
	atoll, postgres        *database
	count, refused, differ int
}

func newLoad(t *testing.T, atoll, postgres, name string) *load {
	return &load{t: t, name: name, atoll: newDatabase(t, "Atoll", atoll, name), postgres: newDatabase(t, "PostgreSQL", postgres, name)}
}

// run compares one statement, and reports whether PostgreSQL accepts it.
func (l *load) run(m migration, sql string) bool {
	want, wantText, refused := l.postgres.answer(l.t, sql)
	got, gotText, _ := l.atoll.answer(l.t, sql)
	l.count++
	if refused {
		l.refused++
	}
	if got != want {
		if l.differ++; l.differ <= *reportFlag {
			l.t.Errorf("%s: %s: %.400s\nAtoll:      %s\nPostgreSQL: %s", l.name, m.path, strings.TrimSpace(sql), gotText, wantText)
		}
	}
	return !refused
}

func (l *load) statements(m migration) {
	for _, sql := range m.statements {
		l.run(m, sql)
	}
}

// transaction runs a file in one transaction. A file that PostgreSQL can't run so, such as one with CREATE INDEX
// CONCURRENTLY, runs again without.
func (l *load) transaction(m migration) {
	l.run(m, "BEGIN")
	for _, sql := range m.statements {
		if !l.run(m, sql) {
			l.run(m, "ROLLBACK")
			l.statements(m)
			return
		}
	}
	l.run(m, "COMMIT")
}

// dumpNoise are the lines of a dump that differ from one run or server to the next.
var dumpNoise = regexp.MustCompile(`(?m)^(--|\\(un)?restrict ).*\n`)

// sameDump restores the schemas of both servers into PostgreSQL, and compares the dumps of the two copies. So
// it does not matter how each server spells an expression.
func (l *load) sameDump() bool {
	var dumps [2][]string
	for i, d := range []*database{l.atoll, l.postgres} {
		restored := newDatabase(l.t, "PostgreSQL", l.postgres.dsn, fmt.Sprintf("%s_copy%d", l.name, i))
		dump := l.tool("", "pg_dump", "--schema-only", d.dsn)
		l.tool(dump, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", restored.dsn)
		dumps[i] = strings.Split(dumpNoise.ReplaceAllString(l.tool("", "pg_dump", "--schema-only", restored.dsn), "")+"(end)", "\n")
	}
	got, want := dumps[0], dumps[1]
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			l.t.Errorf("the dumps differ at line %d:\nAtoll:      %s\nPostgreSQL: %s", i+1, got[i], want[i])
			return false
		}
	}
	return true
}

func (l *load) tool(stdin, name string, args ...string) string {
	cmd := exec.CommandContext(l.t.Context(), e2e.Tool(l.t, name, "postgresql-client-15"), args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		l.t.Errorf("%s: %.1000s", name, cmp.Or(stderr.String(), err.Error()))
	}
	return string(out)
}
