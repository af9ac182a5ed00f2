package catalog

import (
	"context"
	"math/bits"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Grant options follow PostgreSQL's acl.c. Each entry of an ACL names its grantor, and stays only as long as the
// grantor has the grant option. The owner has all grant options without an entry.

// GrantOptions returns the privileges on an object for which a role has the grant option, itself or by inheritance.
func (c *Collection) GrantOptions(ctx context.Context, role ID, d Descriptor) (Privilege, error) {
	return c.grantOptions(ctx, role, d, EffectiveACL(d))
}

// grantOptions is GrantOptions as if the object had this ACL.
func (c *Collection) grantOptions(ctx context.Context, role ID, d Descriptor, acl []ACLItem) (Privilege, error) {
	r, err := c.Role(ctx, role)
	if err != nil || r == nil {
		return 0, err
	}
	in, err := c.rolesFor(ctx, role, d)
	if err != nil {
		return 0, err
	}
	if r.Superuser || in[d.Head().Owner] {
		return AllPrivileges(d.Kind()), nil
	}
	var options Privilege
	for _, a := range acl {
		if in[a.Grantee] {
			options |= a.Options
		}
	}
	return options, nil
}

// Grantor returns in whose name a role grants or revokes privileges, and which of them it may. That is the
// owner for a superuser. For others it is the first of the role and its groups with the most grant options.
// Grantor fails with 42501 if the role has no privilege at all on the object.
func (c *Collection) Grantor(ctx context.Context, role *Role, d Descriptor, want Privilege) (grantor ID, may Privilege, err error) {
	owner := d.Head().Owner
	if role.Superuser || role.ID == owner {
		return owner, want, nil
	}
	candidates, err := c.rolesInOrder(ctx, role.ID, d)
	if err != nil {
		return 0, 0, err
	}
	grantor = role.ID
	for _, id := range candidates {
		var options Privilege
		for _, a := range EffectiveACL(d) {
			if a.Grantee == id {
				options |= a.Options & want
			}
		}
		if id == owner {
			options = want
		}
		if bits.OnesCount32(uint32(options)) > bits.OnesCount32(uint32(may)) {
			grantor, may = id, options
		}
	}
	if may != 0 {
		return grantor, may, nil
	}
	ok, err := c.HasPrivilege(ctx, role.ID, d, AllPrivileges(d.Kind()), true)
	if err == nil && !ok {
		err = denied(d)
	}
	return grantor, 0, err
}

// rolesInOrder returns rolesFor in PostgreSQL's order: nearer groups first, then by ID.
func (c *Collection) rolesInOrder(ctx context.Context, role ID, d Descriptor) ([]ID, error) {
	in, err := c.rolesFor(ctx, role, d)
	if err != nil {
		return nil, err
	}
	order := []ID{role}
	for i := 0; i < len(order); i++ {
		r, err := c.Role(ctx, order[i])
		if err != nil {
			return nil, err
		}
		if r == nil || !r.Inherit {
			continue
		}
		from := len(order)
		for _, m := range r.MemberOf {
			if !slices.Contains(order, m.Role) {
				order = append(order, m.Role)
			}
		}
		slices.Sort(order[from:])
	}
	if in[DatabaseOwnerRole] {
		order = append(order, DatabaseOwnerRole)
	}
	return order, nil
}

// Grant adds an item to the ACL of d, a descriptor from Mutable.
func (c *Collection) Grant(ctx context.Context, d Descriptor, item ACLItem) error {
	acl := slices.Clone(EffectiveACL(d))
	if err := c.refuseCircle(ctx, d, acl, item); err != nil {
		return err
	}
	if i := slices.IndexFunc(acl, item.sameRoles); i >= 0 {
		acl[i].Privs |= item.Privs
		acl[i].Options |= item.Options
	} else {
		acl = append(acl, item)
	}
	setACL(d, acl)
	return nil
}

// refuseCircle refuses grant options that the grantor has only through the grantee. The two would keep each
// other's options after the owner has revoked them.
func (c *Collection) refuseCircle(ctx context.Context, d Descriptor, acl []ACLItem, item ACLItem) error {
	if item.Options == 0 || item.Grantor == d.Head().Owner {
		return nil
	}
	without := slices.Clone(acl)
	for _, a := range acl {
		if a.Grantee != item.Grantee || a.Options == 0 {
			continue
		}
		var err error
		if without, err = c.revoke(ctx, d, without, a, true); err != nil {
			return err
		}
	}
	own, err := c.grantOptions(ctx, item.Grantor, d, without)
	if err == nil && item.Options&^own != 0 {
		err = pgerror.New(pgerrcode.InvalidGrantOperation, "grant options cannot be granted back to your own grantor")
	}
	return err
}

// Revoke takes an item's privileges and options out of the ACL of d, a descriptor from Mutable. If the grantee
// has passed on what it may no longer grant, cascade revokes that too. Without cascade, that is an error.
func (c *Collection) Revoke(ctx context.Context, d Descriptor, item ACLItem, cascade bool) error {
	acl, err := c.revoke(ctx, d, slices.Clone(EffectiveACL(d)), item, cascade)
	if err == nil {
		setACL(d, acl)
	}
	return err
}

// revoke changes acl in place.
func (c *Collection) revoke(ctx context.Context, d Descriptor, acl []ACLItem, item ACLItem, cascade bool) ([]ACLItem, error) {
	i := slices.IndexFunc(acl, item.sameRoles)
	if i < 0 {
		return acl, nil
	}
	lost := acl[i].Options & item.Options
	acl[i].Options &^= item.Options
	if acl[i].Privs &^= item.Privs; acl[i].Privs == 0 {
		acl = slices.Delete(acl, i, i+1)
	}
	if lost == 0 {
		return acl, nil
	}
	kept, err := c.grantOptions(ctx, item.Grantee, d, acl) // from another grantor, or through a group
	lost &^= kept
	for err == nil {
		i := slices.IndexFunc(acl, func(a ACLItem) bool { return a.Grantor == item.Grantee && a.Privs&lost != 0 })
		if i < 0 {
			break
		}
		if !cascade {
			return nil, pgerror.New(pgerrcode.DependentObjectsStillExist, "dependent privileges exist").WithHint("Use CASCADE to revoke them too.")
		}
		acl, err = c.revoke(ctx, d, acl, ACLItem{Grantee: acl[i].Grantee, Grantor: item.Grantee, Privs: lost, Options: lost}, true)
	}
	return acl, err
}

func (a ACLItem) sameRoles(b ACLItem) bool { return a.Grantee == b.Grantee && a.Grantor == b.Grantor }

func setACL(d Descriptor, acl []ACLItem) {
	h := d.Head()
	h.ACL = slices.DeleteFunc(acl, func(a ACLItem) bool { return a.Privs == 0 })
	if len(h.ACL) == 0 {
		// An empty list means the defaults; the owner's empty entry says "nobody".
		h.ACL = []ACLItem{{Grantee: h.Owner, Grantor: h.Owner}}
	}
}
