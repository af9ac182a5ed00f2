package pgwire

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

// TestFailedLoginsWait guesses passwords: each refusal of a user from a network makes the next one take longer, and
// nobody else's. Many connections at once do not help much.
func TestFailedLoginsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := newLogins(slog.New(slog.NewTextHandler(&log, nil)))
		client := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 4000}
		from := sourceOf(client, "u")
		guess := func(from loginSource) time.Duration {
			start := time.Now()
			require.NoError(t, l.admit(from))
			require.ErrorContains(t, l.refuse(t.Context(), from, client), "password authentication failed")
			return time.Since(start)
		}
		guesses, start := 0, time.Now()
		for ; time.Since(start) < time.Minute; guesses++ {
			guess(from)
		}
		require.Less(t, guesses, 45, "in a minute")
		reg := prometheus.NewRegistry()
		reg.MustRegister(l.failures)
		counted, err := reg.Gather()
		require.NoError(t, err)
		require.EqualValues(t, guesses, counted[0].Metric[0].Counter.GetValue())
		require.Contains(t, log.String(), "user=u client=192.0.2.1:4000")
		require.LessOrEqual(t, strings.Count(log.String(), "\n"), guesses)

		guesses, start = 0, time.Now()
		for time.Since(start) < time.Minute { // without waiting for the answers
			if l.admit(from) == nil {
				l.failed(from, client)
				guesses++
			}
			time.Sleep(time.Millisecond)
		}
		require.Less(t, guesses, 26*60, "in a minute")
		for range 100 { // whose proofs were on their way
			l.failed(from, client)
		}
		require.ErrorContains(t, l.admit(from), "too many failed logins")
		for _, other := range []loginSource{sourceOf(client, "v"), sourceOf(&net.TCPAddr{IP: net.IPv4(192, 0, 2, 2)}, "u")} {
			require.Zero(t, guess(other))
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, l.admit(from))
	})
	v6 := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }
	require.Equal(t, sourceOf(v6("2001:db8::1"), "u"), sourceOf(v6("2001:db8::2"), "u"))
	require.NotEqual(t, sourceOf(v6("2001:db8::1"), "u"), sourceOf(v6("2001:db8:0:1::1"), "u"))
	require.Equal(t, sourceOf(v6("::ffff:192.0.2.1"), "u"), sourceOf(v6("192.0.2.1"), "u"))
}

// TestCostlyVerifier has a role whose stored verifier asks for endless work.
func TestCostlyVerifier(t *testing.T) {
	costly := strings.Replace(verifier(t, "secret"), "$4096:", "$9223372036854775807:", 1)
	s, _ := startServer(t, Config{Auth: verifiers{"me": costly, "u": verifier(t, "secret")}})
	client := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 4000}
	done := make(chan error, 1)
	go func() { done <- s.CheckPassword(testContext(t), client, "me", "secret") }()
	select {
	case err := <-done:
		require.ErrorContains(t, err, "password authentication failed")
	case <-time.After(testTimeout):
		t.Fatal("the password is still being checked")
	}
	require.NoError(t, s.CheckPassword(testContext(t), client, "u", "secret"))

	// Clients that come while a password is hashed wait as long as they want to.
	s.logins.checks <- struct{}{}
	soon, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	require.ErrorIs(t, s.CheckPassword(soon, client, "u", "secret"), context.DeadlineExceeded)
}

// TestWrongPasswordsOfOthers has a forgotten application that tries an old password 20 times a second. Clients
// that know the password get in at once, though they come from the same address: that of a NAT or a load
// balancer.
func TestWrongPasswordsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := NewServer(Config{Auth: verifiers{"u": verifier(t, "secret")}}, &fakeEngine{})
		require.NoError(t, err)
		client := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 4000}
		for range 10 {
			for range 20 {
				go func() { _ = s.CheckPassword(t.Context(), client, "u", "old") }()
				time.Sleep(time.Second / 20)
			}
			start := time.Now()
			require.NoError(t, s.CheckPassword(t.Context(), client, "u", "secret"))
			require.Zero(t, time.Since(start))
		}
	})
}
