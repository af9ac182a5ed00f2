package builtins

import (
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
)

// inetFuncs prints pg_stat_activity.client_addr, which is always the address of one host.
func inetFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return a[0], nil }, "network_host")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if strings.Contains(a[0].Str(), ":") {
			return str(a[0].Str() + "/128")
		}
		return str(a[0].Str() + "/32")
	}, "network_show")
}
