package expr

import (
	"strconv"
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
)

// Keyword is a value that has a name of its own in SQL, such as CURRENT_USER. Only definitions have it.
type Keyword struct {
	Text string
	Typ  types.OID
}

func (e *Keyword) Type() types.OID          { return e.Typ }
func (e *Keyword) Mod() int32               { return -1 }
func (e *Keyword) Children() []Expr         { return nil }
func (e *Keyword) WithChildren([]Expr) Expr { return e }
func (e *Keyword) Eval(*Ctx, []types.Datum) (types.Datum, error) {
	return types.Null, internalError("%s of a definition was evaluated", e.Text)
}

// Definition prints an expression as PostgreSQL's ruleutils.c does for the catalogs: with all parentheses,
// types for constants, and the casts that the user wrote. Those that the types ask for show within operators
// and calls. false: it has no text for a part of e.
func Definition(e Expr, env *types.Env, column func(ColID) string, quote func(string) string) (string, bool) {
	d := &definition{env: env, column: column, quote: quote}
	text := d.expr(e, false)
	return text, !d.failed
}

type definition struct {
	env    *types.Env
	column func(ColID) string
	quote  func(string) string
	indent int
	failed bool
}

// expr prints e. casts says that implicit casts show as well.
func (d *definition) expr(e Expr, casts bool) string {
	switch v := e.(type) {
	case *Const:
		return d.constant(v, true)
	case *Keyword:
		return v.Text
	case *Col:
		return d.column(v.ID)
	case *Relabel:
		if !v.Explicit && !casts {
			return d.expr(v.Arg, false)
		}
		return d.cast(v.Arg, v.Typ, v.TMod)
	case *Call:
		return d.call(v, casts)
	case *Compare:
		return "(" + d.expr(v.L, true) + " " + v.Op.String() + " " + d.expr(v.R, true) + ")"
	case *And:
		return "(" + d.list(v.Args, " AND ", false) + ")"
	case *Or:
		return "(" + d.list(v.Args, " OR ", false) + ")"
	case *Not:
		return "(NOT " + d.expr(v.Arg, false) + ")"
	case *IsNull:
		if v.Neg {
			return "(" + d.expr(v.Arg, true) + " IS NOT NULL)"
		}
		return "(" + d.expr(v.Arg, true) + " IS NULL)"
	case *BoolTest:
		return d.boolTest(v)
	case *Subscript:
		return d.subscript(v)
	case *DistinctFrom:
		text := "(" + d.expr(v.L, true) + " IS DISTINCT FROM " + d.expr(v.R, true) + ")"
		if v.Neg {
			return "(NOT " + text + ")"
		}
		return text
	case *Coalesce:
		return "COALESCE(" + d.list(v.Args, ", ", true) + ")"
	case *MinMax:
		if v.Least {
			return "LEAST(" + d.list(v.Args, ", ", true) + ")"
		}
		return "GREATEST(" + d.list(v.Args, ", ", true) + ")"
	case *NullIf:
		return "NULLIF(" + d.expr(v.L, true) + ", " + d.expr(v.R, true) + ")"
	case *InList:
		return d.inList(v)
	case *AnyArray:
		quantifier := " ANY ("
		if v.All {
			quantifier = " ALL ("
		}
		return "(" + d.expr(v.L, true) + " " + v.Op + quantifier + d.expr(v.R, true) + "))"
	case *Array:
		if len(v.Elems) == 0 {
			return "ARRAY[]::" + types.FormatType(v.Typ, -1)
		}
		return "ARRAY[" + d.list(v.Elems, ", ", true) + "]"
	case *Case:
		return d.cases("CASE", v)
	case *SimpleCase:
		c := &Case{Else: v.Else, Typ: v.Typ}
		for i := range v.Values {
			c.When = append(c.When, v.Values[i], v.Results[i])
		}
		return d.cases("CASE "+d.expr(v.Operand, false), c)
	case *Field:
		if _, column := v.Arg.(*Col); column {
			return "(" + d.expr(v.Arg, true) + ")." + d.quote(v.Name)
		}
	}
	d.failed = true
	return ""
}

func (d *definition) boolTest(v *BoolTest) string {
	is, want := " IS ", "FALSE"
	if v.Neg {
		is = " IS NOT "
	}
	if v.Want.IsNull() {
		want = "UNKNOWN"
	} else if v.Want.Bool() {
		want = "TRUE"
	}
	return "(" + d.expr(v.Arg, false) + is + want + ")"
}

func (d *definition) subscript(v *Subscript) string {
	text := d.expr(v.Arg, true)
	if _, column := v.Arg.(*Col); !column {
		text = "(" + text + ")"
	}
	d.failed = d.failed || v.Slice
	for i := 0; i < len(v.Upper) && !v.Slice; i++ {
		text += "[" + d.expr(v.Upper[i], false) + "]"
	}
	return text
}

func (d *definition) list(l []Expr, separator string, casts bool) string {
	out := make([]string, len(l))
	for i, e := range l {
		out[i] = d.expr(e, casts)
	}
	return strings.Join(out, separator)
}

func quoteString(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// constant prints a constant. typed is false under a cast, which says the type.
func (d *definition) constant(c *Const, typed bool) string {
	t := "::" + types.FormatType(c.Typ, c.TMod)
	if !typed {
		t = ""
	}
	if c.Val.IsNull() {
		return "NULL" + t
	}
	text := types.Text(c.Typ, c.Val, d.env)
	switch c.Typ {
	case types.OIDInt4:
		if text[0] != '-' {
			return text
		}
	case types.OIDNumeric:
		if text[0] >= '0' && text[0] <= '9' && (strings.ContainsAny(text, ".eE") && c.TMod < 0 || !typed) {
			return text
		}
	case types.OIDBool:
		if c.Val.Bool() {
			return "true"
		}
		return "false"
	case types.OIDRegClass:
		text = types.Text(types.OIDOID, c.Val, d.env) // a new name changes nothing
	case types.OIDUnknown:
		t = ""
	}
	return quoteString(text) + t
}

func (d *definition) cast(arg Expr, to types.OID, mod int32) string {
	t := "::" + types.FormatType(to, mod)
	if c, ok := arg.(*Const); ok && c.Typ == to && c.TMod < 0 {
		return d.constant(c, false) + t
	}
	return "(" + d.expr(arg, false) + ")" + t
}

func (d *definition) call(v *Call, casts bool) string {
	switch {
	case v.Op && len(v.Args) == 2:
		return "(" + d.expr(v.Args[0], true) + " " + v.Name + " " + d.expr(v.Args[1], true) + ")"
	case v.Op:
		return "(" + v.Name + " " + d.expr(v.Args[0], true) + ")"
	case v.Cast == ImplicitCast && !casts:
		return d.expr(v.Args[0], false)
	case v.OID.Element().IsDomain():
		return d.cast(v.Args[0], v.OID, -1)
	case v.Cast != NotCast:
		return d.cast(withoutCast(v), v.Typ, v.TMod)
	case v.Syntax:
		return d.syntax(v)
	case v.Routine != nil: // it may be outside the search path
		return types.PinPrefix + strconv.Itoa(int(v.OID)) + "." + d.quote(v.Name) + "(" + d.list(v.Args, ", ", true) + ")"
	}
	return d.quote(v.Name) + "(" + d.list(v.Args, ", ", true) + ")"
}

// withoutCast returns what a cast is applied to. A cast to a type with a length is two: one to the type, one
// to the length.
func withoutCast(v *Call) Expr {
	if v.TMod < 0 || v.Args[0].Type() != v.Typ {
		return v.Args[0]
	}
	switch in := v.Args[0].(type) {
	case *Call:
		if in.Cast != NotCast && in.TMod < 0 {
			return in.Args[0]
		}
	case *Relabel:
		return in.Arg
	}
	return v.Args[0]
}

// syntax prints the functions that SQL gives a form of their own.
func (d *definition) syntax(v *Call) string {
	args := make([]string, len(v.Args))
	for i, a := range v.Args {
		args[i] = d.expr(a, false)
	}
	switch n := len(args); {
	case v.Name == "timezone" && n == 2:
		return "(" + args[1] + " AT TIME ZONE " + args[0] + ")"
	case v.Name == "extract" && n == 2:
		if field, ok := v.Args[0].(*Const); ok {
			return "EXTRACT(" + field.Val.Str() + " FROM " + args[1] + ")"
		}
	case v.Name == "substring" && n == 2:
		return "SUBSTRING(" + args[0] + " FROM " + args[1] + ")"
	case v.Name == "substring" && n == 3:
		return "SUBSTRING(" + args[0] + " FROM " + args[1] + " FOR " + args[2] + ")"
	case v.Name == "position" && n == 2:
		return "POSITION((" + args[1] + ") IN (" + args[0] + "))"
	case v.Name == "overlay" && n == 3:
		return "OVERLAY(" + args[0] + " PLACING " + args[1] + " FROM " + args[2] + ")"
	case v.Name == "overlay" && n == 4:
		return "OVERLAY(" + args[0] + " PLACING " + args[1] + " FROM " + args[2] + " FOR " + args[3] + ")"
	case n == 1 || n == 2:
		if side := map[string]string{"btrim": "BOTH", "ltrim": "LEADING", "rtrim": "TRAILING"}[v.Name]; side != "" {
			if n == 2 {
				side += " " + args[1]
			}
			return "TRIM(" + side + " FROM " + args[0] + ")"
		}
	}
	d.failed = true
	return ""
}

// inList prints x IN (...). For varchar there is no operator but that of text.
func (d *definition) inList(v *InList) string {
	op, left, list := "= ANY", d.expr(v.L, true), "ARRAY["+d.list(v.List, ", ", true)+"]"
	if v.Neg {
		op = "<> ALL"
	}
	if v.L.Type() == types.OIDVarChar {
		left, list = "("+left+")::text", "("+list+")::text[]"
		return "(" + left + " " + op + " (" + list + "))"
	}
	return "(" + left + " " + op + " (" + list + "))"
}

func (d *definition) cases(head string, v *Case) string {
	line := func(indent int) string { return "\n" + strings.Repeat(" ", indent) }
	from := d.indent
	d.indent += 4
	text := line(from) + head
	for i := 0; i < len(v.When); i += 2 {
		text += line(d.indent) + "WHEN " + d.expr(v.When[i], false) + " THEN " + d.expr(v.When[i+1], true)
	}
	els := v.Else
	if els == nil {
		els = &Const{Typ: v.Typ, TMod: -1}
	}
	text += line(d.indent) + "ELSE " + d.expr(els, true)
	d.indent = from
	return text + line(from) + "END"
}
