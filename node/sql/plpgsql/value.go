package plpgsql

import (
	"slices"
	"strconv"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// value is a datum with its type.
type value struct {
	d types.Datum
	t *Type
}

// slot is a variable's state in one call.
type slot struct {
	// value has the declared type. Only a variable of type record takes the type of the row that it holds.
	value
	declared *Type
	size     int64 // charged
	// private: nothing else points at the array, so that an element can be changed in place.
	private bool
}

func (t *Type) oids() []types.OID {
	out := make([]types.OID, len(t.Fields))
	for i := range t.Fields {
		out[i] = t.Fields[i].Type.OID
	}
	return out
}

// plansLike reports whether a plan for values of type t fits those of type u.
func (t *Type) plansLike(u *Type) bool {
	return t == u || t.OID == u.OID && (t.Fields == nil) == (u.Fields == nil) &&
		slices.EqualFunc(t.Fields, u.Fields, func(a, b Field) bool { return a.Name == b.Name && a.Type.OID == b.Type.OID })
}

// newRecord makes a row of a type. It keeps values.
func newRecord(t *Type, values []types.Datum) types.Datum {
	names := make([]string, len(t.Fields))
	for i := range t.Fields {
		names[i] = t.Fields[i].Name
	}
	return types.NewRecord(&types.Record{Types: t.oids(), Values: values, Names: names})
}

// fields returns the value's type with its fields, which an anonymous row knows itself.
func (f *frame) fields(v value) (*Type, error) {
	if v.t.Fields != nil || v.t.OID != types.OIDRecord || v.d.IsNull() {
		return describe(f.ctx, f.host, v.t)
	}
	row := v.d.Record()
	t := &Type{OID: types.OIDRecord, Mod: -1, Fields: make([]Field, len(row.Values))}
	for i, oid := range row.Types {
		t.Fields[i] = Field{"f" + strconv.Itoa(i+1), Type{OID: oid, Mod: -1}}
		if row.Names != nil {
			t.Fields[i].Name = row.Names[i]
		}
	}
	return t, nil
}

// convert casts a value as an assignment does. A row goes into another row type field by field.
func (f *frame) convert(v value, to *Type) (value, error) {
	switch {
	case v.t == to:
		return v, nil
	case v.t.OID == to.OID && !to.isRow() && (to.Mod < 0 || to.Mod == v.t.Mod):
		return f.inDomain(value{v.d, to})
	case v.d.Kind() == types.KindRecord:
		to, err := describe(f.ctx, f.host, to)
		if err != nil {
			return v, err
		}
		if to.isRow() {
			from, err := f.fields(v)
			if err != nil || to.Fields == nil {
				return value{v.d, from}, err
			}
			return f.rowAs(to, from, v.d.Record().Values)
		}
	case to.OID == types.OIDRecord && v.d.IsNull():
		return value{t: to}, nil
	case to.OID == types.OIDRecord:
		return v, pgerror.New(pgerrcode.FeatureNotSupported, "input of anonymous composite types is not implemented")
	}
	d, err := f.host.SQL.Convert(f.ctx, v.d, v.t, to)
	return value{d, to}, err
}

// inDomain checks a value against the domain of its type, if that has one.
func (f *frame) inDomain(v value) (_ value, err error) {
	if v.t.Domain != 0 {
		v.d, err = f.host.SQL.Convert(f.ctx, v.d, v.t, v.t)
	}
	return v, err
}

// checkedRow makes a value of a row type. It keeps values.
func (f *frame) checkedRow(t *Type, values []types.Datum) (value, error) {
	v := value{newRecord(t, values), t}
	if err := v.d.Record().CheckDepth(); err != nil {
		return v, err
	}
	return f.inDomain(v)
}

// rowAs makes a value of a row type from a row of another. Missing fields are NULL, and extra ones are dropped.
func (f *frame) rowAs(to, from *Type, row []types.Datum) (value, error) {
	if to.Fields == nil {
		return f.checkedRow(from, slices.Clone(row))
	}
	if err := f.checkWidth(len(row), len(to.Fields)); err != nil {
		return value{}, err
	}
	values := make([]types.Datum, len(to.Fields))
	for i := range values {
		v, err := f.convert(column(from, row, i), &to.Fields[i].Type)
		if err != nil {
			return v, err
		}
		values[i] = v.d
	}
	return f.checkedRow(to, values)
}

// column returns a column of a row, or NULL if the row has none there.
func column(t *Type, row []types.Datum, i int) value {
	if i >= len(row) || i >= len(t.Fields) {
		return null()
	}
	return value{row[i], &t.Fields[i].Type}
}

func null() value { return value{t: builtin(types.OIDText)} }

func text(s string) value { return value{types.NewString(s), builtin(types.OIDText)} }

// whole returns a variable's value for someone who may keep it.
func (f *frame) whole(v *variable) value {
	s := &f.slots[v.slot]
	s.private = false
	return s.value
}

// read returns the value of a variable or of its field. The caller must not keep an array.
func read(slots []slot, ref reference) (value, error) {
	v := slots[ref.v.slot].value
	if ref.field == "" {
		return v, nil
	}
	i, err := fieldOf(v.t, ref)
	if err != nil {
		return v, err
	}
	out := value{t: &v.t.Fields[i].Type}
	if !v.d.IsNull() {
		out.d = v.d.Record().Values[i]
	}
	return out, nil
}

func fieldOf(t *Type, ref reference) (int, error) {
	if t.Fields == nil {
		return 0, errUnassigned(ref.v)
	}
	i := t.field(ref.field)
	if i < 0 {
		return 0, pgerror.New(pgerrcode.UndefinedColumn, "record \"%s\" has no field \"%s\"", ref.v.name, ref.field)
	}
	return i, nil
}

func errUnassigned(v *variable) error {
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "record \"%s\" is not assigned yet", v.name).
		WithDetail("The tuple structure of a not-yet-assigned record is indeterminate.")
}

// store puts a value into a variable as it is, and charges its memory.
func (f *frame) store(to *variable, v value) error {
	if to.notNull && v.d.IsNull() {
		return pgerror.New(pgerrcode.NullValueNotAllowedDataException, "null value cannot be assigned to variable \"%s\" declared NOT NULL", to.name)
	}
	if v.t.OID == types.OIDRecord {
		v.t, _ = f.fields(v) // it asks no catalog
	}
	s := &f.slots[to.slot]
	if err := f.resize(s, int64(v.d.Size())); err != nil {
		return err
	}
	s.value, s.private = v, false
	return nil
}

func (f *frame) resize(s *slot, size int64) error {
	if size > s.size {
		if err := f.host.Memory.Grow(size - s.size); err != nil {
			return err
		}
	} else if size < s.size {
		f.host.Memory.Shrink(s.size - size)
	}
	s.size = size
	return nil
}

// assign converts a value and puts it into a variable or its field.
func (f *frame) assign(to reference, v value) error {
	s := &f.slots[to.v.slot]
	if to.field == "" {
		v, err := f.convert(v, s.declared)
		if err != nil {
			return err
		}
		return f.store(to.v, v)
	}
	i, err := fieldOf(s.t, to)
	if err != nil {
		return err
	}
	if v, err = f.convert(v, &s.t.Fields[i].Type); err != nil {
		return err
	}
	row, err := f.withField(s.value, i, v.d)
	if err != nil {
		return err
	}
	return f.store(to.v, row)
}

// withField returns a row with another value in one field.
func (f *frame) withField(row value, i int, d types.Datum) (value, error) {
	values := make([]types.Datum, len(row.t.Fields))
	if !row.d.IsNull() {
		copy(values, row.d.Record().Values)
	}
	values[i] = d
	return f.checkedRow(row.t, values)
}

// target takes a row: a variable with fields, or a list of others.
type target struct {
	row  *variable
	list []reference
}

// assignRow puts a row of type t into a target. A nil row gives NULLs.
func (f *frame) assignRow(to target, t *Type, row []types.Datum) error {
	if row == nil {
		row = make([]types.Datum, len(t.Fields))
	} else if to.row == nil {
		if err := f.checkWidth(len(row), len(to.list)); err != nil {
			return err
		}
	}
	if to.row != nil {
		v, err := f.rowAs(f.slots[to.row.slot].declared, t, row)
		if err != nil {
			return err
		}
		return f.store(to.row, v)
	}
	for i, ref := range to.list {
		if err := f.assign(ref, column(t, row, i)); err != nil {
			return err
		}
	}
	return nil
}
