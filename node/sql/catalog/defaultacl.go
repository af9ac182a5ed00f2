package catalog

import (
	"cmp"
	"context"
	"slices"

	"github.com/atolldb/atoll/node/wire"
)

// DefaultACL is what ALTER DEFAULT PRIVILEGES has set for the objects that a role will create. It may name a database
// or a schema that was dropped: then it has no meaning.
type DefaultACL struct {
	ID       ID
	Database ID
	// Schema is 0 for all schemas: then ACL replaces the built-in default. The ACL for one schema adds to that.
	Schema ID
	Kind   Kind // KindTable also means views
	ACL    []ACLItem
}

func (d *DefaultACL) fields(c *wire.Codec) {
	wire.Int(c, 1, &d.ID)
	wire.Int(c, 2, &d.Database)
	wire.Int(c, 3, &d.Schema)
	wire.Int(c, 4, &d.Kind)
	wire.List(c, 5, &d.ACL, wire.NoLimit, (*ACLItem).fields)
}

// Place is the schema or database with which the entry ends.
func (d *DefaultACL) Place() ID { return cmp.Or(d.Schema, d.Database) }

func (d *DefaultACL) sameObjects(o DefaultACL) bool {
	return d.Database == o.Database && d.Schema == o.Schema && d.Kind == o.Kind
}

// builtInACL is what holds for the objects of an entry if it does not exist.
func (r *Role) builtInACL(of *DefaultACL) []ACLItem {
	if of.Schema != 0 {
		return nil
	}
	return mergeACL([]ACLItem{{Grantor: r.ID, Privs: PublicDefaults(of.Kind)}}, ACLItem{Grantee: r.ID, Grantor: r.ID, Privs: AllPrivileges(of.Kind)})
}

func (r *Role) defaultACL(of *DefaultACL) []ACLItem {
	if i := slices.IndexFunc(r.DefaultACLs, of.sameObjects); i >= 0 {
		return slices.Clone(r.DefaultACLs[i].ACL)
	}
	return r.builtInACL(of)
}

// mergeACL adds items to a list, which it changes. The result is sorted, and has no empty item.
func mergeACL(acl []ACLItem, items ...ACLItem) []ACLItem {
	for _, item := range items {
		if i := slices.IndexFunc(acl, item.sameRoles); i >= 0 {
			acl[i].Privs |= item.Privs
			acl[i].Options |= item.Options
		} else {
			acl = append(acl, item)
		}
	}
	slices.SortFunc(acl, func(a, b ACLItem) int { return cmp.Compare(a.Grantee, b.Grantee) })
	return slices.DeleteFunc(acl, func(a ACLItem) bool { return a.Privs == 0 })
}

// ChangeDefaults grants or revokes the items of change. Its ID is used if the role has no such entry yet.
func (r *Role) ChangeDefaults(change DefaultACL, grant bool) {
	acl := r.defaultACL(&change)
	for _, item := range change.ACL {
		if grant {
			acl = mergeACL(acl, item)
		} else if i := slices.IndexFunc(acl, item.sameRoles); i >= 0 {
			acl[i].Privs &^= item.Privs
			acl[i].Options &^= item.Options
		}
	}
	if i := slices.IndexFunc(r.DefaultACLs, change.sameObjects); i >= 0 {
		change.ID = r.DefaultACLs[i].ID
		r.DefaultACLs = slices.Delete(r.DefaultACLs, i, i+1)
	}
	if change.ACL = mergeACL(acl); !slices.Equal(change.ACL, r.builtInACL(&change)) {
		r.DefaultACLs = append(r.DefaultACLs, change)
	}
}

// LiveDefaults returns the role's default privileges without those of dropped databases and schemas.
func (c *Collection) LiveDefaults(ctx context.Context, r *Role) ([]DefaultACL, error) {
	var live []DefaultACL
	for _, d := range r.DefaultACLs {
		place, err := c.get(ctx, d.Place())
		if err != nil {
			return nil, err
		}
		if place != nil && place.Head().State != DescDropped {
			live = append(live, d)
		}
	}
	return live, nil
}

// grantDefaults gives a new object the default privileges of its owner.
func (c *Collection) grantDefaults(ctx context.Context, d Descriptor) error {
	h := d.Head()
	if h.Database == 0 || len(h.ACL) > 0 {
		return nil
	}
	r, err := c.Role(ctx, h.Owner)
	if err != nil || r == nil || len(r.DefaultACLs) == 0 {
		return err
	}
	everywhere := &DefaultACL{Database: h.Database, Kind: d.Kind()}
	if d.Kind() == KindView {
		everywhere.Kind = KindTable
	}
	acl := r.defaultACL(everywhere)
	if h.Schema != 0 {
		acl = mergeACL(acl, r.defaultACL(&DefaultACL{Database: h.Database, Schema: h.Schema, Kind: everywhere.Kind})...)
	}
	if !slices.Equal(acl, r.builtInACL(everywhere)) {
		setACL(d, acl)
	}
	return nil
}
