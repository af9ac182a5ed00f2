// Package apps loads the schemas and migrations of public applications into Atoll and into
// PostgreSQL, and compares the results. CONTRIBUTING.md says how to fill the corpus.
package apps

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/parser"
)

// migration is the forward part of one file.
type migration struct {
	path       string // below the application's folder
	statements []string
	tables     int // how many it creates
}

var (
	// ignored matches paths of other databases, tests, dependencies and backward migrations.
	ignored = regexp.MustCompile(`(?i)mysql|maria|sqlite|mssql|sqlserver|oracle|clickhouse|cockroach|cassandra|` +
		`(^|/)(tests?|testdata|fixtures|vendor|node_modules)/|(^|[/._-])(down|undo|rollback)\.sql$`)
	// backward begins the backward part of a file of goose, sql-migrate, dbmate or tern.
	backward = regexp.MustCompile(`(?im)^--+ *(\+goose down|\+migrate down|migrate:down|create above / drop below)`)
	// metaCommand is a line for psql, such as pg_dump's \restrict.
	metaCommand = regexp.MustCompile(`(?m)^\\[a-z].*$`)
	// versionFolder holds one migration, as in Prisma and Diesel.
	versionFolder = regexp.MustCompile(`^[vV]?\d`)
	digits        = regexp.MustCompile(`\d+`)
)

// readApplication returns an application's migrations in the order of their versions. A checkout can hold
// several series of SQL files. The one that creates the most tables is taken for the schema.
func readApplication(dir string) ([]migration, error) {
	series := map[string][]migration{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || filepath.Ext(path) != ".sql" || ignored.MatchString(path) {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, path))
		if err != nil {
			return err
		}
		folder := filepath.Dir(path)
		if versionFolder.MatchString(filepath.Base(folder)) {
			folder = filepath.Dir(folder)
		}
		series[folder] = append(series[folder], parseMigration(path, string(text)))
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", dir, err)
	}
	var best []migration
	for _, folder := range slices.Sorted(maps.Keys(series)) {
		if tables(series[folder]) > tables(best) {
			best = series[folder]
		}
	}
	slices.SortFunc(best, func(a, b migration) int { return cmp.Compare(versionOrder(a.path), versionOrder(b.path)) })
	return best, nil
}

func tables(series []migration) (n int) {
	for _, m := range series {
		n += m.tables
	}
	return n
}

// versionOrder returns a key by which v1.2 sorts before v1.10. Long numbers are timestamps: they
// sort as text, because some applications leave out the seconds in some of them.
func versionOrder(path string) string {
	const timestamp = 8
	return digits.ReplaceAllStringFunc(path, func(n string) string {
		return strings.Repeat("0", max(0, timestamp-len(n))) + n
	})
}

// parseMigration splits a file into statements. A file that does not parse is one statement: both
// servers then say what they think of it.
func parseMigration(path, text string) migration {
	if at := backward.FindStringIndex(text); at != nil {
		text = text[:at[0]]
	}
	text = metaCommand.ReplaceAllString(text, "")
	m := migration{path: path}
	parsed, err := parser.Parse(text)
	if err != nil {
		m.statements = []string{text}
	}
	for _, s := range parsed {
		m.statements = append(m.statements, s.Text())
		if s.Node.GetCreateStmt() != nil {
			m.tables++
		}
	}
	return m
}
