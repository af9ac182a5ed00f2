package builtins

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Notifications is what pg_notify and its kin ask of the session.
type Notifications interface {
	// Notify sends a message when the transaction commits.
	Notify(channel, payload string) error
	// Channels returns those that the session listens to.
	Channels() []string
	// QueueUsage returns which part of their bound the node's queues take.
	QueueUsage() float64
}

func errNoNotifications() error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "notifications are not supported here")
}

func notifyFuncs(r *registry) {
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if ctx.Notifications == nil {
			return types.Null, errNoNotifications()
		}
		var text [2]string // NULL counts as empty
		for i, d := range a {
			if !d.IsNull() {
				text[i] = d.Str()
			}
		}
		return types.NewString(""), ctx.Notifications.Notify(text[0], text[1])
	}, "pg_notify")
	r.fn(func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
		if ctx.Notifications == nil {
			return types.Null, errNoNotifications()
		}
		return types.NewFloat(ctx.Notifications.QueueUsage()), nil
	}, "pg_notification_queue_usage")
	r.set(func(ctx *EvalContext, _ []types.Datum, emit func([]types.Datum) (bool, error)) error {
		if ctx.Notifications == nil {
			return errNoNotifications()
		}
		for _, name := range ctx.Notifications.Channels() {
			if more, err := emit([]types.Datum{types.NewString(name)}); err != nil || !more {
				return err
			}
		}
		return nil
	}, "pg_listening_channels")
}
