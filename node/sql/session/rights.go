package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/txn"
)

// rights returns the catalog that says what roles may do: the present one, also in a block that
// reads the past.
func (s *Session) rights() *catalog.Collection {
	view := s.catalogView()
	if s.tx.asOf.IsEmpty() {
		return view
	}
	return s.presentRights()
}

// presentRights is rights outside the session's block.
func (s *Session) presentRights() *catalog.Collection {
	return s.eng.cfg.Catalog.NewRightsCollection(catalogTxn{t: s.eng.cfg.DB.NewTxn(txn.Options{ReadOnly: true, Name: "rights"})})
}

// mayRead reports whether errors may show the current role rows of a table. REQUIRES: loadRole ran.
func (s *Session) mayRead(t *catalog.Table, rights *catalog.Collection) bool {
	ok, err := rights.HasPrivilege(s.ctx, s.roleID, t, catalog.PrivSelect, false)
	return err == nil && ok
}

// loadRole makes s.role what the catalog has for the current role now. The role may have another name
// than before, and another role the old one.
func (s *Session) loadRole(ctx context.Context) error {
	role, err := s.rights().Role(ctx, s.roleID)
	if err != nil {
		return err
	}
	if role == nil {
		return pgerror.New(pgerrcode.InvalidAuthorizationSpecification, "role %q, which this session had, was dropped", s.user).
			WithHint("Connect as another role, or use RESET ROLE after SET ROLE.")
	}
	if s.role = role; role.Name != s.user {
		s.user = role.Name
		s.path = s.vars.searchPath(s.user)
	}
	return nil
}

// sessionUser is the present name of the session user.
func (s *Session) sessionUser(ctx context.Context) string {
	if s.roleID == s.sessionID {
		return s.user
	}
	if r, err := s.rights().Role(ctx, s.sessionID); err == nil && r != nil {
		return r.Name
	}
	name, _ := s.vars.get("session_authorization")
	return name
}

// checkAccess refuses what the current role may not do. REQUIRES: loadRole ran.
func (s *Session) checkAccess(ctx context.Context, access []bind.Access) error {
	if len(access) == 0 || s.role.Superuser && !slices.ContainsFunc(access, func(a bind.Access) bool { return a.As != 0 }) {
		return nil
	}
	rights := s.rights()
	for _, a := range access {
		if err := rights.CheckCurrent(ctx, cmp.Or(a.As, s.roleID), a.Object, a.Needs); err != nil {
			return err
		}
	}
	return nil
}

// mayUse reports whether the current role may look names up in a schema.
func (s *Session) mayUse(ctx context.Context, schema catalog.ID) (bool, error) {
	if err := s.loadRole(ctx); err != nil {
		return false, err
	}
	return s.roleMayUse(ctx, schema)
}

// roleMayUse is mayUse for a statement that runs. REQUIRES: loadRole ran.
func (s *Session) roleMayUse(ctx context.Context, schema catalog.ID) (bool, error) {
	if s.role.Superuser {
		return true, nil
	}
	return s.rights().HasCurrent(ctx, s.roleID, schema, catalog.PrivUsage)
}
