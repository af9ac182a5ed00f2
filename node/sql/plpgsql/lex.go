package plpgsql

import (
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// token is a lexical unit of a body.
type token struct {
	kind       byte   // as in parser.Token; 0 at the end
	text       string // a word in lower case, an identifier without its quotes, else the text
	start, end int
	line       int
}

// is reports whether the token is a keyword or a punctuation mark.
func (t token) is(text string) bool { return t.text == text && t.kind != '"' && t.kind != '\'' }

// isName reports whether the token can name a variable or a label.
func (t token) isName() bool {
	return t.kind == '"' || t.kind == '$' || t.kind == 'w' && !reserved(t.text)
}

func (t token) assigns() bool { return t.is(":=") || t.is("=") }

func reserved(word string) bool {
	switch word {
	case "all", "begin", "by", "case", "declare", "else", "end", "execute", "for", "foreach", "from", "if", "in", "into",
		"loop", "not", "null", "or", "strict", "then", "to", "using", "when", "while":
		return true
	}
	return false
}

// lexer hands out the tokens of a body.
type lexer struct {
	body   string
	tokens []token // the last one is the end
	at     int
}

// scan cuts the body into tokens.
func (l *lexer) scan() error {
	raw, closed := parser.Tokens(l.body)
	line, counted := 1, 0
	for _, r := range append(raw, parser.Token{Start: len(l.body), End: len(l.body)}) {
		line += strings.Count(l.body[counted:r.Start], "\n")
		counted = r.Start
		t := token{kind: r.Kind, text: l.body[r.Start:r.End], start: r.Start, end: r.End, line: line}
		if n := len(l.tokens); n > 0 && l.tokens[n-1].joins(t) {
			l.tokens[n-1].text, l.tokens[n-1].end = l.body[l.tokens[n-1].start:t.end], t.end
			continue
		}
		switch {
		case t.kind == 'w':
			t.text = types.TruncateName(strings.Map(lowerASCII, t.text))
		case t.kind == '"' && len(t.text) > 1:
			t.text = types.TruncateName(strings.ReplaceAll(t.text[1:len(t.text)-1], `""`, `"`))
		}
		l.tokens = append(l.tokens, t)
	}
	if closed {
		return nil
	}
	l.at = len(l.tokens) - 2
	start := l.peek().start
	_, err := parser.Parse(l.body[start:]) // it has the words for what does not end
	return l.within(err, start, 0)
}

// joins reports whether next is the second byte of a token of two.
func (t token) joins(next token) bool {
	if t.end != next.start || t.end-t.start != 1 {
		return false
	}
	return t.kind == ':' && (next.kind == '=' || next.kind == ':') || (t.kind == '<' || t.kind == '>') && next.kind == t.kind
}

func lowerASCII(r rune) rune {
	if r >= 'A' && r <= 'Z' {
		return r + 'a' - 'A'
	}
	return r
}

func (l *lexer) peek() token { return l.ahead(0) }

func (l *lexer) ahead(n int) token { return l.tokens[min(l.at+n, len(l.tokens)-1)] }

// last returns the token that next has returned last.
func (l *lexer) last() token { return l.tokens[min(max(l.at-1, 0), len(l.tokens)-1)] }

func (l *lexer) next() token {
	l.at++
	return l.last()
}

// take moves over the next token if it is the given keyword or punctuation mark.
func (l *lexer) take(text string) bool {
	if !l.peek().is(text) {
		return false
	}
	l.at++
	return true
}

// expect moves over the given tokens.
func (l *lexer) expect(texts ...string) error {
	for _, text := range texts {
		if !l.take(text) {
			return l.near(l.peek(), "syntax error")
		}
	}
	return nil
}

// dotted returns the parts of the name a, a.b or a.b.c that comes next, without moving over it.
func (l *lexer) dotted() []string {
	if !l.peek().isName() {
		return nil
	}
	parts := []string{l.peek().text}
	for i := 1; len(parts) < 3 && l.ahead(i).is("."); i += 2 {
		t := l.ahead(i + 1)
		if t.kind != 'w' && t.kind != '"' {
			break
		}
		parts = append(parts, t.text)
	}
	return parts
}

// skipName moves over a name of n parts.
func (l *lexer) skipName(n int) { l.at += 2*n - 1 }

// literal reads a string constant, which may go on in the next line.
func (l *lexer) literal() (string, error) {
	first := l.next()
	if first.kind != '\'' {
		return "", l.near(first, "syntax error")
	}
	for l.peek().kind == '\'' {
		l.next()
	}
	n, err := parser.ParseExpr(l.body[first.start:l.last().end])
	if err != nil {
		return "", l.within(err, first.start, len(selectPrefix))
	}
	return n.GetAConst().GetSval().GetSval(), nil
}

// errorAt returns an error with the position of a token in the body.
func (l *lexer) errorAt(t token, code, format string, args ...any) *pgerror.Error {
	return pgerror.New(code, format, args...).At(utf8.RuneCountInString(l.body[:t.start]) + 1)
}

func (l *lexer) syntaxAt(t token, format string, args ...any) *pgerror.Error {
	return l.errorAt(t, pgerrcode.SyntaxError, format, args...)
}

// near is a syntax error that quotes the token.
func (l *lexer) near(t token, message string) error {
	if t.kind == 0 {
		return l.syntaxAt(t, "%s at end of input", message)
	}
	return l.syntaxAt(t, "%s at or near \"%s\"", message, l.body[t.start:t.end])
}

// within moves an error's position from a piece of SQL to the body. The piece is the text from offset start on,
// behind a prefix of some characters.
func (l *lexer) within(err error, start, prefix int) error {
	return pgerror.Amend(err, func(e *pgerror.Error) {
		e.Position = utf8.RuneCountInString(l.body[:start]) + max(e.Position-prefix, 1)
	})
}
