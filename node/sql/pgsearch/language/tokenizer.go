package language

import (
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgsearch"
)

// place is a state of the tokenizer, of which the rules before firstRule were tried.
type place struct {
	state         *state
	at, firstRule int
}

const (
	placeBytes = 48 // while the list of them grows
	// maxLookahead bounds the tokenizers that run within each other, for text such as a@b@c@d.
	maxLookahead = 1000
	stopSteps    = 1 << 14
)

// run is what a tokenizer shares with those that look ahead for it.
type run struct {
	*automaton
	meter        pgsearch.Meter
	steps, depth int
	ended        bool
	err          error
}

type tokenizer struct {
	*run
	place
	text               string
	from               int // where the token begins
	tried              []place
	ignoring, hostOnly bool
}

// Tokens calls emit for each token of a text, until emit returns false. The parts of a URL or of a hyphenated
// word follow the whole.
func Tokens(meter pgsearch.Meter, text string, emit func(TokenType, string) bool) error {
	t := tokenizer{run: &run{automaton: loadAutomaton(), meter: meter}, text: text}
	t.state = t.base
	for {
		typ, token := t.next()
		if typ == 0 || t.ended || !emit(typ, token) {
			return t.err
		}
	}
}

// next returns the next token; type 0 at the end.
func (t *tokenizer) next() (TokenType, string) {
	if t.from = t.at; t.at == len(t.text) {
		return 0, ""
	}
	for !t.ended {
		if t.steps++; t.steps%stopSteps == 0 && t.meter.Stop() {
			t.ended = true
		}
		c, size := utf8.DecodeRuneInString(t.text[t.at:])
		if size == 0 {
			c = endOfText
		}
		i := t.firstRule
		for !t.state.rules[i].test(t, c) {
			i++
		}
		r, token := &t.state.rules[i], t.text[t.from:t.at]
		if t.firstRule = 0; r.actions != 0 {
			t.act(r.actions, i)
		}
		if r.next != nil {
			t.state = r.next
		}
		if r.emit != 0 {
			return r.emit, token
		}
		if t.at == len(t.text) && r.actions&doStay == 0 {
			break
		}
		if r.actions&(doStay|doFail) == 0 {
			t.at += size
		}
	}
	return 0, ""
}

// act does what rule number i of the current state says.
func (t *tokenizer) act(a action, i int) {
	if a&doRewind != 0 {
		t.at = t.from
	}
	t.hostOnly = t.hostOnly || a&doHostNext != 0
	if token := t.text[t.from:t.at]; a&doTag != 0 && len(token) <= len("</script") {
		switch strings.ToLower(token) {
		case "<script", "<style":
			t.ignoring = true
		case "</script", "</style":
			t.ignoring = false
		}
	}
	last := len(t.tried) - 1
	switch {
	case a&doTry != 0:
		if n := len(t.tried); n == cap(t.tried) && n >= 1024 && !t.meter.Charge(placeBytes*int64(n)) {
			t.ended = true
		}
		t.tried = append(t.tried, place{t.state, t.at, i + 1})
	case a&doFail != 0:
		t.place, t.tried = t.tried[last], t.tried[:last]
	case a&doKeep != 0:
		t.tried = t.tried[:last]
	case a&doKeepAll != 0:
		t.tried = t.tried[:0]
	case a&doReturn != 0:
		t.state, t.tried = t.tried[last].state, t.tried[:last]
	}
}

// swallow makes the host or URL path that follows, if there is one, a part of the current token.
func (t *tokenizer) swallow(want TokenType) bool {
	if t.depth == maxLookahead {
		t.ended, t.err = true, pgerror.New(pgerrcode.StatementTooComplex, "a word has more than %d parts that look like addresses", maxLookahead)
		return false
	}
	ahead := tokenizer{run: t.run, place: place{state: t.base}, text: t.text[t.at:], hostOnly: want == host}
	if want == urlPath {
		ahead.state, ahead.tried = t.urlPath, []place{{state: t.base}}
	}
	t.depth++
	typ, token := ahead.next()
	if t.depth--; typ == want {
		t.at += len(token)
	}
	return typ == want
}
