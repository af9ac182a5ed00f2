package plpgsql

import (
	"context"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// Host is the session that a routine runs in.
type Host struct {
	SQL     SQL
	Catalog Catalog
	Client  Client
	// Memory is the budget for variables and for rows that wait.
	Memory builtins.Memory
	// Calls is the same for all routines of the session.
	Calls *Stack
}

// SQL runs statements in the session's transaction.
type SQL interface {
	// Prepare plans a statement. Its names and parameters may mean vars.
	Prepare(ctx context.Context, st *parser.Statement, vars Variables) (Statement, error)
	// Convert casts a value as an assignment does, or through its text if there is no such cast.
	Convert(ctx context.Context, d types.Datum, from, to *Type) (types.Datum, error)
	// Try runs f in a subtransaction. If f fails with an error that a routine may handle, Try undoes what f did and
	// returns that error as caught. Conflicts that the server retries and cancellation are never caught.
	Try(ctx context.Context, f func() error) (caught *pgerror.Error, err error)
	// EndTransaction commits or rolls back, and begins the next transaction.
	EndTransaction(ctx context.Context, commit, chain bool) error
}

// Variables tells the binder what the names and parameters in a statement mean, and has their values.
type Variables interface {
	bind.Variables
	// Values returns the values of the parameters that the binder was given.
	Values() ([]types.Datum, error)
}

// Statement is a planned statement, or a command.
type Statement interface {
	// Info describes the statement. For a command it is complete only after Run.
	Info() *Info
	// Stale reports whether the statement must be planned again.
	Stale(ctx context.Context) (bool, error)
	// Run calls each for at most limit rows (0: all), and returns how many were returned or written. each may run
	// other statements, and must not keep the row. It may be nil.
	Run(ctx context.Context, vars Variables, limit int64, each func(row []types.Datum) error) (int64, error)
	// Open makes a cursor of the statement. It returns the cursor's name, a new one if name is empty.
	Open(ctx context.Context, vars Variables, name string, scroll Scroll) (string, error)
}

// Info describes a Statement.
type Info struct {
	// Row has the result's columns as its fields. It is nil for a statement that returns no rows.
	Row *Type
	// Simple: the statement is one expression, and reads no table.
	Simple bool
	// Pure is that expression if its value depends on nothing but its parameters. It needs no session, and its plan is
	// never stale.
	Pure expr.Expr
	// Writes: the statement must run to its end.
	Writes bool
	// Outputs are the arguments of CALL that take the columns of Row.
	Outputs []*ast.Node
}

// Scroll says whether a cursor can read backward.
type Scroll uint8

// The values of Scroll.
const (
	MayScroll Scroll = iota
	MustScroll
	NoScroll
)

// Catalog looks up types.
type Catalog interface {
	// Type resolves a type's name or OID. The types of its fields have no Fields.
	Type(ctx context.Context, name *ast.TypeName) (Type, error)
	// RowType returns the type of a relation's rows.
	RowType(ctx context.Context, name []string) (Type, error)
}

// Client is the side of the session that faces its user.
type Client interface {
	// Notice sends a message whose severity is below ERROR.
	Notice(n *pgerror.Error)
	// Setting returns a setting as SHOW prints it.
	Setting(name string) string
	// Text prints a value that is not NULL.
	Text(ctx context.Context, d types.Datum, t types.OID) (string, error)
}

// Type is the type of a variable, a parameter or a result.
type Type struct {
	OID types.OID
	Mod int32 // -1: none
	// Fields is set for a row type whose columns are known.
	Fields []Field
	// Domain is the domain that was declared, or 0. OID and Mod are its base type then.
	Domain types.OID
}

// Field is a column of a row type.
type Field struct {
	Name string
	Type Type
}

// field returns the position of a field, or -1.
func (t *Type) field(name string) int {
	for i := range t.Fields {
		if t.Fields[i].Name == name {
			return i
		}
	}
	return -1
}
