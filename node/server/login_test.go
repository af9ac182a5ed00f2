package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/rpc/rpctest"
	"github.com/atolldb/atoll/node/sql/ddl"
)

// startSecureNode runs a cluster of one node with certificates, in which postgres has the password
// "secret", and returns its SQL and HTTP addresses.
func startSecureNode(t *testing.T) (sql, web string) {
	t.Helper()
	certs := t.TempDir()
	ca := newCert(t, "ca", nil)
	newCert(t, NodeName, ca).write(t, certs, time.Now(), ca)
	ctx, stop := context.WithCancel(context.Background())
	peer, done := rpctest.FreeAddr(t), make(chan error, 1)
	sql, web = rpctest.FreeAddr(t), rpctest.FreeAddr(t)
	go func() {
		done <- Run(ctx, Config{StoreDir: filepath.Join(t.TempDir(), "store"), Zone: "z", Listen: peer, SQLListen: sql, HTTPListen: web,
			Join: []string{peer}, CertsDir: certs, CacheBytes: 8 << 20, ShutdownGrace: time.Second})
	}()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-done)
	})
	tc := rpc.TCPConfig{Listen: "127.0.0.1:0", Resolve: func(keys.NodeID) (string, bool) { return "", false }}
	tc.ServerTLS, tc.ClientTLS = open(t, certs, nil).peer()
	client, err := rpc.ListenTCP(tc)
	require.NoError(t, err)
	defer client.Close()
	verifier, err := ddl.ScramVerifier("secret")
	require.NoError(t, err)
	eventually(t, func() error {
		_, err := cluster.Init(sqlContext(t), client, "7d2e7b60-3c57-4d0c-a3b8-1f1c2d3e4f50", []string{peer}, verifier)
		return err
	})
	return sql, web
}

// TestPasswordWorksOnceBootstrapped: scripts log in as soon as atoll init has returned, and try only once.
func TestPasswordWorksOnceBootstrapped(t *testing.T) {
	certs := t.TempDir()
	ca := newCert(t, "ca", nil)
	newCert(t, NodeName, ca).write(t, certs, time.Now(), ca)
	peers, sqls := []string{rpctest.FreeAddr(t), rpctest.FreeAddr(t), rpctest.FreeAddr(t)}, []string{rpctest.FreeAddr(t), rpctest.FreeAddr(t), rpctest.FreeAddr(t)}
	for i := range peers {
		c := Config{StoreDir: filepath.Join(t.TempDir(), "store"), Zone: fmt.Sprint("z", i), Listen: peers[i], SQLListen: sqls[i], HTTPListen: rpctest.FreeAddr(t),
			Join: peers, CertsDir: certs, CacheBytes: 8 << 20, ShutdownGrace: time.Second}
		done := make(chan error, 1)
		go func() { done <- Run(t.Context(), c) }()
		t.Cleanup(func() { require.NoError(t, <-done) })
	}
	for range 2 { // to repeat it is harmless
		_, err := Bootstrap(sqlContext(t), "7d2e7b60-3c57-4d0c-a3b8-1f1c2d3e4f50", peers, nil, certs, "secret", func(error) {})
		require.NoError(t, err)
		for _, addr := range sqls {
			mustExec(t, connect(t, "postgres://postgres:secret@"+addr+"/postgres?sslmode=require"), "select 1")
		}
	}
}

// saltOf returns what a node shows of a role before it asks for a proof.
func saltOf(t *testing.T, addr, user string) (salt, iterations string) {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer nc.Close()
	require.NoError(t, nc.SetDeadline(time.Now().Add(sqlTimeout)))
	f := pgproto3.NewFrontend(nc, nc)
	f.Send(&pgproto3.SSLRequest{})
	require.NoError(t, f.Flush())
	_, err = io.ReadFull(nc, make([]byte, 1))
	require.NoError(t, err)
	tc := tls.Client(nc, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a test's own node
	f = pgproto3.NewFrontend(tc, tc)
	f.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": user}})
	require.NoError(t, f.Flush())
	_, err = f.Receive()
	require.NoError(t, err)
	f.Send(&pgproto3.SASLInitialResponse{AuthMechanism: "SCRAM-SHA-256", Data: []byte("n,,n=,r=abcdefghijklmnopqrstuvwx")})
	require.NoError(t, f.Flush())
	m, err := f.Receive()
	require.NoError(t, err)
	c, ok := m.(*pgproto3.AuthenticationSASLContinue)
	require.True(t, ok, "%T", m)
	parts := strings.Split(string(c.Data), ",")
	require.Len(t, parts, 3)
	return parts[1], parts[2]
}

// TestLogins checks what a client without the password learns, and that the pages on the HTTP port take the
// passwords of SQL.
func TestLogins(t *testing.T) {
	addr, web := startSecureNode(t)
	dsn := "postgres://postgres:secret@" + addr + "/postgres?sslmode=require"
	eventually(t, func() error {
		c, err := pgx.Connect(sqlContext(t), dsn)
		if err == nil {
			_ = c.Close(context.Background())
		}
		return err
	})
	admin := connect(t, dsn)
	mustExec(t, admin, `create role watcher login password 'w'; grant pg_monitor to watcher; create role plain login password 'p'; create role nopassword login;
		create table t (id int primary key); create table hidden (id int primary key); grant select on t to plain`)
	for _, user := range []string{"postgres", "plain", "nobody", "nopassword"} {
		salt, iterations := saltOf(t, addr, user)
		again, _ := saltOf(t, addr, user)
		require.Equal(t, salt, again, user)
		require.Equal(t, "i=4096", iterations, user)
		require.Len(t, salt, len("s=")+24, user)
	}
	one, _ := saltOf(t, addr, "nobody")
	other, _ := saltOf(t, addr, "nobody2")
	require.NotEqual(t, one, other)
	_, err := pgx.Connect(sqlContext(t), strings.Replace(dsn, "postgres:secret", "nobody:x", 1))
	requireCode(t, "28P01", err)

	mustExec(t, admin, `create role late login password 'x' valid until '2020-01-01'; create role never login password 'x' valid until '-infinity';
		create role lasting login password 'x' valid until '2120-01-01'; create role forever login password 'x' valid until 'infinity'`)
	for user, ok := range map[string]bool{"late": false, "never": false, "lasting": true, "forever": true} {
		c, err := pgx.Connect(sqlContext(t), strings.Replace(dsn, "postgres:secret", user+":x", 1))
		if ok {
			require.NoError(t, err, user)
			require.NoError(t, c.Close(sqlContext(t)))
		} else {
			requireCode(t, "28P01", err)
		}
	}

	// Everybody may set their own password, and so their own verifier: it must not ask for endless work.
	_, err = connect(t, strings.Replace(dsn, "postgres:secret", "plain:p", 1)).Exec(sqlContext(t),
		"alter role plain password 'SCRAM-SHA-256$9223372036854775807:c2FsdA==$"+strings.Repeat("A", 43)+"=:"+strings.Repeat("A", 43)+"='")
	requireCode(t, "22023", err)

	get := func(url, user, password string) (int, string) {
		client := http.Client{Timeout: sqlTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}} //nolint:gosec // as above
		r, err := http.NewRequestWithContext(sqlContext(t), http.MethodGet, url, nil)
		require.NoError(t, err)
		if user != "" {
			r.SetBasicAuth(user, password)
		}
		resp, err := client.Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode, string(b)
	}
	mustExec(t, admin, `alter table t split at values (305419896)`)
	mustExec(t, admin, `alter table hidden split at values (305419897)`)
	for _, scheme := range []string{"http://", "https://"} {
		for _, c := range []struct {
			path, user, password string
			status               int
		}{
			{"/healthz", "", "", 200}, {"/readyz", "", "", 200}, {"/metrics", "", "", 200}, {"/api/overview", "", "", 200},
			{"/", "", "", 401}, {"/", "postgres", "wrong", 401}, {"/", "nobody", "secret", 401}, {"/", "nopassword", "", 401},
			{"/", "plain", "p", 403}, {"/", "watcher", "w", 200}, {"/", "postgres", "secret", 200},
		} {
			status, body := get(scheme+web+c.path, c.user, c.password)
			require.Equal(t, c.status, status, "%s%s as %s: %s", scheme, c.path, c.user, body)
			require.Equal(t, c.user == "postgres" && status == 200, strings.Contains(body, "12345678"), "%s as %q shows row keys: %s", c.path, c.user, body)
		}
	}
	_, metrics := get("http://"+web+"/metrics", "", "")
	require.Regexp(t, `(?m)^atoll_sql_login_failures_total [1-9]`, metrics)

	// In SQL, a role sees the row keys of the tables that it may read.
	plain := connect(t, strings.Replace(dsn, "postgres:secret", "plain:p", 1))
	for _, view := range []string{"select string_agg(start_key, ' ') from atoll.ranges", "select string_agg(event, ' ') from atoll.events where kind = 'split'"} {
		for _, c := range []struct {
			conn   *pgx.Conn
			hidden bool
		}{{admin, false}, {plain, true}} {
			var text string
			eventually(t, func() error { return c.conn.QueryRow(sqlContext(t), view).Scan(&text) })
			require.Contains(t, text, "12345678", view) // 305419896 is 0x12345678
			require.Equal(t, !c.hidden, strings.Contains(text, "12345679"), "%s: %s", view, text)
		}
	}
}

// The console sends clients on other machines to HTTPS before it asks for a password.
func TestConsoleRedirectsPlainHTTP(t *testing.T) {
	handler := newHTTP(&Server{certs: &certificates{}}, prometheus.NewRegistry(), false)
	for client, remote := range map[string]bool{
		"192.0.2.1:5000": true, "10.0.0.1:5000": true, "[2001:db8::1]:5000": true, "[::ffff:192.0.2.1]:5000": true,
		"127.0.0.1:5000": false, "[::1]:5000": false, "[::ffff:127.0.0.1]:5000": false,
	} {
		for _, scheme := range []string{"http", "https"} {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, scheme+"://node:8080/", nil)
			r.RemoteAddr = client
			handler.ServeHTTP(w, r)
			if remote && scheme == "http" {
				require.Equal(t, http.StatusTemporaryRedirect, w.Code, client)
				require.Equal(t, "https://node:8080/", w.Header().Get("Location"), client)
				require.Empty(t, w.Header().Get("WWW-Authenticate"), client)
			} else { // It gets as far as the password check, for which this node has no SQL layer.
				require.Contains(t, w.Body.String(), "can't check passwords yet", "%s from %s", scheme, client)
			}
		}
	}
}
