package plpgsql

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// conditions has a line with the name and the SQLSTATE of each of PostgreSQL's errors. A name can have several.
//
//go:embed conditions.tsv
var conditions string

// others is the condition that matches nearly every error.
const others = "others"

func conditionCodes(name string) (codes []string, err error) {
	for line := range strings.Lines(conditions) {
		if n, code, _ := strings.Cut(line, "\t"); n == name {
			codes = append(codes, strings.TrimSpace(code))
		}
	}
	if codes == nil {
		err = pgerror.New(pgerrcode.UndefinedObject, "unrecognized exception condition \"%s\"", name)
	}
	return codes, err
}

func isSQLState(s string) bool {
	return len(s) == 5 && strings.Trim(s, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// codeOf returns the SQLSTATE that a name or a SQLSTATE means.
func codeOf(condition string) (string, error) {
	if isSQLState(condition) {
		return condition, nil
	}
	codes, err := conditionCodes(condition)
	if err != nil {
		return "", err
	}
	return codes[0], nil
}

// handler is a WHEN of an EXCEPTION section.
type handler struct {
	codes []string
	body  []statement
}

func (h handler) matches(code string) bool {
	return slices.ContainsFunc(h.codes, func(c string) bool {
		if c == others {
			return code != pgerrcode.QueryCanceled && code != pgerrcode.AssertFailure
		}
		return c == code || c[2:] == "000" && c[:2] == code[:2] // a whole class
	})
}

// guarded runs the body in a subtransaction, and a handler if it fails. Variables keep what the body has assigned.
func (b *block) guarded(f *frame) (next flow, err error) {
	caught, err := f.host.SQL.Try(f.ctx, func() (err error) {
		next, err = f.run(b.body)
		return err
	})
	if caught == nil {
		return next, err
	}
	i := slices.IndexFunc(b.handlers, func(h handler) bool { return h.matches(caught.Code) })
	if i < 0 {
		f.located = caught
		return goesOn, caught
	}
	if err := cmp.Or(f.store(b.sqlstate, text(caught.Code)), f.store(b.sqlerrm, text(caught.Message))); err != nil {
		return goesOn, err
	}
	outer := f.handling
	f.handling = caught
	next, err = f.run(b.handlers[i].body)
	f.handling = outer
	return next, err
}

// reraise is RAISE without parameters.
type reraise struct{ place }

func (s *reraise) run(f *frame) (flow, error) {
	if f.handling == nil {
		return goesOn, pgerror.New(pgerrcode.StackedDiagnosticsAccessedWithoutActiveHandler, "RAISE without parameters cannot be used outside an exception handler")
	}
	f.located = f.handling
	return goesOn, f.handling
}

type raise struct {
	place
	severity  string // empty for an error
	condition string
	format    []string // the message around its arguments; nil: there is none
	args      []*query
	options   []raiseOption
}

type raiseOption struct {
	name  string
	value *query
}

// splitFormat cuts a message at each % that takes an argument.
func splitFormat(format string) []string {
	parts := strings.Split(strings.ReplaceAll(format, "%%", "\x00"), "%") // no string has that byte
	for i := range parts {
		parts[i] = strings.ReplaceAll(parts[i], "\x00", "%")
	}
	return parts
}

func (s *raise) run(f *frame) (_ flow, err error) {
	set, err := s.fields(f)
	if err != nil {
		return goesOn, err
	}
	e := &pgerror.Error{Severity: s.severity, Code: pgerrcode.SuccessfulCompletion, Message: set["message"], Detail: set["detail"],
		Hint: set["hint"], Column: set["column"], Constraint: set["constraint"], DataType: set["datatype"], Table: set["table"], Schema: set["schema"]}
	condition, named := set["errcode"]
	if named {
		if e.Code, err = codeOf(condition); err != nil {
			return goesOn, err
		}
	}
	if e.Code == pgerrcode.SuccessfulCompletion && s.severity == "" {
		e.Code = pgerrcode.RaiseException
	}
	if _, ok := set["message"]; !ok {
		e.Message = cmp.Or(condition, e.Code)
	}
	if s.severity == "" {
		return goesOn, e
	}
	if e.Code == pgerrcode.SuccessfulCompletion && s.severity == "WARNING" {
		e.Code = pgerrcode.Warning
	}
	f.trace(e)
	f.host.Client.Notice(e)
	return goesOn, nil
}

// fields computes what RAISE says, by the names of its options.
func (s *raise) fields(f *frame) (_ map[string]string, err error) {
	set := map[string]string{}
	if s.condition != "" {
		set["errcode"] = s.condition
	}
	if s.format != nil {
		if set["message"], err = s.message(f); err != nil {
			return nil, err
		}
	}
	for _, o := range s.options {
		v, ok, err := f.printed(o.value)
		_, twice := set[o.name]
		switch {
		case err != nil:
			return nil, err
		case !ok:
			return nil, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "RAISE statement option cannot be null")
		case twice:
			return nil, pgerror.New(pgerrcode.SyntaxError, "RAISE option already specified: %s", strings.ToUpper(o.name))
		}
		set[o.name] = v
	}
	return set, nil
}

// maxMessage bounds the text of RAISE. Notices wait in memory until the client reads them.
const maxMessage = 16 << 20

func (s *raise) message(f *frame) (string, error) {
	var b strings.Builder
	b.WriteString(s.format[0])
	for i, q := range s.args {
		v, ok, err := f.printed(q)
		if err != nil {
			return "", err
		}
		if !ok {
			v = "<NULL>"
		}
		if b.Len()+len(v) > maxMessage {
			return "", pgerror.New(pgerrcode.ProgramLimitExceeded, "the message of RAISE exceeds the limit of %d bytes", maxMessage)
		}
		b.WriteString(v)
		b.WriteString(s.format[i+1])
	}
	return b.String(), nil
}

type assert struct {
	place
	condition, message *query
}

func (s *assert) run(f *frame) (flow, error) {
	if !isOn(f.host, "plpgsql.check_asserts", true) {
		return goesOn, nil
	}
	if ok, err := f.holds(s.condition); ok || err != nil {
		return goesOn, err
	}
	e := pgerror.New(pgerrcode.AssertFailure, "assertion failed")
	if s.message != nil {
		message, ok, err := f.printed(s.message)
		if err != nil {
			return goesOn, err
		}
		if ok {
			e.Message = message
		}
	}
	return goesOn, e
}

type getDiagnostics struct {
	place
	stacked bool
	items   []diagnostic
}

type diagnostic struct {
	to   reference
	item string
}

// errorField returns an item of GET STACKED DIAGNOSTICS.
func errorField(e *pgerror.Error, item string) (string, bool) {
	v, ok := map[string]string{"returned_sqlstate": e.Code, "message_text": e.Message, "pg_exception_detail": e.Detail,
		"pg_exception_hint": e.Hint, "pg_exception_context": e.Where, "column_name": e.Column, "constraint_name": e.Constraint,
		"pg_datatype_name": e.DataType, "table_name": e.Table, "schema_name": e.Schema}[item]
	return v, ok
}

func (s *getDiagnostics) run(f *frame) (flow, error) {
	if s.stacked && f.handling == nil {
		return goesOn, pgerror.New(pgerrcode.StackedDiagnosticsAccessedWithoutActiveHandler, "GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
	}
	for _, d := range s.items {
		var v value
		switch d.item {
		case "row_count":
			v = value{types.NewInt(f.rowCount), builtin(types.OIDInt8)}
		case "pg_context":
			var e pgerror.Error
			f.trace(&e)
			v = text(e.Where)
		default:
			e := *f.handling
			f.caller.trace(&e)
			field, _ := errorField(&e, d.item)
			v = text(field)
		}
		if err := f.assign(d.to, v); err != nil {
			return goesOn, err
		}
	}
	return goesOn, nil
}
