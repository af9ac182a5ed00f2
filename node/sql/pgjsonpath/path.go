// Package pgjsonpath reads and prints the SQL/JSON paths of the type jsonpath. Package pathexec evaluates them.
package pgjsonpath

import (
	"math"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgregex"
)

// Path is a jsonpath.
type Path struct {
	Strict bool
	First  *Step
}

// Kind says what a Step is.
type Kind uint8

// The values of Kind. Those from Or on are predicates.
const (
	Root     Kind = iota // $
	Current              // @
	Last                 // last
	Constant             // Text is null, true or false
	Number
	String
	Variable
	Member      // .Text
	AnyMember   // .*
	AnyElement  // [*]
	Elements    // [Subscripts]
	Descendants // .**{From to To}
	Filter      // ?(Left)
	Method      // .Text(), or .datetime(Left)
	Sign        // Text Left
	Arithmetic  // Left Text Right
	Or
	And
	Comparison // Left Text Right
	StartsWith
	LikeRegex // Left like_regex Text flag Flags
	Not
	IsUnknown
	Exists
)

// LastLevel is "last" as a level of Descendants.
const LastLevel = math.MaxUint32

// Step yields items. Next, if there is one, is applied to each of them.
type Step struct {
	Kind        Kind
	Text, Flags string
	Number      *apd.Decimal
	Left, Right *Step
	Subscripts  []Subscript
	From, To    uint32
	Next        *Step
	// Regex has the meaning of Flags.
	Regex pgregex.Options
}

// Subscript is an index, or with To a range of them.
type Subscript struct{ From, To *Step }

// Predicate reports whether the step itself yields true, false or unknown.
func (s *Step) Predicate() bool { return s.Kind >= Or }

// Priorities of operators; higher ones bind more tightly.
const (
	orPriority = iota
	andPriority
	comparisonPriority
	sumPriority
	productPriority
	signPriority
	noOperator
)

func (s *Step) priority() int {
	switch s.Kind {
	case Or:
		return orPriority
	case And:
		return andPriority
	case Comparison, StartsWith:
		return comparisonPriority
	case Sign:
		return signPriority
	case Arithmetic:
		if s.Text == "+" || s.Text == "-" {
			return sumPriority
		}
		return productPriority
	}
	return noOperator
}

// Text returns the path as PostgreSQL prints it. quote appends a JSON string. Parse reads the text as the same
// path, so it has parentheses in some places where PostgreSQL 15 forgets them.
func (p *Path) Text(quote func(dst []byte, s string) []byte) string {
	w := printer{quote: quote}
	if p.Strict {
		w.write("strict ")
	}
	w.steps(p.First, true)
	return string(w.b)
}

type printer struct {
	b     []byte
	quote func([]byte, string) []byte
}

func (w *printer) write(parts ...string) {
	for _, s := range parts {
		w.b = append(w.b, s...)
	}
}

func (w *printer) quoted(before, s string) { w.b = w.quote(append(w.b, before...), s) }

func (w *printer) within(before string, s *Step, after string) {
	w.write(before)
	w.steps(s, false)
	w.write(after)
}

// steps prints a step and those after it. enclose asks for parentheses if it is an operator.
func (w *printer) steps(s *Step, enclose bool) {
	enclose = enclose && s.Kind >= Sign && s.Kind <= LikeRegex || s.Next != nil && (s.Kind == Number || s.Kind >= Sign)
	if enclose {
		w.write("(")
	}
	if w.step(s); enclose {
		w.write(")")
	}
	for s = s.Next; s != nil; s = s.Next {
		w.accessor(s)
	}
}

func (w *printer) step(s *Step) {
	operand := func(o *Step) { w.steps(o, o.priority() <= s.priority()) }
	switch s.Kind {
	case Root, Current, Last, Constant:
		w.write(s.Text)
	case Number:
		w.b = pgnumeric.Append(w.b, s.Number)
	case String:
		w.quoted("", s.Text)
	case Variable:
		w.quoted("$", s.Text)
	case Sign:
		w.write(s.Text)
		operand(s.Left)
	case LikeRegex:
		operand(s.Left)
		if w.quoted(" like_regex ", s.Text); s.Flags != "" {
			w.quoted(" flag ", s.Flags)
		}
	case Not:
		w.within("!(", s.Left, ")")
	case IsUnknown:
		w.within("(", s.Left, ") is unknown")
	case Exists:
		w.within("exists (", s.Left, ")")
	default:
		operand(s.Left)
		w.write(" ", s.Text, " ")
		operand(s.Right)
	}
}

func (w *printer) accessor(s *Step) {
	switch s.Kind {
	case Member:
		w.quoted(".", s.Text)
	case AnyMember:
		w.write(".*")
	case AnyElement:
		w.write("[*]")
	case Elements:
		before := "["
		for _, sub := range s.Subscripts {
			if w.within(before, sub.From, ""); sub.To != nil {
				w.within(" to ", sub.To, "")
			}
			before = ","
		}
		w.write("]")
	case Descendants:
		w.write(".**", s.levels())
	case Filter:
		w.within("?(", s.Left, ")")
	case Method:
		if w.write(".", s.Text, "("); s.Left != nil {
			w.step(s.Left)
		}
		w.write(")")
	}
}

func (s *Step) levels() string {
	level := func(n uint32) string {
		return strings.Replace(strconv.FormatUint(uint64(n), 10), strconv.FormatUint(LastLevel, 10), "last", 1)
	}
	switch {
	case s.From == 0 && s.To == LastLevel:
		return ""
	case s.From == s.To:
		return "{" + level(s.From) + "}"
	}
	return "{" + level(s.From) + " to " + level(s.To) + "}"
}
