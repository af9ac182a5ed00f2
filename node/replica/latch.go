package replica

import "github.com/atolldb/atoll/node/replica/concurrency"

// latch takes the batch's latches, and makes sure that the range's bounds are still those
// that they were computed with.
func (x *request) latch() error {
	for {
		if err := x.acquire(); err != nil {
			return x.r.waitError(err)
		}
		now := x.r.desc.Load()
		if now == x.desc {
			return nil
		}
		x.unlatch()
		x.desc = now
		if err := x.bounds(); err != nil {
			return err
		}
		x.shape = shape{}
		if err := x.shape.examine(x.ba, now, x.r.limits.BatchRequests); err != nil {
			return err
		}
	}
}

const (
	// largeRead is the size of an answer in bytes from which on reads take turns on the node's cores.
	largeRead = 1 << 20
	// maxTurnsBack bounds how often a large read gives its turn back: beside steady writes it would never
	// have the latches and a turn at once.
	maxTurnsBack = 3
)

// acquire takes the latches, and for a large read a turn on the node's cores. Who waits for a turn holds no
// latches, or writes would wait with it; who waits for latches holds no turn, or other reads would.
func (x *request) acquire() error {
	cores, latches := x.r.cfg.Cores, x.t.latches
	large := !x.shape.write && !x.shape.locks && x.ba.TargetBytes >= largeRead && cores != nil
	for try := 0; ; try++ {
		if large {
			x.doneScan = cores.Scan(x.ctx)
			if err := x.ctx.Err(); err != nil {
				return err
			}
		}
		x.guardBuf = concurrency.LatchGuard{}
		if latches.Enter(&x.guardBuf, x.shape.latches) {
			back := large && try < maxTurnsBack
			if back {
				x.doneScan()
				x.doneScan = nil
			}
			if err := latches.Wait(x.ctx, &x.guardBuf, x.t.over); err != nil {
				return err
			}
			if back {
				if x.doneScan = cores.TryScan(); x.doneScan == nil {
					latches.Release(&x.guardBuf)
					continue
				}
			}
		}
		x.guard = &x.guardBuf
		return nil
	}
}

func (x *request) unlatch() {
	if x.doneScan != nil {
		x.doneScan()
		x.doneScan = nil
	}
	if x.guard != nil {
		x.t.latches.Release(x.guard)
		x.guard = nil
	}
	if x.tracked != nil {
		x.t.closing.leave(x.tracked)
		x.tracked = nil
	}
}
