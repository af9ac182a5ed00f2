package ddl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

var defaultPrivilegeKinds = map[ast.ObjectType]catalog.Kind{
	ast.ObjectType_OBJECT_TABLE: catalog.KindTable, ast.ObjectType_OBJECT_SEQUENCE: catalog.KindSequence,
	ast.ObjectType_OBJECT_FUNCTION: catalog.KindFunction, ast.ObjectType_OBJECT_TYPE: catalog.KindType,
	ast.ObjectType_OBJECT_SCHEMA: catalog.KindSchema,
}

// defaultsWord names the objects of default privileges in messages.
func defaultsWord(k catalog.Kind) string {
	if k == catalog.KindTable {
		return "relation"
	}
	return catalog.KindWord(k)
}

func (x *Executor) alterDefaultPrivileges(ctx context.Context, s *ast.AlterDefaultPrivilegesStmt) error {
	grant, kind := s.Action, defaultPrivilegeKinds[s.Action.Objtype]
	grantees, err := x.grantees(ctx, grant)
	if err != nil {
		return err
	}
	item, err := defaultItem(grant, kind, grantees)
	if err != nil {
		return err
	}
	roles, schemas, err := x.defaultsScope(ctx, s.Options, kind)
	if err != nil {
		return err
	}
	cat := x.Session.Catalog()
	for _, role := range roles {
		err := x.changeRole(ctx, role, func(r *catalog.Role) (err error) {
			if r.DefaultACLs, err = cat.LiveDefaults(ctx, r); err != nil {
				return err
			}
			for _, schema := range schemas {
				change := catalog.DefaultACL{Database: x.Session.Path().Database, Schema: schema, Kind: kind}
				if change.ID, err = cat.NewIDs(ctx, 1); err != nil {
					return err
				}
				for _, g := range grantees {
					item.Grantee, item.Grantor = g, role
					change.ACL = append(change.ACL, item)
				}
				r.ChangeDefaults(change, grant.IsGrant)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// defaultItem returns the privileges and options that a statement grants or revokes.
func defaultItem(s *ast.GrantStmt, kind catalog.Kind, grantees []catalog.ID) (item catalog.ACLItem, _ error) {
	privs := catalog.AllPrivileges(kind)
	if len(s.Privileges) > 0 {
		privs = 0
	}
	for _, n := range s.Privileges {
		p := n.GetAccessPriv()
		bit := catalog.ParsePrivilege(p.PrivName)
		switch {
		case len(p.Cols) > 0:
			return item, pgerror.New(pgerrcode.InvalidGrantOperation, "default privileges cannot be set for columns")
		case bit == 0:
			return item, pgerror.New(pgerrcode.SyntaxError, "unrecognized privilege type \"%s\"", p.PrivName)
		case bit&catalog.AllPrivileges(kind) == 0:
			return item, pgerror.New(pgerrcode.InvalidGrantOperation, "invalid privilege type %s for %s", strings.ToUpper(p.PrivName), defaultsWord(kind))
		}
		privs |= bit
	}
	switch {
	case s.IsGrant && s.GrantOption && slices.Contains(grantees, 0):
		return item, pgerror.New(pgerrcode.InvalidGrantOperation, "grant options can only be granted to roles")
	case s.IsGrant && !s.GrantOption:
		return catalog.ACLItem{Privs: privs}, nil
	case !s.IsGrant && s.GrantOption: // REVOKE GRANT OPTION FOR
		return catalog.ACLItem{Options: privs}, nil
	}
	return catalog.ACLItem{Privs: privs, Options: privs}, nil
}

// defaultsScope reads FOR ROLE and IN SCHEMA. Schema 0 means all.
func (x *Executor) defaultsScope(ctx context.Context, options []*ast.Node, kind catalog.Kind) (roles, schemas []catalog.ID, _ error) {
	lists := map[string][]*ast.Node{}
	for _, o := range options {
		e := o.GetDefElem()
		if lists[e.Defname] != nil {
			return nil, nil, x.at(pgerror.New(pgerrcode.SyntaxError, "conflicting or redundant options"), e.Location)
		}
		lists[e.Defname] = e.Arg.GetList().GetItems()
	}
	for _, n := range lists["roles"] {
		r, err := x.role(ctx, n.GetRoleSpec())
		if err == nil {
			err = x.mayActFor(ctx, r)
		}
		if err != nil {
			return nil, nil, err
		}
		roles = append(roles, r.ID)
	}
	for _, name := range list(lists["schemas"]) {
		schema, err := x.schemaByName(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		if kind == catalog.KindSchema {
			return nil, nil, pgerror.New(pgerrcode.InvalidGrantOperation, "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
		}
		schemas = append(schemas, schema.ID)
	}
	if roles == nil {
		roles = []catalog.ID{x.Session.User().ID}
	}
	if schemas == nil {
		schemas = []catalog.ID{0}
	}
	return roles, schemas, nil
}

// defaultsNaming describes the default privileges that keep a role from being dropped. all are all descriptors.
func defaultsNaming(r *catalog.Role, all []catalog.Descriptor) (uses []string) {
	for _, d := range all {
		owner, ok := d.(*catalog.Role)
		if !ok {
			continue
		}
		for _, e := range owner.DefaultACLs {
			how := "owner of"
			if owner.ID != r.ID {
				if how = "privileges for"; !slices.ContainsFunc(e.ACL, func(a catalog.ACLItem) bool { return a.Grantee == r.ID }) {
					continue
				}
			}
			place := slices.IndexFunc(all, func(d catalog.Descriptor) bool { return d.Head().ID == e.Place() })
			if place < 0 {
				continue
			}
			use := fmt.Sprintf("%s default privileges on new %ss belonging to role %s", how, defaultsWord(e.Kind), owner.Name)
			if e.Schema != 0 {
				use += " in schema " + all[place].Head().Name
			}
			uses = append(uses, use)
		}
	}
	return uses
}
