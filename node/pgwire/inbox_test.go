package pgwire

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// budget is a Memory that counts.
type budget struct{ limit, used, most atomic.Int64 }

func newBudget(limit int64) *budget {
	b := &budget{}
	b.limit.Store(limit)
	return b
}

func (b *budget) Grow(n int64) error {
	if b.used.Load()+n > b.limit.Load() {
		return pgerror.New("53200", "out of memory")
	}
	b.most.Store(max(b.most.Load(), b.used.Add(n)))
	return nil
}

func (b *budget) Shrink(n int64) { b.used.Add(-n) }

// TestInbox reads messages of all sizes that are handled in another way, and from slow clients.
func TestInbox(t *testing.T) {
	var sent []string
	var raw []byte
	for _, size := range []int{0, 1, inboxBytes - 1, inboxBytes, inboxBytes + 1, 20_000, freeBodyBytes, freeBodyBytes + 1, 5 * freeBodyBytes, 1 << 20, 3} {
		text := strings.Repeat(string(rune('a'+len(sent))), size)
		sent = append(sent, text)
		var err error
		raw, err = (&pgproto3.Query{String: text}).Encode(raw)
		require.NoError(t, err)
	}
	for name, slow := range map[string]func(io.Reader) io.Reader{"fast": func(r io.Reader) io.Reader { return r }, "half": iotest.HalfReader, "bytes": iotest.OneByteReader} {
		b := newBudget(1 << 30)
		in := newInbox(slow(bytes.NewReader(raw)))
		in.memory = b
		for i, want := range sent {
			m, err := in.receive(1 << 30)
			require.NoError(t, err)
			require.True(t, want == m.(*pgproto3.Query).String, "%s: message %d of %d bytes", name, i, len(want))
		}
		_, err := in.receive(1 << 30)
		require.ErrorIs(t, err, io.EOF)
		require.Zero(t, b.used.Load())
		require.Less(t, b.most.Load(), int64(1<<20*3/2))
	}
}

// TestAnnouncedMessage: a client that only says that a large message follows takes nothing from others.
func TestAnnouncedMessage(t *testing.T) {
	b := newBudget(1 << 30)
	in := newInbox(io.MultiReader(strings.NewReader("Q\x03\x00\x00\x00"), strings.NewReader(strings.Repeat("x", 100_000))))
	in.memory = b
	_, err := in.receive(1 << 30)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.LessOrEqual(t, b.most.Load(), int64(4*freeBodyBytes))
}

// TestNoMemoryForMessages: a client gets 53200 for what there is no memory for, and goes on.
func TestNoMemoryForMessages(t *testing.T) {
	b := newBudget(200_000)
	_, addr := startEngine(t, Config{}, &fakeEngine{memory: b})
	c := dial(t, addr)
	ctx := testContext(t)
	large := strings.Repeat(" ", 1<<20)
	refused := func(err error) {
		t.Helper()
		var pe *pgconn.PgError
		require.ErrorAs(t, err, &pe)
		require.Equal(t, "53200", pe.Code)
		_, err = c.Exec(ctx, "rows 1").ReadAll()
		require.NoError(t, err)
		require.Zero(t, b.used.Load())
	}
	_, err := c.Exec(ctx, "rows 1"+large).ReadAll()
	refused(err)
	refused(c.ExecParams(ctx, "rows 1"+large, nil, nil, nil, nil).Read().Err)
	refused(c.ExecParams(ctx, "arg", [][]byte{[]byte(large)}, nil, nil, nil).Read().Err)
	// The message fits, but what it is decoded to does not.
	refused(c.ExecParams(ctx, "arg", [][]byte{[]byte(large[:150_000])}, nil, nil, nil).Read().Err)
	require.NoError(t, c.ExecParams(ctx, "arg", [][]byte{[]byte(large[:10_000] + "1")}, nil, nil, nil).Read().Err)
	tag, err := c.CopyFrom(ctx, strings.NewReader("1\n"+large), "copyin") // in pieces
	require.NoError(t, err)
	require.Equal(t, "COPY 1", tag.String())
}
