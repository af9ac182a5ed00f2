package builtins

import (
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
)

func tempFuncs(r *registry) {
	own := func(ec *EvalContext) types.OID {
		if ec.Session == nil {
			return 0
		}
		return ec.Session.Identity().TempSchema
	}
	r.fn(func(ec *EvalContext, _ []types.Datum) (types.Datum, error) { return types.NewInt(int64(own(ec))), nil }, "pg_my_temp_schema")
	r.fn(func(ec *EvalContext, a []types.Datum) (types.Datum, error) {
		other := oidOf(a[0]) != own(ec) && strings.HasPrefix(types.Text(types.OIDRegNamespace, a[0], ec.Env), "pg_temp_")
		return types.NewBool(other), nil
	}, "pg_is_other_temp_schema")
}
