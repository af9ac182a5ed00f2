package language

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/atolldb/atoll/node/sql/pgsearch"
)

// tokens.txt has the states of PostgreSQL's default parser. Each state is followed by its rules, and the first
// rule applies whose test holds for the next character. A rule is a test and what is done then:
//
//	=abc        the test for one of these characters; the others are in tests
//	>State      go to that state
//	emit:type   the token ends before the character
//	try         remember the place: "fail" comes back to it, and goes on with the next rule
//	keep        forget the last such place; "keepall" forgets all
//	return      go back to the state of the last such place, but not to its position
//	stay        look at the character again
//	rewind      read the token's text again from its beginning
//	hostnext    the next token is the host of a URL
//	tag         note whether a script or style begins or ends: their text is ignored
//
//go:embed tokens.txt
var rulesFile string

// TokenType is the kind of a token, numbered as in ts_token_type.
type TokenType uint8

var tokenNames = []string{"", "asciiword", "word", "numword", "email", "url", "host", "sfloat", "version", "hword_numpart", "hword_part",
	"hword_asciipart", "blank", "tag", "protocol", "numhword", "asciihword", "hword", "url_path", "file", "float", "int", "uint", "entity"}

const (
	asciiWord TokenType = 1 + iota
	word
	_
	_
	url
	host
	scientific
	version
	_
	wordPart
	asciiPart
	blank
	tag
	protocol
	numericCompound
	asciiCompound
	compound
	urlPath
	_
	decimal
	signed
	unsigned
	entity
)

type action uint16

const (
	doTry action = 1 << iota
	doFail
	doKeep
	doKeepAll
	doReturn
	doStay
	doRewind
	doHostNext
	doTag
)

var actionNames = []string{"try", "fail", "keep", "keepall", "return", "stay", "rewind", "hostnext", "tag"}

type rule struct {
	test    func(t *tokenizer, c rune) bool
	actions action
	emit    TokenType
	next    *state // nil: the same
}

type state struct{ rules []rule }

// automaton has the states at which tokenizers begin.
type automaton struct{ base, urlPath *state }

// endOfText is the character after the last one.
const endOfText = -1

func isDigit(c rune) bool { return c >= '0' && c <= '9' }

func isAlnum(c rune) bool { return isDigit(c) || pgsearch.IsAlpha(c) }

// tests returns the tests of rules by name.
func tests() map[string]func(*tokenizer, rune) bool {
	class := func(is func(rune) bool) func(*tokenizer, rune) bool {
		return func(_ *tokenizer, c rune) bool { return is(c) }
	}
	return map[string]func(*tokenizer, rune) bool{
		"else":   class(func(rune) bool { return true }),
		"end":    class(func(c rune) bool { return c == endOfText }),
		"ascii":  class(func(c rune) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }),
		"letter": class(pgsearch.IsAlpha),
		"digit":  class(isDigit),
		"alnum":  class(isAlnum),
		"other":  class(func(c rune) bool { return !isAlnum(c) }),
		"space":  class(pgsearch.IsSpace),
		"hex":    class(func(c rune) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }),
		// A mark belongs to the letter before it.
		"mark": class(func(c rune) bool {
			return c >= utf8.RuneSelf && (unicode.In(c, unicode.Mn, unicode.Me) || strings.ContainsRune("\u0f3e\u0f3f\u1b44\u1baa\ua953", c))
		}),
		"urlchar":  class(func(c rune) bool { return c > ' ' && c < 0x7f && !strings.ContainsRune("\"<>\\^`{|}", c) }),
		"ignoring": func(t *tokenizer, _ rune) bool { return t.ignoring },
		"hostonly": func(t *tokenizer, _ rune) bool {
			was := t.hostOnly
			t.hostOnly = false
			return was
		},
		"host": func(t *tokenizer, _ rune) bool { return t.swallow(host) },
		"path": func(t *tokenizer, _ rune) bool { return t.swallow(urlPath) },
	}
}

var loadAutomaton = sync.OnceValue(func() *automaton {
	states, tests := map[string]*state{}, tests()
	named := func(name string) *state {
		if states[name] == nil {
			states[name] = &state{}
		}
		return states[name]
	}
	var current *state
	for line := range strings.Lines(rulesFile) {
		fields := strings.Fields(line)
		if line[0] != '\t' {
			current = named(fields[0])
			continue
		}
		r := rule{test: tests[fields[0]]}
		if chars, ok := strings.CutPrefix(fields[0], "="); ok {
			r.test = func(_ *tokenizer, c rune) bool { return strings.ContainsRune(chars, c) }
		}
		for _, f := range fields[1:] {
			if name, ok := strings.CutPrefix(f, ">"); ok {
				r.next = named(name)
			} else if name, ok := strings.CutPrefix(f, "emit:"); ok {
				r.emit = TokenType(slices.Index(tokenNames, name))
			} else {
				r.actions |= 1 << slices.Index(actionNames, f)
			}
		}
		current.rules = append(current.rules, r)
	}
	return &automaton{base: states["Base"], urlPath: states["URLPathFirst"]}
})
