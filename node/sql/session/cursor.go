package session

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// cursor is a cursor of DECLARE.
type cursor struct {
	p    *prepared
	run  *runningPlan // nil once its rows are held
	done bool         // the plan has no more rows
	// read is how many rows the plan has given. at is the current one: 0 before the first, read+1 after the last.
	read, at int64
	// scroll: it may go backward, and keeps all its rows in held.
	scroll bool
	// hold: it outlives its transaction, whose commit puts its remaining rows into held.
	hold bool
	held *heldRows
	// text and declared are for pg_cursors.
	text     string
	declared time.Time
	// kept: that transaction has committed.
	kept bool
	// err is what a FETCH failed with; a rollback to a savepoint does not mend it.
	err error
	// depth is how many savepoints were there when it was declared: a rollback to one of them
	// ends the cursor.
	depth int
	// opened numbers the cursors that PL/pgSQL has opened; 0: it is not one of them.
	opened int64
}

// maxCursors bounds how many a session may hold.
const maxCursors = 1000

// Bits of DeclareCursorStmt.Options (PostgreSQL's parsenodes.h).
const (
	cursorBinary   = 1 << 0
	cursorScroll   = 1 << 1
	cursorNoScroll = 1 << 2
	cursorHold     = 1 << 5
)

// checkCursorOptions refuses options that contradict each other or the query.
func checkCursorOptions(n *ast.DeclareCursorStmt) error {
	locks := n.Query.GetSelectStmt().GetLockingClause()
	readOnly := func(form, kind string) error {
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s ... %s is not supported", form, lockWords(locks[0].GetLockingClause().GetStrength())).
			WithDetail("%s cursors must be READ ONLY.", kind)
	}
	switch {
	case n.Options&cursorScroll != 0 && n.Options&cursorNoScroll != 0:
		return pgerror.New(pgerrcode.InvalidCursorDefinition, "cannot specify both SCROLL and NO SCROLL")
	case n.Options&cursorHold != 0 && len(locks) > 0:
		return readOnly("DECLARE CURSOR WITH HOLD", "Holdable")
	case n.Options&cursorScroll != 0 && len(locks) > 0:
		return readOnly("DECLARE SCROLL CURSOR", "Scrollable")
	case n.Options&cursorBinary != 0:
		return pgerror.New(pgerrcode.FeatureNotSupported, "BINARY cursors are not supported").
			WithHint("Ask for binary results when you bind the FETCH.")
	}
	return nil
}

// declareCommand runs DECLARE. Its parameters are those of its query.
func (s *Session) declareCommand(st *parser.Statement, n *ast.DeclareCursorStmt) *command {
	c := &command{query: st.WithNode(n.Query)}
	c.run = func(ctx context.Context, _ frontend.RowWriter) (string, error) {
		return s.declare(ctx, st, n, c.params, c.args)
	}
	return c
}

// findParams plans a command's query to learn the types of the parameters. given are those that the client fixed.
func (s *Session) findParams(ctx context.Context, c *command, given []types.OID) error {
	if c.query == nil || given == nil || len(given) == 0 && !strings.Contains(c.query.Text(), "$") {
		return nil
	}
	p, err := s.prepare(ctx, c.query, given)
	if err == nil {
		c.params = p.ParamTypes()
	}
	return err
}

func (s *Session) declare(ctx context.Context, st *parser.Statement, n *ast.DeclareCursorStmt, params []types.OID, args []types.Datum) (string, error) {
	if err := checkCursorOptions(n); err != nil {
		return "", err
	}
	hold := n.Options&cursorHold != 0
	if !hold {
		if err := s.needBlock("DECLARE CURSOR"); err != nil {
			return "", err
		}
	}
	if _, exists := s.cursors[n.Portalname]; exists {
		return "", pgerror.New(pgerrcode.DuplicateCursor, "cursor %q already exists", n.Portalname)
	}
	if len(s.cursors) >= maxCursors {
		return "", pgerror.New(pgerrcode.ProgramLimitExceeded, "this session holds %d cursors, the limit", maxCursors)
	}
	p, err := s.prepareCharged(ctx, st.WithNode(n.Query), params, true)
	if err != nil {
		return "", err
	}
	defer func() {
		if s.cursors[n.Portalname] == nil {
			p.Close()
		}
	}()
	if p.cmd != nil || p.Columns() == nil {
		return "", pgerror.New(pgerrcode.InvalidCursorDefinition, "DECLARE CURSOR needs a SELECT or VALUES")
	}
	if len(p.plan.Written) > 0 {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "DECLARE CURSOR must not contain data-modifying statements in WITH")
	}
	var size int64 // the cursor keeps its arguments
	for _, a := range args {
		size += int64(a.Size())
	}
	if err := s.holds.Grow(size); err != nil {
		return "", err
	}
	p.charged += size
	// Its rows are those of now, whatever the block's later statements do and see.
	if err := s.startStatement(ctx, false); err != nil {
		return "", err
	}
	if err := s.tx.kv.Settle(ctx, true); err != nil {
		return "", err
	}
	// The cursor outlives this statement; the session's context bounds it.
	ex, err := s.open(s.ctx, p, args, false)
	if err != nil {
		return "", err
	}
	ex.park()
	c := &cursor{p: p, run: ex, scroll: n.Options&cursorScroll != 0, hold: hold, depth: len(s.tx.savepoints), text: st.Text(), declared: time.Now()}
	if c.scroll {
		c.held = s.newHeldRows(len(p.Columns()))
	}
	s.cursors[n.Portalname] = c
	return "DECLARE CURSOR", nil
}

// lockWords is how a row lock is written.
func lockWords(l ast.LockClauseStrength) string {
	switch l {
	case ast.LockClauseStrength_LCS_FORKEYSHARE:
		return "FOR KEY SHARE"
	case ast.LockClauseStrength_LCS_FORSHARE:
		return "FOR SHARE"
	case ast.LockClauseStrength_LCS_FORNOKEYUPDATE:
		return "FOR NO KEY UPDATE"
	}
	return "FOR UPDATE"
}

// fetchCommand runs FETCH and MOVE.
func (s *Session) fetchCommand(n *ast.FetchStmt) *command {
	c := &command{describe: func() []frontend.Column {
		if cur, ok := s.cursors[n.Portalname]; ok && !n.Ismove {
			return cur.p.Columns()
		}
		return nil
	}}
	c.run = func(ctx context.Context, out frontend.RowWriter) (string, error) {
		cur, ok := s.cursors[n.Portalname]
		if !ok {
			return "", pgerror.New(pgerrcode.InvalidCursorName, "cursor %q does not exist", n.Portalname)
		}
		if n.Ismove {
			out = nil
		}
		if cur.err != nil {
			return "", pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "portal %q cannot be run", n.Portalname)
		}
		if cur.kept {
			s.kvTxn()
		}
		// Names of objects, as regclass prints them, are read again: the statement before this one has ended.
		s.statementEnv(ctx)
		count, err := cur.fetch(ctx, n.Direction, n.HowMany, out)
		cur.err = err
		return tagOf(n, count), err
	}
	return c
}

func tagOf(n *ast.FetchStmt, count int64) string {
	if n.Ismove {
		return fmt.Sprintf("MOVE %d", count)
	}
	return fmt.Sprintf("FETCH %d", count)
}

func (c *cursor) close() {
	c.p.Close()
	if c.run != nil {
		c.run.close()
		c.run = nil
	}
	if c.held != nil {
		c.held.close()
		c.held = nil
	}
}

// holdCursors reads what cursors WITH HOLD have left, before their transaction commits. One that has
// failed ends with it.
func (s *Session) holdCursors(ctx context.Context) error {
	for _, c := range s.cursors {
		if !c.hold || c.run == nil || c.err != nil {
			continue
		}
		if c.held == nil {
			c.held = s.newHeldRows(len(c.p.Columns()))
		}
		if _, c.err = c.readOn(ctx, allRows, nil); c.err != nil {
			return c.err
		}
		c.run.close()
		c.run = nil
	}
	return nil
}

func (s *Session) closeCursorStmt(n *ast.ClosePortalStmt) (string, error) {
	if n.Portalname == "" {
		s.closeCursors()
		return "CLOSE CURSOR ALL", nil
	}
	cur, ok := s.cursors[n.Portalname]
	if !ok {
		return "", pgerror.New(pgerrcode.InvalidCursorName, "cursor %q does not exist", n.Portalname)
	}
	cur.close()
	delete(s.cursors, n.Portalname)
	return "CLOSE CURSOR", nil
}

// closeCursors closes all cursors.
func (s *Session) closeCursors() {
	for name, c := range s.cursors {
		c.close()
		delete(s.cursors, name)
	}
}

// endCursors closes the block's cursors at its end; a commit keeps those WITH HOLD.
func (s *Session) endCursors(committed bool) {
	for _, c := range s.cursors {
		c.kept = c.kept || committed && c.run == nil
	}
	s.closeCursorsAbove(-1)
}

// closeCursorsAbove closes the block's cursors that were declared under more than depth savepoints.
func (s *Session) closeCursorsAbove(depth int) {
	for name, c := range s.cursors {
		if !c.kept && c.depth > depth {
			c.close()
			delete(s.cursors, name)
		}
	}
}

// cursorRows lists pg_cursors.
func (s *Session) cursorRows() (out []catalog.Cursor) {
	for name, c := range s.cursors {
		out = append(out, catalog.Cursor{Name: name, Statement: c.text, Hold: c.hold, Scroll: c.scroll, Declared: c.declared})
	}
	return out
}
