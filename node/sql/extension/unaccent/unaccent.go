// Package unaccent is the extension unaccent: it removes accents from letters.
//
// The rules are those of PostgreSQL 15: Portions Copyright (c) 1996-2022, The PostgreSQL Global Development
// Group, under the PostgreSQL licence.
package unaccent

import (
	_ "embed"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Each line has a character and what replaces it, which may be nothing.
//
//go:embed unaccent.rules
var rulesFile string

var rules = sync.OnceValue(func() map[rune]string {
	m := map[rune]string{}
	for line := range strings.Lines(rulesFile) {
		c, n := utf8.DecodeRuneInString(line)
		m[c] = strings.TrimSpace(line[n:])
	}
	return m
})

// Extension describes unaccent.
func Extension() *builtins.Extension {
	return &builtins.Extension{Name: "unaccent", Comment: "text search dictionary that removes accents",
		Versions: []string{"1.1"}, FirstOID: 15250, Define: define}
}

func define(m *builtins.Members) {
	dictionary := m.Dictionary(builtins.Dictionary{Name: "unaccent", Lexize: func(word string) (string, bool) {
		out := remove(word, func() bool { return false })
		return out, out != word
	}})
	unaccent := func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		if len(a) == 2 && types.OID(a[0].Int()) != dictionary {
			return types.Null, pgerror.New(pgerrcode.FeatureNotSupported, "unaccent with another dictionary than unaccent is not supported")
		}
		return types.NewString(remove(a[len(a)-1].Str(), ctx.Stop)), nil
	}
	m.Func('s', "unaccent(regdictionary,text) text", unaccent)
	m.Func('s', "unaccent(text) text", unaccent)
}

// remove applies the rules. Its result means nothing once stop has returned true.
func remove(s string, stop func() bool) string {
	var b strings.Builder
	b.Grow(len(s))
	rules, n := rules(), 0
	for _, c := range s {
		if n++; n%(1<<16) == 0 && stop() {
			break
		}
		if c < utf8.RuneSelf {
			b.WriteRune(c)
		} else if to, ok := rules[c]; ok {
			b.WriteString(to)
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}
