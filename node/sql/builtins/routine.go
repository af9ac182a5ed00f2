package builtins

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Routines runs the functions and procedures that users have defined.
type Routines interface {
	// CallRoutine gives emit the result, or each row of a set. A row of several columns is a record.
	CallRoutine(c *EvalContext, call *RoutineCall, args []types.Datum, emit func(types.Datum) error) error
	// TriggerDepth is how many triggers run within each other.
	TriggerDepth() int
}

// RoutineCall is a call of such a routine in a plan. Its polymorphic types are resolved, and domains are their base types.
type RoutineCall struct {
	OID types.OID
	// Args are the types of all parameters, those of the result included.
	Args   []types.OID
	Result types.OID
	// Fields are the columns of a result that is a row, if they are known.
	Fields []Field
}

// Field is a column of a routine's result.
type Field struct {
	Name string
	Type types.OID
	Mod  int32
	// Domain is the domain that was declared; 0: none. Type is its base type then.
	Domain types.OID
}

// Each runs the routine. The statement gives its turn back meanwhile, because the routine's statements take their own.
func (r *RoutineCall) Each(c *EvalContext, args []types.Datum, emit func(types.Datum) error) error {
	if c.Routines == nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "user-defined functions are not supported here")
	}
	defer c.waits()()
	return c.Routines.CallRoutine(c, r, args, emit)
}

// Value runs a routine that returns no set.
func (r *RoutineCall) Value(c *EvalContext, args []types.Datum) (out types.Datum, err error) {
	err = r.Each(c, args, func(v types.Datum) error {
		out = v
		return nil
	})
	if size := int64(out.Size()); err == nil && size >= smallArgs && !c.Charge(size) {
		return types.Null, c.Refusal()
	}
	return out, err
}

func triggerDepth(c *EvalContext, _ []types.Datum) (types.Datum, error) {
	if c.Routines == nil {
		return types.NewInt(0), nil
	}
	return types.NewInt(int64(c.Routines.TriggerDepth())), nil
}

// routineTextFuncs print the definitions of functions. Those of built-in ones come from their table.
func routineTextFuncs(r *registry) {
	for key, text := range map[string]struct {
		kind    Definition
		builtIn func(*Proc) (string, bool)
	}{
		"pg_get_function_arguments":          {FunctionArguments, func(p *Proc) (string, bool) { return p.arguments(true), true }},
		"pg_get_function_identity_arguments": {FunctionIdentity, func(p *Proc) (string, bool) { return p.arguments(false), true }},
		"pg_get_function_result":             {FunctionResult, func(p *Proc) (string, bool) { return p.resultText(), p.Kind != 'p' }},
		"pg_get_function_sqlbody":            {FunctionBody, func(*Proc) (string, bool) { return "", false }},
		"pg_get_functiondef":                 {FunctionDef, nil},
	} {
		r.fn(func(ctx *EvalContext, a []types.Datum) (_ types.Datum, err error) {
			s, ok := "", false
			switch p, builtIn := ProcByOID(oidOf(a[0])); {
			case builtIn && text.builtIn == nil:
				err = pgerror.New(pgerrcode.FeatureNotSupported, "the definition of built-in function %s is not available", p.Name)
			case builtIn:
				s, ok = text.builtIn(p)
			case ctx.Catalog != nil:
				s, ok, err = ctx.Catalog.Definition(text.kind, oidOf(a[0]), 0, false)
			}
			if err != nil || !ok {
				return types.Null, err
			}
			return str(s)
		}, key)
	}
}
