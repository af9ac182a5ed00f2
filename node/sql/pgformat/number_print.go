package pgformat

import (
	"math"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// Numeric is to_char of a numeric, and of a bigint.
func Numeric(v *apd.Decimal, template string) (string, error) {
	d, err := parseNumFormat(template)
	if err != nil {
		return "", err
	}
	return d.numericToChar(v)
}

// Int4 is to_char of an integer. Unlike a bigint, it prints as a float8 with EEEE.
func Int4(v int64, template string) (string, error) {
	d, err := parseNumFormat(template)
	if err != nil {
		return "", err
	}
	if d.sci {
		return d.floatToChar(float64(v), 64)
	}
	return d.numericToChar(apd.New(v, 0))
}

// Float is to_char of a float4 if bits is 32, and of a float8 if it is 64.
func Float(v float64, bits int, template string) (string, error) {
	d, err := parseNumFormat(template)
	if err != nil {
		return "", err
	}
	return d.floatToChar(v, bits)
}

// numPrinter is the state of NUM_processor.
type numPrinter struct {
	d           *numDesc
	number      string
	sign        byte
	preSpaces   int
	pos         int // in number
	last        int // index of the last relevant digit, -1 for none
	signWrote   bool
	count, curr int
	inNumber    bool
	out         []byte
	end         int // of the output; -1 for all
	zeroStart   int
}

func (d *numDesc) print(number string, sign byte, preSpaces int) string {
	if d.bracket && d.fill && sign != '-' {
		c := *d
		c.bracket = false // there is nothing to put around the number, and no room to fill
		d = &c
	}
	p := &numPrinter{d: d, number: number, sign: sign, preSpaces: preSpaces, last: -1, end: -1, zeroStart: d.zeroStart}
	if p.zeroStart > 0 {
		p.zeroStart--
	}
	lsign := d.lsign
	if d.plus || d.minus {
		p.signWrote = !(d.plus && !d.minus)
	} else {
		p.signWrote = sign == '+' && d.fill && !d.lsignSet
		if lsign == '<' && d.pre == d.preLsign {
			lsign = '>'
		}
	}
	p.count = d.post + d.pre - 1
	if d.fill && d.decimal {
		p.last = lastRelevant(number)
		if p.last >= 0 && d.zeroEnd > preSpaces {
			p.last = max(p.last, min(len(number)-1, d.zeroEnd-preSpaces))
		}
	}
	if !p.signWrote && preSpaces == 0 {
		p.count++
	}
	for _, n := range d.nodes {
		p.node(n, lsign)
	}
	if p.end >= 0 {
		p.out = p.out[:p.end]
	}
	return string(p.out)
}

func lastRelevant(s string) int {
	dot := strings.IndexByte(s, '.')
	if dot < 0 {
		return -1
	}
	last := dot
	for i := dot + 1; i < len(s); i++ {
		if s[i] != '0' {
			last = i
		}
	}
	return last
}

func (p *numPrinter) node(n numNode, lsign byte) {
	d := p.d
	blank := func(c byte) {
		switch {
		case c != 0:
			p.out = append(p.out, c)
		case !d.fill:
			p.out = append(p.out, ' ')
		}
	}
	switch n.tok {
	case numText:
		p.out = append(p.out, n.text...)
	case num9, num0, numPoint:
		if !d.roman {
			p.digit(n.tok, lsign)
		}
	case numComma, numG:
		if p.inNumber {
			p.out = append(p.out, ',')
		} else {
			blank(0)
		}
	case numL:
		p.out = append(p.out, ' ')
	case numMI:
		if p.sign == '-' {
			blank('-')
		} else {
			blank(0)
		}
	case numPL:
		if p.sign == '+' {
			blank('+')
		} else {
			blank(0)
		}
	case numSG:
		p.out = append(p.out, p.sign)
	case numRN:
		s := p.number
		if n.lower {
			s = strings.ToLower(s)
		}
		if !d.fill {
			s = strings.Repeat(" ", max(15-len(s), 0)) + s
		}
		p.out = append(p.out, s...)
	case numTH:
		if !d.roman && p.number[0] != '#' && p.sign != '-' && !d.decimal {
			p.out = append(p.out, ordinal(p.number, n.lower)...)
		}
	}
}

func ordinal(number string, lower bool) string {
	s := "TH"
	if n := len(number); n > 0 && !(n > 1 && number[n-2] == '1') {
		switch number[n-1] {
		case '1':
			s = "ST"
		case '2':
			s = "ND"
		case '3':
			s = "RD"
		}
	}
	if lower {
		s = strings.ToLower(s)
	}
	return s
}

func (p *numPrinter) preDecSpace() bool {
	return !p.d.zero && p.pos == 0 && p.number[0] == '0' && p.d.post != 0
}

func (p *numPrinter) lastIsPoint() bool { return p.last >= 0 && p.number[p.last] == '.' }

// digit is NUM_numpart_to_char.
func (p *numPrinter) digit(tok numTok, lsign byte) {
	d := p.d
	p.inNumber = false
	if !p.signWrote && (p.curr >= p.preSpaces || d.zero && p.zeroStart == p.curr) && (!p.preDecSpace() || p.lastIsPoint()) {
		switch {
		case d.lsignSet:
			if lsign == '<' {
				p.out = append(p.out, p.sign)
				p.signWrote = true
			}
		case d.bracket:
			p.out = append(p.out, map[byte]byte{'+': ' ', '-': '<'}[p.sign])
			p.signWrote = true
		case p.sign == '+':
			if !d.fill {
				p.out = append(p.out, ' ')
			}
			p.signWrote = true
		default:
			p.out = append(p.out, '-')
			p.signWrote = true
		}
	}
	switch {
	case p.curr < p.preSpaces && (p.zeroStart > p.curr || !d.zero):
		if !d.fill {
			p.out = append(p.out, ' ')
		}
	case d.zero && p.curr < p.preSpaces && p.zeroStart <= p.curr:
		p.out = append(p.out, '0')
		p.inNumber = true
	default:
		p.write(tok)
	}
	end := p.count
	if p.preSpaces > 0 {
		end++
	}
	if d.decimal {
		end++
	}
	if p.last >= 0 && p.last == p.pos {
		end = p.curr
	}
	if p.curr+1 == end {
		switch {
		case p.signWrote && d.bracket:
			p.out = append(p.out, map[byte]byte{'+': ' ', '-': '>'}[p.sign])
		case d.lsignSet && lsign == '>':
			p.out = append(p.out, p.sign)
		}
	}
	p.curr++
}

func (p *numPrinter) write(tok numTok) {
	c := byte(0)
	if p.pos < len(p.number) {
		c = p.number[p.pos]
	}
	switch {
	case c == '.':
		if !p.lastIsPoint() || p.d.fill {
			p.out = append(p.out, '.')
		}
	case p.last >= 0 && p.pos > p.last && tok != num0:
	case c != 0 && p.preDecSpace():
		if !p.d.fill {
			p.out = append(p.out, ' ')
		} else if p.lastIsPoint() {
			p.out = append(p.out, '0')
		}
	case c != 0:
		p.out = append(p.out, c)
		p.inNumber = true
	case p.end < 0:
		// PostgreSQL writes the zero byte at the number's end here. What follows, such as the S in '9.S', is lost.
		p.end = len(p.out)
	}
	if c != 0 {
		p.pos++
	}
}

// numberToChar formats decimal digits that were rounded to the format's scale.
func (d *numDesc) numberToChar(text string) string {
	sign := byte('+')
	if strings.HasPrefix(text, "-") {
		sign, text = '-', text[1:]
	}
	whole, _, _ := strings.Cut(text, ".")
	pre := 0
	switch {
	case len(whole) < d.pre:
		pre = d.pre - len(whole)
	case len(whole) > d.pre:
		text = strings.Repeat("#", d.pre)
		if d.post > 0 || d.decimal {
			text += "." + strings.Repeat("#", d.post)
		}
		if text == "" {
			text = "#"
		}
	}
	return d.print(text, sign, pre)
}

// numericToChar is to_char(numeric, text).
func (d *numDesc) numericToChar(v *apd.Decimal) (string, error) {
	if v.Form != apd.Finite {
		return d.notFinite(v)
	}
	switch {
	case d.roman:
		n, err := types.NumericToInt(v, types.OIDInt4)
		return d.print(roman(n), '+', 0), err
	case d.sci:
		s := sciText(v, d.post)
		if !v.Negative {
			s = " " + s
		}
		return s, nil
	}
	if d.multiSet {
		v = pgnumeric.Mul(v, pgnumeric.Pow10(int32(d.multi)))
		d.pre += d.multi
	}
	return d.numberToChar(string(pgnumeric.Append(nil, pgnumeric.Round(v, int32(d.post))))), nil
}

// floatToChar is to_char(float4, text) if bits is 32, and to_char(float8, text). It rounds the number
// itself, as printf does, and not its shortest text: 1.005 is a little less than that.
func (d *numDesc) floatToChar(f float64, bits int) (string, error) {
	switch {
	case d.roman:
		n := int64(0)
		if math.Abs(f) < 4000 {
			n = int64(math.RoundToEven(f))
		}
		return d.print(roman(n), '+', 0), nil
	case d.sci && !math.IsNaN(f) && !math.IsInf(f, 0):
		s := strconv.FormatFloat(f, 'e', d.post, 64)
		if s[0] != '-' {
			s = " " + s
		}
		return s, nil
	}
	digits := 15
	if d.multiSet {
		f *= math.Pow10(d.multi)
	}
	if bits == 32 {
		f, digits = float64(float32(f)), 6
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		v := types.NumericFromFloat(f, 64)
		if !d.sci {
			d.post = max(0, min(d.post, digits-len(notFiniteText(v))))
		}
		return d.notFinite(v)
	}
	d.pre += d.multi
	d.post = max(0, min(d.post, digits-len(strconv.FormatFloat(math.Abs(f), 'f', 0, 64))))
	return d.numberToChar(strconv.FormatFloat(f, 'f', d.post, 64)), nil
}

func notFiniteText(v *apd.Decimal) string {
	if v.Form == apd.Infinite {
		return "Infinity"
	}
	return "NaN"
}

func (d *numDesc) notFinite(v *apd.Decimal) (string, error) {
	text, sign := notFiniteText(v), byte('+')
	if v.Negative {
		sign = '-'
	}
	switch {
	case d.sci: // # in each place of mantissa and exponent
		b := []byte(strings.Repeat("#", d.pre+d.post+6))
		b[0] = ' '
		if d.pre+1 < len(b) {
			b[d.pre+1] = '.'
		}
		return string(b), nil
	case d.roman:
		_, err := types.NumericToInt(v, types.OIDInt4)
		return "", err
	}
	if d.multiSet {
		d.pre += d.multi
	}
	pre := 0
	if len(text) < d.pre {
		pre = d.pre - len(text)
	} else if len(text) > d.pre {
		text = strings.Repeat("#", d.pre)
		if d.decimal {
			text += "." + strings.Repeat("#", d.post)
		}
	}
	if text == "" {
		text = "#"
	}
	for _, n := range d.nodes {
		if n.tok == numTH && text[0] != '#' && sign == '+' && !d.decimal {
			return "", pgerror.New(pgerrcode.InvalidTextRepresentation, "\"%s\" is not a number", text)
		}
	}
	return d.print(text, sign, pre), nil
}

// sciText is d.ddde+xx with a number of digits after the point.
func sciText(v *apd.Decimal, digits int) string {
	if v.Coeff.Sign() == 0 {
		s := "0"
		if digits > 0 {
			s += "." + strings.Repeat("0", digits)
		}
		return s + "e+00"
	}
	// Like PostgreSQL, take the exponent before rounding: 9.999 may print as 10.00e+00.
	exp := int(v.NumDigits()) - 1 + int(v.Exponent)
	c := pgnumeric.Round(&apd.Decimal{Coeff: v.Coeff, Exponent: -int32(v.NumDigits()) + 1}, int32(digits))
	m := c.Coeff.String()
	m, frac := m[:len(m)-digits], m[len(m)-digits:]
	s := m
	if digits > 0 {
		s += "." + frac
	}
	if v.Negative {
		s = "-" + s
	}
	sign := "+"
	if exp < 0 {
		sign, exp = "-", -exp
	}
	e := strconv.Itoa(exp)
	if len(e) < 2 {
		e = "0" + e
	}
	return s + "e" + sign + e
}

func roman(n int64) string {
	if n < 1 || n > 3999 {
		return strings.Repeat("#", 15)
	}
	var b strings.Builder
	for _, r := range []struct {
		v int64
		s string
	}{{1000, "M"}, {900, "CM"}, {500, "D"}, {400, "CD"}, {100, "C"}, {90, "XC"}, {50, "L"}, {40, "XL"}, {10, "X"}, {9, "IX"}, {5, "V"}, {4, "IV"}, {1, "I"}} {
		for n >= r.v {
			b.WriteString(r.s)
			n -= r.v
		}
	}
	return b.String()
}
