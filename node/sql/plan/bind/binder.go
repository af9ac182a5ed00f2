// Package bind turns a parse tree into the logical algebra: it looks names up, infers the
// types of parameters, chooses operators and functions by PostgreSQL's rules, adds the
// casts, and reports errors with PostgreSQL's SQLSTATE, wording and position.
package bind

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// Catalog finds relations. The session implements it, over its search path, its
// transaction and the descriptor leases.
type Catalog interface {
	// Relation finds a relation. An empty database means the current one, an empty schema
	// the search path. A relation that does not exist is (nil, nil).
	Relation(ctx context.Context, database, schema, name string) (*Relation, error)
}

// Relation is what a name in FROM stands for; exactly one of the pointers is set, but for Index.
type Relation struct {
	Schema   string
	Table    *catalog.Table
	Virtual  logical.VirtualTable
	Sequence *catalog.Sequence
	View     *catalog.View
	// Index is set for the name of an index. Table is then the table that it belongs to.
	Index *catalog.Index
}

// Options configure a Binder.
type Options struct {
	Catalog Catalog
	// Env reads literals: time zone, now, names.
	Env *types.Env
	// ParamTypes are the types that the client fixed; 0 is to be inferred.
	ParamTypes []types.OID
	// MaxParams bounds $n: 0 is the protocol's 65535, -1 none at all.
	MaxParams int
	// Literal is told what each literal was read as, and where it is in the statement's text. It may
	// be nil.
	Literal func(location int32, t types.OID, v types.Datum)
	// Memory is what large literals are charged to while they are read; nil: nothing.
	Memory builtins.Memory
	// Variables resolves the names of a routine; nil: there are none.
	Variables Variables
	// Uses, if set, collects the objects that the statement uses.
	Uses *Uses
	// Stored says that the statement is the stored query of a view.
	Stored bool
	// written keeps expressions as they were written: nothing is computed, and nothing can be. See Definition.
	written bool
	// oldAndNew says that a definition is the WHEN condition of a trigger.
	oldAndNew bool
	// reread says that the text is what Definition has printed, with no schemas in its names.
	reread bool
	// inspect, if set, is shown the expression of a definition.
	inspect func(written *ast.Node, bound expr.Expr)
}

// Binder binds one statement.
type Binder struct {
	ctx    context.Context
	st     *parser.Statement
	own    *parser.Statement // st, except while stored text is read
	opts   Options
	nextID expr.ColID
	params []types.OID // OIDUnknown: not known yet
	ctes   []*logical.CTE
	views  viewState
	def    *viewDefinition // set while a view is defined
	// withs is the stack of visible WITH names.
	withs []withName
	// topWith is the WITH clause of the statement itself. Only its queries may write.
	topWith *ast.WithClause
	// later are the names of WITH queries that are not visible yet.
	later []string
	// readsWork: the FROM list at hand reads the rows of a recursive query's last round.
	readsWork bool
	nsub      int
	// records are the rows that columns of type record hold, for their fields' names.
	records     map[expr.ColID]*expr.Row
	depth       int
	domains     int                         // whose checks are being bound
	domainTests map[[2]types.OID]domainTest // by the arguments of Binder.domainTest
	// bound counts the expressions of the text so far, expanded the nodes that BETWEEN and IN made of them.
	bound, expanded int
	numbers         types.Expansion         // of the literals
	operatorSchemas map[textLocation]string // see qualifyOperator
	// unwritten: the statement has a call or a row that Definition would not write as it was meant.
	unwritten bool
	Result    Result
}

// Result is what the statement depends on.
type Result struct {
	// Tables are the descriptors that were used, by ID.
	Tables map[catalog.ID]*catalog.Table
	// Written are those that the statement writes.
	Written map[catalog.ID]*catalog.Table
	// Frozen: a literal was read whose meaning changes with time or with names ('now',
	// 'x'::regclass): another execution of the same text must bind again.
	Frozen bool
	// Locks: SELECT FOR UPDATE or the like.
	Locks bool
	// Calls: the statement calls a user's routine, which may run statements of its own.
	Calls bool
	// Access is what the user must be allowed to do, once per object.
	Access []Access
}

// Access is what a statement does with a table or sequence.
type Access struct {
	Object catalog.Descriptor
	Needs  catalog.Privilege
	// As is the role that needs the right, such as the owner of a view. 0 is the current role.
	As catalog.ID
}

// needs notes a right that the statement takes.
func (b *Binder) needs(d catalog.Descriptor, p catalog.Privilege) {
	for i := range b.Result.Access {
		if a := &b.Result.Access[i]; a.Object.Head().ID == d.Head().ID && a.As == b.views.as {
			a.Needs |= p
			return
		}
	}
	b.Result.Access = append(b.Result.Access, Access{d, p, b.views.as})
}

// maxExprDepth bounds recursion; PostgreSQL's is its stack depth limit.
const maxExprDepth = 5000

// New returns a binder for the statement.
func New(ctx context.Context, st *parser.Statement, opts Options) *Binder {
	if opts.MaxParams == 0 {
		opts.MaxParams = 65535
	}
	b := &Binder{ctx: ctx, st: st, own: st, opts: opts, nextID: 1}
	b.views.stored = opts.Stored
	b.Result.Tables = map[catalog.ID]*catalog.Table{}
	b.Result.Written = map[catalog.ID]*catalog.Table{}
	for _, t := range opts.ParamTypes {
		if t == 0 {
			t = types.OIDUnknown
		}
		b.params = append(b.params, t)
	}
	return b
}

// Bind binds a SELECT, VALUES, INSERT, UPDATE or DELETE.
func (b *Binder) Bind(n *ast.Node) (*logical.Query, error) {
	var root logical.Node
	var cols []logical.Column
	var err error
	b.topWith = cmp.Or(n.GetSelectStmt().GetWithClause(), n.GetInsertStmt().GetWithClause(),
		n.GetUpdateStmt().GetWithClause(), n.GetDeleteStmt().GetWithClause())
	switch s := n.GetNode().(type) {
	case *ast.Node_SelectStmt:
		var q *query
		if s.SelectStmt.IntoClause != nil {
			return nil, b.errorf(-1, pgerrcode.FeatureNotSupported, "SELECT INTO is not supported here")
		}
		if q, err = b.selectStmt(s.SelectStmt, nil); err == nil {
			root, cols = q.node, q.cols
			if err = b.resolveUnknown(q); err == nil {
				root, cols = q.node, q.cols
			}
		}
	case *ast.Node_InsertStmt:
		root, err = b.insert(s.InsertStmt, nil)
	case *ast.Node_UpdateStmt:
		root, err = b.update(s.UpdateStmt, nil)
	case *ast.Node_CallStmt:
		root, err = b.callStmt(s.CallStmt.Funccall)
	case *ast.Node_DeleteStmt:
		root, err = b.delete(s.DeleteStmt, nil)
	default:
		return nil, b.errorf(-1, pgerrcode.FeatureNotSupported, "this statement cannot be planned: %T", s)
	}
	if err != nil {
		return nil, err
	}
	if cols == nil {
		cols = root.Cols()
	}
	return &logical.Query{Root: root, CTEs: b.ctes, Columns: cols}, nil
}

// ParamTypes returns the parameters' types once the statement is bound: 42P18 for one that
// nothing told the type of.
func (b *Binder) ParamTypes() ([]types.OID, error) {
	for i, t := range b.params {
		if t == types.OIDUnknown {
			return nil, pgerror.New(pgerrcode.IndeterminateDatatype, "could not determine data type of parameter $%d", i+1)
		}
	}
	return b.params, nil
}

func (b *Binder) newID() expr.ColID {
	b.nextID++
	return b.nextID - 1
}

func (b *Binder) errorf(loc int32, code, format string, args ...any) *pgerror.Error {
	e := pgerror.New(code, format, args...)
	if b.st != nil {
		e.Position = b.st.Position(loc)
	}
	return e
}

func (b *Binder) unsupported(loc int32, what string, args ...any) error {
	return b.errorf(loc, pgerrcode.FeatureNotSupported, "%s", fmt.Sprintf(what, args...)+" is not supported")
}

// typeName is a type's name in messages.
func typeName(t types.OID) string { return types.TypeName(t) }

// strings of a list of String nodes.
func names(l []*ast.Node) []string {
	out := make([]string, 0, len(l))
	for _, n := range l {
		switch x := n.GetNode().(type) {
		case *ast.Node_String_:
			out = append(out, x.String_.Sval)
		case *ast.Node_AStar:
			out = append(out, "*")
		}
	}
	return out
}

// location returns where a node starts, or -1.
func location(n *ast.Node) int32 {
	switch x := n.GetNode().(type) {
	case *ast.Node_ColumnRef:
		return x.ColumnRef.Location
	case *ast.Node_AConst:
		return x.AConst.Location
	case *ast.Node_AExpr:
		return firstLocation(x.AExpr.Location, x.AExpr.Lexpr)
	case *ast.Node_FuncCall:
		return x.FuncCall.Location
	case *ast.Node_TypeCast:
		return firstLocation(x.TypeCast.Location, x.TypeCast.Arg)
	case *ast.Node_ParamRef:
		return x.ParamRef.Location
	case *ast.Node_SubLink:
		return firstLocation(x.SubLink.Location, x.SubLink.Testexpr)
	case *ast.Node_BoolExpr:
		if len(x.BoolExpr.Args) > 0 {
			return firstLocation(x.BoolExpr.Location, x.BoolExpr.Args[0])
		}
		return x.BoolExpr.Location
	case *ast.Node_NullTest:
		return firstLocation(x.NullTest.Location, x.NullTest.Arg)
	case *ast.Node_BooleanTest:
		return firstLocation(x.BooleanTest.Location, x.BooleanTest.Arg)
	case *ast.Node_CaseExpr:
		return x.CaseExpr.Location
	case *ast.Node_CoalesceExpr:
		return x.CoalesceExpr.Location
	case *ast.Node_MinMaxExpr:
		return x.MinMaxExpr.Location
	case *ast.Node_RowExpr:
		return x.RowExpr.Location
	case *ast.Node_AArrayExpr:
		return x.AArrayExpr.Location
	case *ast.Node_SqlvalueFunction:
		return x.SqlvalueFunction.Location
	case *ast.Node_ResTarget:
		return x.ResTarget.Location
	case *ast.Node_CollateClause:
		return firstLocation(x.CollateClause.Location, x.CollateClause.Arg)
	case *ast.Node_AIndirection:
		return location(x.AIndirection.Arg)
	case *ast.Node_SetToDefault:
		return x.SetToDefault.Location
	case *ast.Node_RangeVar:
		return x.RangeVar.Location
	case *ast.Node_List:
		if len(x.List.Items) > 0 {
			return location(x.List.Items[0])
		}
	}
	return -1
}

func firstLocation(loc int32, n *ast.Node) int32 {
	if n == nil {
		return loc
	}
	if l := location(n); l >= 0 && (loc < 0 || l < loc) {
		return l
	}
	return loc
}
