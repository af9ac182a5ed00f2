package ddl

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// mayActFor checks that the current role is a member of r, which is to own something.
func (x *Executor) mayActFor(ctx context.Context, r *catalog.Role) error {
	u := x.Session.User()
	if u.Superuser {
		return nil
	}
	in, err := x.Session.Catalog().MemberOf(ctx, u.ID)
	if err == nil && !in[r.ID] {
		err = pgerror.New(pgerrcode.InsufficientPrivilege, "must be member of role %q", r.Name)
	}
	return err
}

// mayOwn checks that r could have made the object, so that giving it away gets round no right. A schema is
// the exception, as in PostgreSQL: there the current role must have the right.
func (x *Executor) mayOwn(ctx context.Context, r *catalog.Role, d catalog.Descriptor) error {
	u := x.Session.User()
	if u.Superuser {
		return nil
	}
	switch d.Kind() {
	case catalog.KindDatabase:
		if !u.CreateDB {
			return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to change owner of database")
		}
		return nil
	case catalog.KindSchema:
		return x.mayCreate(ctx, u, d)
	}
	return x.mayCreate(ctx, r, d)
}

// mayCreate checks that r has CREATE on the database of a schema, or on the schema of a relation.
func (x *Executor) mayCreate(ctx context.Context, r *catalog.Role, d catalog.Descriptor) error {
	cat := x.Session.Catalog()
	if d.Kind() == catalog.KindSchema {
		db, err := cat.Database(ctx, d.Head().Database)
		if err != nil || db == nil {
			return err
		}
		return cat.CheckPrivilege(ctx, r.ID, db, catalog.PrivCreate)
	}
	s, err := cat.Schema(ctx, d.Head().Schema)
	if err != nil || s == nil {
		return err
	}
	return cat.CheckPrivilege(ctx, r.ID, s, catalog.PrivCreate)
}

// descriptorOf returns the descriptor that holds a relation's owner and schema. For an index that is its table.
func descriptorOf(rel *catalog.Relation) catalog.Descriptor {
	switch {
	case rel.Sequence != nil:
		return rel.Sequence
	case rel.View != nil:
		return rel.View
	}
	return rel.Table
}

// ownsRelation checks that the current role owns a relation. REQUIRES: it is not a system catalog.
func (x *Executor) ownsRelation(ctx context.Context, rel *catalog.Relation) error {
	return x.Session.Catalog().CheckOwner(ctx, x.Session.User().ID, descriptorOf(rel))
}

// mayRename checks that the current role owns a relation and could create it under the new name.
func (x *Executor) mayRename(ctx context.Context, rel *catalog.Relation, kind ast.ObjectType) error {
	if err := x.ownsRelation(ctx, rel); err != nil {
		return err
	}
	if err := x.mayCreate(ctx, x.Session.User(), descriptorOf(rel)); err != nil {
		return err
	}
	return checkRelationKind(rel, kind)
}

// checkRelationKind refuses ALTER SEQUENCE and ALTER VIEW on other relations. ALTER TABLE accepts any.
func checkRelationKind(rel *catalog.Relation, kind ast.ObjectType) error {
	name := descriptorOf(rel).Head().Name
	if rel.Index != nil {
		name = rel.Index.Name
	}
	switch {
	case kind == ast.ObjectType_OBJECT_SEQUENCE && rel.Sequence == nil:
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a sequence", name)
	case kind == ast.ObjectType_OBJECT_VIEW && rel.View == nil:
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a view", name)
	case kind == ast.ObjectType_OBJECT_MATVIEW && !isMaterialized(rel):
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a materialized view", name)
	}
	return nil
}

// giveTo returns the change of an object that makes r its owner.
func (x *Executor) giveTo(ctx context.Context, r *catalog.Role) func(catalog.Descriptor) error {
	return func(d catalog.Descriptor) error {
		if d.Head().Owner == r.ID {
			return nil
		}
		if err := x.mayActFor(ctx, r); err != nil {
			return err
		}
		if err := x.mayOwn(ctx, r, d); err != nil {
			return err
		}
		setOwner(d.Head(), r.ID)
		return nil
	}
}

// setOwner puts a new owner into the old one's place, also in the ACL: the old owner keeps no rights, and
// what he granted is the new owner's to revoke.
func setOwner(h *catalog.Header, owner catalog.ID) {
	var acl []catalog.ACLItem
	for _, a := range h.ACL {
		if a.Grantee == h.Owner {
			a.Grantee = owner
		}
		if a.Grantor == h.Owner {
			a.Grantor = owner
		}
		i := slices.IndexFunc(acl, func(b catalog.ACLItem) bool { return b.Grantee == a.Grantee && b.Grantor == a.Grantor })
		if i < 0 {
			acl = append(acl, a)
			continue
		}
		acl[i].Privs |= a.Privs // the new owner had rights of his own
		acl[i].Options |= a.Options
	}
	h.Owner, h.ACL = owner, acl
}

// ownedSequences returns the sequences that belong to a column, or to all columns if column is 0.
func (x *Executor) ownedSequences(ctx context.Context, t *catalog.Table, column catalog.ColumnID) (out []*catalog.Sequence, err error) {
	for i := range t.Columns {
		c := &t.Columns[i]
		if column != 0 && c.ID != column {
			continue
		}
		for _, id := range c.Sequences() {
			s, err := x.Session.Catalog().Sequence(ctx, id)
			if err != nil {
				return nil, err
			}
			if s != nil && s.OwnerTable == t.ID && s.OwnerColumn == c.ID {
				out = append(out, s)
			}
		}
	}
	return out, nil
}

// giveSequences gives a table's sequences to the table's owner. A role that may give the table away may give
// them, too.
func (x *Executor) giveSequences(ctx context.Context, t *catalog.Table) error {
	cat := x.Session.Catalog()
	seqs, err := x.ownedSequences(ctx, t, 0)
	if err != nil {
		return err
	}
	for _, s := range seqs {
		if s.Owner == t.Owner {
			continue
		}
		m, err := cat.Mutable(ctx, s.ID)
		if err != nil {
			return err
		}
		if m == nil {
			return &catalog.RestartError{Reason: "sequence " + s.Name + " was dropped"}
		}
		setOwner(m.Head(), t.Owner)
		if err := cat.Write(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// giveSequence changes the owner of a sequence that belongs to no table.
func (x *Executor) giveSequence(ctx context.Context, s *catalog.Sequence, r *catalog.Role) error {
	return x.change(ctx, s, func(d catalog.Descriptor) error {
		s, ok := d.(*catalog.Sequence)
		if ok && s.OwnerTable != 0 && s.Owner != r.ID {
			t, err := x.Session.Catalog().Table(ctx, s.OwnerTable)
			if err != nil {
				return err
			}
			if t != nil && t.Owner != r.ID { // a table that changed hands in an earlier version left it behind
				return pgerror.New(pgerrcode.FeatureNotSupported, "cannot change owner of sequence %q", s.Name).
					WithDetail("Sequence %q is linked to table %q.", s.Name, t.Name)
			}
		}
		return x.giveTo(ctx, r)(d)
	})
}
