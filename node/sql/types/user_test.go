package types

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeyBetween(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, place := range map[string]func(n int) int{
		"first":  func(int) int { return 0 },
		"second": func(n int) int { return min(n, 1) },
		"last":   func(n int) int { return n },
		"random": func(n int) int { return random.IntN(n + 1) },
	} {
		keys := []string{"", ""} // the open ends
		for range 2000 {
			at := place(len(keys) - 2)
			low, high := keys[at], keys[at+1]
			key := KeyBetween(low, high)
			require.True(t, low < key && (high == "" || key < high), "%s: %x between %x and %x", name, key, low, high)
			require.Less(t, len(key), 300, name)
			keys = slices.Insert(keys, at+1, key)
		}
	}
}

func TestUserOIDs(t *testing.T) {
	for _, n := range []uint32{1, MaxTypeNumber} {
		for class, kind := range map[Class]Kind{Enum: KindBytes, Domain: KindNull, Composite: KindRecord} {
			oid := UserOID(class, n)
			require.Equal(t, kind, KindOf(oid))
			require.Equal(t, class == Domain, oid.IsDomain())
			require.False(t, oid.IsRowType())
			require.Positive(t, int32(oid), "some drivers read an OID as a signed number")
			array := MustLookup(MustLookup(oid).Array)
			require.True(t, array.IsArray())
			require.Equal(t, oid, array.Elem)
			require.Equal(t, oid, DefinedBy(array.OID.Descriptor()))
		}
	}
	for _, table := range []uint32{16384, 1<<28 - 1} {
		require.True(t, DefinedBy(table).IsRowType())
		require.Equal(t, table, MustLookup(DefinedBy(table)).Array.Descriptor())
	}
	require.Zero(t, DefinedBy(1<<28))
}

// oneComposite is a catalog in which every type has the same fields.
type oneComposite struct{ Catalog }

func (oneComposite) Define(OID) (Defined, error) {
	return Defined{Definition: &Definition{Fields: []Field{{"a", Ref{OID: OIDInt4, Mod: -1}}, {"b", Ref{OID: OIDTextArray, Mod: -1}}}}}, nil
}

// FuzzComposite checks that what either format accepts comes back the same from both.
func FuzzComposite(f *testing.F) {
	f.Add([]byte(`(1,"{""a b"",\\\\}")`))
	f.Add([]byte(`(1,"{""a b"",c}")`))
	f.Add([]byte("\x00\x00\x00\x02\x00\x00\x00\x17\x00\x00\x00\x04\x00\x00\x00\x07\x00\x00\x03\xf1\xff\xff\xff\xff"))
	oid, env := UserOID(Composite, 1), &Env{Types: oneComposite{}}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := ParseText(oid, -1, string(b), env)
		if err != nil {
			if v, err = ParseBinary(oid, -1, b, env); err != nil {
				return
			}
		}
		again, err := ParseText(oid, -1, Text(oid, v, env), env)
		require.NoError(t, err)
		require.Zero(t, Compare(v, again))
		sent, err := AppendBinary(nil, oid, v, env)
		require.NoError(t, err)
		again, err = ParseBinary(oid, -1, sent, env)
		require.NoError(t, err)
		require.Zero(t, Compare(v, again))
	})
}
