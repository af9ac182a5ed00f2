package rowio

import (
	"fmt"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/encoding"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/types"
)

// An index's row is a row of the table, followed by the values of the index's keys that are expressions. The caller
// computes them.

// firstExprID is the column ID of an index's first expression in the values of entries. No column has it.
const firstExprID = 20000

// EncodeKeys returns the keys of a row's entries in an inverted index, in ascending order.
func (c *IndexCodec) EncodeKeys(row []types.Datum) ([]keys.Key, error) {
	var suffix []byte
	for _, k := range c.suffix {
		var err error
		if suffix, err = rowenc.AppendKey(suffix, k.oid, row[k.pos], k.dir, k.nullsFirst); err != nil {
			return nil, err
		}
	}
	var out []keys.Key
	for i, k := range c.own {
		class := opclass.Find(c.Index.Method, c.Index.Columns[i].OpClass)
		if class == nil {
			return nil, fmt.Errorf("rowio: operator class %s of index %s is not known", c.Index.Columns[i].OpClass, c.Index.Name)
		}
		tokens, err := class.Tokens(k.oid, row[k.pos])
		if err != nil {
			return nil, err
		}
		for _, t := range tokens {
			out = append(out, append(c.TokenPrefix(i, t), suffix...))
		}
	}
	return out, nil
}

// TokenPrefix returns what the entries of an inverted index begin with whose i-th key has the token. The rest is
// the row's key in the primary index, without that index's prefix.
func (c *IndexCodec) TokenPrefix(i int, token string) keys.Key {
	dst := append(make([]byte, 0, len(c.prefix)+len(token)+24), c.prefix...)
	return encoding.AppendString(encoding.AppendUint(dst, uint64(i), encoding.Ascending), token, encoding.Ascending)
}

// TokenSpan returns the span of the entries whose tokens begin with a prefix.
func (c *IndexCodec) TokenSpan(i int, prefix string) keys.Span {
	key := c.TokenPrefix(i, prefix)
	key = key[:len(key)-stringEnd]
	return keys.Span{Key: key, EndKey: key.PrefixEnd()}
}

// stringEnd is how many bytes end the encoding of a string.
const stringEnd = 2

// AfterToken returns what follows the TokenPrefix of an entry's key.
func (c *IndexCodec) AfterToken(key keys.Key) ([]byte, error) {
	_, rest, err := encoding.DecodeUint(key[len(c.prefix):], encoding.Ascending)
	if err == nil {
		_, rest, err = encoding.DecodeBytes(rest, nil, encoding.Ascending)
	}
	return rest, err
}

// DecodeKeyRow returns a row of the index that has the values of an entry's own keys, and no others.
func (c *Codec) DecodeKeyRow(ic *IndexCodec, key keys.Key, value []byte) ([]types.Datum, error) {
	cols := make([]Column, len(ic.own))
	for i, k := range ic.own {
		cols[i] = Column{Pos: k.pos, Slot: k.pos}
	}
	row := make([]types.Datum, len(c.Table.Columns)+len(ic.own))
	return row, c.NewReader(ic, cols).Decode(key, value, row)
}

// DescribeKey shows a row's key as errors do: (a, lower(b))=(1, x).
func (c *IndexCodec) DescribeKey(row []types.Datum, env *types.Env) string {
	names, values := make([]string, len(c.own)), slices.Repeat([]string{"null"}, len(c.own))
	for i, k := range c.own {
		if text := c.Index.Columns[i].ShortExpr(); text != "" {
			names[i] = builtins.IndexKey(text, true)
		} else {
			names[i] = catalog.QuoteIdent(c.Table.Columns[k.pos].Name)
		}
		if !row[k.pos].IsNull() {
			values[i] = types.Text(k.oid, row[k.pos], env)
		}
	}
	return "(" + strings.Join(names, ", ") + ")=(" + strings.Join(values, ", ") + ")"
}

func codecOf(t *catalog.Table, ix *catalog.Index) (*IndexCodec, error) {
	c, err := For(t)
	if err != nil {
		return nil, err
	}
	ic := c.Index(ix)
	if ic == nil {
		return nil, fmt.Errorf("rowio: index %s does not fit table %s", ix.Name, t.Name)
	}
	return ic, nil
}

// EncodeEntries returns the keys of the entries for a row of an index, and the value that all of them have.
func (RowCodec) EncodeEntries(t *catalog.Table, ix *catalog.Index, row []types.Datum) ([]keys.Key, []byte, error) {
	if !ix.Inverted() {
		key, value, err := EncodeEntry(t, ix, row)
		return []keys.Key{key}, value, err
	}
	ic, err := codecOf(t, ix)
	if err != nil {
		return nil, nil, err
	}
	ks, err := ic.EncodeKeys(row)
	if err != nil {
		return nil, nil, err
	}
	value, err := ic.EncodeValue(row)
	return ks, value, err
}

// DescribeKey is IndexCodec.DescribeKey.
func (RowCodec) DescribeKey(t *catalog.Table, ix *catalog.Index, row []types.Datum, env *types.Env) (string, error) {
	ic, err := codecOf(t, ix)
	if err != nil {
		return "", err
	}
	return ic.DescribeKey(row, env), nil
}
