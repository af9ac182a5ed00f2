package expr

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func internalError(format string, args ...any) error {
	return pgerror.New(pgerrcode.InternalError, format, args...)
}

// Case is CASE WHEN. The binder turns a CASE with an operand into comparisons with it.
type Case struct {
	When []Expr // condition, result, condition, result ...
	Else Expr   // nil: NULL
	Typ  types.OID
	TMod int32
}

func (e *Case) Type() types.OID { return e.Typ }
func (e *Case) Mod() int32      { return e.TMod }
func (e *Case) Children() []Expr {
	out := append([]Expr(nil), e.When...)
	if e.Else != nil {
		out = append(out, e.Else)
	}
	return out
}
func (e *Case) WithChildren(ch []Expr) Expr {
	n := *e
	n.When = ch[:len(e.When)]
	if e.Else != nil {
		n.Else = ch[len(e.When)]
	}
	return &n
}
func (e *Case) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	for i := 0; i < len(e.When); i += 2 {
		ok, err := Truthy(c, e.When[i], row)
		if err != nil {
			return types.Null, err
		}
		if ok {
			return e.When[i+1].Eval(c, row)
		}
	}
	if e.Else == nil {
		return types.Null, nil
	}
	return e.Else.Eval(c, row)
}

// Coalesce returns its first argument that is not NULL.
type Coalesce struct {
	Args []Expr
	Typ  types.OID
	TMod int32
}

func (e *Coalesce) Type() types.OID  { return e.Typ }
func (e *Coalesce) Mod() int32       { return e.TMod }
func (e *Coalesce) Children() []Expr { return e.Args }
func (e *Coalesce) WithChildren(ch []Expr) Expr {
	return &Coalesce{Args: ch, Typ: e.Typ, TMod: e.TMod}
}
func (e *Coalesce) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	for _, a := range e.Args {
		v, err := a.Eval(c, row)
		if err != nil || !v.IsNull() {
			return v, err
		}
	}
	return types.Null, nil
}

// MinMax is GREATEST or LEAST: NULLs are left out, and the first of equal values is taken.
type MinMax struct {
	Args  []Expr
	Least bool
	Typ   types.OID
	TMod  int32
}

func (e *MinMax) Type() types.OID  { return e.Typ }
func (e *MinMax) Mod() int32       { return e.TMod }
func (e *MinMax) Children() []Expr { return e.Args }
func (e *MinMax) WithChildren(ch []Expr) Expr {
	return &MinMax{Args: ch, Least: e.Least, Typ: e.Typ, TMod: e.TMod}
}
func (e *MinMax) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	best := types.Null
	for _, a := range e.Args {
		v, err := a.Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		if v.IsNull() {
			continue
		}
		if best.IsNull() {
			best = v
		} else if cmp := compareTyped(e.Typ, v, best); cmp < 0 && e.Least || cmp > 0 && !e.Least {
			best = v
		}
	}
	return best, nil
}

// NullIf returns NULL if Eq holds over its operands (its row's 0 and 1), else the first.
type NullIf struct {
	L, R Expr
	Eq   Expr
}

func (e *NullIf) Type() types.OID             { return e.L.Type() }
func (e *NullIf) Mod() int32                  { return e.L.Mod() }
func (e *NullIf) Children() []Expr            { return []Expr{e.L, e.R} }
func (e *NullIf) WithChildren(ch []Expr) Expr { return &NullIf{L: ch[0], R: ch[1], Eq: e.Eq} }
func (e *NullIf) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	l, err := e.L.Eval(c, row)
	if err != nil || l.IsNull() {
		return l, err
	}
	r, err := e.R.Eval(c, row)
	if err != nil || r.IsNull() {
		return l, err
	}
	pair := [2]types.Datum{l, r}
	eq, err := Truthy(c, e.Eq, pair[:])
	if err != nil {
		return types.Null, err
	}
	if eq {
		return types.Null, nil
	}
	return l, nil
}

// Row is ROW(...).
type Row struct {
	Args []Expr
	// Names are the field names of a whole-row reference, for (x).field and JSON.
	Names []string
	// Present is NULL where an outer join found no row, so that the whole row is NULL and not
	// a row of NULLs. Nil: there always is a row.
	Present Expr
}

func (e *Row) Type() types.OID { return types.OIDRecord }
func (e *Row) Mod() int32      { return -1 }
func (e *Row) Children() []Expr {
	if e.Present == nil {
		return e.Args
	}
	return append(e.Args[:len(e.Args):len(e.Args)], e.Present)
}
func (e *Row) WithChildren(ch []Expr) Expr {
	if e.Present == nil {
		return &Row{Args: ch, Names: e.Names}
	}
	n := len(ch) - 1
	return &Row{Args: ch[:n:n], Names: e.Names, Present: ch[n]}
}
func (e *Row) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	if e.Present != nil {
		if p, err := e.Present.Eval(c, row); err != nil || p.IsNull() {
			return types.Null, err
		}
	}
	r := &types.Record{Types: make([]types.OID, len(e.Args)), Values: make([]types.Datum, len(e.Args)), Names: e.Names}
	for i, a := range e.Args {
		v, err := a.Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		r.Types[i], r.Values[i] = a.Type(), v
	}
	d := types.NewRecord(r)
	return d, r.CheckDepth()
}

// RowCompare compares rows by <, <=, > or >=. Eq[i] and Less[i] compare the operands (their
// row's 0 and 1).
type RowCompare struct {
	Op       CmpOp
	L, R     []Expr
	Eq, Less []Expr
}

func (e *RowCompare) Type() types.OID  { return types.OIDBool }
func (e *RowCompare) Mod() int32       { return -1 }
func (e *RowCompare) Children() []Expr { return append(append([]Expr(nil), e.L...), e.R...) }
func (e *RowCompare) WithChildren(ch []Expr) Expr {
	n := *e
	n.L, n.R = ch[:len(e.L)], ch[len(e.L):]
	return &n
}
func (e *RowCompare) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	for i := range e.L {
		l, err := e.L[i].Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		r, err := e.R[i].Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		if l.IsNull() || r.IsNull() {
			return types.Null, nil
		}
		pair := [2]types.Datum{l, r}
		eq, err := e.Eq[i].Eval(c, pair[:])
		if err != nil {
			return types.Null, err
		}
		if eq.IsNull() {
			return types.Null, nil
		}
		if eq.Bool() {
			continue
		}
		less, err := e.Less[i].Eval(c, pair[:])
		if err != nil || less.IsNull() {
			return types.Null, err
		}
		return types.NewBool(less.Bool() == (e.Op == LT || e.Op == LE)), nil
	}
	return types.NewBool(e.Op == LE || e.Op == GE), nil
}

// InList is x IN (...) or, with Neg, NOT IN. Cmp compares its row's 0 (x) and 1 (an item).
type InList struct {
	L    Expr
	List []Expr
	Cmp  Expr
	Neg  bool
	// Eq says that Cmp is equality within one type, so that an index can be used.
	Eq bool
}

func (e *InList) Type() types.OID  { return types.OIDBool }
func (e *InList) Mod() int32       { return -1 }
func (e *InList) Children() []Expr { return append([]Expr{e.L}, e.List...) }
func (e *InList) WithChildren(ch []Expr) Expr {
	n := *e
	n.L, n.List = ch[0], ch[1:]
	return &n
}
func (e *InList) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	l, err := e.L.Eval(c, row)
	if err != nil || l.IsNull() {
		return types.Null, err
	}
	if e.Eq && len(e.List) > longList && c.Sub != nil {
		s, err := e.set(c)
		if err != nil {
			return types.Null, err
		}
		if s != nil {
			return s.has(e.L.Type(), l, e.Neg), nil
		}
	}
	return e.scan(c, row, l)
}

// scan compares the items one by one.
func (e *InList) scan(c *Ctx, row []types.Datum, l types.Datum) (types.Datum, error) {
	null := false
	pair := [2]types.Datum{l}
	for i, x := range e.List {
		err := c.stoppedAt(i)
		if err != nil {
			return types.Null, err
		}
		if pair[1], err = x.Eval(c, row); err != nil {
			return types.Null, err
		}
		ok, err := e.Cmp.Eval(c, pair[:])
		if err != nil {
			return types.Null, err
		}
		if ok.IsNull() {
			null = true
		} else if ok.Bool() {
			return types.NewBool(!e.Neg), nil
		}
	}
	if null {
		return types.Null, nil
	}
	return types.NewBool(e.Neg), nil
}

// Field is (record).f: the N-th field, counted from 0.
type Field struct {
	Arg  Expr
	N    int
	Typ  types.OID
	Name string
}

func (e *Field) Type() types.OID  { return e.Typ }
func (e *Field) Mod() int32       { return -1 }
func (e *Field) Children() []Expr { return []Expr{e.Arg} }
func (e *Field) WithChildren(ch []Expr) Expr {
	n := *e
	n.Arg = ch[0]
	return &n
}
func (e *Field) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	v, err := e.Arg.Eval(c, row)
	if err != nil || v.IsNull() {
		return types.Null, err
	}
	r := v.Record()
	// A variable or a parameter may hold a value from before its composite type changed.
	if e.N >= len(r.Values) || r.Types[e.N] != e.Typ && !r.Values[e.N].IsNull() && e.Arg.Type().IsComposite() {
		return types.Null, pgerror.New(pgerrcode.DatatypeMismatch, "attribute %d of type %s has wrong type", e.N+1, types.TypeName(e.Arg.Type()))
	}
	return r.Values[e.N], nil
}

// SimpleCase is CASE operand WHEN value. Cmp[i] compares the operand and Values[i] (its
// row's 0 and 1).
type SimpleCase struct {
	Operand Expr
	Values  []Expr
	Cmp     []Expr
	Results []Expr
	Else    Expr // nil: NULL
	Typ     types.OID
	TMod    int32
}

func (e *SimpleCase) Type() types.OID { return e.Typ }
func (e *SimpleCase) Mod() int32      { return e.TMod }
func (e *SimpleCase) Children() []Expr {
	out := append([]Expr{e.Operand}, e.Values...)
	out = append(out, e.Results...)
	if e.Else != nil {
		out = append(out, e.Else)
	}
	return out
}
func (e *SimpleCase) WithChildren(ch []Expr) Expr {
	n, k := *e, len(e.Values)
	n.Operand, n.Values, n.Results = ch[0], ch[1:1+k], ch[1+k:1+2*k]
	if e.Else != nil {
		n.Else = ch[1+2*k]
	}
	return &n
}
func (e *SimpleCase) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	op, err := e.Operand.Eval(c, row)
	if err != nil {
		return types.Null, err
	}
	pair := [2]types.Datum{op}
	for i := range e.Values {
		if pair[1], err = e.Values[i].Eval(c, row); err != nil {
			return types.Null, err
		}
		ok, err := Truthy(c, e.Cmp[i], pair[:])
		if err != nil {
			return types.Null, err
		}
		if ok {
			return e.Results[i].Eval(c, row)
		}
	}
	if e.Else == nil {
		return types.Null, nil
	}
	return e.Else.Eval(c, row)
}

// RowID is the default of the hidden key column of a table without a primary key: a number
// that no other row of the cluster has, roughly ascending in time. Ctx.NewRowID makes it.
type RowID struct{}

func (e *RowID) Type() types.OID          { return types.OIDInt8 }
func (e *RowID) Mod() int32               { return -1 }
func (e *RowID) Children() []Expr         { return nil }
func (e *RowID) WithChildren([]Expr) Expr { return e }
func (e *RowID) Eval(c *Ctx, _ []types.Datum) (types.Datum, error) {
	if c.NewRowID == nil {
		return types.Null, internalError("no generator of row IDs")
	}
	return types.NewInt(c.NewRowID()), nil
}
