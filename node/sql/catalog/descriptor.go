// Package catalog holds the descriptors of SQL objects (databases, schemas, tables with
// their columns, indexes and constraints, sequences, roles), how they are stored in the
// key space, and how a node caches them under leases (SAFETY S27).
//
// # How a table's rows lie in the key space
//
// One key per row and index. K(...) is the order-preserving encoding of the values, each in
// its column's direction; V(...) the row value codec, tagged with column IDs:
//
//	primary index         Prefix K(key columns)                  -> V(all other columns)
//	secondary, not unique Prefix K(key columns, suffix columns)  -> V(stored columns)
//	secondary, unique     Prefix K(key columns)                  -> V(suffix, stored columns)
//	  with a NULL among the key columns:
//	                      Prefix K(key columns, suffix columns)  -> V(stored columns)
//	inverted (GIN)        Prefix K(number of the key, token, primary key) -> V()
//
// A key column may be an expression. A partial index has entries only for some rows, an inverted index any number for
// each row. With NULLS NOT DISTINCT, a NULL is a value like any other.
//
// Suffix columns are the primary key's columns that are not among the index's own key
// columns. A table without a primary key has a hidden column RowIDColumn and a hidden
// primary index over it.
//
// A descriptor that came out of this package's caches is shared: nobody may change it.
// Clone one to change it.
package catalog

import (
	"slices"
	"sync"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/types"
)

// ID names an object for ever. It is the object's PostgreSQL OID: below FirstUserID for
// what PostgreSQL has at a fixed OID, from FirstUserID on for everything made later. IDs are
// unique in the whole cluster, over all kinds.
type ID uint32

// FirstUserID is PostgreSQL's FirstNormalObjectId.
const FirstUserID ID = keys.FirstUserTable

// PostgreSQL's fixed OIDs.
const (
	TemplateDatabaseID ID = 1     // template1
	SuperuserID        ID = 10    // role postgres
	CatalogSchemaID    ID = 11    // pg_catalog
	PublicSchemaID     ID = 2200  // public, in database postgres
	Template0ID        ID = 4     // template0
	PostgresDatabaseID ID = 5     // postgres
	InfoSchemaID       ID = 13207 // as initdb numbers it; PostgreSQL does not fix it
	AtollSchemaID      ID = 14000 // Atoll's own views; their OIDs follow
	ToastSchemaID      ID = 99
)

// Names of the virtual schemas, which have no descriptor.
const (
	CatalogSchema = "pg_catalog"
	InfoSchema    = "information_schema"
	AtollSchema   = "atoll"
)

// ColumnID is a column's attnum. It is never reused within a table.
type ColumnID int16

// RowIDColumn is the ID of the hidden key column of a table without a primary key: an int8
// that the executor fills from NewRowID. It is above every possible attnum (PostgreSQL
// allows 1,600 columns).
const RowIDColumn ColumnID = 30000

// RowIDName is the hidden column's name. It can't be selected by name.
const RowIDName = "rowid"

// MaxColumns is PostgreSQL's limit.
const MaxColumns = 1600

// MaxIndexColumns is PostgreSQL's INDEX_MAX_KEYS.
const MaxIndexColumns = 32

// MaxNameLen is PostgreSQL's NAMEDATALEN-1, in bytes; longer names are cut.
const MaxNameLen = 63

// Kind says what a descriptor describes.
type Kind uint8

// The values of Kind.
const (
	KindDatabase Kind = 1 + iota
	KindSchema
	KindTable
	KindSequence
	KindView
	KindRole
	KindType
	// KindIndex names no descriptor of its own: an index lives in its table's. It is the
	// kind of a namespace entry.
	KindIndex
)

// State is how far an index, column or constraint has come (SAFETY S27). At most two
// consecutive versions of a descriptor are in use, so that neighbouring states may meet.
type State uint8

const (
	// StateDeleteOnly means that writers remove its entries, and add none.
	StateDeleteOnly State = 1 + iota
	// StateWriteOnly means that writers maintain it as if it were public; readers don't use it.
	StateWriteOnly
	// StateBackfill is StateWriteOnly while old rows are being brought in.
	StateBackfill
	// StatePublic is in use.
	StatePublic
)

// Readable reports whether readers may use an element in this state.
func (s State) Readable() bool { return s == StatePublic }

// Writable reports whether writers add entries or values.
func (s State) Writable() bool { return s >= StateWriteOnly }

// DescState is the state of a whole descriptor.
type DescState uint8

// The values of DescState.
const (
	DescPublic DescState = 1 + iota
	// DescOffline is being changed as a whole; statements on it wait.
	DescOffline
	// DescDropped is gone for everybody; its data waits for removal.
	DescDropped
)

// Header is what all descriptors have.
type Header struct {
	ID      ID
	Version uint64 // 1 at creation, +1 with every committed change
	// Defined is the version that last changed the definition: schema locks make versions that do not.
	// 0: Version.
	Defined uint64
	// DefinedAt is when that version was committed; zero if it is this one.
	DefinedAt hlc.Timestamp
	// ModTime is the clock reading of the newest change, before its commit. The version
	// itself is valid from its commit timestamp on, which the store knows (Stored.Since).
	ModTime  hlc.Timestamp
	Name     string
	Database ID // 0 for a database or a role
	Schema   ID // 0 for a database, schema or role
	Owner    ID
	State    DescState
	ACL      []ACLItem // empty: the owner's defaults
	// Lock is set while State is DescOffline: who holds the object.
	Lock *SchemaLock
	// Extensions are those whose types and operator classes the object uses: see linkExtensions.
	Extensions []ID
}

// SchemaLock says which transaction holds an object for itself, or who builds an index. The
// lock ends with the holder's commit or rollback; once the holder's lease session has ended,
// the others undo it.
type SchemaLock struct {
	Node    keys.NodeID
	Session uint64 // the node's lease session
	Holder  uint64 // distinguishes transactions of one node
	// Complete: the index is being dropped, and has all its entries still: undoing that keeps it.
	Complete bool
	// Readers: those who only read the table may go on.
	Readers bool
	// Fresh: nothing but the record refers to the storage yet, see BeginFresh.
	Fresh bool
}

// Descriptor is *Database, *Schema, *Table, *Sequence, *Role or *View.
type Descriptor interface {
	Head() *Header
	Kind() Kind
	// Copy returns a deep copy without what Derived remembers.
	Copy() Descriptor
}

// Head returns h itself.
func (h *Header) Head() *Header { return h }

// TypeRef is a type with its modifier (-1: none), as in pg_attribute.
type TypeRef struct {
	OID types.OID
	Mod int32
	// Domain is the domain, or array of a domain, that was declared; 0: none. OID and Mod are its base type then.
	Domain types.OID
}

// Database is a database.
type Database struct {
	Header
	IsTemplate bool
	AllowConn  bool
	ConnLimit  int32
	Settings   []string // ALTER DATABASE SET: name=value
}

// Schema is a schema of one database.
type Schema struct {
	Header
	// Session says whose temporary schema it is; nil for others.
	Session *SchemaLock
}

// Persistence is pg_class.relpersistence.
type Persistence byte

// The values of Persistence.
const (
	Permanent Persistence = 'p'
	Unlogged  Persistence = 'u' // accepted; stored like a permanent table
)

// Table is a table with its indexes and constraints.
type Table struct {
	Header
	// Partial: some indexes are shown as if they were being built, since they lack rows of the transaction's
	// snapshot. It is not stored, and a plan for one such transaction is for no other.
	Partial     bool
	Persistence Persistence
	Columns     []Column // in attnum order; the hidden rowid column, if any, is last
	// Primary is the index that holds the rows. It is never dropped, only replaced.
	Primary Index
	// Indexes are the secondary indexes, in any state.
	Indexes     []Index
	Constraints []Constraint
	NextColumn  ColumnID
	NextStorage uint32   // next Index.Storage
	Options     []string // WITH (...), shown in pg_class.reloptions; no effect
	// Garbage lists index storages that nothing refers to any more (TRUNCATE, DROP INDEX,
	// ADD PRIMARY KEY), to be cleared.
	Garbage []uint32
	// Triggers are in the order of their names, in which they fire.
	Triggers []Trigger
	// ReferencedBy lists the foreign keys that refer to the table, oldest first.
	ReferencedBy []Referrer
	// Materialized is set for a materialized view.
	Materialized *Materialized
	// EmptiedAtCommit is ON COMMIT DELETE ROWS.
	EmptiedAtCommit bool

	memo sync.Map
}

// IdentityKind is pg_attribute.attidentity; zero means none.
type IdentityKind byte

// The values of IdentityKind.
const (
	NoIdentity        IdentityKind = 0
	IdentityAlways    IdentityKind = 'a'
	IdentityByDefault IdentityKind = 'd'
)

// Column is a column.
type Column struct {
	ID      ColumnID
	Name    string
	Type    TypeRef
	NotNull bool // enforced on every write
	// NullsUnproven: NotNull holds for new rows only, old ones are not checked yet: the
	// planner must not conclude anything from NotNull.
	NullsUnproven bool
	Hidden        bool // rowid: not in *, not by name
	State         State
	// Default is the expression as SQL text in its canonical form (pg_get_expr), empty for
	// none. Names in it are schema-qualified where PostgreSQL would.
	Default string
	// Identity: then Default is empty and Sequence is set.
	Identity IdentityKind
	// Sequence is the sequence that the column owns (serial, identity); 0 for none.
	Sequence ID
	// Owns are further ones (ALTER SEQUENCE ... OWNED BY). All of them may belong to another column by now:
	// the sequence itself says which.
	Owns []ID
	// Generated is the expression of a stored generated column, in the form of Default. Reads are the columns in it.
	Generated string
	Reads     []ColumnID
	// HasMissing: the column was added later, and a row whose stored value lacks it holds
	// Missing (the type's text form). Without HasMissing it is NULL then. A stored NULL must
	// therefore be written as such, never left out.
	HasMissing bool
	Missing    string
	Collation  string // empty: the database's ("C")
	StatTarget int32
	ACL        []ACLItem
}

// Direction is the order of one index column.
type Direction uint8

// The values of Direction.
const (
	Ascending Direction = iota
	Descending
)

// IndexColumn is one key column of an index.
type IndexColumn struct {
	Column ColumnID // 0: the key is Expr
	Dir    Direction
	// NullsFirst: where NULLs come. PostgreSQL's defaults: last when ascending, first when
	// descending.
	NullsFirst bool
	// OpClass is the operator class as the user named it; empty for the default. An inverted index always names it.
	OpClass string
	// Expr is canonical SQL text. Type is that of its values, and Name its name in pg_attribute.
	Expr string
	Type TypeRef
	Name string
	// Collation and ClassOptions (name=value, separated by commas) are as the user wrote them. They have no effect.
	Collation, ClassOptions string
}

// Index is a primary or secondary index.
type Index struct {
	ID      ID // pg_class OID; 0 for the hidden rowid index
	Name    string
	Unique  bool
	Primary bool
	State   State
	// Unread: it is complete, but lacks rows of the transaction's snapshot, and so is shown as StateWriteOnly. It is
	// not stored; see Table.Partial.
	Unread bool
	// Storage is the index part of the key prefix. It changes when the data does as a whole.
	Storage uint32
	Columns []IndexColumn
	// Suffix are the primary key columns that are not among Columns, in primary key order
	// (empty for the primary index).
	Suffix []ColumnID
	// Stored are INCLUDE columns.
	Stored []ColumnID
	// Constraint says that the index belongs to a constraint of the same name.
	Constraint bool
	// NullsNotDistinct: in a unique index, NULL equals NULL.
	NullsNotDistinct bool
	// Predicate says which rows a partial index holds, as canonical SQL text; empty: all.
	Predicate string
	Options   []string
	// Method is the access method; empty for btree.
	Method string
	// Reads are the columns in Predicate and in the keys that are expressions.
	Reads []ColumnID
}

// ConstraintKind is pg_constraint.contype.
type ConstraintKind byte

// The values of ConstraintKind.
const (
	PrimaryKeyConstraint ConstraintKind = 'p'
	UniqueConstraint     ConstraintKind = 'u'
	CheckConstraint      ConstraintKind = 'c'
	ForeignKeyConstraint ConstraintKind = 'f'
)

// Constraint is a table constraint. NOT NULL is a flag of the column, as in PostgreSQL 15.
type Constraint struct {
	ID      ID
	Name    string
	Kind    ConstraintKind
	Columns []ColumnID // the columns of the key, or that a check mentions
	Index   ID         // of a primary key, unique or foreign key (the referenced one)
	Expr    string     // of a check: canonical SQL text
	State   State      // a check in StateWriteOnly is enforced on writes, not yet validated
	NoInherit,
	Validated,
	Deferrable,
	Deferred bool
	// Foreign keys.
	RefTable                      ID
	RefColumns                    []ColumnID
	OnUpdate, OnDelete, MatchType byte // pg_constraint.confupdtype, confdeltype, confmatchtype
	// DeleteColumns are those that ON DELETE SET NULL or SET DEFAULT sets; empty: all of Columns.
	DeleteColumns []ColumnID
	// Disabled is set by DISABLE TRIGGER ALL: the rows of this table are not checked.
	Disabled bool
}

// Sequences returns the sequences that the column owns, or once did.
func (c *Column) Sequences() []ID {
	if c.Sequence == 0 {
		return slices.Clone(c.Owns)
	}
	return append([]ID{c.Sequence}, c.Owns...)
}

// Sequence is a sequence's definition. Its value is not part of it: see SequenceKey.
type Sequence struct {
	Header
	Type      types.OID // int2, int4, int8
	Start     int64
	Increment int64
	Min, Max  int64
	Cache     int64
	Cycle     bool
	// OwnerTable and OwnerColumn are set by serial, identity and OWNED BY.
	OwnerTable  ID
	OwnerColumn ColumnID
	Identity    bool   // internal dependency: can't be dropped by itself
	Storage     uint32 // part of the value's key: changes when the sequence restarts
	// Base: the newest value handed out is Base plus the integer at SequenceKey (absent: 0).
	// It is Start-Increment, as they were when Storage was chosen.
	Base int64
	// Tracked: the sequence is newer than the last node that wrote no reverse edges (depend.go).
	Tracked bool
}

// Role is a user or group.
type Role struct {
	Header
	Superuser, Inherit, CreateRole, CreateDB, Login, Replication, BypassRLS bool
	ConnLimit                                                               int32
	// Verifier is the SCRAM-SHA-256 verifier as PostgreSQL stores it; empty: no password.
	Verifier   string
	ValidUntil int64 // microseconds since 2000-01-01; 0: for ever
	MemberOf   []Membership
	Settings   []string // ALTER ROLE SET: name=value
	// InDatabases is what ALTER ROLE IN DATABASE has set. It may name databases that were dropped.
	InDatabases []DatabaseSettings
	DefaultACLs []DefaultACL
}

// Membership is a granted role.
type Membership struct {
	Role, Grantor ID
	Admin         bool
}

func (*Database) Kind() Kind { return KindDatabase }
func (*Schema) Kind() Kind   { return KindSchema }
func (*Table) Kind() Kind    { return KindTable }
func (*Sequence) Kind() Kind { return KindSequence }
func (*View) Kind() Kind     { return KindView }
func (*Role) Kind() Kind     { return KindRole }

// SequenceKey is the key of a sequence's value: see package ddl for its meaning.
func (s *Sequence) SequenceKey() keys.Key { return keys.IndexPrefix(uint32(s.ID), s.Storage) }

// ACLItem is one entry of an ACL (PostgreSQL's aclitem).
type ACLItem struct {
	Grantee ID // 0: PUBLIC
	Grantor ID
	Privs   Privilege
	Options Privilege // WITH GRANT OPTION
}

// Privilege is a set of privileges, with PostgreSQL's bits.
type Privilege uint32

// The values of Privilege.
const (
	PrivInsert Privilege = 1 << iota
	PrivSelect
	PrivUpdate
	PrivDelete
	PrivTruncate
	PrivReferences
	PrivTrigger
	PrivExecute
	PrivUsage
	PrivCreate
	PrivTemporary
	PrivConnect
)
