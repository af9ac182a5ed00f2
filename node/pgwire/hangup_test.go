package pgwire

import (
	"context"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

func needPoll(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells that a peer hung up without reading")
	}
}

// TestPeerHungUp: what a peer has sent is no hang-up, hides none, and stays to be read.
func TestPeerHungUp(t *testing.T) {
	needPoll(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	theirs, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer theirs.Close()
	ours, err := l.Accept()
	require.NoError(t, err)
	defer ours.Close()
	require.False(t, peerHungUp(ours))
	_, err = theirs.Write([]byte("pipelined"))
	require.NoError(t, err)
	require.False(t, peerHungUp(ours))
	require.NoError(t, theirs.(*net.TCPConn).CloseWrite())
	require.Eventually(t, func() bool { return peerHungUp(ours) }, testTimeout, time.Millisecond)
	b := make([]byte, 100)
	n, err := ours.Read(b)
	require.NoError(t, err)
	require.Equal(t, "pipelined", string(b[:n]))
	require.NoError(t, ours.Close())
	require.False(t, peerHungUp(ours))
}

// TestWatchLooksAtLongWork counts how often the watch looks at the socket.
func TestWatchLooksAtLongWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 500 * time.Millisecond
		looks, left, gone := 0, 0, false
		w := hangUpWatch{start: time.Now(), hungUp: func() bool { looks++; return gone }, leave: func() { left++ }}
		work := func(d, interval time.Duration) {
			w.begin(interval)
			time.Sleep(d)
			synctest.Wait()
			w.end()
		}
		for range 1000 {
			work(interval-time.Millisecond, interval)
		}
		work(time.Hour, 0)
		require.Zero(t, looks, "short work, or the setting is 0")
		work(10*interval+time.Millisecond, interval)
		require.Equal(t, 10, looks)
		time.Sleep(time.Hour)
		require.Equal(t, 10, looks, "idle")
		require.False(t, w.armed.Load())

		w.begin(time.Hour)
		w.end()
		gone = true
		work(2*time.Second, interval)
		require.Equal(t, 1, left, "a shorter interval takes effect soon")
		require.Equal(t, 11, looks, "then there is nothing to look at")
	})
}

// TestClientHangsUp: a statement ends with its client, whatever that has sent after it.
func TestClientHangsUp(t *testing.T) {
	needPoll(t)
	for name, c := range map[string]struct {
		cfg  Config
		mode string
	}{"plain": {Config{}, "disable"}, "TLS": {Config{TLS: shownCertificate(t)}, "require"}} {
		t.Run(name, func(t *testing.T) {
			e := &fakeEngine{check: 10 * time.Millisecond}
			s, addr := startEngine(t, c.cfg, e)
			conn, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/db?sslmode="+c.mode)
			require.NoError(t, err)
			fe := conn.Frontend()
			fe.Send(&pgproto3.Query{String: "wait"})
			fe.Send(&pgproto3.Query{String: "rows 1"})
			require.NoError(t, fe.Flush())
			require.Eventually(t, func() bool { return e.waiting.Load() == 1 }, testTimeout, time.Millisecond)
			require.NoError(t, conn.Conn().Close())
			require.Eventually(t, func() bool { return s.Connections() == 0 }, testTimeout, time.Millisecond)
			require.EqualValues(t, 1, e.closed.Load())
		})
	}
}

// TestClientClosesItsSendingSide: it is told why its statement ended, and how to avoid that.
func TestClientClosesItsSendingSide(t *testing.T) {
	needPoll(t)
	for check, code := range map[time.Duration]string{10 * time.Millisecond: "08006", 0: "57P01"} {
		e := &fakeEngine{check: check}
		s, addr := startEngine(t, Config{}, e)
		c := dial(t, addr)
		fe := c.Frontend()
		fe.Send(&pgproto3.Query{String: "wait"})
		require.NoError(t, fe.Flush())
		require.Eventually(t, func() bool { return e.waiting.Load() == 1 }, testTimeout, time.Millisecond)
		require.NoError(t, c.Conn().(*net.TCPConn).CloseWrite())
		if check == 0 { // then only the server's end ends it
			require.NoError(t, s.Close(context.Background()))
		}
		require.NoError(t, c.Conn().SetDeadline(time.Now().Add(testTimeout)))
		m, err := fe.Receive()
		require.NoError(t, err)
		require.IsType(t, &pgproto3.ErrorResponse{}, m)
		require.Equal(t, code, m.(*pgproto3.ErrorResponse).Code)
	}
}
