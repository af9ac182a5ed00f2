package pgwire

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/sql/frontend"
)

const (
	// inboxBytes is how much is read from a client at a time.
	inboxBytes = 8 << 10
	// freeBodyBytes is what the body of a message may take without being charged. The connection keeps
	// a buffer of that size.
	freeBodyBytes = 64 << 10
)

// inbox reads what a client sends. Bodies of large messages are charged to the session's memory as far as
// they have arrived: a client that only announces them takes nothing from others.
//
// A read that fails for its deadline loses nothing: the next one goes on in the same message.
type inbox struct {
	r       *bufio.Reader
	kind    byte   // of the message in hand
	size    int    // of its body
	have    int    // of that, what has arrived
	partial bool   // there is a message in hand: its header was read, its body not yet
	refusal error  // why it is skipped
	body    []byte // of the last message that did not fit into r
	charged int64
	memory  frontend.Memory // nil: nothing is charged

	bind     pgproto3.Bind
	parse    pgproto3.Parse
	describe pgproto3.Describe
	execute  pgproto3.Execute
	closing  pgproto3.Close
	query    pgproto3.Query
	copyData pgproto3.CopyData
}

func newInbox(r io.Reader) *inbox { return &inbox{r: bufio.NewReaderSize(r, inboxBytes)} }

// refused stands for a message that there was no memory for. It was skipped.
type refused struct {
	pgproto3.Flush // makes it a message
	kind           byte
	err            error
}

// bytewise hands out one byte at a time, so that the reader of the startup messages takes no more than
// those.
type bytewise struct{ r *bufio.Reader }

func (b bytewise) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	c, err := b.r.ReadByte()
	if err != nil {
		return 0, err
	}
	p[0] = c
	return 1, nil
}

// headerBytes is the size of a message's type and length.
const headerBytes = 5

// receive returns the next message, which is valid until the next call. maxBody bounds its size.
func (in *inbox) receive(maxBody int) (pgproto3.FrontendMessage, error) {
	if !in.partial {
		if err := in.begin(maxBody); err != nil {
			return nil, err
		}
	}
	body, err := in.read()
	if err != nil {
		return nil, err
	}
	in.partial = false
	if in.refusal != nil {
		return &refused{kind: in.kind, err: in.refusal}, nil
	}
	msg := in.message(in.kind)
	if err := msg.Decode(body); err != nil {
		return nil, protocolViolation("%s", err.Error())
	}
	return msg, nil
}

// begin reads the header of the next message.
func (in *inbox) begin(maxBody int) error {
	in.free()
	header, err := in.r.Peek(headerBytes)
	if err != nil {
		return err
	}
	kind, size := header[0], int(int32(binary.BigEndian.Uint32(header[1:])))-4
	switch {
	case size < 0:
		return protocolViolation("invalid message length: %d", size+4)
	case size > maxBody:
		return protocolViolation("message of %d bytes is larger than the limit of %d bytes", size, maxBody)
	case in.message(kind) == nil:
		return protocolViolation("unknown message type: %q", kind)
	}
	in.kind, in.size, in.have, in.refusal, in.partial = kind, size, 0, nil, true
	_, err = in.r.Discard(headerBytes)
	return err
}

func (in *inbox) message(kind byte) pgproto3.FrontendMessage {
	switch kind {
	case 'B':
		return &in.bind
	case 'P':
		return &in.parse
	case 'D':
		return &in.describe
	case 'E':
		return &in.execute
	case 'C':
		return &in.closing
	case 'Q':
		return &in.query
	case 'd':
		return &in.copyData
	case 'S':
		return &pgproto3.Sync{}
	case 'H':
		return &pgproto3.Flush{}
	case 'X':
		return &pgproto3.Terminate{}
	case 'F':
		return &pgproto3.FunctionCall{}
	case 'c':
		return &pgproto3.CopyDone{}
	case 'f':
		return &pgproto3.CopyFail{}
	case 'p':
		return &pgproto3.PasswordMessage{}
	}
	return nil
}

// read returns the body of the message in hand. If there is no memory for it, it is skipped.
func (in *inbox) read() ([]byte, error) {
	if in.size <= inboxBytes {
		b, err := in.r.Peek(in.size)
		if err != nil {
			return nil, err
		}
		_, err = in.r.Discard(in.size)
		return b, err
	}
	for in.have < in.size {
		if in.refusal == nil && in.have == len(in.body) {
			in.refusal = in.grow(in.have, in.size)
		}
		var n int
		var err error
		if in.refusal != nil {
			n, err = in.r.Discard(in.size - in.have)
		} else {
			n, err = io.ReadFull(in.r, in.body[in.have:min(in.size, len(in.body))])
		}
		in.have += n
		if err != nil {
			return nil, err
		}
	}
	if in.refusal != nil {
		return nil, nil
	}
	return in.body[:in.size], nil
}

// grow makes the buffer larger, which holds have bytes of size.
func (in *inbox) grow(have, size int) error {
	next := max(freeBodyBytes, 4*have)
	if have > 0 && 2*next > size { // the old buffer is never more than half of the new one
		next = size
	}
	if next > freeBodyBytes && in.memory != nil {
		if err := in.memory.Grow(int64(next)); err != nil {
			return err
		}
	}
	b := make([]byte, next)
	copy(b, in.body[:have])
	in.free()
	if in.body = b; next > freeBodyBytes {
		in.charged = int64(next)
	}
	return nil
}

// free gives the buffer of a large message back.
func (in *inbox) free() {
	if len(in.body) > freeBodyBytes {
		in.body = nil
		// The last message refers to it, or has a copy.
		in.bind, in.parse, in.query, in.copyData = pgproto3.Bind{}, pgproto3.Parse{}, pgproto3.Query{}, pgproto3.CopyData{}
	}
	if in.charged > 0 && in.memory != nil {
		in.memory.Shrink(in.charged)
	}
	in.charged = 0
}
