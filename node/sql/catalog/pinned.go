package catalog

import (
	"fmt"
	"github.com/atolldb/atoll/node/sql/types"
	"regexp"
	"strconv"
	"strings"
)

// Names in stored text
//
// Stored expressions and queries name objects by ID, so neither a new name nor search_path changes their meaning.
//
//   - A regclass constant is '16400'::regclass.
//   - A type or function is pg_id_16400.name. We call that name pinned. The ID is the descriptor's. The second part
//     matters only for a member of an extension, where it says which member.
//
// The binder reports the names that it resolves (Binder.uses), and its caller pins them. Code that resolves the
// name of a type or function asks PinnedID first. It then takes the descriptor with that ID, without the search path
// and without a check of the schema's USAGE. No real schema can begin with "pg_".

const pinPrefix = types.PinPrefix

// identPattern matches an identifier as QuoteIdent and the deparser write it.
const identPattern = `(?:"(?:[^"]|"")*"|[\pL_][\pL\pN_$]*)`

// OperatorPattern matches the name of an operator.
const OperatorPattern = `[-+*/<>=~!@#%^&|?]+`

// storedName matches a regclass constant (group 1), a pinned name (groups 2 and 3) or a pinned operator (groups 4 and
// 5). It also matches other strings and identifiers, so that nothing within them counts.
var storedName = regexp.MustCompile(`'(\d+)'::regclass|` + pinPrefix + `(\d+)\.(` + identPattern + `)|` +
	`OPERATOR\(` + pinPrefix + `(\d+)\.(` + OperatorPattern + `)\)|` +
	`[eE]'(?:[^'\\]|\\.|'')*'|'(?:[^']|'')*'|` + identPattern)

// RelationText refers to a relation in a stored expression.
func RelationText(id ID) string { return fmt.Sprintf("'%d'::regclass", id) }

// PinnedSchema returns what a pinned name has in place of a schema.
func PinnedSchema(id ID) string { return fmt.Sprintf("%s%d", pinPrefix, id) }

// PinnedID is the inverse of PinnedSchema. It returns 0 for the name of an ordinary schema.
func PinnedID(schema string) ID {
	digits, ok := strings.CutPrefix(schema, pinPrefix)
	if !ok {
		return 0
	}
	return parseID(digits)
}

func parseID(digits string) ID {
	id, err := strconv.ParseUint(digits, 10, 32)
	if err != nil {
		return 0
	}
	return ID(id)
}

// UsedObjects returns the IDs that a stored expression names.
func UsedObjects(text string) (ids []ID) {
	note := func(id ID, _ string) (string, bool) {
		ids = append(ids, id)
		return "", false
	}
	NameObjects(text, func(id ID) (string, bool) { return note(id, "") }, note)
	return ids
}

// NameObjects replaces the regclass constants and the pinned names in stored text. The second argument of pinned is
// the last part of the name, quoted as it is in the text. A function that returns false leaves the text as it is.
func NameObjects(text string, relation func(ID) (string, bool), pinned func(ID, string) (string, bool)) string {
	if !strings.Contains(text, "::regclass") && !strings.Contains(text, pinPrefix) {
		return text
	}
	return storedName.ReplaceAllStringFunc(text, func(token string) string {
		out, ok := "", false
		switch m := storedName.FindStringSubmatch(token); {
		case m[1] != "":
			out, ok = relation(parseID(m[1]))
		case m[2] != "":
			out, ok = pinned(parseID(m[2]), m[3])
		case m[4] != "":
			if out, ok = pinned(parseID(m[4]), m[5]); out != m[5] {
				out = "OPERATOR(" + out + ")"
			}
		}
		if !ok {
			return token
		}
		return out
	})
}
