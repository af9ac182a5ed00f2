package rebalance

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
)

// TestStatusFormats fixes the bytes of each cluster version. Never change them.
func TestStatusFormats(t *testing.T) {
	st := Status{said: true, counted: true, Oldest: hlc.Timestamp{WallNanos: 9, Logical: 8}, Replicas: 3, Leases: 2, Receiving: 1, DiskUsed: 5, DiskFree: 7, CPU: 0.5, Cores: 2}
	for version, want := range map[clusterversion.Version]string{
		clusterversion.Baseline:       "01 0000000000000009 00000008 00000003 00000002 00000001 0000000000000005 0000000000000007 3fe0000000000000 4000000000000000",
		clusterversion.NumberedStatus: "02 0809 1008 1803 2002 2801 3005 3807 4080808080808080f03f 48808080808080808040",
	} {
		b, err := hex.DecodeString(strings.ReplaceAll(want, " ", ""))
		require.NoError(t, err)
		require.Equal(t, b, st.encode(version))
		require.Equal(t, st, decodeStatus(b))
	}
}

func FuzzDecodeStatus(f *testing.F) {
	f.Add([]byte{statusPositional, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2})
	whole := Status{said: true, counted: true, Replicas: 3, Leases: 2, Receiving: 1, DiskUsed: 5 << 30, DiskFree: 7 << 30}
	f.Add(whole.encode(clusterversion.Baseline))
	f.Add(whole.encode(clusterversion.NumberedStatus))
	f.Fuzz(func(t *testing.T, b []byte) {
		if st := decodeStatus(b); st.counted {
			require.Equal(t, st, decodeStatus(st.encode(clusterversion.Baseline)))
			require.Equal(t, st, decodeStatus(st.encode(clusterversion.NumberedStatus)))
		}
	})
}
