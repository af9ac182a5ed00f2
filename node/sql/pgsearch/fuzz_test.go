package pgsearch

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Rows hold these bytes, so they must never change.
const (
	storedVector = "\x00\x00\x00\x02a\x00\x00\x02\x00\x01\xc0\x03b\x00\x00\x00"
	storedQuery  = "\x00\x00\x00\x04\x02\x04\x00\x02\x02\x01\x01\x00\x00b\x00\x01\x08\x01a\x00"
)

func TestStoredForms(t *testing.T) {
	v, err := DecodeVector([]byte(storedVector))
	require.NoError(t, err)
	require.Equal(t, "'a':1,3A 'b'", string(v.AppendText(nil)))
	require.Equal(t, storedVector, string(v.Encode()))
	q, err := DecodeQuery([]byte(storedQuery))
	require.NoError(t, err)
	require.Equal(t, "'a':*A <2> !'b'", string(q.AppendText(nil)))
	require.Equal(t, storedQuery, string(q.Encode()))
}

func TestQueriesAreBounded(t *testing.T) {
	for text, syntax := range map[string]Syntax{
		strings.Repeat("(", 100_000) + "a":  Operators,
		strings.Repeat("!", 100_000) + "a":  Operators,
		strings.Repeat("a&", 100_000) + "a": Operators,
		strings.Repeat("-", 100_000) + "a":  WebSearch,
		strings.Repeat("a or ", 100_000):    WebSearch,
	} {
		_, err := ParseQuery(text, syntax, nil)
		require.ErrorContains(t, err, "tsquery is too large", text[:10])
	}
}

// FuzzBinary checks that whatever a decoder accepts is encoded and printed as something that reads the same.
func FuzzBinary(f *testing.F) {
	f.Add([]byte(storedVector))
	f.Add([]byte(storedQuery))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := DecodeVector(b); err == nil {
			require.Equal(t, b, v.Encode())
			if v, err = NewVector(v); err == nil {
				again, err := ParseVector(string(v.AppendText(nil)))
				require.NoError(t, err)
				require.Equal(t, v.Encode(), again.Encode())
			}
		}
		if q, err := DecodeQuery(b); err == nil {
			again, err := DecodeQuery(q.Encode())
			require.NoError(t, err)
			require.Equal(t, q.AppendText(nil), again.AppendText(nil))
		}
	})
}

// FuzzText checks that whatever a parser accepts can be stored and read again.
func FuzzText(f *testing.F) {
	f.Add(`a:1,2B 'it''s' b\ c`)
	f.Add(`!a:*B & (b <2> 'c d' | e)`)
	f.Add(`"a b" or -c`)
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ReplaceAll(strings.ToValidUTF8(text, ""), "\x00", "")
		if v, err := ParseVector(text); err == nil {
			_, err = DecodeVector(v.Encode())
			require.NoError(t, err)
		}
		if q, err := ParseQuery(text, Operators, nil); err == nil {
			_, err = DecodeQuery(q.Encode())
			require.NoError(t, err)
		}
	})
}
