package pgsearch

import "slices"

// Document says where the words of a query are.
type Document interface {
	// Has reports whether an operand matches.
	Has(operand *Query) bool
	// Places returns the ascending numbers of the words that match an operand. known is false if a word matches
	// whose positions are not stored.
	Places(operand *Query) (numbers []int, known bool)
}

// Matches reports whether a document satisfies the query. None satisfies the empty one.
func (q *Query) Matches(d Document) bool {
	switch {
	case q == nil:
		return false
	case q.Op == Operand:
		return d.Has(q)
	case q.Op == Not:
		return !q.Right.Matches(d)
	case q.Op == And:
		return q.Left.Matches(d) && q.Right.Matches(d)
	case q.Op == Or:
		return q.Left.Matches(d) || q.Right.Matches(d)
	}
	p := q.places(d)
	return !p.unknown && !p.nowhere()
}

// places is where a part of a phrase matches: at numbers or, if negated, everywhere else. A match ends at its
// number, and begins width words before.
type places struct {
	numbers          []int
	width            int
	negated, unknown bool
}

func (p places) nowhere() bool { return len(p.numbers) == 0 && !p.negated && !p.unknown }

func (q *Query) places(d Document) places {
	switch q.Op {
	case Operand:
		numbers, known := d.Places(q)
		return places{numbers: numbers, unknown: !known}
	case Not:
		p := q.Right.places(d)
		p.negated = !p.negated
		return p
	}
	left := q.Left.places(d)
	if q.Op != Or && left.nowhere() {
		return places{}
	}
	right := q.Right.places(d)
	switch {
	case right.nowhere() && (q.Op != Or || left.nowhere()):
		return places{}
	case left.unknown || right.unknown:
		return places{unknown: true}
	case q.Op == Phrase:
		return both(left, right, q.Distance+right.width, 0, q.Distance+left.width+right.width)
	case left.nowhere():
		left.width = 0
	case right.nowhere():
		right.width = 0
	}
	width := max(left.width, right.width)
	if q.Op == And {
		return both(left, right, width-left.width, width-right.width, width)
	}
	left.negated, right.negated = !left.negated, !right.negated // a | b is !(!a & !b)
	p := both(left, right, width-left.width, width-right.width, width)
	p.negated = !p.negated
	return p
}

// both returns where two parts match once each is shifted.
func both(a, b places, shiftA, shiftB, width int) places {
	out := places{width: width, negated: a.negated && b.negated}
	for x, y := a.numbers, b.numbers; len(x) > 0 || len(y) > 0; {
		inA := len(y) == 0 || len(x) > 0 && x[0]+shiftA <= y[0]+shiftB
		inB := len(x) == 0 || len(y) > 0 && y[0]+shiftB <= x[0]+shiftA
		var n int
		if inA {
			n, x = x[0]+shiftA, x[1:]
		}
		if inB {
			n, y = y[0]+shiftB, y[1:]
		}
		if matches := inA != a.negated && inB != b.negated; matches != out.negated {
			out.numbers = append(out.numbers, n)
		}
	}
	return out
}

func (q *Query) accepts(p Position) bool { return q.Weights == 0 || q.Weights&(1<<p.Weight()) != 0 }

// Match is the operator @@.
func (v Vector) Match(meter Meter, q *Query) bool { return q.Matches(meteredVector{v, meter}) }

// meteredVector is a Document. It checks for cancellation at prefixes: only they can match much of a vector.
type meteredVector struct {
	Vector
	meter Meter
}

func (v meteredVector) find(operand *Query) Vector {
	if operand.Prefix && v.meter.Stop() {
		return nil
	}
	return v.Find(operand.Word, operand.Prefix)
}

// Has implements Document. A lexeme without positions has every weight.
func (v meteredVector) Has(operand *Query) bool {
	return slices.ContainsFunc(v.find(operand), func(l Lexeme) bool {
		return len(l.Positions) == 0 || slices.ContainsFunc(l.Positions, operand.accepts)
	})
}

// Places implements Document.
func (v meteredVector) Places(operand *Query) (numbers []int, known bool) {
	for _, l := range v.find(operand) {
		if len(l.Positions) == 0 {
			return nil, false
		}
		for _, p := range l.Positions {
			if operand.accepts(p) {
				numbers = append(numbers, p.Number())
			}
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), true
}

// Window is a Document to which words are added, at either end. It has the places of each operand.
type Window map[*Query][]int

// Add notes that the word with a number matches an operand.
func (w Window) Add(operand *Query, number int) {
	if at, found := slices.BinarySearch(w[operand], number); !found {
		w[operand] = slices.Insert(w[operand], at, number)
	}
}

// Has implements Document.
func (w Window) Has(operand *Query) bool { return len(w[operand]) > 0 }

// Places implements Document.
func (w Window) Places(operand *Query) (numbers []int, known bool) { return w[operand], true }
