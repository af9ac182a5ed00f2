package bind

import (
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// exprCtx is where an expression stands.
type exprCtx struct {
	scope  *scope
	clause string // as errors name it: WHERE, GROUP BY ...
	// level collects the aggregates, set-returning functions and window functions of a
	// query level; nil where none are allowed.
	level            *level
	aggs, srfs, wins bool // allowed here
	inAgg            bool
	// inWindow: in an argument of a window function.
	inWindow bool
}

// level is what the expressions of one SELECT have in common.
type level struct {
	scope *scope
	aggs  []*logical.AggCall
	srfs  []*logical.SetFunc
	// lastSRF is where the last of srfs is in the text.
	lastSRF int32
	wins    []*winCall
	// windows are the WINDOW clause's definitions.
	windows map[string]*ast.WindowDef
	// readsWork: FROM reads the rows of a recursive query's last round.
	readsWork bool
}

// expr binds an expression.
func (b *Binder) expr(x *exprCtx, n *ast.Node) (expr.Expr, error) {
	if b.depth++; b.depth > maxExprDepth {
		b.depth--
		return nil, b.errorf(-1, pgerrcode.StatementTooComplex, "stack depth limit exceeded")
	}
	defer func() { b.depth-- }()
	b.bound++
	if err := b.ctx.Err(); err != nil {
		return nil, err
	}
	switch v := n.GetNode().(type) {
	case *ast.Node_ColumnRef:
		return b.bindColumn(x, v.ColumnRef)
	case *ast.Node_AConst:
		return b.constant(v.AConst)
	case *ast.Node_ParamRef:
		return b.param(v.ParamRef)
	case *ast.Node_AExpr:
		return b.aExpr(x, v.AExpr)
	case *ast.Node_BoolExpr:
		return b.boolExpr(x, v.BoolExpr)
	case *ast.Node_FuncCall:
		return b.funcCall(x, v.FuncCall)
	case *ast.Node_TypeCast:
		return b.typeCast(x, v.TypeCast)
	case *ast.Node_NullTest:
		return b.nullTest(x, v.NullTest)
	case *ast.Node_BooleanTest:
		return b.boolTest(x, v.BooleanTest)
	case *ast.Node_CaseExpr:
		return b.conditional(x, "CASE", func() (expr.Expr, error) { return b.caseExpr(x, v.CaseExpr) })
	case *ast.Node_CoalesceExpr:
		return b.conditional(x, "COALESCE", func() (expr.Expr, error) { return b.coalesce(x, v.CoalesceExpr.Args) })
	case *ast.Node_MinMaxExpr:
		what := "GREATEST"
		if v.MinMaxExpr.Op == ast.MinMaxOp_IS_LEAST {
			what = "LEAST"
		}
		l, locs, err := b.exprList(x, v.MinMaxExpr.Args)
		if err != nil {
			return nil, err
		}
		t, mod, l, err := b.common(what, l, locs)
		if err != nil {
			return nil, err
		}
		return &expr.MinMax{Args: l, Least: what == "LEAST", Typ: t, TMod: mod}, nil
	case *ast.Node_SubLink:
		return b.subLink(x, v.SubLink)
	case *ast.Node_AArrayExpr:
		return b.arrayExpr(x, v.AArrayExpr, 0, -1)
	case *ast.Node_RowExpr:
		l, err := b.rowArgs(x, v.RowExpr.Args)
		if err != nil {
			return nil, err
		}
		for i := range l {
			if l[i], err = b.textIfUnknown(l[i]); err != nil {
				return nil, err
			}
		}
		return &expr.Row{Args: l}, nil
	case *ast.Node_AIndirection:
		return b.indirection(x, v.AIndirection)
	case *ast.Node_CollateClause:
		return b.collate(x, v.CollateClause)
	case *ast.Node_SqlvalueFunction:
		return b.sqlValue(v.SqlvalueFunction)
	case *ast.Node_SetToDefault:
		return nil, b.errorf(v.SetToDefault.Location, pgerrcode.SyntaxError, "DEFAULT is not allowed in this context")
	case *ast.Node_GroupingFunc:
		return nil, b.unsupported(v.GroupingFunc.Location, "GROUPING")
	case *ast.Node_CurrentOfExpr:
		return nil, b.unsupported(-1, "WHERE CURRENT OF")
	case *ast.Node_List:
		l, _, err := b.exprList(x, v.List.Items)
		if err != nil {
			return nil, err
		}
		return &expr.Row{Args: l}, nil
	}
	return nil, b.errorf(location(n), pgerrcode.FeatureNotSupported, "this expression is not supported: %s", strings.TrimPrefix(strings.TrimPrefix(typeOfNode(n), "*pg_query."), "Node_"))
}

// rowArgs binds the fields of ROW(...), where t.* stands for all columns of t.
func (b *Binder) rowArgs(x *exprCtx, l []*ast.Node) ([]expr.Expr, error) {
	out := make([]expr.Expr, 0, len(l))
	for _, n := range l {
		if fields, ok, err := b.expandFields(x, n); err != nil {
			return nil, err
		} else if ok {
			for _, f := range fields {
				out = append(out, f.e)
			}
			continue
		}
		e, err := b.expr(x, n)
		if err != nil {
			return nil, err
		}
		if r, ok := e.(*expr.Row); ok && isStar(n) {
			out = append(out, r.Args...)
		} else {
			out = append(out, e)
		}
	}
	return out, nil
}

// comparand binds one side of a comparison of rows. Unlike expr, it leaves the literals and parameters
// in a row constructor without a type: each takes that of the field that it is compared with.
func (b *Binder) comparand(x *exprCtx, n *ast.Node) (expr.Expr, error) {
	row := n.GetRowExpr()
	if row == nil {
		return b.expr(x, n)
	}
	args, err := b.rowArgs(x, row.Args)
	return &expr.Row{Args: args}, err
}

func isStar(n *ast.Node) bool {
	l := n.GetColumnRef().GetFields()
	return len(l) > 0 && l[len(l)-1].GetAStar() != nil
}

func (b *Binder) exprList(x *exprCtx, l []*ast.Node) ([]expr.Expr, []int32, error) {
	out := make([]expr.Expr, len(l))
	locs := make([]int32, len(l))
	for i, n := range l {
		e, err := b.expr(x, n)
		if err != nil {
			return nil, nil, err
		}
		out[i], locs[i] = e, location(n)
	}
	return out, locs, nil
}

func (b *Binder) bindColumn(x *exprCtx, n *ast.ColumnRef) (expr.Expr, error) {
	parts := names(n.Fields)
	if len(parts) > 0 && parts[len(parts)-1] == "*" {
		if len(parts) == 2 {
			it, err := b.item(x.scope, "", parts[0], n.Location)
			if err != nil {
				return nil, err
			}
			if it != nil {
				return b.wholeRow(it), nil
			}
		}
		return b.orVariable(parts, n.Location, nil, b.errorf(n.Location, pgerrcode.SyntaxError, "row expansion via \"*\" is not supported here"))
	}
	e, err := b.columnRef(x.scope, parts, n.Location)
	return b.orVariable(parts, n.Location, e, err)
}

func (b *Binder) constant(n *ast.A_Const) (expr.Expr, error) {
	c := &expr.Const{TMod: -1, Typ: types.OIDUnknown, Location: n.Location}
	if n.Isnull {
		return c, nil
	}
	switch v := n.Val.(type) {
	case *ast.A_Const_Ival:
		c.Val, c.Typ = types.NewInt(int64(v.Ival.Ival)), types.OIDInt4
	case *ast.A_Const_Boolval:
		c.Val, c.Typ = types.NewBool(v.Boolval.Boolval), types.OIDBool
	case *ast.A_Const_Sval:
		c.Val = types.NewString(v.Sval.Sval)
	case *ast.A_Const_Fval:
		s := strings.ReplaceAll(v.Fval.Fval, "_", "")
		i, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			i, err = strconv.ParseInt(s, 0, 64) // 0x10
		}
		if err == nil {
			c.Val, c.Typ = types.NewInt(i), types.OIDInt8
			if i == int64(int32(i)) {
				c.Typ = types.OIDInt4
			}
			break
		}
		d, err := b.read(types.OIDNumeric, -1, s)
		if err != nil {
			return nil, b.at(err, n.Location)
		}
		c.Val, c.Typ = d, types.OIDNumeric
	case *ast.A_Const_Bsval:
		d, err := b.read(types.OIDBit, -1, v.Bsval.Bsval)
		if err != nil {
			return nil, b.at(err, n.Location)
		}
		c.Val, c.Typ = d, types.OIDBit
	default:
		c.Val, c.Typ = types.NewInt(0), types.OIDInt4 // protobuf leaves a zero out
	}
	return c, nil
}

func (b *Binder) param(n *ast.ParamRef) (expr.Expr, error) {
	if b.variables() != nil {
		return b.variableParam(n.Number, n.Location)
	}
	if n.Number < 1 || int(n.Number) > b.opts.MaxParams {
		return nil, b.errorf(n.Location, pgerrcode.UndefinedParameter, "there is no parameter $%d", n.Number)
	}
	for len(b.params) < int(n.Number) {
		b.params = append(b.params, types.OIDUnknown)
	}
	base, err := b.opts.Env.Declare(b.params[n.Number-1], -1)
	if err != nil {
		return nil, err
	}
	return b.inDomain(&expr.Param{Number: int(n.Number), Typ: base.OID, Location: n.Location}, base.Domain, implicit)
}

func (b *Binder) boolExpr(x *exprCtx, n *ast.BoolExpr) (expr.Expr, error) {
	clause := map[ast.BoolExprType]string{ast.BoolExprType_AND_EXPR: "AND", ast.BoolExprType_OR_EXPR: "OR", ast.BoolExprType_NOT_EXPR: "NOT"}[n.Boolop]
	l := make([]expr.Expr, 0, len(n.Args))
	for _, a := range n.Args {
		e, err := b.expr(x, a)
		if err != nil {
			return nil, err
		}
		if e, err = b.boolean(e, clause, location(a)); err != nil {
			return nil, err
		}
		l = append(l, e)
	}
	switch clause {
	case "AND":
		return &expr.And{Args: l}, nil
	case "OR":
		return &expr.Or{Args: l}, nil
	}
	return &expr.Not{Arg: l[0]}, nil
}

func (b *Binder) nullTest(x *exprCtx, n *ast.NullTest) (expr.Expr, error) {
	e, err := b.expr(x, n.Arg)
	if err != nil {
		return nil, err
	}
	if e, err = b.textIfUnknown(e); err != nil {
		return nil, err
	}
	return &expr.IsNull{Arg: e, Neg: n.Nulltesttype == ast.NullTestType_IS_NOT_NULL}, nil
}

func (b *Binder) boolTest(x *exprCtx, n *ast.BooleanTest) (expr.Expr, error) {
	e, err := b.expr(x, n.Arg)
	if err != nil {
		return nil, err
	}
	t := &expr.BoolTest{}
	var clause string
	switch n.Booltesttype {
	case ast.BoolTestType_IS_TRUE:
		t.Want, clause = types.NewBool(true), "IS TRUE"
	case ast.BoolTestType_IS_NOT_TRUE:
		t.Want, t.Neg, clause = types.NewBool(true), true, "IS NOT TRUE"
	case ast.BoolTestType_IS_FALSE:
		t.Want, clause = types.NewBool(false), "IS FALSE"
	case ast.BoolTestType_IS_NOT_FALSE:
		t.Want, t.Neg, clause = types.NewBool(false), true, "IS NOT FALSE"
	case ast.BoolTestType_IS_UNKNOWN:
		clause = "IS UNKNOWN"
	default:
		t.Neg, clause = true, "IS NOT UNKNOWN"
	}
	t.Arg, err = b.boolean(e, clause, location(n.Arg))
	return t, err
}

func (b *Binder) typeCast(x *exprCtx, n *ast.TypeCast) (expr.Expr, error) {
	t, mod, err := b.typeName(n.TypeName)
	if err != nil {
		return nil, err
	}
	var e expr.Expr
	base, err := b.opts.Env.Declare(t, mod)
	if err != nil {
		return nil, err
	}
	if arr := n.Arg.GetAArrayExpr(); arr != nil && elemType(base.OID) != 0 {
		e, err = b.arrayExpr(x, arr, base.OID, base.Mod)
	} else {
		e, err = b.exprFor(x, n.Arg, base.OID)
	}
	if err != nil {
		return nil, err
	}
	loc := n.Location
	if loc < 0 {
		loc = location(n.Arg)
	}
	if e.Type() == t {
		if mod < 0 {
			switch e.(type) {
			case *expr.Const, *expr.Array:
				return e, nil
			}
			return &expr.Relabel{Arg: e, Typ: t, TMod: -1, Explicit: true}, nil
		}
		return b.withMod(e, t, mod, explicit), nil
	}
	_, fieldByField := e.(*expr.Row)
	if e, err = b.mustCoerce(e, t, mod, explicit, loc); err != nil || fieldByField || !t.Element().IsComposite() {
		return e, err
	}
	return b.inDomain(e, 0, explicit)
}

// collate accepts the collations that order bytes, which is how Atoll orders all text.
func (b *Binder) collate(x *exprCtx, n *ast.CollateClause) (expr.Expr, error) {
	e, err := b.expr(x, n.Arg)
	if err != nil {
		return nil, err
	}
	if e, err = b.textIfUnknown(e); err != nil {
		return nil, err
	}
	parts := names(n.Collname)
	ty, _ := types.Lookup(e.Type())
	if ty == nil || ty.Collation == 0 && !ty.IsArray() {
		return nil, b.errorf(n.Location, pgerrcode.DatatypeMismatch, "collations are not supported by type %s", typeName(e.Type()))
	}
	switch parts[len(parts)-1] {
	case "default", "C", "POSIX", "ucs_basic":
		return e, nil
	}
	return nil, b.errorf(n.Location, pgerrcode.UndefinedObject, "collation \"%s\" for encoding \"UTF8\" does not exist", strings.Join(parts, ".")).
		WithHint("Text is ordered by bytes: use COLLATE \"C\".")
}

func (b *Binder) sqlValue(n *ast.SQLValueFunction) (expr.Expr, error) {
	name, mod := "", int32(-1)
	switch n.Op {
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_DATE:
		name = "current_date"
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_TIME, ast.SQLValueFunctionOp_SVFOP_CURRENT_TIME_N:
		name, mod = "current_time", n.Typmod
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP, ast.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP_N:
		name, mod = "current_timestamp", n.Typmod
	case ast.SQLValueFunctionOp_SVFOP_LOCALTIME, ast.SQLValueFunctionOp_SVFOP_LOCALTIME_N:
		name, mod = "localtime", n.Typmod
	case ast.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP, ast.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP_N:
		name, mod = "localtimestamp", n.Typmod
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_ROLE, ast.SQLValueFunctionOp_SVFOP_CURRENT_USER, ast.SQLValueFunctionOp_SVFOP_USER:
		name = "current_user"
	case ast.SQLValueFunctionOp_SVFOP_SESSION_USER:
		name = "session_user"
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_CATALOG:
		name = "current_catalog"
	case ast.SQLValueFunctionOp_SVFOP_CURRENT_SCHEMA:
		name = "current_schema"
	}
	if mod == 0 && n.Op != ast.SQLValueFunctionOp_SVFOP_CURRENT_TIME_N && n.Op != ast.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP_N &&
		n.Op != ast.SQLValueFunctionOp_SVFOP_LOCALTIME_N && n.Op != ast.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP_N {
		mod = -1
	}
	e, err := b.sqlValueCall(name, mod, n.Location)
	if err == nil && b.opts.written {
		text := strings.TrimSuffix(strings.TrimPrefix(n.Op.String(), "SVFOP_"), "_N")
		if mod >= 0 {
			text += "(" + strconv.Itoa(int(mod)) + ")"
		}
		return &expr.Keyword{Text: text, Typ: e.Type()}, nil
	}
	return e, err
}
