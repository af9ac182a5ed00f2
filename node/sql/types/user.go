package types

import (
	"strconv"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// User-defined types
//
// The OID of a user-defined type says what never changes about it: its class, and whether it is an array. So KindOf,
// Lookup, comparison and all encodings need no catalog, on any node of any cluster. Names, labels, fields and
// constraints can change. They come from the statement's Catalog, which is in its Env.
//
//	01 0 ccc n(25) a   CREATE TYPE or CREATE DOMAIN number n, of class c
//	01 1 id(28)    a   the row type of a relation
//
// The bit a is set for the array type. Classes 3 to 7 are free, for ranges and multiranges.
//
// No value has a domain as its type. It has the base type, and Ref.Domain says which checks an assignment makes.

// FirstTypeOID is the lowest OID of a user-defined type. The IDs of all other objects are below it.
const FirstTypeOID OID = 1 << 30

// MaxTypeNumber is the highest number that UserOID takes.
const MaxTypeNumber = 1<<25 - 1

const (
	rowTypeBit OID = 1 << 29
	classShift     = 26
	// firstNormalOID is where the user-defined types of PostgreSQL begin.
	firstNormalOID OID = 16384
)

// Class is the class of a user-defined type. Its values are part of OIDs, and so are stored.
type Class uint8

// The values of Class.
const (
	Enum Class = iota
	Domain
	Composite
)

// UserOID returns the OID of a new type. It is also the ID of its descriptor.
func UserOID(c Class, number uint32) OID { return FirstTypeOID | OID(c)<<classShift | OID(number)<<1 }

// DefinedBy returns the type that a descriptor defines, which for a relation is its row type. It returns 0 for a
// relation whose ID is too high to have one.
func DefinedBy(id uint32) OID {
	switch o := OID(id); {
	case o < rowTypeBit>>1:
		return FirstTypeOID | rowTypeBit | o<<1
	case o.IsUser() && !o.IsRowType():
		return o.Element()
	}
	return 0
}

// Descriptor is the inverse of DefinedBy. An array type has the descriptor of its elements. A built-in type has none.
func (o OID) Descriptor() uint32 {
	switch {
	case !o.IsUser():
		return 0
	case o&rowTypeBit != 0:
		return uint32(o&(rowTypeBit-1)) >> 1
	}
	return uint32(o.Element())
}

// IsUser reports whether the type is user-defined, or an array of such a type.
func (o OID) IsUser() bool { return o>>30 == 1 }

// Element returns the element type of an array of a user-defined type. It returns any other type as it is.
func (o OID) Element() OID {
	if o.IsUser() {
		return o &^ 1
	}
	return o
}

func (o OID) is(c Class) bool { return o&1 == 0 && o>>classShift == UserOID(c, 0)>>classShift }

// IsEnum reports whether the type is an enum.
func (o OID) IsEnum() bool { return o.is(Enum) }

// IsDomain reports whether the type is a domain.
func (o OID) IsDomain() bool { return o.is(Domain) }

// IsRowType reports whether the type is the row type of a relation.
func (o OID) IsRowType() bool { return o.IsUser() && o&rowTypeBit != 0 && o&1 == 0 }

// IsComposite reports whether the type has named fields: a composite type, or the row type of a relation.
func (o OID) IsComposite() bool { return o.is(Composite) || o.IsRowType() }

// IsRecord reports whether values of the type have fields: it is composite, or the type record.
func (o OID) IsRecord() bool { return o == OIDRecord || o.IsComposite() }

// userKind is KindOf for a user-defined type. An enum value is its Label.Key.
func userKind(o OID) Kind {
	switch e := o.Element(); {
	case !e.IsEnum() && !e.IsComposite():
		return KindNull
	case e != o:
		return KindArray
	case e.IsEnum():
		return KindBytes
	}
	return KindRecord
}

// userType is Lookup for a user-defined type. The result has no name.
func userType(o OID) *Type {
	t := &Type{OID: o, Len: -1, Delim: ',', Array: o | 1, ModIn: "-", ModOut: "-", Align: 'i', Storage: 'x'}
	switch {
	case o != o.Element():
		t.Class, t.Category, t.Elem, t.Array = 'b', 'A', o.Element(), 0
		if t.Elem.IsComposite() {
			t.Align = 'd'
		}
	case o.IsEnum():
		t.Class, t.Category, t.Len, t.ByVal, t.Storage = 'e', 'E', 4, true, 'p'
	case o.IsComposite():
		t.Class, t.Category, t.Align = 'c', 'C', 'd'
	default:
		t.Class, t.Category = 'd', 'U'
	}
	return t
}

// PinPrefix begins the schema part of a pinned name, such as pg_id_16400.t. The number is the ID of a descriptor.
const PinPrefix = "pg_id_"

// pinnedName is FormatType for a user-defined type. The binder reads it, and catalog.Spell makes a name of it.
func pinnedName(o OID) string {
	name := PinPrefix + strconv.FormatUint(uint64(o.Descriptor()), 10) + ".t"
	if o != o.Element() {
		name += "[]"
	}
	return name
}

// Ref is a type as a column or a field has it.
type Ref struct {
	OID OID
	Mod int32
	// Domain is the domain, or array of a domain, that was declared; 0: none. OID and Mod are its base type then.
	Domain OID
}

// Field is an attribute of a composite type.
type Field struct {
	Name string
	Type Ref
}

// Check is a check constraint of a domain.
type Check struct {
	ID        uint32
	Name      string
	Expr      string // over a column that is called value
	Validated bool
}

// Definition is the part of a user-defined type that can change.
type Definition struct {
	// Labels are the values of an enum, in their order.
	Labels []Label
	// Fields are the attributes of a composite type.
	Fields []Field
	// The rest belongs to a domain. Base.Domain is the domain that it is defined over.
	Base    Ref
	NotNull bool
	Default string
	Checks  []Check
}

// Defined is a user-defined type as a statement sees it. Nobody may change it.
type Defined struct {
	*Definition
	// Uncommitted is the Label.Added of the enum values that the transaction itself has added; 0: none.
	Uncommitted uint64
}

// Speller gives names to types and enum values.
type Speller interface {
	// TypeName returns the schema and the name of a type that is no array. visible says that the search path finds it.
	// The name is empty if there is no such type.
	TypeName(oid OID) (schema, name string, visible bool)
	// Label returns the label of an enum value.
	Label(enum OID, key string) (string, bool)
}

// Catalog has the user-defined types of one statement.
type Catalog interface {
	Speller
	// FindType looks a type up. An empty schema means the search path. The result is 0 if there is none.
	FindType(schema, name string) (OID, error)
	// Define returns a type that is no array. It fails if there is none.
	Define(oid OID) (Defined, error)
	// TakeError returns why Label has failed since the last call, or nil.
	TakeError() error
}

// Define returns a user-defined type that is no array.
func (e *Env) Define(oid OID) (Defined, error) {
	if e == nil || e.Types == nil {
		return Defined{}, pgerror.New(pgerrcode.FeatureNotSupported, "type %s cannot be used here", TypeName(oid))
	}
	return e.Types.Define(oid)
}

// PrintError returns why the text of a value lacks a label, or nil. Code that hands such text on must ask.
func (e *Env) PrintError() error {
	if e == nil || e.Types == nil {
		return nil
	}
	return e.Types.TakeError()
}

// Declare returns what holds values of a declared type: the base type for a domain, or else the type itself.
func (e *Env) Declare(oid OID, mod int32) (Ref, error) {
	if !oid.Element().IsDomain() {
		return Ref{OID: oid, Mod: mod}, nil
	}
	d, err := e.Define(oid.Element())
	if err != nil {
		return Ref{}, err
	}
	r := Ref{OID: d.Base.OID, Mod: d.Base.Mod, Domain: oid}
	if !oid.IsDomain() {
		base, _ := Lookup(r.OID)
		if base == nil || base.Array == 0 {
			return Ref{}, pgerror.New(pgerrcode.FeatureNotSupported, "arrays of a domain over an array type are not supported")
		}
		r.OID = base.Array
	}
	return r, nil
}

// parseUser is ParseText for a user-defined type. The checks of a domain are left to the statement.
func parseUser(oid OID, s string, env *Env) (Datum, error) {
	switch r, err := env.Declare(oid, -1); {
	case err != nil:
		return Null, err
	case r.Domain != 0:
		return ParseText(r.OID, r.Mod, s, env)
	case oid.IsEnum():
		return parseEnum(oid, s, env)
	case oid.IsComposite():
		return parseRecord(oid, s, env)
	case oid == oid.Element():
		return Null, errUnsupported(oid, "input")
	}
	a, err := parseArray(s, userType(oid.Element()), -1, env)
	if err != nil {
		return Null, err
	}
	return NewArray(a), nil
}

// parseUserBinary is ParseBinary for a user-defined type.
func parseUserBinary(oid OID, b []byte, env *Env) (Datum, error) {
	switch r, err := env.Declare(oid, -1); {
	case err != nil:
		return Null, err
	case r.Domain != 0:
		return ParseBinary(r.OID, r.Mod, b, env)
	case oid.IsEnum():
		return parseEnum(oid, string(b), env)
	case oid.IsComposite():
		return parseRecordBinary(oid, b, env)
	case oid == oid.Element():
		return Null, errUnsupported(oid, "binary input")
	}
	a, err := parseArrayBinary(userType(oid), -1, b, env)
	if err != nil {
		return Null, err
	}
	return NewArray(a), nil
}
