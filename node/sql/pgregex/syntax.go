package pgregex

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// translator writes an ARE as Go's syntax.
type translator struct {
	in       string
	pos      int
	opts     Options
	out      strings.Builder
	prefix   string
	marks    []quantifierMark
	open     []level // the expression and the groups around the current place
	groups   int
	tree     *part
	nested   bool // there are alternatives, or quantifiers of groups
	shortest bool // the expression as a whole takes the shortest match
	wordEnd  bool // the last atom can only end with a word character
}

// quantifierMark is where a quantifier ends in the output, before the ? of a non-greedy one.
type quantifierMark struct {
	end  int
	lazy bool
}

// mixed reports whether there are quantifiers of both kinds, or of the other kind than the whole.
func (t *translator) mixed() bool {
	for _, m := range t.marks {
		if m.lazy != t.shortest {
			return true
		}
	}
	return false
}

// alike returns the output with all quantifiers of the kind of the whole.
func (t *translator) alike() string {
	src := t.out.String()
	var b strings.Builder
	last := 0
	for _, m := range t.marks {
		b.WriteString(src[last:m.end])
		if last = m.end; m.lazy {
			last++
		}
		if t.shortest {
			b.WriteByte('?')
		}
	}
	return b.String() + src[last:]
}

func (t *translator) translate() (string, error) {
	t.open = []level{{}}
	switch {
	case strings.HasPrefix(t.in, "***="):
		t.in, t.opts.literal = t.in[4:], true
	case strings.HasPrefix(t.in, "***:"):
		t.in = t.in[4:]
	case strings.HasPrefix(t.in, "***"):
		return "", errRegex("quantifier operand invalid")
	}
	if !t.opts.literal && strings.HasPrefix(t.in, "(?") && len(t.in) > 2 && t.in[2] >= 'a' && t.in[2] <= 'z' {
		end := strings.IndexByte(t.in, ')')
		if end < 0 {
			return "", errRegex("parentheses () not balanced")
		}
		for _, c := range t.in[2:end] {
			if !t.opts.set(c) {
				return "", errRegex("invalid embedded option")
			}
		}
		t.in = t.in[end+1:]
	}
	t.prefix = "(?"
	if t.opts.Fold {
		t.prefix += "i"
	}
	if t.opts.lineEnds {
		t.prefix += "m"
	}
	if !t.opts.lineDot {
		t.prefix += "s"
	}
	if t.prefix += ")"; t.prefix == "(?)" {
		t.prefix = ""
	}
	if t.opts.literal {
		return t.prefix + regexp.QuoteMeta(t.in), nil
	}
	for t.pos < len(t.in) {
		if err := t.next(); err != nil {
			return "", err
		}
	}
	if len(t.open) > 1 {
		return "", errRegex("parentheses () not balanced")
	}
	t.tree = t.endLevel()
	t.shortest = t.tree.traits&shorter != 0
	return t.prefix + t.alike(), nil
}

// next translates the next atom, quantifier or parenthesis.
func (t *translator) next() error {
	from, c := t.out.Len(), t.in[t.pos]
	switch c {
	case '(':
		t.wordEnd = false
		return t.group()
	case ')', '|':
		t.wordEnd = false
		t.pos++
		t.out.WriteByte(c)
		if c == '|' {
			t.nested = true
			t.endBranch()
		} else {
			t.endGroup()
		}
		return nil
	case '*', '+', '?':
		t.wordEnd = false
		t.pos++
		least, most := 0, -1
		if c == '+' {
			least = 1
		} else if c == '?' {
			most = 1
		}
		return t.quantifier(string(c), least, most, false)
	case '{':
		t.wordEnd = false
		if t.pos+1 < len(t.in) && t.in[t.pos+1] >= '0' && t.in[t.pos+1] <= '9' {
			return t.bounds()
		}
	}
	word, err := t.atom(c)
	t.wordEnd = word
	t.place(from, nil, 0)
	return err
}

// place adds the atom that begins at from to its branch.
func (t *translator) place(from int, group *part, number int) {
	if to := t.out.Len(); to > from {
		l := &t.open[len(t.open)-1]
		l.atoms = append(l.atoms, atom{from: from, to: to, end: to, group: group, number: number, min: 1, max: 1})
	}
}

func (t *translator) endGroup() {
	if len(t.open) > 1 { // more ) than ( is an error that the compiler finds
		l := t.open[len(t.open)-1]
		t.place(l.from, t.endLevel(), l.number)
	}
}

// atom translates an atom or constraint; word says that it can only end with a word character.
func (t *translator) atom(c byte) (word bool, err error) {
	switch c {
	case '\\':
		return t.escape(false)
	case '[':
		return false, t.bracket()
	case '#':
		if t.opts.expanded {
			for t.pos < len(t.in) && t.in[t.pos] != '\n' {
				t.pos++
			}
			return false, nil
		}
	case ' ', '\t', '\n', '\r', '\v', '\f':
		if t.opts.expanded {
			t.pos++
			return false, nil
		}
	case '^', '.':
		t.pos++
		t.out.WriteByte(c)
		return false, nil
	case '$':
		t.pos++
		if t.opts.lineEnds {
			t.out.WriteByte('$')
		} else {
			t.out.WriteString(`\z`)
		}
		return false, nil
	}
	_, n := utf8.DecodeRuneInString(t.in[t.pos:])
	t.out.WriteString(regexp.QuoteMeta(t.in[t.pos : t.pos+n]))
	t.pos += n
	return isWordByte(c), nil
}

func isWordByte(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

func (t *translator) group() error {
	rest := t.in[t.pos:]
	switch {
	case strings.HasPrefix(rest, "(?:"):
		t.open = append(t.open, level{from: t.out.Len()})
		t.out.WriteString("(?:")
		t.pos += 3
	case strings.HasPrefix(rest, "(?#"):
		end := strings.IndexByte(rest, ')')
		if end < 0 {
			return errRegex("parentheses () not balanced")
		}
		t.pos += end + 1
	case strings.HasPrefix(rest, "(?=") || strings.HasPrefix(rest, "(?!") || strings.HasPrefix(rest, "(?<"):
		return errRegexUnsupported("lookahead or lookbehind constraints")
	case strings.HasPrefix(rest, "(?"):
		return errRegex("quantifier operand invalid")
	default:
		t.groups++
		t.open = append(t.open, level{from: t.out.Len(), number: t.groups})
		t.out.WriteByte('(')
		t.pos++
	}
	return nil
}

// quantifier writes a quantifier, for least to most times (below 0: any number). An exact count ({m})
// has no preference of its own.
func (t *translator) quantifier(q string, least, most int, exact bool) error {
	t.out.WriteString(q)
	mark := quantifierMark{end: t.out.Len()}
	if t.pos < len(t.in) && t.in[t.pos] == '?' {
		t.pos++
		t.out.WriteByte('?')
		mark.lazy = true
	}
	t.marks = append(t.marks, mark)
	if t.pos < len(t.in) && strings.IndexByte("*+?", t.in[t.pos]) >= 0 {
		return errRegex("quantifier operand invalid")
	}
	l := &t.open[len(t.open)-1]
	if len(l.atoms) == 0 {
		return nil // an error that the compiler finds
	}
	a := &l.atoms[len(l.atoms)-1]
	a.end, a.min, a.max = t.out.Len(), least, most
	t.nested = t.nested || a.group != nil
	switch {
	case exact:
	case mark.lazy:
		a.prefer = shorter
	default:
		a.prefer = longer
	}
	return nil
}

func (t *translator) bounds() error {
	end := strings.IndexByte(t.in[t.pos:], '}')
	if end < 0 {
		return errRegex("braces {} not balanced")
	}
	body := t.in[t.pos+1 : t.pos+end]
	var lo, hi int
	n, err := fmt.Sscanf(body, "%d,%d", &lo, &hi)
	switch {
	case strings.Trim(body, "0123456789,") != "" || strings.Count(body, ",") > 1:
		return errRegex("invalid repetition count(s)")
	case n == 2 && err == nil && lo > hi, lo > 255, n == 2 && hi > 255:
		return errRegex("invalid repetition count(s)")
	}
	t.pos += end + 1
	exact := !strings.Contains(body, ",")
	if exact {
		hi = lo
	} else if n < 2 {
		hi = -1
	}
	return t.quantifier("{"+body+"}", lo, hi, exact)
}

// escape translates what follows a backslash; word says that it matches word characters only.
func (t *translator) escape(inBracket bool) (word bool, err error) {
	if t.pos+1 >= len(t.in) {
		return false, errRegex("invalid escape \\ sequence")
	}
	c := t.in[t.pos+1]
	t.pos += 2
	lit := func(r rune) { t.out.WriteString(quoteRune(r)) }
	switch c {
	case 'd', 'w', 's', 'D', 'W', 'S':
		if inBracket && c <= 'Z' {
			return false, errRegex("invalid escape \\ sequence")
		}
		switch c {
		case 's': // Go's \s lacks \v
			if inBracket {
				t.out.WriteString(`\s\v`)
			} else {
				t.out.WriteString(`[\s\v]`)
			}
		case 'S':
			t.out.WriteString(`[^\s\v]`)
		default:
			t.out.WriteString(`\` + string(c))
		}
		return c == 'd' || c == 'w', nil
	case 'a':
		lit('\a')
	case 'b':
		lit('\b')
	case 'B':
		lit('\\')
	case 'e':
		lit(0x1b)
	case 'f':
		lit('\f')
	case 'n':
		lit('\n')
	case 'r':
		lit('\r')
	case 't':
		lit('\t')
	case 'v':
		lit('\v')
	case 'c':
		if t.pos >= len(t.in) {
			return false, errRegex("invalid escape \\ sequence")
		}
		lit(rune(t.in[t.pos] & 0x1f))
		t.pos++
	case 'u', 'U', 'x':
		return false, t.hexEscape(c)
	case '0':
		r, i := rune(0), 0
		for ; i < 2 && t.pos < len(t.in) && t.in[t.pos] >= '0' && t.in[t.pos] <= '7'; i++ {
			r = r*8 + rune(t.in[t.pos]-'0')
			t.pos++
		}
		lit(r)
	case '1', '2', '3', '4', '5', '6', '7', '8', '9':
		return false, errRegexUnsupported("back references")
	default:
		return false, t.constraint(c, inBracket)
	}
	return false, nil
}

// constraint translates \A, \m and their like; anything but a letter means itself.
func (t *translator) constraint(c byte, inBracket bool) error {
	if c < 0x80 && !isAlnum(c) {
		t.out.WriteString(quoteRune(rune(c)))
		return nil
	}
	if c >= 0x80 {
		t.pos--
		r, n := utf8.DecodeRuneInString(t.in[t.pos:])
		t.pos += n
		t.out.WriteString(quoteRune(r))
		return nil
	}
	if inBracket {
		return errRegex("invalid escape \\ sequence")
	}
	switch c {
	case 'A':
		t.out.WriteString(`\A`)
	case 'Z':
		t.out.WriteString(`\z`)
	case 'y':
		t.out.WriteString(`\b`)
	case 'Y':
		t.out.WriteString(`\B`)
	case 'm':
		rest := t.in[t.pos:]
		if rest == "" || !isWordByte(rest[0]) && !strings.HasPrefix(rest, `\w`) && !strings.HasPrefix(rest, `\d`) {
			return errRegexUnsupported("\\m before what need not be a word")
		}
		t.out.WriteString(`\b`)
	case 'M':
		if !t.wordEnd {
			return errRegexUnsupported("\\M after what need not be a word")
		}
		t.out.WriteString(`\b`)
	default:
		return errRegex("invalid escape \\ sequence")
	}
	return nil
}

func isAlnum(c byte) bool { return c != '_' && isWordByte(c) }

func (t *translator) hexEscape(kind byte) error {
	want := map[byte]int{'u': 4, 'U': 8, 'x': 255}[kind]
	r, i := rune(0), 0
	for ; i < want && t.pos < len(t.in); i++ {
		d := strings.IndexByte("0123456789abcdef", t.in[t.pos]|0x20)
		if t.in[t.pos] >= '0' && t.in[t.pos] <= '9' {
			d = int(t.in[t.pos] - '0')
		}
		if d < 0 || r > 0x10FFFF {
			break
		}
		r = r<<4 | rune(d)
		t.pos++
	}
	if i == 0 || kind != 'x' && i < want || r > utf8.MaxRune {
		return errRegex("invalid escape \\ sequence")
	}
	t.out.WriteString(quoteRune(r))
	return nil
}

func quoteRune(r rune) string { return fmt.Sprintf(`\x{%X}`, r) }

// bracket translates a bracket expression.
func (t *translator) bracket() error {
	rest := t.in[t.pos:]
	if strings.HasPrefix(rest, "[[:<:]]") || strings.HasPrefix(rest, "[[:>:]]") {
		return errRegexUnsupported("[[:<:]] and [[:>:]]")
	}
	t.pos++
	t.out.WriteByte('[')
	if t.pos < len(t.in) && t.in[t.pos] == '^' {
		t.out.WriteByte('^')
		t.pos++
		if t.opts.lineDot {
			t.out.WriteString(`\n`)
		}
	}
	for first := true; ; first = false {
		if t.pos >= len(t.in) {
			return errRegex("brackets [] not balanced")
		}
		switch c := t.in[t.pos]; {
		case c == ']' && !first:
			t.pos++
			t.out.WriteByte(']')
			return nil
		case c == '-' && !first && t.pos+1 < len(t.in) && t.in[t.pos+1] != ']':
			t.out.WriteByte('-')
			t.pos++
		case c == '[' && t.pos+1 < len(t.in) && strings.IndexByte(":.=", t.in[t.pos+1]) >= 0:
			if err := t.class(t.in[t.pos+1]); err != nil {
				return err
			}
		case c == '\\':
			if _, err := t.escape(true); err != nil {
				return err
			}
		default:
			r, n := utf8.DecodeRuneInString(t.in[t.pos:])
			t.out.WriteString(quoteRune(r))
			t.pos += n
		}
	}
}

// class translates [:alpha:], [.x.] and [=x=] inside brackets.
func (t *translator) class(kind byte) error {
	end := strings.Index(t.in[t.pos+2:], string(kind)+"]")
	if end < 0 {
		return errRegex("brackets [] not balanced")
	}
	name := t.in[t.pos+2 : t.pos+2+end]
	t.pos += end + 4
	if kind == ':' {
		switch name {
		case "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "xdigit", "word":
			t.out.WriteString("[:" + name + ":]")
			return nil
		}
		return errRegex("invalid character class")
	}
	r, n := utf8.DecodeRuneInString(name)
	if n == 0 || n != len(name) {
		return errRegex("invalid collating element")
	}
	t.out.WriteString(quoteRune(r))
	return nil
}
