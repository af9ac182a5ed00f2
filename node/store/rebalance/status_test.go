package rebalance

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzDecodeStatus(f *testing.F) {
	f.Add([]byte{statusVersion, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2})
	whole := Status{said: true, counted: true, Replicas: 3, Leases: 2, Receiving: 1, DiskUsed: 5 << 30, DiskFree: 7 << 30}
	f.Add(whole.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if st := decodeStatus(b); st.counted {
			require.Equal(t, st, decodeStatus(st.encode()))
		}
	})
}
