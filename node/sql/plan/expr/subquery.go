package expr

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// SubqueryKind says what a subquery's rows mean.
type SubqueryKind uint8

// The values of SubqueryKind.
const (
	ScalarSubquery SubqueryKind = iota
	ExistsSubquery
	AnySubquery
	AllSubquery
	ArraySubquery
)

// Subquery is a subquery in an expression.
type Subquery struct {
	Kind SubqueryKind
	// Plan is a logical.Node until package opt replaces it by a physical one.
	Plan any
	// Source is the parse tree, by which the binder knows a subquery that a SELECT repeats. It may be nil.
	Source any
	// Number counts the statement's subqueries (EXPLAIN: SubPlan 1).
	Number int
	// Test holds the left operands of ANY and ALL; Cmp compares them with the subquery's
	// columns, in one row: test values first, then columns.
	Test []Expr
	Cmp  Expr
	// Hash: Cmp is plain equality of each pair, so that a set will do.
	Hash bool
	// Correlated subqueries run again for each outer row. Pass says which values of the
	// outer row go where in Ctx.Outer.
	Correlated bool
	Pass       []Pass
	// Set, if a correlated EXISTS has one, yields the rows for all outer rows at once: there is one where
	// Set's Keys, over its rows, equal its Test, over the outer row.
	Set  *Subquery
	Keys []Expr
	// Of is the subquery that this one is a copy of, with another Test. The two run once together.
	Of   *Subquery
	Elem types.OID // of an ArraySubquery
	Typ  types.OID
	TMod int32
}

// Pass copies column From of a row to Ctx.Outer[To].
type Pass struct{ From, To int }

func (e *Subquery) Type() types.OID  { return e.Typ }
func (e *Subquery) Mod() int32       { return e.TMod }
func (e *Subquery) Children() []Expr { return e.Test }
func (e *Subquery) WithChildren(ch []Expr) Expr {
	n := *e
	n.Test = ch
	return &n
}

// Eval runs the subquery, or finds what it gave before when it depends on no outer row.
func (e *Subquery) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	if e.Kind == AnySubquery || e.Kind == AllSubquery {
		return e.quantified(c, row)
	}
	if e.Set != nil {
		return e.exists(c, row)
	}
	if e.Correlated {
		return e.value(c, row)
	}
	v, err := c.Sub.Cached(e, func() (any, error) { return e.value(c, row) })
	if err != nil {
		return types.Null, err
	}
	return v.(types.Datum), nil
}

func (e *Subquery) value(c *Ctx, row []types.Datum) (types.Datum, error) {
	switch e.Kind {
	case ExistsSubquery:
		found := false
		err := c.Sub.RunSubquery(c, e, row, func([]types.Datum) (bool, error) { found = true; return false, nil })
		return types.NewBool(found), err
	case ArraySubquery:
		arr := &types.Array{Elem: e.Elem}
		err := c.Sub.RunSubquery(c, e, row, func(r []types.Datum) (bool, error) {
			arr.Values = append(arr.Values, r[0])
			return true, c.Eval.Grow(int64(2*datumBytes + r[0].Size()))
		})
		if len(arr.Values) > 0 {
			arr.Dims = []types.ArrayDim{{Len: int32(len(arr.Values)), Lower: 1}}
		}
		return types.NewArray(arr), err
	}
	out, n := types.Null, 0
	err := c.Sub.RunSubquery(c, e, row, func(r []types.Datum) (bool, error) {
		if n++; n > 1 {
			return false, pgerror.New(pgerrcode.CardinalityViolation, "more than one row returned by a subquery used as an expression")
		}
		out = r[0]
		return true, c.Eval.Grow(int64(out.Size()))
	})
	return out, err
}

// datumBytes is the size of a Datum, which slices that grow may have twice.
const datumBytes = 24

// RowSet keeps rows and keys of a subquery, on disk if there are too many.
type RowSet interface {
	AddRow(row []types.Datum) error
	// EachRow calls f for every row until it returns false.
	EachRow(f func(row []types.Datum) (bool, error)) error
	// AddKey reports whether the key may be new.
	AddKey(key []byte) (fresh bool, err error)
	HasKey(key []byte) (bool, error)
	// AddValue lists a value, until there are more than most or they take too much memory.
	AddValue(v types.Datum, most int)
	// Values returns the list; false if it was given up.
	Values() ([]types.Datum, bool)
}

// kept is what ANY and ALL keep of a subquery that runs once.
type kept struct {
	set    RowSet
	hashed bool // it has the keys of all rows without NULLs, and rows only for tests of several columns
	any    bool
	null   bool // there is a row with a NULL
	listed bool // the set has tried to list the values
}

// find looks a row without NULLs up. It is sure unless there is a row with a NULL that may equal it.
func (k *kept) find(test []types.Datum) (found, sure bool, err error) {
	var buf [64]byte
	found, err = k.set.HasKey(AppendHashKeys(buf[:0], test))
	return found, found || !k.null, err
}

func (e *Subquery) quantified(c *Ctx, row []types.Datum) (types.Datum, error) {
	n := len(e.Test)
	pair := make([]types.Datum, n, 2*n)
	testNull := false
	for i, t := range e.Test {
		v, err := t.Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		pair[i] = v
		testNull = testNull || v.IsNull()
	}
	all := e.Kind == AllSubquery
	null, decided := false, false
	try := func(r []types.Datum) (bool, error) {
		ok, err := e.Cmp.Eval(c, append(pair[:n], r[:n]...))
		if err != nil {
			return false, err
		}
		if ok.IsNull() {
			null = true
		} else if ok.Bool() != all {
			decided = true
			return false, nil
		}
		return true, nil
	}
	if e.Correlated {
		if err := c.Sub.RunSubquery(c, e, row, try); err != nil {
			return types.Null, err
		}
	} else {
		k, err := e.kept(c, row, 0)
		if err != nil {
			return types.Null, err
		}
		if k.hashed && !testNull {
			if found, sure, err := k.find(pair[:n]); sure || err != nil {
				return types.NewBool(found), err
			}
		}
		if k.hashed && n == 1 { // one of the two is NULL, if there are two
			if k.any {
				return types.Null, nil
			}
			return types.NewBool(false), nil
		}
		if err := k.set.EachRow(try); err != nil {
			return types.Null, err
		}
	}
	switch {
	case decided:
		return types.NewBool(!all), nil
	case null:
		return types.Null, nil
	}
	return types.NewBool(all), nil
}

// kept returns what there is of a subquery that runs once. When it runs, up to most values are listed.
func (e *Subquery) kept(c *Ctx, row []types.Datum, most int) (*kept, error) {
	of := e
	if e.Of != nil {
		of = e.Of
	}
	v, err := c.Sub.Cached(of, func() (any, error) { return e.collect(c, row, most) })
	if err != nil {
		return nil, err
	}
	return v.(*kept), nil
}

// List returns the values, without NULLs, that a subquery for x IN (SELECT y ...) yields. few is false if there are
// more than most, or large ones: then there is only the set that Eval looks into.
func (e *Subquery) List(c *Ctx, most int) (vals []types.Datum, few bool, err error) {
	k, err := e.kept(c, nil, most)
	if err != nil || !k.listed {
		return nil, false, err
	}
	vals, few = k.set.Values()
	return vals, few, nil
}

// collect keeps a subquery's rows, or their keys if equality is all that is asked.
func (e *Subquery) collect(c *Ctx, row []types.Datum, most int) (any, error) {
	k := &kept{set: c.Sub.NewRowSet(e), hashed: e.Hash && e.Kind == AnySubquery}
	k.listed = k.hashed && most > 0
	n := len(e.Test)
	var buf []byte
	err := c.Sub.RunSubquery(c, e, row, func(r []types.Datum) (bool, error) {
		r = r[:n]
		k.any = true
		if k.hashed {
			null := slices.ContainsFunc(r, types.Datum.IsNull)
			k.null = k.null || null
			if !null {
				buf = AppendHashKeys(buf[:0], r)
				if fresh, err := k.set.AddKey(buf); err != nil || !fresh {
					return err == nil, err
				}
				if k.listed {
					k.set.AddValue(r[0], most)
				}
			}
			if n == 1 {
				return true, nil
			}
		}
		return true, k.set.AddRow(r)
	})
	return k, err
}
