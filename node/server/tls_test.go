package server

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/pgwire"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pem  []byte
}

func newCert(t *testing.T, cn string, by *testCA, valid ...time.Duration) *testCA {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: cn}, SerialNumber: big.NewInt(time.Now().UnixNano()), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(append(valid, time.Hour)[0]),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	parent, signer := c, key
	if by != nil {
		parent, signer = by.cert, by.key
	} else {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage, c.ExtKeyUsage = true, true, x509.KeyUsageCertSign, nil
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &testCA{cert: cert, key: key, pem: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}
}

// write puts a certificate and the CAs to trust into a folder, with a time of change.
func (c *testCA) write(t *testing.T, dir string, changed time.Time, cas ...*testCA) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(c.key)
	require.NoError(t, err)
	var ca []byte
	for _, a := range cas {
		ca = append(ca, a.pem...)
	}
	for name, b := range map[string][]byte{"ca.crt": ca, "node.crt": c.pem, "node.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, b, 0o600))
		require.NoError(t, os.Chtimes(path, changed, changed))
	}
}

func open(t *testing.T, dir string, log *slog.Logger) *certificates {
	t.Helper()
	c, err := openCertificates(dir, log)
	require.NoError(t, err)
	return c
}

// handshake runs one between two nodes and returns both sides' errors.
func handshake(t *testing.T, server, client *certificates) (atServer, atClient error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // a pipe has no buffer: alerts would block
	require.NoError(t, err)
	defer l.Close()
	b, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer b.Close()
	a, err := l.Accept()
	require.NoError(t, err)
	defer a.Close()
	require.NoError(t, a.SetDeadline(time.Now().Add(10*time.Second)))
	require.NoError(t, b.SetDeadline(time.Now().Add(10*time.Second)))
	sc, _ := server.peer()
	_, cc := client.peer()
	done := make(chan error, 1)
	go func() {
		s := tls.Server(a, sc)
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		a.Close()
		done <- err
	}()
	c := tls.Client(b, cc)
	atClient = c.Handshake()
	if atClient == nil {
		_, atClient = c.Read(make([]byte, 1)) // with TLS 1.3 a client learns of a refusal here
	}
	b.Close()
	return <-done, atClient
}

func TestOnlyNodesSpeakAsNodes(t *testing.T) {
	ca, other := newCert(t, "ca", nil), newCert(t, "other", nil)
	log := slog.New(slog.DiscardHandler)
	folder := func(cn string, by *testCA, trust ...*testCA) *certificates {
		dir := t.TempDir()
		newCert(t, cn, by).write(t, dir, time.Now(), trust...)
		return open(t, dir, log)
	}
	node := folder(NodeName, ca, ca)
	atServer, atClient := handshake(t, node, folder(NodeName, ca, ca))
	require.NoError(t, atServer)
	require.NoError(t, atClient)

	atServer, _ = handshake(t, node, folder("app", ca, ca))
	require.ErrorContains(t, atServer, `common name "app"`)
	_, atClient = handshake(t, folder("app", ca, ca), node)
	require.ErrorContains(t, atClient, `common name "app"`)
	atServer, _ = handshake(t, node, folder(NodeName, other, ca, other))
	require.Error(t, atServer, "another CA's client")
	_, atClient = handshake(t, folder(NodeName, other, ca, other), node)
	require.Error(t, atClient, "another CA's server")

	// While a CA is exchanged both count.
	atServer, atClient = handshake(t, folder(NodeName, other, ca, other), folder(NodeName, ca, other, ca))
	require.NoError(t, atServer)
	require.NoError(t, atClient)
}

func TestCertificatesAreReadAgain(t *testing.T) {
	ca, dir := newCert(t, "ca", nil), t.TempDir()
	var out bytes.Buffer
	first, second := newCert(t, NodeName, ca), newCert(t, NodeName, ca)
	first.write(t, dir, time.Now().Add(-time.Hour), ca)
	c := open(t, dir, slog.New(slog.NewTextHandler(&out, nil)))
	now := func() string {
		c.checked = time.Time{} // as if certCheckEvery had passed
		crt, _ := c.current()
		return crt.Leaf.SerialNumber.String()
	}
	require.Equal(t, first.cert.SerialNumber.String(), now())
	require.Empty(t, out.String())

	require.NoError(t, os.WriteFile(c.path("node.key"), []byte("half"), 0o600))
	require.Equal(t, first.cert.SerialNumber.String(), now(), "what can't be read changes nothing")
	require.Contains(t, out.String(), "can't be read")

	second.write(t, dir, time.Now().Add(time.Minute), ca)
	require.Equal(t, second.cert.SerialNumber.String(), now())
	require.Contains(t, out.String(), "read the changed certificates")
}

// The metric tells of the certificates in force, also of those that were read later.
func TestCertificateExpiry(t *testing.T) {
	old, ca, dir := newCert(t, "old", nil), newCert(t, "ca", nil, 100*time.Hour), t.TempDir()
	newCert(t, NodeName, ca, -time.Minute).write(t, dir, time.Now().Add(-time.Hour), ca, old)
	c := open(t, dir, slog.New(slog.DiscardHandler))
	reg := prometheus.NewRegistry()
	reg.MustRegister(c.expiry()...)
	hours := func() map[string]float64 {
		c.checked = time.Time{}
		all, err := reg.Gather()
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, "atoll_certificate_expiry_seconds", all[0].GetName())
		out := map[string]float64{}
		for _, m := range all[0].GetMetric() {
			out[m.GetLabel()[0].GetValue()] = m.GetGauge().GetValue() / 3600
		}
		return out
	}
	require.InDelta(t, 100, hours()["ca"], 0.1, "the last CA of the file")
	require.Negative(t, hours()["node"])
	newCert(t, NodeName, ca, 50*time.Hour).write(t, dir, time.Now().Add(time.Minute), ca, old)
	require.InDelta(t, 50, hours()["node"], 0.1)
}

// lobby is an engine that says which user got in, and an authenticator that lets nobody in by a password.
type lobby struct{}

func (lobby) Connect(_ context.Context, p frontend.ConnectParams) (frontend.Session, error) {
	return nil, pgerror.New(pgerrcode.CannotConnectNow, "%s is in", p.User)
}

func (lobby) Credential(context.Context, string, string, bool) (frontend.Credential, error) {
	return frontend.Credential{}, nil
}

// A node's certificate is a login of the superuser; any other one, or none, is no login of anybody.
func TestNodesCertificateLogsIn(t *testing.T) {
	ca, other := newCert(t, "ca", nil), newCert(t, "other", nil)
	folder := func(cn string, by *testCA, valid time.Duration) string {
		dir := t.TempDir()
		newCert(t, cn, by, valid).write(t, dir, time.Now(), ca)
		return dir
	}
	node := folder(NodeName, ca, time.Hour)
	c := open(t, node, slog.New(slog.DiscardHandler))
	srv, err := pgwire.NewServer(pgwire.Config{TLS: c.sql(), RequireTLS: true, Auth: lobby{}, CertificateUser: c.user}, lobby{})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { _ = srv.Close(context.Background()) })
	for _, one := range []struct{ user, dir, want string }{
		{"postgres", node, "postgres is in"},
		{"app", node, `password authentication failed for user "app"`},
		{"postgres", "", "password authentication failed"},
		{"postgres", folder("app", ca, time.Hour), "password authentication failed"},
		{"postgres", folder(NodeName, other, time.Hour), "password authentication failed"},
		{"postgres", folder(NodeName, ca, -time.Minute), "password authentication failed"},
	} {
		url := "postgresql://" + one.user + ":first@" + l.Addr().String() + "/postgres?sslmode=verify-ca&sslrootcert=" + node + "/ca.crt"
		if one.dir != "" {
			url += "&sslcert=" + one.dir + "/node.crt&sslkey=" + one.dir + "/node.key"
		}
		_, err := pgconn.Connect(t.Context(), url)
		require.ErrorContains(t, err, one.want, "%v", one)
	}
}

// A client that waits for nodes to accept its certificate must learn that it has expired: it can't get better
// by itself.
func TestHandshakeTellsOfExpiry(t *testing.T) {
	ca := newCert(t, "ca", nil)
	expired, own, dir := newCert(t, "node", ca, -time.Minute), newCert(t, "node", ca), t.TempDir()
	own.write(t, dir, time.Now(), ca)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{expired.cert.Raw}, PrivateKey: expired.key}}})
	require.NoError(t, err)
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.(*tls.Conn).Handshake()
			_ = c.Close()
		}
	}()
	var invalid x509.CertificateInvalidError
	require.ErrorAs(t, Handshake(t.Context(), dir, l.Addr().String()), &invalid)
	require.Equal(t, x509.Expired, invalid.Reason)
}
