package pgsearch

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// IsSpace is iswspace in the locale C.UTF-8: spaces that do not break are none.
func IsSpace(c rune) bool {
	return unicode.IsSpace(c) && c != 0x85 && c != 0xa0 && c != 0x2007 && c != 0x202f
}

// IsAlpha is iswalpha in the locale C.UTF-8, where the digits of other scripts are letters.
func IsAlpha(c rune) bool {
	return unicode.IsLetter(c) || c >= utf8.RuneSelf && unicode.In(c, unicode.Nd, unicode.Nl, unicode.Other_Alphabetic, unicode.Other_Lowercase)
}

// scanner reads the text of a tsvector or tsquery.
type scanner struct {
	text, typeName string
	at             int
}

func (s *scanner) fail(what string) error {
	return pgerror.New(pgerrcode.SyntaxError, "%s: \"%s\"", what, s.text)
}

func (s *scanner) errSyntax() error { return s.fail("syntax error in " + s.typeName) }

// peek returns the next byte; 0 at the end.
func (s *scanner) peek() byte {
	if s.at == len(s.text) {
		return 0
	}
	return s.text[s.at]
}

func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// skipSpace reports whether anything follows.
func (s *scanner) skipSpace() bool {
	s.at = len(s.text) - len(strings.TrimLeftFunc(s.text[s.at:], IsSpace))
	return s.at < len(s.text)
}

// word reads a word. Without quotes it ends before a space or, after its first character, before one of ends.
// Unless escapes is set, quotes and backslashes are characters like others.
func (s *scanner) word(ends string, escapes bool) (string, error) {
	var b strings.Builder
	quoted := escapes && s.take('\'')
	for s.at < len(s.text) {
		c, n := utf8.DecodeRuneInString(s.text[s.at:])
		if !quoted && (IsSpace(c) || b.Len() > 0 && strings.ContainsRune(ends, c)) {
			break
		}
		s.at += n
		if escapes && c == '\\' {
			if c, n = utf8.DecodeRuneInString(s.text[s.at:]); n == 0 {
				return "", s.fail("there is no escaped character")
			}
			s.at += n
		} else if quoted && c == '\'' && !s.take('\'') {
			quoted = false
			break
		}
		b.WriteRune(c)
	}
	if quoted || b.Len() == 0 {
		return "", s.errSyntax()
	}
	return b.String(), nil
}

// number reads digits, if there are any. It stops growing above every limit that it is compared with.
func (s *scanner) number() (n int, ok bool) {
	for ; s.peek() >= '0' && s.peek() <= '9'; s.at++ {
		n, ok = min(10*n+int(s.peek()-'0'), 1<<24), true
	}
	return n, ok
}

func (s *scanner) position() (Position, error) {
	n, ok := s.number()
	if !ok {
		return 0, s.errSyntax()
	}
	if n == 0 {
		return 0, s.fail("wrong position info in tsvector")
	}
	weight := Weight(0)
	for s.at < len(s.text) && s.peek() != ',' {
		if c, _ := utf8.DecodeRuneInString(s.text[s.at:]); IsSpace(c) {
			break
		}
		if _, digits := s.number(); digits {
			continue
		}
		w, ok := WeightOf(s.peek())
		if s.peek() == '*' {
			w, ok = WeightOf('A')
		}
		if !ok || weight != 0 {
			return 0, s.errSyntax()
		}
		weight = w
		s.at++
	}
	return NewPosition(n, weight), nil
}

func appendQuoted(dst []byte, word string) []byte {
	dst = append(dst, '\'')
	for i := range len(word) {
		if c := word[i]; c == '\'' || c == '\\' {
			dst = append(dst, c)
		}
		dst = append(dst, word[i])
	}
	return append(dst, '\'')
}

// reader reads a binary form. After a failure it returns zeros.
type reader struct {
	rest   string
	failed bool
}

func (r *reader) number(bytes int) int {
	if r.failed = r.failed || len(r.rest) < bytes; r.failed {
		return 0
	}
	n := 0
	for i := range bytes {
		n = n<<8 | int(r.rest[i])
	}
	r.rest = r.rest[bytes:]
	return n
}

func (r *reader) word() string {
	word, rest, ok := strings.Cut(r.rest, "\x00")
	r.rest, r.failed = rest, r.failed || !ok || word == "" || len(word) > MaxWordBytes || !utf8.ValidString(word)
	return word
}

func errBinary(typeName string) error {
	return pgerror.New(pgerrcode.InvalidBinaryRepresentation, "incorrect binary data format for type %s", typeName)
}
