package catalog

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/types"
)

// VirtualTable is a relation whose rows are computed: pg_catalog, information_schema and
// atoll. Package pgcatalog has them all.
type VirtualTable interface {
	// ID is PostgreSQL's OID of the relation where it is fixed.
	ID() ID
	Name() string
	Columns() []Column
	// Rows emits the rows in no order. It may leave out rows that contradict q.Equal, and
	// need not. emit keeps no row: the slice is reused.
	Rows(ctx context.Context, q *VirtualQuery, emit func(row []types.Datum) error) error
}

// VirtualQuery is what a virtual table's rows depend on.
type VirtualQuery struct {
	Catalog *Collection
	Path    Path
	User    ID // the current role
	// Rights says what roles may do now, where Catalog is that of the past; nil: Catalog does.
	Rights *Collection
	// Settings lists the session's settings for pg_settings; nil: none.
	Settings func() []Setting
	// Cursors lists the session's cursors for pg_cursors; nil: none.
	Cursors func() []Cursor
	// Sessions lists the cluster's sessions for pg_stat_activity and pg_locks; nil: none.
	Sessions func(context.Context) []SessionInfo
	// AdvisoryLocks lists the cluster's advisory locks for pg_locks; nil: none.
	AdvisoryLocks func(ctx context.Context, emit func(AdvisoryLock) error) error
	Cluster       ClusterInfo // nil: the atoll views are empty
	// ClusterVersion answers atoll.cluster_version and atoll.node_versions; nil: they are empty.
	ClusterVersion func(context.Context) (VersionInfo, error)
	// Equal holds conditions "column = value" that the rows must meet, by the column's place in
	// Columns. They only save work: the caller filters. Rows reads it once, at its beginning.
	Equal map[int]types.Datum
	// Memo belongs to package pgcatalog: what the relations of one statement share. A new
	// statement takes a new VirtualQuery.
	Memo any
}

// Setting is a row of pg_settings.
type Setting struct {
	Name, Value, Unit, Category, Description string
	Context                                  string
	Type                                     string // bool, enum, integer, real, string
	Min, Max, BootValue, ResetValue, Source  string
	Enum                                     []string
}

// Cursor is a row of pg_cursors.
type Cursor struct {
	Name, Statement string
	Hold, Scroll    bool
	Declared        time.Time
}

// SessionInfo is a row of pg_stat_activity.
type SessionInfo struct {
	PID                                             int32
	Database, User                                  string // as the client gave them
	DatabaseID, UserID                              ID     // 0: the session's node is too old to tell
	Application, Client, State, Query               string
	BackendStart, TxnStart, QueryStart, StateChange time.Time
	Txn                                             kv.TxnID  // zero: no range knows of one
	Wait                                            *LockWait // nil: it waits for nobody
	Sending                                         bool      // its statement is writing to the client
	Holds                                           []Hold
	Wants                                           *Want  // nil: it waits for no object
	Advisory                                        string // the key of the advisory lock that it waits for; empty: none
}

// AdvisoryLock is a row of pg_locks for an advisory lock.
type AdvisoryLock struct {
	Database        ID
	High, Low       uint32
	Form            int16 // 1: High and Low are the halves of one key; 2: they are two keys
	PID             int32
	Shared, Granted bool
	Since           time.Time
}

// LockWait is a transaction that waits until others let a row or an object go.
type LockWait struct {
	Txn       kv.TxnID
	Table     ID   // 0: a row of the system
	Object    bool // it waits for the object itself
	Since     time.Time
	BlockedBy []kv.TxnID
	// PIDs are the sessions of BlockedBy, as far as they were found; 0: a transaction without one.
	PIDs []int32
}

// XactID is the 64-bit number of a transaction that SQL shows: the first 63 bits of its ID.
func XactID(id kv.TxnID) int64 { return int64(binary.BigEndian.Uint64(id[:8]) >> 1) }

// ClusterInfo answers the atoll views. The server implements it.
type ClusterInfo interface {
	Zones(ctx context.Context) ([]ZoneInfo, error)
	Nodes(ctx context.Context) ([]NodeInfo, error)
	// Ranges lists all ranges by start key.
	Ranges(ctx context.Context) ([]RangeInfo, error)
	// Events lists what happened, oldest first.
	Events(ctx context.Context) ([]EventInfo, error)
	// Violations lists the ranges that are not placed as their rule wants, by ID.
	Violations(ctx context.Context) ([]ViolationInfo, error)
	// Jobs lists what is under way, the oldest first.
	Jobs(ctx context.Context) ([]JobInfo, error)
}

// VersionInfo is the row of atoll.cluster_version, and the rows of atoll.node_versions.
type VersionInfo struct {
	Active, Required int64
	Held             bool
	Reason           string // why the version does not rise; empty: no node reads a newer one, or it is rising
	Nodes            []NodeVersionInfo
}

// NodeVersionInfo is a row of atoll.node_versions. The versions are 0 if the node does not answer.
type NodeVersionInfo struct {
	Node             int32
	Active, Min, Max int64
}

// JobInfo is a row of atoll.jobs.
type JobInfo struct {
	Kind        string // copy, decommission
	Node        int32  // that does it, or that it is about
	Range       int64  // 0: none
	Other       int32  // the node that gets a copy; 0: none
	What        string
	Started     time.Time     // zero: unknown
	Done, Total int64         // bytes; Total is an estimate, 0 if there is none
	Left        time.Duration // about; 0: unknown
}

// ViolationInfo is a row of atoll.placement_violations.
type ViolationInfo struct {
	Range       int64
	Leaseholder int32
	Status      string // stuck, in progress
	Since       time.Time
	Reason      string
}

// EventInfo is a row of atoll.events.
type EventInfo struct {
	At          time.Time
	Node        int32  // took part, and wrote it down
	Kind        string // lease, replica, split, node, gap
	Range       int64  // 0: none
	Other       int32  // another node that it concerns; 0: none
	What, Cause string
}

// ZoneInfo is a row of atoll.zones.
type ZoneInfo struct {
	Region, Zone string
	Status       string // healthy, degraded, down
	Nodes, Live  int
	Replicas     int
	Leases       int
}

// NodeInfo is a row of atoll.nodes.
type NodeInfo struct {
	ID               int32
	Region, Zone     string
	Address, SQLAddr string
	Status           string // live, suspect, down, draining, decommissioned
	Live             bool
	Boot             int64
	Started          time.Time
	Replicas, Leases int
	Bytes            int64
	Version          string
	DiskFree         int64 // bytes; 0: unknown
	Self             bool  // it is the node that answers
	Attributes       string
	Problem          string // what an operator should do something about; empty: nothing
}

// RangeInfo is a row of atoll.ranges.
type RangeInfo struct {
	ID          int64
	Start, End  []byte // keys
	Generation  int64
	Leaseholder int32 // 0: none known
	Replicas    []RangeReplica
	Bytes       int64
	// BatchesPerSecond is what it has served lately: requests of SQL statements, a few at a time.
	BatchesPerSecond int64
}

// RangeReplica is one replica of a range.
type RangeReplica struct {
	Node  int32
	ID    int64
	Voter bool // or a witness that votes
	// Witness: it keeps the log's tail, and none of the data.
	Witness bool
	Zone    string
	// Problem says why the replica is not trusted and gets replaced; empty: it is trusted.
	Problem string
}
