package bind_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/plantest"
	"github.com/atolldb/atoll/node/sql/types"
)

// TestScenarios runs the files in testdata. Each directive but "schema" holds one statement:
//
//	schema   DDL statements
//	bind     the logical tree; a column is name#ID, and its type is where it is made
//	select   the same for a SELECT list alone: one line for each result column
//	needs    the privileges that the statement needs, and what else its plan depends on
//	error    the SQLSTATE, position and message
//
// With params=(int8,_), the client fixes the types of parameters; _ leaves one to be inferred.
// Only "error" may fail, and it must, so -rewrite cannot turn a result into an error or back.
//
// Errors, and the types of parameters and result columns, are those of PostgreSQL 15. Where they are
// not, a comment that begins with "PostgreSQL:" has its answer.
func TestScenarios(t *testing.T) {
	succeeds := func(format func(*bound) string) plantest.Command {
		return func(t *testing.T, d *datadriven.TestData, s *plantest.Schema) string {
			b, err := bindStatement(t, d, s)
			require.NoError(t, err, d.Pos)
			return b.formatParams() + format(b)
		}
	}
	plantest.Run(t, map[string]plantest.Command{
		"bind":   succeeds((*bound).formatTree),
		"select": succeeds((*bound).formatSelectList),
		"needs":  succeeds((*bound).formatNeeds),
		"error": func(t *testing.T, d *datadriven.TestData, s *plantest.Schema) string {
			_, err := bindStatement(t, d, s)
			return plantest.FormatError(t, d, err)
		},
	})
}

// bound is all that the binder says about a statement.
type bound struct {
	query  *logical.Query
	params []types.OID
	result bind.Result
	env    *types.Env
}

func bindStatement(t *testing.T, d *datadriven.TestData, s *plantest.Schema) (*bound, error) {
	opts := bind.Options{Catalog: s, Env: s.Env}
	fixed, _ := d.Arg("params")
	for _, name := range fixed.Vals {
		var oid types.OID
		if name != "_" {
			typ, ok := types.LookupName(name)
			require.True(t, ok, "%s: no type %s", d.Pos, name)
			oid = typ.OID
		}
		opts.ParamTypes = append(opts.ParamTypes, oid)
	}
	st := plantest.Parse(t, d)
	binder := bind.New(t.Context(), st, opts)
	q, err := binder.Bind(st.Node)
	if err != nil {
		return nil, err
	}
	params, err := binder.ParamTypes()
	return &bound{query: q, params: params, result: binder.Result, env: s.Env}, err
}

func (b *bound) formatParams() string {
	if len(b.params) == 0 {
		return ""
	}
	var l []string
	for i, typ := range b.params {
		l = append(l, fmt.Sprintf("$%d %s", i+1, types.FormatType(typ, -1)))
	}
	return "params " + strings.Join(l, ", ") + "\n"
}

func (b *bound) formatTree() string {
	p := &printer{env: b.env}
	if len(b.query.Columns) > 0 {
		p.line("returns %s", declare(b.query.Columns...))
	}
	for _, c := range b.query.CTEs {
		p.cte(c)
	}
	p.node(b.query.Root)
	return p.out.String()
}

func (b *bound) formatSelectList() string {
	p := &printer{env: b.env}
	list := b.query.Root.(*logical.Project)
	for i, c := range list.Columns {
		p.line("%s %s = %s", c.Name, types.FormatType(c.Typ, c.Mod), p.expr(list.Exprs[i]))
	}
	return p.out.String()
}

func (b *bound) formatNeeds() string {
	var lines []string
	for _, a := range b.result.Access {
		line := a.Object.Head().Name + ":"
		for i, p := range []catalog.Privilege{catalog.PrivSelect, catalog.PrivInsert, catalog.PrivUpdate, catalog.PrivDelete} {
			line += when(a.Needs&p != 0, []string{" SELECT", " INSERT", " UPDATE", " DELETE"}[i])
		}
		lines = append(lines, line+when(b.result.Written[a.Object.Head().ID] != nil, " (written)"))
	}
	if b.result.Locks {
		lines = append(lines, "locks rows")
	}
	if b.result.Frozen {
		lines = append(lines, "must be bound again for each execution")
	}
	return strings.Join(lines, "\n")
}
