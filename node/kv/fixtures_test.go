package kv

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "RangeDescriptor", func(d *RangeDescriptor) []byte { return EncodeRangeDescriptor(nil, d) },
		DecodeRangeDescriptor, wiretest.Samples[RangeDescriptor](nil)...)
	wiretest.Check(f, "Txn", func(txn *Txn) []byte { return EncodeTxn(nil, txn) }, wiretest.Deref(DecodeTxn), wiretest.Samples[Txn](nil)...)
	wiretest.Check(f, "TxnMeta", func(m *TxnMeta) []byte { return EncodeTxnMeta(nil, m) }, DecodeTxnMeta,
		append(wiretest.Samples[TxnMeta](nil), TxnMeta{Priority: -7, Seq: -1, Key: make([]byte, 200)})...)
	wiretest.Check(f, "Header", func(h *Header) []byte { return EncodeBatchRequest(nil, &BatchRequest{Header: *h}) },
		func(b []byte) (Header, error) {
			ba, err := wiretest.Deref(DecodeBatchRequest)(b)
			return ba.Header, err
		}, append(wiretest.Samples[Header](nil), Header{Pieces: []uint64{0, 1}, RefreshSpans: []keys.Span{{}}})...)

	var locking []Request
	for s := range LockRemoval + 1 {
		locking = append(locking, &GetRequest{Lock: s}, &ScanRequest{Lock: s})
	}
	wiretest.Check(f, "BatchRequest", func(ba *BatchRequest) []byte { return EncodeBatchRequest(nil, ba) },
		wiretest.Deref(DecodeBatchRequest), BatchRequest{Requests: locking},
		BatchRequest{Header: wiretest.Samples[Header](nil)[0], Requests: []Request{&PutRequest{Value: make([]byte, 200)}}})
	wiretest.Check(f, "BatchResponse", func(br *BatchResponse) []byte { return EncodeReply(nil, br, nil) }, decodeResponse,
		wiretest.Samples(func(br *BatchResponse) { br.Responses = []Response{&PutResponse{}, &GetResponse{Exists: true}} })...)
	for _, m := range methods[1:] {
		checkRequest(f, m.request.new)
		checkResponse(f, m.response.new)
	}
	for _, e := range errorTypes[1:] {
		wiretest.Check(f, typeName(e.new()), encodeError, decodeError, wiretest.SamplesOf(e.new, nil)...)
	}
	wiretest.Check(f, "context", func(canceled *bool) []byte {
		if *canceled {
			return EncodeReply(nil, nil, context.Canceled)
		}
		return EncodeReply(nil, nil, context.DeadlineExceeded)
	}, func(b []byte) (bool, error) {
		got, err := decodeError(b)
		require.True(t, errors.Is(got, context.Canceled) || errors.Is(got, context.DeadlineExceeded), "%v", got)
		return errors.Is(got, context.Canceled), err
	}, true, false)
}

func typeName(p any) string { return reflect.TypeOf(p).Elem().Name() }

func checkRequest(f *wiretest.File, fresh func() Request) {
	wiretest.Check(f, typeName(fresh()), func(req *Request) []byte {
		return EncodeBatchRequest(nil, &BatchRequest{Requests: []Request{*req}})
	}, func(b []byte) (Request, error) {
		ba, err := DecodeBatchRequest(b)
		if err != nil {
			return nil, err
		}
		return ba.Requests[0], nil
	}, wiretest.SamplesOf(fresh, nil)...)
}

func checkResponse(f *wiretest.File, fresh func() Response) {
	wiretest.Check(f, typeName(fresh()), func(resp *Response) []byte {
		return EncodeReply(nil, &BatchResponse{Responses: []Response{*resp}}, nil)
	}, func(b []byte) (Response, error) {
		br, err := decodeResponse(b)
		if err != nil {
			return nil, err
		}
		return br.Responses[0], nil
	}, wiretest.SamplesOf(fresh, nil)...)
}

func decodeResponse(b []byte) (BatchResponse, error) {
	br, failure, err := DecodeReply(b)
	if br == nil {
		return BatchResponse{}, errors.Join(failure, err)
	}
	return *br, nil
}

func encodeError(err *error) []byte { return EncodeReply(nil, nil, *err) }

func decodeError(b []byte) (failure, err error) {
	_, failure, err = DecodeReply(b)
	return failure, err
}
