package types

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Label is a value of an enum.
type Label struct {
	// Key is what rows, index keys and datums hold. Keys sort as the values do, and never change.
	Key  string
	Text string
	// ID is pg_enum.oid, and Order has the bits of pg_enum.enumsortorder.
	ID, Order uint32
	// Added is the version of the type in which ALTER TYPE added the value; 0: CREATE TYPE did.
	Added uint64
}

// LabelOf returns the position of a key in Labels.
func (d *Definition) LabelOf(key string) (int, bool) {
	return slices.BinarySearchFunc(d.Labels, key, func(l Label, key string) int { return strings.Compare(l.Key, key) })
}

// KeyBetween returns a key that sorts between two others. An empty one is the open end. No key ends with a zero
// byte, so there is always room. REQUIRES: low < high, or high is empty.
func KeyBetween(low, high string) string {
	if high == "" { // the usual case takes the smallest step, so that keys stay short
		for i := range len(low) {
			if low[i] < 0xff {
				return low[:i] + string([]byte{low[i] + 1})
			}
		}
		return low + "\x01"
	}
	var key []byte
	for i, bounded := 0, true; ; i++ {
		l, h := 0, 256
		if i < len(low) {
			l = int(low[i])
		}
		if bounded {
			h = int(high[i])
		}
		if h-l > 1 {
			return string(append(key, byte((l+h)/2)))
		}
		key, bounded = append(key, byte(l)), bounded && l == h
	}
}

// Value returns the enum's value at a position in Labels. As in PostgreSQL, a value that may still be rolled back
// can't be used.
func (d Defined) Value(oid OID, i int) (Datum, error) {
	l := &d.Labels[i]
	if l.Added != 0 && l.Added == d.Uncommitted {
		return Null, pgerror.New(pgerrcode.UnsafeNewEnumValueUsage, "unsafe use of new value \"%s\" of enum type %s", l.Text, TypeName(oid)).
			WithHint("New enum values must be committed before they can be used.")
	}
	return NewBytes([]byte(l.Key)), nil
}

// PinnedValuePrefix begins a pinned enum value, such as pg_enum_1073741826_02: the type, then the key. An Env without
// a Catalog prints values so, and stored expressions have them so. RENAME VALUE does not change their meaning.
const PinnedValuePrefix = "pg_enum_"

var pinnedValue = regexp.MustCompile(PinnedValuePrefix + `(\d{10})_((?:[0-9a-f]{2})+)`)

func pinnedPrefix(oid OID) string {
	return PinnedValuePrefix + strconv.FormatUint(uint64(oid), 10) + "_"
}

func appendEnum(dst []byte, oid OID, d Datum, env *Env) []byte {
	if env != nil && env.Types != nil {
		if label, ok := env.Types.Label(oid, d.Str()); ok {
			return append(dst, label...)
		}
	}
	return hex.AppendEncode(append(dst, pinnedPrefix(oid)...), d.Bytes())
}

// pinnedKey returns the key in a pinned value of an enum; nil if s is none.
func pinnedKey(oid OID, s string) []byte {
	if !strings.HasPrefix(s, PinnedValuePrefix) {
		return nil
	}
	digits, ok := strings.CutPrefix(s, pinnedPrefix(oid))
	if key, err := hex.DecodeString(digits); ok && err == nil && len(key) > 0 {
		return key
	}
	return nil
}

func parseEnum(oid OID, s string, env *Env) (Datum, error) {
	if key := pinnedKey(oid, s); key != nil {
		if env == nil || env.Types == nil {
			return NewBytes(key), nil // only stored text is read without a catalog
		}
		return checkedKey(oid, key, s, env)
	}
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	d, err := env.Define(oid)
	if err != nil {
		return Null, err
	}
	i := slices.IndexFunc(d.Labels, func(l Label) bool { return l.Text == s })
	if i < 0 {
		return Null, errEnumInput(oid, s)
	}
	return d.Value(oid, i)
}

// checkedKey refuses a key that the enum does not have. It may be newer than this node's version of the type.
func checkedKey(oid OID, key []byte, s string, env *Env) (Datum, error) {
	if _, ok := env.Types.Label(oid, string(key)); ok {
		return NewBytes(key), nil
	}
	if err := env.PrintError(); err != nil {
		return Null, err
	}
	return Null, errEnumInput(oid, s)
}

func errEnumInput(oid OID, s string) error {
	return pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input value for enum %s: \"%s\"", TypeName(oid), s)
}

// PinnedEnums returns the types of the pinned enum values in a text.
func PinnedEnums(text string) (enums []OID) {
	if !strings.Contains(text, PinnedValuePrefix) {
		return nil
	}
	for _, m := range pinnedValue.FindAllStringSubmatch(text, -1) {
		if oid, err := strconv.ParseUint(m[1], 10, 32); err == nil && OID(oid).IsEnum() {
			enums = append(enums, OID(oid))
		}
	}
	return enums
}

// SpellValues replaces the pinned enum values in a text by what show makes of their labels.
func SpellValues(text string, s Speller, show func(label string) string) string {
	if !strings.Contains(text, PinnedValuePrefix) {
		return text
	}
	return pinnedValue.ReplaceAllStringFunc(text, func(pinned string) string {
		for _, enum := range PinnedEnums(pinned) {
			if label, ok := s.Label(enum, string(pinnedKey(enum, pinned))); ok {
				return show(label)
			}
		}
		return pinned
	})
}
