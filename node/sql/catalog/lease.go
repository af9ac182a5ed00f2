package catalog

import (
	"encoding/binary"
	"fmt"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// How schema versions are kept apart (SAFETY S27)
//
// Every node has one lease record: "until Expiry I use, of every descriptor, only the
// version that was current at Seen or a newer one, and besides that the older versions in
// Held, which transactions under way still use". The node extends the record while it lives.
//
//   - A transaction that used a descriptor through the cache commits below Expiry, checked
//     where it commits (Collection.BeforeCommit sets the deadline).
//   - A transaction that publishes version v+1 first waits (Manager.waitForVersion) until every record
//     that has not expired has Seen at or after v's commit and holds nothing older. From then on v is
//     the oldest version in use, since a node that registers later reads v or newer; nobody else
//     can publish v+1 meanwhile, because the write of v+1 is conditional on v. So at most v and
//     v+1 are ever in use. Some readers may use an older one: see reads.go.
//   - A record is extended only by a transaction whose own deadline is the old Expiry: once
//     somebody has read the record at a timestamp past Expiry, it can't come back. The node
//     then registers a new session with an empty cache; pins of the old one can't commit.
//   - Every commit that changes descriptors raises one generation counter and logs what
//     changed. Nodes read that counter often.
type leaseRecord struct {
	Node    keys.NodeID
	Session uint64
	Expiry  hlc.Timestamp
	Seen    hlc.Timestamp
	Held    []held
}

// held is a descriptor version that a transaction still uses.
type held struct {
	ID      ID
	Version uint64
	Reads   bool // it writes nothing there; see Collection.Running
}

// use is what a change waits for: that nobody uses the object in a version older than the one that
// committed at since.
type use struct {
	id      ID
	version uint64
	since   hlc.Timestamp
	// besideReaders: transactions that only read may go on.
	besideReaders bool
}

func leaseKey(node keys.NodeID, session uint64) keys.Key {
	k := binary.BigEndian.AppendUint32(keys.TablePrefix(leaseTable), uint32(node))
	return binary.BigEndian.AppendUint64(k, session)
}

func leaseSpan() keys.Span {
	p := keys.TablePrefix(leaseTable)
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

func nodeLeaseSpan(node keys.NodeID) keys.Span {
	p := keys.Key(binary.BigEndian.AppendUint32(keys.TablePrefix(leaseTable), uint32(node)))
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

func (r *leaseRecord) fields(c *wire.Codec) {
	wire.Int(c, 1, &r.Node)
	wire.Int(c, 2, &r.Session)
	wire.Sint(c, 3, &r.Expiry.WallNanos)
	wire.Sint(c, 4, &r.Expiry.Logical)
	wire.Sint(c, 5, &r.Seen.WallNanos)
	wire.Sint(c, 6, &r.Seen.Logical)
	wire.List(c, 7, &r.Held, wire.NoLimit, (*held).fields)
}

func (h *held) fields(c *wire.Codec) {
	wire.Int(c, 1, &h.ID)
	wire.Int(c, 2, &h.Version)
	wire.Bool(c, 3, &h.Reads)
}

func (r *leaseRecord) encode() []byte { return recordFormat.Encode(r.fields) }

func decodeLease(b []byte) (r leaseRecord, err error) {
	err = decodeRecord(b, "schema lease", r.fields)
	return r, err
}

// blocks reports whether the record still allows a use that a change waits for.
func (r *leaseRecord) blocks(u use) bool {
	if r.Seen.Less(u.since) {
		return true
	}
	for _, h := range r.Held {
		if h.ID == u.id && h.Version < u.version && !(h.Reads && u.besideReaders) {
			return true
		}
	}
	return false
}

func (r *leaseRecord) String() string {
	return fmt.Sprintf("node %d session %x until %s seen %s held %v", r.Node, r.Session, r.Expiry, r.Seen, r.Held)
}
