// Package uuidossp is the extension uuid-ossp: UUIDs of versions 1, 3, 4 and 5.
package uuidossp

import (
	"crypto/rand"

	"github.com/google/uuid"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/types"
)

// Extension describes uuid-ossp.
func Extension() *builtins.Extension {
	return &builtins.Extension{Name: "uuid-ossp", Comment: "generate universally unique identifiers (UUIDs)",
		Versions: []string{"1.1"}, FirstOID: 15200, Define: define}
}

func define(m *builtins.Members) {
	constant := func(name string, u uuid.UUID) {
		m.Func('i', name+"() uuid", func(*builtins.EvalContext, []types.Datum) (types.Datum, error) { return types.NewUUID(u), nil })
	}
	constant("uuid_nil", uuid.Nil)
	constant("uuid_ns_dns", uuid.NameSpaceDNS)
	constant("uuid_ns_url", uuid.NameSpaceURL)
	constant("uuid_ns_oid", uuid.NameSpaceOID)
	constant("uuid_ns_x500", uuid.NameSpaceX500)
	m.Func('v', "uuid_generate_v1() uuid", timeBased)
	m.Func('v', "uuid_generate_v1mc() uuid", timeBased)
	m.Func('i', "uuid_generate_v3(uuid,text) uuid", nameBased(uuid.NewMD5)).ArgNames = []string{"namespace", "name"}
	m.Func('v', "uuid_generate_v4() uuid", m.Builtin("gen_random_uuid"))
	m.Func('i', "uuid_generate_v5(uuid,text) uuid", nameBased(uuid.NewSHA1)).ArgNames = []string{"namespace", "name"}
}

// timeBased returns a UUID of version 1 with a random multicast address. Several nodes may have the same MAC
// address, and would then make the same UUID.
func timeBased(*builtins.EvalContext, []types.Datum) (types.Datum, error) {
	u, err := uuid.NewUUID()
	if err != nil {
		return types.Null, err
	}
	_, err = rand.Read(u[10:])
	u[10] |= 0x03
	return types.NewUUID(u), err
}

func nameBased(hash func(uuid.UUID, []byte) uuid.UUID) builtins.Eval {
	return func(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewUUID(hash(a[0].UUID(), []byte(a[1].Str()))), nil
	}
}
