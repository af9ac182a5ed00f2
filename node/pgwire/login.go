package pgwire

import (
	"context"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/xdg-go/scram"
)

// Bounds of what is remembered of failed logins, and of what they cost.
const (
	freeFailures   = 5 // before the next refusal is delayed
	minRefusalWait = 100 * time.Millisecond
	maxRefusalWait = 2 * time.Second
	// The wait does not slow down a guesser with many connections. So a user has room for one wrong password from a
	// network per guessCost, and for maxGuessDebt of them ahead of time. Beyond that, all logins are refused.
	guessCost       = time.Second / 25
	maxGuessDebt    = 2 * time.Second
	maxUserBytes    = 63 // no role has a longer name
	forgetFailures  = 10 * time.Minute
	maxFailureUsers = 10_000
	logFailureEvery = time.Second
	// maxPasswordChecks is how many passwords are hashed at once. One takes a core for up to a second
	// (frontend.MaxScramIterations). In SQL, the clients do that work.
	maxPasswordChecks = 1
)

// logins slows the guessing of passwords down. Failures count for a user and the network that they come
// from, so that nobody can lock a user out from elsewhere. Many clients may share a network's address, behind a NAT or
// a load balancer: one of them with an old password must not keep the others out. So it is the refusal that waits,
// and the right password passes at once.
type logins struct {
	log      *slog.Logger
	failures prometheus.Counter
	checks   chan struct{} // has an element for each password that is being hashed

	mu       sync.Mutex
	recent   map[loginSource]*failedLogins
	logged   time.Time
	unlogged int
}

type loginSource struct {
	network netip.Prefix
	user    string
}

type failedLogins struct {
	count int
	last  time.Time
	paid  time.Time // when there was room for all so far, at one per guessCost
}

func newLogins(log *slog.Logger) *logins {
	return &logins{log: log, recent: map[loginSource]*failedLogins{}, checks: make(chan struct{}, maxPasswordChecks),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_sql_login_failures_total",
			Help: "Logins refused for a wrong password or an unknown role, those of the console included."})}
}

// sourceOf takes IPv6 clients by their /64: one client has that many addresses.
func sourceOf(client net.Addr, user string) loginSource {
	s := loginSource{user: strings.Clone(user[:min(len(user), maxUserBytes)])} // it is kept
	if ap, err := netip.ParseAddrPort(client.String()); err == nil {
		bits := 64
		if ap.Addr().Unmap().Is4() {
			bits = 32
		}
		s.network, _ = ap.Addr().Unmap().WithZone("").Prefix(bits)
	}
	return s
}

// admit refuses a login where too many passwords are guessed.
func (l *logins) admit(from loginSource) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.recent[from]; f != nil && time.Until(f.paid) > maxGuessDebt {
		return fatal(pgerrcode.InvalidAuthorizationSpecification, "too many failed logins of user %q from this address", from.user).
			WithHint("Try again in a few seconds.")
	}
	return nil
}

// refuse counts a failed login, and returns its error when the client may have it.
func (l *logins) refuse(ctx context.Context, from loginSource, client net.Addr) error {
	t := time.NewTimer(l.failed(from, client))
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
	return fatal(pgerrcode.InvalidPassword, "password authentication failed for user %q", from.user)
}

// failed counts a failed login, and returns how long its refusal has to wait.
func (l *logins) failed(from loginSource, client net.Addr) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures.Inc()
	now := time.Now()
	f := l.recent[from]
	if f == nil || now.Sub(f.last) > forgetFailures {
		l.makeRoom(now)
		f = &failedLogins{}
		l.recent[from] = f
	}
	f.count, f.last = f.count+1, now
	if f.paid.Before(now) {
		f.paid = now
	}
	f.paid = f.paid.Add(guessCost)
	if now.Sub(l.logged) < logFailureEvery {
		l.unlogged++
	} else {
		l.log.Warn("login failed: wrong password, or no such role", "user", from.user, "client", client.String(), "failures", f.count, "not_logged_before", l.unlogged)
		l.logged, l.unlogged = now, 0
	}
	if f.count <= freeFailures {
		return 0
	}
	return min(minRefusalWait<<min(f.count-freeFailures-1, 10), maxRefusalWait)
}

// makeRoom forgets old failures, or any if all are new. REQUIRES: l.mu.
func (l *logins) makeRoom(now time.Time) {
	if len(l.recent) < maxFailureUsers {
		return
	}
	for from, f := range l.recent {
		if now.Sub(f.last) > forgetFailures {
			delete(l.recent, from)
		}
	}
	for from := range l.recent {
		if len(l.recent) < maxFailureUsers {
			return
		}
		delete(l.recent, from)
	}
}

// CheckPassword is a login without a connection to SQL: for the pages on the HTTP port. It fails as
// a login does.
func (s *Server) CheckPassword(ctx context.Context, client net.Addr, user, password string) error {
	from := sourceOf(client, user)
	if err := s.logins.admit(from); err != nil {
		return err
	}
	cred, err := s.cfg.Auth.Credential(ctx, user, "", true)
	if err != nil {
		return err
	}
	proved := cred.Trust
	if !proved {
		if proved, err = s.logins.check(ctx, cred.Verifier, password); err != nil {
			return err
		}
	}
	if !proved {
		return s.logins.refuse(ctx, from, client)
	}
	return nil
}

// check hashes a password when its turn comes, and reports whether it is the right one.
func (l *logins) check(ctx context.Context, verifier, password string) (bool, error) {
	select {
	case l.checks <- struct{}{}:
	case <-ctx.Done():
		return false, fmt.Errorf("others are being checked: %w", ctx.Err())
	}
	defer func() { <-l.checks }()
	return matches(verifier, password), nil
}

func matches(verifier, password string) bool {
	want, ok := parseVerifier(verifier)
	if !ok {
		return false
	}
	c, err := scram.SHA256.NewClient("", password, "")
	if err != nil { // no text by SASLprep: its bytes count, as in PostgreSQL
		c, err = scram.SHA256.NewClientUnprepped("", password, "")
	}
	if err != nil {
		return false
	}
	got, err := c.GetStoredCredentialsWithError(want.KeyFactors)
	return err == nil && subtle.ConstantTimeCompare(got.StoredKey, want.StoredKey) == 1
}
