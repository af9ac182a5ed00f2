package bind

import (
	"errors"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// Variables resolves the names of a routine's parameters and variables, as PostgreSQL's parser hooks do. Its answers
// are made of *expr.Param, which it numbers itself. A record is an *expr.Row with Names.
type Variables interface {
	// Variable returns nil if a name means no variable. The name's last part may be "*". isColumn says that the query
	// has a column of that name: nil chooses the column.
	Variable(name []string, isColumn bool) (expr.Expr, error)
	// Param resolves $number. nil: there is none.
	Param(number int) (expr.Expr, error)
}

// variables returns nil while the binder reads stored text, such as a default. A routine's names mean nothing there.
func (b *Binder) variables() Variables {
	if b.st != b.own {
		return nil
	}
	return b.opts.Variables
}

// orVariable chooses between a variable and what the query's own names have made of a reference: a column or an error.
func (b *Binder) orVariable(name []string, loc int32, column expr.Expr, missing error) (expr.Expr, error) {
	vars := b.variables()
	if vars == nil || missing != nil && !isUnknownName(missing) {
		return column, missing
	}
	e, err := vars.Variable(name, missing == nil)
	if last := len(name) - 1; e == nil && err == nil && missing != nil && last > 0 {
		if e, err = vars.Variable(name[:last], false); e != nil && e.Type().IsComposite() {
			e, err = b.variableField(e, name[last], loc)
		} else {
			e = nil
		}
	}
	switch {
	case err != nil:
		return nil, b.at(err, loc)
	case e == nil:
		return column, missing
	}
	b.noteParams(e)
	return e, nil
}

// variableField returns a field of a variable of a composite type, or all of them for "*".
func (b *Binder) variableField(e expr.Expr, name string, loc int32) (expr.Expr, error) {
	if name != "*" {
		return b.field(e, name, loc)
	}
	fields, err := b.fieldsOf(e, loc)
	row := &expr.Row{}
	for _, f := range fields {
		row.Args, row.Names = append(row.Args, f.e), append(row.Names, f.name)
	}
	return row, err
}

func isUnknownName(err error) bool {
	pe, ok := errors.AsType[*pgerror.Error](err)
	return ok && (pe.Code == pgerrcode.UndefinedColumn || pe.Code == pgerrcode.UndefinedTable || pe.Code == pgerrcode.SyntaxError)
}

// variableParam resolves $number in a routine.
func (b *Binder) variableParam(number, loc int32) (expr.Expr, error) {
	e, err := b.variables().Param(int(number))
	switch {
	case err != nil:
		return nil, b.at(err, loc)
	case e == nil:
		return nil, b.errorf(loc, pgerrcode.UndefinedParameter, "there is no parameter $%d", number)
	}
	b.noteParams(e)
	return e, nil
}

// noteParams makes the parameters within e the statement's. Those that it does not use have the type void.
func (b *Binder) noteParams(e expr.Expr) {
	expr.Walk(e, func(x expr.Expr) bool {
		if p, ok := x.(*expr.Param); ok {
			for len(b.params) < p.Number {
				b.params = append(b.params, types.OIDVoid)
			}
			b.params[p.Number-1] = p.Typ
		}
		return true
	})
}

// variableStar expands record.* in a list. missing is the error if there is no such variable.
func (b *Binder) variableStar(name []string, loc int32, missing error) ([]target, error) {
	e, err := b.orVariable(name, loc, nil, missing)
	if err != nil {
		return nil, err
	}
	row, ok := e.(*expr.Row)
	if !ok || len(row.Names) != len(row.Args) {
		return nil, b.errorf(loc, pgerrcode.WrongObjectType, "type %s is not composite", typeName(e.Type()))
	}
	out := make([]target, len(row.Args))
	for i, a := range row.Args {
		out[i] = target{name: row.Names[i], e: a, loc: loc}
	}
	return out, nil
}
