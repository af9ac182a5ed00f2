package catalog

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/keys"
)

// ColumnByName returns the public, visible column of that name, or nil.
func (t *Table) ColumnByName(name string) *Column {
	for i := range t.Columns {
		if c := &t.Columns[i]; c.Name == name && !c.Hidden && c.State == StatePublic {
			return c
		}
	}
	return nil
}

// ColumnByID returns the column in any state, or nil.
func (t *Table) ColumnByID(id ColumnID) *Column {
	if i := int(id) - 1; i >= 0 && i < len(t.Columns) && t.Columns[i].ID == id {
		return &t.Columns[i] // nothing was dropped before it
	}
	for i := range t.Columns {
		if t.Columns[i].ID == id {
			return &t.Columns[i]
		}
	}
	return nil
}

// VisibleColumns returns the columns of SELECT *, in order.
func (t *Table) VisibleColumns() []*Column {
	return t.filterColumns(func(c *Column) bool { return !c.Hidden && c.State.Readable() })
}

// ReadableColumns returns the public columns, the hidden one included.
func (t *Table) ReadableColumns() []*Column {
	return t.filterColumns(func(c *Column) bool { return c.State.Readable() })
}

// WritableColumns returns the columns that an INSERT must give a value: public and
// write-only ones, the hidden one included. An INSERT evaluates defaults of all of them.
func (t *Table) WritableColumns() []*Column {
	return t.filterColumns(func(c *Column) bool { return c.State.Writable() })
}

func (t *Table) filterColumns(keep func(*Column) bool) []*Column {
	out := make([]*Column, 0, len(t.Columns))
	for i := range t.Columns {
		if keep(&t.Columns[i]) {
			out = append(out, &t.Columns[i])
		}
	}
	return out
}

// HasRowID reports whether rows are keyed by the hidden column.
func (t *Table) HasRowID() bool {
	return len(t.Primary.Columns) == 1 && t.Primary.Columns[0].Column == RowIDColumn
}

// IndexPrefix returns the key prefix of an index's entries.
func (t *Table) IndexPrefix(ix *Index) keys.Key {
	return keys.IndexPrefix(uint32(t.ID), ix.Storage)
}

// IndexSpan returns the span that holds an index's entries.
func (t *Table) IndexSpan(ix *Index) keys.Span {
	p := t.IndexPrefix(ix)
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

// Span returns the span that holds all of the table's data.
func (t *Table) Span() keys.Span {
	p := keys.TablePrefix(uint32(t.ID))
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

// PublicIndexes returns the indexes that readers may use, the primary first.
func (t *Table) PublicIndexes() []*Index {
	return t.filterIndexes(State.Readable)
}

// WritableIndexes returns the indexes that writers maintain, the primary first.
func (t *Table) WritableIndexes() []*Index {
	return t.filterIndexes(State.Writable)
}

// DeletableIndexes returns the indexes from which writers remove entries (delete-only ones
// too), the primary first.
func (t *Table) DeletableIndexes() []*Index {
	return t.filterIndexes(func(State) bool { return true })
}

func (t *Table) filterIndexes(keep func(State) bool) []*Index {
	out := make([]*Index, 0, 1+len(t.Indexes))
	out = append(out, &t.Primary)
	for i := range t.Indexes {
		if keep(t.Indexes[i].State) {
			out = append(out, &t.Indexes[i])
		}
	}
	return out
}

// IndexByName returns the index in any state, or nil. The hidden index has no name.
func (t *Table) IndexByName(name string) *Index {
	for _, ix := range t.filterIndexes(func(State) bool { return true }) {
		if ix.Name == name && ix.ID != 0 {
			return ix
		}
	}
	return nil
}

// IndexByID returns the index in any state, or nil.
func (t *Table) IndexByID(id ID) *Index {
	for _, ix := range t.filterIndexes(func(State) bool { return true }) {
		if ix.ID == id && id != 0 {
			return ix
		}
	}
	return nil
}

// KeyColumns returns the columns in an entry's key: the index's own, then, unless the index
// is unique, the suffix (ascending, NULLs cannot occur). A unique index's entry with a NULL
// among its own columns has the suffix in its key as well: see FullKeyColumns.
func (t *Table) KeyColumns(ix *Index) []IndexColumn {
	if ix.Unique || ix.Primary {
		return ix.Columns
	}
	return t.FullKeyColumns(ix)
}

// FullKeyColumns returns the index's own columns and the suffix.
func (t *Table) FullKeyColumns(ix *Index) []IndexColumn {
	if len(ix.Suffix) == 0 {
		return ix.Columns
	}
	out := make([]IndexColumn, 0, len(ix.Columns)+len(ix.Suffix))
	out = append(out, ix.Columns...)
	for _, id := range ix.Suffix {
		out = append(out, IndexColumn{Column: id})
	}
	return out
}

// ValueColumns returns the columns in an entry's value: everything else for the primary
// index; suffix (of a unique index, when it is not in the key) and stored columns for others.
func (t *Table) ValueColumns(ix *Index) []ColumnID {
	if !ix.Primary {
		var out []ColumnID
		if ix.Unique {
			out = append(out, ix.Suffix...)
		}
		return append(out, ix.Stored...)
	}
	out := make([]ColumnID, 0, len(t.Columns))
	for i := range t.Columns {
		if !ix.HasColumn(t.Columns[i].ID) {
			out = append(out, t.Columns[i].ID)
		}
	}
	return out
}

// HasColumn reports whether the column is one of the index's own key columns.
func (ix *Index) HasColumn(id ColumnID) bool {
	for _, c := range ix.Columns {
		if c.Column == id {
			return true
		}
	}
	return false
}

// Covers reports whether an entry holds the column, in its key or its value.
func (ix *Index) Covers(id ColumnID) bool {
	if ix.Primary || ix.HasColumn(id) {
		return true
	}
	for _, c := range ix.Suffix {
		if c == id {
			return true
		}
	}
	for _, c := range ix.Stored {
		if c == id {
			return true
		}
	}
	return false
}

// Checks returns the check constraints that a write must satisfy.
func (t *Table) Checks() []*Constraint {
	var out []*Constraint
	for i := range t.Constraints {
		if c := &t.Constraints[i]; c.Kind == CheckConstraint && c.State.Writable() {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, func(a, b *Constraint) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// ConstraintByName returns the constraint, or nil.
func (t *Table) ConstraintByName(name string) *Constraint {
	for i := range t.Constraints {
		if t.Constraints[i].Name == name {
			return &t.Constraints[i]
		}
	}
	return nil
}

// Derived returns what build made for key when it was first asked for, on this very version
// of the table: bound defaults and checks, decoders. build may run more than once at the
// same time; an error is not remembered.
func (t *Table) Derived(key any, build func() (any, error)) (any, error) {
	if v, ok := t.memo.Load(key); ok {
		return v, nil
	}
	v, err := build()
	if err != nil {
		return nil, err
	}
	v, _ = t.memo.LoadOrStore(key, v)
	return v, nil
}
