package pgsearch

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Operator says what a node of a query is. The values are those of the binary form.
type Operator uint8

// The values of Operator.
const (
	Operand Operator = iota
	Not
	And
	Or
	Phrase
	// stopWord holds the place of a word that is not indexed, while a query is made.
	stopWord
)

// priority is higher for operators that bind more tightly.
func (o Operator) priority() int { return [...]int{Or: 1, And: 2, Phrase: 3, Not: 4}[o] }

// Query is a tsquery, or a part of one. The empty query is nil.
type Query struct {
	Op Operator
	// Left is nil for Not.
	Left, Right *Query
	// Distance is how many positions Right must be after Left in a Phrase.
	Distance int

	// Word is that of an Operand. With Prefix, all lexemes match that begin with it.
	Word   string
	Prefix bool
	// Weights has a bit for each Weight that matches. Without any, all do.
	Weights uint8
}

// maxNodes bounds a query, and with it the depth of every recursion over one.
const maxNodes = 1 << 15

func errTooLarge() error { return pgerror.New(pgerrcode.ProgramLimitExceeded, "tsquery is too large") }

// CheckDistance refuses what is no distance of a Phrase.
func CheckDistance(n int) error {
	if n < 0 || n > MaxPosition+1 {
		return pgerror.New(pgerrcode.InvalidParameterValue,
			"distance in phrase operator must be an integer value between zero and %d inclusive", MaxPosition+1)
	}
	return nil
}

// Join combines two queries, which may be empty. For Not, left is.
func Join(op Operator, left, right *Query, distance int) (*Query, error) {
	if right == nil || left == nil && op != Not {
		return cmp.Or(left, right), nil
	}
	q := &Query{Op: op, Left: left, Right: right, Distance: distance}
	if q.Size() > maxNodes {
		return nil, errTooLarge()
	}
	return q, nil
}

// walk visits the nodes in the order of the binary form.
func (q *Query) walk(visit func(*Query)) {
	for ; q != nil; q = q.Left {
		visit(q)
		q.Right.walk(visit)
	}
}

// Size returns the number of nodes.
func (q *Query) Size() int {
	n := 0
	q.walk(func(*Query) { n++ })
	return n
}

// Operands returns the nodes that are words.
func (q *Query) Operands() []*Query {
	var out []*Query
	q.walk(func(n *Query) {
		if n.Op == Operand {
			out = append(out, n)
		}
	})
	return out
}

// Contains reports whether q has all words of another query.
func (q *Query) Contains(other *Query) bool {
	missing := map[string]bool{}
	for _, o := range other.Operands() {
		missing[o.Word] = true
	}
	for _, o := range q.Operands() {
		delete(missing, o.Word)
	}
	return len(missing) == 0
}

// Indexable returns a query without Not that every document matches which matches q, if its phrases are read as
// And. It is nil if there is none: then an inverted index is of no help.
func (q *Query) Indexable() *Query {
	if q == nil || q.Op == Operand {
		return q
	}
	if q.Op == Not {
		return nil
	}
	left, right := q.Left.Indexable(), q.Right.Indexable()
	switch {
	case left != nil && right != nil:
		return &Query{Op: q.Op, Left: left, Right: right, Distance: q.Distance}
	case q.Op == Or:
		return nil
	}
	return cmp.Or(left, right)
}

// Compare is PostgreSQL's order of tsquery. Weights and prefixes do not count.
func (q *Query) Compare(other *Query) int {
	bytes := func(q *Query) (n int) {
		for _, o := range q.Operands() {
			n += len(o.Word) + 1
		}
		return n
	}
	if c := cmp.Or(cmp.Compare(q.Size(), other.Size()), cmp.Compare(bytes(q), bytes(other))); c != 0 {
		return c
	}
	return compareNodes(q, other)
}

func compareNodes(a, b *Query) int {
	switch {
	case a == nil:
		return 0
	case a.Op != b.Op:
		return cmp.Compare(b.Op, a.Op)
	case a.Op == Operand:
		return cmp.Or(cmp.Compare(int32(LegacyCRC(b.Word)), int32(LegacyCRC(a.Word))), strings.Compare(a.Word, b.Word))
	}
	return cmp.Or(compareNodes(a.Right, b.Right), compareNodes(a.Left, b.Left), cmp.Compare(b.Distance, a.Distance))
}

// LegacyCRC is the checksum that PostgreSQL has for words: the table of IEEE, shifted the other way.
func LegacyCRC(s string) uint32 {
	crc := ^uint32(0)
	for i := range len(s) {
		crc = crc32.IEEETable[byte(crc>>24)^s[i]] ^ crc<<8
	}
	return ^crc
}

// AppendText appends the text of a tsquery.
func (q *Query) AppendText(dst []byte) []byte {
	if q == nil {
		return dst
	}
	return q.appendText(dst, 0)
}

// appendText puts an operator in parentheses if its priority is below least.
func (q *Query) appendText(dst []byte, least int) []byte {
	priority := q.Op.priority()
	switch {
	case q.Op == Operand:
		return q.appendOperand(dst)
	case q.Op == Not:
		return q.Right.appendText(append(dst, '!'), priority)
	case priority < least:
		return append(q.appendText(append(dst, "( "...), 0), " )"...)
	}
	dst = q.Left.appendText(dst, priority)
	switch {
	case q.Op == And:
		return q.Right.appendText(append(dst, " & "...), priority)
	case q.Op == Or:
		return q.Right.appendText(append(dst, " | "...), priority)
	case q.Distance == 1:
		return q.Right.appendText(append(dst, " <-> "...), priority+1)
	}
	return q.Right.appendText(append(dst, " <"+strconv.Itoa(q.Distance)+"> "...), priority+1)
}

func (q *Query) appendOperand(dst []byte) []byte {
	if dst = appendQuoted(dst, q.Word); q.Prefix || q.Weights != 0 {
		dst = append(dst, ':')
	}
	if q.Prefix {
		dst = append(dst, '*')
	}
	for w := 3; w >= 0; w-- {
		if q.Weights&(1<<w) != 0 {
			dst = append(dst, Weight(w).Letter())
		}
	}
	return dst
}

// The first byte of a node in the binary form.
const (
	tagOperand  = 1
	tagOperator = 2
)

// Encode returns the binary form: the number of nodes, and each operator before its right and its left operand.
func (q *Query) Encode() []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(q.Size()))
	q.walk(func(n *Query) {
		switch n.Op {
		case Operand:
			prefix := byte(0)
			if n.Prefix {
				prefix = 1
			}
			b = append(append(append(b, tagOperand, n.Weights, prefix), n.Word...), 0)
		case Phrase:
			b = binary.BigEndian.AppendUint16(append(b, tagOperator, byte(Phrase)), uint16(n.Distance))
		default:
			b = append(b, tagOperator, byte(n.Op))
		}
	})
	return b
}

// DecodeQuery reads the binary form.
func DecodeQuery(b []byte) (*Query, error) {
	r := reader{rest: string(b)}
	left := r.number(4)
	if left > maxNodes {
		return nil, errTooLarge()
	}
	var q *Query
	if left > 0 {
		q = r.query(&left)
	}
	if r.failed || left != 0 || r.rest != "" {
		return nil, errBinary("tsquery")
	}
	return q, nil
}

// query reads a subtree of at most *left nodes, and counts them off.
func (r *reader) query(left *int) *Query {
	if *left--; *left < 0 || r.failed {
		return nil
	}
	tag := r.number(1)
	if tag == tagOperand {
		q := &Query{Weights: uint8(r.number(1)), Prefix: r.number(1) != 0, Word: r.word()}
		r.failed = r.failed || q.Weights > 0xf
		return q
	}
	q := &Query{Op: Operator(r.number(1))}
	r.failed = r.failed || tag != tagOperator || q.Op < Not || q.Op > Phrase
	if q.Op == Phrase {
		q.Distance = r.number(2)
	}
	if q.Right = r.query(left); q.Op != Not {
		q.Left = r.query(left)
	}
	return q
}
