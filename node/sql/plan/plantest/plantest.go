// Package plantest runs the scenario files of the binder and the optimizer. It gives them a catalog
// in memory, which the real DDL code fills. No cluster and no rows are needed.
package plantest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// Command runs one directive of a scenario file and returns its output.
type Command func(t *testing.T, d *datadriven.TestData, s *Schema) string

// Run runs the files in testdata, each with an empty schema. The directive "schema" runs DDL
// statements. All other directives are in commands.
func Run(t *testing.T, commands map[string]Command) {
	datadriven.Walk(t, "testdata", func(t *testing.T, file string) {
		s := newSchema(t)
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "schema" {
				require.NoError(t, s.define(t.Context(), d.Input), d.Pos)
				return ""
			}
			run, ok := commands[d.Cmd]
			require.True(t, ok, "%s: unknown directive %q", d.Pos, d.Cmd)
			return run(t, d, s)
		})
	})
}

// Schema is the catalog of one scenario file. It implements bind.Catalog.
type Schema struct {
	// Env is the session's environment. Its clock stands still.
	Env *types.Env
	// Rows are the statistics, by table.
	Rows map[catalog.ID]float64

	// All statements share one transaction that never commits, so no schema change has to wait.
	session session
}

func newSchema(t *testing.T) *Schema {
	db := catalogtest.New()
	require.NoError(t, catalog.EnsureBootstrap(t.Context(), db))
	m := catalog.NewManager(catalog.Config{DB: db, Node: 1})
	m.Start()
	t.Cleanup(m.Close)
	s := &Schema{Env: types.DefaultEnv(), Rows: map[catalog.ID]float64{}, session: session{m.NewCollection(db.Begin())}}
	t.Cleanup(func() { s.session.catalog.Finish(context.Background(), false) })
	s.Env.Now = time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
	return s
}

func (s *Schema) define(ctx context.Context, sql string) error {
	statements, err := parser.Parse(sql)
	if err != nil {
		return err
	}
	x := &ddl.Executor{Session: s.session, Exprs: definitions{schema: s}, Rows: rowio.RowCodec{}, Env: s.Env, RowExprs: definitions{schema: s}}
	for _, st := range statements {
		if _, err := x.Execute(ctx, st.Node); err != nil {
			return err
		}
	}
	return nil
}

// Relation implements bind.Catalog.
func (s *Schema) Relation(ctx context.Context, _, schema, name string) (*bind.Relation, error) {
	r, err := s.session.catalog.ResolveRelation(ctx, s.session.Path(), schema, name)
	if err != nil || r == nil {
		return nil, err
	}
	return &bind.Relation{Schema: r.Schema, Table: r.Table, Sequence: r.Sequence, View: r.View, Index: r.Index}, nil
}

// Parse parses the one statement that a directive holds.
func Parse(t *testing.T, d *datadriven.TestData) *parser.Statement {
	statements, err := parser.Parse(d.Input)
	require.NoError(t, err, d.Pos)
	require.Len(t, statements, 1, d.Pos)
	return statements[0]
}

// FormatError prints what a client gets for a directive's statement. The position comes with the
// word that it points at.
func FormatError(t *testing.T, d *datadriven.TestData, err error) string {
	var e *pgerror.Error
	require.True(t, errors.As(err, &e), "%s: want an error with a SQLSTATE, got %v", d.Pos, err)
	out := e.Code
	if e.Position > 0 {
		word := "the end"
		if rest := strings.Fields(string([]rune(d.Input)[e.Position-1:])); len(rest) > 0 {
			word = rest[0]
		}
		out += fmt.Sprintf(" at %d «%s»", e.Position, word)
	}
	out += ": " + e.Message
	if e.Detail != "" {
		out += "\ndetail: " + e.Detail
	}
	if e.Hint != "" {
		out += "\nhint: " + e.Hint
	}
	return out
}
