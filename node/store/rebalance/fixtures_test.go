package rebalance

import (
	"testing"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	check := func(name string, active clusterversion.Version) {
		wiretest.Check(f, name, func(st *Status) []byte { return st.encode(active) }, func(b []byte) (Status, error) { return decodeStatus(b), nil },
			wiretest.Samples(func(st *Status) { st.said, st.counted = true, true })...)
	}
	check("Status", clusterversion.Baseline)
	check("NumberedStatus", clusterversion.NumberedStatus)
}
