package session

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/advisory"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/notify"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgcatalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/sizedlru"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// Session is one client's session. It implements frontend.Session. Only Cancel is safe for
// concurrent use.
type Session struct {
	eng        *Engine
	ctx        context.Context // ends when the client is gone
	notify     frontend.Notifier
	user       string // the current role's name, see loadRole
	loginUser  string // as the client gave it when it connected
	database   string
	databaseID catalog.ID
	loginID    catalog.ID    // of loginUser
	sessionID  catalog.ID    // the session user: SET SESSION AUTHORIZATION may change it
	roleID     catalog.ID    // the current role: SET ROLE may change it
	role       *catalog.Role // as the newest transaction saw it
	pid        uint32
	remote     string      // the client's address
	terminate  func()      // ends the connection
	interrupt  func()      // see frontend.ConnectParams
	sending    func() bool // the same
	// deallocateWire drops statements that the protocol prepared; see frontend.ConnectParams, also for keepPortals.
	deallocateWire func(name string) bool
	keepPortals    func(keep func(frontend.Portal) bool)
	started        time.Time

	vars      *settings
	env       *types.Env
	names     *pgcatalog.Functions // of the statement that runs, see outputNames
	userTypes *catalog.Types       // likewise, see outputTypes
	path      []string             // search_path, split
	// checkClient is client_connection_check_interval: the protocol asks for it at every message.
	checkClient time.Duration
	reported    map[string]string // ParameterStatus values that the client has

	tx      *transaction
	several bool                          // the string that runs holds several statements: they are a transaction block
	settle  bool                          // the next statement settles its snapshot: it is run again
	view    *catalog.Collection           // tx's view of the catalog
	opening *parser.Statement             // see opens
	written map[catalog.ID]*catalog.Table // by tx, or by the block that has just ended
	named   map[string]*namedStatement
	cursors map[string]*cursor
	seq     *ddl.Sequences
	temp    catalog.Temp
	// tempChanges counts the schema changes that may have made a temporary relation, which hides others.
	tempChanges uint64
	locks       *advisory.Holder
	lag         statementLag // of the last statement that read at the nearest replica

	listener *notify.Listener // nil before the first LISTEN
	wake     func()           // see frontend.ConnectParams, also for leave
	leave    func(*pgerror.Error)

	activity   atomic.Pointer[activity]           // for pg_stat_activity
	kvActive   atomic.Pointer[txn.Txn]            // the block's transaction, for pg_locks
	viewActive atomic.Pointer[catalog.Collection] // view, for sessions that wait for what it holds
	oldest     atomic.Int64                       // where the open transaction began to read, in nanoseconds; 0: none is open

	keyPlans *sizedlru.Cache[string, *prepared] // see keyPlan

	bodies *sizedlru.Cache[bodyKey, any] // see compiled
	acting bool                          // as the owner of a routine or a table; see asRole

	nest  nesting
	pl    plState
	steps steps
	holds holdings
	trees int64 // charged for the text that is worked on
}

// Parse implements frontend.Session.
func (s *Session) Parse(query string) ([]frontend.Statement, error) {
	s.works() // a long text takes long
	sts, err := s.parse(query)
	if err != nil {
		s.failBlock()
		return nil, err
	}
	s.several = len(sts) > 1
	out := make([]frontend.Statement, len(sts))
	for i, st := range sts {
		out[i] = st
	}
	return out, nil
}

// State implements frontend.Session.
func (s *Session) State() frontend.State {
	st := frontend.State{Txn: frontend.Idle, Env: s.env, CheckClient: s.checkClient, Memory: &s.holds}
	if s.listener != nil {
		st.Notifications = s.listener
	}
	if s.tx != nil && !s.tx.implicit {
		st.Txn = frontend.InTxn
		if s.tx.failed {
			st.Txn = frontend.Failed
		}
		st.IdleTimeout = s.vars.duration("idle_in_transaction_session_timeout")
		return st
	}
	st.IdleTimeout = s.vars.duration("idle_session_timeout")
	return st
}

// Sync implements frontend.Session.
func (s *Session) Sync(ctx context.Context, failed bool) error {
	defer s.rests()
	s.several = false
	if s.tx == nil {
		return nil
	}
	if !s.tx.implicit {
		if failed {
			s.failBlock()
		}
		return nil
	}
	if failed || s.tx.failed {
		s.rollback()
		return nil
	}
	err := s.interruptible(ctx, s.commit)
	if s.tx != nil { // the commit panicked
		s.rollback()
	}
	if err != nil {
		return s.annotateError(err) // it is not run again
	}
	return nil
}

// Close implements frontend.Session.
func (s *Session) Close() {
	s.rollback()
	s.locks.UnlockAll(s.ctx)
	s.listener.Unlisten(s.listener.Channels())
	s.closeCursors()
	for _, ns := range s.named {
		ns.p.Close()
	}
	s.endTemp()
	s.releaseTrees()
	s.holds.Shrink(s.holds.used)
	s.eng.forget(s)
}

// releaseLimit bounds how long a failed statement waits until the locks since a savepoint are free.
const releaseLimit = 2 * time.Second

// failBlock marks a block as failed after an error. What it has locked since its last savepoint is free at once, as
// in PostgreSQL: the client may take its time to say ROLLBACK, or Sync.
func (s *Session) failBlock() {
	if s.tx == nil {
		return
	}
	before := s.tx.failed
	s.tx.failed = true
	switch n := len(s.tx.savepoints); {
	case n == 0:
		written := s.written // for the error's text
		s.renewTxn()
		s.locks.RollbackTo(s.ctx, 0)
		s.written = written
		s.oldest.Store(0)
		s.kvActive.Store(nil)
	case !before:
		ctx, cancel := context.WithTimeout(context.Background(), releaseLimit)
		defer cancel()
		_ = s.undoSince(ctx, &s.tx.savepoints[n-1]) // after an error, ROLLBACK TO tries again
	}
}

// abandon undoes the block at once after a panic. The transaction may be half way through a change
// of its own state, so no savepoint brings it back.
func (s *Session) abandon() {
	if s.tx == nil {
		return
	}
	s.tx.failed, s.tx.savepoints = true, nil
	_ = panics.Run(func() error {
		s.endCursors(false)
		s.renewTxn()
		s.locks.RollbackTo(s.ctx, 0)
		return nil
	})
}

// Prepare implements frontend.Session.
func (s *Session) Prepare(ctx context.Context, st frontend.Statement, paramTypes []types.OID) (frontend.Prepared, error) {
	ps, ok := st.(*parser.Statement)
	if !ok {
		return nil, pgerror.New(pgerrcode.InternalError, "statement of type %T was not made by this session", st)
	}
	s.runs(ps.Text())
	p, err := s.prepareCharged(ctx, ps, paramTypes, paramTypes != nil)
	if err != nil {
		s.failBlock()
		return nil, err
	}
	return p, nil
}

func (s *Session) prepare(ctx context.Context, st *parser.Statement, paramTypes []types.OID) (*prepared, error) {
	if s.tx != nil && s.tx.failed && !endsBlock(st) {
		return nil, errFailedBlock()
	}
	p := &prepared{s: s, st: st, paramTypes: paramTypes}
	if cmd := s.command(st); cmd != nil {
		p.cmd = cmd
		return p, s.findParams(ctx, cmd, paramTypes)
	}
	return p, s.lookUp(ctx, st, p.replan)
}

// lookUp runs f, which looks names up for a statement that is planned or bound. It opens the block that the
// statement will run in, if there is none.
func (s *Session) lookUp(ctx context.Context, st *parser.Statement, f func(context.Context) error) error {
	if s.tx != nil && s.tx.kv != nil && s.tx.isolation == kv.ReadCommitted {
		s.tx.kv.StepWithin() // names are those of now, not of the statement before
	}
	err := s.interruptible(ctx, func(ctx context.Context) error {
		if err := s.beginAsOf(ctx, st); err != nil {
			return err
		}
		return f(ctx)
	})
	if err != nil && s.tx != nil && s.tx.implicit && s.tx.statements == 0 && retryable(err) {
		s.renewTxn() // nothing happened yet: look in a newer snapshot
		err = s.interruptible(ctx, f)
	}
	return err
}

// endsBlock reports whether a failed block accepts the statement.
func endsBlock(st *parser.Statement) bool {
	t := st.Node.GetTransactionStmt()
	if t == nil {
		return false
	}
	switch t.Kind.String() {
	case "TRANS_STMT_COMMIT", "TRANS_STMT_ROLLBACK", "TRANS_STMT_ROLLBACK_TO", "TRANS_STMT_PREPARE":
		return true
	}
	return false
}

// readOnlyViolation refuses a write in a read-only transaction.
func readOnlyViolation(command string) error {
	return pgerror.New(pgerrcode.ReadOnlySQLTransaction, "cannot execute %s in a read-only transaction", command)
}
