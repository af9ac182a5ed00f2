package rpc

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelloRoundTrip(t *testing.T) {
	h := hello{minProto: 1, maxProto: 2, id: Identity{"c", 3, 4, "runs"}, nonce: 5, class: Bulk, target: 6, anonymous: true, reject: 7, message: "m", seenBoot: 8}
	h2, err := decodeHello(appendHello(nil, &h))
	require.NoError(t, err)
	require.Equal(t, h, h2)
}

func TestFrameChecksum(t *testing.T) {
	b := appendFrame(nil, &frame{kind: kindRequest, method: MethodKVBatch, id: 5, aux: 6, payload: []byte("payload")})
	var f frame
	require.NoError(t, readFrame(bufio.NewReader(bytes.NewReader(b)), &f))
	require.Equal(t, frame{kind: kindRequest, method: MethodKVBatch, id: 5, aux: 6, payload: []byte("payload")}, f)
	for i := range b {
		c := bytes.Clone(b)
		c[i] ^= 0x10
		require.Error(t, readFrame(bufio.NewReader(bytes.NewReader(c)), &f), "byte %d", i)
	}
}

func FuzzReadFrame(f *testing.F) {
	f.Add(appendFrame(nil, &frame{kind: kindRequest, method: MethodKVBatch, id: 5, payload: []byte("payload")}))
	f.Add([]byte{0xff, 0xff, 0xff, 0x03, 0, 0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		var fr frame
		if readFrame(bufio.NewReader(bytes.NewReader(b)), &fr) == nil {
			out := appendFrame(nil, &fr)
			if !bytes.HasPrefix(b, out) {
				t.Fatalf("%x decodes to %+v, which encodes to %x", b, fr, out)
			}
		}
	})
}

func FuzzHello(f *testing.F) {
	var b bytes.Buffer
	_ = writeHello(&b, &hello{minProto: 1, maxProto: 1, id: Identity{"c", 3, 4, ""}, nonce: 5})
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = readHello(bytes.NewReader(b))
		_, _ = decodeHello(b)
	})
}
