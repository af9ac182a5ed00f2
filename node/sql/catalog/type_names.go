package catalog

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
)

// FormatType is format_type for a user-defined type, or an array of one. ok is false if there is no such type.
func FormatType(oid types.OID, s types.Speller) (text string, ok bool) {
	schema, name, visible := s.TypeName(oid.Element())
	if text = QuoteIdent(name); !visible {
		text = QuoteIdent(schema) + "." + text
	}
	if oid != oid.Element() {
		text += "[]"
	}
	return text, name != ""
}

// pinnedType matches what types.FormatType prints for a user-defined type.
var pinnedType = regexp.MustCompile(types.PinPrefix + `(\d+)\.t\b`)

// HasPinned reports whether Spell may change a text.
func HasPinned(text string) bool {
	return strings.Contains(text, types.PinPrefix) || strings.Contains(text, types.PinnedValuePrefix)
}

// Spell replaces the pinned types and enum values in a message by their names.
func Spell(text string, s types.Speller) string {
	return types.SpellValues(spellTypes(text, s), s, func(label string) string { return label })
}

func spellTypes(text string, s types.Speller) string {
	if !strings.Contains(text, types.PinPrefix) {
		return text
	}
	return pinnedType.ReplaceAllStringFunc(text, func(pinned string) string {
		id, err := strconv.ParseUint(pinnedType.FindStringSubmatch(pinned)[1], 10, 32)
		if name, ok := FormatType(types.DefinedBy(uint32(id)), s); ok && err == nil {
			return name
		}
		return pinned
	})
}

// quotedText matches a string or a quoted identifier.
var quotedText = regexp.MustCompile(`'(?:[^']|'')*'|"(?:[^"]|"")*"`)

// SpellConstants replaces the pinned enum values in an expression. Labels are quoted as their constants require.
func SpellConstants(text string, s types.Speller) string {
	if !strings.Contains(text, types.PinnedValuePrefix) {
		return text
	}
	return quotedText.ReplaceAllStringFunc(text, func(constant string) string {
		return types.SpellValues(constant, s, func(label string) string {
			if !strings.HasPrefix(constant[1:], types.PinnedValuePrefix) {
				label = quoteElement(label, strings.Contains(constant, "{") && strings.Contains(constant, "("))
			}
			return strings.ReplaceAll(label, "'", "''")
		})
	})
}

// quoteElement writes a label as an element of an array or a field of a record. nested: it is within both.
func quoteElement(label string, nested bool) string {
	if label != "" && !strings.EqualFold(label, "null") && !strings.ContainsAny(label, "\"\\{}(), \t\n\r\v\f") {
		return label
	}
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	if label = `"` + escape.Replace(label) + `"`; nested {
		return escape.Replace(label)
	}
	return label
}
