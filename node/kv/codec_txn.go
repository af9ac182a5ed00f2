package kv

import "github.com/atolldb/atoll/node/wire"

func (m *EndTxnRequest) fields(c *wire.Codec) {
	wire.Bool(c, 1, &m.Commit)
	wire.Bool(c, 2, &m.CanCommitInOnePhase)
	wire.Bool(c, 3, &m.AllReadsHere)
	wire.List(c, 4, &m.ReadSpans, MaxListElements, spanFields)
	wire.List(c, 5, &m.InFlight, MaxListElements, (*InFlightWrite).fields)
	wire.List(c, 6, &m.LockSpans, MaxListElements, spanFields)
	timestamp(c, 7, &m.Deadline)
	wire.Bool(c, 8, &m.NoRecord)
	wire.List(c, 9, &m.Locks, MaxListElements, (*LockClaim).fields)
}

func (m *LockClaim) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	wire.Int(c, 2, &m.Table)
	timestamp(c, 3, &m.Until)
}

func (m *QueryLocksRequest) fields(c *wire.Codec) { span(c, 1, &m.Span) }

func (*QueryLocksResponse) fields(*wire.Codec) {}

func (m *EndTxnResponse) fields(c *wire.Codec) {
	wire.Bool(c, 1, &m.OnePhase)
	wire.Bool(c, 2, &m.Staging)
	timestamp(c, 3, &m.CommitTimestamp)
}

func (m *HeartbeatTxnRequest) fields(c *wire.Codec) { wire.Bytes(c, 1, &m.Key) }

func (*HeartbeatTxnResponse) fields(*wire.Codec) {}

func (m *PushTxnRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Optional(c, 2, &m.Pusher, (*Txn).fields)
	wire.Message(c, 3, m.Pushee.fields)
	wire.Enum(c, 4, &m.Kind, PushTouch)
	timestamp(c, 5, &m.PushTo)
	wire.Bool(c, 6, &m.Force)
	wire.Bool(c, 7, &m.WaitOnly)
}

func (m *PushTxnResponse) fields(c *wire.Codec) { wire.Message(c, 1, m.Pushee.fields) }

func (m *QueryTxnRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Fixed(c, 2, m.ID[:])
	wire.Bool(c, 3, &m.WaitForUpdate)
	wire.Repeated(c, 4, &m.KnownWaiters, MaxListElements, txnID)
}

func (m *QueryTxnResponse) fields(c *wire.Codec) {
	wire.Optional(c, 1, &m.Txn, (*Txn).fields)
	wire.Repeated(c, 2, &m.Waiters, MaxListElements, txnID)
	wire.List(c, 3, &m.Waiting, MaxListElements, (*TxnMeta).fields)
}

func (m *QueryIntentRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Message(c, 2, m.Txn.fields)
}

func (m *QueryIntentResponse) fields(c *wire.Codec) { wire.Bool(c, 1, &m.Found) }

func (m *RecoverTxnRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Message(c, 2, m.Txn.fields)
	wire.Bool(c, 3, &m.AllWritten)
	wire.Bool(c, 4, &m.Reopen)
}

func (m *RecoverTxnResponse) fields(c *wire.Codec) {
	wire.Message(c, 1, m.Txn.fields)
	wire.Bool(c, 2, &m.Recorded)
}

func (m *ResolveIntentRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	wire.Message(c, 2, m.Txn.fields)
	wire.Enum(c, 3, &m.Status, TxnAborted)
	wire.List(c, 4, &m.IgnoredSeqs, MaxListElements, (*SeqRange).fields)
	wire.Bool(c, 5, &m.Partly)
	wire.Bool(c, 6, &m.LocksOnly)
}

func (m *ResolveIntentResponse) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Resolved)
	wire.List(c, 2, &m.Rest, MaxListElements, spanFields)
}
