package catalog

import (
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/wire"
)

// formatVersion leads every stored value of this package. A reader refuses another one.
const formatVersion = 1

var errCorrupt = errors.New("catalog: a stored value is damaged")

var recordFormat = wire.Format{Version: formatVersion, Corrupt: errCorrupt}

// Encode returns the stored form of a descriptor: the format version, the kind, then
// its fields.
func Encode(d Descriptor) []byte {
	return wire.Encode([]byte{formatVersion, byte(d.Kind())}, func(c *wire.Codec) { descriptorFields(d, c) })
}

// Decode is the inverse of Encode.
func Decode(b []byte) (Descriptor, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("catalog: a descriptor of %d bytes is cut off; at least 2 are needed", len(b))
	}
	if b[0] != formatVersion {
		return nil, fmt.Errorf("catalog: descriptor format %d is not known, only %d: this node is older than the data; upgrade it", b[0], formatVersion)
	}
	var d Descriptor
	switch Kind(b[1]) {
	case KindDatabase:
		d = &Database{}
	case KindSchema:
		d = &Schema{}
	case KindTable:
		d = &Table{}
	case KindSequence:
		d = &Sequence{}
	case KindView:
		d = &View{}
	case KindType:
		d = &Type{}
	case KindExtension:
		d = &Extension{}
	case KindRole:
		d = &Role{}
	case KindFunction:
		d = &Function{}
	default:
		return nil, fmt.Errorf("catalog: descriptor kind %d is not known; this node may be older than the data", b[1])
	}
	if err := wire.Decode(b[2:], errCorrupt, func(c *wire.Codec) { descriptorFields(d, c) }); err != nil {
		return nil, err
	}
	return d, nil
}

// versioned strips the leading format version.
func versioned(b []byte, what string) ([]byte, error) {
	if len(b) == 0 || b[0] != formatVersion {
		return nil, fmt.Errorf("catalog: %s % x has another format than %d: this node is older than the data, or the data is damaged", what, b, formatVersion)
	}
	return b[1:], nil
}

// decodeRecord reads what recordFormat wrote. what names the record in errors.
func decodeRecord(b []byte, what string, fields func(*wire.Codec)) error {
	b, err := versioned(b, what)
	if err != nil {
		return err
	}
	if err := wire.Decode(b, errCorrupt, fields); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// descriptorFields declares the header, and from number 2 on the fields of the descriptor's kind.
func descriptorFields(d Descriptor, c *wire.Codec) {
	wire.Message(c, 1, d.Head().headerFields)
	switch d := d.(type) {
	case *Schema:
		wire.Optional(c, 44, &d.Session, (*SchemaLock).fields)
	case *Database:
		d.fields(c)
	case *Table:
		d.fields(c)
	case *Function:
		d.fields(c)
	case *Extension:
		d.fields(c)
	case *Sequence:
		d.fields(c)
	case *View:
		d.fields(c)
	case *Type:
		d.fields(c)
	case *Role:
		d.fields(c)
	default:
		panic(fmt.Sprintf("catalog: no encoding for %T", d)) // a bug: the set of kinds is closed
	}
}

func (h *Header) headerFields(c *wire.Codec) {
	wire.Int(c, 1, &h.ID)
	wire.Int(c, 2, &h.Version)
	wire.Sint(c, 3, &h.ModTime.WallNanos)
	wire.Sint(c, 4, &h.ModTime.Logical)
	wire.String(c, 5, &h.Name)
	wire.Int(c, 6, &h.Database)
	wire.Int(c, 7, &h.Schema)
	wire.Int(c, 8, &h.Owner)
	wire.Int(c, 9, &h.State)
	wire.List(c, 10, &h.ACL, wire.NoLimit, (*ACLItem).fields)
	wire.Optional(c, 11, &h.Lock, (*SchemaLock).fields)
	wire.Int(c, 12, &h.Defined)
	wire.Sint(c, 13, &h.DefinedAt.WallNanos)
	wire.Sint(c, 14, &h.DefinedAt.Logical)
	wire.Packed(c, 53, &h.Extensions)
}

func (l *SchemaLock) fields(c *wire.Codec) {
	wire.Int(c, 1, &l.Node)
	wire.Int(c, 2, &l.Session)
	wire.Int(c, 3, &l.Holder)
	wire.Bool(c, 4, &l.Complete)
	wire.Bool(c, 5, &l.Readers)
	wire.Bool(c, 6, &l.Fresh)
}

func (a *ACLItem) fields(c *wire.Codec) {
	wire.Int(c, 1, &a.Grantee)
	wire.Int(c, 2, &a.Grantor)
	wire.Int(c, 3, &a.Privs)
	if wire.Int(c, 4, &a.Options) && a.Grantee == 0 {
		a.Options = 0 // earlier versions stored grant options for PUBLIC, which a dump could not restore
	}
}

func (d *Database) fields(c *wire.Codec) {
	wire.Bool(c, 2, &d.IsTemplate)
	wire.Bool(c, 3, &d.AllowConn)
	wire.Sint(c, 4, &d.ConnLimit)
	wire.Repeated(c, 5, &d.Settings, wire.NoLimit, wire.String)
}

func (t *Table) fields(c *wire.Codec) {
	wire.Int(c, 2, &t.Persistence)
	wire.List(c, 3, &t.Columns, wire.NoLimit, (*Column).fields)
	wire.Message(c, 4, t.Primary.fields)
	wire.List(c, 5, &t.Indexes, wire.NoLimit, (*Index).fields)
	wire.List(c, 6, &t.Constraints, wire.NoLimit, (*Constraint).fields)
	wire.Int(c, 7, &t.NextColumn)
	wire.Int(c, 8, &t.NextStorage)
	wire.Repeated(c, 9, &t.Options, wire.NoLimit, wire.String)
	wire.Packed(c, 10, &t.Garbage)
	wire.List(c, 20, &t.ReferencedBy, wire.NoLimit, (*Referrer).fields)
	wire.List(c, 38, &t.Triggers, wire.NoLimit, (*Trigger).fields)
	wire.Optional(c, 44, &t.Materialized, (*Materialized).fields)
	wire.Bool(c, 45, &t.EmptiedAtCommit)
}

func (col *Column) fields(c *wire.Codec) {
	if wire.Int(c, 1, &col.ID) {
		checkColumnID(c, col.ID)
	}
	wire.String(c, 2, &col.Name)
	wire.Int(c, 3, &col.Type.OID)
	wire.Sint(c, 4, &col.Type.Mod)
	wire.Bool(c, 5, &col.NotNull)
	wire.Bool(c, 6, &col.NullsUnproven)
	wire.Bool(c, 7, &col.Hidden)
	wire.Int(c, 8, &col.State)
	wire.String(c, 9, &col.Default)
	wire.Int(c, 10, &col.Identity)
	wire.Int(c, 11, &col.Sequence)
	wire.String(c, 12, &col.Generated)
	wire.Bool(c, 13, &col.HasMissing)
	wire.String(c, 14, &col.Missing)
	wire.String(c, 15, &col.Collation)
	wire.Sint(c, 16, &col.StatTarget)
	wire.List(c, 17, &col.ACL, wire.NoLimit, (*ACLItem).fields)
	wire.Repeated(c, 18, &col.Owns, wire.NoLimit, wire.Int)
	columnIDsField(c, 25, &col.Reads)
	wire.Int(c, 33, &col.Type.Domain)
}

func checkColumnID(c *wire.Codec, id ColumnID) {
	if id < 1 || id > RowIDColumn {
		c.Failf("column ID %d is not in 1..%d", id, RowIDColumn)
	}
}

func columnIDsField(c *wire.Codec, n wire.Number, ids *[]ColumnID) {
	if wire.Packed(c, n, ids) {
		for _, id := range *ids {
			checkColumnID(c, id)
		}
	}
}

func (ix *Index) fields(c *wire.Codec) {
	wire.Int(c, 1, &ix.ID)
	wire.String(c, 2, &ix.Name)
	wire.Bool(c, 3, &ix.Unique)
	wire.Bool(c, 4, &ix.Primary)
	wire.Int(c, 5, &ix.State)
	wire.Int(c, 6, &ix.Storage)
	wire.List(c, 7, &ix.Columns, wire.NoLimit, (*IndexColumn).fields)
	columnIDsField(c, 8, &ix.Suffix)
	columnIDsField(c, 9, &ix.Stored)
	wire.Bool(c, 10, &ix.Constraint)
	wire.Bool(c, 11, &ix.NullsNotDistinct)
	wire.String(c, 12, &ix.Predicate)
	wire.Repeated(c, 13, &ix.Options, wire.NoLimit, wire.String)
	wire.String(c, 25, &ix.Method)
	columnIDsField(c, 26, &ix.Reads)
}

func (col *IndexColumn) fields(c *wire.Codec) {
	wire.Int(c, 1, &col.Column)
	wire.Int(c, 2, &col.Dir)
	wire.Bool(c, 3, &col.NullsFirst)
	wire.String(c, 4, &col.OpClass)
	wire.String(c, 25, &col.Expr)
	wire.Int(c, 26, &col.Type.OID)
	wire.Sint(c, 27, &col.Type.Mod)
	wire.String(c, 28, &col.Name)
	wire.String(c, 29, &col.Collation)
	wire.String(c, 30, &col.ClassOptions)
	wire.Int(c, 33, &col.Type.Domain)
}

func (con *Constraint) fields(c *wire.Codec) {
	wire.Int(c, 1, &con.ID)
	wire.String(c, 2, &con.Name)
	wire.Int(c, 3, &con.Kind)
	columnIDsField(c, 4, &con.Columns)
	wire.Int(c, 5, &con.Index)
	wire.String(c, 6, &con.Expr)
	wire.Int(c, 7, &con.State)
	wire.Bool(c, 8, &con.NoInherit)
	wire.Bool(c, 9, &con.Validated)
	wire.Bool(c, 10, &con.Deferrable)
	wire.Bool(c, 11, &con.Deferred)
	wire.Int(c, 12, &con.RefTable)
	columnIDsField(c, 13, &con.RefColumns)
	wire.Int(c, 14, &con.OnUpdate)
	wire.Int(c, 15, &con.OnDelete)
	wire.Int(c, 16, &con.MatchType)
	columnIDsField(c, 20, &con.DeleteColumns)
	wire.Bool(c, 21, &con.Disabled)
}

func (s *Sequence) fields(c *wire.Codec) {
	wire.Int(c, 2, &s.Type)
	wire.Sint(c, 3, &s.Start)
	wire.Sint(c, 4, &s.Increment)
	wire.Sint(c, 5, &s.Min)
	wire.Sint(c, 6, &s.Max)
	wire.Sint(c, 7, &s.Cache)
	wire.Bool(c, 8, &s.Cycle)
	wire.Int(c, 9, &s.OwnerTable)
	wire.Int(c, 10, &s.OwnerColumn)
	wire.Bool(c, 11, &s.Identity)
	wire.Int(c, 12, &s.Storage)
	wire.Sint(c, 13, &s.Base)
	wire.Bool(c, 44, &s.Tracked)
}

func (r *Role) fields(c *wire.Codec) {
	wire.Bool(c, 2, &r.Superuser)
	wire.Bool(c, 3, &r.Inherit)
	wire.Bool(c, 4, &r.CreateRole)
	wire.Bool(c, 5, &r.CreateDB)
	wire.Bool(c, 6, &r.Login)
	wire.Bool(c, 7, &r.Replication)
	wire.Bool(c, 8, &r.BypassRLS)
	wire.Sint(c, 9, &r.ConnLimit)
	wire.String(c, 10, &r.Verifier)
	wire.Sint(c, 11, &r.ValidUntil)
	wire.List(c, 12, &r.MemberOf, wire.NoLimit, (*Membership).fields)
	wire.Repeated(c, 13, &r.Settings, wire.NoLimit, wire.String)
	wire.List(c, 57, &r.InDatabases, wire.NoLimit, (*DatabaseSettings).fields)
	wire.List(c, 61, &r.DefaultACLs, wire.NoLimit, (*DefaultACL).fields)
}

func (m *Membership) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Role)
	wire.Int(c, 2, &m.Grantor)
	wire.Bool(c, 3, &m.Admin)
}
