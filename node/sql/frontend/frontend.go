// Package frontend is the interface between a client protocol and SQL: what a protocol server asks of
// sessions. Package session implements it, package pgwire uses it.
package frontend

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Engine opens SQL sessions.
type Engine interface {
	// Connect authorizes nothing: the protocol has authenticated the user. It fails with SQLSTATE
	// 3D000 for a database that does not exist, 28000 for an unknown role.
	Connect(ctx context.Context, p ConnectParams) (Session, error)
}

// ConnectParams is what the startup message said.
type ConnectParams struct {
	User, Database string
	Settings       map[string]string // application_name, client_encoding, options ...
	RemoteAddr     string
	ProcessID      uint32 // see ProcessID
	// Reserved says that only superusers may have the connection (SQLSTATE 53300).
	Reserved bool
	// Terminate ends the connection from another goroutine, as soon as it can be told why.
	Terminate func()
	// Leave is Terminate with another reason, which the client is told.
	Leave func(why *pgerror.Error)
	// Wake says that State.Notifications has something to take. Any goroutine may call it.
	Wake func()
	// Interrupt lets a row or message that waits for a client that does not read return with
	// context.Canceled. Only while a statement runs: what was to be sent leaves with what follows.
	Interrupt func()
	// Sending reports whether output is being written to the client. Any goroutine may call it.
	Sending func() bool
	// Deallocate drops a statement that the protocol prepared, or all if name is empty. It reports
	// whether there was one.
	Deallocate func(name string) bool
	// KeepPortals asks keep about each portal that the protocol holds, and closes those it refuses.
	KeepPortals func(keep func(Portal) bool)
	// Notify sends a ParameterStatus or a notice to the client as soon as the protocol allows.
	Notify Notifier
}

// processBits is how many of a process ID's bits count connections; the others are the node's ID.
const processBits = 18

// ProcessID returns the process ID of a node's n-th connection. It is unique in the cluster while fewer
// than 8,192 nodes have ever joined.
func ProcessID(node int32, n uint32) uint32 {
	return uint32(node)<<processBits&0x7fffffff | n&(1<<processBits-1)
}

// NodeOf returns the node that has a process.
func NodeOf(pid int32) int32 { return pid >> processBits }

// Notifier takes what a session says beside its results.
type Notifier interface {
	ParameterStatus(name, value string)
	Notice(n *Notice)
}

// Notice is a NoticeResponse.
type Notice struct {
	Severity, Code, Message, Detail, Hint string
	// The rest is as in pgerror.Error. Only RAISE sets it.
	Where, Schema, Table, Column, DataType, Constraint string
}

// Session is one client's session. Only Cancel may be called while another method runs.
type Session interface {
	// Parse splits a simple-query string into statements. Error positions are in the whole string.
	Parse(query string) ([]Statement, error)
	// Prepare binds a statement (a nil one is the empty query) with the parameter types that
	// the client fixed (0: to be inferred). nil, unlike an empty list, says that there can be no
	// parameters, as in the simple protocol: $1 is then an error with its position.
	Prepare(ctx context.Context, st Statement, paramTypes []types.OID) (Prepared, error)
	// Sync ends the implicit transaction, if one is open: commit, or roll back when failed.
	Sync(ctx context.Context, failed bool) error
	// State is what the protocol needs to know of the session between statements.
	State() State
	// Cancel interrupts what runs now (SQLSTATE 57014).
	Cancel()
	// Close rolls back what is open and drops what the session holds.
	Close()
}

// State is a session's transaction status and the settings that shape values on the wire.
type State struct {
	Txn TxnStatus
	Env *types.Env
	// IdleTimeout is how long the client may stay silent in this state; 0 means for ever.
	IdleTimeout time.Duration
	// CheckClient is how long a statement runs before the protocol looks whether the client is still
	// there, and between two looks; 0: it does not look.
	CheckClient time.Duration
	// Memory is what messages and the values in them are charged to; nil: nothing. It never changes, and
	// is the session's, also with regard to concurrency.
	Memory Memory
	// Notifications wait for the client until it is between transactions; nil: the session has never listened.
	Notifications Notifications
}

// Notifications is the queue of a session that listens.
type Notifications interface {
	Waiting() int
	// Take removes the oldest one; ok is false if there is none.
	Take() (n Notification, ok bool)
}

// Notification is a NotificationResponse.
type Notification struct {
	PID              int32 // of the session that sent it
	Channel, Payload string
}

// Memory is a budget. Grow fails with SQLSTATE 53200 if n bytes are too many.
type Memory interface {
	Grow(n int64) error
	Shrink(n int64)
}

// TxnStatus is ReadyForQuery's status byte.
type TxnStatus byte

// The values of TxnStatus.
const (
	Idle   TxnStatus = 'I'
	InTxn  TxnStatus = 'T'
	Failed TxnStatus = 'E'
)

// Statement is one parsed statement.
type Statement interface {
	// Text is the statement's own text.
	Text() string
	// Fingerprint is the same for statements that differ in constants only. It is for logs, and slow.
	Fingerprint() string
}

// Prepared is a statement that is bound to types.
type Prepared interface {
	ParamTypes() []types.OID
	// Columns is nil for a statement that returns no rows.
	Columns() []Column
	// Bind makes a portal. read returns one value per parameter; nil: there are none. The portal's
	// transaction has begun when read is called: 'now' and names mean what they mean there.
	Bind(ctx context.Context, read ReadArgs) (Portal, error)
	Close()
}

// ReadArgs reads a portal's arguments. It may be called again after an error.
type ReadArgs func(*types.Env) ([]types.Datum, error)

// Column describes a result column (RowDescription).
type Column struct {
	Name     string
	TableOID uint32
	AttNum   int16
	Type     types.OID
	TypeLen  int16 // pg_type.typlen
	TypeMod  int32 // -1: none
}

// Portal is a bound statement, ready to run.
type Portal interface {
	Columns() []Column
	// CopyDirection says whether running it is a COPY.
	CopyDirection() CopyDirection
	// Run sends at most maxRows rows (0: all) to out, and reports whether more may follow;
	// then it can be called again. tag is the command tag once it is complete. commitAfter says that
	// Sync follows: an implicit transaction is then committed before Run returns, so that it
	// can be run again inside the server after a conflict (SAFETY S14).
	Run(ctx context.Context, out RowWriter, maxRows int64, commitAfter bool) (suspended bool, tag string, err error)
	// CopyIn runs a COPY FROM STDIN: data yields the client's CopyData payloads, then io.EOF.
	CopyIn(ctx context.Context, data CopyReader) (tag string, err error)
	// CopyOut runs a COPY TO STDOUT.
	CopyOut(ctx context.Context, out CopyWriter) (tag string, err error)
	Close()
}

// CopyDirection says what kind of COPY a portal is.
type CopyDirection uint8

// The values of CopyDirection.
const (
	NoCopy CopyDirection = iota
	CopyFromClient
	CopyToClient
)

// RowWriter takes result rows; it has encoded the row when it returns. An error ends the statement.
type RowWriter interface {
	WriteRow(row []types.Datum) error
	// BeforeLeaving sets what runs once, before the first row leaves for the client. Its error ends
	// the statement, which can still be run again.
	BeforeLeaving(func() error)
	// Retract takes back all rows written since the portal began to run. It returns false
	// when some have left for the client: then the statement can't be run again (SAFETY S14).
	Retract() bool
}

// CopyReader yields CopyData payloads. Boundaries mean nothing. It returns io.EOF at CopyDone,
// and an error with SQLSTATE 57014 at CopyFail.
type CopyReader interface {
	// Begin sends CopyInResponse: from then on the client sends data, and the end of ctx ends the wait for
	// it. binary says the format.
	Begin(ctx context.Context, columns int, binary bool) error
	ReadCopyData() ([]byte, error)
}

// CopyWriter takes CopyData payloads.
type CopyWriter interface {
	// Begin sends CopyOutResponse; binary says the format.
	Begin(columns int, binary bool) error
	WriteCopyData(b []byte) error
}

// Authenticator says how a user proves who they are.
type Authenticator interface {
	Credential(ctx context.Context, user, database string, tls bool) (Credential, error)
}

// Credential is what a user must show.
type Credential struct {
	// Trust lets the user in without a password.
	Trust bool
	// Verifier is PostgreSQL's form: SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>.
	// Users who do not exist, or have no password, get one too that no password fits: always the same,
	// so that nobody learns which users exist.
	Verifier string
}
