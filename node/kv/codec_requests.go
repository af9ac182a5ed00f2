package kv

import (
	"fmt"

	"github.com/atolldb/atoll/node/wire"
)

// methods holds every request and its response under the field number that names them on
// the wire. Numbers are never reused.
var methods = [...]struct {
	request  variant[Request]
	response variant[Response]
}{
	1:  {variantOf[Request, GetRequest](), variantOf[Response, GetResponse]()},
	2:  {variantOf[Request, ScanRequest](), variantOf[Response, ScanResponse]()},
	3:  {variantOf[Request, RefreshRequest](), variantOf[Response, RefreshResponse]()},
	4:  {variantOf[Request, PutRequest](), variantOf[Response, PutResponse]()},
	5:  {variantOf[Request, DeleteRangeRequest](), variantOf[Response, DeleteRangeResponse]()},
	6:  {variantOf[Request, ClearRangeRequest](), variantOf[Response, ClearRangeResponse]()},
	7:  {variantOf[Request, IncrementRequest](), variantOf[Response, IncrementResponse]()},
	8:  {variantOf[Request, EndTxnRequest](), variantOf[Response, EndTxnResponse]()},
	9:  {variantOf[Request, HeartbeatTxnRequest](), variantOf[Response, HeartbeatTxnResponse]()},
	10: {variantOf[Request, PushTxnRequest](), variantOf[Response, PushTxnResponse]()},
	11: {variantOf[Request, QueryTxnRequest](), variantOf[Response, QueryTxnResponse]()},
	12: {variantOf[Request, QueryIntentRequest](), variantOf[Response, QueryIntentResponse]()},
	13: {variantOf[Request, RecoverTxnRequest](), variantOf[Response, RecoverTxnResponse]()},
	14: {variantOf[Request, ResolveIntentRequest](), variantOf[Response, ResolveIntentResponse]()},
	15: {variantOf[Request, GCRequest](), variantOf[Response, GCResponse]()},
	16: {variantOf[Request, AdminSplitRequest](), variantOf[Response, AdminSplitResponse]()},
	17: {variantOf[Request, AdminTransferLeaseRequest](), variantOf[Response, AdminTransferLeaseResponse]()},
	18: {variantOf[Request, AdminChangeReplicasRequest](), variantOf[Response, AdminChangeReplicasResponse]()},
	19: {variantOf[Request, LeaseInfoRequest](), variantOf[Response, LeaseInfoResponse]()},
	20: {variantOf[Request, ChecksumRequest](), variantOf[Response, ChecksumResponse]()},
	21: {variantOf[Request, AdminMergeRequest](), variantOf[Response, AdminMergeResponse]()},
	22: {variantOf[Request, AbandonMergeRequest](), variantOf[Response, AbandonMergeResponse]()},
	23: {variantOf[Request, QueryLocksRequest](), variantOf[Response, QueryLocksResponse]()},
}

func requestNumber(req Request) wire.Number {
	for n := 1; n < len(methods); n++ {
		if methods[n].request.is(req) {
			return wire.Number(n)
		}
	}
	panic(fmt.Sprintf("kv: %T has no wire number", req))
}

func responseNumber(resp Response) wire.Number {
	for n := 1; n < len(methods); n++ {
		if methods[n].response.is(resp) {
			return wire.Number(n)
		}
	}
	panic(fmt.Sprintf("kv: %T has no wire number", resp))
}

// requestFields declares one request under its number.
func requestFields(req *Request, c *wire.Codec) {
	if !c.Decoding() {
		wire.Message(c, requestNumber(*req), (*req).(message).fields)
	} else if n, ok := chosenMethod(c, "request"); ok {
		*req = methods[n].request.new()
		wire.Message(c, n, (*req).(message).fields)
	}
}

// responseFields declares one response under its number.
func responseFields(resp *Response, c *wire.Codec) {
	if !c.Decoding() {
		wire.Message(c, responseNumber(*resp), (*resp).(message).fields)
	} else if n, ok := chosenMethod(c, "response"); ok {
		*resp = methods[n].response.new()
		wire.Message(c, n, (*resp).(message).fields)
	}
}

// chosenMethod returns the number of the request or response that c reads.
func chosenMethod(c *wire.Codec, what string) (wire.Number, bool) {
	n := c.Choice()
	switch {
	case n == 0:
		c.Failf("empty %s", what)
	case int(n) >= len(methods):
		c.Failf("unknown %s %d; is the sender newer than this node?", what, n)
	default:
		return n, true
	}
	return 0, false
}

// lockStrength declares a strength in three fields: the two results of LockStrength.Wire, and whether it is LockRemoval.
func lockStrength(c *wire.Codec, baseField, weakerField, removalField wire.Number, s *LockStrength) {
	base, weaker := s.Wire()
	removal := *s == LockRemoval
	wire.Enum(c, baseField, &base, 2)
	wire.Bool(c, weakerField, &weaker)
	wire.Bool(c, removalField, &removal)
	if c.Decoding() {
		if *s = StrengthOf(base, weaker); *s == LockExclusive && removal {
			*s = LockRemoval
		}
	}
}

func (m *GetRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	lockStrength(c, 2, 3, 5, &m.Lock)
	wire.Bool(c, 4, &m.IfExists)
	wire.Bool(c, 6, &m.TellLeaving)
}

func (m *GetResponse) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Value)
	wire.Bool(c, 2, &m.Exists)
	timestamp(c, 3, &m.Version)
	wire.Bool(c, 4, &m.Skipped)
	wire.Int(c, 5, &m.Seq)
	wire.Bool(c, 6, &m.Leaving)
}

func (m *ScanRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	wire.Bool(c, 2, &m.Reverse)
	lockStrength(c, 3, 6, 7, &m.Lock)
	wire.Int(c, 4, &m.MaxKeys)
	wire.Bytes(c, 5, &m.Pushdown)
}

func (m *ScanResponse) fields(c *wire.Codec) {
	wire.List(c, 1, &m.Rows, MaxListElements, (*KeyValue).fields)
	wire.Optional(c, 2, &m.ResumeSpan, spanFields)
	wire.Int(c, 3, &m.NumBytes)
}

func (m *RefreshRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	timestamp(c, 2, &m.From)
	wire.Int(c, 3, &m.ListBytes)
}

func (m *RefreshResponse) fields(c *wire.Codec) {
	wire.List(c, 1, &m.Changed, MaxListElements, (*KeyValue).fields)
}

func (m *PutRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Bytes(c, 2, &m.Value)
	wire.Bool(c, 3, &m.Delete)
	wire.Int(c, 4, &m.Seq)
	wire.NonEmpty(c, 5, m.Cond.fields)
	wire.Int(c, 6, &m.OldestRead)
}

func (*PutResponse) fields(*wire.Codec) {}

func (m *DeleteRangeRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	wire.Int(c, 2, &m.Seq)
}

func (m *DeleteRangeResponse) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Deleted)
	wire.Optional(c, 2, &m.ResumeSpan, spanFields)
}

func (m *ClearRangeRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	timestamp(c, 2, &m.Threshold)
}

func (*ClearRangeResponse) fields(*wire.Codec) {}

func (m *IncrementRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Sint(c, 2, &m.Delta)
}

func (m *IncrementResponse) fields(c *wire.Codec) { wire.Sint(c, 1, &m.NewValue) }

func (m *GCRequest) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	timestamp(c, 2, &m.Threshold)
	wire.List(c, 3, &m.Keys, MaxListElements, (*GCKey).fields)
}

func (m *GCKey) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	timestamp(c, 2, &m.At)
}

func (*GCResponse) fields(*wire.Codec) {}

func (m *AdminSplitRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.SplitKey)
	wire.Bool(c, 2, &m.MayMerge)
}

func (m *AdminSplitResponse) fields(c *wire.Codec) {
	wire.Message(c, 1, m.Left.fields)
	wire.Message(c, 2, m.Right.fields)
}

func (m *AdminTransferLeaseRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Int(c, 2, &m.Target)
}

func (*AdminTransferLeaseResponse) fields(*wire.Codec) {}

func (m *AdminChangeReplicasRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Int(c, 2, &m.Generation)
	wire.Enum(c, 3, &m.Kind, AddWitness)
	wire.Int(c, 4, &m.Node)
}

func (m *AdminChangeReplicasResponse) fields(c *wire.Codec) { wire.Message(c, 1, m.Desc.fields) }

func (m *LeaseInfoRequest) fields(c *wire.Codec) { wire.Bytes(c, 1, &m.Key) }

func (m *LeaseInfoResponse) fields(c *wire.Codec) {
	wire.Message(c, 1, m.Desc.fields)
	wire.Int(c, 2, &m.Leaseholder)
	wire.Int(c, 3, &m.Term)
	wire.Int(c, 4, &m.Applied)
	wire.Int(c, 5, &m.Bytes)
	wire.Int(c, 6, &m.BatchesPerSecond)
	timestamp(c, 7, &m.Freshest)
}

func (m *ChecksumRequest) fields(c *wire.Codec) { wire.Bytes(c, 1, &m.Key) }

func (m *ChecksumResponse) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, m.Digest[:])
	wire.Int(c, 2, &m.Applied)
}

func (m *AdminMergeRequest) fields(c *wire.Codec) { wire.Bytes(c, 1, &m.Key) }

func (m *AdminMergeResponse) fields(c *wire.Codec) { wire.Message(c, 1, m.Desc.fields) }

func (m *AbandonMergeRequest) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Int(c, 2, &m.Left)
	wire.Int(c, 3, &m.LeftGeneration)
	wire.Bytes(c, 4, &m.RightStart)
}

func (m *AbandonMergeResponse) fields(c *wire.Codec) { wire.Bool(c, 1, &m.Merged) }
