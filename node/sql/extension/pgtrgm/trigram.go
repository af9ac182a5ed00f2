package pgtrgm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/atolldb/atoll/node/sql/pgsearch"
)

// trigram is three bytes, the first one highest. Three characters that take more bytes are hashed to three, as in
// PostgreSQL. Indexes store trigrams, so this must never change.
type trigram uint32

func newTrigram(s string) trigram {
	if len(s) == 3 {
		return trigram(s[0])<<16 | trigram(s[1])<<8 | trigram(s[2])
	}
	crc := pgsearch.LegacyCRC(s)
	return trigram(crc&0xff<<16 | crc&0xff00 | crc>>16&0xff)
}

func (t trigram) key() string { return string([]byte{byte(t >> 16), byte(t >> 8), byte(t)}) }

// text is how show_trgm prints it.
func (t trigram) text() string {
	key := t.key()
	for i := range len(key) {
		if c := key[i]; c != ' ' && (c >= utf8.RuneSelf || !inWord(rune(c))) {
			return fmt.Sprintf("0x%06x", uint32(t))
		}
	}
	return key
}

// compare orders the bytes as signed numbers, as PostgreSQL does on x86.
func compare(a, b trigram) int { return cmp.Compare(a^0x808080, b^0x808080) }

func inWord(c rune) bool { return c >= '0' && c <= '9' || pgsearch.IsAlpha(c) }

// appendTrigrams appends those of a word with its blanks around it.
func appendTrigrams(dst []trigram, padded string) []trigram {
	padded = strings.ToLower(padded)
	first, second := -1, -1 // where the two characters before begin
	for at := range padded {
		if first >= 0 {
			_, n := utf8.DecodeRuneInString(padded[at:])
			dst = append(dst, newTrigram(padded[first:at+n]))
		}
		first, second = second, at
	}
	return dst
}

// sequence returns the trigrams of a text in their order, and the places at which those of a word end.
func sequence(s string) (all []trigram, ends []int) {
	for word := range strings.FieldsFuncSeq(s, func(c rune) bool { return !inWord(c) }) {
		all = appendTrigrams(all, "  "+word+" ")
		ends = append(ends, len(all))
	}
	return all, ends
}

func distinct(all []trigram) []trigram {
	slices.SortFunc(all, compare)
	return slices.Compact(all)
}

// setOf returns the different trigrams of a text, sorted.
func setOf(s string) []trigram {
	all, _ := sequence(s)
	return distinct(all)
}

func keysOf(set []trigram) []string {
	keys := make([]string, len(set))
	for i, t := range set {
		keys[i] = t.key()
	}
	return keys
}

// Keys returns the different trigrams of a text, as the keys of an inverted index.
func Keys(s string) []string { return keysOf(setOf(s)) }

// LikeKeys returns keys that every text has that matches a pattern of LIKE or ILIKE. There may be none.
func LikeKeys(pattern string) []string {
	var all []trigram
	var word strings.Builder
	before, escaped := "  ", false // next to a wildcard the word may go on, so it gets no blanks there
	end := func(after, next string) {
		if word.Len() > 0 {
			all = appendTrigrams(all, before+word.String()+after)
			word.Reset()
		}
		before = next
	}
	for _, c := range pattern {
		switch {
		case !escaped && c == '\\':
			escaped = true
			continue
		case !escaped && (c == '%' || c == '_'):
			end("", "")
		case inWord(c):
			word.WriteRune(c)
		default:
			end(" ", "  ")
		}
		escaped = false
	}
	end(" ", "")
	return keysOf(distinct(all))
}
