package pgwire

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// TestInterruptedFlush: the client gets every byte, in plain text and with TLS.
func TestInterruptedFlush(t *testing.T) {
	const part = 100_000 // several TLS records
	for name, shown := range map[string]*tls.Config{"plain": nil, "TLS": shownCertificate(t)} {
		synctest.Test(t, func(t *testing.T) {
			s, err := NewServer(Config{}, &fakeEngine{})
			require.NoError(t, err)
			ours, theirs := net.Pipe()
			defer theirs.Close()
			c := newConn(s, ours)
			defer ours.Close()
			if shown != nil {
				server, client := tls.Server(c.raw, shown), tls.Client(theirs, &tls.Config{InsecureSkipVerify: true})
				go func() { _ = client.Handshake() }()
				require.NoError(t, server.Handshake())
				synctest.Wait()
				c.nc, theirs = server, client
			}
			flush := func(b byte) chan error {
				done := make(chan error, 1)
				for range part {
					c.out = append(c.out, b)
				}
				go func() { done <- c.flush() }()
				synctest.Wait()
				return done
			}
			start := time.Now()
			done := flush('a')
			c.raw.interrupt()
			require.ErrorIs(t, <-done, errInterrupted)
			require.Equal(t, start, time.Now(), name)
			c.raw.interrupt() // nothing is being sent: the next flush knows nothing of it
			done = flush('b')
			got := make([]byte, 2*part)
			_, err = io.ReadFull(theirs, got)
			require.NoError(t, err)
			require.NoError(t, <-done)
			for i, b := range got {
				require.Equal(t, "ab"[i/part], b, "byte %d", i)
			}
		})
	}
}

// TestInterruptedBetweenFlushes: a statement that does not send when it is canceled must not begin to wait for
// a client that does not read. What follows it is sent.
func TestInterruptedBetweenFlushes(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	ctx := testContext(t)
	var pe *pgconn.PgError
	_, err := c.Exec(ctx, "interrupted").ReadAll()
	require.ErrorAs(t, err, &pe)
	require.Equal(t, "57014", pe.Code)
	require.ErrorAs(t, c.ExecParams(ctx, "interrupted", nil, nil, nil, nil).Read().Err, &pe)
	require.Equal(t, "57014", pe.Code)
	_, err = c.Exec(ctx, "rows 10000").ReadAll()
	require.NoError(t, err)
}
