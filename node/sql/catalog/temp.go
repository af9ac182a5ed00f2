package catalog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Temporary objects
//
// A session keeps its temporary objects in a schema of its own, which it makes with the first of them. They are stored
// and replicated like all others. No other session may use the relations there. The session drops the schema when it
// ends. If it can't, any node does that later (AbandonedTemp).

// TempAlias is the name by which a session finds its own temporary schema.
const TempAlias = "pg_temp"

const tempPrefix = TempAlias + "_"

// Temporary is the Persistence of a table in a temporary schema.
const Temporary Persistence = 't'

// IsTempSchema reports whether a schema is the temporary one of some session.
func IsTempSchema(name string) bool { return strings.HasPrefix(name, tempPrefix) }

// Temp is what a session knows about its temporary schema. The zero value has none.
type Temp struct {
	// ID and Name are chosen once. The schema does not exist if the transaction that made it was rolled back.
	ID   ID
	Name string
	// Committed says that the schema must exist. If it does not, the session's names must not find other objects.
	Committed bool
	// DropAtCommit are the tables of ON COMMIT DROP that the open transaction has made.
	DropAtCommit []ID
	holder       uint64
}

// IsTemp reports whether a schema is the session's temporary one.
func (p Path) IsTemp(schema ID) bool { return p.Temp != nil && p.Temp.ID == schema && schema != 0 }

// RealSchema returns the name of the session's temporary schema for TempAlias, and any other name as it is.
func (p Path) RealSchema(name string) string {
	if name == TempAlias && p.Temp != nil && p.Temp.ID != 0 {
		return p.Temp.Name
	}
	return name
}

// RelationSchemas is Schemas for relations and types. Only these are looked for in the temporary schema, which comes
// first unless the path lists it.
func (p Path) RelationSchemas(implicit bool) []string {
	out := p.Schemas(implicit)
	if p.Temp == nil || p.Temp.ID == 0 {
		return out
	}
	if at := slices.Index(out, TempAlias); at >= 0 {
		out[at] = p.Temp.Name
	} else if implicit {
		out = slices.Insert(out, 0, p.Temp.Name)
	}
	return out
}

// checkTemp fails if a schema that was not found is the session's temporary one, and others have dropped it.
func (c *Collection) checkTemp(p Path, missing string) error {
	if p.Temp == nil || !p.Temp.Committed || missing != p.Temp.Name || c.past != nil {
		return nil
	}
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "the temporary objects of this session were dropped").
		WithDetail("Other nodes do that when a node has been cut off for a long time.").
		WithHint("Run DISCARD TEMP, or connect again.")
}

// TempSchema returns the session's temporary schema, which it makes if there is none.
func (c *Collection) TempSchema(ctx context.Context, p Path) (ID, error) {
	t := p.Temp
	if t == nil {
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "temporary objects need a session")
	}
	if t.ID == 0 {
		id, err := c.NewIDs(ctx, 1)
		if err != nil {
			return 0, err
		}
		t.ID, t.Name, t.holder = id, fmt.Sprintf("%s%d", tempPrefix, id), c.m.begin()
	}
	if _, exists, err := c.SearchedSchema(ctx, p, t.Name); exists || err != nil {
		return t.ID, err
	}
	// The session may change its role, so all roles have rights. The names keep other sessions out.
	all := PrivUsage | PrivCreate
	s := &Schema{Session: &SchemaLock{Node: c.m.cfg.Node, Holder: t.holder}, Header: Header{ID: t.ID, Name: t.Name, Database: p.Database,
		Owner: SuperuserID, ACL: []ACLItem{{Grantee: SuperuserID, Grantor: SuperuserID, Privs: all}, {Grantor: SuperuserID, Privs: all}}}}
	_, err := c.Create(ctx, s)
	return t.ID, err
}

// EndTemp says that a session no longer uses its temporary schema.
func (m *Manager) EndTemp(t *Temp) {
	m.end(t.holder)
	*t = Temp{}
}

// AbandonedTemp returns the temporary schemas of this node's sessions that have ended, and those of nodes that have no
// schema lease now. Such a node may still come back with its sessions.
func (m *Manager) AbandonedTemp(ctx context.Context) (out []ID, err error) {
	err = m.cfg.DB.Run(ctx, "temporary schemas", func(ctx context.Context, t Txn) error {
		out, t = nil, t.Unchecked()
		schemas, err := tempSchemas(ctx, t)
		if err != nil || len(schemas) == 0 {
			return err
		}
		leases, err := t.Scan(ctx, leaseSpan(), 0)
		if err != nil {
			return err
		}
		alive := map[keys.NodeID]bool{}
		for _, row := range leases {
			r, err := decodeLease(row.Value)
			if err != nil {
				return err
			}
			alive[r.Node] = alive[r.Node] || t.ReadTimestamp().Less(r.Expiry)
		}
		for _, s := range schemas {
			if own := s.Session.Node == m.cfg.Node; own && !m.works(s.Session.Holder) || !own && !alive[s.Session.Node] {
				out = append(out, s.ID)
			}
		}
		return nil
	})
	return out, err
}

// tempSchemas reads the temporary schemas of all databases.
func tempSchemas(ctx context.Context, t Txn) (out []*Schema, err error) {
	all := append(keys.TablePrefix(namespaceTable), byte(ClassSchema))
	rows, err := t.Scan(ctx, keys.Span{Key: all, EndKey: all.PrefixEnd()}, 0)
	if err != nil {
		return nil, err
	}
	var ks []keys.Key
	nameAt := len(Name{}.key())
	for _, row := range rows {
		e, err := decodeEntry(row.Value)
		if err != nil {
			return nil, err
		}
		if IsTempSchema(string(row.Key[nameAt:])) {
			ks = append(ks, descriptorKey(e.ID))
		}
	}
	if len(ks) == 0 {
		return nil, nil
	}
	found, err := t.GetMany(ctx, ks)
	if err != nil {
		return nil, err
	}
	for _, r := range found {
		if !r.Exists {
			continue
		}
		d, err := Decode(r.Value)
		if err != nil {
			return nil, err
		}
		if s, ok := d.(*Schema); ok && s.Session != nil {
			out = append(out, s)
		}
	}
	return out, nil
}
