package catalog

import (
	"context"
	"strings"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/jackc/pgerrcode"
)

// privilegeLetters are aclitem's letters, by bit.
const privilegeLetters = "arwdDxtXUCTc"

var privilegeNames = []string{"INSERT", "SELECT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER", "EXECUTE", "USAGE", "CREATE", "TEMPORARY", "CONNECT"}

// ParsePrivilege returns the privilege of that name (any case), or 0.
func ParsePrivilege(name string) Privilege {
	name = strings.ToUpper(name)
	if name == "TEMP" {
		name = "TEMPORARY"
	}
	for i, n := range privilegeNames {
		if n == name {
			return 1 << i
		}
	}
	return 0
}

// Names lists the set's privileges in PostgreSQL's order.
func (p Privilege) Names() []string {
	var out []string
	for i, n := range privilegeNames {
		if p&(1<<i) != 0 {
			out = append(out, n)
		}
	}
	return out
}

// AllPrivileges returns what ALL means for a kind of object.
func AllPrivileges(k Kind) Privilege {
	switch k {
	case KindDatabase:
		return PrivCreate | PrivTemporary | PrivConnect
	case KindFunction:
		return PrivExecute
	case KindSchema:
		return PrivUsage | PrivCreate
	case KindType:
		return PrivUsage
	case KindSequence:
		return PrivUsage | PrivSelect | PrivUpdate
	case KindTable, KindView:
		return PrivInsert | PrivSelect | PrivUpdate | PrivDelete | PrivTruncate | PrivReferences | PrivTrigger
	}
	return 0
}

// PublicDefaults returns what PUBLIC may do with an object without an ACL.
func PublicDefaults(k Kind) Privilege {
	if k == KindType {
		return PrivUsage
	}
	if k == KindFunction {
		return PrivExecute
	}
	if k == KindDatabase {
		return PrivTemporary | PrivConnect
	}
	return 0
}

// EffectiveACL returns an object's ACL, with the defaults where none is stored.
func EffectiveACL(d Descriptor) []ACLItem {
	h := d.Head()
	if len(h.ACL) > 0 {
		return h.ACL
	}
	out := []ACLItem{{Grantee: h.Owner, Grantor: h.Owner, Privs: AllPrivileges(d.Kind())}}
	if p := PublicDefaults(d.Kind()); p != 0 {
		out = append([]ACLItem{{Grantor: h.Owner, Privs: p}}, out...)
	}
	return out
}

// FormatACLItem prints an aclitem: grantee=letters/grantor, with role names from name.
func FormatACLItem(a ACLItem, name func(ID) string) string {
	var b strings.Builder
	if a.Grantee != 0 {
		b.WriteString(types.ACLName(name(a.Grantee)))
	}
	b.WriteByte('=')
	for i := range len(privilegeLetters) {
		if a.Privs&(1<<i) != 0 {
			b.WriteByte(privilegeLetters[i])
			if a.Options&(1<<i) != 0 {
				b.WriteByte('*')
			}
		}
	}
	b.WriteByte('/')
	b.WriteString(types.ACLName(name(a.Grantor)))
	return b.String()
}

// MemberOf returns the role and all roles that it is a member of, directly or not: SET ROLE may
// name them.
func (c *Collection) MemberOf(ctx context.Context, role ID) (map[ID]bool, error) {
	return c.memberships(ctx, role, false)
}

// InheritedBy returns the role and all roles whose rights it has without SET ROLE: a role that is
// NOINHERIT passes on none of its groups' rights, also to itself.
func (c *Collection) InheritedBy(ctx context.Context, role ID) (map[ID]bool, error) {
	return c.memberships(ctx, role, true)
}

func (c *Collection) memberships(ctx context.Context, role ID, inherited bool) (map[ID]bool, error) {
	seen := map[ID]bool{}
	todo := []ID{role}
	for len(todo) > 0 {
		id := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if seen[id] {
			continue
		}
		seen[id] = true
		r, err := c.Role(ctx, id)
		if err != nil {
			return nil, err
		}
		if r == nil || inherited && !r.Inherit {
			continue
		}
		for _, m := range r.MemberOf {
			todo = append(todo, m.Role)
		}
	}
	return seen, nil
}

// rolesFor returns InheritedBy, with pg_database_owner if the role owns d's database.
func (c *Collection) rolesFor(ctx context.Context, role ID, d Descriptor) (map[ID]bool, error) {
	in, err := c.InheritedBy(ctx, role)
	if err != nil {
		return nil, err
	}
	if id := d.Head().Database; id != 0 {
		db, err := c.Database(ctx, id)
		if err != nil {
			return nil, err
		}
		if db != nil && in[db.Owner] {
			in[DatabaseOwnerRole] = true
		}
	}
	return in, nil
}

// HasPrivilege reports whether a role has all (or, with any, at least one) of the
// privileges on an object. Owners and superusers have all of them. Role 0 is PUBLIC.
func (c *Collection) HasPrivilege(ctx context.Context, role ID, d Descriptor, want Privilege, anyOf bool) (bool, error) {
	if role == SuperuserID || role == d.Head().Owner {
		return true, nil
	}
	var in map[ID]bool
	if role != 0 {
		r, err := c.Role(ctx, role)
		if err != nil || r == nil {
			return false, err
		}
		if r.Superuser {
			return true, nil
		}
		if in, err = c.rolesFor(ctx, role, d); err != nil {
			return false, err
		}
	}
	if in[d.Head().Owner] {
		return true, nil
	}
	var have Privilege
	for _, a := range EffectiveACL(d) {
		if a.Grantee == 0 || in[a.Grantee] {
			have |= a.Privs
		}
	}
	if in[6181] { // pg_read_all_data
		have |= readAll(d.Kind())
	}
	if in[6182] { // pg_write_all_data
		have |= writeAll(d.Kind())
	}
	if anyOf {
		return have&want != 0, nil
	}
	return have&want == want, nil
}

func readAll(k Kind) Privilege {
	if k == KindSchema {
		return PrivUsage
	}
	return PrivSelect
}

func writeAll(k Kind) Privilege {
	switch k {
	case KindSchema:
		return PrivUsage
	case KindTable, KindView:
		return PrivInsert | PrivUpdate | PrivDelete
	}
	return 0
}

// HasCurrent is HasPrivilege by the object's newest version. What was dropped can still be read as of
// before, by the roles that last had the right.
func (c *Collection) HasCurrent(ctx context.Context, role, object ID, want Privilege) (bool, error) {
	d, err := c.get(ctx, object)
	if err != nil || d == nil {
		return false, err
	}
	return c.HasPrivilege(ctx, role, d, want, false)
}

// CheckCurrent is CheckPrivilege by the object's newest version; d may be an older one.
func (c *Collection) CheckCurrent(ctx context.Context, role ID, d Descriptor, want Privilege) error {
	ok, err := c.HasCurrent(ctx, role, d.Head().ID, want)
	if err == nil && !ok {
		err = denied(d)
	}
	return err
}

// CheckPrivilege fails with 42501 if the role lacks a privilege.
func (c *Collection) CheckPrivilege(ctx context.Context, role ID, d Descriptor, want Privilege) error {
	ok, err := c.HasPrivilege(ctx, role, d, want, false)
	if err == nil && !ok {
		err = denied(d)
	}
	return err
}

func denied(d Descriptor) error {
	return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied for %s %s", Word(d), d.Head().Name)
}

// Owns reports whether the role owns the object, inherits from its owner, or is a superuser.
func (c *Collection) Owns(ctx context.Context, role ID, d Descriptor) (bool, error) {
	if role == SuperuserID || role == d.Head().Owner {
		return true, nil
	}
	r, err := c.Role(ctx, role)
	if err != nil {
		return false, err
	}
	if r != nil && r.Superuser {
		return true, nil
	}
	in, err := c.rolesFor(ctx, role, d)
	return in[d.Head().Owner], err
}

// CheckOwner fails with 42501 unless the role Owns the object.
func (c *Collection) CheckOwner(ctx context.Context, role ID, d Descriptor) error {
	if ok, err := c.Owns(ctx, role, d); ok || err != nil {
		return err
	}
	return pgerror.New(pgerrcode.InsufficientPrivilege, "must be owner of %s %s", Word(d), d.Head().Name)
}

func kindWord(k Kind) string {
	switch k {
	case KindDatabase:
		return "database"
	case KindFunction:
		return "function"
	case KindSchema:
		return "schema"
	case KindSequence:
		return "sequence"
	case KindView:
		return "view"
	case KindRole:
		return "role"
	case KindExtension:
		return "extension"
	case KindType:
		return "type"
	case KindIndex:
		return "index"
	}
	return "table"
}

// KindWord names a kind as PostgreSQL's messages do.
func KindWord(k Kind) string { return kindWord(k) }
