package pgregex

import (
	"errors"
	"regexp"
	"regexp/syntax"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/sizedlru"
)

type cacheKey struct {
	pattern string
	opts    Options
	groups  bool // by CompileGroups
}

const (
	// maxPattern bounds expressions, in bytes: compiling them can't be interrupted.
	maxPattern = 1 << 18
	// patternBytes is what the tree of an expression takes at most for each byte of its text.
	patternBytes = 800
	// stepBytes is what a step of a compiled expression takes. A few bytes such as ([a-z]{250}){4} have a thousand.
	stepBytes = 200
	// The node keeps the expressions used last, up to so many, and so many bytes of them.
	cacheSize, cacheBytes = 512, 32 << 20
)

var cache = sizedlru.New[cacheKey, *Regexp](cacheSize, cacheBytes)

// Compile compiles a pattern for callers that look at whole matches. The groups that the result
// finds may differ from PostgreSQL's.
func Compile(meter Meter, pattern string, o Options) (*Regexp, error) {
	key := cacheKey{pattern, o, false}
	if re, ok := cache.Get(key); ok {
		return re, nil
	}
	if len(pattern) > maxPattern {
		return nil, errRegex("regular expression is too complex")
	}
	if err := grow(meter, patternBytes*int64(len(pattern))); err != nil {
		return nil, err
	}
	t := &translator{in: pattern, opts: o}
	src, err := t.translate()
	if err != nil {
		return nil, err
	}
	c, err := newRegex(meter, src, !t.shortest)
	if err != nil {
		return nil, regexError(err)
	}
	c.shortest = t.nested && t.shortest
	c.divided = c.std.NumSubexp() > 0 && (t.nested || t.mixed())
	cache.Add(key, c, c.size)
	return c, nil
}

// CompileGroups is Compile for callers that read groups. The parts that find them can take a hundred times
// what the expression takes.
func CompileGroups(meter Meter, pattern string, o Options) (*Regexp, error) {
	c, err := Compile(meter, pattern, o)
	if err != nil || !c.divided {
		return c, err
	}
	key := cacheKey{pattern, o, true}
	if re, ok := cache.Get(key); ok {
		return re, nil
	}
	if err := grow(meter, patternBytes*int64(len(pattern))); err != nil {
		return nil, err
	}
	t := &translator{in: pattern, opts: o}
	if _, err := t.translate(); err != nil {
		return nil, err
	}
	re := &Regexp{std: c.std, prog: c.prog, literal: c.literal, longest: c.longest, empty: c.empty, size: c.size,
		shortest: c.shortest, divided: true, tree: t.tree}
	if err := t.tree.compile(meter, t.prefix, &re.size); err != nil {
		return nil, regexError(err)
	}
	cache.Add(key, re, re.size)
	return re, nil
}

// newRegex compiles Go's syntax. Package regexp keeps its program to itself, so that it is
// made once more for the machine.
func newRegex(meter Meter, src string, longest bool) (*Regexp, error) {
	tree, err := syntax.Parse(src, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if err := grow(meter, stepBytes*regexSteps(tree)); err != nil {
		return nil, err
	}
	re, err := regexp.Compile(src)
	if err != nil {
		return nil, err
	}
	if longest {
		re.Longest()
	}
	prog, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	literal, _ := re.LiteralPrefix()
	size := 4 * (programBytes(prog) + int64(len(src))) // std has its own, and perhaps another for one pass
	return &Regexp{std: re, prog: prog, literal: literal, longest: longest, empty: matchesEmpty(prog), size: size}, nil
}

// matchesEmpty reports whether a program may end without taking a character, if its constraints hold.
func matchesEmpty(p *syntax.Prog) bool {
	seen, todo := make([]bool, len(p.Inst)), []uint32{uint32(p.Start)}
	for len(todo) > 0 {
		pc := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if seen[pc] {
			continue
		}
		seen[pc] = true
		switch i := &p.Inst[pc]; i.Op {
		case syntax.InstMatch:
			return true
		case syntax.InstAlt, syntax.InstAltMatch:
			todo = append(todo, i.Out, i.Arg)
		case syntax.InstEmptyWidth, syntax.InstNop, syntax.InstCapture:
			todo = append(todo, i.Out)
		}
	}
	return false
}

// programBytes is what a program takes. The tree that it was made of is garbage, but for the nodes that have
// their characters within.
func programBytes(p *syntax.Prog) int64 {
	const inst, node = 40, 128
	n := inst * int64(cap(p.Inst))
	var last *rune
	for i := range p.Inst {
		r := p.Inst[i].Rune
		if len(r) == 0 || &r[0] == last {
			continue // a repetition has its characters once
		}
		last = &r[0]
		if n += 8 * int64(len(r)); cap(r) <= 2 {
			n += node
		}
	}
	return n
}

// regexSteps is about how many steps the program of an expression has. Package syntax bounds them by some
// millions.
func regexSteps(re *syntax.Regexp) int64 {
	n := int64(1)
	for _, sub := range re.Sub {
		n += regexSteps(sub) + 1
	}
	switch re.Op {
	case syntax.OpLiteral:
		n += int64(len(re.Rune))
	case syntax.OpRepeat:
		n *= int64(max(re.Min, re.Max, 1))
	}
	return n
}

func regexError(err error) error {
	var se *syntax.Error
	if !errors.As(err, &se) {
		return err // refused memory, or canceled
	}
	switch se.Code {
	case syntax.ErrMissingParen, syntax.ErrUnexpectedParen:
		return errRegex("parentheses () not balanced")
	case syntax.ErrMissingBracket:
		return errRegex("brackets [] not balanced")
	case syntax.ErrMissingRepeatArgument, syntax.ErrInvalidRepeatOp:
		return errRegex("quantifier operand invalid")
	case syntax.ErrInvalidRepeatSize:
		return errRegex("invalid repetition count(s)")
	case syntax.ErrInvalidCharRange:
		return errRegex("invalid character range")
	case syntax.ErrTrailingBackslash, syntax.ErrInvalidEscape:
		return errRegex("invalid escape \\ sequence")
	case syntax.ErrLarge, syntax.ErrNestingDepth:
		return errRegex("regular expression is too complex")
	}
	return errRegex(se.Code.String())
}

func errRegex(msg string) error {
	return pgerror.New(pgerrcode.InvalidRegularExpression, "invalid regular expression: %s", msg)
}

func errRegexUnsupported(what string) error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "regular expressions with %s are not supported", what)
}
