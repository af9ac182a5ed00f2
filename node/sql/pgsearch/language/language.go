// Package language turns text into the lexemes of full-text search, as PostgreSQL's default parser and its built-in
// configurations do, and makes headlines.
//
// The parser's rules and the stop words are those of PostgreSQL 15: Portions Copyright (c) 1996-2022, The PostgreSQL
// Global Development Group, under the PostgreSQL licence.
//
// Indexes store lexemes. What a configuration makes of a text must therefore never change.
package language

import (
	"cmp"
	"embed"
	"strings"
	"sync"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgsearch"
)

//go:embed stopwords
var stopWordFiles embed.FS

// Config is a text search configuration, and also the dictionary for its words.
type Config struct {
	// OID is its row in pg_ts_config, and Dictionary that in pg_ts_dict.
	OID, Dictionary uint32
	Name            string

	stem      func(*snowballstem.Env) bool
	ascii     *Config // for words in ASCII letters, if the language has another script
	stopWords map[string]bool
}

// configs returns those of PostgreSQL. The ones without a stemmer, except simple, are not supported.
var configs = sync.OnceValue(func() []*Config {
	all := []*Config{
		{Name: "arabic", stem: arabic.Stem},
		{Name: "armenian"},
		{Name: "basque"},
		{Name: "catalan"},
		{Name: "danish", stem: danish.Stem},
		{Name: "dutch", stem: dutch.Stem},
		{Name: "english", stem: english.Stem},
		{Name: "finnish", stem: finnish.Stem},
		{Name: "french", stem: french.Stem},
		{Name: "german", stem: german.Stem},
		{Name: "greek"},
		{Name: "hindi"},
		{Name: "hungarian", stem: hungarian.Stem},
		{Name: "indonesian"},
		{Name: "irish", stem: irish.Stem},
		{Name: "italian", stem: italian.Stem},
		{Name: "lithuanian"},
		{Name: "nepali"},
		{Name: "norwegian", stem: norwegian.Stem},
		{Name: "portuguese", stem: portuguese.Stem},
		{Name: "romanian", stem: romanian.Stem},
		{Name: "russian", stem: stemRussian},
		{Name: "serbian"},
		{Name: "spanish", stem: spanish.Stem},
		{Name: "swedish", stem: swedish.Stem},
		{Name: "tamil", stem: tamil.Stem},
		{Name: "turkish", stem: turkish.Stem},
		{Name: "yiddish"},
	}
	const firstDictionary = 13151 // as initdb numbers them
	byName := map[string]*Config{}
	for i, c := range all {
		c.Dictionary, c.OID = firstDictionary+2*uint32(i), firstDictionary+2*uint32(i)+1
		byName[c.Name], c.stopWords = c, map[string]bool{}
		words, _ := stopWordFiles.ReadFile("stopwords/" + c.Name + ".stop") // some languages have none
		for w := range strings.FieldsSeq(string(words)) {
			c.stopWords[w] = true
		}
	}
	byName["russian"].ascii = byName["english"]
	return append(all, &Config{Name: simple, OID: 3748, Dictionary: 3765})
})

const simple = "simple"

// Find returns the first configuration of which is holds, or nil. It fails for one that is not supported.
func Find(is func(*Config) bool) (*Config, error) {
	for _, c := range configs() {
		switch {
		case !is(c):
		case c.stem == nil && c.Name != simple:
			return nil, pgerror.New(pgerrcode.FeatureNotSupported, "text search in %s is not supported", c.Name).
				WithHint("Use the configuration simple.")
		default:
			return c, nil
		}
	}
	return nil, nil
}

// maxStemmed is the length above which a token is surely no word.
const maxStemmed = 1000

// Lexize returns the lexeme of a word; it is empty for a stop word.
func (c *Config) Lexize(token string) string {
	lower := strings.ToLower(token)
	if c.stopWords[lower] {
		return ""
	}
	if c.stem == nil || len(token) > maxStemmed {
		return lower
	}
	env := snowballstem.NewEnv(lower)
	c.stem(env)
	return cmp.Or(env.Current(), lower)
}

// stemRussian adds the first step of the stemmer in Snowball 2, which the library lacks.
func stemRussian(env *snowballstem.Env) bool {
	env.SetCurrent(strings.ReplaceAll(env.Current(), "ё", "е"))
	return russian.Stem(env)
}

// lexeme normalizes a token. counts is true if it takes a position, as a stop word does.
func (c *Config) lexeme(typ TokenType, token string) (lexeme string, counts bool) {
	if len(token) > pgsearch.MaxWordBytes {
		return "", false
	}
	switch typ {
	case blank, tag, protocol, entity:
		return "", false
	case asciiWord, asciiPart, asciiCompound:
		if c.ascii != nil {
			return c.ascii.Lexize(token), true
		}
		return c.Lexize(token), true
	case word, wordPart, compound:
		return c.Lexize(token), true
	}
	return strings.ToLower(token), true
}

// normalize calls emit for the lexemes of a text, whose positions begin after last. It returns the last position.
func (c *Config) normalize(meter pgsearch.Meter, text string, last int, emit func(string, int)) (int, error) {
	err := Tokens(meter, text, func(typ TokenType, token string) bool {
		lexeme, counts := c.lexeme(typ, token)
		if counts {
			last++
		}
		if lexeme != "" && len(lexeme) <= pgsearch.MaxWordBytes { // some letters are longer in lower case
			emit(lexeme, last)
		}
		return true
	})
	return last, err
}

// lexemeBytes is what a lexeme takes beside its word while a vector is made, with its first positions.
const lexemeBytes = 192

// Vector is to_tsvector. No phrase reaches from one of the texts into the next.
func (c *Config) Vector(meter pgsearch.Meter, texts ...string) (pgsearch.Vector, error) {
	var all []pgsearch.Lexeme
	index, last := map[string]int{}, 0
	add := func(lexeme string, position int) {
		i, ok := index[lexeme]
		if !ok {
			if !meter.Charge(lexemeBytes + int64(len(lexeme))) {
				return
			}
			i, index[lexeme] = len(all), len(all)
			all = append(all, pgsearch.Lexeme{Word: lexeme})
		}
		have, p := all[i].Positions, pgsearch.NewPosition(position, 0)
		if len(have) == 0 || len(have) < pgsearch.MaxPositions-1 && have[len(have)-1] != p {
			all[i].Positions = append(all[i].Positions, p)
		}
	}
	for _, text := range texts {
		found := false
		var err error
		last, err = c.normalize(meter, text, last, func(lexeme string, position int) {
			found = true
			add(lexeme, position)
		})
		if err != nil || meter.Stop() {
			return nil, err
		}
		if found {
			last++
		}
	}
	return pgsearch.NewVector(all)
}

// Query is to_tsquery and its relatives.
func (c *Config) Query(meter pgsearch.Meter, text string, syntax pgsearch.Syntax) (*pgsearch.Query, error) {
	return pgsearch.ParseQuery(text, syntax, func(text string, emit func(string, int)) error {
		if meter.Stop() {
			return nil
		}
		_, err := c.normalize(meter, text, 0, emit)
		return err
	})
}
