package kv

import (
	"context"
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/wire"
)

// InternalError is an error of another node that is none of this package's: a defect or
// a failure there that has no type.
type InternalError struct{ Detail string }

func (e *InternalError) Error() string { return "internal error: " + e.Detail }

// Error numbers on the wire, never reused. Context errors have no fields.
const (
	errCanceled         = 50
	errDeadlineExceeded = 51
)

var errorTypes = [...]variant[error]{
	1:  variantOf[error, NotLeaseholderError](),
	2:  variantOf[error, RangeNotFoundError](),
	3:  variantOf[error, RangeKeyMismatchError](),
	4:  variantOf[error, WriteTooOldError](),
	5:  variantOf[error, UncertaintyError](),
	6:  variantOf[error, RetryError](),
	7:  variantOf[error, AbortedError](),
	8:  variantOf[error, DeadlockError](),
	9:  variantOf[error, ConditionFailedError](),
	10: variantOf[error, LockConflictError](),
	11: variantOf[error, AmbiguousError](),
	12: variantOf[error, BelowGCThresholdError](),
	13: variantOf[error, DiskFullError](),
	14: variantOf[error, UnavailableError](),
	15: variantOf[error, InvalidRequestError](),
	16: variantOf[error, InternalError](),
	17: variantOf[error, OnePhaseError](),
	18: variantOf[error, CommandExpiredError](),
}

// kvError finds the first of this package's errors in err's chain.
func kvError(err error) (wire.Number, message) {
	for err != nil {
		if n := errorNumber(err); n != 0 {
			return n, err.(message)
		}
		switch x := err.(type) { //nolint:errorlint // the loop unwraps
		case interface{ Unwrap() error }:
			err = x.Unwrap()
		case interface{ Unwrap() []error }:
			for _, e := range x.Unwrap() {
				if n, m := kvError(e); n != 0 {
					return n, m
				}
			}
			return 0, nil
		default:
			return 0, nil
		}
	}
	return 0, nil
}

func errorNumber(err error) wire.Number {
	for n := 1; n < len(errorTypes); n++ {
		if errorTypes[n].is(err) {
			return wire.Number(n)
		}
	}
	return 0
}

// EncodeReply appends the answer to a batch: the response, or the error.
func EncodeReply(dst []byte, br *BatchResponse, err error) []byte {
	return marshal(dst, &reply{br, err})
}

// DecodeReply reads what EncodeReply wrote, aliasing b. An answer that can't be decoded
// comes back as decodeErr: nothing is known about the batch's fate.
func DecodeReply(b []byte) (br *BatchResponse, err, decodeErr error) {
	var r reply
	if e := unmarshal("reply", b, &r); e != nil {
		return nil, nil, e
	}
	return r.br, r.err, nil
}

type reply struct {
	br  *BatchResponse
	err error
}

func (r *reply) fields(c *wire.Codec) {
	if r.err == nil {
		wire.Optional(c, 1, &r.br, (*BatchResponse).fields)
	}
	if r.err != nil || c.Decoding() {
		wire.Message(c, 2, r.errorFields)
	}
	if (r.br == nil) == (r.err == nil) {
		c.Failf("a reply holds either a response or an error")
	}
}

// errorFields declares one error under its number.
func (r *reply) errorFields(c *wire.Codec) {
	if !c.Decoding() {
		n, m := wireError(r.err)
		wire.Message(c, n, m.fields)
		return
	}
	switch n := c.Choice(); {
	case n == 0:
		c.Failf("empty error")
	case n == errCanceled:
		r.err = context.Canceled
	case n == errDeadlineExceeded:
		r.err = context.DeadlineExceeded
	case int(n) < len(errorTypes):
		r.err = errorTypes[n].new()
		wire.Message(c, n, r.err.(message).fields)
	default:
		r.err = &InternalError{Detail: fmt.Sprintf("unknown error %d; is the sender newer than this node?", n)}
	}
}

// wireError returns what is sent for err.
func wireError(err error) (wire.Number, message) {
	switch n, m := kvError(err); {
	case n != 0:
		return n, m
	case errors.Is(err, context.Canceled):
		return errCanceled, contextError{}
	case errors.Is(err, context.DeadlineExceeded):
		return errDeadlineExceeded, contextError{}
	}
	return kvError(&InternalError{Detail: err.Error()})
}

type contextError struct{}

func (contextError) fields(*wire.Codec) {}

func (m *NotLeaseholderError) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.RangeID)
	wire.Int(c, 2, &m.Leaseholder)
	wire.Optional(c, 3, &m.Desc, (*RangeDescriptor).fields)
	wire.String(c, 4, &m.Reason)
}

func (m *RangeNotFoundError) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.RangeID)
	wire.Int(c, 2, &m.Node)
}

func (m *RangeKeyMismatchError) fields(c *wire.Codec) {
	span(c, 1, &m.Span)
	wire.List(c, 2, &m.Descs, MaxListElements, (*RangeDescriptor).fields)
}

func (m *WriteTooOldError) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	timestamp(c, 2, &m.Actual)
}

func (m *UncertaintyError) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	timestamp(c, 2, &m.Read)
	timestamp(c, 3, &m.Existing)
}

func (m *RetryError) fields(c *wire.Codec) {
	wire.Enum(c, 1, &m.Reason, RetryLockPromise)
	wire.String(c, 2, &m.Detail)
}

func (m *AbortedError) fields(c *wire.Codec) { wire.String(c, 1, &m.Reason) }

func (m *DeadlockError) fields(c *wire.Codec) { wire.String(c, 1, &m.Detail) }

func (m *ConditionFailedError) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Bytes(c, 2, &m.Actual)
}

func (m *LockConflictError) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.Key)
	wire.Fixed(c, 2, m.Holder[:])
	wire.Int(c, 3, &m.Waited)
}

func (m *AmbiguousError) fields(c *wire.Codec) { wire.String(c, 1, &m.Detail) }

func (m *CommandExpiredError) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.RangeID)
	wire.Int(c, 2, &m.IssuedAt)
	wire.Int(c, 3, &m.DedupLowWater)
}

func (m *BelowGCThresholdError) fields(c *wire.Codec) {
	timestamp(c, 1, &m.Timestamp)
	timestamp(c, 2, &m.Threshold)
}

func (m *DiskFullError) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.Node)
	wire.Int(c, 2, &m.FreeBytes)
	wire.Int(c, 3, &m.MinBytes)
}

func (m *UnavailableError) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.RangeID)
	wire.Int(c, 2, &m.Waited)
	wire.String(c, 3, &m.Detail)
}

func (m *InvalidRequestError) fields(c *wire.Codec) {
	wire.String(c, 1, &m.Detail)
	wire.Enum(c, 2, &m.Limit, SharedLimit)
}

func (m *InternalError) fields(c *wire.Codec) { wire.String(c, 1, &m.Detail) }

func (*OnePhaseError) fields(*wire.Codec) {}
