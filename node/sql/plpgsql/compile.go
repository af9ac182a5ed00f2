package plpgsql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// compiler turns a body into a Routine.
type compiler struct {
	lexer
	ctx   context.Context
	host  Host
	r     *Routine
	names *names
	// check: the SQL in the body is parsed now, and not when it first runs.
	check bool
	depth int
}

// maxNesting bounds how many statements can be within each other.
const maxNesting = 200

// conflictRule says what a name means that is both a variable and a column.
type conflictRule string

const (
	conflictError conflictRule = "error"
	useVariable   conflictRule = "use_variable"
	useColumn     conflictRule = "use_column"
)

func compile(ctx context.Context, h Host, def Definition, check bool) (*Routine, error) {
	r := &Routine{def: def, conflict: conflictRule(h.Client.Setting("plpgsql.variable_conflict")),
		printParams: isOn(h, "plpgsql.print_strict_params", false)}
	c := &compiler{lexer: lexer{body: def.Body}, ctx: ctx, host: h, r: r, check: check}
	err := c.routine()
	if err == nil {
		return r, nil
	}
	return nil, pgerror.Amend(err, func(e *pgerror.Error) {
		if e.Position > 0 {
			e.InternalQuery, e.InternalPosition, e.Position = def.Body, e.Position, 0
			if check {
				return // the caller moves the position into its statement
			}
		}
		e.AddContext(fmt.Sprintf("compilation of PL/pgSQL function \"%s\" near line %d", def.Name, c.last().line))
	})
}

// isOn reads a Boolean setting.
func isOn(h Host, name string, byDefault bool) bool {
	if text := h.Client.Setting(name); text != "" {
		if on, err := types.ParseBool(text); err == nil {
			return on
		}
	}
	return byDefault
}

func (c *compiler) routine() error {
	if err := c.scan(); err != nil {
		return err
	}
	c.open(c.r.def.Name, false)
	if err := c.signature(); err != nil {
		return err
	}
	c.r.found = c.declare("found", builtin(types.OIDBool))
	for c.take("#") {
		if err := c.option(); err != nil {
			return err
		}
	}
	label, err := c.startLabel()
	if err != nil {
		return err
	}
	if c.r.body, err = c.block(label); err != nil {
		return err
	}
	c.take(";")
	if t := c.peek(); t.kind != 0 {
		return c.near(t, "syntax error")
	}
	return nil
}

// signature declares the parameters, or the variables of a trigger function.
func (c *compiler) signature() (err error) {
	r := c.r
	if r.result, err = describe(c.ctx, c.host, &r.def.Result); err != nil {
		return err
	}
	for i := range r.def.Result.Fields { // OUT parameters may be domains
		field := &r.def.Result.Fields[i].Type
		if field.OID.Element().IsDomain() {
			if *field, err = field.current(c.ctx, c.host.Catalog); err != nil {
				return err
			}
		}
	}
	if r.def.Result.OID == types.OIDTrigger {
		return c.triggerVariables()
	}
	for i := range r.def.Params {
		p := &r.def.Params[i]
		t, err := describe(c.ctx, c.host, &p.Type)
		if err != nil {
			return err
		}
		if p.Name != "" && c.names.local(p.Name) != nil {
			return pgerror.New(pgerrcode.InvalidFunctionDefinition, "parameter name \"%s\" used more than once", p.Name)
		}
		v := c.declare("$"+strconv.Itoa(i+1), t)
		if t.OID.IsComposite() {
			v.resolve = t.current
		}
		if p.Name != "" {
			v.name = p.Name
			c.alias(p.Name, v)
		}
		if p.In {
			r.in = append(r.in, v)
		}
		if p.Out {
			r.out = append(r.out, v)
		}
	}
	if len(r.out) == 0 && r.result.OID != types.OIDVoid {
		c.declare("$0", r.result) // for declarations in polymorphic functions
	}
	return nil
}

// option reads what follows # at the start of a body.
func (c *compiler) option() error {
	name, value := c.next(), c.next()
	switch rule := conflictRule(value.text); {
	case name.is("variable_conflict") && (rule == conflictError || rule == useVariable || rule == useColumn):
		c.r.conflict = rule
	case name.is("print_strict_params") && (value.is("on") || value.is("off")):
		c.r.printParams = value.is("on")
	case name.is("option") && value.is("dump"): // for PostgreSQL's log
	default:
		return c.near(value, "syntax error")
	}
	return nil
}

// open begins the scope of a block or loop, and returns its label.
func (c *compiler) open(label string, loop bool) *names {
	c.names = &names{outer: c.names, name: label, loop: loop}
	return c.names
}

func (c *compiler) declare(name string, t *Type) *variable {
	v := &variable{name: name, slot: len(c.r.variables), typ: t}
	c.r.variables = append(c.r.variables, v)
	c.alias(name, v)
	return v
}

func (c *compiler) alias(name string, v *variable) {
	c.names = &names{outer: c.names, name: name, v: v}
}

// startLabel reads <<label>>, if it is there.
func (c *compiler) startLabel() (string, error) {
	if !c.take("<<") {
		return "", nil
	}
	t := c.next()
	if !t.isName() {
		return "", c.near(t, "syntax error")
	}
	return t.text, c.expect(">>")
}

// endLabel reads the label behind END, and ends the scope.
func (c *compiler) endLabel(scope *names) error {
	c.names = scope.outer
	if !c.peek().isName() {
		return nil
	}
	switch t := c.next(); {
	case scope.name == "":
		return c.syntaxAt(t, "end label \"%s\" specified for unlabeled block", t.text)
	case scope.name != t.text:
		return c.syntaxAt(t, "end label \"%s\" differs from block's label \"%s\"", t.text, scope.name)
	}
	return nil
}

func (c *compiler) block(label string) (b *block, err error) {
	b = &block{scope: c.open(label, false)}
	if c.peek().is("declare") {
		if b.variables, err = c.declarations(); err != nil {
			return nil, err
		}
	}
	b.place = place{c.peek().line, "statement block"}
	if err := c.expect("begin"); err != nil {
		return nil, err
	}
	if b.body, err = c.statements(); err != nil {
		return nil, err
	}
	if c.take("exception") {
		if err := c.handlers(b); err != nil {
			return nil, err
		}
	}
	if err := c.expect("end"); err != nil {
		return nil, err
	}
	return b, c.endLabel(b.scope)
}

func (c *compiler) handlers(b *block) error {
	b.sqlstate, b.sqlerrm = c.declare("sqlstate", builtin(types.OIDText)), c.declare("sqlerrm", builtin(types.OIDText))
	b.sqlstate.constant, b.sqlerrm.constant = true, true
	for len(b.handlers) == 0 || c.peek().is("when") {
		if err := c.expect("when"); err != nil {
			return err
		}
		var h handler
		for more := true; more; more = c.take("or") {
			codes, err := c.condition()
			if err != nil {
				return err
			}
			h.codes = append(h.codes, codes...)
		}
		err := c.expect("then")
		if err != nil {
			return err
		}
		if h.body, err = c.statements(); err != nil {
			return err
		}
		b.handlers = append(b.handlers, h)
	}
	return nil
}

// condition reads a condition of WHEN.
func (c *compiler) condition() ([]string, error) {
	switch t := c.next(); {
	case !t.isName():
		return nil, c.near(t, "syntax error")
	case t.text == others:
		return []string{others}, nil
	case t.text == "sqlstate":
		code, err := c.sqlstate()
		return []string{code}, err
	default:
		return conditionCodes(t.text)
	}
}

func (c *compiler) sqlstate() (string, error) {
	code, err := c.literal()
	if err == nil && !isSQLState(code) {
		err = c.near(c.last(), "invalid SQLSTATE code")
	}
	return code, err
}

func (c *compiler) declarations() ([]*variable, error) {
	var out []*variable
	for !c.peek().is("begin") {
		if c.take("declare") {
			continue
		}
		if t := c.peek(); t.is("<<") {
			return nil, c.syntaxAt(t, "block label must be placed before DECLARE, not after")
		}
		name, err := c.newName()
		if err != nil {
			return nil, err
		}
		var v *variable
		switch t := c.peek(); {
		case t.is("alias"):
			err = c.aliasDeclaration(name)
		case t.is("cursor"), t.is("scroll"), t.is("no"):
			v, err = c.cursorDeclaration(name)
		default:
			v, err = c.variableDeclaration(name)
		}
		if err != nil {
			return nil, err
		}
		if v != nil {
			v.line = name.line
			out = append(out, v)
		}
	}
	return out, nil
}

// newName reads the name that a declaration begins with.
func (c *compiler) newName() (token, error) {
	t := c.next()
	switch {
	case !t.isName():
		return t, c.near(t, "syntax error")
	case c.names.local(t.text) != nil:
		return t, c.near(t, "duplicate declaration")
	}
	return t, c.checkShadowing(t)
}

func (c *compiler) aliasDeclaration(name token) error {
	if err := c.expect("alias", "for"); err != nil {
		return err
	}
	t, parts := c.peek(), c.dotted()
	if parts == nil {
		return c.near(t, "syntax error")
	}
	v, used := c.names.find(parts)
	if used < len(parts) {
		return c.errorAt(t, pgerrcode.UndefinedObject, "variable \"%s\" does not exist", strings.Join(parts, "."))
	}
	c.skipName(used)
	c.alias(name.text, v)
	return c.expect(";")
}

func (c *compiler) variableDeclaration(name token) (*variable, error) {
	constant := c.take("constant")
	like, err := c.dataType(name.text)
	if err != nil {
		return nil, err
	}
	if err := c.collation(); err != nil {
		return nil, err
	}
	not := c.peek()
	if c.take("not") {
		if err := c.expect("null"); err != nil {
			return nil, err
		}
	}
	var initial *query
	switch t := c.next(); {
	case t.assigns(), t.is("default"):
		initial, err = c.expression(";")
	case !t.is(";"):
		err = c.near(t, "syntax error")
	case not.is("not"):
		err = c.errorAt(not, pgerrcode.NullValueNotAllowedDataException, "variable \"%s\" must have a default value, since it's declared NOT NULL", name.text)
	}
	v := c.declare(name.text, like.typ)
	v.resolve, v.constant, v.notNull, v.initial = like.resolve, constant, not.is("not"), initial
	return v, err
}

// collation accepts the collations that order bytes, as the binder does.
func (c *compiler) collation() error {
	if !c.take("collate") {
		return nil
	}
	parts := c.dotted()
	if parts == nil {
		return c.near(c.peek(), "syntax error")
	}
	c.skipName(len(parts))
	if !slices.Contains([]string{"default", "C", "POSIX", "ucs_basic"}, parts[len(parts)-1]) {
		return pgerror.New(pgerrcode.UndefinedObject, "collation \"%s\" for encoding \"UTF8\" does not exist", strings.Join(parts, "."))
	}
	return nil
}

func (c *compiler) cursorDeclaration(name token) (*variable, error) {
	cur := &boundCursor{scroll: c.scroll()}
	if err := c.expect("cursor"); err != nil {
		return nil, err
	}
	scope := c.open(name.text, false)
	if c.take("(") {
		for more := true; more; more = c.take(",") {
			param, err := c.newName()
			if err != nil {
				return nil, err
			}
			like, err := c.dataType(param.text)
			if err != nil {
				return nil, err
			}
			cur.params = append(cur.params, c.declare(param.text, like.typ))
		}
		if err := c.expect(")"); err != nil {
			return nil, err
		}
	}
	if !c.take("is") && !c.take("for") {
		return nil, c.near(c.peek(), "syntax error")
	}
	var err error
	cur.query, err = c.sql()
	c.names = scope.outer
	v := c.declare(name.text, builtin(types.OIDRefCursor))
	v.cursor = cur
	return v, err
}

func (c *compiler) scroll() Scroll {
	switch {
	case c.peek().is("no") && c.ahead(1).is("scroll"):
		c.at += 2
		return NoScroll
	case c.take("scroll"):
		return MustScroll
	}
	return MayScroll
}
