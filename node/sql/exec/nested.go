package exec

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// stillCurrent refuses to change a row that a function or trigger has changed since the statement began. The statement
// knows the old row only: it would undo that change, and leave its index entries behind (SAFETY S9).
func (rt *runtime) stillCurrent(key keys.Key, verb string) error {
	if rt.ec.Overwritten == nil {
		return nil
	}
	changed, err := rt.ec.Overwritten(rt.ctx, key)
	if err != nil || !changed {
		return err
	}
	return pgerror.New(pgerrcode.TriggeredDataChangeViolation, "tuple to be %s was already modified by an operation triggered by the current command", verb).
		WithHint("Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.")
}
