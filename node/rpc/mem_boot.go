package rpc

import "errors"

// registry is what an endpoint knows of the boot counters of others (SAFETY S18).
type registry struct {
	boots   BootRegistry
	onStale func(error)
}

// CheckBoots makes the endpoint check, before it speaks to another one, whether that one's store went
// back in time, as connections over TCP do. onStale is as in TCPConfig. Call it before SetIdentity.
func (e *MemNode) CheckBoots(boots BootRegistry, onStale func(error)) {
	e.registry.Store(&registry{boots, onStale})
}

// meeting is what an endpoint thinks of another one.
type meeting struct {
	over chan struct{} // closed when err is known
	err  error
}

// meet lets both endpoints check each other, once. It fails if one of them refuses the other.
func (e *MemNode) meet(o *MemNode) error {
	if e == o || e.Self() == 0 || o.Self() == 0 {
		return nil
	}
	if err := o.admit(e); err != nil {
		if r := e.registry.Load(); r != nil && errors.Is(err, errStaleBoot) && !e.closed() && e.refused.CompareAndSwap(false, true) {
			err = errors.Join(err, r.boots.Refused(err.Error()))
			r.onStale(err)
		}
		return err
	}
	return e.admit(o)
}

// admit checks another endpoint's boot counter.
func (e *MemNode) admit(o *MemNode) error {
	r := e.registry.Load()
	if r == nil {
		return nil
	}
	e.mu.Lock()
	m := e.met[o]
	first := m == nil
	if first {
		m = &meeting{over: make(chan struct{})}
		e.met[o] = m
	}
	e.mu.Unlock()
	if !first {
		<-m.over
		return m.err
	}
	id := o.identity()
	_, _, m.err = checkBoot(r.boots, id, o.nonce)
	if m.err != nil && !errors.Is(m.err, errStaleBoot) { // it is tried again
		e.mu.Lock()
		delete(e.met, o)
		e.mu.Unlock()
	}
	close(m.over)
	return m.err
}
