package session

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// command is a statement that is not planned: it changes the session, the transaction
// block or the catalog.
type command struct {
	columns []frontend.Column
	// describe returns the columns as they are now, where they depend on the session: those of a
	// cursor or of a named statement, which may not exist yet. nil: columns are fixed.
	describe func() []frontend.Column
	// run returns the command tag. out is for those with columns.
	run func(ctx context.Context, out frontend.RowWriter) (tag string, err error)
	// query is the part that may have parameters. params are their types, and args their values in this run.
	query  *parser.Statement
	params []types.OID
	args   []types.Datum
	// copy is set instead of run for COPY.
	copy *copyStatement
	// block: it controls the transaction block itself and runs also in a failed one.
	block bool
	// catalog: it runs in the transaction and may be retried like a query.
	catalog bool
	// schema: it changes the catalog.
	schema bool
	// latest: it reads the present, at every isolation level; see txn.Txn.Latest.
	latest bool
	// fills: it changes the catalog as of now, and then runs a query; see fill.go.
	fills bool
	// alone: it can't run inside a transaction block.
	alone string
}

// command returns what a statement does, or nil for one that is planned.
func (s *Session) command(st *parser.Statement) *command {
	if st.Atoll != nil {
		return s.atollCommand(st)
	}
	if c := s.fillCommand(st); c != nil {
		return c
	}
	noRows := func(f func(ctx context.Context) (string, error)) *command {
		return &command{run: func(ctx context.Context, _ frontend.RowWriter) (string, error) { return f(ctx) }}
	}
	switch n := st.Node.GetNode().(type) {
	case *ast.Node_TransactionStmt:
		c := noRows(func(ctx context.Context) (string, error) { return s.transactionStmt(ctx, st, n.TransactionStmt) })
		c.block = true
		return c
	case *ast.Node_VariableSetStmt:
		return noRows(func(ctx context.Context) (string, error) { return s.variableSet(ctx, st, n.VariableSetStmt) })
	case *ast.Node_VariableShowStmt:
		return &command{columns: showColumns(n.VariableShowStmt.Name), run: func(ctx context.Context, out frontend.RowWriter) (string, error) {
			return s.show(ctx, n.VariableShowStmt, out)
		}}
	case *ast.Node_DiscardStmt:
		c := noRows(func(ctx context.Context) (string, error) { return s.discard(ctx, n.DiscardStmt) })
		if n.DiscardStmt.Target == ast.DiscardMode_DISCARD_ALL {
			c.alone = "DISCARD ALL"
		}
		return c
	case *ast.Node_PrepareStmt:
		return noRows(func(ctx context.Context) (string, error) { return s.prepareStmt(ctx, st, n.PrepareStmt) })
	case *ast.Node_ExecuteStmt:
		return s.executeCommand(n.ExecuteStmt)
	case *ast.Node_DeallocateStmt:
		return noRows(func(context.Context) (string, error) { return s.deallocate(n.DeallocateStmt) })
	case *ast.Node_DeclareCursorStmt:
		return s.declareCommand(st, n.DeclareCursorStmt)
	case *ast.Node_FetchStmt:
		return s.fetchCommand(n.FetchStmt)
	case *ast.Node_ClosePortalStmt:
		return noRows(func(context.Context) (string, error) { return s.closeCursorStmt(n.ClosePortalStmt) })
	case *ast.Node_CopyStmt:
		return &command{copy: &copyStatement{st: st, node: n.CopyStmt}}
	case *ast.Node_UnlistenStmt:
		return noRows(func(context.Context) (string, error) {
			return "UNLISTEN", s.addChannelStep(verbUnlisten, n.UnlistenStmt.Conditionname, "")
		})
	case *ast.Node_ListenStmt:
		return noRows(func(context.Context) (string, error) {
			return "LISTEN", s.addChannelStep(verbListen, n.ListenStmt.Conditionname, "")
		})
	case *ast.Node_NotifyStmt:
		return noRows(func(context.Context) (string, error) {
			return "NOTIFY", functions{s}.Notify(n.NotifyStmt.Conditionname, n.NotifyStmt.Payload)
		})
	case *ast.Node_ConstraintsSetStmt:
		return noRows(func(ctx context.Context) (string, error) {
			return "SET CONSTRAINTS", s.setConstraints(ctx, n.ConstraintsSetStmt)
		})
	case *ast.Node_CheckPointStmt:
		return noRows(func(context.Context) (string, error) { return "CHECKPOINT", nil }) // every commit is durable
	case *ast.Node_LockStmt:
		return &command{catalog: true, latest: true, run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
			defer s.opens(st)()
			return "LOCK TABLE", s.lockTables(ctx, n.LockStmt)
		}}
	case *ast.Node_DoStmt:
		return s.doCommand(st, n.DoStmt)
	case *ast.Node_AlterSystemStmt:
		return &command{catalog: true, alone: "ALTER SYSTEM", run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
			return "ALTER SYSTEM", s.alterSystem(ctx, n.AlterSystemStmt.Setstmt)
		}}
	case *ast.Node_SelectStmt, *ast.Node_InsertStmt, *ast.Node_UpdateStmt, *ast.Node_DeleteStmt, *ast.Node_ExplainStmt, *ast.Node_CallStmt:
		return nil
	}
	return s.ddlCommand(st)
}

func unsupported(message string) *command {
	return &command{run: func(context.Context, frontend.RowWriter) (string, error) {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "%s", message)
	}}
}

// executeCommand runs a statement of PREPARE.
func (s *Session) executeCommand(n *ast.ExecuteStmt) *command {
	c := &command{catalog: true, describe: func() []frontend.Column {
		if ns, ok := s.named[n.Name]; ok {
			return ns.p.Columns()
		}
		return nil
	}}
	c.run = func(ctx context.Context, out frontend.RowWriter) (string, error) {
		p, args, err := s.executeStmt(ctx, n)
		if err != nil {
			return "", err
		}
		if p.cmd != nil {
			return p.cmd.run(ctx, out)
		}
		return s.runPlanned(ctx, p, args, out)
	}
	return c
}
