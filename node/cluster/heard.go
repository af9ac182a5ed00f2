package cluster

import (
	"encoding/binary"
	"fmt"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/storage"
)

// A copy of a running node's volume has the boot counter of that run, and the next start raises it as any
// start does. So every node also tells the others, with each heartbeat, how many writes its log engine has
// synced so far (its position), and remembers what they told. A store that began a run at a lower position
// than another node has heard of an earlier run went back in time (SAFETY S18).
//
// A store remembers where each of its runs began: after a second start its position may be higher than
// before it went back.
//
// What is not noticed: a store that lost only what it synced after its last heartbeat (100 ms), while no
// node that heard more of it can be reached. The same holds for the last second before the crash if all
// nodes that heard of it have crashed as well, since what is heard is synced once a second.

// heard is how far a run of another node had come.
type heard struct{ boot, position uint64 }

const heardLen = 4 + 8 + 8

// A run is where a process of this node found the store: its boot counter and the position.
const (
	runLen  = 8 + 8
	maxRuns = 64
)

// loadHeard reads what this store has heard of others.
func (l *Local) loadHeard() error {
	b, ok, err := l.log.GetLocal([]byte(heardKey))
	if err != nil || !ok {
		return err
	}
	if len(b) == 0 || b[0] != wireVersion || len(b[1:])%heardLen != 0 {
		return fmt.Errorf("cluster: local record %s holds %d bytes; the store is damaged or from a newer version", heardKey, len(b))
	}
	l.heardMu.Lock()
	defer l.heardMu.Unlock()
	for b = b[1:]; len(b) > 0; b = b[heardLen:] {
		l.heard[keys.NodeID(binary.BigEndian.Uint32(b))] = heard{binary.BigEndian.Uint64(b[4:]), binary.BigEndian.Uint64(b[12:])}
	}
	return nil
}

// Heard remembers how far a run of another node has come. It is durable within a second.
func (l *Local) Heard(node keys.NodeID, boot, position uint64) {
	l.heardMu.Lock()
	defer l.heardMu.Unlock()
	if h := l.heard[node]; boot > h.boot || boot == h.boot && position > h.position {
		l.heard[node] = heard{boot, max(position, h.position)}
	}
}

// Behind implements rpc.BootRegistry.
func (l *Local) Behind(node keys.NodeID, runs string) bool {
	l.heardMu.Lock()
	h := l.heard[node]
	l.heardMu.Unlock()
	for ; len(runs) >= runLen; runs = runs[runLen:] {
		boot, began := binary.BigEndian.Uint64([]byte(runs)), binary.BigEndian.Uint64([]byte(runs[8:]))
		if boot > h.boot { // the first one after what was heard
			return began < h.position
		}
	}
	return false
}

// nextRun returns the runs of this store with one more.
func (l *Local) nextRun(boot uint64) (string, error) {
	b, ok, err := l.log.GetLocal([]byte(runsKey))
	if err != nil {
		return "", err
	}
	if ok && (len(b) == 0 || b[0] != wireVersion || len(b[1:])%runLen != 0) {
		return "", fmt.Errorf("cluster: local record %s holds %d bytes; the store is damaged or from a newer version", runsKey, len(b))
	}
	var runs []byte
	if ok {
		runs = b[1:]
	}
	if len(runs) >= maxRuns*runLen {
		runs = runs[len(runs)-(maxRuns-1)*runLen:]
	}
	runs = binary.BigEndian.AppendUint64(runs, boot)
	return string(binary.BigEndian.AppendUint64(runs, l.log.OpenedAt())), nil
}

// setHeard writes down what was heard, as part of another write.
func (l *Local) setHeard(u *storage.LocalUpdate) error {
	b := []byte{wireVersion}
	l.heardMu.Lock()
	for n, h := range l.heard {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, h.boot), h.position)
	}
	l.heardMu.Unlock()
	return u.Set([]byte(heardKey), b)
}
