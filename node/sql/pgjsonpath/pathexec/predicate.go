package pathexec

import (
	"errors"
	"strings"

	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgregex"
	"github.com/atolldb/atoll/node/sql/types"
)

// truth is ordered so that && is the smaller and || the larger of two.
type truth uint8

const (
	no truth = iota
	unknown
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) item() *types.JSON {
	if t == unknown {
		return &types.JSON{Kind: types.JSONNull}
	}
	return &types.JSON{Kind: types.JSONBool, Bool: t == yes}
}

// test evaluates a predicate. It returns no DataError.
func (c scope) test(s *pgjsonpath.Step, v *types.JSON) (t truth, err error) {
	switch s.Kind {
	case pgjsonpath.Exists:
		var found bool
		found, err = c.exists(s.Left, v)
		t = truthOf(found)
	case pgjsonpath.Comparison, pgjsonpath.StartsWith, pgjsonpath.LikeRegex:
		t, err = c.anyPair(s, v)
	default:
		return c.logic(s, v)
	}
	if errors.As(err, new(*DataError)) {
		return unknown, nil
	}
	return t, err
}

func (c scope) logic(s *pgjsonpath.Step, v *types.JSON) (truth, error) {
	left, err := c.test(s.Left, v)
	switch {
	case s.Kind == pgjsonpath.Not:
		return yes - left, err
	case s.Kind == pgjsonpath.IsUnknown:
		return truthOf(left == unknown), err
	case err != nil, s.Kind == pgjsonpath.And && left == no, s.Kind == pgjsonpath.Or && left == yes:
		return left, err
	}
	right, err := c.test(s.Right, v)
	if s.Kind == pgjsonpath.And {
		return min(left, right), err
	}
	return max(left, right), err
}

// anyPair tests each item on the left with each on the right. In lax mode one true pair decides, in strict mode one
// unknown pair.
func (c scope) anyPair(s *pgjsonpath.Step, v *types.JSON) (truth, error) {
	lefts, err := c.items(s.Left, v, true)
	rights := []*types.JSON{nil}
	if err == nil && s.Right != nil {
		rights, err = c.items(s.Right, v, s.Kind == pgjsonpath.Comparison)
	}
	if err != nil {
		return unknown, err
	}
	best := no
	for _, l := range lefts {
		for _, r := range rights {
			t, err := c.pair(s, l, r)
			if err != nil || c.strict && t == unknown || !c.strict && t == yes {
				return t, err
			}
			best = max(best, t)
		}
	}
	return best, nil
}

func (c scope) isString(v *types.JSON) bool {
	_, isMoment := c.moments[v]
	return v.Kind == types.JSONString && !isMoment
}

func (c scope) pair(s *pgjsonpath.Step, l, r *types.JSON) (truth, error) {
	switch err := c.check(); {
	case err != nil:
		return unknown, err
	case s.Kind == pgjsonpath.Comparison:
		return c.compare(s.Text, l, r)
	case !c.isString(l) || r != nil && !c.isString(r):
		return unknown, nil
	case s.Kind == pgjsonpath.StartsWith:
		return truthOf(strings.HasPrefix(l.Str, r.Str)), nil
	}
	defer c.Meter.Release(c.Meter.Held())
	re, err := pgregex.Compile(c.Meter, s.Text, s.Regex)
	if err != nil {
		return unknown, err
	}
	matches := re.Match(c.Meter, l.Str)
	return truthOf(matches), c.Meter.Refusal()
}

func (c scope) compare(op string, l, r *types.JSON) (truth, error) {
	var order int
	switch {
	case (l.Kind == types.JSONNull) != (r.Kind == types.JSONNull):
		return truthOf(op == "!="), nil
	case l.Kind != r.Kind || c.isString(l) != c.isString(r) || l.Kind == types.JSONArray || l.Kind == types.JSONObject:
		return unknown, nil
	case l.Kind == types.JSONString && !c.isString(l):
		a, b := c.moments[l], c.moments[r]
		if a.dated() != b.dated() {
			return unknown, nil
		}
		var err error
		if order, err = c.compareMoments(a, b); err != nil {
			return unknown, err
		}
	default:
		order = types.CompareJSON(l, r)
	}
	switch {
	case op == "!=":
		return truthOf(order != 0), nil
	case order < 0:
		return truthOf(op[0] == '<'), nil
	case order > 0:
		return truthOf(op[0] == '>'), nil
	}
	return truthOf(len(op) == 2), nil
}
