package catalog

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Dependencies between objects
//
// A table needs its schema, its owner and the sequences of its defaults. As in PostgreSQL, a transaction that
// makes an object depend on another one keeps a shared lock on that one until it commits, and finds
// out whether it is still there. A transaction that drops an object locks it first (Mutable), and looks for what
// depends on it afterwards, in the present (Txn.Latest).

// relationByID is how stored expressions refer to a relation: a new name changes nothing.
var relationByID = regexp.MustCompile(`'(\d+)'::regclass`)

// RelationText refers to a relation in a stored expression.
func RelationText(id ID) string { return fmt.Sprintf("'%d'::regclass", id) }

// UsedRelations returns the relations that a stored expression refers to.
func UsedRelations(expr string) (ids []ID) {
	NameRelations(expr, func(id ID) (string, bool) {
		ids = append(ids, id)
		return "", false
	})
	return ids
}

// NameRelations replaces the relations in a stored expression by what name returns. false leaves them.
func NameRelations(expr string, name func(ID) (string, bool)) string {
	return relationByID.ReplaceAllStringFunc(expr, func(m string) string {
		id, err := strconv.ParseUint(relationByID.FindStringSubmatch(m)[1], 10, 32)
		if err != nil {
			return m
		}
		if text, ok := name(ID(id)); ok {
			return text
		}
		return m
	})
}

// needs returns the objects that a descriptor refers to.
func needs(d Descriptor) map[ID]bool {
	h := d.Head()
	out := map[ID]bool{h.Database: true, h.Schema: true}
	role := func(id ID) {
		if id >= FirstUserID { // the others can't be dropped
			out[id] = true
		}
	}
	role(h.Owner)
	for _, a := range h.ACL {
		role(a.Grantee)
		role(a.Grantor)
	}
	switch d := d.(type) {
	case *Table:
		for i := range d.Columns {
			for _, id := range append(d.Columns[i].Sequences(), UsedRelations(d.Columns[i].Default)...) {
				out[id] = true
			}
		}
	case *Role:
		for _, m := range d.MemberOf {
			role(m.Role)
		}
	}
	delete(out, 0)
	delete(out, h.ID)
	return out
}

// depend keeps what a descriptor refers to from being dropped before the transaction commits, except
// for what it referred to before.
func (c *Collection) depend(ctx context.Context, d Descriptor, before map[ID]bool) error {
	var ks []keys.Key
	for id := range needs(d) {
		if !before[id] && !c.created[id] && c.base[id] == 0 {
			ks = append(ks, descriptorKey(id))
		}
	}
	if len(ks) == 0 {
		return nil
	}
	return c.waiting(ctx, func(ctx context.Context) error {
		found, err := c.t.Share(ctx, ks)
		if err != nil {
			return err
		}
		for _, r := range found {
			if !r.Exists {
				return pgerror.New(pgerrcode.UndefinedObject, "an object that %s %q depends on was dropped", kindWord(d.Kind()), d.Head().Name)
			}
			on, err := Decode(r.Value)
			if err != nil {
				return err
			}
			if on.Head().State != DescDropped {
				if c.shared == nil {
					c.shared = map[ID]definition{}
				}
				c.shared[on.Head().ID] = definitionOf(on)
				continue
			}
			if on.Kind() == KindSchema {
				return NoSchema(on.Head().Name)
			}
			return pgerror.New(pgerrcode.UndefinedObject, "%s %q does not exist", kindWord(on.Kind()), on.Head().Name)
		}
		return nil
	})
}
