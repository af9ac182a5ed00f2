package plpgsql

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
)

// piece is a stretch of SQL in a body.
type piece struct {
	first, last int // tokens
	text        string
}

// until reads SQL up to one of the given tokens outside parentheses, and moves over that token too.
func (c *compiler) until(what string, ends ...string) (piece, error) {
	first := c.at
	for depth := 0; ; {
		afterDot := c.last().is(".")
		t := c.next()
		switch {
		case depth == 0 && !afterDot && slices.ContainsFunc(ends, t.is):
			if c.at-1 == first {
				return piece{}, c.near(t, "missing "+what)
			}
			return piece{first, c.at - 2, c.body[c.tokens[first].start:c.tokens[c.at-2].end]}, nil
		case t.is("("), t.is("["):
			depth++
		case t.is(")"), t.is("]"):
			depth--
		}
		switch end := t.kind == 0 || t.is(";"); {
		case depth < 0, end && depth > 0:
			return piece{}, c.near(t, "mismatched parentheses")
		case end:
			return piece{}, c.syntaxAt(t, "missing \"%s\" at end of SQL %s", strings.ToUpper(ends[0]), strings.TrimPrefix(what, "SQL "))
		}
	}
}

// expression reads an expression, and the token that ends it. The first of ends is the one that errors ask for.
func (c *compiler) expression(ends ...string) (*query, error) {
	p, err := c.until("expression", ends...)
	if err != nil {
		return nil, err
	}
	return c.expressionOf(p)
}

func (c *compiler) expressionOf(p piece) (*query, error) {
	q := c.newQuery(p.text)
	q.prefix = selectPrefix
	at := c.at
	c.at = p.first
	parts := c.dotted()
	c.at = at
	if ref, used := c.names.reference(parts); ref.v != nil && 2*used-1 == p.last-p.first+1 {
		q.bare = ref
		return q, nil
	}
	return q, c.checkSyntax(q, c.tokens[p.first].start)
}

// expressions reads a list of them.
func (c *compiler) expressions(ends ...string) ([]*query, error) {
	var out []*query
	for len(out) == 0 || c.last().is(",") {
		q, err := c.expression(append(ends[:len(ends):len(ends)], ",")...)
		if err != nil {
			return nil, err
		}
		out = append(out, q)
	}
	return out, nil
}

// sql reads a statement with its semicolon.
func (c *compiler) sql() (*query, error) {
	p, err := c.until("SQL statement", ";")
	if err != nil {
		return nil, err
	}
	q := c.newQuery(p.text)
	return q, c.checkSyntax(q, c.tokens[p.first].start)
}

func (c *compiler) newQuery(text string) *query {
	return &query{text: text, names: c.names, conflict: c.r.conflict}
}

// checkSyntax parses SQL whose text is at an offset of the body.
func (c *compiler) checkSyntax(q *query, start int) error {
	if !c.check {
		return nil
	}
	if err := c.ctx.Err(); err != nil {
		return err
	}
	return c.within(q.parse(), start, len(q.prefix))
}

// sqlStatement reads a statement of SQL. INTO and its variables can be anywhere in it.
func (c *compiler) sqlStatement() (statement, error) {
	first := c.next()
	s := &sqlStatement{place: place{first.line, "SQL statement"}}
	definesRoutine := first.is("create") && slices.ContainsFunc([]token{c.ahead(0), c.ahead(2)}, func(t token) bool {
		return t.is("function") || t.is("procedure")
	})
	var into, afterInto token
	for parens, begins := 0, 0; !c.peek().is(";") || parens > 0 || begins > 0; {
		before := c.last()
		switch t := c.next(); {
		case t.kind == 0:
			return nil, c.near(t, "unexpected end of function definition")
		case t.is("("):
			parens++
		case t.is(")"):
			parens = max(parens-1, 0)
		case definesRoutine && parens == 0 && (t.is("begin") || t.is("case")):
			begins++
		case definesRoutine && parens == 0 && t.is("end"):
			begins = max(begins-1, 0)
		case !t.is("into") || before.is("insert") || before.is("merge") || first.is("import"):
		case s.into != nil:
			return nil, c.near(t, "INTO specified more than once")
		default:
			var err error
			if s.into, err = c.into(); err != nil {
				return nil, err
			}
			into, afterInto = t, c.peek()
		}
	}
	end := c.next().start
	text := c.body[first.start:end]
	if s.into != nil { // blanks keep the positions
		text = c.body[first.start:into.start] + strings.Repeat(" ", afterInto.start-into.start) + c.body[afterInto.start:end]
	}
	s.query = c.newQuery(strings.TrimRight(text, " \t\r\n"))
	return s, c.checkSyntax(s.query, first.start)
}

// into reads what follows INTO.
func (c *compiler) into() (*into, error) {
	strict := c.take("strict")
	t, err := c.target()
	if err == nil && t.row != nil && c.peek().is(",") {
		err = c.syntaxAt(c.peek(), "record variable cannot be part of multiple-item INTO list")
	}
	return &into{t, strict}, err
}

// target reads a variable with fields, or a list of others.
func (c *compiler) target() (target, error) {
	var t target
	for more := true; more; more = c.take(",") {
		at := c.peek()
		ref, err := c.assignable()
		switch {
		case err != nil:
			return t, err
		case ref.field != "" || !ref.v.isRow():
			t.list = append(t.list, ref)
		case t.list == nil:
			return target{row: ref.v}, nil
		default:
			return t, c.notScalar(at)
		}
	}
	return t, nil
}

func (c *compiler) notScalar(at token) error {
	return c.syntaxAt(at, "\"%s\" is not a scalar variable", at.text)
}

// reference reads a variable or its field.
func (c *compiler) reference() (reference, error) {
	t, parts := c.peek(), c.dotted()
	if parts == nil {
		return reference{}, c.near(t, "syntax error")
	}
	ref, used := c.names.reference(parts)
	if ref.v == nil {
		return ref, c.syntaxAt(t, "\"%s\" is not a known variable", strings.Join(parts, "."))
	}
	c.skipName(used)
	return ref, nil
}

func (c *compiler) assignable() (reference, error) {
	t := c.peek()
	ref, err := c.reference()
	if err == nil && ref.v.constant {
		err = c.errorAt(t, pgerrcode.ErrorInAssignment, "variable \"%s\" is declared CONSTANT", ref.v.name)
	}
	return ref, err
}

// assignment reads target := value, where the target may go on with subscripts and fields.
func (c *compiler) assignment() (_ statement, err error) {
	first := c.peek()
	s := &assignment{place: place{first.line, "assignment"}}
	if s.to, err = c.assignable(); err != nil {
		return nil, err
	}
	for !c.peek().assigns() {
		var st step
		switch t := c.peek(); {
		case t.is("["):
			st.subscripts, err = c.subscripts()
		case t.is(".") && (c.ahead(1).kind == 'w' || c.ahead(1).kind == '"'):
			c.at += 2
			st.field = c.last().text
		default:
			err = c.near(t, "syntax error")
		}
		if err != nil {
			return nil, err
		}
		s.path = append(s.path, st)
	}
	c.next()
	if c.peek().is(";") {
		return nil, c.syntaxAt(c.peek(), "syntax error at end of input")
	}
	if s.value, err = c.expression(";"); err != nil {
		return nil, err
	}
	s.value.assigned = c.body[first.start:c.ahead(-2).end]
	return s, nil
}

// subscripts reads [i][j] or [i:j].
func (c *compiler) subscripts() (out []subscript, err error) {
	for c.take("[") {
		var s subscript
		if !c.take(":") {
			if s.upper, err = c.expression("]", ":"); err != nil {
				return nil, err
			}
		}
		if c.last().is(":") {
			s = subscript{slice: true, lower: s.upper}
			if !c.take("]") {
				if s.upper, err = c.expression("]"); err != nil {
					return nil, err
				}
			}
		}
		out = append(out, s)
	}
	return out, nil
}

// dynamic reads the command of EXECUTE and its USING list, up to end.
func (c *compiler) dynamic(end string) (src source, err error) {
	if src.command, err = c.expression(end, "using"); err == nil && c.last().is("using") {
		src.using, err = c.expressions(end)
	}
	return src, err
}

// source reads a query or EXECUTE, with the semicolon.
func (c *compiler) source() (src source, err error) {
	if c.take("execute") {
		return c.dynamic(";")
	}
	src.query, err = c.sql()
	return src, err
}

func (c *compiler) execute() (_ statement, err error) {
	s := &execute{place: place{c.next().line, "EXECUTE"}}
	s.command, err = c.expression(";", "into", "using")
	for err == nil && !c.last().is(";") {
		switch t := c.last(); {
		case t.is("into") && s.into == nil:
			s.into, err = c.into()
			c.next()
		case t.is("using") && s.using == nil:
			s.using, err = c.expressions(";", "into")
		default:
			err = c.near(t, "syntax error")
		}
	}
	return s, err
}

func (c *compiler) perform() (statement, error) {
	first := c.peek()
	p, err := c.until("SQL statement", ";")
	if err != nil {
		return nil, err
	}
	s := &perform{place{first.line, "PERFORM"}, c.newQuery("SELECT" + p.text[len("PERFORM"):])}
	return s, c.checkSyntax(s.query, first.start+1)
}
