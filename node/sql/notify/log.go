// Package notify carries the notifications of NOTIFY to the sessions of all nodes that LISTEN.
//
// A transaction appends its notifications to one replicated log, as a part of its commit. It holds the lock on the
// log's head meanwhile, so the log's order is the order of commits. The log is a ring: new entries overwrite the
// oldest ones, and nothing has to be trimmed.
//
// A node reads the log only while one of its sessions listens. The head names those nodes, and a committer
// tells them to read. That message may be lost: they also look twice a second.
//
// No notification is dropped silently. A session is ended if its queue is full, or if the ring has overwritten
// entries that its node had not read.
package notify

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/txn"
	"github.com/atolldb/atoll/node/wire"
)

// logTable has the head under its bare prefix, and the entries under <slot:4>.
const logTable = catalog.FirstFreeSystemTable + 2

const (
	// slots is how many entries the ring keeps. Stored entries depend on it.
	slots = 16384
	// entryBytes bounds the messages of one entry. The largest message fits.
	entryBytes = 16 << 10
	// MaxTxnBytes bounds the sizes of one transaction's messages. They fill an eighth of the ring at most.
	MaxTxnBytes = 16 << 20
)

var format = wire.Format{Version: 1, Corrupt: errors.New("notify: corrupt record")}

// Message is what NOTIFY sends.
type Message struct{ Channel, Payload string }

// Size is what the message takes in memory, roughly.
func (m Message) Size() int64 { return int64(len(m.Channel)+len(m.Payload)) + 64 }

func (m *Message) fields(c *wire.Codec) {
	wire.String(c, 1, &m.Channel)
	wire.String(c, 2, &m.Payload)
}

// head is the end of the log.
type head struct {
	Last  uint64        // the number of the newest entry
	Nodes []keys.NodeID // those that read the log
}

func headKey() keys.Key { return keys.TablePrefix(logTable) }

func (h *head) fields(c *wire.Codec) {
	wire.Int(c, 1, &h.Last)
	wire.Packed(c, 2, &h.Nodes)
}

func (h *head) encode() []byte { return format.Encode(h.fields) }

func decodeHead(b []byte) (h head, err error) {
	err = format.Decode(b, h.fields)
	return h, err
}

// readHead also returns the condition for a write of the head (SAFETY S26).
func readHead(ctx context.Context, t *txn.Txn, lock kv.LockStrength) (head, kv.Condition, error) {
	r, err := t.Get(ctx, headKey(), txn.ReadOptions{Lock: lock})
	if err != nil || !r.Exists {
		return head{}, unchanged(r), err
	}
	h, err := decodeHead(r.Value)
	return h, unchanged(r), err
}

func unchanged(r kv.GetResponse) kv.Condition {
	return kv.Condition{Check: true, MustBeAbsent: !r.Exists, Seen: r.Version}
}

// entry has messages of one transaction.
type entry struct {
	Number   uint64
	Database catalog.ID
	PID      int32
	Messages []Message
}

func entryKey(number uint64) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(logTable), uint32(number%slots))
}

func (e *entry) fields(c *wire.Codec) {
	wire.Int(c, 1, &e.Number)
	wire.Int(c, 2, &e.Database)
	wire.Int(c, 3, &e.PID)
	wire.List(c, 4, &e.Messages, entryBytes, (*Message).fields)
}

func (e *entry) encode() []byte { return format.Encode(e.fields) }

func decodeEntry(b []byte) (e entry, err error) {
	err = format.Decode(b, e.fields)
	return e, err
}

// Append writes a session's messages in its transaction, and returns the nodes to tell after the commit.
// REQUIRES: the commit comes next. Other transactions that notify wait for it.
func Append(ctx context.Context, t *txn.Txn, database catalog.ID, pid int32, messages []Message) ([]keys.NodeID, error) {
	defer t.Latest()() // that others have notified since the snapshot is no conflict
	h, cond, err := readHead(ctx, t, kv.LockExclusive)
	if err != nil {
		return nil, err
	}
	var entries []entry
	for room := int64(0); len(messages) > 0; messages = messages[1:] {
		if room -= messages[0].Size(); room < 0 {
			h.Last++
			entries = append(entries, entry{Number: h.Last, Database: database, PID: pid})
			room = entryBytes - messages[0].Size()
		}
		last := &entries[len(entries)-1]
		last.Messages = append(last.Messages, messages[0])
	}
	for i := range entries {
		if err := t.Put(ctx, entryKey(entries[i].Number), entries[i].encode(), kv.Condition{}); err != nil {
			return nil, err
		}
	}
	return h.Nodes, t.Put(ctx, headKey(), h.encode(), cond)
}
