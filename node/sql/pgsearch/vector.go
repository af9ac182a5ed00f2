// Package pgsearch holds the values of full-text search, tsvector and tsquery: their formats, how a query matches
// a document, and how well. Package language makes them from text.
//
// Rows store both types in their binary form of PostgreSQL's protocol.
package pgsearch

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// PostgreSQL's limits.
const (
	MaxWordBytes = 2046
	MaxPosition  = 1<<14 - 1
	MaxPositions = 256 // of one lexeme
	maxBytes     = 1<<20 - 1
)

// Meter accounts for a statement's memory, and says when the statement must end. Once Charge has failed or Stop
// has returned true, work ends early and its result means nothing. The caller must check for that.
type Meter interface {
	Charge(bytes int64) bool
	Stop() bool
}

// Position is the number of a word in its document, with the word's weight in the two highest bits.
type Position uint16

// Weight is 3 for A, down to 0 for D.
type Weight uint8

// Letter returns the weight's name.
func (w Weight) Letter() byte { return 'D' - byte(w) }

// WeightOf reads a weight's letter in either case.
func WeightOf(letter byte) (Weight, bool) {
	letter |= 0x20
	return Weight('d' - letter), letter >= 'a' && letter <= 'd'
}

// NewPosition returns a position. All numbers above MaxPosition become MaxPosition.
func NewPosition(number int, w Weight) Position {
	return Position(min(number, MaxPosition)) | Position(w)<<14
}

// Number returns the number of the word, from 1.
func (p Position) Number() int { return int(p & MaxPosition) }

// Weight returns the word's weight.
func (p Position) Weight() Weight { return Weight(p >> 14) }

// Lexeme is a normalized word with its ascending positions. It may have none.
type Lexeme struct {
	Word      string
	Positions []Position
}

// Vector is a tsvector: different lexemes in the order of their bytes.
type Vector []Lexeme

// NewVector sorts and merges lexemes, which it changes. Of equal positions the one with the highest weight stays.
func NewVector(all []Lexeme) (Vector, error) {
	slices.SortFunc(all, func(a, b Lexeme) int { return strings.Compare(a.Word, b.Word) })
	v := Vector(all[:0])
	for _, l := range all {
		if len(l.Word) > MaxWordBytes {
			return nil, pgerror.New(pgerrcode.ProgramLimitExceeded, "word is too long (%d bytes, max %d bytes)", len(l.Word), MaxWordBytes)
		}
		if n := len(v) - 1; n >= 0 && v[n].Word == l.Word {
			v[n].Positions = append(v[n].Positions, l.Positions...)
		} else {
			v = append(v, Lexeme{l.Word, slices.Clip(l.Positions)})
		}
	}
	for i, l := range v {
		slices.SortFunc(l.Positions, func(a, b Position) int { return cmp.Or(a.Number()-b.Number(), int(b)-int(a)) })
		p := slices.CompactFunc(l.Positions, func(a, b Position) bool { return a.Number() == b.Number() })
		v[i].Positions = p[:min(len(p), MaxPositions)]
	}
	if n := v.size(); n > maxBytes {
		return nil, pgerror.New(pgerrcode.ProgramLimitExceeded, "string is too long for tsvector (%d bytes, max %d bytes)", n, maxBytes)
	}
	return v, nil
}

// size is what the words and positions take in PostgreSQL. Its limit and its order go by that.
func (v Vector) size() int {
	n := 0
	for _, l := range v {
		if n += len(l.Word); len(l.Positions) > 0 {
			n += n%2 + 2 + 2*len(l.Positions)
		}
	}
	return n
}

// Find returns the part of v that has a word, or all words that begin with it.
func (v Vector) Find(word string, prefix bool) Vector {
	from, to := v.span(word, prefix)
	return v[from:to]
}

func (v Vector) span(word string, prefix bool) (from, to int) {
	from = sort.Search(len(v), func(i int) bool { return v[i].Word >= word })
	to = from
	for to < len(v) && (v[to].Word == word || prefix && strings.HasPrefix(v[to].Word, word)) {
		to++
	}
	return from, to
}

// Concat returns v followed by w, which it changes.
func (v Vector) Concat(w Vector) (Vector, error) {
	last := 0
	for _, l := range v {
		if n := len(l.Positions); n > 0 {
			last = max(last, l.Positions[n-1].Number())
		}
	}
	for i, l := range w {
		before := v.Find(l.Word, false)
		full := len(before) > 0 && slices.ContainsFunc(before[0].Positions, func(p Position) bool { return p.Number() == MaxPosition })
		for j, p := range l.Positions {
			if full { // the first word at the last position keeps its weight
				w[i].Positions = l.Positions[:j]
				break
			}
			l.Positions[j] = NewPosition(p.Number()+last, p.Weight())
			full = p.Number()+last >= MaxPosition
		}
	}
	return NewVector(slices.Concat(v, w))
}

// Compare is PostgreSQL's order of tsvector, which has no meaning beyond being an order.
func (v Vector) Compare(w Vector) int {
	if c := cmp.Or(cmp.Compare(4*len(v)+v.size(), 4*len(w)+w.size()), cmp.Compare(len(v), len(w))); c != 0 {
		return c
	}
	return slices.CompareFunc(v, w, func(a, b Lexeme) int {
		return cmp.Or(cmp.Compare(min(len(b.Positions), 1), min(len(a.Positions), 1)), strings.Compare(a.Word, b.Word),
			cmp.Compare(len(b.Positions), len(a.Positions)),
			slices.CompareFunc(b.Positions, a.Positions, func(p, q Position) int {
				return cmp.Or(cmp.Compare(p.Number(), q.Number()), cmp.Compare(p, q))
			}))
	})
}

// ParseVector reads the text of a tsvector.
func ParseVector(text string) (Vector, error) {
	s := scanner{text: text, typeName: "tsvector"}
	var all []Lexeme
	for s.skipSpace() {
		word, err := s.word(":", true)
		if err != nil {
			return nil, err
		}
		l := Lexeme{Word: word}
		for more := s.take(':'); more; more = s.take(',') {
			p, err := s.position()
			if err != nil {
				return nil, err
			}
			l.Positions = append(l.Positions, p)
		}
		if all = append(all, l); len(all) > maxBytes {
			return nil, pgerror.New(pgerrcode.ProgramLimitExceeded, "string is too long for tsvector (%d bytes, max %d bytes)", len(text), maxBytes)
		}
	}
	return NewVector(all)
}

// AppendText appends the text of a tsvector.
func (v Vector) AppendText(dst []byte) []byte {
	for i, l := range v {
		if i > 0 {
			dst = append(dst, ' ')
		}
		dst = appendQuoted(dst, l.Word)
		separator := byte(':')
		for _, p := range l.Positions {
			dst, separator = strconv.AppendInt(append(dst, separator), int64(p.Number()), 10), ','
			if p.Weight() > 0 {
				dst = append(dst, p.Weight().Letter())
			}
		}
	}
	return dst
}

// Encode returns the binary form.
func (v Vector) Encode() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+3*len(v)+v.size()), uint32(len(v)))
	for _, l := range v {
		b = binary.BigEndian.AppendUint16(append(append(b, l.Word...), 0), uint16(len(l.Positions)))
		for _, p := range l.Positions {
			b = binary.BigEndian.AppendUint16(b, uint16(p))
		}
	}
	return b
}

// DecodeVector reads the binary form. The lexemes are in the order of the input: NewVector sorts those of a client.
func DecodeVector(b []byte) (Vector, error) {
	r := reader{rest: string(b)}
	n := r.number(4)
	if n > min(len(b)/4, maxBytes) {
		return nil, errBinary("tsvector")
	}
	v, positions := make(Vector, n), make([]Position, 0, min(len(b), maxBytes)/2)
	for i := 0; i < n && !r.failed; i++ {
		v[i].Word = r.word()
		from := len(positions)
		for count := r.number(2); count > 0 && !r.failed; count-- {
			p := Position(r.number(2))
			positions, r.failed = append(positions, p), r.failed || p.Number() == 0
		}
		v[i].Positions = slices.Clip(positions[from:])
	}
	if r.failed || r.rest != "" {
		return nil, errBinary("tsvector")
	}
	return v, nil
}
