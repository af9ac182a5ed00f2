package catalog

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/wire"
)

// KindFunction is the kind of a function or procedure.
const KindFunction Kind = 9

// ClassFunction is the name space of functions and procedures. Their names include the types of the arguments.
const ClassFunction Class = 'f'

// The languages of functions, as pg_language names them.
const (
	LanguageSQL     = "sql"
	LanguagePLpgSQL = "plpgsql"
)

// ArgMode is an element of pg_proc.proargmodes.
type ArgMode byte

// The values of ArgMode.
const (
	ArgIn       ArgMode = 'i'
	ArgOut      ArgMode = 'o'
	ArgInOut    ArgMode = 'b'
	ArgVariadic ArgMode = 'v'
	ArgTable    ArgMode = 't' // a column of RETURNS TABLE
)

// In reports whether the caller passes a value.
func (m ArgMode) In() bool { return m != ArgOut && m != ArgTable }

// Out reports whether the argument is part of the result.
func (m ArgMode) Out() bool { return m != ArgIn && m != ArgVariadic }

// Argument is a parameter of a function.
type Argument struct {
	Name    string // may be empty
	Mode    ArgMode
	Type    types.OID
	Default string // a stored expression; empty: none
}

// Element returns the type of the arguments that a VARIADIC parameter collects.
func (a Argument) Element() types.OID {
	switch a.Type {
	case types.OIDAnyArray:
		return types.OIDAnyElement
	case types.OIDAnyCompatibleArray:
		return types.OIDAnyCompatible
	}
	t, _ := types.Lookup(a.Type)
	return t.Elem
}

// Function is a function or procedure.
type Function struct {
	Header
	Procedure bool
	Language  string
	Args      []Argument
	Result    types.OID
	Set       bool // RETURNS SETOF or TABLE
	// Volatility and Parallel are pg_proc's letters.
	Volatility, Parallel               byte
	Strict, SecurityDefiner, Leakproof bool
	// Cost and Rows are shown in pg_proc, and have no effect.
	Cost, Rows string
	Settings   []string // SET clauses: name=value
	Body       string
	// Atomic says that Body is RETURN ... or BEGIN ATOMIC ... END. Its names were resolved when it was defined.
	Atomic bool
	// Needs are the objects that such a body uses.
	Needs []ID
}

// Kind implements Descriptor.
func (*Function) Kind() Kind { return KindFunction }

// Copy implements Descriptor.
func (f *Function) Copy() Descriptor {
	c := *f
	c.Header = f.copy()
	c.Args, c.Settings, c.Needs = slices.Clone(f.Args), slices.Clone(f.Settings), slices.Clone(f.Needs)
	return &c
}

// Inputs returns the arguments that callers pass.
func (f *Function) Inputs() []Argument {
	return slices.DeleteFunc(slices.Clone(f.Args), func(a Argument) bool { return !a.Mode.In() })
}

// Outputs returns the arguments that make up the result.
func (f *Function) Outputs() []Argument {
	return slices.DeleteFunc(slices.Clone(f.Args), func(a Argument) bool { return !a.Mode.Out() })
}

// InputTypes returns the types that tell overloads apart.
func (f *Function) InputTypes() []types.OID {
	out := make([]types.OID, 0, len(f.Args))
	for _, a := range f.Args {
		if a.Mode.In() {
			out = append(out, a.Type)
		}
	}
	return out
}

// Word is "function" or "procedure".
func (f *Function) Word() string {
	if f.Procedure {
		return "procedure"
	}
	return "function"
}

// Signature prints the name and the input types, as regprocedure does for a function in the search path.
func (f *Function) Signature() string {
	var l []string
	for _, t := range f.InputTypes() {
		l = append(l, types.TypeName(t))
	}
	return QuoteIdent(f.Name) + "(" + strings.Join(l, ",") + ")"
}

// nameEnd follows a function's name in the name space. No identifier contains it, so all overloads of a name make
// one span.
const nameEnd = "\x00"

// FunctionName returns the name under which an overload is found.
func FunctionName(database, schema ID, name string, inputs []types.OID) Name {
	b := []byte(name + nameEnd)
	for _, t := range inputs {
		b = binary.BigEndian.AppendUint32(b, uint32(t))
	}
	return Name{Class: ClassFunction, Database: database, Schema: schema, Name: string(b)}
}

// identifier returns the name without the types that follow that of a function.
func (n Name) identifier() string {
	name, _, _ := strings.Cut(n.Name, nameEnd)
	return name
}

func (f *Function) fields(c *wire.Codec) {
	wire.Bool(c, 2, &f.Procedure)
	wire.String(c, 3, &f.Language)
	wire.List(c, 4, &f.Args, wire.NoLimit, (*Argument).fields)
	wire.Int(c, 5, &f.Result)
	wire.Bool(c, 6, &f.Set)
	wire.Int(c, 7, &f.Volatility)
	wire.Int(c, 8, &f.Parallel)
	wire.Bool(c, 9, &f.Strict)
	wire.Bool(c, 10, &f.SecurityDefiner)
	wire.Bool(c, 11, &f.Leakproof)
	wire.String(c, 12, &f.Cost)
	wire.String(c, 13, &f.Rows)
	wire.Repeated(c, 14, &f.Settings, wire.NoLimit, wire.String)
	wire.String(c, 15, &f.Body)
	wire.Bool(c, 16, &f.Atomic)
	wire.Packed(c, 17, &f.Needs)
}

func (a *Argument) fields(c *wire.Codec) {
	wire.String(c, 1, &a.Name)
	wire.Int(c, 2, &a.Mode)
	wire.Int(c, 3, &a.Type)
	wire.String(c, 4, &a.Default)
}
