package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var errDamaged = errors.New("damaged")

type part struct {
	id   uint32
	name string
}

func (p *part) fields(c *Codec) {
	Int(c, 1, &p.id)
	String(c, 2, &p.name)
}

func (p *part) runFields(c *Codec) {
	Int(c.Always(), 20, &p.id)
	String(c, 21, &p.name)
}

// whole has a field of each kind.
type whole struct {
	count, delta      int32
	kind              uint8
	flag              bool
	at                time.Time
	data              []byte
	id                [2]byte
	note              string
	always, sometimes part
	maybe             *part
	parts, head, runs []part
	numbers, packed   []uint16
}

func (w *whole) fields(c *Codec) {
	Int(c, 1, &w.count)
	Sint(c, 2, &w.delta)
	Enum(c, 3, &w.kind, 2)
	Bool(c, 4, &w.flag)
	Time(c, 5, &w.at)
	Bytes(c, 6, &w.data)
	Fixed(c, 7, w.id[:])
	Clipped(c, 8, &w.note, 200)
	Message(c, 9, w.always.fields)
	NonEmpty(c, 10, w.sometimes.fields)
	Optional(c, 11, &w.maybe, (*part).fields)
	List(c, 12, &w.parts, 2, (*part).fields)
	ListUpTo(c, 13, &w.head, 1, (*part).fields)
	Repeated(c, 14, &w.numbers, 2, Int)
	Runs(c, 20, &w.runs, (*part).runFields)
	Packed(c, 63, &w.packed)
}

func unhex(t testing.TB, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

func decode(b []byte) (w whole, err error) {
	err = Decode(b, errDamaged, w.fields)
	return w, err
}

const full = "08ffffffffffffffffff01 1003 1802 2001 2805 320161 3a020001 420162 4a020801 5203120163 5a00" +
	" 62020802 6200 6a020803 7000 7004 a00100 aa010164 a00105 fa0303 06ac02"

func TestBytesOfEachKind(t *testing.T) {
	for want, w := range map[string]whole{
		"4a00": {},
		full: {count: -1, delta: -2, kind: 2, flag: true, at: time.Unix(0, 5), data: []byte("a"), id: [2]byte{0, 1}, note: "b",
			always: part{id: 1}, sometimes: part{name: "c"}, maybe: &part{}, parts: []part{{id: 2}, {}}, head: []part{{id: 3}},
			numbers: []uint16{0, 4}, runs: []part{{name: "d"}, {id: 5}}, packed: []uint16{6, 300}},
	} {
		require.Equal(t, unhex(t, "ff"+want), Encode([]byte{0xff}, w.fields))
		got, err := decode(unhex(t, want))
		require.NoError(t, err)
		require.Equal(t, w, got)
	}
}

func TestLongFields(t *testing.T) {
	for _, size := range []int{125, 126, 1<<14 - 4, 1<<14 - 3} { // around the points where a length takes another byte
		long := strings.Repeat("x", size)
		w := whole{note: long, parts: []part{{name: long}, {id: 1}}}
		got, err := decode(Encode(nil, w.fields))
		require.NoError(t, err)
		require.Equal(t, long, w.note, "encoding changes nothing")
		require.Equal(t, whole{note: long[:min(size, 200)], parts: w.parts}, got)
	}
}

func TestDecodeAccepts(t *testing.T) {
	for in, want := range map[string]whole{
		"2001 0807":                     {count: 7, flag: true},              // any order
		"0801 0802":                     {count: 2},                          // the last one wins
		"7001 0807 7502000000 7003":     {count: 7, numbers: []uint16{1, 3}}, // other fields within a list
		"7801 a2060178 0d01000000 2001": {flag: true},                        // unknown numbers and wire types
		"6a020801 6a020802":             {head: []part{{id: 1}}},
		"3200":                          {},
	} {
		got, err := decode(unhex(t, in))
		require.NoError(t, err, in)
		require.Equal(t, want, got, in)
	}
}

func TestDecodeRefuses(t *testing.T) {
	for in, want := range map[string]string{
		"00":             "bad tag",
		"320561":         "field 6: unexpected EOF",
		"0a00":           "field 1 has wire type 2, want a varint",
		"3001":           "field 6 has wire type 0, want bytes",
		"088080808008":   "field 1 holds 2147483648, which does not fit int32",
		"108080808010":   "field 2 holds 2147483648, which does not fit int32",
		"1803":           "unknown value 3",
		"188002":         "unknown value 256",
		"3a0101":         "field 7 has 1 bytes, want 2",
		"4a0108":         "field 1: unexpected EOF",
		"6200 6001":      "field 12 has wire type 0",
		"6200 6200 6200": "field 12 has more than 2 elements",
		"a00101 a80101":  "field 21 has wire type 0",
		"fa030180":       "field 63: unexpected EOF",
		"fa0303808004":   "does not fit uint16",
	} {
		_, err := decode(unhex(t, in))
		require.ErrorIs(t, err, errDamaged, in)
		require.ErrorContains(t, err, want, in)
	}
}

func TestBytesAliasTheInputButCannotGrowIntoIt(t *testing.T) {
	b := unhex(t, "320161 2001")
	w, err := decode(b)
	require.NoError(t, err)
	require.Same(t, &b[2], &w.data[0])
	require.Equal(t, 1, cap(w.data))
}

func TestBadDeclarationsPanic(t *testing.T) {
	var w whole
	for name, fields := range map[string]func(*Codec){
		"twice":            func(c *Codec) { Int(c, 1, &w.count); Bool(c, 1, &w.flag) },
		"around a message": func(c *Codec) { Int(c, 5, &w.count); Message(c, 2, w.always.fields); Bool(c, 5, &w.flag) },
		"after a list":     func(c *Codec) { Repeated(c, 1, &[]int{1}, 1, Int); Bool(c, 1, &w.flag) },
		"zero":             func(c *Codec) { Int(c, 0, &w.count) },
		"too high":         func(c *Codec) { Int(c, 64, &w.count) },
	} {
		require.Panics(t, func() { Encode(nil, fields) }, name)
		require.Panics(t, func() { _ = Decode(nil, errDamaged, fields) }, name)
	}
}

func TestFailf(t *testing.T) {
	own := errors.New("the reader's own")
	w := whole{count: 1}
	fields := func(c *Codec) {
		c.Failf("first: %w", own)
		c.Failf("second")
		require.False(t, Int(c, 1, &w.count))
	}
	b := Encode(nil, fields)
	require.Equal(t, unhex(t, "0801"), b)
	err := Decode(b, errDamaged, fields)
	require.ErrorIs(t, err, own)
	require.EqualError(t, err, "damaged: first: the reader's own")
}

func TestChoice(t *testing.T) {
	var got Number
	choose := func(c *Codec) { got = c.Choice() }
	for in, want := range map[string]Number{"": 0, "1200": 2, "a20600": 100} {
		require.NoError(t, Decode(unhex(t, in), errDamaged, choose))
		require.Equal(t, want, got)
	}
	require.ErrorContains(t, Decode(unhex(t, "0a00 1200"), errDamaged, choose), "2 fields, want one")
}

func TestPeekInt(t *testing.T) {
	v, ok := PeekInt(unhex(t, "0807 ff"), 1)
	require.True(t, ok)
	require.EqualValues(t, 7, v)
	for _, in := range []string{"", "08", "1007", "0a00"} {
		_, ok := PeekInt(unhex(t, in), 1)
		require.False(t, ok, in)
	}
}

func TestFormat(t *testing.T) {
	f, p := Format{Version: 3, Corrupt: errDamaged}, part{id: 2}
	require.Equal(t, []byte{3, 8, 2}, f.Encode(p.fields))
	require.NoError(t, f.Decode([]byte{3, 8, 5}, p.fields))
	require.Equal(t, part{id: 5}, p)
	for _, bad := range [][]byte{nil, {4, 8, 2}} {
		err := f.Decode(bad, p.fields)
		require.ErrorIs(t, err, errDamaged)
		require.ErrorContains(t, err, "version 3")
	}
}

// FuzzDecode: no input panics, and what is accepted encodes to bytes that decode and encode to themselves.
func FuzzDecode(f *testing.F) {
	b := unhex(f, full)
	for i := range len(b) + 1 {
		f.Add(b[:i])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		w, err := decode(bytes.Clone(b))
		if err != nil {
			require.ErrorIs(t, err, errDamaged)
			return
		}
		b = Encode(nil, w.fields)
		again, err := decode(b)
		require.NoError(t, err)
		require.Equal(t, b, Encode(nil, again.fields))
	})
}
