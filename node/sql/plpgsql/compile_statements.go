package plpgsql

import (
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// statements reads statements up to the word that ends their list.
func (c *compiler) statements() ([]statement, error) {
	if c.depth++; c.depth > maxNesting {
		return nil, pgerror.New(pgerrcode.StatementTooComplex, "stack depth limit exceeded").
			WithDetail("The routine nests statements more than %d levels deep.", maxNesting)
	}
	defer func() { c.depth-- }()
	var out []statement
	for {
		if !c.atAssignment() && slices.ContainsFunc([]string{"end", "else", "elsif", "elseif", "when", "exception"}, c.peek().is) {
			return out, nil
		}
		s, err := c.statement()
		if err != nil {
			return nil, err
		}
		if s != nil {
			out = append(out, s)
		}
	}
}

// atAssignment reports whether an assignment comes next. A variable can have the name of a statement.
func (c *compiler) atAssignment() bool {
	t := c.ahead(1)
	return c.peek().isName() && (t.assigns() || t.is("[") || t.is("."))
}

// statement reads a statement with its semicolon. NULL is none.
func (c *compiler) statement() (statement, error) {
	if c.atAssignment() {
		return c.assignment()
	}
	t := c.peek()
	if t.kind != 'w' && !t.is("<<") && !t.isName() {
		return nil, c.near(t, "syntax error")
	}
	if t.kind == '"' {
		return c.sqlStatement()
	}
	switch t.text {
	case "<<", "declare", "begin", "loop", "while", "for", "foreach":
		return c.labeled()
	case "if":
		return c.ifStatement()
	case "case":
		return c.caseStatement()
	case "exit", "continue":
		return c.exit()
	case "return":
		return c.returnStatement()
	case "raise":
		return c.raise()
	case "assert":
		return c.assert()
	case "execute":
		return c.execute()
	case "perform":
		return c.perform()
	case "call", "do":
		c.r.ends++
		q, err := c.sql()
		return &call{place{t.line, strings.ToUpper(t.text)}, q}, err
	case "get":
		return c.getDiagnostics()
	case "open":
		return c.openStatement()
	case "fetch", "move":
		return c.fetch()
	case "close":
		return c.closeStatement()
	case "commit", "rollback":
		return c.endTransaction()
	case "null":
		return nil, c.expect("null", ";")
	}
	if reserved(t.text) {
		return nil, c.near(t, "syntax error")
	}
	return c.sqlStatement()
}

// labeled reads a block or a loop.
func (c *compiler) labeled() (statement, error) {
	label, err := c.startLabel()
	if err != nil {
		return nil, err
	}
	if c.peek().is("declare") || c.peek().is("begin") {
		b, err := c.block(label)
		if err != nil {
			return nil, err
		}
		return b, c.expect(";")
	}
	t := c.next()
	l := &loop{place: place{t.line, strings.ToUpper(t.text)}, scope: c.open(label, true)}
	var s statement
	switch {
	case t.is("loop"):
		s = &while{loop: l}
	case t.is("while"):
		w := &while{loop: l}
		w.condition, err = c.expression("loop")
		s = w
	case t.is("for"):
		s, err = c.forLoop(l)
	case t.is("foreach"):
		s, err = c.foreach(l)
	default:
		err = c.near(t, "syntax error")
	}
	if err != nil {
		return nil, err
	}
	ends := c.r.ends
	if l.body, err = c.statements(); err != nil {
		return nil, err
	}
	l.ends = c.r.ends > ends
	if err := c.expect("end", "loop"); err != nil {
		return nil, err
	}
	if err := c.endLabel(l.scope); err != nil {
		return nil, err
	}
	return s, c.expect(";")
}

// loopTarget reads the variables of FOR or FOREACH. The target is empty for a name that is not declared.
func (c *compiler) loopTarget() (target, error) {
	if t := c.peek(); t.isName() && !c.ahead(1).is(".") && !c.ahead(1).is(",") {
		v, _ := c.names.find([]string{t.text})
		c.next()
		switch {
		case v == nil:
			return target{}, nil
		case v.isRow():
			return target{row: v}, nil
		}
		return target{list: []reference{{v: v}}}, nil
	}
	return c.target()
}

// checkTarget refuses a loop's target that can't take its values.
func (c *compiler) checkTarget(to target, name token, code, missing string) error {
	v := to.row
	if to.list != nil {
		v = to.list[0].v
	}
	switch {
	case v == nil:
		return c.errorAt(name, code, "%s", missing)
	case v.constant:
		return c.errorAt(name, pgerrcode.ErrorInAssignment, "variable \"%s\" is declared CONSTANT", v.name)
	}
	return nil
}

func (c *compiler) forLoop(l *loop) (statement, error) {
	const needsRow = "loop variable of loop over rows must be a record variable or list of scalar variables"
	name := c.peek()
	to, err := c.loopTarget()
	if err != nil {
		return nil, err
	}
	if err := c.expect("in"); err != nil {
		return nil, err
	}
	if c.take("execute") {
		l.kind = "FOR over EXECUTE statement"
		src, err := c.dynamic("loop")
		if err != nil {
			return nil, err
		}
		return &forRows{l, to, src}, c.checkTarget(to, name, pgerrcode.DatatypeMismatch, needsRow)
	}
	if ref, _ := c.names.reference(c.dotted()); ref.v != nil && ref.v.typ.OID == types.OIDRefCursor {
		if len(to.list) > 1 {
			return nil, c.syntaxAt(name, "cursor FOR loop must have only one target variable")
		}
		return c.cursorLoop(l, name.text)
	}
	first := c.peek()
	reverse := c.take("reverse")
	p, err := c.until("expression", "loop", "..")
	switch {
	case err != nil:
		return nil, err
	case c.last().is("..") && len(to.list) > 1:
		return nil, c.syntaxAt(name, "integer FOR loop must have only one target variable")
	case c.last().is(".."):
		return c.integerLoop(&forIntegers{loop: l, reverse: reverse}, name.text, p)
	case reverse:
		return nil, c.syntaxAt(first, "cannot specify REVERSE in query FOR loop")
	}
	l.kind = "FOR over SELECT rows"
	q := c.newQuery(p.text)
	if err := c.checkSyntax(q, first.start); err != nil {
		return nil, err
	}
	return &forRows{l, to, source{query: q}}, c.checkTarget(to, name, pgerrcode.SyntaxError, needsRow)
}

func (c *compiler) integerLoop(s *forIntegers, name string, from piece) (_ statement, err error) {
	s.kind = "FOR with integer loop variable"
	if s.from, err = c.expressionOf(from); err != nil {
		return nil, err
	}
	if s.to, err = c.expression("loop", "by"); err == nil && c.last().is("by") {
		s.by, err = c.expression("loop")
	}
	s.v = c.declare(name, builtin(types.OIDInt4))
	return s, err
}

func (c *compiler) cursorLoop(l *loop, name string) (_ statement, err error) {
	l.kind = "FOR over cursor"
	s, t := &forCursor{loop: l}, c.peek()
	if s.cursor, err = c.cursorVariable(); err != nil {
		return nil, err
	}
	if s.cursor.cursor == nil {
		return nil, c.syntaxAt(t, "cursor FOR loop must use a bound cursor variable")
	}
	s.args, err = c.cursorArgs(s.cursor, "loop")
	s.row = c.declare(name, builtin(types.OIDRecord))
	return s, err
}

func (c *compiler) foreach(l *loop) (_ statement, err error) {
	l.kind = "FOREACH over array"
	s, name := &foreach{loop: l}, c.peek()
	if s.to, err = c.loopTarget(); err != nil {
		return nil, err
	}
	if c.take("slice") {
		if s.slice, err = strconv.Atoi(c.next().text); err != nil {
			return nil, c.near(c.last(), "syntax error")
		}
	}
	if err := c.expect("in", "array"); err != nil {
		return nil, err
	}
	if s.array, err = c.expression("loop"); err != nil {
		return nil, err
	}
	return s, c.checkTarget(s.to, name, pgerrcode.SyntaxError, "loop variable of FOREACH must be a known variable or list of variables")
}

func (c *compiler) ifStatement() (statement, error) {
	s := &choice{place: place{c.next().line, "IF"}, hasElse: true}
	for more := true; more; more = c.take("elsif") || c.take("elseif") {
		condition, err := c.expression("then")
		if err != nil {
			return nil, err
		}
		body, err := c.statements()
		if err != nil {
			return nil, err
		}
		s.branches = append(s.branches, branch{condition, body})
	}
	return s, c.endChoice(s, "if")
}

func (c *compiler) caseStatement() (_ statement, err error) {
	s := &choice{place: place{c.next().line, "CASE"}}
	if !c.take("when") {
		if s.subject, err = c.expression("when"); err != nil {
			return nil, err
		}
		s.v = c.declare("__Case__Variable_"+strconv.Itoa(len(c.r.variables))+"__", builtin(types.OIDInt4))
	}
	for more := true; more; more = c.take("when") {
		var b branch
		if b.condition, err = c.expression("then"); err != nil {
			return nil, err
		}
		if s.v != nil {
			b.condition = c.newQuery(`"` + s.v.name + `" IN (` + b.condition.text + `)`)
			b.condition.prefix = selectPrefix
		}
		if b.body, err = c.statements(); err != nil {
			return nil, err
		}
		s.branches = append(s.branches, b)
	}
	return s, c.endChoice(s, "case")
}

func (c *compiler) endChoice(s *choice, word string) (err error) {
	if c.take("else") {
		s.hasElse = true
		if s.otherwise, err = c.statements(); err != nil {
			return err
		}
	}
	return c.expect("end", word, ";")
}

func (c *compiler) exit() (_ statement, err error) {
	first := c.next()
	s := &exit{place: place{first.line, strings.ToUpper(first.text)}, again: first.is("continue")}
	var label token
	if c.peek().isName() {
		label = c.next()
	}
	if c.take("when") {
		s.condition, err = c.expression(";")
	} else {
		err = c.expect(";")
	}
	switch s.scope = c.names.label(label.text); {
	case err != nil:
	case s.scope == nil && label.text != "":
		err = c.syntaxAt(label, "there is no label \"%s\" attached to any block or loop enclosing this statement", label.text)
	case s.scope == nil && s.again:
		err = c.syntaxAt(first, "CONTINUE cannot be used outside a loop")
	case s.scope == nil:
		err = c.syntaxAt(first, "EXIT cannot be used outside a loop, unless it has a label")
	case s.again && !s.scope.loop:
		err = c.syntaxAt(label, "block label \"%s\" cannot be used in CONTINUE", label.text)
	}
	return s, err
}

func (c *compiler) returnStatement() (_ statement, err error) {
	first := c.next()
	if c.peek().is("next") || c.peek().is("query") {
		return c.returnRows(first)
	}
	s, r := &returnStatement{place: place{first.line, "RETURN"}}, c.r
	refuse := func(code, where string) *pgerror.Error {
		return c.errorAt(c.peek(), code, "RETURN cannot have a parameter in %s", where)
	}
	switch {
	case !r.needsReturn() && c.take(";"):
	case r.def.Set:
		err = refuse(pgerrcode.DatatypeMismatch, "function returning set").WithHint("Use RETURN NEXT or RETURN QUERY.")
	case len(r.out) > 0:
		err = refuse(pgerrcode.DatatypeMismatch, "function with OUT parameters")
	case r.def.Procedure:
		err = refuse(pgerrcode.SyntaxError, "a procedure")
	case r.result.OID == types.OIDVoid:
		err = refuse(pgerrcode.DatatypeMismatch, "function returning void")
	default:
		s.value, err = c.expression(";")
	}
	return s, err
}

// returnRows reads RETURN NEXT or RETURN QUERY.
func (c *compiler) returnRows(first token) (_ statement, err error) {
	at := place{first.line, "RETURN " + strings.ToUpper(c.next().text)}
	if !c.r.def.Set {
		return nil, c.errorAt(first, pgerrcode.DatatypeMismatch, "cannot use %s in a non-SETOF function", at.kind)
	}
	if c.last().is("query") {
		src, err := c.source()
		return &returnQuery{at, src}, err
	}
	s := &returnNext{place: at}
	if len(c.r.out) == 0 {
		s.value, err = c.expression(";")
	} else if !c.take(";") {
		err = c.errorAt(c.peek(), pgerrcode.DatatypeMismatch, "RETURN NEXT cannot have a parameter in function with OUT parameters")
	}
	return s, err
}

func (c *compiler) raise() (_ statement, err error) {
	s := &raise{place: place{c.next().line, "RAISE"}}
	if c.take(";") {
		return &reraise{s.place}, nil
	}
	if !c.take("exception") && slices.ContainsFunc([]string{"warning", "notice", "info", "log", "debug"}, c.peek().is) {
		s.severity = strings.ToUpper(c.next().text)
	}
	if err := c.raised(s); err != nil {
		return nil, err
	}
	if t := c.last(); !t.is(";") && !t.is("using") {
		return nil, c.near(t, "syntax error")
	}
	for !c.last().is(";") {
		name := c.next()
		if !slices.ContainsFunc([]string{"errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema"}, name.is) {
			return nil, c.near(name, "unrecognized RAISE statement option")
		}
		if !c.next().assigns() {
			return nil, c.near(c.last(), "syntax error, expected \"=\"")
		}
		value, err := c.expression(";", ",")
		if err != nil {
			return nil, err
		}
		s.options = append(s.options, raiseOption{name.text, value})
	}
	switch places := max(len(s.format)-1, 0); {
	case places < len(s.args):
		err = pgerror.New(pgerrcode.SyntaxError, "too many parameters specified for RAISE")
	case places > len(s.args):
		err = pgerror.New(pgerrcode.SyntaxError, "too few parameters specified for RAISE")
	}
	return s, err
}

// raised reads the message or condition of RAISE, and the token behind it.
func (c *compiler) raised(s *raise) (err error) {
	switch t := c.peek(); {
	case t.kind == '\'':
		var format string
		if format, err = c.literal(); err != nil {
			return err
		}
		s.format = splitFormat(format)
		if c.take(",") {
			s.args, err = c.expressions(";", "using")
			return err
		}
	case c.take("sqlstate"):
		s.condition, err = c.sqlstate()
	case t.isName():
		if v, _ := c.names.find([]string{t.text}); v != nil {
			return c.near(t, "syntax error")
		}
		s.condition = c.next().text
		_, err = conditionCodes(s.condition)
	}
	c.next()
	return err
}

func (c *compiler) assert() (_ statement, err error) {
	s := &assert{place: place{c.next().line, "ASSERT"}}
	if s.condition, err = c.expression(";", ","); err == nil && c.last().is(",") {
		s.message, err = c.expression(";")
	}
	return s, err
}

func (c *compiler) getDiagnostics() (statement, error) {
	first := c.next()
	s, area := &getDiagnostics{place: place{first.line, "GET DIAGNOSTICS"}}, "CURRENT"
	if !c.take("current") && c.take("stacked") {
		s.stacked, s.kind, area = true, "GET STACKED DIAGNOSTICS", "STACKED"
	}
	if err := c.expect("diagnostics"); err != nil {
		return nil, err
	}
	for more := true; more; more = c.take(",") {
		at := c.peek()
		to, err := c.assignable()
		switch {
		case err != nil:
			return nil, err
		case to.field == "" && to.v.isRow(), c.peek().is("["):
			return nil, c.notScalar(at)
		case !c.next().assigns():
			return nil, c.near(c.last(), "syntax error")
		}
		item := c.next()
		_, stacked := errorField(&pgerror.Error{}, item.text)
		switch {
		case item.is("pg_context"):
		case !stacked && !item.is("row_count"):
			return nil, c.near(item, "unrecognized GET DIAGNOSTICS item")
		case stacked != s.stacked:
			return nil, c.syntaxAt(first, "diagnostics item %s is not allowed in GET %s DIAGNOSTICS", strings.ToUpper(item.text), area)
		}
		s.items = append(s.items, diagnostic{to, item.text})
	}
	return s, c.expect(";")
}

func (c *compiler) endTransaction() (statement, error) {
	t := c.next()
	s := &endTransaction{place: place{t.line, strings.ToUpper(t.text)}, commit: t.is("commit")}
	c.r.ends++
	if c.take("and") {
		s.chain = !c.take("no")
		if err := c.expect("chain"); err != nil {
			return nil, err
		}
	}
	return s, c.expect(";")
}
