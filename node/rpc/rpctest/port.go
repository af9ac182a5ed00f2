// Package rpctest finds ports for tests that must name an address before a server listens on it.
package rpctest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
)

// The ports are below those that the kernel hands out, so no outgoing connection takes one before the
// server does. tests/e2e uses the ports above these.
const firstPort, ports = 5000, 10000

// A process counts up from a random port, so it gets no port twice.
var (
	start = rand.IntN(ports)
	taken atomic.Int32
)

// FreeAddr returns a loopback address that nobody listens on.
func FreeAddr(t testing.TB) string {
	t.Helper()
	const tries = 200
	for range tries {
		port := firstPort + (start+int(taken.Add(1)))%ports
		if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port)); err == nil {
			_ = l.Close()
			return l.Addr().String()
		}
	}
	t.Fatalf("none of %d ports on 127.0.0.1 is free", tries)
	return ""
}
