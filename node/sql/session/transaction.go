package session

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/txn"
)

// transaction is the transaction block that a session is in: an explicit one, or the
// implicit one that lasts from one Sync to the next.
type transaction struct {
	kv          *txn.Txn // nil until a statement needs it
	implicit    bool
	failed      bool
	isolation   kv.Isolation
	readOnly    bool
	deferrable  bool
	asOf        hlc.Timestamp     // where it reads; zero: as of now
	past        *parser.Statement // whose AS OF SYSTEM TIME, or setting, that is; nil: the block's own
	statements  int               // that used kv; the first may be run again from the start
	savepoints  []savepoint
	parked      bool // a cursor or portal goes on at an earlier statement's snapshot
	readOnlyNow bool // what readOnly is again when it no longer reads the past
	pipelined   bool // a statement has ended, and the implicit block goes on
	commitAfter bool // the implicit block ends with the statement that runs
	// nestedCommand: a routine has changed the schema or locked a table, which counts as a statement of a block.
	nestedCommand bool
	madeTemp      bool // it commits the session's temporary schema
	started       time.Time
	before        *assigned // the settings to go back to on ROLLBACK
	// hasID: txid_current has shown the transaction's number, or may have.
	hasID bool
	// deferred is nil until a statement needs it: see deferredChecks.
	deferred *constraint.Deferred
	channels channelSteps
}

type savepoint struct {
	name     string
	token    txn.Savepoint
	settings *assigned
	readOnly bool
	locked   catalog.Savepoint
	deferred constraint.Savepoint
	session  *sessionPoint // nil: a rollback leaves advisory locks and notifications alone
}

// sessionPoint is what a savepoint remembers of the block's effects outside its transaction.
type sessionPoint struct{ advisory, channelSteps int }

func (s *Session) sessionPoint() *sessionPoint {
	return &sessionPoint{s.locks.Savepoint(), len(s.tx.channels.list)}
}

func (s *Session) backTo(ctx context.Context, p *sessionPoint) {
	s.locks.RollbackTo(ctx, p.advisory)
	s.keepChannelSteps(p.channelSteps)
}

// maxSavepoints bounds how deep one transaction nests.
const maxSavepoints = 10_000

// begin opens a block with the session's default modes.
func (s *Session) begin(implicit bool) {
	s.written = nil
	s.tx = &transaction{
		implicit:  implicit,
		isolation: isolationLevel(s.vars.raw("default_transaction_isolation")),
		readOnly:  s.vars.bool("default_transaction_read_only") || s.vars.bool("default_transaction_use_follower_reads"),
		started:   time.Now(),

		deferrable: s.vars.bool("default_transaction_deferrable"),
		before:     s.vars.assigned,
	}
	env := *s.env // values on their way keep the one they started with
	env.Now = s.tx.started
	s.env = &env
}

// inBlock reports whether statements that need a transaction block may run. A string of several
// statements is one; a pipeline is none, as in PostgreSQL.
func (s *Session) inBlock() bool { return s.several || !s.tx.implicit || s.nest.depth > 0 }

// mustBeAlone refuses a command that can't be part of a transaction block, or follow others in a
// pipeline.
func (s *Session) mustBeAlone(command string) error {
	switch {
	case s.inBlock():
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "%s cannot run inside a transaction block", command)
	case s.tx.pipelined:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "%s cannot be executed within a pipeline", command)
	}
	return nil
}

func errNeedsBlock(command string) error {
	return pgerror.New(pgerrcode.NoActiveSQLTransaction, "%s can only be used in transaction blocks", command)
}

func (s *Session) warnOutsideBlock(command string) {
	if !s.inBlock() {
		s.warn(pgerrcode.NoActiveSQLTransaction, command+" can only be used in transaction blocks")
	}
}

// kvTxn returns the block's transaction, and opens the block or the transaction if need be.
func (s *Session) kvTxn() *txn.Txn {
	if s.tx == nil {
		s.begin(true)
	}
	if s.tx.kv == nil {
		s.tx.kv = s.eng.cfg.DB.NewTxn(txn.Options{Isolation: s.tx.isolation, ReadOnly: s.tx.readOnly, ReadTimestamp: s.tx.asOf, Name: "sql"})
		s.oldest.Store(s.tx.kv.ReadTimestamp().WallNanos)
		s.kvActive.Store(s.tx.kv)
	}
	return s.tx.kv
}

// waits reports whether the block's snapshot is settled even where a node does not answer, with a
// wait. PostgreSQL promises that nothing fails READ ONLY blocks that are DEFERRABLE, or at REPEATABLE
// READ, which pg_dump uses.
func (tx *transaction) waits() bool {
	return tx.readOnly && !tx.implicit && (tx.deferrable || tx.isolation == kv.Snapshot)
}

// single reports whether the transaction is that of one statement.
func (tx *transaction) single() bool {
	return tx.commitAfter && tx.statements == 1 && !tx.nestedCommand
}

func isolationLevel(name string) kv.Isolation {
	switch name {
	case "repeatable read":
		return kv.Snapshot
	case "read committed", "read uncommitted":
		return kv.ReadCommitted
	}
	return kv.Serializable
}

func isolationName(i kv.Isolation) string {
	switch i {
	case kv.Snapshot:
		return "repeatable read"
	case kv.ReadCommitted:
		return "read committed"
	}
	return "serializable"
}

// errFailedBlock answers everything but the end of a failed block.
func errFailedBlock() error {
	return pgerror.New(pgerrcode.InFailedSQLTransaction, "current transaction is aborted, commands ignored until end of transaction block")
}

// commit commits the block and leaves it. After an error nothing of it happened, unless the
// error says that the outcome is unknown (SAFETY S12).
func (s *Session) commit(ctx context.Context) error {
	if s.tx == nil {
		return nil
	}
	err := s.tryCommit(ctx)
	if err != nil {
		s.rollback()
	}
	return err
}

// tryCommit is commit that leaves the block open after an error, to be run again or rolled back.
func (s *Session) tryCommit(ctx context.Context) error {
	if len(s.tx.channels.list) > 0 {
		s.kvTxn()
	}
	if s.tx.kv != nil {
		if err := s.finishDeferred(ctx); err != nil {
			return err
		}
		if err := s.onCommit(ctx); err != nil {
			return err
		}
		if err := s.eng.beforeCommit(ctx, s); err != nil {
			return err
		}
		if err := s.commitWithChannels(ctx); err != nil {
			return err
		}
	}
	s.endBlock(true)
	return nil
}

// rollback leaves the block and undoes it. It can't fail: what it can't tell the ranges,
// they find out by the transaction's silence.
func (s *Session) rollback() {
	tx := s.tx
	if tx == nil {
		return
	}
	if tx.kv != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), rollbackTimeout)
		_ = tx.kv.Rollback(ctx)
		cancel()
	}
	s.endBlock(false)
}

// rollbackTimeout bounds how long a rollback waits for the ranges.
const rollbackTimeout = 5 * time.Second

// endBlock drops the block and puts the settings back that belong to it.
func (s *Session) endBlock(committed bool) {
	settings, set := s.tx.before, s.tx.before != s.vars.assigned
	if committed {
		settings = s.vars.withoutLocal()
	}
	s.tx.deferred.Close()
	s.temp.Committed, s.temp.DropAtCommit = s.temp.Committed || committed && s.tx.madeTemp, nil
	s.keepChannelSteps(0)
	s.tx = nil
	s.oldest.Store(0)
	s.kvActive.Store(nil)
	s.endCursors(committed)
	s.restoreSettings(settings)
	if set {
		_ = s.chargeSettings(min(0, s.vars.size()-s.vars.held)) // savepoints are gone
	}
	s.dropUncommitted(committed)
	s.locks.RollbackTo(s.ctx, 0) // last: the next holder must find the block's schema changes
}

// transactionStmt runs BEGIN, COMMIT, ROLLBACK, SAVEPOINT and their kin.
func (s *Session) transactionStmt(ctx context.Context, whole *parser.Statement, st *ast.TransactionStmt) (tag string, err error) {
	switch st.Kind {
	case ast.TransactionStmtKind_TRANS_STMT_BEGIN, ast.TransactionStmtKind_TRANS_STMT_START:
		return s.beginStmt(ctx, whole, st)
	case ast.TransactionStmtKind_TRANS_STMT_COMMIT:
		return s.commitStmt(ctx, st)
	case ast.TransactionStmtKind_TRANS_STMT_ROLLBACK:
		return s.rollbackStmt(st)
	case ast.TransactionStmtKind_TRANS_STMT_SAVEPOINT:
		return s.savepointStmt(st.SavepointName)
	case ast.TransactionStmtKind_TRANS_STMT_RELEASE:
		return s.releaseStmt(st.SavepointName)
	case ast.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:
		return s.rollbackToStmt(ctx, st.SavepointName)
	case ast.TransactionStmtKind_TRANS_STMT_PREPARE:
		return s.prepareTransaction()
	}
	return "", s.finishPrepared(st)
}

func (s *Session) beginStmt(ctx context.Context, whole *parser.Statement, st *ast.TransactionStmt) (string, error) {
	tag := "BEGIN"
	if st.Kind == ast.TransactionStmtKind_TRANS_STMT_START {
		tag = "START TRANSACTION"
	}
	if s.tx.failed {
		return "", errFailedBlock()
	}
	opens := s.tx.implicit
	if !opens {
		s.warn(pgerrcode.ActiveSQLTransaction, "there is already a transaction in progress")
	}
	s.tx.implicit = false // what ran in an implicit block becomes part of it
	err := s.blockModes(ctx, whole, st)
	if err != nil {
		s.tx.implicit = opens // the block never began
	}
	return tag, err
}

// blockModes gives the block what BEGIN says about it.
func (s *Session) blockModes(ctx context.Context, whole *parser.Statement, st *ast.TransactionStmt) error {
	if err := s.setModes(st.Options); err != nil {
		return err
	}
	if whole.AsOf == nil && s.tx.readOnly && s.tx.unused() && s.vars.bool("default_transaction_use_follower_reads") {
		ts, err := s.followerTime(ctx, s.eng.cfg.CatalogDB.Now(), nil)
		if err != nil {
			return err
		}
		s.readAt(ts, nil)
	}
	return s.blockAsOf(ctx, whole)
}

func (s *Session) commitStmt(ctx context.Context, st *ast.TransactionStmt) (string, error) {
	if s.tx.failed {
		return "ROLLBACK", s.endStmt("COMMIT", st.Chain, func() error { s.rollback(); return nil })
	}
	return "COMMIT", s.endStmt("COMMIT", st.Chain, func() error { return s.commit(ctx) })
}

func (s *Session) rollbackStmt(st *ast.TransactionStmt) (string, error) {
	return "ROLLBACK", s.endStmt("ROLLBACK", st.Chain, func() error { s.rollback(); return nil })
}

// endStmt ends the block, an implicit one too: the next statement opens another. AND CHAIN opens it
// at once, with the same modes.
func (s *Session) endStmt(command string, chain bool, end func() error) error {
	old := *s.tx
	if old.implicit {
		if chain {
			return errNeedsBlock(command + " AND CHAIN")
		}
		s.warn(pgerrcode.NoActiveSQLTransaction, "there is no transaction in progress")
	}
	if err := end(); err != nil {
		return err
	}
	if chain {
		s.begin(false)
		s.tx.isolation, s.tx.readOnly, s.tx.deferrable, s.tx.asOf = old.isolation, old.readOnly, old.deferrable, old.asOf
	}
	return nil
}

// needExplicit refuses savepoints outside an explicit block.
func (s *Session) needExplicit(command string) error {
	if s.tx.implicit && s.nest.depth == 0 {
		return errNeedsBlock(command)
	}
	return nil
}

// needBlock refuses what makes sense in a block only.
func (s *Session) needBlock(command string) error {
	if !s.inBlock() {
		return errNeedsBlock(command)
	}
	return nil
}

func (s *Session) savepointStmt(name string) (string, error) {
	if err := s.needExplicit("SAVEPOINT"); err != nil {
		return "", err
	}
	if s.tx.failed {
		return "", errFailedBlock()
	}
	if len(s.tx.savepoints) >= maxSavepoints {
		return "", pgerror.New(pgerrcode.ProgramLimitExceeded, "a transaction can hold %d savepoints", maxSavepoints).
			WithHint("Release those that are no longer needed.")
	}
	sp := savepoint{name: name, token: s.kvTxn().Savepoint(), settings: s.vars.assigned, readOnly: s.tx.readOnly, session: s.sessionPoint()}
	sp.deferred = s.tx.deferred.Savepoint()
	if s.view != nil {
		sp.locked = s.view.Savepoint()
	}
	s.tx.savepoints = append(s.tx.savepoints, sp)
	return "SAVEPOINT", nil
}

// findSavepoint returns the position of the newest savepoint of a name.
func (s *Session) findSavepoint(name string) (int, error) {
	for i := len(s.tx.savepoints) - 1; i >= 0; i-- {
		if s.tx.savepoints[i].name == name {
			return i, nil
		}
	}
	return 0, pgerror.New(pgerrcode.InvalidSavepointSpecification, "savepoint %q does not exist", name)
}

func (s *Session) releaseStmt(name string) (string, error) {
	if err := s.needExplicit("RELEASE SAVEPOINT"); err != nil {
		return "", err
	}
	if s.tx.failed {
		return "", errFailedBlock()
	}
	i, err := s.findSavepoint(name)
	if err != nil {
		return "", err
	}
	s.kvTxn().Release(s.tx.savepoints[i].token)
	s.tx.savepoints = s.tx.savepoints[:i]
	// What was opened since belongs to the block around the savepoint now.
	for _, c := range s.cursors {
		c.depth = min(c.depth, i)
	}
	s.keepPortals(func(p frontend.Portal) bool {
		pt := p.(*portal)
		pt.depth = min(pt.depth, i)
		return true
	})
	return "RELEASE", nil
}

func (s *Session) rollbackToStmt(ctx context.Context, name string) (string, error) {
	if err := s.needExplicit("ROLLBACK TO SAVEPOINT"); err != nil {
		return "", err
	}
	i, err := s.findSavepoint(name)
	if err != nil {
		return "", err
	}
	sp := s.tx.savepoints[i]
	if err := s.undoSince(ctx, &sp); err != nil {
		return "", err // the block stays failed; it was aborted, or the client may try again
	}
	if s.view != nil {
		if err := s.view.RolledBack(ctx); err != nil {
			return "", err
		}
	}
	s.tx.savepoints = s.tx.savepoints[:i+1]
	s.tx.failed, s.tx.readOnly = false, sp.readOnly
	s.tx.deferred.RollbackTo(sp.deferred)
	s.closeCursorsAbove(i)
	s.keepPortals(func(p frontend.Portal) bool { return p.(*portal).depth <= i })
	s.restoreSettings(sp.settings)
	return "ROLLBACK", nil
}

// undoSince takes back what the block has written since a savepoint, and unlocks what it has only locked since.
func (s *Session) undoSince(ctx context.Context, sp *savepoint) error {
	err := s.kvTxn().RollbackTo(ctx, sp.token)
	if err == nil && s.view != nil {
		s.view.UnlockSince(ctx, sp.locked)
	}
	if err == nil && sp.session != nil {
		s.backTo(ctx, sp.session)
	}
	return err
}

// setModes applies ISOLATION LEVEL, READ ONLY and DEFERRABLE to the open block.
func (s *Session) setModes(options []*ast.Node) error {
	for _, o := range options {
		d := o.GetDefElem()
		if d == nil {
			continue
		}
		on := d.Arg.GetAConst().GetIval().GetIval() != 0
		var err error
		switch d.Defname {
		case "transaction_isolation":
			err = s.setIsolation(strings.ToLower(constText(d.Arg)))
		case "transaction_read_only":
			err = s.setReadOnly(on)
		case "transaction_deferrable":
			err = s.setDeferrable(on)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unused reports whether the block has no snapshot that its modes would have to fit.
func (tx *transaction) unused() bool { return tx.statements == 0 && len(tx.savepoints) == 0 }

func (s *Session) setIsolation(level string) error {
	level, err := settingIndex["transaction_isolation"].parse(level)
	if err != nil {
		return err
	}
	want := isolationLevel(level)
	switch {
	case want == s.tx.isolation:
		return nil
	case s.tx.statements > 0:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case len(s.tx.savepoints) > 0:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction")
	}
	s.renewTxn() // it may have looked names up at the other level
	s.tx.isolation = want
	return nil
}

func (s *Session) setReadOnly(on bool) error {
	if on || !s.tx.readOnly {
		s.tx.readOnly = on
		return nil
	}
	switch {
	case !s.tx.asOf.IsEmpty():
		return pgerror.New(pgerrcode.FeatureNotSupported, "a transaction that reads the past (AS OF SYSTEM TIME) can't write")
	case len(s.tx.savepoints) > 0 && s.tx.savepoints[len(s.tx.savepoints)-1].readOnly:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "cannot set transaction read-write mode inside a read-only transaction")
	case s.tx.statements > 0:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "transaction read-write mode must be set before any query")
	}
	if s.tx.unused() {
		s.renewTxn()
	}
	s.tx.readOnly = false
	return nil
}

func (s *Session) setDeferrable(on bool) error {
	switch {
	case len(s.tx.savepoints) > 0:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "SET TRANSACTION [NOT] DEFERRABLE cannot be called within a subtransaction")
	case s.tx.statements > 0:
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "SET TRANSACTION [NOT] DEFERRABLE must be called before any query")
	}
	s.tx.deferrable = on
	return nil
}

func (s *Session) warn(code, message string) { s.notice("WARNING", code, message) }

// notice sends a notice, unless client_min_messages asks for more severe ones only. INFO always goes
// out: a statement was asked for it.
func (s *Session) notice(severity, code, message string) {
	least := s.vars.raw("client_min_messages")
	if severity == "NOTICE" && (least == "warning" || least == "error") || severity == "WARNING" && least == "error" {
		return
	}
	s.notify.Notice(&frontend.Notice{Severity: severity, Code: code, Message: message})
}
