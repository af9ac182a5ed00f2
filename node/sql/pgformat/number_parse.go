package pgformat

import (
	"strconv"
	"unicode/utf8"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
)

// numReader reads a number by a format, as NUM_processor does for to_number. Each element of the format
// takes at most one character of the number, so the format says how many digits count.
type numReader struct {
	d         *numDesc
	s         string
	pos       int
	sign      byte // ' ' until one was read
	digits    []byte
	pre, post int // digits read before and after the point
	point     bool
}

// ParseNumber is to_number.
func ParseNumber(s, template string) (*apd.Decimal, error) {
	d, err := parseNumFormat(template)
	if err != nil {
		return nil, err
	}
	switch {
	case d.sci:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "\"EEEE\" not supported for input")
	case d.roman:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "\"RN\" not supported for input")
	}
	r := &numReader{d: d, s: s, sign: ' '}
	for _, n := range d.nodes {
		r.node(n)
	}
	if n := len(r.digits); n > 0 && r.digits[n-1] == '.' {
		r.digits = r.digits[:n-1]
	}
	v, err := pgnumeric.Parse(string(r.sign) + string(r.digits))
	if err != nil {
		return nil, err
	}
	// The format's point takes a digit as well: there may be more than the format has places for.
	if whole := d.pre + d.multi; v.Coeff.Sign() != 0 && int(v.NumDigits())+int(v.Exponent) > whole {
		limit := "1"
		if whole > 0 {
			limit = "10^" + strconv.Itoa(whole)
		}
		return nil, pgerror.New(pgerrcode.NumericValueOutOfRange, "numeric field overflow").
			WithDetail("A field with precision %d, scale %d must round to an absolute value less than %s.", whole+r.post, r.post, limit)
	}
	if d.multiSet {
		unit, err := pgnumeric.Power(apd.New(10, 0), apd.New(-int64(d.multi), 0))
		if err != nil {
			return nil, err
		}
		v = pgnumeric.Mul(v, unit)
	}
	return v, nil
}

// at returns the i-th character from here on; 0 at the end.
func (r *numReader) at(i int) byte {
	if r.pos+i >= len(r.s) {
		return 0
	}
	return r.s[r.pos+i]
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
func isSign(c byte) bool  { return c == '+' || c == '-' }

// skip passes up to n characters. With other it stops at what may belong to the number.
func (r *numReader) skip(n int, other bool) {
	for ; n > 0 && r.pos < len(r.s); n-- {
		if c := r.s[r.pos]; other && (isDigit(c) || isSign(c) || c == '.' || c == ',') {
			return
		}
		_, width := utf8.DecodeRuneInString(r.s[r.pos:])
		r.pos += width
	}
}

func (r *numReader) node(n numNode) {
	switch c := r.at(0); n.tok {
	case numText: // skips as many characters, whatever they are
		r.skip(utf8.RuneCountInString(n.text), false)
	case num9, num0, numPoint:
		r.number(n.tok)
		r.pos++
	case numComma, numG:
		if c == ',' && !r.d.fill {
			r.pos++
		}
	case numL:
		r.skip(1, true)
	case numTH:
		if !r.d.decimal {
			r.skip(2, true)
		}
	case numMI, numPL, numSG:
		if c == '-' && n.tok != numPL || c == '+' && n.tok != numMI {
			r.sign = c
			r.pos++
		} else {
			r.skip(1, true)
		}
	}
}

// number reads a digit or the point, with a sign before the first or behind the last one.
func (r *numReader) number(tok numTok) {
	if r.at(0) == ' ' {
		r.pos++
	}
	if c := r.at(0); r.sign == ' ' && tok != numPoint && r.pre+r.post == 0 {
		if isSign(c) {
			r.sign = c
			r.pos++
		} else if c == '<' && r.d.bracket {
			r.sign = '-'
			r.pos++
		}
	}
	c, read := r.at(0), true
	switch {
	case c == 0:
		return
	case isDigit(c) && r.point:
		if r.post == r.d.post {
			return
		}
		r.post++
	case isDigit(c):
		r.pre++
	case c == '.' && r.d.decimal && !r.point:
		r.point = true
	default:
		read = false
	}
	if read {
		r.digits = append(r.digits, c)
	}
	if r.sign != ' ' || r.pre+r.post == 0 {
		return
	}
	if r.d.lsignSet {
		if read && isSign(r.at(1)) {
			r.pos++
			r.sign = r.at(0)
		}
	} else if !read && (r.d.plus || r.d.minus) && isSign(c) {
		r.sign = c
	}
}
