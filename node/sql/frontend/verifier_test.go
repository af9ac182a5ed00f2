package frontend

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseVerifier(t *testing.T) {
	b64 := func(n int) string { return base64.StdEncoding.EncodeToString(make([]byte, n)) }
	text := func(iterations string, salt, stored, server int) string {
		return fmt.Sprintf("SCRAM-SHA-256$%s:%s$%s:%s", iterations, b64(salt), b64(stored), b64(server))
	}
	const key = sha256.Size
	v, ok := ParseVerifier(text("4096", 16, key, key))
	require.True(t, ok)
	require.Equal(t, Verifier{Iterations: 4096, Salt: make([]byte, 16), StoredKey: make([]byte, key), ServerKey: make([]byte, key)}, v)
	_, ok = ParseVerifier(text("1000000", MaxScramSaltBytes, key, key))
	require.True(t, ok)
	for _, bad := range []string{
		"", "secret", "SCRAM-SHA-256$", "SCRAM-SHA-256$4096:$", "SCRAM-SHA-256$4096:?$" + b64(key) + ":" + b64(key),
		text("0", 16, key, key), text("-1", 16, key, key), text("many", 16, key, key),
		text("1000001", 16, key, key), text("9223372036854775807", 16, key, key), text("99999999999999999999", 16, key, key),
		text("4096", MaxScramSaltBytes+3, key, key), text("4096", 16, key-1, key), text("4096", 16, key, key+1),
	} {
		_, ok := ParseVerifier(bad)
		require.False(t, ok, bad)
	}
}
