package pgjsonpath

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgregex"
)

// The limits of a path. maxSteps also bounds the depth of every recursion over one. maxDigits is for all its
// numbers together: 1e100000 is short only until it is printed.
const (
	maxSteps  = 20_000
	maxDigits = 1 << 20
)

// parser keeps its first error. After that it sees the end of the text, and its results mean nothing.
type parser struct {
	scanner
	token
	err error
	// misplaced is an error that PostgreSQL finds only if the syntax is right.
	misplaced           error
	filters, subscripts int // around the current place
	steps, digits       int64
}

// Parse reads the text of a path. It does not check the patterns of like_regex.
func Parse(text string) (*Path, error) {
	p := &parser{scanner: scanner{text}}
	if p.advance(); p.kind == endToken && p.err == nil {
		return nil, pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input syntax for type jsonpath: \"%s\"", text)
	}
	path := &Path{Strict: p.take("strict")}
	if !path.Strict {
		p.take("lax")
	}
	path.First = p.expression(orPriority)
	p.require(p.kind == endToken)
	return path, cmp.Or(p.err, p.misplaced)
}

// Patterns returns the steps of kind LikeRegex.
func (s *Step) Patterns() (out []*Step) {
	var walk func(*Step)
	walk = func(s *Step) {
		for ; s != nil; s = s.Next {
			if s.Kind == LikeRegex {
				out = append(out, s)
			}
			walk(s.Left)
			walk(s.Right)
			for _, sub := range s.Subscripts {
				walk(sub.From)
				walk(sub.To)
			}
		}
	}
	walk(s)
	return out
}

func (p *parser) fail(err error) {
	if err != nil {
		p.err, p.token, p.rest = cmp.Or(p.err, err), token{}, ""
	}
}

func (p *parser) require(ok bool) {
	if !ok {
		p.fail(errNear("syntax error", p.near))
	}
}

// advance returns the current token's text, and reads the next token.
func (p *parser) advance() string {
	text := p.text
	var err error
	p.token, err = p.next()
	p.fail(err)
	if p.steps++; p.steps > maxSteps || p.digits > maxDigits {
		p.fail(pgerror.New(pgerrcode.StatementTooComplex, "a jsonpath has more than %d tokens or %d digits", maxSteps, maxDigits))
	}
	return text
}

// at reports whether the current token is one of some symbols or keywords.
func (p *parser) at(texts ...string) bool {
	return (p.kind == symbolToken || p.kind == wordToken && inWord(p.text[0])) &&
		slices.ContainsFunc(texts, func(s string) bool { return strings.EqualFold(s, p.text) })
}

func (p *parser) take(text string) bool {
	found := p.at(text)
	if found {
		p.advance()
	}
	return found
}

func (p *parser) expect(text string) { p.require(p.take(text)) }

func isPredicate(s *Step) bool { return s.Predicate() && s.Next == nil }

// value reads an expression that is no predicate.
func (p *parser) value(least int) *Step {
	p.require(!p.at("!", "exists"))
	s := p.expression(least)
	p.require(!isPredicate(s))
	return s
}

func (p *parser) predicate(least int) *Step {
	s := p.expression(least)
	p.require(isPredicate(s))
	return s
}

// operator returns the binary operator that the current token begins, or nil.
func (p *parser) operator() *Step {
	switch {
	case p.at("||"):
		return &Step{Kind: Or, Text: "||"}
	case p.at("&&"):
		return &Step{Kind: And, Text: "&&"}
	case p.at("==", "!=", "<>", "<", "<=", ">", ">="):
		return &Step{Kind: Comparison, Text: strings.Replace(p.text, "<>", "!=", 1)}
	case p.at("starts"):
		return &Step{Kind: StartsWith, Text: "starts with"}
	case p.at("like_regex"):
		return &Step{Kind: LikeRegex}
	case p.at("+", "-", "*", "/", "%"):
		return &Step{Kind: Arithmetic, Text: p.text}
	}
	return nil
}

// expression reads operands that are joined by operators of at least a priority.
func (p *parser) expression(least int) *Step {
	left := p.operand()
	for {
		s := p.operator()
		if s == nil || s.priority() < least || s.Kind == LikeRegex && least > comparisonPriority {
			return left
		}
		p.require(isPredicate(left) == (s.Kind == Or || s.Kind == And))
		p.advance()
		switch s.Left, left = left, s; s.Kind {
		case Or, And:
			s.Right = p.predicate(s.priority() + 1)
		case StartsWith:
			p.expect("with")
			p.require(p.kind == stringToken || p.kind == variableToken)
			s.Right = p.primary()
		case LikeRegex:
			if s.Text = p.string(); p.take("flag") {
				s.Flags = p.string()
			}
			p.fail(s.readFlags())
		default:
			s.Right = p.value(s.priority() + 1)
		}
	}
}

func (p *parser) string() string {
	p.require(p.kind == stringToken)
	return p.advance()
}

// readFlags puts the flags of XQuery in order, and turns them into options.
func (s *Step) readFlags() (err error) {
	const known = "ismxq"
	if rest := strings.TrimLeft(s.Flags, known); rest != "" {
		return pgerror.New(pgerrcode.SyntaxError, "invalid input syntax for type jsonpath").
			WithDetail("Unrecognized flag character \"%c\" in LIKE_REGEX predicate.", []rune(rest)[0])
	}
	has := func(c rune) bool { return strings.ContainsRune(s.Flags, c) }
	options := "p"
	switch {
	case has('q'):
		options = "q"
	case has('x'):
		return pgerror.New(pgerrcode.FeatureNotSupported, `XQuery "x" flag (expanded regular expressions) is not implemented`)
	case has('s') && has('m'):
		options = "w"
	case has('s'):
		options = "s"
	case has('m'):
		options = "n"
	}
	s.Regex, _, err = pgregex.ParseFlags(options)
	s.Regex.Fold = has('i')
	s.Flags = string(slices.DeleteFunc([]rune(known), func(c rune) bool { return !has(c) }))
	return err
}

func (p *parser) operand() *Step {
	switch {
	case p.at("+", "-"):
		s := &Step{Kind: Sign, Text: p.advance()}
		if s.Left = p.value(signPriority); s.Left.Kind != Number || s.Left.Next != nil || p.err != nil {
			return s
		}
		if s.Text == "-" {
			s.Left.Number = pgnumeric.Neg(s.Left.Number)
		}
		return s.Left
	case p.take("!"):
		if p.at("exists") {
			return &Step{Kind: Not, Left: p.operand()}
		}
		return &Step{Kind: Not, Left: p.enclosed(p.predicate, orPriority)}
	case p.take("exists"):
		return &Step{Kind: Exists, Left: p.enclosed(p.value, sumPriority)}
	case p.at("("):
		s := p.enclosed(p.expression, orPriority)
		if isPredicate(s) && p.take("is") {
			p.expect("unknown")
			return &Step{Kind: IsUnknown, Left: s}
		}
		return p.accessors(s)
	}
	return p.accessors(p.primary())
}

func (p *parser) enclosed(read func(int) *Step, least int) *Step {
	p.expect("(")
	if p.err != nil {
		return &Step{}
	}
	s := read(least)
	p.expect(")")
	return s
}

func (p *parser) primary() *Step {
	s := &Step{Text: p.text}
	switch {
	case p.kind == stringToken:
		s.Kind = String
	case p.kind == variableToken:
		s.Kind = Variable
	case p.kind == numberToken:
		n, err := pgnumeric.Parse(s.Text)
		if p.fail(err); err == nil {
			s.Kind, s.Number, p.digits = Number, n, p.digits+pgnumeric.TextLen(n)
		}
	case p.kind == wordToken && (s.Text == "null" || s.Text == "true" || s.Text == "false"):
		s.Kind = Constant
	case p.at("last"):
		if s.Kind, s.Text = Last, "last"; p.subscripts == 0 && p.misplaced == nil {
			p.misplaced = pgerror.New(pgerrcode.SyntaxError, "LAST is allowed only in array subscripts")
		}
	case p.at("@"):
		if s.Kind = Current; p.filters == 0 && p.misplaced == nil {
			p.misplaced = pgerror.New(pgerrcode.SyntaxError, "@ is not allowed in root expressions")
		}
	default:
		p.require(p.at("$"))
	}
	p.advance()
	return s
}

// accessors appends those that follow to the steps from first on.
func (p *parser) accessors(first *Step) *Step {
	for last := first; ; last = last.Next {
		switch {
		case last.Next != nil:
		case p.take("."):
			last.Next = p.afterDot()
		case p.take("["):
			last.Next = p.elements()
		case p.take("?"):
			p.filters++
			last.Next = &Step{Kind: Filter, Left: p.enclosed(p.predicate, orPriority)}
			p.filters--
		default:
			return first
		}
	}
}

func (p *parser) afterDot() *Step {
	switch {
	case p.take("*"):
		return &Step{Kind: AnyMember}
	case p.take("**"):
		s := &Step{Kind: Descendants, To: LastLevel}
		if p.take("{") {
			s.From = p.level()
			if s.To = s.From; p.take("to") {
				s.To = p.level()
			}
			p.expect("}")
		}
		return s
	}
	p.require(p.kind == wordToken || p.kind == stringToken)
	method := p.at("abs", "size", "type", "floor", "double", "ceiling", "keyvalue", "datetime")
	name := p.advance()
	if !method || !p.take("(") {
		return &Step{Kind: Member, Text: name}
	}
	s := &Step{Kind: Method, Text: strings.ToLower(name)}
	if s.Text == "datetime" && p.kind == stringToken {
		s.Left = p.primary()
	}
	p.expect(")")
	return s
}

func (p *parser) level() uint32 {
	if p.take("last") {
		return LastLevel
	}
	n, err := strconv.ParseUint(p.text, 10, 31)
	p.require(p.kind == numberToken && err == nil)
	p.advance()
	return uint32(n)
}

func (p *parser) elements() *Step {
	defer p.expect("]")
	if p.take("*") {
		return &Step{Kind: AnyElement}
	}
	s := &Step{Kind: Elements}
	p.subscripts++
	for more := true; more; more = p.take(",") {
		sub := Subscript{From: p.value(sumPriority)}
		if p.take("to") {
			sub.To = p.value(sumPriority)
		}
		s.Subscripts = append(s.Subscripts, sub)
	}
	p.subscripts--
	return s
}
