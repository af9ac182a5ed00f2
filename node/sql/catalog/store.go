package catalog

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// Class separates name spaces: names are unique within class, database and schema.
type Class byte

// The values of Class.
const (
	ClassDatabase Class = 'd'
	ClassRole     Class = 'u'
	ClassSchema   Class = 'n'
	ClassType     Class = 't'
	ClassRelation Class = 'r' // tables, indexes, sequences, views
)

// Name is a fully qualified name.
type Name struct {
	Class    Class
	Database ID // 0 for databases and roles
	Schema   ID // 0 for databases, roles and schemas
	Name     string
}

// Entry is what a name stands for.
type Entry struct {
	Kind  Kind
	ID    ID
	Table ID // the table of an index
}

func (n Name) key() keys.Key {
	k := append(keys.TablePrefix(namespaceTable), byte(n.Class))
	k = binary.BigEndian.AppendUint32(k, uint32(n.Database))
	k = binary.BigEndian.AppendUint32(k, uint32(n.Schema))
	return append(k, n.Name...)
}

func (e *Entry) fields(c *wire.Codec) {
	wire.Int(c, 1, &e.Kind)
	wire.Int(c, 2, &e.ID)
	wire.Int(c, 3, &e.Table)
}

func (e Entry) encode() []byte { return recordFormat.Encode(e.fields) }

func decodeEntry(b []byte) (e Entry, err error) {
	err = decodeRecord(b, "namespace entry", e.fields)
	return e, err
}

func descriptorKey(id ID) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(descriptorTable), uint32(id))
}

// Stored is a descriptor as it was read.
type Stored struct {
	Desc Descriptor
	// Since is the commit timestamp of this version; zero for the transaction's own write.
	Since hlc.Timestamp
}

// readDescriptor reads a descriptor through a transaction; Desc is nil if it is not there.
func readDescriptor(ctx context.Context, t Txn, id ID) (Stored, error) {
	r, err := t.Get(ctx, descriptorKey(id), false)
	if err != nil || !r.Exists {
		return Stored{}, err
	}
	d, err := Decode(r.Value)
	if err != nil {
		return Stored{}, fmt.Errorf("catalog: descriptor %d: %w", id, err)
	}
	return Stored{Desc: d, Since: r.Version}, nil
}

// nameOf returns the name under which a descriptor is found.
func nameOf(d Descriptor) Name {
	h := d.Head()
	n := Name{Database: h.Database, Schema: h.Schema, Name: h.Name}
	switch d.Kind() {
	case KindDatabase:
		n.Class = ClassDatabase
	case KindFunction:
		return FunctionName(h.Database, h.Schema, h.Name, d.(*Function).InputTypes())
	case KindRole:
		n.Class = ClassRole
	case KindType:
		n.Class = ClassType
	case KindExtension:
		n.Class, n.Schema = ClassExtension, 0
	case KindSchema:
		n.Class = ClassSchema
	default:
		n.Class = ClassRelation
	}
	return n
}

// Statistics is what ANALYZE found out about a table.
type Statistics struct {
	Rows  int64
	Bytes int64
	At    hlc.Timestamp
	// Distinct holds the estimated number of distinct values per column; reserved.
	Distinct map[ColumnID]int64
}

func statisticsKey(id ID) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(statisticsTable), uint32(id))
}

func (s *Statistics) fields(c *wire.Codec) {
	wire.Sint(c, 1, &s.Rows)
	wire.Sint(c, 2, &s.Bytes)
	wire.Sint(c, 3, &s.At.WallNanos)
	var list []distinctValues
	for id := ColumnID(1); int(id) <= MaxColumns && len(s.Distinct) > 0; id++ {
		if n, ok := s.Distinct[id]; ok {
			list = append(list, distinctValues{uint64(id), n})
		}
	}
	if wire.List(c, 4, &list, wire.NoLimit, (*distinctValues).fields) {
		s.Distinct = map[ColumnID]int64{}
		for _, d := range list {
			s.Distinct[ColumnID(min(d.column, uint64(RowIDColumn)))] = d.count
		}
	}
}

// distinctValues is an entry of Statistics.Distinct.
type distinctValues struct {
	column uint64
	count  int64
}

func (d *distinctValues) fields(c *wire.Codec) {
	wire.Int(c, 1, &d.column)
	wire.Sint(c, 2, &d.count)
}

func (s *Statistics) encode() []byte { return recordFormat.Encode(s.fields) }

func decodeStatistics(b []byte) (*Statistics, error) {
	s := &Statistics{}
	if err := decodeRecord(b, "statistics", s.fields); err != nil {
		return nil, err
	}
	return s, nil
}

// Comment addressing: PostgreSQL's classoid of the catalog that the object is in.
const (
	ClassOIDRelation   uint32 = 1259
	ClassOIDDatabase   uint32 = 1262
	ClassOIDSchema     uint32 = 2615
	ClassOIDConstraint uint32 = 2606
	ClassOIDRole       uint32 = 1260
	ClassOIDType       uint32 = 1247
	ClassOIDProc       uint32 = 1255
	ClassOIDAttrdef    uint32 = 2604
)

// Comment is a row of pg_description or pg_shdescription.
type Comment struct {
	ClassOID, Object uint32
	Sub              int32
	Text             string
}

func commentKey(class, object uint32, sub int32) keys.Key {
	k := binary.BigEndian.AppendUint32(keys.TablePrefix(commentTable), class)
	k = binary.BigEndian.AppendUint32(k, object)
	return binary.BigEndian.AppendUint32(k, uint32(sub))
}

func commentSpan(class, object uint32) keys.Span {
	var k keys.Key = binary.BigEndian.AppendUint32(keys.TablePrefix(commentTable), class)
	k = binary.BigEndian.AppendUint32(k, object)
	return keys.Span{Key: k, EndKey: k.PrefixEnd()}
}

func decodeComment(k keys.Key, v []byte) (Comment, error) {
	p := len(keys.TablePrefix(commentTable))
	if len(k) != p+12 || len(v) == 0 || v[0] != formatVersion {
		return Comment{}, fmt.Errorf("catalog: comment %s has an unknown format", k)
	}
	return Comment{
		ClassOID: binary.BigEndian.Uint32(k[p:]), Object: binary.BigEndian.Uint32(k[p+4:]),
		Sub: int32(binary.BigEndian.Uint32(k[p+8:])), Text: string(v[1:]),
	}, nil
}

// change is a row of the change log: what one committed transaction changed.
type change struct{ ids []ID }

func (ch *change) fields(c *wire.Codec) { wire.Packed(c.Always(), 1, &ch.ids) }

func (ch change) encode() []byte { return recordFormat.Encode(ch.fields) }

func decodeChange(b []byte) (ch change, err error) {
	err = decodeRecord(b, "schema change", ch.fields)
	return ch, err
}

var generationKey = append(keys.TablePrefix(changeTable), "generation"...)

func changeKey(generation uint64) keys.Key {
	return binary.BigEndian.AppendUint64(append(keys.TablePrefix(changeTable), 1), generation)
}

func changeSpan(from, to uint64) keys.Span { // [from, to]
	return keys.Span{Key: changeKey(from), EndKey: changeKey(to).Next()}
}
