package plpgsql

import (
	"math"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/types"
)

func (c *compiler) cursorVariable() (*variable, error) {
	t := c.peek()
	ref, err := c.reference()
	switch {
	case err != nil:
	case ref.v.isRow() || c.peek().is("["):
		err = c.errorAt(t, pgerrcode.DatatypeMismatch, "cursor variable must be a simple variable")
	case ref.v.typ.OID != types.OIDRefCursor:
		err = c.errorAt(t, pgerrcode.DatatypeMismatch, "variable \"%s\" must be of type cursor or refcursor", ref.v.name)
	}
	return ref.v, err
}

// cursorArgs reads the arguments of a bound cursor and the token behind them. It returns them in the order of the
// cursor's parameters.
func (c *compiler) cursorArgs(v *variable, end string) (args []*query, err error) {
	params := v.cursor.params
	switch t := c.peek(); {
	case params == nil && t.is("("):
		return nil, c.syntaxAt(t, "cursor \"%s\" has no arguments", v.name)
	case params != nil && !c.take("("):
		return nil, c.syntaxAt(t, "cursor \"%s\" has arguments", v.name)
	}
	args = make([]*query, len(params))
	for i := range params {
		first, at := c.peek(), i
		if first.isName() && c.ahead(1).is(":=") {
			c.at += 2
			if at = slices.IndexFunc(params, func(p *variable) bool { return p.name == first.text }); at < 0 {
				return nil, c.syntaxAt(first, "cursor \"%s\" has no argument named \"%s\"", v.name, first.text)
			}
		}
		if args[at] != nil {
			return nil, c.syntaxAt(first, "value for parameter \"%s\" of cursor \"%s\" specified more than once", params[at].name, v.name)
		}
		if args[at], err = c.expression(")", ","); err != nil {
			return nil, err
		}
		switch t, last := c.last(), i == len(params)-1; {
		case t.is(")") && !last:
			return nil, c.syntaxAt(t, "not enough arguments for cursor \"%s\"", v.name)
		case t.is(",") && last:
			return nil, c.syntaxAt(t, "too many arguments for cursor \"%s\"", v.name)
		}
	}
	return args, c.expect(end)
}

func (c *compiler) openStatement() (_ statement, err error) {
	s := &open{place: place{c.next().line, "OPEN"}}
	if s.cursor, err = c.cursorVariable(); err != nil {
		return nil, err
	}
	if s.cursor.cursor != nil {
		s.args, err = c.cursorArgs(s.cursor, ";")
		return s, err
	}
	s.scroll = c.scroll()
	if !c.take("for") {
		return nil, c.near(c.peek(), "syntax error, expected \"FOR\"")
	}
	s.source, err = c.source()
	return s, err
}

func (c *compiler) fetch() (_ statement, err error) {
	first := c.next()
	s := &fetch{place: place{first.line, strings.ToUpper(first.text)}, direction: ast.FetchDirection_FETCH_FORWARD, count: 1}
	several, err := c.direction(s)
	if err != nil {
		return nil, err
	}
	if s.cursor, err = c.cursorVariable(); err != nil {
		return nil, err
	}
	if first.is("move") {
		return s, c.expect(";")
	}
	if err := c.expect("into"); err != nil {
		return nil, err
	}
	to, err := c.target()
	if err != nil {
		return nil, err
	}
	if s.to = &to; several {
		return nil, c.errorAt(first, pgerrcode.FeatureNotSupported, "FETCH statement cannot return multiple rows")
	}
	return s, c.expect(";")
}

// direction reads where FETCH or MOVE goes, and reports whether that can be several rows.
func (c *compiler) direction(s *fetch) (several bool, err error) {
	t := c.next()
	if t.is("prior") || t.is("backward") {
		s.direction = ast.FetchDirection_FETCH_BACKWARD
	}
	switch {
	case t.is("from"), t.is("in"):
		return false, nil
	case t.is("next"), t.is("prior"):
	case t.is("first"):
		s.direction = ast.FetchDirection_FETCH_ABSOLUTE
	case t.is("last"):
		s.direction, s.count = ast.FetchDirection_FETCH_ABSOLUTE, -1
	case t.is("absolute"), t.is("relative"):
		s.direction = ast.FetchDirection_FETCH_ABSOLUTE
		if t.is("relative") {
			s.direction = ast.FetchDirection_FETCH_RELATIVE
		}
		s.computed, err = c.expression("from", "in")
		return false, err
	case t.is("forward"), t.is("backward"):
		if c.take("from") || c.take("in") {
			return false, nil
		}
		return true, c.fetchCount(s)
	default:
		c.at--
		if ref, _ := c.names.reference(c.dotted()); ref.v != nil {
			return false, nil
		}
		return true, c.fetchCount(s)
	}
	return false, c.fromOrIn()
}

func (c *compiler) fetchCount(s *fetch) (err error) {
	if c.take("all") {
		s.count = math.MaxInt64
		return c.fromOrIn()
	}
	s.computed, err = c.expression("from", "in")
	return err
}

func (c *compiler) fromOrIn() error {
	if !c.take("from") && !c.take("in") {
		return c.near(c.peek(), "expected FROM or IN")
	}
	return nil
}

func (c *compiler) closeStatement() (_ statement, err error) {
	s := &closeStatement{place: place{c.next().line, "CLOSE"}}
	if s.cursor, err = c.cursorVariable(); err != nil {
		return nil, err
	}
	return s, c.expect(";")
}
