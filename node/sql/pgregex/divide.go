package pgregex

import (
	"regexp/syntax"
	"unicode/utf8"
)

// divider finds the groups of a match by the tree of its expression's parts. It simulates the parts'
// NFAs over the match, within the whole string, for constraints may look around it.
type divider struct {
	meter Meter
	s     string
	caps  []int
	steps int
	// Threads of the part that is looked at, and of the one behind it.
	cur, next, cur2, next2 marked
}

// marked is a set of threads in order of preference, each with a place that it remembers.
type marked struct {
	sparse  []uint32
	dense   []markedThread
	matched int // the place of the first thread that has matched; below 0: none has
}

type markedThread struct {
	pc   uint32
	mark int
}

const (
	// dividerBytes is what the four sets take for each step of the expression.
	dividerBytes = 4 * (4 + 16)
	// deadBytes is what a place takes in a map, which is at times half empty.
	deadBytes = 64
)

func (q *marked) reset(p *syntax.Prog) {
	if len(q.sparse) < len(p.Inst) {
		q.sparse = make([]uint32, len(p.Inst))
	}
	q.dense, q.matched = q.dense[:0], -1
}

// add adds the threads that begin at pc, as far as no character is taken.
func (q *marked) add(p *syntax.Prog, pc uint32, mark int, cond syntax.EmptyOp) {
	for {
		if j := q.sparse[pc]; int(j) < len(q.dense) && q.dense[j].pc == pc {
			return
		}
		q.sparse[pc] = uint32(len(q.dense))
		q.dense = append(q.dense, markedThread{pc, mark})
		switch i := &p.Inst[pc]; i.Op {
		case syntax.InstAlt, syntax.InstAltMatch:
			q.add(p, i.Out, mark, cond)
			pc = i.Arg
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(i.Arg)&^cond != 0 {
				return
			}
			pc = i.Out
		case syntax.InstNop, syntax.InstCapture:
			pc = i.Out
		case syntax.InstMatch:
			if q.matched < 0 {
				q.matched = mark
			}
			return
		default:
			return
		}
	}
}

// step adds to q what the threads of from become over the character c.
func (q *marked) step(p *syntax.Prog, from *marked, c rune, cond syntax.EmptyOp) {
	for _, t := range from.dense {
		switch i := &p.Inst[t.pc]; i.Op {
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if i.MatchRune(c) {
				q.add(p, i.Out, t.mark, cond)
			}
		}
	}
}

// runes are the characters on both sides of a place.
type runes struct {
	before, after rune
	width         int // of after
}

func (d *divider) at(pos int) (r runes) {
	r.before, r.after = -1, -1
	if pos > 0 {
		r.before, _ = utf8.DecodeLastRuneInString(d.s[:pos])
	}
	if pos < len(d.s) {
		r.after, r.width = utf8.DecodeRuneInString(d.s[pos:])
	}
	return r
}

func (r runes) cond() syntax.EmptyOp { return syntax.EmptyOpContext(r.before, r.after) }

// stop reports whether the statement was canceled.
func (d *divider) stop(n int) bool {
	if d.steps += n + 1; d.steps < vmCheck {
		return false
	}
	d.steps = 0
	return d.meter.Stop()
}

// end returns where a match of p ends that begins at from: the last such place up to to, or the first
// that is at least least; below 0 if there is none.
func (d *divider) end(p *syntax.Prog, from, least, to int, first bool) int {
	found := -1
	d.cur.reset(p)
	r := d.at(from)
	d.cur.add(p, uint32(p.Start), 0, r.cond())
	for pos := from; ; {
		if d.cur.matched >= 0 && pos >= least {
			if found = pos; first {
				return found
			}
		}
		if pos >= to || len(d.cur.dense) == 0 || d.stop(len(d.cur.dense)) {
			return found
		}
		c := r.after
		pos += r.width
		r = d.at(pos)
		d.next.reset(p)
		d.next.step(p, &d.cur, c, r.cond())
		d.cur, d.next = d.next, d.cur
	}
}

// split returns where the first part of a sequence ends: the last or the first place at which the
// second one matches the rest.
func (d *divider) split(p, q *syntax.Prog, from, to int, first bool) int {
	d.cur.reset(p)
	d.cur2.reset(q)
	r := d.at(from)
	d.cur.add(p, uint32(p.Start), 0, r.cond())
	if d.cur.matched >= 0 {
		d.cur2.add(q, uint32(q.Start), from, r.cond())
	}
	for pos := from; pos < to; {
		if d.stop(len(d.cur.dense) + len(d.cur2.dense)) {
			return -1
		}
		c := r.after
		pos += r.width
		r = d.at(pos)
		cond := r.cond()
		d.next.reset(p)
		d.next.step(p, &d.cur, c, cond)
		d.next2.reset(q)
		if d.next.matched >= 0 && !first {
			d.next2.add(q, uint32(q.Start), pos, cond)
		}
		d.next2.step(q, &d.cur2, c, cond)
		if d.next.matched >= 0 && first {
			d.next2.add(q, uint32(q.Start), pos, cond)
		}
		d.cur, d.next, d.cur2, d.next2 = d.next, d.cur, d.next2, d.cur2
	}
	return d.cur2.matched
}

// divide finds the groups of a part that matches all of [from, to).
func (d *divider) divide(p *part, from, to int) {
	for _, g := range p.groups {
		d.caps[2*g], d.caps[2*g+1] = from, to
	}
	if p.traits&grouped == 0 {
		return
	}
	switch p.kind {
	case sequence:
		l, r := p.parts[0], p.parts[1]
		if mid := d.split(l.prog, r.prog, from, to, l.traits&shorter != 0); mid >= 0 {
			d.divide(l, from, mid)
			d.divide(r, mid, to)
		}
	case choice:
		for _, q := range p.parts {
			if d.end(q.prog, from, to, to, false) == to {
				d.divide(q, from, to)
				return
			}
		}
	case repetition:
		x, last := p.parts[0], -1
		if from < to {
			last = d.last(p, from, to)
		} else if x.traits&shorter == 0 && d.end(x.prog, from, to, to, false) == to {
			last = from // once rather than never, if it can match nothing
		}
		if last >= 0 {
			d.divide(x, last, to)
		}
	}
}

// last returns where the last repetition begins. Each takes as much, or as little, as it can while
// others match the rest.
func (d *divider) last(p *part, from, to int) int {
	x := p.parts[0]
	first := x.traits&shorter != 0
	type place struct{ pos, n int }
	defer d.meter.Release(d.meter.Held())
	dead := map[place]bool{} // the rest does not match from there, after n repetitions
	ends := append(make([]int, 0, 32), from)
	least, most := from+1, to
	for len(ends) > 0 {
		n := len(ends) - 1
		begin, end := ends[n], -1
		if least <= most && (p.max < 0 || n < p.max) {
			end = d.end(x.prog, begin, least, most, first)
		}
		switch {
		case end == to:
			return begin
		case end >= 0 && !dead[place{end, d.counted(p, n+1)}]:
			ends = d.push(ends, end)
			least, most = end+1, to
		case end >= 0:
			least, most = d.beyond(begin, end, to, first)
		default: // another end for the one before
			if dead[place{begin, d.counted(p, n)}] = true; len(dead)%64 == 0 {
				d.meter.Charge(64 * deadBytes)
			}
			if ends = ends[:n]; n > 0 {
				least, most = d.beyond(ends[n-1], begin, to, first)
			}
		}
		if d.meter.Refused() {
			return -1
		}
	}
	return -1
}

// push appends to a list that can have a place for each character of the string, and charges it.
func (d *divider) push(list []int, pos int) []int {
	if n := cap(list); len(list) == n {
		if !d.meter.Charge(8 * 2 * int64(n)) {
			return list
		}
		list = append(make([]int, 0, 2*n), list...)
		d.meter.Charge(-8 * int64(n)) // the old one
	}
	return append(list, pos)
}

func (d *divider) counted(p *part, n int) int {
	if p.max < 0 {
		return 0
	}
	return n
}

// beyond returns the places for the next try after an end that did not do.
func (d *divider) beyond(begin, end, to int, first bool) (least, most int) {
	if first {
		return end + 1, to
	}
	return begin + 1, end - 1
}
