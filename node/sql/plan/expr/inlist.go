package expr

import "github.com/atolldb/atoll/node/sql/types"

// longList is from how many items on a list is hashed, once in an execution.
const longList = 16

// stoppedAt fails at some items of a list if the statement was canceled. An array may have a hundred million.
func (c *Ctx) stoppedAt(i int) error {
	if i%longList == longList-1 && c.Eval != nil && c.Eval.Stop() {
		return c.Eval.Refusal()
	}
	return nil
}

// valueSet is the items of a list.
type valueSet struct {
	keys map[string]struct{}
	null bool
}

// fixed reports whether an expression has one value during an execution.
func fixed(e Expr) bool {
	switch v := e.(type) {
	case *Const, *Param:
		return true
	case *Relabel:
		return fixed(v.Arg)
	case *Subquery:
		return !v.Correlated && (v.Kind == ScalarSubquery || v.Kind == ArraySubquery)
	case *Call:
		for _, a := range v.Args {
			if !fixed(a) {
				return false
			}
		}
		return v.Vol != Volatile
	}
	return false
}

// set returns the list as a set; nil if its items depend on the row.
func (e *InList) set(c *Ctx) (*valueSet, error) {
	v, err := c.Sub.Cached(e, func() (any, error) {
		vals := make([]types.Datum, len(e.List))
		for i, x := range e.List {
			if !fixed(x) {
				return (*valueSet)(nil), nil
			}
			var err error
			if vals[i], err = x.Eval(c, nil); err != nil {
				return nil, err
			}
		}
		return makeSet(c, e.L.Type(), vals)
	})
	if err != nil {
		return nil, err
	}
	return v.(*valueSet), nil
}

// valueSet returns an array's elements as a set, which is made once in an execution.
func (c *Ctx) valueSet(e *AnyArray, typ types.OID, vals []types.Datum) (*valueSet, error) {
	v, err := c.Sub.Cached(e, func() (any, error) { return makeSet(c, typ, vals) })
	if err != nil {
		return nil, err
	}
	return v.(*valueSet), nil
}

func makeSet(c *Ctx, typ types.OID, vals []types.Datum) (*valueSet, error) {
	s := &valueSet{keys: map[string]struct{}{}}
	var key []byte
	for i, v := range vals {
		if err := c.stoppedAt(i); err != nil {
			return nil, err
		}
		if v.IsNull() {
			s.null = true
			continue
		}
		key = AppendHashKey(key[:0], HashNormal(typ, v))
		if err := c.Eval.Grow(int64(len(key)) + 48); err != nil {
			return nil, err
		}
		s.keys[string(key)] = struct{}{}
	}
	return s, nil
}

// has is IN, or NOT IN, for a value that is not NULL.
func (s *valueSet) has(typ types.OID, v types.Datum, neg bool) types.Datum {
	var buf [64]byte
	if _, ok := s.keys[string(AppendHashKey(buf[:0], HashNormal(typ, v)))]; ok {
		return types.NewBool(!neg)
	}
	if s.null {
		return types.Null
	}
	return types.NewBool(neg)
}
