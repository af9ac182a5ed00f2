package bind

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// Uses are the objects that a statement's own text uses. A definition depends on them.
type Uses struct {
	// Objects has each of them once.
	Objects []catalog.Object
	// names has the descriptors of types and functions, by where their names begin in the text.
	names map[int32]catalog.ID
	// values has the pinned form of the constants that hold enum values, by where they begin.
	values map[int32]string
	// operators are the locations among those that have an operator.
	operators []int32
}

// uses notes that the statement uses a type, a function or a member of an extension. id is the descriptor's. loc is
// the Location of the TypeName or FuncCall, or -1 if the text does not name the object, as with an operator.
//
// A stored definition then has a pinned name at loc, which the caller must be able to resolve: see catalog.PinnedID.
func (b *Binder) uses(id catalog.ID, loc int32) {
	u := b.opts.Uses
	if u == nil || b.st != b.own || id < catalog.FirstUserID { // other text, such as a default, does not count
		return
	}
	if o := catalog.Whole(id); !slices.Contains(u.Objects, o) {
		u.Objects = append(u.Objects, o)
	}
	if loc < 0 {
		return
	}
	if u.names == nil {
		u.names = map[int32]catalog.ID{}
	}
	u.names[loc] = id
}

// usesValue notes a constant of a user-defined type, whose labels may be renamed, and one with a time,
// which other sessions would read differently.
func (b *Binder) usesValue(t types.OID, v types.Datum, loc int32) {
	u := b.opts.Uses
	if u == nil || b.st != b.own || !t.IsUser() && !types.HasTime(v) {
		return
	}
	if t.IsUser() {
		b.uses(catalog.ID(t.Descriptor()), -1)
	}
	if text := types.Text(t, v, nil); loc >= 0 && (types.HasTime(v) || strings.Contains(text, types.PinnedValuePrefix)) {
		if u.values == nil {
			u.values = map[int32]string{}
		}
		u.values[loc] = "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
}

// stringConstant matches a string as the deparser writes it.
var stringConstant = regexp.MustCompile(`^(?:[eE]'(?:[^'\\]|\\.|'')*'|'(?:[^']|'')*')`)

// qualifiers matches the parts of a name before the last one.
var qualifiers = regexp.MustCompile(`^(?:(?:"(?:[^"]|"")*"|[\pL_][\pL\pN_$]*)\.)*`)

// pin pins the names of types and functions in text, which began at offset in the statement that was bound.
func (u *Uses) pin(text string, offset int) string {
	places := slices.AppendSeq(slices.Collect(maps.Keys(u.names)), maps.Keys(u.values))
	slices.Sort(places)
	for _, loc := range slices.Backward(places) {
		switch at := int(loc) - offset; {
		case at < 0 || at >= len(text):
		case u.values[loc] != "":
			text = text[:at] + stringConstant.ReplaceAllLiteralString(text[at:], u.values[loc])
		case slices.Contains(u.operators, loc):
			text = text[:at] + pinOperator(text[at:], u.names[loc])
		default:
			text = text[:at] + catalog.PinnedSchema(u.names[loc]) + "." + qualifiers.ReplaceAllString(text[at:], "")
		}
	}
	return text
}
