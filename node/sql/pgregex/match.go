package pgregex

import (
	"regexp"
	"regexp/syntax"
	"sync"
)

// Regexp is a compiled expression. It is safe for concurrent use.
type Regexp struct {
	std     *regexp.Regexp
	prog    *syntax.Prog // what std runs, for the machine
	literal string       // what every match begins with
	longest bool
	empty   bool // may match nothing, at least at some places
	size    int64
	// shortest: std finds where a match begins, but perhaps not its shortest end.
	shortest bool
	divided  bool  // std may find other groups than PostgreSQL
	tree     *part // finds them; only CompileGroups makes it
	dividers sync.Pool
}

// captures completes a match by its end, and by the places of its groups if there is a tree.
func (re *Regexp) captures(meter Meter, s string, m []int) []int {
	if m == nil || re.tree == nil && !re.shortest {
		return m
	}
	defer meter.Release(meter.Held())
	if !meter.Charge(dividerBytes * int64(len(re.prog.Inst))) {
		return m
	}
	d, ok := re.dividers.Get().(*divider)
	if !ok {
		d = &divider{}
	}
	d.meter, d.s, d.caps = meter, s, m
	if re.shortest {
		m[1] = max(m[0], d.end(re.prog, m[0], m[0], len(s), true))
	}
	for i := range m[2:] {
		m[2+i] = -1
	}
	if re.tree != nil {
		d.divide(re.tree, m[0], m[1])
	}
	d.meter, d.s, d.caps = nil, "", nil
	re.dividers.Put(d)
	return m
}

// smallResult is the size below which the list of all matches is not charged.
const smallResult = 32 << 10

// Strings that are longer, or take more steps with their expression, are matched by the machine.
const (
	longString = 1 << 18
	longMatch  = 1 << 23
)

func (re *Regexp) long(s string) bool {
	return re.shortest || len(s) > longString || len(s)*len(re.prog.Inst) > longMatch
}

// vm returns a machine that finds ncap places; nil if there is no memory for it.
func (re *Regexp) vm(meter Meter, s string, ncap int) *machine {
	if !meter.Charge(vmBytes(re, ncap)) {
		return nil
	}
	return newMachine(meter, re, s, ncap)
}

// Match reports whether s has a match.
func (re *Regexp) Match(meter Meter, s string) bool {
	if !re.long(s) {
		return re.std.MatchString(s)
	}
	m := re.vm(meter, s, 0)
	return m != nil && m.find(0)
}

// First returns the byte offsets of the first match and of its groups, in pairs; nil if there is
// no match. A group that took no part has -1.
func (re *Regexp) First(meter Meter, s string) []int {
	if !re.long(s) {
		return re.captures(meter, s, re.std.FindStringSubmatchIndex(s))
	}
	defer meter.Release(meter.Held()) // the machine is garbage then
	if m := re.vm(meter, s, 2*(re.std.NumSubexp()+1)); m != nil && m.find(0) {
		return re.captures(meter, s, m.caps)
	}
	return nil
}

// All calls f with the offsets of each match from the offset from on, until f returns false. f must
// not keep them. What is before from still counts for constraints such as ^.
func (re *Regexp) All(meter Meter, s string, from int, f func(m []int) bool) {
	if from == 0 && !re.long(s) {
		ncap := re.std.NumSubexp() + 1
		size := int64(len(s)+1) * int64(24+16*ncap)
		if size < smallResult || meter.Charge(size) {
			for _, m := range re.std.FindAllStringSubmatchIndex(s, -1) {
				if !f(re.captures(meter, s, m)) {
					return
				}
			}
		}
		return
	}
	re.allLong(meter, s, from, f)
}

// allLong is All on the machine.
func (re *Regexp) allLong(meter Meter, s string, from int, f func(m []int) bool) {
	m := re.vm(meter, s, 2*(re.std.NumSubexp()+1))
	if m == nil {
		return
	}
	for pos, end := from, -1; pos <= len(s) && m.find(pos); {
		re.captures(meter, s, m.caps)
		accept := true
		if m.caps[1] == pos {
			accept = m.caps[0] != end // an empty match right behind another one is none
			_, width := m.rune(pos)
			pos += max(width, 1)
		} else {
			pos = m.caps[1]
		}
		end = m.caps[1]
		if accept && !f(m.caps) {
			return
		}
	}
}

// AllMatches is All with PostgreSQL's idea of empty matches: one may come right after
// another match.
func (re *Regexp) AllMatches(meter Meter, s string, from int, f func(m []int) bool) {
	if !re.empty {
		re.All(meter, s, from, f)
		return
	}
	// behind looks for an empty match at the end of a match, unless the next begins there.
	last, on := -1, true
	var vm *machine
	behind := func(next int) {
		if last < 0 || last == next {
			return
		}
		if vm == nil {
			if vm = re.vm(meter, s, 2*(re.std.NumSubexp()+1)); vm == nil {
				on = false
				return
			}
		}
		if vm.find(last) && vm.caps[0] == last {
			if e := re.captures(meter, s, vm.caps); e[1] == last {
				on = f(e)
			}
		}
	}
	re.All(meter, s, from, func(m []int) bool {
		if behind(m[0]); !on {
			return false
		}
		last = -1
		if m[0] != m[1] {
			last = m[1]
		}
		on = f(m)
		return on
	})
	if on {
		behind(-1)
	}
}
