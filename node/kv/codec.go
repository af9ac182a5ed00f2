package kv

import "github.com/atolldb/atoll/node/wire"

// EncodeBatchRequest appends the wire form of ba to dst.
func EncodeBatchRequest(dst []byte, ba *BatchRequest) []byte { return marshal(dst, ba) }

// DecodeBatchRequest reads a batch. Its byte slices alias b, which the caller must not
// change afterwards.
func DecodeBatchRequest(b []byte) (*BatchRequest, error) {
	ba := new(BatchRequest)
	if err := unmarshal("batch request", b, ba); err != nil {
		return nil, err
	}
	return ba, nil
}

// EncodeRangeDescriptor appends the wire form of desc to dst. It is also the stored form.
func EncodeRangeDescriptor(dst []byte, desc *RangeDescriptor) []byte { return marshal(dst, desc) }

// DecodeRangeDescriptor reads a descriptor. It shares no memory with b.
func DecodeRangeDescriptor(b []byte) (RangeDescriptor, error) {
	var desc RangeDescriptor
	err := unmarshal("range descriptor", append([]byte(nil), b...), &desc)
	if err != nil {
		return RangeDescriptor{}, err
	}
	return desc, nil
}

// EncodeTxn appends the wire form of txn to dst. It is also the stored form of a
// transaction record.
func EncodeTxn(dst []byte, txn *Txn) []byte { return marshal(dst, txn) }

// DecodeTxn reads a transaction or its record. It shares no memory with b.
func DecodeTxn(b []byte) (*Txn, error) {
	txn := new(Txn)
	if err := unmarshal("transaction", append([]byte(nil), b...), txn); err != nil {
		return nil, err
	}
	return txn, nil
}

// EncodeTxnMeta appends the wire form of meta to dst. It is also the stored form within
// an intent.
func EncodeTxnMeta(dst []byte, meta *TxnMeta) []byte { return marshal(dst, meta) }

// DecodeTxnMeta reads a transaction's meta data. It shares no memory with b.
func DecodeTxnMeta(b []byte) (TxnMeta, error) {
	var meta TxnMeta
	if err := unmarshal("transaction meta data", append([]byte(nil), b...), &meta); err != nil {
		return TxnMeta{}, err
	}
	return meta, nil
}

func (m *BatchRequest) fields(c *wire.Codec) {
	timestamp(c, 1, &m.Timestamp)
	wire.Optional(c, 2, &m.Txn, (*Txn).fields)
	wire.Int(c, 3, &m.RangeID)
	wire.Int(c, 4, &m.Generation)
	wire.Fixed(c, 5, m.CommandID[:])
	wire.Int(c, 6, &m.MaxSpanKeys)
	wire.Int(c, 7, &m.TargetBytes)
	wire.Enum(c, 8, &m.WaitPolicy, WaitSkipLocked)
	wire.Int(c, 9, &m.LockTimeout)
	wire.Int(c, 10, &m.Gateway)
	timestamp(c, 11, &m.ClockReading)
	wire.Bool(c, 12, &m.CanForwardReadTimestamp)
	wire.Int(c, 13, &m.CommandIssuedAt)
	wire.List(c, 14, &m.RefreshSpans, MaxListElements, spanFields)
	wire.Bool(c, 16, &m.FollowerRead)
	wire.Bytes(c, 18, &m.LockFilter)
	wire.List(c, 15, &m.Requests, MaxListElements, requestFields)
	wire.Repeated(c, 17, &m.Pieces, MaxListElements, wire.Int)
}

func (m *BatchResponse) fields(c *wire.Codec) {
	wire.Optional(c, 1, &m.Txn, (*Txn).fields)
	timestamp(c, 2, &m.Timestamp)
	timestamp(c, 3, &m.Now)
	wire.List(c, 4, &m.RangeDescriptors, MaxListElements, (*RangeDescriptor).fields)
	wire.List(c, 5, &m.Locks, MaxListElements, (*LockClaim).fields)
	wire.List(c, 15, &m.Responses, MaxListElements, responseFields)
}

func (m *TxnMeta) fields(c *wire.Codec) {
	wire.Fixed(c, 1, m.ID[:])
	wire.Bytes(c, 2, &m.Key)
	wire.Int(c, 3, &m.Epoch)
	wire.Int(c, 4, &m.Seq)
	timestamp(c, 5, &m.WriteTimestamp)
	timestamp(c, 6, &m.MinTimestamp)
	wire.Enum(c, 7, &m.Isolation, ReadCommitted)
	wire.Sint(c, 8, &m.Priority)
}

func (m *Txn) fields(c *wire.Codec) {
	wire.Message(c, 1, m.TxnMeta.fields)
	wire.Enum(c, 2, &m.Status, TxnAborted)
	timestamp(c, 3, &m.ReadTimestamp)
	timestamp(c, 4, &m.UncertaintyLimit)
	timestamp(c, 5, &m.LastHeartbeat)
	wire.List(c, 6, &m.IgnoredSeqs, MaxListElements, (*SeqRange).fields)
	wire.List(c, 7, &m.InFlight, MaxListElements, (*InFlightWrite).fields)
	wire.List(c, 8, &m.LockSpans, MaxListElements, spanFields)
}

func (m *SeqRange) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Start)
	wire.Int(c, 2, &m.End)
}

func (m *InFlightWrite) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Int(c, 2, &m.Seq)
	wire.Int(c, 3, &m.Epoch)
}

func (m *KeyValue) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Bytes(c, 2, &m.Value)
	timestamp(c, 3, &m.Version)
}

func (m *Condition) fields(c *wire.Codec) {
	wire.Bool(c, 1, &m.Check)
	wire.Bool(c, 2, &m.MustBeAbsent)
	timestamp(c, 3, &m.Seen)
}

func (m *ReplicaDescriptor) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Node)
	wire.Int(c, 2, &m.Replica)
	wire.Enum(c, 3, &m.Type, NewWitness)
	wire.Enum(c, 4, &m.Quarantine, LostLog)
}

func (m *RangeDescriptor) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.RangeID)
	wire.Bytes(c, 2, &m.Start)
	wire.Bytes(c, 3, &m.End)
	wire.List(c, 4, &m.Replicas, MaxListElements, (*ReplicaDescriptor).fields)
	wire.Int(c, 5, &m.NextReplicaID)
	wire.Int(c, 6, &m.Generation)
	wire.Bool(c, 7, &m.Pinned)
}
