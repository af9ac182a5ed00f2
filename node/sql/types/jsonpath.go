package types

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgregex"
)

// Values of jsonpath are of KindString, and hold their canonical text.

const jsonPathVersion = 1 // of the binary form, which is the text behind this byte

func parseJSONPath(s string, env *Env) (Datum, error) {
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	p, err := pgjsonpath.Parse(s)
	if err != nil {
		return Null, err
	}
	for _, like := range p.First.Patterns() {
		if _, err := pgregex.Compile(&patternMeter{stop: env.orDefault().Stop}, like.Text, like.Regex); err != nil {
			return Null, err
		}
	}
	return NewString(p.Text(AppendJSONString)), nil
}

// patternMeter is the budget for checking one pattern of a jsonpath. It implements pgregex.Meter.
type patternMeter struct {
	stop    func() bool
	held    int64
	refusal error
}

const maxPatternBytes = 16 << 20

func (m *patternMeter) Charge(n int64) bool {
	if m.held += n; m.held > maxPatternBytes {
		m.refusal = pgerror.New(pgerrcode.InvalidRegularExpression, "invalid regular expression: regular expression is too complex")
	}
	return !m.Refused()
}

func (m *patternMeter) Stop() bool {
	if m.stop != nil && m.stop() {
		m.refusal = ErrStopped
	}
	return m.Refused()
}

func (m *patternMeter) Held() int64        { return m.held }
func (m *patternMeter) Release(mark int64) { m.held = mark }
func (m *patternMeter) Refused() bool      { return m.refusal != nil }
func (m *patternMeter) Refusal() error     { return m.refusal }
