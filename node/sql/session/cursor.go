package session

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// cursor is a cursor of DECLARE. It reads forward only.
type cursor struct {
	p    *prepared
	run  *runningPlan // nil once its rows are held
	done bool
	// hold: it outlives its transaction, whose commit puts its remaining rows into held.
	hold bool
	held *heldRows
	// kept: that transaction has committed.
	kept bool
	// err is what a FETCH failed with; a rollback to a savepoint does not mend it.
	err error
	// depth is how many savepoints were there when it was declared: a rollback to one of them
	// ends the cursor.
	depth int
}

// maxCursors bounds how many a session may hold.
const maxCursors = 1000

// Bits of DeclareCursorStmt.Options (PostgreSQL's parsenodes.h).
const (
	cursorScroll = 1 << 1
	cursorHold   = 1 << 5
)

func (s *Session) declare(ctx context.Context, st *parser.Statement, n *ast.DeclareCursorStmt) (string, error) {
	if n.Options&cursorScroll != 0 {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "SCROLL cursors are not supported").WithHint("Cursors read forward.")
	}
	hold := n.Options&cursorHold != 0
	if !hold {
		if err := s.needBlock("DECLARE CURSOR"); err != nil {
			return "", err
		}
	} else if l := n.Query.GetSelectStmt().GetLockingClause(); len(l) > 0 {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "DECLARE CURSOR WITH HOLD ... %s is not supported", lockWords(l[0].GetLockingClause().GetStrength())).
			WithDetail("Holdable cursors must be READ ONLY.")
	}
	if _, exists := s.cursors[n.Portalname]; exists {
		return "", pgerror.New(pgerrcode.DuplicateCursor, "cursor %q already exists", n.Portalname)
	}
	if len(s.cursors) >= maxCursors {
		return "", pgerror.New(pgerrcode.ProgramLimitExceeded, "this session holds %d cursors, the limit", maxCursors)
	}
	p, err := s.prepareCharged(ctx, st.WithNode(n.Query), nil, true)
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
	// Its rows are those of now, whatever the block's later statements do and see.
	if err := s.startStatement(ctx, false); err != nil {
		return "", err
	}
	if err := s.tx.kv.Settle(ctx, true); err != nil {
		return "", err
	}
	// The cursor outlives this statement; the session's context bounds it.
	ex, err := s.open(s.ctx, p, nil, false)
	if err != nil {
		return "", err
	}
	ex.park()
	s.cursors[n.Portalname] = &cursor{p: p, run: ex, hold: hold, depth: len(s.tx.savepoints)}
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
		limit := n.HowMany
		if n.Direction != ast.FetchDirection_FETCH_FORWARD || limit < 0 {
			return "", pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cursor can only scan forward").
				WithHint("Declare it with SCROLL option to enable backward scan.")
		}
		if limit == math.MaxInt64 {
			limit = 0
		} else if limit == 0 {
			return tagOf(n, 0), nil
		}
		sink := out
		if n.Ismove {
			sink = discardRows{}
		}
		if cur.err != nil {
			return "", pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "portal %q cannot be run", n.Portalname)
		}
		if cur.kept {
			s.kvTxn()
		}
		// Names of objects, as regclass prints them, are read again: the statement before this one has ended.
		s.statementEnv(ctx)
		count, err := cur.fetch(ctx, sink, limit)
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

// fetch sends at most limit rows (0: all).
func (c *cursor) fetch(ctx context.Context, out frontend.RowWriter, limit int64) (int64, error) {
	if c.done {
		return 0, nil
	}
	rows := c.run.send
	if c.held != nil {
		rows = c.held.fetch
	}
	n, more, err := rows(ctx, out, limit)
	c.done, c.err = !more, err
	return n, err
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
		if !c.hold || c.held != nil || c.err != nil {
			continue
		}
		rows := s.newHeldRows(len(c.p.Columns()))
		if !c.done {
			if _, _, err := c.run.send(ctx, rows, 0); err != nil {
				rows.close()
				return err
			}
		}
		if err := rows.finish(); err != nil {
			rows.close()
			return err
		}
		c.run.close()
		c.run, c.held = nil, rows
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
		c.kept = c.kept || committed && c.held != nil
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

// discardRows drops rows: MOVE counts them only.
type discardRows struct{}

func (discardRows) WriteRow([]types.Datum) error { return nil }
func (discardRows) Retract() bool                { return true }
func (discardRows) BeforeLeaving(func() error)   {}
