package exec_test

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

// world is a database of tables that the test makes itself, over a fake transaction.
type world struct {
	readCommitted bool
	t             testing.TB
	tables        map[string]*catalog.Table
	nextID        catalog.ID
	txn           *fakeTxn
	rowID         int64
	seq           map[types.OID]int64
	stats         map[catalog.ID]float64
	mem           *exec.Memory
	temp          *tempfile.Dir
	quiet         bool // no header over an empty result
	virtualReads  int  // of virtual tables
	// virtualKey is the key of the last of those reads.
	virtualKey map[int]types.Datum
}

func newWorld(t testing.TB) *world {
	return &world{t: t, tables: map[string]*catalog.Table{}, nextID: catalog.FirstUserID, txn: newFakeTxn(),
		seq: map[types.OID]int64{}, stats: map[catalog.ID]float64{}}
}

func (w *world) Rows(id catalog.ID) float64 { return w.stats[id] }

func (w *world) Relation(_ context.Context, _, schema, name string) (*bind.Relation, error) {
	if schema != "" && schema != "public" && schema != "pg_catalog" {
		return nil, pgerror.New("3F000", "schema \"%s\" does not exist", schema)
	}
	if name == "pg_virtual" {
		return &bind.Relation{Schema: "pg_catalog", Virtual: virtualTable{}}, nil
	}
	t := w.tables[name]
	if t == nil {
		return nil, nil
	}
	return &bind.Relation{Schema: "public", Table: t}, nil
}

// virtualTable has rows (1, 'one'), (2, 'two'), (3, NULL).
type virtualTable struct{}

func (virtualTable) ID() catalog.ID { return 99 }
func (virtualTable) Name() string   { return "pg_virtual" }
func (virtualTable) Columns() []logical.VirtualColumn {
	return []logical.VirtualColumn{
		{Name: "oid", Type: catalog.TypeRef{OID: types.OIDOID, Mod: -1}},
		{Name: "relname", Type: catalog.TypeRef{OID: types.OIDName, Mod: -1}},
	}
}

func (w *world) virtualRows(_ context.Context, _ logical.VirtualTable, equal map[int]types.Datum, emit func([]types.Datum) error) error {
	w.virtualReads++
	w.virtualKey = equal
	for _, r := range [][]types.Datum{{types.NewInt(1), types.NewString("one")}, {types.NewInt(2), types.NewString("two")}, {types.NewInt(3), types.Null}} {
		if err := emit(r); err != nil {
			return err
		}
	}
	return nil
}

// createTable makes a descriptor of CREATE TABLE, as far as tests need it.
func (w *world) createTable(n *ast.CreateStmt) error {
	t := &catalog.Table{Header: catalog.Header{ID: w.nextID, Version: 1, Name: n.Relation.Relname, Schema: catalog.PublicSchemaID, State: catalog.DescPublic}, NextStorage: 2}
	w.nextID++
	var primary []string
	var unique [][]string
	for _, e := range n.TableElts {
		switch v := e.GetNode().(type) {
		case *ast.Node_ColumnDef:
			oid, mod, err := bind.TypeName(v.ColumnDef.TypeName)
			if err != nil {
				return err
			}
			c := catalog.Column{ID: catalog.ColumnID(len(t.Columns) + 1), Name: v.ColumnDef.Colname, Type: catalog.TypeRef{OID: oid, Mod: mod}, State: catalog.StatePublic}
			for _, k := range v.ColumnDef.Constraints {
				k := k.GetConstraint()
				switch k.Contype {
				case ast.ConstrType_CONSTR_PRIMARY:
					primary = []string{c.Name}
				case ast.ConstrType_CONSTR_UNIQUE:
					unique = append(unique, []string{c.Name})
				case ast.ConstrType_CONSTR_NOTNULL:
					c.NotNull = true
				case ast.ConstrType_CONSTR_DEFAULT:
					if c.Default, err = parser.DeparseExpr(k.RawExpr); err != nil {
						return err
					}
				case ast.ConstrType_CONSTR_CHECK:
					text, err := parser.DeparseExpr(k.RawExpr)
					if err != nil {
						return err
					}
					t.Constraints = append(t.Constraints, catalog.Constraint{Name: t.Name + "_" + c.Name + "_check", Kind: catalog.CheckConstraint, Expr: text, State: catalog.StatePublic})
				}
			}
			t.Columns = append(t.Columns, c)
		case *ast.Node_Constraint:
			var cols []string
			for _, k := range v.Constraint.Keys {
				cols = append(cols, k.GetString_().Sval)
			}
			if v.Constraint.Contype == ast.ConstrType_CONSTR_PRIMARY {
				primary = cols
			} else {
				unique = append(unique, cols)
			}
		}
	}
	t.Primary = catalog.Index{ID: w.nextID, Name: t.Name + "_pkey", Unique: true, Primary: true, State: catalog.StatePublic, Storage: 1, Constraint: true}
	w.nextID++
	if primary == nil {
		t.Columns = append(t.Columns, catalog.Column{ID: catalog.RowIDColumn, Name: catalog.RowIDName, Type: catalog.TypeRef{OID: types.OIDInt8, Mod: -1}, NotNull: true, Hidden: true, State: catalog.StatePublic})
		t.Primary.Columns = []catalog.IndexColumn{{Column: catalog.RowIDColumn}}
		t.Primary.ID = 0
	}
	for _, c := range primary {
		col := t.ColumnByName(c)
		col.NotNull = true
		t.Primary.Columns = append(t.Primary.Columns, catalog.IndexColumn{Column: col.ID})
	}
	for _, u := range unique {
		w.addIndex(t, t.Name+"_"+strings.Join(u, "_")+"_key", u, nil, true)
	}
	w.tables[t.Name] = t
	return nil
}

func (w *world) addIndex(t *catalog.Table, name string, cols []string, desc []bool, unique bool) {
	ix := catalog.Index{ID: w.nextID, Name: name, Unique: unique, State: catalog.StatePublic, Storage: t.NextStorage}
	w.nextID++
	t.NextStorage++
	own := map[catalog.ColumnID]bool{}
	for i, c := range cols {
		ic := catalog.IndexColumn{Column: t.ColumnByName(c).ID}
		if desc != nil && desc[i] {
			ic.Dir, ic.NullsFirst = catalog.Descending, true
		}
		own[ic.Column] = true
		ix.Columns = append(ix.Columns, ic)
	}
	for _, p := range t.Primary.Columns {
		if !own[p.Column] {
			ix.Suffix = append(ix.Suffix, p.Column)
		}
	}
	t.Indexes = append(t.Indexes, ix)
}

func (w *world) backfill(t *catalog.Table, ix *catalog.Index) error {
	w.txn.Step()
	span := t.IndexSpan(&t.Primary)
	for k, r := range w.txn.rows {
		if k < string(span.Key) || k >= string(span.EndKey) {
			continue
		}
		row, err := rowio.DecodeRow(t, []byte(k), r.value)
		if err != nil {
			return err
		}
		key, value, err := rowio.EncodeEntry(t, ix, row)
		if err != nil {
			return err
		}
		if err := w.txn.Put(context.Background(), key, value, kv.Condition{}); err != nil {
			return err
		}
	}
	w.txn.Step()
	return nil
}

func (w *world) ddl(n *ast.Node) (string, bool, error) {
	switch v := n.GetNode().(type) {
	case *ast.Node_CreateStmt:
		return "CREATE TABLE", true, w.createTable(v.CreateStmt)
	case *ast.Node_IndexStmt:
		t := w.tables[v.IndexStmt.Relation.Relname].Clone()
		var cols []string
		var desc []bool
		for _, p := range v.IndexStmt.IndexParams {
			cols = append(cols, p.GetIndexElem().Name)
			desc = append(desc, p.GetIndexElem().Ordering == ast.SortByDir_SORTBY_DESC)
		}
		t.Version++
		w.addIndex(t, v.IndexStmt.Idxname, cols, desc, v.IndexStmt.Unique)
		w.tables[t.Name] = t
		return "CREATE INDEX", true, w.backfill(t, &t.Indexes[len(t.Indexes)-1])
	}
	return "", false, nil
}

// sequences counts by OID.
type sequences struct{ w *world }

func (s sequences) NextVal(_ context.Context, o types.OID) (int64, error) {
	s.w.seq[o]++
	return s.w.seq[o], nil
}
func (s sequences) IdentityVal(ctx context.Context, o types.OID) (int64, error) {
	return s.NextVal(ctx, o)
}
func (s sequences) CurrVal(_ context.Context, o types.OID) (int64, error) { return s.w.seq[o], nil }
func (s sequences) SetVal(_ context.Context, o types.OID, v int64, _ bool) error {
	s.w.seq[o] = v
	return nil
}
func (s sequences) Peek(_ context.Context, o types.OID) (int64, bool, error) {
	return s.w.seq[o], s.w.seq[o] > 0, nil
}
func (s sequences) LastVal(context.Context) (int64, error) { return 0, nil }

func (w *world) planContext() plan.Context {
	return plan.Context{Catalog: w, Env: types.DefaultEnv(), Stats: w}
}

func (w *world) execContext(args []types.Datum) *exec.Context {
	return &exec.Context{Txn: w.txn, Params: args, Virtual: w.virtualRows, Temp: w.temp, Memory: w.mem,
		Eval:          &builtins.EvalContext{Env: types.DefaultEnv(), Sequences: sequences{w}},
		ReadCommitted: w.readCommitted,
		NewRowID:      func() int64 { w.rowID++; return w.rowID }}
}

// run executes statements and prints their results.
func (w *world) run(sql string, args []string) string {
	var out strings.Builder
	sts, err := parser.Parse(sql)
	if err != nil {
		return describe(err, sql)
	}
	for _, st := range sts {
		tag, did, err := w.ddl(st.Node)
		if did {
			if err != nil {
				return describe(err, sql)
			}
			fmt.Fprintln(&out, tag)
			continue
		}
		w.txn.Step()
		pc := w.planContext()
		pc.NoParams = len(args) == 0
		p, err := plan.Prepare(context.Background(), pc, st, nil)
		if err != nil {
			out.WriteString(describe(err, sql))
			return out.String()
		}
		if err := w.exec(context.Background(), &out, p, args); err != nil {
			w.txn.Discard()
			out.WriteString(describe(err, sql))
			return out.String()
		}
		w.txn.Step()
	}
	return out.String()
}

func (w *world) exec(ctx context.Context, out *strings.Builder, p *plan.Plan, args []string) error {
	var params []types.Datum
	for i, a := range args {
		if i >= len(p.ParamTypes) {
			break
		}
		if a == "NULL" {
			params = append(params, types.Null)
			continue
		}
		d, err := types.ParseText(p.ParamTypes[i], -1, a, nil)
		if err != nil {
			return err
		}
		params = append(params, d)
	}
	rows, err := exec.Run(ctx, w.execContext(params), p)
	if err != nil {
		return err
	}
	defer rows.Close()
	head := p.Columns != nil
	for {
		b, err := rows.Next(ctx, 0)
		if err != nil {
			return err
		}
		if head && (b != nil || !w.quiet) {
			head = false
			var l []string
			for _, c := range p.Columns {
				l = append(l, c.Name+":"+types.FormatType(c.Typ, c.Mod))
			}
			fmt.Fprintln(out, strings.Join(l, " | "))
		}
		if b == nil {
			break
		}
		for i := 0; i < b.Len; i++ {
			var cells []string
			for j, d := range b.Row(i) {
				if d.IsNull() {
					cells = append(cells, "NULL")
				} else {
					cells = append(cells, types.Text(p.Columns[j].Typ, d, nil))
				}
			}
			fmt.Fprintln(out, strings.Join(cells, " | "))
		}
	}
	fmt.Fprintln(out, rows.Tag())
	return nil
}

// describe prints an error with a caret, as psql does.
func describe(err error, sql string) string {
	var pe *pgerror.Error
	if !errors.As(err, &pe) {
		var re *kv.RetryError
		if errors.As(err, &re) {
			return "RETRY: " + re.Error() + "\n"
		}
		return "ERROR: " + err.Error() + "\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "ERROR %s: %s\n", pe.Code, pe.Message)
	if pe.Position > 0 {
		pos := pe.Position - 1
		line := sql
		for {
			i := strings.IndexByte(line, '\n')
			if i < 0 || pos <= i {
				if i >= 0 {
					line = line[:i]
				}
				break
			}
			pos -= i + 1
			line = line[i+1:]
		}
		fmt.Fprintf(&b, "  %s\n  %s^\n", line, strings.Repeat(" ", pos))
	}
	if pe.Detail != "" {
		fmt.Fprintf(&b, "DETAIL: %s\n", pe.Detail)
	}
	if pe.Hint != "" {
		fmt.Fprintf(&b, "HINT: %s\n", pe.Hint)
	}
	return b.String()
}

func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newWorld(t)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "sql":
				var args []string
				for _, a := range d.CmdArgs {
					if a.Key == "args" {
						args = a.Vals
					}
				}
				out := w.run(d.Input, args)
				for _, a := range d.CmdArgs {
					if a.Key == "sorted" {
						l := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
						sort.Strings(l[1 : len(l)-1])
						out = strings.Join(l, "\n") + "\n"
					}
				}
				return out
			case "rows":
				var name string
				var n float64
				d.ScanArgs(t, "table", &name)
				var k int
				d.ScanArgs(t, "n", &k)
				n = float64(k)
				w.stats[w.tables[name].ID] = n
				return ""
			}
			return "unknown command " + d.Cmd
		})
	})
}

func TestCommitErrorNamesConstraint(t *testing.T) {
	w := newWorld(t)
	require.Equal(t, "CREATE TABLE\nINSERT 0 1\n", w.run("create table t (a int primary key, b text unique); insert into t values (1, 'x')", nil))
	var key []byte
	var val []byte
	for k, v := range w.txn.rows {
		if strings.Contains(k, "x") {
			key, val = []byte(k), v.value
		}
	}
	err := exec.DuplicateKey([]*catalog.Table{w.tables["t"]}, &kv.ConditionFailedError{Key: key, Actual: val}, nil, nil)
	var pe *pgerror.Error
	require.True(t, errors.As(err, &pe))
	require.Equal(t, "23505", pe.Code)
	require.Equal(t, `duplicate key value violates unique constraint "t_b_key"`, pe.Message)
	require.Equal(t, "Key (b)=(x) already exists.", pe.Detail)
}

// A WITH query is computed as far as it is read, and planned once however often that is.
func TestRecursionEndsWithItsReader(t *testing.T) {
	w := newWorld(t)
	require.Equal(t, "n:integer\n1\n2\n3\nSELECT 3\n", w.run("with recursive t(n) as (select 1 union all select n + 1 from t) select n from t limit 3", nil))
	q := "with c0 as (select 1 x)"
	for i := range 40 {
		q += fmt.Sprintf(", c%d as (select a.x from c%d a, c%d b)", i+1, i, i)
	}
	require.Contains(t, w.run(q+" select x from c40", nil), "SELECT 1")
}

// Whatever a statement does, it ends soon after it was canceled.
func TestStatementsAreCanceled(t *testing.T) {
	w := newWorld(t)
	for _, stmt := range []string{
		"select repeat('a', 1000000) like '%' || repeat('a', 500000) || 'b'",
		"select repeat('a', 20000000) ~ '(a?){200}b'",
		"select regexp_replace(repeat('ab', 10000000), '(a?b?){100}c', 'x', 'g')",
		"select count(*) from generate_series(1, 100000) a, generate_series(1, 100000) b",
		"select count(*) from generate_series(1, 1000000000000)",
		"with recursive t(n) as (select 1 union all select 2 from t) select count(*) from t where n < 0",
		"select (select array_agg(g) from generate_series(1, 500000) g) @> (select array_agg(1) from generate_series(1, 500000))",
		// No row can be taken out of bit_and: each frame is computed from its rows.
		"select bit_and(a) over (rows between 100000 preceding and current row) from generate_series(1, 200000) a",
		// Each call takes a moment, and there are many in one batch of rows.
		"select exp(5000.5 + g % 100) from generate_series(1, 100000) g",
		"select sum(factorial(32000 + g % 100)) from generate_series(1, 100000) g",
		"select count(*) from generate_series(1, 100000) g where ln(repeat('9', 100000)::numeric + g) > 0",
		"select count(*) from generate_series(1, 100000) g where md5(repeat('x', 30000000 + g)) > ''",
		"select a = b from (select array_agg(g::numeric) a, array_agg(g::numeric) b from generate_series(1, 1000000) g) q, generate_series(1, 100000)",
	} {
		sts, err := parser.Parse(stmt)
		require.NoError(t, err)
		p, err := plan.Prepare(context.Background(), w.planContext(), sts[0], nil)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		w.mem = exec.NewMemory("statement", "", 8<<30, nil)
		rows, err := exec.Run(ctx, w.execContext(nil), p)
		require.NoError(t, err)
		start := time.Now()
		for b := new(exec.Batch); b != nil && err == nil; {
			b, err = rows.Next(ctx, 0)
		}
		require.ErrorIs(t, err, context.DeadlineExceeded, stmt)
		t.Logf("%.70s: %v", stmt, time.Since(start))
		require.Less(t, time.Since(start), 5*time.Second, stmt)
		rows.Close()
		require.Zero(t, w.mem.Used(), stmt)
		cancel()
	}
	// Nothing can stop these, but they are fast.
	start := time.Now()
	for _, stmt := range []string{"ln(repeat('9', 100000)::numeric)", "log(repeat('9', 100000)::numeric)", "sqrt(repeat('9', 100000)::numeric)",
		"power(repeat('9', 1000)::numeric, 0.5)", "exp(5000.5)", "factorial(10000)", "power(1.0000001::numeric, 1000000)", "repeat('9', 100000)::numeric ^ 0.02",
		"1.777 ^ 10000.7", "exp(5999.99)", "ln(1 + 10::numeric ^ -16000)", "9::numeric ^ 130000"} {
		require.NotContains(t, w.run("select length(("+stmt+")::text)", nil), "ERROR", stmt)
		t.Logf("%s: %v", stmt, time.Since(start))
		require.Less(t, time.Since(start), 2*time.Second, stmt)
		start = time.Now()
	}
}

// A scan reads whole spans where its lists would make too many keys together.
func TestListsWithManyKeys(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a int, b int, c int, primary key (a, b))", nil)
	w.run("insert into t select g % 100, g, g from generate_series(1, 5000) g", nil)
	list := func(from, n int) string { return fmt.Sprintf("array(select generate_series(%d, %d))", from, from+n-1) }
	both := "a = any (" + list(50, 400) + ") and b = any (" + list(1001, 1000) + ")"
	require.Contains(t, w.run("select count(*), sum(c) from t where "+both, nil), "500 | 762250")
	require.Contains(t, w.run("select a, c from t where "+both+" order by a desc, b desc limit 1", nil), "99 | 1999")
	require.Contains(t, w.run("update t set c = -1 where "+both, nil), "UPDATE 500")
	require.Contains(t, w.run("select count(*) from t where a = 1 and b = any ("+list(1, 150_000)+")", nil), "50")
	require.Less(t, w.txn.gets, 2000)
}

// TestPortalRowLimits fetches a few rows at a time.
func TestPortalRowLimits(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a int primary key)", nil)
	w.run("insert into t select * from generate_series(1, 1000)", nil)
	sts, err := parser.Parse("select a from t order by a")
	require.NoError(t, err)
	p, err := plan.Prepare(context.Background(), w.planContext(), sts[0], nil)
	require.NoError(t, err)
	rows, err := exec.Run(context.Background(), w.execContext(nil), p)
	require.NoError(t, err)
	defer rows.Close()
	next := int64(1)
	for {
		b, err := rows.Next(context.Background(), 7)
		require.NoError(t, err)
		if b == nil {
			break
		}
		require.LessOrEqual(t, b.Len, 7)
		for i := 0; i < b.Len; i++ {
			require.Equal(t, next, b.Row(i)[0].Int())
			next++
		}
	}
	require.Equal(t, int64(1001), next)
	require.Equal(t, "SELECT 1000", rows.Tag())
}
