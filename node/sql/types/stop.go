package types

import "context"

// ErrStopped is the error of reading or printing a value that was told to stop.
var ErrStopped = context.Canceled

// WithStop returns a copy of the settings with another Stop.
func (e *Env) WithStop(stop func() bool) *Env {
	with := *e.orDefault()
	with.Stop = stop
	return &with
}

// AppendTextUntil is AppendText for values that may take seconds to print. It fails once stop says so.
func AppendTextUntil(dst []byte, oid OID, d Datum, env *Env, stop func() bool) ([]byte, error) {
	if d.Kind() != KindArray && d.Kind() != KindRecord {
		if dst = AppendText(dst, oid, d, env); oid.IsUser() {
			return dst, env.PrintError()
		}
		return dst, nil
	}
	var err error
	dst = AppendText(dst, oid, d, env.WithStop(func() bool {
		if err == nil && stop() {
			err = ErrStopped
		}
		return err != nil
	}))
	if err == nil {
		err = env.PrintError()
	}
	return dst, err
}

// paceBytes is how much text is read between two questions whether to stop: a millisecond or less for most values.
const paceBytes = 1 << 16

// pace asks now and then whether long work must end. Without stop it never must.
type pace struct {
	stop    func() bool
	spent   int
	stopped bool
}

// spend counts work as much as reading n bytes is, and reports whether it must end.
func (p *pace) spend(n int) bool {
	if p.spent += n; p.spent >= paceBytes && !p.stopped {
		p.spent, p.stopped = 0, p.stop != nil && p.stop()
	}
	return p.stopped
}
