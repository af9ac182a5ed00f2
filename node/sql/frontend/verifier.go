package frontend

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
)

// Bounds of a SCRAM verifier. Roles may store a verifier of their own making, and checking a password against
// it takes as much work as the verifier asks for.
const (
	MaxScramIterations = 1_000_000
	MaxScramSaltBytes  = 1024
)

// Verifier is what is stored of a password (RFC 5803).
type Verifier struct {
	Iterations           int
	Salt                 []byte
	StoredKey, ServerKey []byte
}

// ParseVerifier reads PostgreSQL's form, which Credential describes. It refuses verifiers beyond the bounds.
func ParseVerifier(text string) (Verifier, bool) {
	rest, ok := strings.CutPrefix(text, "SCRAM-SHA-256$")
	params, keys, ok1 := strings.Cut(rest, "$")
	iterations, salt, ok2 := strings.Cut(params, ":")
	stored, server, ok3 := strings.Cut(keys, ":")
	if !ok || !ok1 || !ok2 || !ok3 {
		return Verifier{}, false
	}
	n, err := strconv.Atoi(iterations)
	if err != nil || n < 1 || n > MaxScramIterations || len(salt) > base64.StdEncoding.EncodedLen(MaxScramSaltBytes) {
		return Verifier{}, false
	}
	v := Verifier{Iterations: n}
	for _, part := range []struct {
		to   *[]byte
		text string
	}{{&v.Salt, salt}, {&v.StoredKey, stored}, {&v.ServerKey, server}} {
		if *part.to, err = base64.StdEncoding.DecodeString(part.text); err != nil {
			return Verifier{}, false
		}
	}
	return v, len(v.StoredKey) == sha256.Size && len(v.ServerKey) == sha256.Size
}
