package opclass

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// Class is an operator class of inverted indexes.
type Class struct {
	Name, Method string
	Default      bool
	// Takes reports whether the class can index a type.
	Takes func(types.OID) bool
	// Operators are those that the class serves, with the indexed value as their left operand.
	Operators []Operator
	// tokens takes a value apart that is not NULL. A token may come several times.
	tokens func(t types.OID, v types.Datum) ([]string, error)
}

// Operator is an operator that an inverted index serves. It is strict.
type Operator struct {
	Name string
	// Commutator is the operator that says the same with the operands exchanged; empty for none.
	Commutator string
	// Right is the type of the right operand; 0: that of the left one.
	Right types.OID
	query queryFunc
}

// queryFunc finds at least the rows for which an operator is true, given a right operand of type t that is not NULL.
type queryFunc func(ctx *builtins.EvalContext, t types.OID, v types.Datum) (Query, error)

// inverted is the table of the classes.
var inverted = append([]*Class{
	{Name: "array_ops", Method: catalog.MethodGIN, Default: true, Takes: isArray, tokens: arrayTokens, Operators: arrayOperators},
	{Name: "jsonb_ops", Method: catalog.MethodGIN, Default: true, Takes: is(types.OIDJSONB), tokens: jsonTokens, Operators: jsonOperators},
	{Name: "jsonb_path_ops", Method: catalog.MethodGIN, Takes: is(types.OIDJSONB), tokens: jsonPathTokens, Operators: jsonPathOperators},
	{Name: "tsvector_ops", Method: catalog.MethodGIN, Default: true, Takes: is(types.OIDTSVector), tokens: lexemeTokens, Operators: lexemeOperators},
	{Name: "tsvector_ops", Method: catalog.MethodGiST, Default: true, Takes: is(types.OIDTSVector), tokens: lexemeTokens, Operators: lexemeOperators},
	{Name: "gin_trgm_ops", Method: catalog.MethodGIN, Takes: isText, tokens: trigramTokens, Operators: trigramOperators},
	{Name: "gist_trgm_ops", Method: catalog.MethodGiST, Takes: isText, tokens: trigramTokens, Operators: trigramOperators},
}, scalarClasses()...)

func is(l ...types.OID) func(types.OID) bool {
	return func(t types.OID) bool { return slices.Contains(l, t) }
}

// Find returns a class of inverted indexes, or nil.
func Find(method, name string) *Class {
	for _, c := range inverted {
		if c.Method == method && c.Name == name {
			return c
		}
	}
	return nil
}

// maxToken is the length at which tokens are cut. Values that begin alike then share one.
const maxToken = 256

func clip(token string) string { return token[:min(len(token), maxToken)] }

// Tokens returns the tokens of a value of type t, sorted and each once. NULL has none.
func (c *Class) Tokens(t types.OID, v types.Datum) ([]string, error) {
	if v.IsNull() {
		return nil, nil
	}
	l, err := c.tokens(t, v)
	for i := range l {
		l[i] = clip(l[i])
	}
	slices.Sort(l)
	return slices.Compact(l), err
}

// Query returns the query for the operator's right operand, which has type t.
func (o *Operator) Query(ctx *builtins.EvalContext, t types.OID, v types.Datum) (Query, error) {
	if v.IsNull() {
		return Or(), nil
	}
	if err := Fits(ctx, t, v); err != nil {
		return Query{}, err
	}
	return o.query(ctx, t, v)
}

// Fits fails if the statement lacks the memory that it takes for a moment to take a value apart.
func Fits(ctx *builtins.EvalContext, t types.OID, v types.Datum) error {
	size := 8 * int64(v.Size())
	if v.Kind() == types.KindJSON {
		size += types.ReadBytes(t, false, v.Str())
	}
	defer ctx.Release(ctx.Held())
	return ctx.Grow(size)
}

// QueryKind says which rows a Query finds.
type QueryKind uint8

// The values of QueryKind.
const (
	// Everything finds all rows. The index can't answer that, since rows without tokens have no entries.
	Everything QueryKind = iota
	// HasToken finds the rows with the token.
	HasToken
	// HasPrefix finds the rows with a token that begins with Token.
	HasPrefix
	// AllOf finds the rows that all arguments find.
	AllOf
	// SomeOf finds the rows that at least Least arguments find.
	SomeOf
)

// Query is a condition on a row's tokens. Everything is never an argument.
type Query struct {
	Kind QueryKind
	// Key is which of the index's keys has the token: see On.
	Key   int
	Token string
	Args  []Query
	Least int
}

const (
	// maxAllOf is how many lists of rows are intersected. Further ones rarely pay for their reads.
	maxAllOf = 8
	// MaxTokens bounds the tokens of a query. A larger one reads the table instead.
	MaxTokens = 1000
)

func has(token string) Query { return Query{Kind: HasToken, Token: clip(token)} }

func each(tokens []string) []Query {
	out := make([]Query, len(tokens))
	for i, t := range tokens {
		out[i] = has(t)
	}
	return out
}

// And finds at least the rows that all queries find. Those that find few should come first.
func And(l ...Query) Query {
	q := Query{Kind: AllOf}
	for _, a := range l {
		if a.Kind != Everything && len(q.Args) < maxAllOf {
			q.Args = append(q.Args, a)
		}
	}
	if len(q.Args) == 0 {
		return Query{Kind: Everything}
	}
	return q
}

// Or finds the rows that one of the queries finds.
func Or(l ...Query) Query {
	if slices.ContainsFunc(l, func(a Query) bool { return a.Kind == Everything }) {
		return Query{Kind: Everything}
	}
	return Query{Kind: SomeOf, Args: l, Least: 1}
}

// atLeast finds the rows that have n of the tokens, which all differ.
func atLeast(n int, tokens []string) Query {
	if n <= 0 {
		return Query{Kind: Everything}
	}
	return Query{Kind: SomeOf, Args: each(tokens), Least: n}
}

// hasAll finds at least the rows that have all the tokens.
func hasAll(tokens []string) Query { return And(each(tokens[:min(len(tokens), maxAllOf)])...) }

// On returns the query for the index's key with that number.
func (q Query) On(key int) Query {
	q.Key, q.Args = key, slices.Clone(q.Args)
	for i := range q.Args {
		q.Args[i] = q.Args[i].On(key)
	}
	return q
}

// Size returns how many tokens the query has.
func (q Query) Size() int {
	n := 0
	if q.Kind == HasToken || q.Kind == HasPrefix {
		n = 1
	}
	for _, a := range q.Args {
		n += a.Size()
	}
	return n
}
