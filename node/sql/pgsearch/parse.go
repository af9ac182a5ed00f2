package pgsearch

import (
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Syntax says how the text of a query is read.
type Syntax uint8

// The values of Syntax.
const (
	Operators Syntax = iota // tsquery's own, and that of to_tsquery
	AllWords                // plainto_tsquery
	OnePhrase               // phraseto_tsquery
	WebSearch               // websearch_to_tsquery
)

// Normalizer calls emit for each lexeme of a text, with the lexeme's position.
type Normalizer func(text string, emit func(word string, position int)) error

// operatorChars end a word of a query.
const operatorChars = "!&|()<"

// maxNesting bounds parentheses and negations within each other.
const maxNesting = 2000

type queryParser struct {
	scanner
	normalize    Normalizer
	nodes, depth int
}

// ParseQuery reads the text of a query. With a nil normalize, words stay as they are.
func ParseQuery(text string, syntax Syntax, normalize Normalizer) (*Query, error) {
	p := queryParser{scanner: scanner{text: text, typeName: "tsquery"}, normalize: normalize}
	if !p.skipSpace() {
		return nil, nil
	}
	var q *Query
	var err error
	switch syntax {
	case Operators:
		if q, err = p.expression(0); err == nil && p.skipSpace() {
			err = p.errSyntax()
		}
	case AllWords:
		q, err = p.words(Query{Word: text}, And)
	case OnePhrase:
		q, err = p.words(Query{Word: text}, Phrase)
	case WebSearch:
		q, err = p.webSearch()
	}
	if err != nil {
		return nil, err
	}
	if p.nodes > maxNodes {
		return nil, errTooLarge()
	}
	q, _, _ = withoutStopWords(q)
	return q, nil
}

// node counts a new node. Beyond the limit it keeps nothing, and ParseQuery fails.
func (p *queryParser) node(q Query) *Query {
	if p.nodes++; p.nodes > maxNodes {
		return &Query{Op: stopWord}
	}
	return &q
}

// chain returns left op right; right alone if there is no left yet.
func (p *queryParser) chain(left *Query, op Operator, right *Query) *Query {
	if left == nil {
		return right
	}
	q := p.node(Query{Op: op, Left: left, Right: right})
	if op == Phrase {
		q.Distance = 1
	}
	return q
}

// words turns an operand into its lexemes, joined by op.
func (p *queryParser) words(operand Query, op Operator) (*Query, error) {
	if p.normalize == nil {
		if len(operand.Word) > MaxWordBytes {
			return nil, pgerror.New(pgerrcode.ProgramLimitExceeded, "word is too long in tsquery: \"%s\"", p.text)
		}
		return p.node(operand), nil
	}
	var q *Query
	last := 0
	err := p.normalize(operand.Word, func(word string, position int) {
		operand.Word = word
		if q = p.chain(q, op, p.node(operand)); q.Op == Phrase {
			q.Distance = min(position-last, MaxPosition)
		}
		last = position
	})
	if q == nil {
		q = p.node(Query{Op: stopWord})
	}
	return q, err
}

// expression reads operands that are joined by operators with a priority above after.
func (p *queryParser) expression(after int) (*Query, error) {
	left, err := p.operand()
	for err == nil && p.skipSpace() {
		from, q := p.at, Query{Left: left}
		if q.Op, q.Distance = p.operator(); q.Op.priority() <= after {
			p.at = from
			break
		}
		if err = CheckDistance(q.Distance); err == nil {
			q.Right, err = p.expression(q.Op.priority())
			left = p.node(q)
		}
	}
	return left, err
}

// operator reads a binary operator. It returns Operand, which has the lowest priority, if there is none.
func (p *queryParser) operator() (op Operator, distance int) {
	switch {
	case p.take('&'):
		return And, 0
	case p.take('|'):
		return Or, 0
	case p.take('<'):
		n, ok := 1, p.take('-')
		if !ok {
			n, ok = p.number()
		}
		if ok && p.take('>') && p.peek() != 0 {
			return Phrase, n
		}
	}
	return Operand, 0
}

func (p *queryParser) operand() (*Query, error) {
	if p.depth++; p.depth > maxNesting {
		return nil, errTooLarge()
	}
	defer func() { p.depth-- }()
	switch {
	case !p.skipSpace():
		return nil, p.fail("no operand in tsquery")
	case p.take('!'):
		q, err := p.operand()
		return p.node(Query{Op: Not, Right: q}), err
	case p.take('('):
		q, err := p.expression(0)
		if err == nil && !p.take(')') {
			err = p.errSyntax()
		}
		return q, err
	case strings.IndexByte(operatorChars+":", p.peek()) >= 0:
		return nil, p.errSyntax()
	}
	word, err := p.word(operatorChars+":", true)
	if err != nil {
		return nil, err
	}
	q := Query{Word: word}
	for more := p.take(':'); more; {
		if w, ok := WeightOf(p.peek()); ok {
			q.Weights |= 1 << w
			p.at++
		} else if more = p.take('*'); more {
			q.Prefix = true
		}
	}
	return p.words(q, Phrase)
}

// skipIgnored passes over spaces and operators, and reports whether anything follows.
func (p *queryParser) skipIgnored() bool {
	for p.skipSpace() && strings.IndexByte(operatorChars, p.peek()) >= 0 {
		p.at++
	}
	return p.at < len(p.text)
}

// webSearch reads words, "phrases", OR and -. No text is a syntax error.
func (p *queryParser) webSearch() (*Query, error) {
	var alternatives, all *Query
	for {
		q, err := p.webOperand()
		if err != nil {
			return nil, err
		}
		all = p.chain(all, And, q)
		if !p.skipIgnored() {
			return p.chain(alternatives, Or, all), nil
		}
		if p.takeOr() {
			alternatives, all = p.chain(alternatives, Or, all), nil
		}
	}
}

func (p *queryParser) webOperand() (q *Query, err error) {
	negations := 0
	for p.skipIgnored() && p.take('-') {
		negations++
	}
	var text string
	if p.take('"') {
		text, _, _ = strings.Cut(p.text[p.at:], `"`)
		p.at = min(p.at+len(text)+1, len(p.text))
	} else if p.at < len(p.text) {
		if text, err = p.word(operatorChars+`:"`, false); err != nil {
			return nil, err
		}
	}
	q, err = p.words(Query{Word: text}, Phrase)
	for range negations {
		q = p.node(Query{Op: Not, Right: q})
	}
	return q, err
}

// takeOr takes the word OR if something follows it.
func (p *queryParser) takeOr() bool {
	rest := p.text[p.at:]
	if len(rest) < 3 || !strings.EqualFold(rest[:2], "or") {
		return false
	}
	c, n := utf8.DecodeRuneInString(rest[2:])
	if c == '-' || c == '_' || c >= '0' && c <= '9' || IsAlpha(c) || strings.TrimLeftFunc(rest[2+n:], IsSpace) == "" {
		return false
	}
	p.at += 2
	return true
}

// withoutStopWords removes the places of stop words. Phrases get the distances of what was removed inside them.
// before and after are the distances that were removed at the ends of q, for the phrase around it.
func withoutStopWords(q *Query) (out *Query, before, after int) {
	switch q.Op {
	case Operand:
		return q, 0, 0
	case stopWord:
		return nil, 0, 0
	case Not:
		if q.Right, before, after = withoutStopWords(q.Right); q.Right == nil {
			q = nil
		}
		return q, before, after
	}
	left, leftBefore, leftAfter := withoutStopWords(q.Left)
	right, rightBefore, rightAfter := withoutStopWords(q.Right)
	q.Left, q.Right = left, right
	if q.Op != Phrase {
		switch {
		case left == nil && right == nil:
			return nil, max(leftBefore, rightBefore), max(leftBefore, rightBefore)
		case left == nil:
			return right, rightBefore, rightAfter
		case right == nil:
			return left, leftBefore, leftAfter
		}
		return q, 0, 0
	}
	gap := min(leftAfter+q.Distance+rightBefore, 2*MaxPosition)
	switch {
	case left == nil && right == nil:
		return nil, gap, gap
	case left == nil:
		return right, gap, rightAfter
	case right == nil:
		return left, leftBefore, gap
	}
	q.Distance = gap
	return q, leftBefore, rightAfter
}
