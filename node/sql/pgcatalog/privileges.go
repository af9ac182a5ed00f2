package pgcatalog

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// roleWays are the ways to have a role that pg_has_role knows.
var roleWays = []string{"USAGE", "MEMBER", "USAGE WITH GRANT OPTION", "USAGE WITH ADMIN OPTION", "MEMBER WITH GRANT OPTION", "MEMBER WITH ADMIN OPTION"}

// HasPrivilege implements builtins.Catalog.
func (f *Functions) HasPrivilege(role, class, object types.OID, column int, privilege string) (has, exists bool, err error) {
	s, err := f.snapshot()
	if err != nil {
		return false, false, err
	}
	var names []string
	for _, p := range strings.Split(privilege, ",") {
		name := strings.ToUpper(strings.TrimSpace(p))
		if class == types.OIDRegRole && !slices.Contains(roleWays, name) {
			return false, false, pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized privilege type: %q", strings.TrimSpace(p))
		}
		names = append(names, name)
	}
	if class == types.OIDRegRole {
		return f.hasRole(role, catalog.ID(object), names, s)
	}
	var want, options catalog.Privilege
	for _, p := range names {
		name, option := strings.CutSuffix(p, " WITH GRANT OPTION")
		switch bit := catalog.ParsePrivilege(name); {
		case name == "RULE": // PostgreSQL still knows the word, and nobody has the privilege
		case bit == 0:
			return false, false, pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized privilege type: %q", p)
		case option:
			options |= bit
		default:
			want |= bit
		}
	}
	if exists, err := s.isOfClass(class, catalog.ID(object), column); !exists || want|options == 0 {
		return false, exists, err
	}
	r, _ := s.byID[catalog.ID(role)].(*catalog.Role)
	superuser := r != nil && r.Superuser
	if _, v := byID()[catalog.ID(object)]; v || catalog.VirtualSchemaName(catalog.ID(object)) != "" || catalog.ID(object) == catalog.ToastSchemaID {
		return superuser || want&(catalog.PrivSelect|catalog.PrivUsage) != 0, true, nil
	}
	if _, ok := s.definer(object).(*catalog.Type); ok && class == types.OIDRegType {
		object = object.Element()
	} else if class != types.OIDRegClass && class != types.OIDRegNamespace && class != types.OIDOID && f.userFunction(class, object) == nil {
		exists, _ := f.Visible(class, object)
		return exists && (superuser || want != 0), exists, nil // PostgreSQL's own types and functions: usable by PUBLIC
	}
	d := s.byID[catalog.ID(object)]
	if d == nil {
		return false, false, nil
	}
	ok, err := f.Query.Catalog.HasPrivilege(f.Ctx, catalog.ID(role), d, want, true)
	if ok || err != nil || options == 0 || r == nil {
		return ok, true, err
	}
	have, err := f.Query.Catalog.GrantOptions(f.Ctx, r.ID, d)
	return have&options != 0, true, err
}

// isOfClass is false if an OID names something else than HasPrivilege is asked about, or lacks the column.
func (s *snapshot) isOfClass(class types.OID, id catalog.ID, column int) (bool, error) {
	d, virtual := s.byID[id], byID()[id]
	notSequence := func(name string) error { return pgerror.New(pgerrcode.WrongObjectType, "%q is not a sequence", name) }
	switch {
	case virtual != nil && column == builtins.AsSequence:
		return false, notSequence(virtual.name)
	case virtual != nil:
		return class == types.OIDRegClass && column <= len(virtual.pos), nil
	case d == nil:
		return true, nil // it may be one of PostgreSQL's own
	case class == types.OIDRegNamespace:
		return d.Kind() == catalog.KindSchema, nil
	case class == types.OIDOID:
		return d.Kind() == catalog.KindDatabase, nil
	case class != types.OIDRegClass || d.Kind() == catalog.KindSequence:
		return true, nil
	case d.Kind() != catalog.KindTable && d.Kind() != catalog.KindView:
		return false, nil
	case column == builtins.AsSequence:
		return false, notSequence(d.Head().Name)
	}
	return column <= 0 || slices.ContainsFunc(catalog.ColumnsOf(d), func(c *catalog.Column) bool { return int(c.ID) == column }), nil
}

// pgDefaultACL lists what ALTER DEFAULT PRIVILEGES has set in the current database.
func pgDefaultACL(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	letters := map[catalog.Kind]string{catalog.KindTable: "r", catalog.KindSequence: "S", catalog.KindFunction: "f", catalog.KindType: "T", catalog.KindSchema: "n"}
	for _, r := range snap.roles {
		for _, d := range r.DefaultACLs {
			if d.Database != snap.db || snap.byID[d.Place()] == nil {
				continue
			}
			err := s.row("oid", d.ID, "defaclrole", r.ID, "defaclnamespace", d.Schema, "defaclobjtype", letters[d.Kind],
				"defaclacl", append([]string{}, snap.acl(d.ACL)...))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// hasRole answers pg_has_role: any of the ways to have a role may hold.
func (f *Functions) hasRole(role types.OID, object catalog.ID, ways []string, s *snapshot) (bool, bool, error) {
	if _, ok := s.byID[object].(*catalog.Role); !ok {
		return false, false, nil
	}
	if r, ok := s.byID[catalog.ID(role)].(*catalog.Role); ok && r.Superuser {
		return true, true, nil
	}
	member, err := f.Query.Catalog.MemberOf(f.Ctx, catalog.ID(role))
	if err != nil {
		return false, true, err
	}
	inherited, err := f.Query.Catalog.InheritedBy(f.Ctx, catalog.ID(role))
	if err != nil {
		return false, true, err
	}
	for _, way := range ways {
		switch way {
		case "MEMBER":
			if member[object] {
				return true, true, nil
			}
		case "USAGE":
			if inherited[object] {
				return true, true, nil
			}
		default: // WITH ADMIN OPTION
			for id := range member {
				if r, ok := s.byID[id].(*catalog.Role); ok && slices.ContainsFunc(r.MemberOf, func(m catalog.Membership) bool { return m.Admin && m.Role == object }) {
					return true, true, nil
				}
			}
		}
	}
	return false, true, nil
}

func infoTablePrivileges(s *scan) error { return s.tableGrants(true) }
func infoRoleTableGrants(s *scan) error { return s.tableGrants(false) }

// tableGrants emits what the user's roles have granted or were granted, and with public also all grants to PUBLIC.
func (s *scan) tableGrants(public bool) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	enabled, err := s.q.Catalog.InheritedBy(s.ctx, s.q.User)
	if err != nil {
		return err
	}
	superuser, err := s.superuser()
	if err != nil {
		return err
	}
	db := snap.databaseName()
	var relations []catalog.Descriptor
	for _, t := range snap.tables {
		if t.Materialized == nil {
			relations = append(relations, t)
		}
	}
	for _, v := range snap.views {
		relations = append(relations, v)
	}
	for _, t := range relations {
		for _, a := range catalog.EffectiveACL(t) {
			if !superuser && !enabled[a.Grantor] && !enabled[a.Grantee] && !(public && a.Grantee == 0) {
				continue
			}
			grantee, owns := "PUBLIC", false
			if a.Grantee != 0 {
				grantee = snap.roleName(a.Grantee)
				if owns, err = s.q.Catalog.Owns(s.ctx, a.Grantee, t); err != nil {
					return err
				}
			}
			for _, p := range a.Privs.Names() {
				grantable := owns || a.Options&catalog.ParsePrivilege(p) != 0
				if err := s.row("grantor", snap.roleName(a.Grantor), "grantee", grantee, "table_catalog", db, "table_schema", snap.schemaName(t.Head().Schema),
					"table_name", t.Head().Name, "privilege_type", p, "is_grantable", grantable, "with_hierarchy", p == "SELECT"); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
