package pgregex

import (
	"fmt"
	"regexp/syntax"
)

// How PostgreSQL divides a match among groups
//
// Package regexp prefers what a backtracking search finds first. PostgreSQL divides a match from the
// left: each part takes as much as it can while the rest still matches what is left, or as little if it
// is not greedy. A part is a group, or all that is between groups; x+ with groups in it is x* and
// then x, whose groups count; of alternatives the first that fits is taken. '(a|ab)(b?)' divides "ab"
// into "ab" and "" there, and into "a" and "b" here. Where the two may differ, the match is divided again
// (divide.go), by a tree of parts that is made as PostgreSQL makes it.

// traits are what counts about a part when an expression is divided.
type traits uint8

const (
	longer  traits = 1 << iota // prefers the longest match
	shorter                    // prefers the shortest match
	mixed                      // has both within
	grouped                    // has groups within

	preference = longer | shorter
)

// up returns the traits that a part passes on to what is around it.
func (f traits) up() traits {
	out := f &^ preference
	if f&preference == preference {
		out |= mixed
	}
	return out
}

// with returns the traits of a part that begins with f and goes on with g: the first preference counts.
func (f traits) with(g traits) traits {
	out := (f | g).up()
	if f&preference != 0 {
		return out | f&preference
	}
	return out | g&preference
}

// atom is an atom or a constraint with its quantifier. Places are in the translated expression.
type atom struct {
	from, to, end int    // to is where the quantifier begins
	group         *part  // what is in parentheses
	number        int    // of the capturing group
	min, max      int    // max < 0: any number
	prefer        traits // of the quantifier
}

// partKind says how a part is divided.
type partKind uint8

const (
	undivided partKind = iota
	sequence           // of two parts
	choice
	repetition // of one part, from no time to max times
)

// part is a node of the tree.
type part struct {
	kind   partKind
	traits traits
	groups []int // that capture all of it
	parts  []*part
	max    int
	src    string // Go's syntax
	prog   *syntax.Prog
}

// level is an expression in parentheses, or the whole, as far as it was read.
type level struct {
	from     int
	number   int // of the capturing group
	branches []*part
	atoms    []atom
}

// endBranch makes a part of the atoms since the last |.
func (t *translator) endBranch() {
	l := &t.open[len(t.open)-1]
	l.branches = append(l.branches, t.branch(l.atoms))
	l.atoms = nil
}

// endLevel makes a part of the last level.
func (t *translator) endLevel() *part {
	t.endBranch()
	l := t.open[len(t.open)-1]
	t.open = t.open[:len(t.open)-1]
	if len(l.branches) == 1 {
		return l.branches[0]
	}
	p := &part{kind: choice, traits: longer, parts: l.branches}
	for _, b := range l.branches {
		p.traits |= (p.traits | b.traits).up()
	}
	if p.traits&(mixed|grouped) == 0 {
		p.kind = undivided
	}
	return p
}

// branch divides a sequence: what comes before the first atom that needs a part of its own, that atom,
// and the rest.
func (t *translator) branch(atoms []atom) *part {
	if len(atoms) == 0 {
		return &part{}
	}
	src := t.out.String()
	end := atoms[len(atoms)-1].end
	head := &part{}
	i := 0
	for ; i < len(atoms); i++ {
		a := &atoms[i]
		if a.max == 0 {
			continue
		}
		f := head.traits | a.prefer | a.traits()
		if a.number > 0 || f.up()&(mixed|grouped) != 0 {
			break
		}
		head.traits = f
	}
	head.src = src[atoms[0].from:end]
	if i == len(atoms) {
		return head
	}
	head.src = src[atoms[0].from:atoms[i].from]
	tail := t.quantified(&atoms[i])
	if i+1 < len(atoms) {
		f, rest := atoms[i].prefer.with(atoms[i].traits()), t.branch(atoms[i+1:])
		both := &part{kind: sequence, traits: f | f.with(rest.traits), parts: []*part{tail, rest}}
		if i > 0 && tail.kind == undivided && rest.kind == undivided && (tail.traits|rest.traits).up()&(mixed|grouped) == 0 {
			both = &part{traits: tail.traits.with(rest.traits)}
		}
		both.src = src[atoms[i].from:end]
		tail = both
	}
	if i == 0 {
		return tail
	}
	return &part{kind: sequence, traits: head.traits | head.traits.with(tail.traits), parts: []*part{head, tail}, src: src[atoms[0].from:end]}
}

func (a *atom) traits() traits {
	switch {
	case a.group == nil:
		return 0
	case a.number > 0:
		return a.group.traits | grouped
	}
	return a.group.traits
}

// quantified returns the part of an atom.
func (t *translator) quantified(a *atom) *part {
	src := t.out.String()
	x := &part{}
	if a.group != nil {
		*x = *a.group
	}
	if x.src = src[a.from:a.to]; a.number > 0 {
		x.traits |= grouped
		x.groups = append(x.groups[:len(x.groups):len(x.groups)], a.number)
	}
	own := x.traits & (preference | mixed)
	if a.min == 1 && a.max == 1 && (a.prefer == 0 || own == 0 || own == a.prefer) {
		return x
	}
	f := a.prefer.with(x.traits)
	switch all := src[a.from:a.end]; {
	case x.traits&grouped == 0:
		return &part{traits: f, src: all}
	case a.min > 0:
		before := &part{traits: f & preference, src: fmt.Sprintf("(?:%s){%d,", x.src, a.min-1)}
		if a.max > 0 {
			before.src += fmt.Sprint(a.max - 1)
		}
		before.src += "}"
		return &part{kind: sequence, traits: f, parts: []*part{before, x}, src: all}
	default:
		return &part{kind: repetition, traits: f, parts: []*part{x}, max: a.max, src: all}
	}
}

// compile makes the programs that dividing the part needs, and adds to size what they take.
func (p *part) compile(meter Meter, prefix string, size *int64) error {
	if p.traits&grouped == 0 {
		p.parts = nil // nobody divides it
		return nil
	}
	for _, q := range p.parts {
		if meter.Stop() {
			return meter.Refusal()
		}
		if err := q.program(meter, prefix); err != nil {
			return err
		}
		n := partBytes + int64(len(q.src)) + programBytes(q.prog)
		if err := grow(meter, n); err != nil {
			return err
		}
		*size += n
		if err := q.compile(meter, prefix, size); err != nil {
			return err
		}
	}
	return nil
}

// partBytes is what a part takes without its program.
const partBytes = 128

// program makes the program of one part. What is charged meanwhile is for the tree, which is garbage afterwards.
func (p *part) program(meter Meter, prefix string) error {
	defer meter.Release(meter.Held())
	if err := grow(meter, patternBytes*int64(len(p.src))); err != nil {
		return err
	}
	tree, err := syntax.Parse(prefix+"(?:"+p.src+")", syntax.Perl)
	if err != nil {
		return err
	}
	if err := grow(meter, stepBytes*regexSteps(tree)); err != nil {
		return err
	}
	p.prog, err = syntax.Compile(tree.Simplify())
	return err
}
