package session

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// storedSettings makes settings that are stored with the cluster, the database or the role the
// session's defaults; a later call wins. What this node does not know, or does not take any more, is
// left out: it must not keep anybody from connecting.
func (s *Session) storedSettings(source string, list []string) {
	for _, entry := range list {
		name, value, _ := strings.Cut(entry, "=")
		if isIdentity(name) {
			continue
		}
		if v, err := normalize(name, value); err == nil {
			s.vars.setDefault(name, v, source)
		}
	}
}

// defaultRole makes the first stored role that the session user may become the session's default.
// As in PostgreSQL, a role that is missing or forbidden only raises a warning.
func (s *Session) defaultRole(ctx context.Context, lists ...[]string) error {
	for _, entry := range slices.Concat(lists...) {
		role, ok := strings.CutPrefix(entry, "role=")
		if !ok {
			continue
		}
		if role == "none" {
			break
		}
		_, err := s.mayBecome(ctx, role)
		if err == nil {
			s.vars.defaults["role"] = role
			break
		}
		var pe *pgerror.Error
		if !errors.As(err, &pe) || pe.Code != pgerrcode.InvalidParameterValue && pe.Code != pgerrcode.InsufficientPrivilege {
			return err
		}
		s.warn(pe.Code, pe.Message)
	}
	return nil
}

// alterSystem runs ALTER SYSTEM: new sessions of all nodes begin with the setting.
func (s *Session) alterSystem(ctx context.Context, st *ast.VariableSetStmt) error {
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	if !s.role.Superuser {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to set parameter %q", st.Name)
	}
	if isIdentity(st.Name) && st.Kind == ast.VariableSetKind_VAR_SET_VALUE {
		return pgerror.New(pgerrcode.CantChangeRuntimeParam, "parameter %q cannot be changed", st.Name)
	}
	if err := mayChange(st.Name, byOperator, true); err != nil && st.Kind == ast.VariableSetKind_VAR_SET_VALUE {
		return err
	}
	st, err := s.plainSet(st)
	if err != nil {
		return err
	}
	return s.catalogView().ChangeClusterSettings(ctx, func(list []string) ([]string, error) {
		return changeStoredSettings(list, st)
	})
}
