package language

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// headlineOptions are those of ts_headline.
type headlineOptions struct {
	minWords, maxWords, shortWord, maxFragments int
	start, stop, delimiter                      string
	all                                         bool
}

const optionSpace = " \t\n\r\f\v"

// parseOptions reads a list of name=value, separated by commas or spaces.
func parseOptions(text string) (headlineOptions, error) {
	o := headlineOptions{minWords: 15, maxWords: 35, shortWord: 3, start: "<b>", stop: "</b>", delimiter: " ... "}
	for rest := text; ; {
		if rest = strings.TrimLeft(rest, optionSpace+","); rest == "" {
			return o, o.check()
		}
		name, after, ok1 := cutOptionWord(rest, "=")
		after, ok2 := strings.CutPrefix(strings.TrimLeft(after, optionSpace), "=")
		value, after, ok3 := cutOptionWord(strings.TrimLeft(after, optionSpace), ",")
		if !ok1 || !ok2 || !ok3 {
			return o, pgerror.New(pgerrcode.SyntaxError, "invalid parameter list format: \"%s\"", text)
		}
		if err := o.set(name, value); err != nil {
			return o, err
		}
		rest = after
	}
}

// cutOptionWord reads a name or value. Unless it is quoted, it ends at a space or at end.
func cutOptionWord(s, end string) (word, rest string, ok bool) {
	if s == "" {
		return "", "", false
	}
	if strings.HasPrefix(s, "E'") {
		s = s[1:]
	}
	quote := s[0]
	if quote != '"' && quote != '\'' {
		if n := 1 + strings.IndexAny(s[1:], optionSpace+end); n > 0 {
			return s[:n], s[n:], true
		}
		return s, "", true
	}
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		if c := s[i]; (c == quote || c == '\\' && quote == '\'') && i+1 < len(s) && s[i+1] == c {
			i++
		} else if c == quote {
			return b.String(), s[i+1:], true
		}
		b.WriteByte(s[i])
	}
	return "", "", false
}

func (o *headlineOptions) set(name, value string) error {
	key := strings.ToLower(name)
	numbers := map[string]*int{"minwords": &o.minWords, "maxwords": &o.maxWords, "shortword": &o.shortWord, "maxfragments": &o.maxFragments}
	texts := map[string]*string{"startsel": &o.start, "stopsel": &o.stop, "fragmentdelimiter": &o.delimiter}
	switch {
	case numbers[key] != nil:
		n, err := strconv.ParseInt(strings.Trim(value, optionSpace), 10, 32)
		if errors.Is(err, strconv.ErrRange) {
			return pgerror.New(pgerrcode.NumericValueOutOfRange, "value \"%s\" is out of range for type integer", value)
		} else if err != nil {
			return pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input syntax for type integer: \"%s\"", value)
		}
		*numbers[key] = int(n)
	case texts[key] != nil:
		*texts[key] = value
	case key == "highlightall":
		o.all = slices.Contains([]string{"1", "on", "true", "t", "y", "yes"}, strings.ToLower(value))
	default:
		return pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized headline parameter: \"%s\"", name)
	}
	return nil
}

func (o *headlineOptions) check() error {
	var problem string
	switch {
	case o.all:
		return nil
	case o.minWords >= o.maxWords:
		problem = "MinWords should be less than MaxWords"
	case o.minWords <= 0:
		problem = "MinWords should be positive"
	case o.shortWord < 0:
		problem = "ShortWord should be >= 0"
	case o.maxFragments < 0:
		problem = "MaxFragments should be >= 0"
	default:
		return nil
	}
	return pgerror.New(pgerrcode.InvalidParameterValue, "%s", problem)
}
