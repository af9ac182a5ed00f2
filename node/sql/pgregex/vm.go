package pgregex

import (
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// machine matches long strings. Package regexp can't be interrupted, and only finds all
// matches at once; this machine asks every few thousand steps whether the statement was
// canceled, and can begin anywhere in the string. It simulates the expression's NFA, all
// threads side by side (Pike's algorithm), and takes the same match as package regexp does.
type machine struct {
	re      *Regexp
	meter   Meter
	s       string
	matched bool
	caps    []int // of the match so far
	cur     threads
	next    threads
	free    []*thread
	steps   int
}

// threads is a set of program counters in order of preference.
type threads struct {
	sparse []uint32
	dense  []threadAt
}

type threadAt struct {
	pc uint32
	t  *thread // nil: the instruction only led on
}

type thread struct {
	inst *syntax.Inst
	caps []int
}

// vmCheck is after how many thread steps the machine looks whether it is to stop.
const vmCheck = 1 << 16

func newMachine(meter Meter, re *Regexp, s string, ncap int) *machine {
	n := len(re.prog.Inst)
	m := &machine{re: re, meter: meter, s: s, caps: make([]int, ncap)}
	m.cur = threads{make([]uint32, n), make([]threadAt, 0, n)}
	m.next = threads{make([]uint32, n), make([]threadAt, 0, n)}
	return m
}

// vmBytes is what a machine takes: its thread lists, and captures for each thread.
func vmBytes(re *Regexp, ncap int) int64 {
	return int64(len(re.prog.Inst)) * int64(2*(4+16)+40+8*ncap)
}

func (m *machine) rune(pos int) (rune, int) {
	if pos >= len(m.s) {
		return -1, 0
	}
	if c := m.s[pos]; c < utf8.RuneSelf {
		return rune(c), 1
	}
	return utf8.DecodeRuneInString(m.s[pos:])
}

// find looks for the first match from pos on; its places are in caps.
func (m *machine) find(pos int) bool {
	m.matched = false
	for i := range m.caps {
		m.caps[i] = -1
	}
	start := m.re.prog.StartCond()
	if start == ^syntax.EmptyOp(0) {
		return false
	}
	before := rune(-1)
	if pos > 0 {
		before, _ = utf8.DecodeLastRuneInString(m.s[:pos])
	}
	for {
		if len(m.cur.dense) == 0 {
			if m.matched || start&syntax.EmptyBeginText != 0 && pos != 0 {
				break
			}
			if p := m.re.literal; p != "" {
				i := strings.Index(m.s[pos:], p)
				if i < 0 {
					break
				}
				if pos += i; i > 0 {
					before, _ = utf8.DecodeLastRuneInString(m.s[:pos])
				}
			}
		}
		c, width := m.rune(pos)
		if !m.matched {
			if len(m.caps) > 0 {
				m.caps[0] = pos
			}
			m.add(&m.cur, uint32(m.re.prog.Start), pos, m.caps, syntax.EmptyOpContext(before, c), nil)
		}
		after := rune(-1)
		if width > 0 {
			after, _ = m.rune(pos + width)
		}
		if m.steps += len(m.cur.dense) + 1; m.steps >= vmCheck {
			if m.steps = 0; m.meter.Stop() {
				return false
			}
		}
		m.step(pos, pos+width, c, syntax.EmptyOpContext(c, after))
		if width == 0 || len(m.caps) == 0 && m.matched {
			break
		}
		pos += width
		before = c
		m.cur, m.next = m.next, m.cur
	}
	m.drop(&m.cur, 0)
	m.drop(&m.next, 0)
	return m.matched
}

// drop ends the threads from the i-th on.
func (m *machine) drop(q *threads, i int) {
	for _, d := range q.dense[i:] {
		if d.t != nil {
			m.free = append(m.free, d.t)
		}
	}
	q.dense = q.dense[:0]
}

// step moves all threads over the character c at pos.
func (m *machine) step(pos, nextPos int, c rune, cond syntax.EmptyOp) {
	longest := m.re.longest
	for j := 0; j < len(m.cur.dense); j++ {
		t := m.cur.dense[j].t
		if t == nil {
			continue
		}
		if longest && m.matched && len(t.caps) > 0 && m.caps[0] < t.caps[0] {
			m.free = append(m.free, t) // began later than what matched
			continue
		}
		ok := false
		switch i := t.inst; i.Op {
		case syntax.InstMatch:
			if len(t.caps) > 0 && (!longest || !m.matched || m.caps[1] < pos) {
				t.caps[1] = pos
				copy(m.caps, t.caps)
			}
			m.matched = true
			if !longest { // the threads behind it are less preferred
				m.free = append(m.free, t)
				m.drop(&m.cur, j+1)
				return
			}
		case syntax.InstRune:
			ok = c >= 0 && i.MatchRune(c)
		case syntax.InstRune1:
			ok = c == i.Rune[0]
		case syntax.InstRuneAny:
			ok = c >= 0
		case syntax.InstRuneAnyNotNL:
			ok = c >= 0 && c != '\n'
		}
		if ok {
			t = m.add(&m.next, t.inst.Out, nextPos, t.caps, cond, t)
		}
		if t != nil {
			m.free = append(m.free, t)
		}
	}
	m.cur.dense = m.cur.dense[:0]
}

// add follows the instructions that take no character from pc on, and adds a thread for each
// that does. It may use t for the first of them; it returns t if it did not.
func (m *machine) add(q *threads, pc uint32, pos int, caps []int, cond syntax.EmptyOp, t *thread) *thread {
	for pc != 0 {
		if j := q.sparse[pc]; int(j) < len(q.dense) && q.dense[j].pc == pc {
			return t
		}
		j := len(q.dense)
		q.sparse[pc] = uint32(j)
		q.dense = append(q.dense, threadAt{pc: pc})
		i := &m.re.prog.Inst[pc]
		switch i.Op {
		case syntax.InstFail:
			return t
		case syntax.InstAlt, syntax.InstAltMatch:
			t = m.add(q, i.Out, pos, caps, cond, t)
			pc = i.Arg
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(i.Arg)&^cond != 0 {
				return t
			}
			pc = i.Out
		case syntax.InstNop:
			pc = i.Out
		case syntax.InstCapture:
			if int(i.Arg) < len(caps) {
				old := caps[i.Arg]
				caps[i.Arg] = pos
				m.add(q, i.Out, pos, caps, cond, nil)
				caps[i.Arg] = old
				return t
			}
			pc = i.Out
		default:
			if t == nil {
				t = m.thread()
			}
			t.inst = i
			if len(caps) > 0 && &t.caps[0] != &caps[0] {
				copy(t.caps, caps)
			}
			q.dense[j].t = t
			return nil
		}
	}
	return t
}

func (m *machine) thread() *thread {
	if n := len(m.free); n > 0 {
		t := m.free[n-1]
		m.free = m.free[:n-1]
		return t
	}
	return &thread{caps: make([]int, len(m.caps))}
}
