package types

import (
	"bytes"

	"github.com/atolldb/atoll/node/sql/pgsearch"
)

// Values of tsvector and tsquery are of KindBytes, and hold their binary form.

// IsTextSearch reports whether a type is tsvector or tsquery.
func IsTextSearch(oid OID) bool { return oid == OIDTSVector || oid == OIDTSQuery }

func parseSearchText(oid OID, s string) (Datum, error) {
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	if oid == OIDTSQuery {
		q, err := pgsearch.ParseQuery(s, pgsearch.Operators, nil)
		return NewBytes(q.Encode()), err
	}
	v, err := pgsearch.ParseVector(s)
	return NewBytes(v.Encode()), err
}

func parseSearchBinary(oid OID, b []byte) (Datum, error) {
	if oid == OIDTSQuery {
		q, err := pgsearch.DecodeQuery(b)
		return NewBytes(q.Encode()), err
	}
	v, err := pgsearch.DecodeVector(b)
	if err == nil {
		v, err = pgsearch.NewVector(v)
	}
	return NewBytes(v.Encode()), err
}

func appendSearchText(dst []byte, oid OID, b []byte) []byte {
	if oid == OIDTSQuery {
		if q, err := pgsearch.DecodeQuery(b); err == nil {
			return q.AppendText(dst)
		}
	} else if v, err := pgsearch.DecodeVector(b); err == nil {
		return v.AppendText(dst)
	}
	return AppendBytea(dst, b, false) // damaged: show what is there
}

// searchOrder returns the order of the values that decode reads.
func searchOrder[T interface{ Compare(T) int }](decode func([]byte) (T, error)) func(a, b Datum) int {
	return func(a, b Datum) int {
		if a.kind == KindBytes && b.kind == KindBytes && !bytes.Equal(a.Bytes(), b.Bytes()) {
			x, errX := decode(a.Bytes())
			y, errY := decode(b.Bytes())
			if errX == nil && errY == nil {
				return x.Compare(y)
			}
		}
		return Compare(a, b)
	}
}

// PlainTSQuery returns the value that all equal values of tsquery share: weights and prefixes do not count.
func PlainTSQuery(d Datum) Datum {
	q, err := pgsearch.DecodeQuery(d.Bytes())
	if err != nil {
		return d
	}
	for _, o := range q.Operands() {
		o.Weights, o.Prefix = 0, false
	}
	return NewBytes(q.Encode())
}
