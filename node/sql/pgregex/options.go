package pgregex

import (
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Options are what flags and the (?x) prefix set.
type Options struct {
	Fold     bool // i: ignore case
	lineDot  bool // n, p: . and [^ do not match newline
	lineEnds bool // n, w: ^ and $ match at newlines
	expanded bool // x
	literal  bool // q
}

// ParseFlags reads the flags argument of regexp_replace and its like. The flag g is an option
// of the function, not of the expression, so it is returned apart.
func ParseFlags(flags string) (o Options, global bool, err error) {
	for i, c := range flags {
		switch c {
		case 'g':
			global = true
		default:
			if !o.set(c) {
				_, n := utf8.DecodeRuneInString(flags[i:])
				return o, false, pgerror.New(pgerrcode.InvalidParameterValue, "invalid regular expression option: \"%s\"", flags[i:i+n])
			}
		}
	}
	return o, global, nil
}

func (o *Options) set(c rune) bool {
	switch c {
	case 'b', 'e', 'q':
		o.literal = c == 'q'
	case 'c':
		o.Fold = false
	case 'i':
		o.Fold = true
	case 'm', 'n':
		o.lineDot, o.lineEnds = true, true
	case 'p':
		o.lineDot, o.lineEnds = true, false
	case 's':
		o.lineDot, o.lineEnds = false, false
	case 't':
		o.expanded = false
	case 'w':
		o.lineDot, o.lineEnds = false, true
	case 'x':
		o.expanded = true
	default:
		return false
	}
	return true
}
