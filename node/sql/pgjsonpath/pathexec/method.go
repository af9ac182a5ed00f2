package pathexec

import (
	"math"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

func number(n *apd.Decimal) *types.JSON { return &types.JSON{Kind: types.JSONNumber, Num: n} }

func integer(n int64) *types.JSON { return number(apd.New(n, 0)) }

func text(s string) *types.JSON { return &types.JSON{Kind: types.JSONString, Str: s} }

// computed returns a number that the path has made, and charges a large one.
func (e *evaluation) computed(n *apd.Decimal) (*types.JSON, error) {
	if size := int64(n.Size()); size > itemBytes && (!e.Meter.Charge(size) || e.Meter.Stop()) {
		return nil, e.Meter.Refusal()
	}
	return number(n), nil
}

func (c scope) sign(s *pgjsonpath.Step, v *types.JSON, out sink) error {
	items, err := c.items(s.Left, v, true)
	if err != nil {
		return err
	}
	return each(items, func(item *types.JSON) (err error) {
		if item.Kind != types.JSONNumber {
			return dataError(pgerrcode.SQLJSONNumberNotFound, "operand of unary jsonpath operator %s is not a numeric value", s.Text)
		}
		if s.Text == "-" {
			if item, err = c.computed(pgnumeric.Neg(item.Num)); err != nil {
				return err
			}
		}
		return out(item)
	})
}

func (c scope) arithmetic(s *pgjsonpath.Step, v *types.JSON) (*types.JSON, error) {
	const notOne = "%s operand of jsonpath operator %s is not a single numeric value"
	lefts, err := c.items(s.Left, v, true)
	if err != nil {
		return nil, err
	}
	rights, err := c.items(s.Right, v, true)
	switch {
	case err != nil:
		return nil, err
	case !oneNumber(lefts):
		return nil, dataError(pgerrcode.SingletonSQLJSONItemRequired, notOne, "left", s.Text)
	case !oneNumber(rights):
		return nil, dataError(pgerrcode.SingletonSQLJSONItemRequired, notOne, "right", s.Text)
	}
	var n *apd.Decimal
	switch x, y := lefts[0].Num, rights[0].Num; s.Text {
	case "+":
		n = pgnumeric.Add(x, y)
	case "-":
		n = pgnumeric.Add(x, pgnumeric.Neg(y))
	case "*":
		n = pgnumeric.Mul(x, y)
	case "/":
		n, err = pgnumeric.Div(x, y)
	default:
		n, err = pgnumeric.Mod(x, y)
	}
	if err == nil {
		n, err = pgnumeric.Check(n)
	}
	if err != nil {
		return nil, &DataError{err}
	}
	return c.computed(n)
}

func (c scope) method(s *pgjsonpath.Step, v *types.JSON, out sink) error {
	var item *types.JSON
	var err error
	switch s.Text {
	case "type":
		item = text([...]string{"null", "string", "number", "boolean", "array", "object"}[v.Kind])
		if m, ok := c.moments[v]; ok {
			item = text(types.TypeName(m.typ))
		}
	case "size":
		if v.Kind == types.JSONArray {
			return out(integer(int64(len(v.Elems))))
		} else if !c.strict {
			return out(integer(1))
		}
		return c.misfit(pgerrcode.SQLJSONArrayNotFound, "jsonpath item method .size() can only be applied to an array")
	case "keyvalue":
		return c.keyValue(v, out)
	case "double":
		item, err = c.double(v)
	case "datetime":
		item, err = c.datetime(s, v)
	default:
		item, err = c.rounded(s.Text, v)
	}
	if err != nil {
		return err
	}
	return out(item)
}

func (c scope) rounded(method string, v *types.JSON) (*types.JSON, error) {
	switch {
	case v.Kind != types.JSONNumber:
		return nil, dataError(pgerrcode.NonNumericSQLJSONItem, "jsonpath item method .%s() can only be applied to a numeric value", method)
	case method == "floor":
		return c.computed(pgnumeric.Floor(v.Num))
	case method == "ceiling":
		return c.computed(pgnumeric.Ceil(v.Num))
	case v.Num.Negative:
		return c.computed(pgnumeric.Neg(v.Num))
	}
	return v, nil
}

func (c scope) double(v *types.JSON) (*types.JSON, error) {
	if v.Kind == types.JSONNumber {
		if f, err := types.NumericToFloat(v.Num, 64); err != nil || math.IsInf(f, 0) {
			return nil, dataError(pgerrcode.NonNumericSQLJSONItem, "numeric argument of jsonpath item method .double() is out of range for type double precision")
		}
		return v, nil
	}
	if !c.isString(v) {
		return nil, dataError(pgerrcode.NonNumericSQLJSONItem, "jsonpath item method .double() can only be applied to a string or numeric value")
	}
	f, err := types.ParseFloat(v.Str, 64)
	if err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
		return nil, dataError(pgerrcode.NonNumericSQLJSONItem,
			"string argument of jsonpath item method .double() is not a valid representation of a double precision number")
	}
	return c.computed(types.NumericFromFloat(f, 64))
}

// keyValue yields an object for each member. Its id tells the objects apart that the members are of; the
// document's is 0.
func (c scope) keyValue(v *types.JSON, out sink) error {
	if v.Kind != types.JSONObject {
		return dataError(pgerrcode.SQLJSONObjectNotFound, "jsonpath item method .keyvalue() can only be applied to an object")
	}
	if c.objects == nil {
		c.objects = map[*types.JSON]int64{c.root: 0}
	}
	if _, ok := c.objects[v]; !ok {
		c.objects[v] = int64(len(c.objects))
	}
	id := integer(c.objects[v])
	for _, f := range v.Fields {
		if !c.Meter.Charge(3 * itemBytes) {
			return c.Meter.Refusal()
		}
		fields := []types.JSONField{{Key: "id", Value: id}, {Key: "key", Value: text(f.Key)}, {Key: "value", Value: f.Value}}
		if err := out(&types.JSON{Kind: types.JSONObject, Fields: fields}); err != nil {
			return err
		}
	}
	return nil
}
