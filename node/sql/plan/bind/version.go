package bind

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// newProcs are the built-in functions that came with clusterversion.SQLObjects, and that take and return only older
// types. Each entry has the first and the last OID of a run.
var newProcs = [][2]types.OID{
	{400, 400}, {448, 448}, // hashtext
	{1268, 1268},                                           // parse_ident
	{1640, 1640}, {2098, 2098}, {2505, 2505}, {3159, 3159}, // pg_get_viewdef, pg_get_functiondef
	{2170, 2170}, {3218, 3218}, // width_bucket
	{2197, 2197}, {2199, 2199}, // inet_client_port, inet_server_port
	{2405, 2409}, {2415, 2415}, {2425, 2427}, {2437, 2437}, {2461, 2461}, {2962, 2962}, // int4send and its like
	{2880, 2892}, {3089, 3096}, // advisory locks
	{3036, 3036}, {3296, 3296}, // notifications
	{3163, 3163},               // pg_trigger_depth
	{3209, 3209}, {3960, 3960}, // json_populate_record
	{3334, 3334},               // pg_size_bytes
	{3723, 3723}, {3759, 3760}, // text search
	{4126, 4141},               // in_range
	{4350, 4351},               // normalize
	{5054, 5054},               // jsonb_set_lax
	{6198, 6198},               // unistr
	{6257, 6262}, {6265, 6269}, // regexp_instr, regexp_substr
}

// NeedsVersion is catalog.NeedsVersion for the text of a default or a check. It names something built in that older
// binaries can't evaluate. They could write no row of a table with such an expression (SAFETY S30).
func NeedsVersion(ctx context.Context, opts Options, text string, table *catalog.Table, to catalog.TypeRef) (feature string) {
	opts.inspect = func(written *ast.Node, bound expr.Expr) {
		ast.Walk(written, func(m proto.Message) {
			if n, ok := m.(*ast.Node); ok && n.GetNamedArgExpr() != nil {
				feature = "a stored expression with named arguments"
			}
		})
		expr.Walk(bound, func(e expr.Expr) bool {
			if what := newInExpr(e); what != "" {
				feature = "a stored expression with " + what
			}
			return feature == ""
		})
	}
	define(ctx, opts, text, table, to)
	return feature
}

func newInExpr(e expr.Expr) string {
	switch e := e.(type) {
	case *expr.Call:
		if slices.ContainsFunc(newProcs, func(run [2]types.OID) bool { return run[0] <= e.OID && e.OID <= run[1] }) {
			return e.Name
		}
	case *expr.Subscript:
		if e.JSON {
			return "a subscript of jsonb"
		}
	}
	if catalog.IsNewType(e.Type()) {
		return "type " + types.TypeName(e.Type())
	}
	return ""
}
