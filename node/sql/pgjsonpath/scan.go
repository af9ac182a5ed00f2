package pgjsonpath

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

type tokenKind uint8

const (
	endToken tokenKind = iota
	symbolToken
	wordToken
	stringToken
	numberToken
	variableToken
)

type token struct {
	kind tokenKind
	text string
	// near is what PostgreSQL's errors show: what its scanner has read last.
	near string
}

const (
	blanks  = " \t\n\r\f"
	symbols = "?%$.[]{}()|&!=<>@#,*:-+/"
)

func inWord(c byte) bool { return strings.IndexByte(blanks+symbols+`\"`, c) < 0 }

var (
	numberPattern  = regexp.MustCompile(`^(?:(?:0|[1-9][0-9]*)(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+|([eE][-+]))?`)
	unicodePattern = regexp.MustCompile(`^\\u(?:([[:xdigit:]]{4})|\{([[:xdigit:]]{1,6})\}|\{[[:xdigit:]]{0,6}|[[:xdigit:]]{0,3})`)
	hexPattern     = regexp.MustCompile(`^\\x(?:([[:xdigit:]]{2})|[[:xdigit:]]?)`)
)

func errNear(problem, near string) error {
	if near == "" {
		return pgerror.New(pgerrcode.SyntaxError, "%s at end of jsonpath input", problem)
	}
	return pgerror.New(pgerrcode.SyntaxError, "%s at or near \"%s\" of jsonpath input", problem, near)
}

// scanner has the text that is not read yet.
type scanner struct{ rest string }

func (s *scanner) cut(n int) string {
	head := s.rest[:n]
	s.rest = s.rest[n:]
	return head
}

// wordLength returns how many characters of a word follow, from an offset on.
func (s *scanner) wordLength(from int) int {
	n := from
	for n < len(s.rest) && inWord(s.rest[n]) {
		n++
	}
	return n - from
}

func (s *scanner) next() (token, error) {
	for s.rest = strings.TrimLeft(s.rest, blanks); strings.HasPrefix(s.rest, "/*"); s.rest = strings.TrimLeft(s.rest, blanks) {
		var closed bool
		if _, s.rest, closed = strings.Cut(s.rest[2:], "*/"); !closed {
			return token{}, errNear("unexpected end of comment", "")
		}
	}
	switch {
	case s.rest == "":
		return token{}, nil
	case s.rest[0] == '"':
		return s.quoted(stringToken, 1)
	case strings.HasPrefix(s.rest, `$"`):
		return s.quoted(variableToken, 2)
	case s.rest[0] == '$' && s.wordLength(1) > 0:
		name := s.cut(1 + s.wordLength(1))
		return token{variableToken, name[1:], name}, nil
	}
	if t, err := s.number(); t.kind != endToken || err != nil {
		return t, err
	}
	if strings.IndexByte(symbols, s.rest[0]) < 0 {
		text, err := s.characters(func(c byte) bool { return !inWord(c) })
		near := s.rest[:len(s.rest)-len(strings.TrimLeft(s.rest, blanks))]
		return token{wordToken, text, near}, err
	}
	n := 1
	if len(s.rest) > 1 && slices.Contains([]string{"&&", "||", "**", "<=", "==", "<>", "!=", ">="}, s.rest[:2]) {
		n = 2
	}
	symbol := s.cut(n)
	return token{symbolToken, symbol, symbol}, nil
}

// number reads a number, unless a word begins here that is longer.
func (s *scanner) number() (token, error) {
	if c := s.rest[0]; c != '.' && (c < '0' || c > '9') {
		return token{}, nil
	}
	m := numberPattern.FindStringSubmatch(s.rest)
	switch {
	case m == nil || s.wordLength(0) > len(m[0])+1:
		return token{}, nil
	case m[1] != "":
		return token{}, errNear("invalid numeric literal", m[0])
	case s.wordLength(len(m[0])) > 0:
		_, n := utf8.DecodeRuneInString(s.rest[len(m[0]):])
		return token{}, errNear("trailing junk after numeric literal", s.rest[:len(m[0])+n])
	}
	return token{numberToken, m[0], s.cut(len(m[0]))}, nil
}

func (s *scanner) quoted(kind tokenKind, opening int) (token, error) {
	s.cut(opening)
	text, err := s.characters(func(c byte) bool { return c == '"' })
	if err == nil && s.rest == "" {
		err = errNear("unexpected end of quoted string", "")
	}
	if err != nil {
		return token{}, err
	}
	return token{kind, text, s.cut(1)}, nil
}

// characters reads text with escapes, up to a character that ends it.
func (s *scanner) characters(ends func(byte) bool) (string, error) {
	var b strings.Builder
	for s.rest != "" && (s.rest[0] == '\\' || !ends(s.rest[0])) {
		if s.rest[0] != '\\' {
			b.WriteString(s.cut(1))
			continue
		}
		c, err := s.escape()
		if err == nil && utf16.IsSurrogate(c) {
			c, err = s.surrogates(c)
		}
		switch {
		case err != nil:
			return "", err
		case c == 0:
			return "", pgerror.New(pgerrcode.UntranslatableCharacter, "unsupported Unicode escape sequence").
				WithDetail(`\u0000 cannot be converted to text.`)
		case !utf8.ValidRune(c):
			return "", pgerror.New(pgerrcode.SyntaxError, "invalid Unicode code point")
		}
		b.WriteRune(c)
	}
	return b.String(), nil
}

func (s *scanner) escape() (rune, error) {
	c, n := utf8.DecodeRuneInString(s.rest[1:])
	pattern, problem := unicodePattern, "invalid unicode sequence"
	switch {
	case n == 0 || c == '\n':
		return 0, errNear("unexpected end after backslash", `\`)
	case c == 'x':
		pattern, problem = hexPattern, "invalid hex character sequence"
	case c != 'u':
		s.cut(1 + n)
		if i := strings.IndexRune("bfnrtv", c); i >= 0 {
			c = rune("\b\f\n\r\t\v"[i])
		}
		return c, nil
	}
	m := pattern.FindStringSubmatch(s.rest)
	code, err := strconv.ParseInt(strings.Join(m[1:], ""), 16, 32)
	if err != nil {
		return 0, errNear(problem, m[0])
	}
	s.cut(len(m[0]))
	return rune(code), nil
}

// surrogates reads the second half of a character.
func (s *scanner) surrogates(first rune) (rune, error) {
	const firstLow = 0xdc00
	detail := "Unicode low surrogate must follow a high surrogate."
	if first < firstLow && strings.HasPrefix(s.rest, `\u`) {
		second, err := s.escape()
		if c := utf16.DecodeRune(first, second); err != nil || c != utf8.RuneError {
			return c, err
		}
		if utf16.IsSurrogate(second) {
			detail = "Unicode high surrogate must not follow a high surrogate."
		}
	}
	return 0, pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input syntax for type jsonpath").WithDetail("%s", detail)
}
