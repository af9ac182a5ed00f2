package bind

import (
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// aExpr binds the operator forms of the grammar.
func (b *Binder) aExpr(x *exprCtx, n *ast.A_Expr) (expr.Expr, error) {
	parts := names(n.Name)
	op := ""
	if len(parts) > 0 {
		op = parts[len(parts)-1]
	}
	b.qualifyOperator(parts, n.Location)
	if len(parts) > 1 && parts[0] != "pg_catalog" && len(builtins.ExtensionOperators(op)) == 0 {
		return nil, b.errorf(n.Location, pgerrcode.InvalidSchemaName, "schema \"%s\" does not exist", parts[0])
	}
	switch n.Kind {
	case ast.A_Expr_Kind_AEXPR_OP:
		return b.plainOperator(x, op, n)
	case ast.A_Expr_Kind_AEXPR_OP_ANY, ast.A_Expr_Kind_AEXPR_OP_ALL:
		return b.anyArray(x, op, n)
	case ast.A_Expr_Kind_AEXPR_IN:
		return b.expansion(b.inList(x, op == "<>", n))
	case ast.A_Expr_Kind_AEXPR_DISTINCT, ast.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		return b.distinctFrom(x, n)
	case ast.A_Expr_Kind_AEXPR_NULLIF:
		l, r, err := b.operands(x, n)
		if err != nil {
			return nil, err
		}
		if l, err = b.textIfUnknown(l); err != nil {
			return nil, err
		}
		// The result has the type that the comparison takes its first operand in.
		cl, cr, cmp, err := b.pairOperator("=", l, r, n.Location)
		if err != nil {
			return nil, err
		}
		return &expr.NullIf{L: cl, R: cr, Eq: cmp}, nil
	case ast.A_Expr_Kind_AEXPR_LIKE, ast.A_Expr_Kind_AEXPR_ILIKE:
		return b.plainOperator(x, op, n)
	case ast.A_Expr_Kind_AEXPR_SIMILAR:
		return b.plainOperator(x, op, n)
	case ast.A_Expr_Kind_AEXPR_BETWEEN, ast.A_Expr_Kind_AEXPR_NOT_BETWEEN,
		ast.A_Expr_Kind_AEXPR_BETWEEN_SYM, ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return b.expansion(b.between(x, n))
	}
	return nil, b.errorf(n.Location, pgerrcode.FeatureNotSupported, "this form of operator is not supported")
}

// The nodes that BETWEEN and IN may make in a statement: some for free, and some for each expression of its text.
const freeExpansion, expansionEach = 200_000, 16

// expansion counts the result of a form that repeats its first operand. Nested in each other, such forms double
// the expression at each level, and the passes of the planner over it can't be canceled.
func (b *Binder) expansion(e expr.Expr, err error) (expr.Expr, error) {
	if _, once := e.(*expr.InList); once || err != nil {
		return e, err
	}
	limit := freeExpansion + expansionEach*b.bound
	expr.Walk(e, func(expr.Expr) bool {
		b.expanded++
		return b.expanded <= limit
	})
	if b.expanded > limit {
		return nil, pgerror.New(pgerrcode.StatementTooComplex, "BETWEEN and IN expand the statement to more than %d operations", limit).
			WithHint("They repeat their first operand. Compute it in a subquery.")
	}
	return e, nil
}

func (b *Binder) operands(x *exprCtx, n *ast.A_Expr) (l, r expr.Expr, err error) {
	if n.Lexpr != nil {
		if l, err = b.expr(x, n.Lexpr); err != nil {
			return nil, nil, err
		}
	}
	if n.Rexpr != nil {
		r, err = b.expr(x, n.Rexpr)
	}
	return l, r, err
}

func (b *Binder) plainOperator(x *exprCtx, op string, n *ast.A_Expr) (expr.Expr, error) {
	if n.Lexpr == nil && op == "-" {
		if c := n.Rexpr.GetAConst(); c != nil {
			if neg, err := b.negated(c); err != nil || neg != nil {
				return neg, err
			}
		}
	}
	if _, ok := n.Rexpr.GetNode().(*ast.Node_SubLink); ok && isRow(n.Lexpr) {
		if s := n.Rexpr.GetSubLink(); s.SubLinkType == ast.SubLinkType_EXPR_SUBLINK {
			return b.rowSubquery(x, op, n, s)
		}
	}
	l, r, err := b.comparands(x, n)
	if err != nil {
		return nil, err
	}
	if lr, ok := l.(*expr.Row); ok {
		if rr, ok := r.(*expr.Row); ok && !x.comparesRecords(lr, rr) {
			return b.rowCompare(op, lr.Args, rr.Args, n.Location)
		}
	}
	return b.operator(op, l, r, n.Location)
}

// comparands is operands for an operator that compares two row constructors field by field.
func (b *Binder) comparands(x *exprCtx, n *ast.A_Expr) (l, r expr.Expr, err error) {
	if n.Lexpr.GetRowExpr() == nil || n.Rexpr.GetRowExpr() == nil {
		return b.operands(x, n)
	}
	if l, err = b.comparand(x, n.Lexpr); err != nil {
		return nil, nil, err
	}
	r, err = b.comparand(x, n.Rexpr)
	return l, r, err
}

func isRow(n *ast.Node) bool { return n.GetRowExpr() != nil || n.GetList() != nil }

// negated folds a minus sign into a numeric literal: -9223372036854775808 is an int8.
func (b *Binder) negated(c *ast.A_Const) (expr.Expr, error) {
	if f := c.GetFval(); f != nil && !strings.HasPrefix(f.Fval, "-") {
		n := &ast.A_Const{Val: &ast.A_Const_Fval{Fval: &ast.Float{Fval: "-" + f.Fval}}, Location: c.Location}
		return b.constant(n)
	}
	return nil, nil
}

// operator binds op over one (l nil: prefix) or two operands.
func (b *Binder) operator(op string, l, r expr.Expr, loc int32) (expr.Expr, error) {
	if op == "!=" {
		op = "<>"
	}
	lt := types.OID(0)
	if l != nil {
		lt = l.Type()
	}
	rt := r.Type()
	all, err := b.operators(op, lt, rt, loc)
	if err != nil {
		return nil, err
	}
	c := resolveOperator(all, lt, rt)
	if c == nil {
		return nil, b.noOperator(op, l, r, loc)
	}
	args := []expr.Expr{r}
	if l != nil {
		args = []expr.Expr{l, r}
	}
	args, result, err := b.coerceArgs(c, args, loc)
	if err != nil {
		return nil, err
	}
	if len(args) == 2 {
		if cmp, ok := comparison(op, args[0], args[1], loc); ok {
			return cmp, nil
		}
	}
	fn, err := b.implementation(c, args, result, loc)
	if err != nil {
		return nil, err
	}
	return b.fold(&expr.Call{Name: op, Op: true, OID: c.oid, Fn: fn, Strict: c.strict, Vol: c.vol, Args: args, Typ: result, TMod: -1, Location: loc}), nil
}

func (b *Binder) noOperator(op string, l, r expr.Expr, loc int32) error {
	sig := op + " " + typeName(r.Type())
	if l != nil {
		sig = typeName(l.Type()) + " " + sig
	}
	if cands := matchOperators(op, l, r); cands > 1 {
		return b.errorf(loc, pgerrcode.AmbiguousFunction, "operator is not unique: %s", sig).
			WithHint("Could not choose a best candidate operator. You might need to add explicit type casts.")
	}
	hint := "No operator matches the given name and argument types. You might need to add explicit type casts."
	if l == nil {
		hint = "No operator matches the given name and argument type. You might need to add an explicit type cast."
	}
	return b.errorf(loc, pgerrcode.UndefinedFunction, "operator does not exist: %s", sig).WithHint("%s", hint)
}

var cmpOps = map[string]expr.CmpOp{"=": expr.EQ, "<>": expr.NE, "<": expr.LT, "<=": expr.LE, ">": expr.GT, ">=": expr.GE}

// cmpFamily groups the types whose values compare with each other as they are held.
func cmpFamily(t types.OID) types.OID {
	if t.IsEnum() {
		return t // each is a family of its own
	}
	switch t {
	case types.OIDInt2, types.OIDInt4, types.OIDInt8:
		return 'i'
	case types.OIDOID, types.OIDRegClass, types.OIDRegType, types.OIDRegProc, types.OIDRegProcedure, types.OIDRegNamespace,
		types.OIDRegRole, types.OIDRegOper, types.OIDRegOperator, types.OIDRegCollation, types.OIDRegConfig, types.OIDRegDictionary:
		return 'o'
	case types.OIDText, types.OIDVarChar, types.OIDName:
		return 't'
	case types.OIDBPChar:
		return 'c'
	case types.OIDCIText:
		return 'C'
	case types.OIDFloat4, types.OIDFloat8:
		return 'f'
	case types.OIDNumeric:
		return 'n'
	case types.OIDBool:
		return 'b'
	case types.OIDDate:
		return 'd'
	case types.OIDTimestamp:
		return 's'
	case types.OIDTimestampTZ:
		return 'z'
	case types.OIDTime:
		return 'T'
	case types.OIDUUID:
		return 'u'
	case types.OIDBytea:
		return 'B'
	case types.OIDInet, types.OIDCIDR:
		return 'N'
	case types.OIDMacaddr:
		return 'm'
	case types.OIDMacaddr8:
		return 'M'
	case types.OIDMoney:
		return '$'
	case types.OIDBit, types.OIDVarBit:
		return 'v'
	case types.OIDInterval:
		return 'I'
	case types.OIDJSONB:
		return 'j'
	}
	return 0
}

// comparison makes a Compare of a comparison operator over one family of types.
func comparison(op string, l, r expr.Expr, loc int32) (expr.Expr, bool) {
	o, ok := cmpOps[op]
	if !ok {
		return nil, false
	}
	f := cmpFamily(l.Type())
	if f == 0 || f != cmpFamily(r.Type()) {
		return nil, false
	}
	return &expr.Compare{Op: o, L: l, R: r, Location: loc}, true
}

// pairOperator resolves an operator over l and r, and returns the operands with their casts
// and an expression that applies the operator to slots 0 and 1 of a row.
func (b *Binder) pairOperator(op string, l, r expr.Expr, loc int32) (cl, cr, cmp expr.Expr, err error) {
	e, err := b.operator(op, l, r, loc)
	if err != nil {
		return nil, nil, nil, err
	}
	switch x := e.(type) {
	case *expr.Compare:
		return x.L, x.R, &expr.Compare{Op: x.Op, L: slotOf(0, x.L), R: slotOf(1, x.R), Location: loc}, nil
	case *expr.Call:
		n := *x
		n.Args = []expr.Expr{slotOf(0, x.Args[0]), slotOf(1, x.Args[1])}
		return x.Args[0], x.Args[1], &n, nil
	}
	// Two constants were folded: bind over stand-ins of the same types.
	all, err := b.operators(op, l.Type(), r.Type(), loc)
	if err != nil {
		return nil, nil, nil, err
	}
	c := resolveOperator(all, l.Type(), r.Type())
	args, result, err := b.coerceArgs(c, []expr.Expr{l, r}, loc)
	if err != nil {
		return nil, nil, nil, err
	}
	fn, err := b.implementation(c, args, result, loc)
	if err != nil {
		return nil, nil, nil, err
	}
	return args[0], args[1], &expr.Call{Name: op, Op: true, OID: c.oid, Fn: fn, Strict: c.strict, Vol: c.vol,
		Args: []expr.Expr{slotOf(0, args[0]), slotOf(1, args[1])}, Typ: result, TMod: -1, Location: loc}, nil
}

func slotOf(i int, e expr.Expr) *expr.Slot {
	return &expr.Slot{Index: i, Col: &expr.Col{Typ: e.Type(), TMod: e.Mod(), Location: -1}}
}

// isPlainEq says whether cmp is equality within one family, which an index can serve.
func isPlainEq(cmp expr.Expr) bool {
	_, ok := cmp.(*expr.Compare)
	return ok && isEq(cmp)
}

// isEq says whether cmp is equality of two values for which a hash table will do.
func isEq(cmp expr.Expr) bool {
	l, r, ok := expr.Equality(cmp)
	if !ok {
		return false
	}
	_, lok := l.(*expr.Slot)
	_, rok := r.(*expr.Slot)
	return lok && rok
}

func (b *Binder) distinctFrom(x *exprCtx, n *ast.A_Expr) (expr.Expr, error) {
	l, r, err := b.comparands(x, n)
	if err != nil {
		return nil, err
	}
	neg := n.Kind == ast.A_Expr_Kind_AEXPR_NOT_DISTINCT
	// IS DISTINCT FROM NULL is a null test.
	for i, e := range []expr.Expr{l, r} {
		if c, ok := e.(*expr.Const); ok && c.Typ == types.OIDUnknown && c.Val.IsNull() {
			other := []expr.Expr{r, l}[i]
			if other.Type().IsRecord() {
				break // IS NULL would look at the fields
			}
			if other, err = b.textIfUnknown(other); err != nil {
				return nil, err
			}
			return &expr.IsNull{Arg: other, Neg: !neg}, nil
		}
	}
	lr, lok := l.(*expr.Row)
	rr, rok := r.(*expr.Row)
	if lok && rok && !x.comparesRecords(lr, rr) {
		return b.rowDistinct(lr.Args, rr.Args, neg, n.Location)
	}
	cl, cr, cmp, err := b.pairOperator("=", l, r, n.Location)
	if err != nil {
		return nil, err
	}
	return &expr.DistinctFrom{L: cl, R: cr, Eq: cmp, Neg: neg}, nil
}

func (b *Binder) rowDistinct(l, r []expr.Expr, neg bool, loc int32) (expr.Expr, error) {
	if len(l) != len(r) {
		return nil, b.errorf(loc, pgerrcode.SyntaxError, "unequal number of entries in row expressions")
	}
	var out []expr.Expr
	for i := range l {
		cl, cr, cmp, err := b.pairOperator("=", l[i], r[i], loc)
		if err != nil {
			return nil, err
		}
		out = append(out, &expr.DistinctFrom{L: cl, R: cr, Eq: cmp, Neg: neg})
	}
	if neg {
		return &expr.And{Args: out}, nil
	}
	return &expr.Or{Args: out}, nil
}

func (b *Binder) rowCompare(op string, l, r []expr.Expr, loc int32) (expr.Expr, error) {
	if len(l) != len(r) {
		return nil, b.errorf(loc, pgerrcode.SyntaxError, "unequal number of entries in row expressions")
	}
	if op == "!=" {
		op = "<>"
	}
	o, ok := cmpOps[op]
	if !ok {
		return nil, b.errorf(loc, pgerrcode.FeatureNotSupported, "could not determine interpretation of row comparison operator %s", op).
			WithHint("Row comparison operators must be associated with btree operator families.")
	}
	if len(l) == 0 {
		return nil, b.errorf(loc, pgerrcode.FeatureNotSupported, "cannot compare rows of zero length")
	}
	if o == expr.EQ || o == expr.NE {
		var out []expr.Expr
		for i := range l {
			e, err := b.operator(op, l[i], r[i], loc)
			if err != nil {
				return nil, err
			}
			out = append(out, e)
		}
		if len(out) == 1 {
			return out[0], nil
		}
		if o == expr.EQ {
			return &expr.And{Args: out}, nil
		}
		return &expr.Or{Args: out}, nil
	}
	rc := &expr.RowCompare{Op: o}
	for i := range l {
		cl, cr, eq, err := b.pairOperator("=", l[i], r[i], loc)
		if err != nil {
			return nil, err
		}
		_, _, less, err := b.pairOperator("<", cl, cr, loc)
		if err != nil {
			return nil, err
		}
		rc.L, rc.R = append(rc.L, cl), append(rc.R, cr)
		rc.Eq, rc.Less = append(rc.Eq, eq), append(rc.Less, less)
	}
	return rc, nil
}

func (b *Binder) between(x *exprCtx, n *ast.A_Expr) (expr.Expr, error) {
	bounds := n.Rexpr.GetList().GetItems()
	l, err := b.expr(x, n.Lexpr)
	if err != nil {
		return nil, err
	}
	lo, err := b.expr(x, bounds[0])
	if err != nil {
		return nil, err
	}
	hi, err := b.expr(x, bounds[1])
	if err != nil {
		return nil, err
	}
	test := func(lo, hi expr.Expr) (expr.Expr, error) {
		ge, err := b.operator(">=", l, lo, n.Location)
		if err != nil {
			return nil, err
		}
		le, err := b.operator("<=", l, hi, n.Location)
		if err != nil {
			return nil, err
		}
		return &expr.And{Args: []expr.Expr{ge, le}}, nil
	}
	out, err := test(lo, hi)
	if err != nil {
		return nil, err
	}
	if n.Kind == ast.A_Expr_Kind_AEXPR_BETWEEN_SYM || n.Kind == ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM {
		other, err := test(hi, lo)
		if err != nil {
			return nil, err
		}
		out = &expr.Or{Args: []expr.Expr{out, other}}
	}
	if n.Kind == ast.A_Expr_Kind_AEXPR_NOT_BETWEEN || n.Kind == ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM {
		return &expr.Not{Arg: out}, nil
	}
	return out, nil
}

func (b *Binder) anyArray(x *exprCtx, op string, n *ast.A_Expr) (expr.Expr, error) {
	l, r, err := b.operands(x, n)
	if err != nil {
		return nil, err
	}
	all := n.Kind == ast.A_Expr_Kind_AEXPR_OP_ALL
	if r.Type() == types.OIDUnknown {
		// 'x = ANY($1)' and '{...}': an array of the left side's type.
		lt := l.Type()
		if lt == types.OIDUnknown {
			lt = types.OIDText
		}
		if builtIn := operatorCandidates(op, 2); resolveOperator(builtIn, lt, lt) == nil { // tsvector @@ ANY('{...}')
			if c := resolveOperator(builtIn, lt, types.OIDUnknown); c != nil && !isPolymorphic(c.args[1]) {
				lt = c.args[1]
			}
		}
		at := arrayType(lt)
		if at == 0 {
			return nil, b.errorf(n.Location, pgerrcode.UndefinedObject, "could not find array type for data type %s", typeName(lt))
		}
		if r, err = b.mustCoerce(r, at, -1, implicit, location(n.Rexpr)); err != nil {
			return nil, err
		}
	}
	el := elemType(r.Type())
	if el == 0 {
		return nil, b.errorf(n.Location, pgerrcode.WrongObjectType, "op ANY/ALL (array) requires array on right side")
	}
	elem := &expr.Param{Number: 1, Typ: el} // a stand-in that nobody evaluates
	cl, cr, cmp, err := b.pairOperator(op, l, elem, n.Location)
	if err != nil {
		return nil, err
	}
	if cmp.Type() != types.OIDBool {
		return nil, b.errorf(n.Location, pgerrcode.WrongObjectType, "op ANY/ALL (array) requires operator to yield boolean")
	}
	if cr != expr.Expr(elem) {
		if r, err = b.mustCoerce(r, arrayType(cr.Type()), -1, implicit, location(n.Rexpr)); err != nil {
			return nil, err
		}
	}
	return &expr.AnyArray{L: cl, R: r, Cmp: cmp, All: all, Eq: !all && op == "=" && isPlainEq(cmp), Op: op}, nil
}
