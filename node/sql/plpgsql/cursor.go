package plpgsql

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// A cursor variable holds the name of one of the session's cursors, so that a function can return it to its client.

type open struct {
	place
	cursor *variable
	args   []*query // of a bound cursor
	source
	scroll Scroll
}

func (s *open) run(f *frame) (flow, error) {
	var b bound
	var err error
	scroll := s.scroll
	if bound := s.cursor.cursor; bound != nil {
		scroll = bound.scroll
		b, err = f.bindCursor(bound, s.args)
	} else {
		b, err = f.bindSource(s.source)
	}
	if err != nil {
		return goesOn, err
	}
	return goesOn, f.openCursor(s.cursor, b, scroll)
}

// bindCursor plans a bound cursor's query with some arguments.
func (f *frame) bindCursor(c *boundCursor, args []*query) (bound, error) {
	for i, q := range args {
		v, err := f.eval(q)
		if err == nil {
			err = f.assign(reference{v: c.params[i]}, v)
		}
		if err != nil {
			return bound{}, err
		}
	}
	return f.bind(c.query)
}

func (f *frame) openCursor(v *variable, b bound, scroll Scroll) error {
	name := f.slots[v.slot].d
	switch {
	case b.info.Row == nil:
		return b.notQuery()
	case !name.IsNull():
		_, err := b.st.Open(f.ctx, b, name.Str(), scroll)
		return err
	case v.constant:
		return pgerror.New(pgerrcode.ErrorInAssignment, "variable \"%s\" is declared CONSTANT", v.name)
	}
	made, err := b.st.Open(f.ctx, b, "", scroll)
	if err != nil {
		return err
	}
	return f.store(v, value{types.NewString(made), v.typ})
}

func (f *frame) cursorName(v *variable) (string, error) {
	d := f.slots[v.slot].d
	if d.IsNull() {
		return "", pgerror.New(pgerrcode.NullValueNotAllowedDataException, "cursor variable \"%s\" is null", v.name)
	}
	return d.Str(), nil
}

// cursorCommand runs FETCH, MOVE or CLOSE. It returns the row that it has fetched with its type, and how far it went.
func (f *frame) cursorCommand(n *ast.Node) (t *Type, row []types.Datum, count int64, err error) {
	st, err := f.host.SQL.Prepare(f.ctx, parser.Synthetic(n), nil)
	if err != nil {
		return nil, nil, 0, err
	}
	count, err = st.Run(f.ctx, nil, 0, func(r []types.Datum) error {
		row = slices.Clone(r)
		return nil
	})
	return st.Info().Row, row, count, err
}

func fetchNode(n *ast.FetchStmt) *ast.Node { return &ast.Node{Node: &ast.Node_FetchStmt{FetchStmt: n}} }

func (f *frame) closeCursor(name string) error {
	if name == "" { // to CLOSE, it would mean all
		return pgerror.New(pgerrcode.InvalidCursorName, "cursor \"\" does not exist")
	}
	_, _, _, err := f.cursorCommand(&ast.Node{Node: &ast.Node_ClosePortalStmt{ClosePortalStmt: &ast.ClosePortalStmt{Portalname: name}}})
	return err
}

// fetch is FETCH, or MOVE if it has no target.
type fetch struct {
	place
	cursor    *variable
	direction ast.FetchDirection
	count     int64
	computed  *query // replaces count
	to        *target
}

func (s *fetch) run(f *frame) (_ flow, err error) {
	n := &ast.FetchStmt{Direction: s.direction, HowMany: s.count, Ismove: s.to == nil}
	if n.Portalname, err = f.cursorName(s.cursor); err == nil && s.computed != nil {
		n.HowMany, err = f.integer(s.computed, "relative or absolute cursor position is null")
	}
	if err != nil {
		return goesOn, err
	}
	t, row, count, err := f.cursorCommand(fetchNode(n))
	if err != nil {
		return goesOn, err
	}
	if s.to != nil {
		err = f.assignRow(*s.to, t, row)
	}
	f.rowCount = count
	f.setFound(count > 0)
	return goesOn, err
}

type closeStatement struct {
	place
	cursor *variable
}

func (s *closeStatement) run(f *frame) (flow, error) {
	name, err := f.cursorName(s.cursor)
	if err != nil {
		return goesOn, err
	}
	return goesOn, f.closeCursor(name)
}

// forCursor is FOR over a bound cursor.
type forCursor struct {
	*loop
	cursor *variable
	args   []*query
	row    *variable
}

func (s *forCursor) run(f *frame) (next flow, err error) {
	b, err := f.bindCursor(s.cursor.cursor, s.args)
	if err != nil {
		return goesOn, err
	}
	if s.ends && f.refuseCommit() == nil { // a cursor would end with its transaction
		return (&forRows{loop: s.loop, to: target{row: s.row}}).over(f, b)
	}
	before := f.slots[s.cursor.slot].value
	if err := f.openCursor(s.cursor, b, s.cursor.cursor.scroll); err != nil {
		return goesOn, err
	}
	name := f.slots[s.cursor.slot].d.Str()
	node := fetchNode(&ast.FetchStmt{Portalname: name, Direction: ast.FetchDirection_FETCH_FORWARD, HowMany: 1})
	found := false
	for more := true; more; {
		t, row, count, err := f.cursorCommand(node)
		if err != nil {
			return goesOn, err
		}
		if count == 0 {
			break
		}
		found = true
		if err := f.assignRow(target{row: s.row}, t, row); err != nil {
			return goesOn, err
		}
		if more, next, err = s.round(f); err != nil {
			return goesOn, err
		}
	}
	f.setFound(found)
	if err := f.closeCursor(name); err != nil {
		return goesOn, err
	}
	return next, f.store(s.cursor, before)
}
