package parser

import (
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// checkNumbers refuses what the grammar of a later PostgreSQL accepts, and that of 15 does not: 1_000, 0xff, $1a.
// text is at offset base of sql.
func checkNumbers(sql, text string, base int) error {
	s := scanner{src: text}
	var last token
	for t, ok := s.next(); ok; t, ok = s.next() {
		if t.kind == 'w' && t.start == last.end && (last.kind == '0' || last.kind == '$') && !isExponent(text[t.start:t.end]) {
			what := "numeric literal"
			if last.kind == '$' {
				what = "parameter"
			}
			e := pgerror.New(pgerrcode.SyntaxError, "trailing junk after %s at or near \"%s\"", what, text[last.start:t.end])
			e.Position = 1 + utf8.RuneCountInString(sql[:base+last.start])
			return e
		}
		last = t
	}
	return nil
}

// isExponent reports whether a word is an exponent, or what comes before its sign.
func isExponent(word string) bool {
	return strings.EqualFold(strings.TrimRight(word, "0123456789"), "e")
}
