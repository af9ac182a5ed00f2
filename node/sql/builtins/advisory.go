package builtins

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// AdvisoryLock is an advisory lock of the session's database, in one mode.
type AdvisoryLock struct {
	Number int64
	Pair   bool // Number is made of two 32-bit keys
	Shared bool
}

// AdvisoryLocks is what pg_advisory_lock and its kin ask of the session.
type AdvisoryLocks interface {
	// Lock takes a lock, with xact until the transaction ends. With try it returns false instead of waiting.
	Lock(ctx context.Context, l AdvisoryLock, xact, try bool) (bool, error)
	// Unlock reports whether the session had the lock.
	Unlock(ctx context.Context, l AdvisoryLock) (bool, error)
	// UnlockAll releases all locks but those of the transaction.
	UnlockAll(ctx context.Context) error
}

func withAdvisory(f func(ctx context.Context, locks AdvisoryLocks, a []types.Datum) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if ctx.Advisory == nil {
			return types.Null, pgerror.New(pgerrcode.FeatureNotSupported, "advisory locks are not supported here")
		}
		defer ctx.waits()()
		return f(ctx.context(), ctx.Advisory, a)
	}
}

func advisoryLock(a []types.Datum, shared bool) AdvisoryLock {
	if len(a) == 1 {
		return AdvisoryLock{Number: a[0].Int(), Shared: shared}
	}
	return AdvisoryLock{Number: a[0].Int()<<32 | int64(uint32(a[1].Int())), Pair: true, Shared: shared}
}

func advisoryFuncs(r *registry) {
	for mode, shared := range map[string]bool{"": false, "_shared": true} {
		for scope, xact := range map[string]bool{"": false, "_xact": true} {
			for prefix, try := range map[string]bool{"pg": false, "pg_try": true} {
				name := prefix + "_advisory" + scope + "_lock" + mode
				r.fn(withAdvisory(func(ctx context.Context, locks AdvisoryLocks, a []types.Datum) (types.Datum, error) {
					ok, err := locks.Lock(ctx, advisoryLock(a, shared), xact, try)
					if try {
						return types.NewBool(ok), err
					}
					return types.NewString(""), err
				}), name+"_int8", name+"_int4")
			}
		}
		r.fn(withAdvisory(func(ctx context.Context, locks AdvisoryLocks, a []types.Datum) (types.Datum, error) {
			ok, err := locks.Unlock(ctx, advisoryLock(a, shared))
			return types.NewBool(ok), err
		}), "pg_advisory_unlock"+mode+"_int8", "pg_advisory_unlock"+mode+"_int4")
	}
	r.fn(withAdvisory(func(ctx context.Context, locks AdvisoryLocks, _ []types.Datum) (types.Datum, error) {
		return types.NewString(""), locks.UnlockAll(ctx)
	}), "pg_advisory_unlock_all")
}
