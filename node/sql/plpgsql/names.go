package plpgsql

import (
	"context"

	"github.com/atolldb/atoll/node/sql/types"
)

// variable is a declared variable. Each call keeps its value in frame.slots[slot].
type variable struct {
	name string
	slot int
	line int
	typ  *Type
	// resolve looks the type up again, if a schema change can alter it.
	resolve           func(context.Context, Catalog) (Type, error)
	constant, notNull bool
	initial           *query
	cursor            *boundCursor
}

// boundCursor is the query of a variable that is declared as a cursor.
type boundCursor struct {
	query  *query
	params []*variable
	scroll Scroll
}

// isRow reports whether the variable has fields.
func (v *variable) isRow() bool { return v.typ.isRow() }

func (t *Type) isRow() bool { return t.OID == types.OIDRecord || t.Fields != nil }

// names is a list of the names in scope, the innermost first. Each block and loop begins with an entry for its label.
// The list is immutable, so a statement keeps the names that it was written under.
type names struct {
	outer *names
	name  string
	v     *variable // nil for a label
	loop  bool      // the label is a loop's
}

// reference is a variable, or a field of it.
type reference struct {
	v     *variable
	field string
}

// find looks up the variable that a name begins with, and says how many parts of the name it took. Only a variable
// with fields can have more parts behind it.
func (n *names) find(parts []string) (v *variable, used int) {
	for n != nil {
		if v := n.local(parts[0]); v != nil && (len(parts) == 1 || v.isRow()) {
			return v, 1
		}
		label := n
		for label.v != nil {
			label = label.outer
		}
		if len(parts) > 1 && label.name == parts[0] {
			if v := n.local(parts[1]); v != nil && (len(parts) == 2 || v.isRow()) {
				return v, 2
			}
		}
		n = label.outer
	}
	return nil, 0
}

// local finds a variable of the innermost block.
func (n *names) local(name string) *variable {
	for ; n.v != nil; n = n.outer {
		if n.name == name {
			return n.v
		}
	}
	return nil
}

// reference resolves the longest beginning of a name that is a variable or its field.
func (n *names) reference(parts []string) (ref reference, used int) {
	if len(parts) == 0 {
		return ref, 0
	}
	ref.v, used = n.find(parts)
	if ref.v != nil && used < len(parts) {
		ref.field = parts[used]
		used++
	}
	return ref, used
}

// label finds a label, or the innermost loop if name is empty.
func (n *names) label(name string) *names {
	for ; n != nil; n = n.outer {
		if n.v == nil && (name == "" && n.loop || name != "" && n.name == name) {
			return n
		}
	}
	return nil
}
