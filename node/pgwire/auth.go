package pgwire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/xdg-go/scram"

	"github.com/atolldb/atoll/node/sql/frontend"
)

// authenticate runs the exchange. A nil error means that the user is who they say.
func (c *conn) authenticate(ctx context.Context, user, database string) error {
	if c.srv.cfg.Auth == nil || c.certified != "" && c.certified == user {
		return nil
	}
	from := sourceOf(c.nc.RemoteAddr(), user)
	if err := c.srv.logins.admit(from); err != nil {
		return err
	}
	cred, err := c.srv.cfg.Auth.Credential(ctx, user, database, c.tls)
	if err != nil || cred.Trust {
		return err
	}
	proved, err := c.exchange(cred.Verifier)
	if err != nil {
		return err
	}
	if !proved {
		return c.srv.logins.refuse(ctx, from, c.nc.RemoteAddr())
	}
	return nil
}

// exchange runs SCRAM and reports whether the client knows the password.
func (c *conn) exchange(verifier string) (proved bool, err error) {
	stored, ok := parseVerifier(verifier)
	if !ok {
		return false, nil
	}
	// PostgreSQL's clients send an empty user name inside SCRAM: the start-up message has it.
	server, err := scram.SHA256.NewServer(func(string) (scram.StoredCredentials, error) { return stored, nil })
	if err != nil {
		return false, err
	}
	mechanisms := []string{scramPlain}
	if c.binding.IsSupported() {
		mechanisms = []string{scramPlus, scramPlain}
	}
	c.send(&pgproto3.AuthenticationSASL{AuthMechanisms: mechanisms})
	mechanism, first, err := c.saslMessage(pgproto3.AuthTypeSASL)
	if err != nil {
		return false, err
	}
	if !slices.Contains(mechanisms, mechanism) {
		return false, protocolViolation("client selected an invalid SASL authentication mechanism %q", mechanism)
	}
	// Without the binding, this still refuses a client if an attacker hid from it that the binding was offered.
	conv := server.NewConversationWithChannelBinding(c.binding)
	if mechanism == scramPlus {
		conv = server.NewConversationWithChannelBindingRequired(c.binding)
	}
	reply, err := conv.Step(first)
	if err != nil {
		return false, nil //nolint:nilerr // a wrong answer is a failed login
	}
	c.send(&pgproto3.AuthenticationSASLContinue{Data: []byte(reply)})
	_, second, err := c.saslMessage(pgproto3.AuthTypeSASLContinue)
	if err != nil {
		return false, err
	}
	reply, err = conv.Step(second)
	if err != nil || !conv.Valid() {
		return false, nil //nolint:nilerr // as above
	}
	c.send(&pgproto3.AuthenticationSASLFinal{Data: []byte(reply)})
	return true, nil
}

// The mechanisms; Plus binds the exchange to the server's certificate.
const (
	scramPlain = "SCRAM-SHA-256"
	scramPlus  = "SCRAM-SHA-256-PLUS"
)

// bound returns the TLS configuration of one connection, which notes the certificate that it shows.
func (c *conn) bound(config *tls.Config) *tls.Config {
	choose := config.GetConfigForClient
	if choose == nil {
		return config
	}
	config = config.Clone()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen, err := choose(hello)
		if err == nil && len(chosen.Certificates) == 1 && chosen.Certificates[0].Leaf != nil {
			// An unusual signature algorithm has no binding; then none is offered.
			shown := []*x509.Certificate{chosen.Certificates[0].Leaf}
			c.binding, _ = scram.NewTLSServerEndpointBinding(&tls.ConnectionState{PeerCertificates: shown})
		}
		return chosen, err
	}
	return config
}

// saslMessage flushes and reads the client's next SASL message, the first with its mechanism.
func (c *conn) saslMessage(authType uint32) (mechanism, data string, err error) {
	if err := c.flush(); err != nil {
		return "", "", err
	}
	if err := c.backend.SetAuthType(authType); err != nil {
		return "", "", err
	}
	msg, err := c.backend.Receive()
	if err != nil {
		return "", "", err
	}
	switch m := msg.(type) {
	case *pgproto3.SASLInitialResponse:
		return m.AuthMechanism, string(m.Data), nil
	case *pgproto3.SASLResponse:
		return "", string(m.Data), nil
	}
	return "", "", protocolViolation("expected a SASL response, got %T", msg)
}

// parseVerifier reads what is stored of a password.
func parseVerifier(text string) (scram.StoredCredentials, bool) {
	v, ok := frontend.ParseVerifier(text)
	return scram.StoredCredentials{
		KeyFactors: scram.KeyFactors{Salt: string(v.Salt), Iters: v.Iterations},
		StoredKey:  v.StoredKey, ServerKey: v.ServerKey,
	}, ok
}

// checkTLS refuses a plain-text session where TLS is required.
func (c *conn) checkTLS(user, database string) error {
	if c.srv.cfg.RequireTLS && !c.tls {
		e := fatal(pgerrcode.InvalidAuthorizationSpecification,
			"connection for user %q to database %q is not encrypted, and this server accepts only TLS", user, database)
		return e.WithHint("%s", fmt.Sprintf("Connect with sslmode=%s.", "verify-full"))
	}
	return nil
}
