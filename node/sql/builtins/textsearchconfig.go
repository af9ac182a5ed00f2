package builtins

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgsearch"
	"github.com/atolldb/atoll/node/sql/pgsearch/language"
	"github.com/atolldb/atoll/node/sql/types"
)

// TextSearchConfig returns the configuration that a value of default_text_search_config names, or nil.
func TextSearchConfig(setting string) (*language.Config, error) {
	name := strings.TrimPrefix(strings.ToLower(strings.ReplaceAll(strings.TrimSpace(setting), `"`, "")), "pg_catalog.")
	return language.Find(func(c *language.Config) bool { return c.Name == name })
}

// searchConfig returns the configuration that the first argument names, or else the session's, and the other arguments.
func searchConfig(ctx *EvalContext, a []types.Datum) (c *language.Config, rest []types.Datum, err error) {
	var name string
	if len(a) > 0 && a[0].Kind() == types.KindInt {
		if c, err = language.Find(func(c *language.Config) bool { return c.OID == uint32(a[0].Int()) }); c == nil {
			name = types.Text(types.OIDOID, a[0], nil)
		}
		a = a[1:]
	} else {
		s, noSession := ctx.session()
		if noSession != nil {
			return nil, nil, noSession
		}
		name, _ = s.Setting("default_text_search_config")
		c, err = TextSearchConfig(name)
	}
	if c == nil && err == nil {
		err = pgerror.New(pgerrcode.UndefinedObject, "text search configuration \"%s\" does not exist", name)
	}
	return c, a, err
}

// withConfig makes a function whose first argument, a regconfig, may be left out.
func withConfig(f func(*EvalContext, *language.Config, []types.Datum) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		c, a, err := searchConfig(ctx, a)
		if err != nil {
			return types.Null, err
		}
		return f(ctx, c, a)
	}
}

func languageFuncs(r *registry) {
	r.fn(withConfig(func(_ *EvalContext, c *language.Config, _ []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(c.OID)), nil
	}), "get_current_ts_config")
	r.fn(withConfig(func(ctx *EvalContext, c *language.Config, a []types.Datum) (types.Datum, error) {
		return vectorResult(c.Vector(ctx, a[0].Str()))
	}), "to_tsvector", "to_tsvector_byid")
	for name, syntax := range map[string]pgsearch.Syntax{"to_tsquery": pgsearch.Operators, "plainto_tsquery": pgsearch.AllWords,
		"phraseto_tsquery": pgsearch.OnePhrase, "websearch_to_tsquery": pgsearch.WebSearch} {
		r.fn(withConfig(func(ctx *EvalContext, c *language.Config, a []types.Datum) (types.Datum, error) {
			return queryResult(c.Query(ctx, a[0].Str(), syntax))
		}), name, name+"_byid")
	}
	for _, name := range []string{"json_string_to_tsvector", "jsonb_string_to_tsvector", "json_to_tsvector", "jsonb_to_tsvector"} {
		r.fn(withConfig(jsonToVector), name, name+"_byid")
	}
	r.fn(withConfig(matchText), "ts_match_tt", "ts_match_tq")
	r.fn(withConfig(headline), "ts_headline", "ts_headline_opt", "ts_headline_byid", "ts_headline_byid_opt")
	r.fn(lexize, "ts_lexize")
	r.set(parseTokens, "ts_parse_byname")
}

// matchText is text @@ tsquery, and text @@ text.
func matchText(ctx *EvalContext, c *language.Config, a []types.Datum) (types.Datum, error) {
	v, err := c.Vector(ctx, a[0].Str())
	if err != nil {
		return types.Null, err
	}
	var q *pgsearch.Query
	if a[1].Kind() == types.KindString {
		q, err = c.Query(ctx, a[1].Str(), pgsearch.AllWords)
	} else {
		q, err = queryOf(ctx, a[1])
	}
	return types.NewBool(v.Match(ctx, q)), err
}

func headline(ctx *EvalContext, c *language.Config, a []types.Datum) (types.Datum, error) {
	q, err := queryOf(ctx, a[1])
	if err != nil {
		return types.Null, err
	}
	options := ""
	if len(a) > 2 {
		options = a[2].Str()
	}
	text, err := c.Headline(ctx, a[0].Str(), q, options)
	return types.NewString(text), err
}

func lexize(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	oid, word := types.OID(a[0].Int()), a[1].Str()
	result := func(lexeme string) (types.Datum, error) {
		if lexeme == "" {
			return types.NewArray1(types.OIDText, nil), nil
		}
		return types.NewArray1(types.OIDText, []types.Datum{types.NewString(lexeme)}), nil
	}
	for _, x := range Extensions() {
		for _, d := range x.Members().Dictionaries {
			if d.OID != oid {
				continue
			}
			if lexeme, ok := d.Lexize(word); ok {
				return result(lexeme)
			}
			return types.Null, nil
		}
	}
	c, err := language.Find(func(c *language.Config) bool { return types.OID(c.Dictionary) == oid })
	if c == nil && err == nil {
		err = pgerror.New(pgerrcode.UndefinedObject, "text search dictionary with OID %d does not exist", oid)
	}
	if err != nil {
		return types.Null, err
	}
	return result(c.Lexize(word))
}

func parseTokens(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
	if name := strings.TrimPrefix(a[0].Str(), "pg_catalog."); name != "default" {
		return pgerror.New(pgerrcode.UndefinedObject, "text search parser \"%s\" does not exist", a[0].Str())
	}
	var failed error
	err := language.Tokens(ctx, a[1].Str(), func(typ language.TokenType, token string) (more bool) {
		more, failed = emit([]types.Datum{types.NewInt(int64(typ)), types.NewString(token)})
		return more && failed == nil
	})
	if failed != nil {
		return failed
	}
	return err
}

// jsonToVector makes a tsvector of the strings of a JSON value, or of the parts that a second argument names.
func jsonToVector(ctx *EvalContext, c *language.Config, a []types.Datum) (types.Datum, error) {
	doc, err := ctx.parseJSON(a[0].Str())
	wanted := map[string]bool{"string": true}
	if err == nil && len(a) > 1 {
		wanted, err = jsonParts(ctx, a[1].Str())
	}
	if err != nil {
		return types.Null, err
	}
	var texts []string
	add := func(part, text string) {
		if wanted[part] || wanted["all"] {
			texts = append(texts, text)
		}
	}
	var walk func(v *types.JSON)
	walk = func(v *types.JSON) {
		switch v.Kind {
		case types.JSONString:
			add("string", v.Str)
		case types.JSONNumber:
			if a[0].Kind() == types.KindJSON {
				add("numeric", string(pgnumeric.Append(nil, v.Num)))
			} else {
				add("numeric", v.Raw)
			}
		case types.JSONBool:
			add("boolean", v.String())
		}
		for _, e := range v.Elems {
			walk(e)
		}
		for _, f := range v.Fields {
			add("key", f.Key)
			walk(f.Value)
		}
	}
	walk(doc)
	return vectorResult(c.Vector(ctx, texts...))
}

func jsonParts(ctx *EvalContext, filter string) (map[string]bool, error) {
	const hint = `Possible values are: "string", "numeric", "boolean", "key", and "all".`
	v, err := ctx.parseJSON(filter)
	if err != nil {
		return nil, err
	}
	flags := []*types.JSON{v}
	switch v.Kind {
	case types.JSONObject:
		return nil, pgerror.New(pgerrcode.InvalidParameterValue, "wrong flag type, only arrays and scalars are allowed")
	case types.JSONArray:
		flags = v.Elems
	}
	wanted := map[string]bool{}
	for _, f := range flags {
		name := strings.ToLower(f.Str)
		if f.Kind != types.JSONString {
			return nil, pgerror.New(pgerrcode.InvalidParameterValue, "flag array element is not a string").WithHint(hint)
		}
		if !slices.Contains([]string{"string", "numeric", "boolean", "key", "all"}, name) {
			return nil, pgerror.New(pgerrcode.InvalidParameterValue, "wrong flag in flag array: \"%s\"", f.Str).WithHint(hint)
		}
		wanted[name] = true
	}
	return wanted, nil
}
