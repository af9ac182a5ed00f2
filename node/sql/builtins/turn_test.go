package builtins

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/types"
)

// pausable is a Turn that knows whether the statement computes.
type pausable struct{ computes bool }

func (p *pausable) Yield(ctx context.Context) error { return ctx.Err() }
func (p *pausable) Pause()                          { p.computes = false }
func (p *pausable) Resume()                         { p.computes = true }

// remote stands for what other nodes answer. It fails the test if a statement that computes asks.
type remote struct {
	Sequences
	Backends
	t     *testing.T
	turn  *pausable
	calls int
}

func (r *remote) asked() {
	r.calls++
	require.False(r.t, r.turn.computes, "it keeps others from computing while it waits")
}

func (r *remote) NextVal(context.Context, types.OID) (int64, error) { r.asked(); return 1, nil }
func (r *remote) IdentityVal(context.Context, types.OID) (int64, error) {
	r.asked()
	return 1, nil
}
func (r *remote) SignalBackend(context.Context, int32, bool) (bool, error) {
	r.asked()
	return true, nil
}
func (r *remote) BlockingPIDs(context.Context, int32) []int32 { r.asked(); return nil }
func (r *remote) ReloadConfig(context.Context) error          { r.asked(); return nil }

func TestFunctionsWaitWithoutATurn(t *testing.T) {
	turn := &pausable{computes: true}
	r := &remote{t: t, turn: turn}
	ctx := &EvalContext{Ctx: t.Context(), Turn: turn, Sequences: r, Backends: r}
	call := func(f Eval) {
		_, err := f(ctx, []types.Datum{types.NewInt(1)})
		require.NoError(t, err)
		require.True(t, turn.computes)
	}
	call(IdentityValue)
	for _, name := range []string{"nextval", "pg_cancel_backend", "pg_terminate_backend", "pg_blocking_pids", "pg_reload_conf"} {
		procs := ProcsByName(name)
		require.NotEmpty(t, procs, name)
		call(procs[0].Fn(procs[0].Args, procs[0].Result))
	}
	require.Equal(t, 6, r.calls)
}
