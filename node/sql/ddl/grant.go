package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

func (x *Executor) grant(ctx context.Context, s *ast.GrantStmt) error {
	if s.Grantor != nil {
		r, err := x.role(ctx, s.Grantor)
		if err != nil {
			return err
		}
		if r.ID != x.Session.User().ID {
			return pgerror.New(pgerrcode.FeatureNotSupported, "grantor must be current user")
		}
	}
	targets, err := x.grantTargets(ctx, s)
	if err != nil {
		return err
	}
	grantees, err := x.grantees(ctx, s)
	if err != nil {
		return err
	}
	for _, d := range targets {
		all := catalog.AllPrivileges(d.Kind())
		privs := all
		if len(s.Privileges) > 0 {
			privs = 0
		}
		for _, n := range s.Privileges {
			p := n.GetAccessPriv()
			if len(p.Cols) > 0 {
				return pgerror.New(pgerrcode.FeatureNotSupported, "column privileges are not supported yet")
			}
			bit := catalog.ParsePrivilege(p.PrivName)
			if bit == 0 {
				return pgerror.New(pgerrcode.SyntaxError, "unrecognized privilege type \"%s\"", p.PrivName)
			}
			if bit&all == 0 {
				return pgerror.New(pgerrcode.InvalidGrantOperation, "invalid privilege type %s for %s", strings.ToUpper(p.PrivName), catalog.KindWord(d.Kind()))
			}
			privs |= bit
		}
		if err := x.changeACL(ctx, s, d, grantees, privs); err != nil {
			return err
		}
	}
	return nil
}

// grantees resolves the roles that get or lose privileges. 0 is PUBLIC.
func (x *Executor) grantees(ctx context.Context, s *ast.GrantStmt) ([]catalog.ID, error) {
	ids := make([]catalog.ID, len(s.Grantees))
	for i, n := range s.Grantees {
		if spec := n.GetRoleSpec(); spec.Roletype != ast.RoleSpecType_ROLESPEC_PUBLIC {
			r, err := x.role(ctx, spec)
			if err != nil {
				return nil, err
			}
			ids[i] = r.ID
		}
	}
	return ids, nil
}

// changeACL grants or revokes those of the privileges for which the current role has the grant option.
func (x *Executor) changeACL(ctx context.Context, s *ast.GrantStmt, d catalog.Descriptor, grantees []catalog.ID, want catalog.Privilege) error {
	cat, name := x.Session.Catalog(), d.Head().Name
	// A role that can change nothing gets no lock, with which it could hold up others.
	grantor, privs, err := cat.Grantor(ctx, x.Session.User(), d, want)
	if err != nil {
		return err
	}
	if privs != 0 {
		if d, err = cat.Mutable(ctx, d.Head().ID); err != nil {
			return err
		}
		if d == nil {
			return &catalog.RestartError{Reason: name + " was dropped"}
		}
		// The option may have been revoked before the lock was free.
		if grantor, privs, err = cat.Grantor(ctx, x.Session.User(), d, want); err != nil {
			return err
		}
	}
	switch {
	case privs == 0:
		x.warnUnchanged(s, "no", name)
	case privs != want && len(s.Privileges) > 0:
		x.warnUnchanged(s, "not all", name)
	}
	if s.IsGrant && s.GrantOption && slices.Contains(grantees, 0) {
		return pgerror.New(pgerrcode.InvalidGrantOperation, "grant options can only be granted to roles")
	}
	if privs == 0 {
		return nil
	}
	for _, g := range grantees {
		item := catalog.ACLItem{Grantee: g, Grantor: grantor, Privs: privs, Options: privs}
		if s.IsGrant {
			if !s.GrantOption {
				item.Options = 0
			}
			err = cat.Grant(ctx, d, item)
		} else {
			if s.GrantOption { // REVOKE GRANT OPTION FOR
				item.Privs = 0
			}
			err = cat.Revoke(ctx, d, item, s.Behavior == ast.DropBehavior_DROP_CASCADE)
		}
		if err != nil {
			return err
		}
	}
	return cat.Write(ctx, d)
}

// warnUnchanged says that "no" or "not all" privileges on an object were granted or revoked.
func (x *Executor) warnUnchanged(s *ast.GrantStmt, which, object string) {
	code, verb := pgerrcode.PrivilegeNotRevoked, "could be revoked"
	if s.IsGrant {
		code, verb = pgerrcode.PrivilegeNotGranted, "were granted"
	}
	x.Session.Notice("WARNING", code, which+" privileges "+verb+` for "`+object+`"`)
}

func (x *Executor) grantTargets(ctx context.Context, s *ast.GrantStmt) ([]catalog.Descriptor, error) {
	cat := x.Session.Catalog()
	var out []catalog.Descriptor
	if isRoutine(s.Objtype) {
		return x.grantedRoutines(ctx, s)
	}
	if s.Targtype == ast.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA {
		for _, o := range s.Objects {
			sch, err := x.schemaByName(ctx, o.GetString_().GetSval())
			if err != nil {
				return nil, err
			}
			all, err := cat.All(ctx)
			if err != nil {
				return nil, err
			}
			for _, d := range all {
				want := catalog.KindTable
				if s.Objtype == ast.ObjectType_OBJECT_SEQUENCE {
					want = catalog.KindSequence
				}
				if d.Head().Schema == sch.ID && (d.Kind() == want || d.Kind() == catalog.KindView && want == catalog.KindTable) {
					out = append(out, d)
				}
			}
		}
		return out, nil
	}
	for _, o := range s.Objects {
		switch s.Objtype {
		case ast.ObjectType_OBJECT_TABLE, ast.ObjectType_OBJECT_SEQUENCE:
			rel, err := x.relationOf(ctx, o.GetRangeVar(), false)
			if err != nil {
				return nil, err
			}
			switch {
			case rel.Index != nil:
				return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is an index", rel.Index.Name)
			case rel.Sequence != nil || s.Objtype == ast.ObjectType_OBJECT_TABLE:
				out = append(out, descriptorOf(rel))
			default:
				return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is not a sequence", o.GetRangeVar().Relname)
			}
		case ast.ObjectType_OBJECT_TYPE, ast.ObjectType_OBJECT_DOMAIN:
			t, err := x.findType(ctx, typeParts(o), s.Objtype)
			if err != nil {
				return nil, err
			}
			out = append(out, t)
		case ast.ObjectType_OBJECT_SCHEMA:
			sch, err := x.schemaByName(ctx, o.GetString_().GetSval())
			if err != nil {
				return nil, err
			}
			out = append(out, sch)
		case ast.ObjectType_OBJECT_DATABASE:
			name := o.GetString_().GetSval()
			db, err := cat.ResolveDatabase(ctx, name)
			if err != nil {
				return nil, err
			}
			if db == nil {
				return nil, pgerror.New(pgerrcode.InvalidCatalogName, "database %q does not exist", name)
			}
			out = append(out, db)
		default:
			return nil, pgerror.New(pgerrcode.FeatureNotSupported, "GRANT on %s is not supported yet", strings.ToLower(objectWord(s.Objtype)))
		}
	}
	return out, nil
}
