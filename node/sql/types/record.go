package types

import (
	"encoding/binary"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// NullRecord returns a value of a composite type whose fields are NULL. The caller fills it.
func (d *Definition) NullRecord() *Record {
	n := len(d.Fields)
	r := &Record{Types: make([]OID, n), Values: make([]Datum, n), Names: make([]string, n)}
	for i, f := range d.Fields {
		r.Types[i], r.Names[i] = f.Type.OID, f.Name
	}
	return r
}

func finishRecord(r *Record) (Datum, error) { return NewRecord(r), r.CheckDepth() }

// parseRecord reads (a,"b c",) as a composite type.
func parseRecord(oid OID, src string, env *Env) (Datum, error) {
	d, err := env.Define(oid)
	if err != nil {
		return Null, err
	}
	malformed := func(detail string) (Datum, error) {
		return Null, pgerror.New(pgerrcode.InvalidTextRepresentation, "malformed record literal: \"%s\"", src).WithDetail("%s", detail)
	}
	s, ok := strings.CutPrefix(strings.TrimLeft(src, " \t\n\r\v\f"), "(")
	if !ok {
		return malformed("Missing left parenthesis.")
	}
	r := d.NullRecord()
	for i, f := range d.Fields {
		if i > 0 {
			if s, ok = strings.CutPrefix(s, ","); !ok {
				return malformed("Too few columns.")
			}
		}
		if s != "" && (s[0] == ',' || s[0] == ')') {
			continue
		}
		var text string
		if text, s = cutField(s); s == "" {
			return malformed("Unexpected end of input.")
		}
		if r.Values[i], err = ParseText(f.Type.OID, f.Type.Mod, text, env); err != nil {
			return Null, err
		}
	}
	if s, ok = strings.CutPrefix(s, ")"); !ok {
		return malformed("Too many columns.")
	}
	if trimSpaces(s) != "" {
		return malformed("Junk after right parenthesis.")
	}
	return finishRecord(r)
}

// cutField returns a field without its quotes, and the rest from the comma or parenthesis that ends it.
func cutField(s string) (text, rest string) {
	var b []byte
	for i, quoted := 0, false; i < len(s); i++ {
		switch c := s[i]; {
		case !quoted && (c == ',' || c == ')'):
			return string(b), s[i:]
		case i+1 < len(s) && (c == '\\' || quoted && c == '"' && s[i+1] == '"'):
			i++
			b = append(b, s[i])
		case c == '"':
			quoted = !quoted
		default:
			b = append(b, c)
		}
	}
	return "", ""
}

// parseRecordBinary reads what appendRecordBinary writes, as a composite type.
func parseRecordBinary(oid OID, b []byte, env *Env) (Datum, error) {
	be := binary.BigEndian
	d, err := env.Define(oid)
	if err != nil {
		return Null, err
	}
	if len(b) < 4 {
		return Null, errBinary(oid)
	}
	if n := int32(be.Uint32(b)); int(n) != len(d.Fields) {
		return Null, pgerror.New(pgerrcode.DatatypeMismatch, "wrong number of columns: %d, expected %d", n, len(d.Fields))
	}
	b = b[4:]
	r := d.NullRecord()
	for i, f := range d.Fields {
		if len(b) < 8 {
			return Null, errBinary(oid)
		}
		got, size := OID(be.Uint32(b)), int(int32(be.Uint32(b[4:])))
		b = b[8:]
		switch {
		case got != f.Type.OID && got < firstNormalOID && !f.Type.OID.IsUser():
			return Null, pgerror.New(pgerrcode.DatatypeMismatch, "binary data has type %d (%s) instead of expected %d (%s) in record column %d",
				got, TypeName(got), f.Type.OID, TypeName(f.Type.OID), i+1)
		case size == -1:
			continue
		case size < 0 || size > len(b):
			return Null, errBinary(oid)
		}
		if r.Values[i], err = ParseBinary(f.Type.OID, f.Type.Mod, b[:size], env); err != nil {
			return Null, err
		}
		b = b[size:]
	}
	if len(b) > 0 {
		return Null, errBinary(oid)
	}
	return finishRecord(r)
}
