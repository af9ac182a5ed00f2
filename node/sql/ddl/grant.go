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
	targets, err := x.grantTargets(ctx, s)
	if err != nil {
		return err
	}
	var grantees []catalog.ID
	for _, n := range s.Grantees {
		spec := n.GetRoleSpec()
		if spec.Roletype == ast.RoleSpecType_ROLESPEC_PUBLIC {
			grantees = append(grantees, 0)
			continue
		}
		r, err := x.role(ctx, spec)
		if err != nil {
			return err
		}
		grantees = append(grantees, r.ID)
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
		if err := x.Session.Catalog().CheckOwner(ctx, x.Session.User().ID, d); err != nil {
			return err
		}
		m, err := x.Session.Catalog().Mutable(ctx, d.Head().ID)
		if err != nil {
			return err
		}
		if m == nil {
			return &catalog.RestartError{Reason: d.Head().Name + " was dropped"}
		}
		changeACL(m, grantees, privs, s.IsGrant, s.GrantOption)
		if err := x.Session.Catalog().Write(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// changeACL grants or revokes privileges; the owner is the grantor.
func changeACL(d catalog.Descriptor, grantees []catalog.ID, privs catalog.Privilege, grant, option bool) {
	h := d.Head()
	acl := slices.Clone(catalog.EffectiveACL(d))
	for _, g := range grantees {
		i := slices.IndexFunc(acl, func(a catalog.ACLItem) bool { return a.Grantee == g && a.Grantor == h.Owner })
		if i < 0 {
			if !grant {
				continue
			}
			acl = append(acl, catalog.ACLItem{Grantee: g, Grantor: h.Owner})
			i = len(acl) - 1
		}
		a := &acl[i]
		switch {
		case grant:
			a.Privs |= privs
			if option {
				a.Options |= privs
			}
		case option: // REVOKE GRANT OPTION FOR
			a.Options &^= privs
		default:
			a.Privs &^= privs
			a.Options &^= privs
		}
	}
	acl = slices.DeleteFunc(acl, func(a catalog.ACLItem) bool { return a.Privs == 0 })
	if len(acl) == 0 {
		// An empty list means the defaults; the owner's empty entry says "nobody".
		acl = []catalog.ACLItem{{Grantee: h.Owner, Grantor: h.Owner}}
	}
	h.ACL = acl
}

func (x *Executor) grantTargets(ctx context.Context, s *ast.GrantStmt) ([]catalog.Descriptor, error) {
	cat := x.Session.Catalog()
	var out []catalog.Descriptor
	if s.Targtype == ast.GrantTargetType_ACL_TARGET_DEFAULTS {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "ALTER DEFAULT PRIVILEGES is not supported yet")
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
				if d.Head().Schema == sch.ID && d.Kind() == want {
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
			case rel.Table != nil && s.Objtype == ast.ObjectType_OBJECT_TABLE:
				out = append(out, rel.Table)
			case rel.Sequence != nil:
				out = append(out, rel.Sequence)
			default:
				return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is not a sequence", o.GetRangeVar().Relname)
			}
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
