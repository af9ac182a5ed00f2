package parser

import (
	"strings"
	"unicode/utf8"
)

// Token is a lexical unit of SQL text, for the languages that embed SQL.
type Token struct {
	// Kind is 'w' for a word, '"' for a quoted identifier, '\'' for a string, '0' for a number and '$' for a
	// parameter. Punctuation is its own kind, one byte at a time; only ".." has two.
	Kind byte
	// Start and End are byte offsets.
	Start, End int
}

// Tokens cuts text into tokens, without white space and comments. If closed is false, the last token is a string, a
// quoted identifier or a comment (kind '/') that does not end.
func Tokens(text string) (tokens []Token, closed bool) {
	s := scanner{src: text}
	for {
		t, ok := s.next()
		if t.kind != 0 {
			tokens = append(tokens, Token{t.kind, t.start, t.end})
		}
		if !ok {
			return tokens, t.kind == 0
		}
	}
}

// PositionIn returns the position in the query string of the n-th character of a string constant of the statement.
// It returns 0 if the statement does not have the constant's value as it is, or with doubled quotes.
func (s *Statement) PositionIn(value string, n int) int {
	before := string([]rune(value)[:min(max(n-1, 0), utf8.RuneCountInString(value))])
	at := strings.Index(s.Text(), "$"+value+"$")
	if at < 0 {
		before = strings.ReplaceAll(before, "'", "''")
		if at = strings.Index(s.Text(), "'"+strings.ReplaceAll(value, "'", "''")+"'"); at < 0 {
			return 0
		}
	}
	return utf8.RuneCountInString(s.source[:s.start+at+1+len(before)]) + 1
}
