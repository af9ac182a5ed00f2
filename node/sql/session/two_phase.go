package session

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// prepareTransaction runs PREPARE TRANSACTION as PostgreSQL does with max_prepared_transactions = 0: the
// block is rolled back.
func (s *Session) prepareTransaction() (string, error) {
	if s.tx.implicit {
		s.warn(pgerrcode.NoActiveSQLTransaction, "there is no transaction in progress")
	}
	if !s.inBlock() {
		return "ROLLBACK", nil
	}
	failed := s.tx.failed
	if s.rollback(); failed {
		return "ROLLBACK", nil
	}
	return "", pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "prepared transactions are disabled").
		WithHint("Set max_prepared_transactions to a nonzero value.")
}

// finishPrepared runs COMMIT PREPARED and ROLLBACK PREPARED.
func (s *Session) finishPrepared(st *ast.TransactionStmt) error {
	command := "ROLLBACK PREPARED"
	if st.Kind.String() == "TRANS_STMT_COMMIT_PREPARED" {
		command = "COMMIT PREPARED"
	}
	if err := s.mustBeAlone(command); err != nil {
		return err
	}
	return pgerror.New(pgerrcode.UndefinedObject, "prepared transaction with identifier %q does not exist", st.Gid)
}
