package catalog

import (
	"context"
	"errors"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// errLockTimeout is the cause of a wait's end after lock_timeout.
var errLockTimeout = errors.New("lock timeout")

// LimitWaits bounds each wait for other transactions by lock_timeout, as it is at the time; a result
// of 0 does not bound it.
func (c *Collection) LimitWaits(timeout func() time.Duration) { c.lockTimeout = timeout }

// LockTimeout returns what bounds each wait now; 0: nothing does.
func (c *Collection) LockTimeout() time.Duration {
	if c.lockTimeout == nil {
		return 0
	}
	return c.lockTimeout()
}

// waiting runs f, which may wait for other transactions.
func (c *Collection) waiting(ctx context.Context, f func(context.Context) error) error {
	limit := c.LockTimeout()
	if limit <= 0 {
		return f(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errLockTimeout)
	defer cancel()
	err := f(ctx)
	if err != nil && ctx.Err() != nil && errors.Is(context.Cause(ctx), errLockTimeout) {
		return pgerror.Wrap(err, pgerrcode.LockNotAvailable, "canceling statement due to lock timeout")
	}
	return err
}

// getLocked reads a key and locks it.
func (c *Collection) getLocked(ctx context.Context, key keys.Key) (r kv.GetResponse, err error) {
	err = c.waiting(ctx, func(ctx context.Context) error {
		r, err = c.t.Get(ctx, key, true)
		return err
	})
	return r, err
}
