package language

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/pgsearch"
)

// piece is a token of the document. A token that matches several operands is repeated for each of them. The
// repetitions count as words, as in PostgreSQL, but are not shown.
type piece struct {
	text            string
	operand         *pgsearch.Query
	position        int
	typ             TokenType
	repeated, shown bool
}

const pieceBytes = 80 // while the list of them grows

type headline struct {
	headlineOptions
	meter  pgsearch.Meter
	query  *pgsearch.Query
	pieces []piece
}

// excerpt is the pieces from one to another, both included, with the numbers of words and of matches in them.
type excerpt struct{ from, to, words, matches int }

// Headline is ts_headline: the part of a text that best shows how it matches a query.
func (c *Config) Headline(meter pgsearch.Meter, text string, q *pgsearch.Query, options string) (string, error) {
	o, err := parseOptions(options)
	if err != nil {
		return "", err
	}
	h := &headline{headlineOptions: o, meter: meter, query: q}
	if err := h.read(c, text); err != nil {
		return "", err
	}
	switch {
	case h.maxFragments != 0:
		h.showFragments()
	case h.all:
		h.show(excerpt{to: len(h.pieces) - 1})
	default:
		h.show(h.bestExcerpt())
	}
	return h.print(), nil
}

func (h *headline) read(c *Config, text string) error {
	operands, position := h.query.Operands(), 0
	return Tokens(h.meter, text, func(typ TokenType, token string) bool {
		if len(token) > pgsearch.MaxWordBytes {
			return true
		}
		lexeme, counts := c.lexeme(typ, token)
		if counts {
			position = min(position+1, pgsearch.MaxPosition)
		}
		p, before := piece{text: token, typ: typ, position: position}, len(h.pieces)
		for _, o := range operands {
			if lexeme == o.Word || o.Prefix && strings.HasPrefix(lexeme, o.Word) {
				p.operand, p.repeated = o, p.operand != nil
				h.pieces = append(h.pieces, p)
			}
		}
		if p.operand == nil {
			h.pieces = append(h.pieces, p)
		}
		return h.meter.Charge(pieceBytes * int64(len(h.pieces)-before))
	})
}

// whole reports whether the token's parts follow it.
func (p *piece) whole() bool {
	return p.typ == url || p.typ == numericCompound || p.typ == asciiCompound || p.typ == compound
}

func (p *piece) isWord() bool { return p.typ != blank && p.typ != tag && !p.whole() }

func (p *piece) matches() bool { return p.operand != nil && !p.repeated }

// count adds piece i to the numbers of an excerpt, or with n = -1 takes it off.
func (h *headline) count(e *excerpt, i, n int) {
	if h.pieces[i].isWord() {
		e.words += n
	}
	if h.pieces[i].matches() {
		e.matches += n
	}
}

// badEnd reports whether an excerpt should not begin or end with piece i.
func (h *headline) badEnd(i int) bool {
	p := &h.pieces[i]
	switch p.typ {
	case scientific, version, decimal, signed, unsigned, protocol, entity:
		return !p.matches()
	}
	return (!p.isWord() || len(p.text) <= h.shortWord) && !p.matches()
}

// covers returns, for each piece that matches an operand, the shortest run from there on that matches the query.
func (h *headline) covers() (out []excerpt) {
	longest := max(10*h.maxWords, 100) * max(h.maxFragments, 1)
	for from := range h.pieces {
		if h.pieces[from].operand == nil {
			continue
		}
		w := pgsearch.Window{}
		for to := from; to < len(h.pieces) && to-from < longest; to++ {
			p := &h.pieces[to]
			if p.operand == nil {
				continue
			}
			if h.meter.Stop() {
				return nil
			}
			if w.Add(p.operand, p.position); h.query.Matches(w) {
				out = append(out, excerpt{from: from, to: to})
				break
			}
		}
	}
	return out
}

// beginning is what is shown of a text that does not match.
func (h *headline) beginning() excerpt {
	e := excerpt{to: -1}
	for e.to+1 < len(h.pieces) && e.words < h.minWords {
		e.to++
		h.count(&e, e.to, 1)
	}
	return e
}

// bestExcerpt prefers excerpts that have their whole cover, then those with more matches, then a good end.
func (h *headline) bestExcerpt() excerpt {
	best, bestComplete := h.beginning(), false
	best.matches = -1
	for _, cover := range h.covers() {
		if h.meter.Stop() {
			break
		}
		e := h.around(cover)
		complete := e.to >= cover.to
		if complete && !bestComplete || complete == bestComplete &&
			(e.matches > best.matches || e.matches == best.matches && !h.badEnd(e.to) && h.badEnd(best.to)) {
			best, bestComplete = e, complete
		}
	}
	return best
}

// around stretches or cuts a cover to between minWords and maxWords.
func (h *headline) around(cover excerpt) excerpt {
	e := excerpt{from: cover.from, to: cover.from - 1}
	for e.to < cover.to && e.words < h.maxWords {
		e.to++
		h.count(&e, e.to, 1)
	}
	if e.words >= h.maxWords {
		for i := min(e.to+1, cover.to); e.words > h.minWords && h.badEnd(i); i-- {
			h.count(&e, i, -1)
			e.to = i - 1
		}
		return e
	}
	enough := func(end int) bool { return e.words >= h.maxWords || e.words >= h.minWords && !h.badEnd(end) }
	for e.to+1 < len(h.pieces) && !enough(e.to) {
		e.to++
		h.count(&e, e.to, 1)
	}
	for more := e.words < h.minWords; more && e.from > 0; more = !enough(e.from) {
		e.from--
		h.count(&e, e.from, 1)
	}
	return e
}

// fragment returns the first part of a cover that has at most maxWords, and a match at both ends.
func (h *headline) fragment(cover excerpt) excerpt {
	e := cover
	for e.from < e.to && !h.pieces[e.from].matches() {
		e.from++
	}
	i := e.from
	for ; i <= e.to && e.words < h.maxWords; i++ {
		h.count(&e, i, 1)
	}
	if i < e.to {
		for ; i >= e.from; i-- {
			if e.to = i; h.pieces[i].matches() {
				break
			}
			h.count(&e, i, -1)
		}
	}
	return e
}

// showFragments shows the fragments with the most matches in the fewest words.
func (h *headline) showFragments() {
	var left []excerpt
	for _, cover := range h.covers() {
		for cover.from <= cover.to && h.meter.Charge(pieceBytes) && !h.meter.Stop() {
			e := h.fragment(cover)
			left, cover.from = append(left, e), e.to+1
		}
	}
	if len(left) == 0 || h.maxFragments < 0 {
		h.show(h.beginning())
	}
	for n := 0; n < h.maxFragments && len(left) > 0 && !h.meter.Stop(); n++ {
		best := left[0]
		for _, e := range left {
			if e.matches > best.matches || e.matches == best.matches && e.words < best.words {
				best = e
			}
		}
		best = h.stretch(best)
		h.show(best)
		left = slices.DeleteFunc(left, func(e excerpt) bool { return e.from <= best.to && e.to >= best.from })
	}
}

// stretch fills a fragment up to maxWords, at both ends, with pieces that are not shown yet.
func (h *headline) stretch(e excerpt) excerpt {
	from, to := e.from, e.to
	for half := e.words + (h.maxWords-e.words)/2; e.from > 0 && e.words < half && !h.pieces[e.from-1].shown; {
		e.from--
		h.count(&e, e.from, 1)
	}
	for ; e.from < from && h.badEnd(e.from); e.from++ {
		h.count(&e, e.from, -1)
	}
	for e.to+1 < len(h.pieces) && e.words < h.maxWords && !h.pieces[e.to+1].shown {
		e.to++
		h.count(&e, e.to, 1)
	}
	for e.to > to && h.badEnd(e.to) {
		e.to--
	}
	return e
}

func (h *headline) show(e excerpt) {
	for i := e.from; i <= e.to; i++ {
		h.pieces[i].shown = !h.pieces[i].repeated
	}
}

func (h *headline) print() string {
	var b strings.Builder
	write := func(parts ...string) {
		for _, s := range parts {
			if h.meter.Charge(2 * int64(len(s))) {
				b.WriteString(s)
			}
		}
	}
	begun, inside := false, false
	for _, p := range h.pieces {
		if p.repeated {
			continue
		}
		if p.shown && begun && !inside {
			write(h.delimiter)
		}
		begun, inside = begun || p.shown, p.shown
		switch {
		case !p.shown || p.whole():
		case p.typ == tag && !h.all:
			write(" ")
		case p.operand != nil:
			write(h.start, p.text, h.stop)
		default:
			write(p.text)
		}
	}
	return b.String()
}
