package session

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/txn"
)

// Credential implements frontend.Authenticator: the role's SCRAM verifier.
func (e *Engine) Credential(ctx context.Context, user, _ string, _ bool) (frontend.Credential, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	t := e.cfg.DB.NewTxn(txn.Options{ReadOnly: true, Name: "authentication"})
	defer func() { _ = t.Rollback(ctx) }()
	role, err := catalog.LoginRole(ctx, catalogTxn{t: t}, user)
	if err != nil {
		return frontend.Credential{}, err
	}
	if role != nil && role.Verifier != "" && !expired(role) {
		return frontend.Credential{Verifier: role.Verifier}, nil
	}
	secret, err := e.loginSecret(ctx)
	return frontend.Credential{Verifier: decoyVerifier(secret, user)}, err
}

// expired reports whether a role's password is past its VALID UNTIL.
func expired(r *catalog.Role) bool {
	return r.ValidUntil != 0 && r.ValidUntil < time.Since(pgtime.TimeFromTimestamp(0)).Microseconds()
}

func (e *Engine) loginSecret(ctx context.Context) ([]byte, error) {
	if s := e.secret.Load(); s != nil {
		return *s, nil
	}
	s, err := catalog.LoginSecret(ctx, e.cfg.CatalogDB)
	if err == nil {
		e.secret.Store(&s)
	}
	return s, err
}

// decoyVerifier is that of a role that does not exist: no password fits it, and it is the same at each
// try and on each node.
func decoyVerifier(secret []byte, user string) string {
	part := func(what string) []byte {
		h := hmac.New(sha256.New, secret)
		h.Write([]byte(what + "\x00" + user))
		return h.Sum(nil)
	}
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", ddl.ScramIterations, b64(part("salt")[:ddl.ScramSaltBytes]), b64(part("stored")), b64(part("server")))
}

// Watcher says what a role may see of the cluster: nothing, the state of nodes and ranges (members of
// pg_monitor), or row keys too (superusers).
func (e *Engine) Watcher(ctx context.Context, user string) (state, keys bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	err = e.cfg.Catalog.Run(ctx, "console", func(ctx context.Context, c *catalog.Collection) error {
		role, err := c.ResolveRole(ctx, user)
		if err != nil || role == nil {
			return err
		}
		in, err := c.InheritedBy(ctx, role.ID)
		state, keys = role.Login && (role.Superuser || in[catalog.MonitorRole]), role.Login && role.Superuser
		return err
	})
	return state, keys, err
}
