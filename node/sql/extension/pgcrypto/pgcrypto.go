// Package pgcrypto is the extension pgcrypto: hashes, password hashes, random bytes and raw ciphers. The
// functions of OpenPGP are declared, but have no implementation.
package pgcrypto

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"hash"
	"strings"
	"unsafe"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Extension describes pgcrypto.
func Extension() *builtins.Extension {
	return &builtins.Extension{Name: "pgcrypto", Comment: "cryptographic functions", Versions: []string{"1.3"}, FirstOID: 15300, Define: define}
}

func define(m *builtins.Members) {
	m.Func('i', "digest(text,text) bytea", digest)
	m.Func('i', "digest(bytea,text) bytea", digest)
	m.Func('i', "hmac(text,text,text) bytea", digest)
	m.Func('i', "hmac(bytea,bytea,text) bytea", digest)
	m.Func('i', "crypt(text,text) text", crypt)
	m.Func('v', "gen_salt(text) text", genSalt)
	m.Func('v', "gen_salt(text,int4) text", genSalt)
	m.Func('i', "encrypt(bytea,bytea,text) bytea", encrypt)
	m.Func('i', "decrypt(bytea,bytea,text) bytea", decrypt)
	m.Func('i', "encrypt_iv(bytea,bytea,bytea,text) bytea", encrypt)
	m.Func('i', "decrypt_iv(bytea,bytea,bytea,text) bytea", decrypt)
	m.Func('v', "gen_random_bytes(int4) bytea", genRandomBytes)
	m.Func('v', "gen_random_uuid() uuid", m.Builtin("gen_random_uuid")).Strict = false
	for _, options := range []string{"", ",text"} {
		m.Func('v', "pgp_sym_encrypt(text,text"+options+") bytea", nil)
		m.Func('v', "pgp_sym_encrypt_bytea(bytea,text"+options+") bytea", nil)
		m.Func('i', "pgp_sym_decrypt(bytea,text"+options+") text", nil)
		m.Func('i', "pgp_sym_decrypt_bytea(bytea,text"+options+") bytea", nil)
		m.Func('v', "pgp_pub_encrypt(text,bytea"+options+") bytea", nil)
		m.Func('v', "pgp_pub_encrypt_bytea(bytea,bytea"+options+") bytea", nil)
	}
	for _, options := range []string{"", ",text", ",text,text"} {
		m.Func('i', "pgp_pub_decrypt(bytea,bytea"+options+") text", nil)
		m.Func('i', "pgp_pub_decrypt_bytea(bytea,bytea"+options+") bytea", nil)
	}
	for _, signature := range []string{"pgp_key_id(bytea) text", "armor(bytea) text", "armor(bytea,_text,_text) text", "dearmor(text) bytea"} {
		m.Func('i', signature, nil)
	}
}

// bytesOf returns a text's or bytea's bytes, which nobody may change.
func bytesOf(d types.Datum) []byte {
	if d.Kind() == types.KindBytes {
		return d.Bytes()
	}
	return unsafe.Slice(unsafe.StringData(d.Str()), len(d.Str()))
}

// pieceBytes is how much is hashed or encrypted between two checks for cancellation. It is a multiple of every
// block size.
const pieceBytes = 1 << 16

var hashes = map[string]func() hash.Hash{
	"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
	"sha-1": sha1.New, "sha-224": sha256.New224, "sha-256": sha256.New, "sha-384": sha512.New384, "sha-512": sha512.New,
	"sha512-224": sha512.New512_224, "sha512-256": sha512.New512_256,
	"sha3-224": func() hash.Hash { return sha3.New224() }, "sha3-256": func() hash.Hash { return sha3.New256() },
	"sha3-384": func() hash.Hash { return sha3.New384() }, "sha3-512": func() hash.Hash { return sha3.New512() },
}

// digest is also hmac, which has a key between the data and the algorithm.
func digest(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	name := strings.ToLower(types.TruncateName(a[len(a)-1].Str()))
	newHash, ok := hashes[name]
	if !ok {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "Cannot use \"%s\": No such hash algorithm", name)
	}
	h := newHash()
	if len(a) == 3 {
		h = hmac.New(newHash, bytesOf(a[1]))
	}
	data := bytesOf(a[0])
	for ; len(data) > pieceBytes; data = data[pieceBytes:] {
		if ctx.Stop() {
			return types.Null, ctx.Refusal()
		}
		h.Write(data[:pieceBytes])
	}
	h.Write(data)
	return types.NewBytes(h.Sum(nil)), nil
}

func genRandomBytes(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	n := a[0].Int()
	if n < 1 || n > 1024 {
		return types.Null, pgerror.New(pgerrcode.ExternalRoutineInvocationException, "Length not in range")
	}
	return types.NewBytes(randomBytes(int(n))), nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}
