package storage

import "sync"

// Stall is what a disk does that does not answer.
type Stall uint8

const (
	// Answering is a disk that works.
	Answering Stall = iota
	// Stuck means that nothing is written any more.
	Stuck
	// Mute means that what is written is there after a crash, but nobody hears of it.
	Mute
)

// StallingFS is a file system whose disk can stop to answer: syncs wait until it goes on. It is for
// tests and the simulator.
//
// The engines wait for it around what they sync, but for ingestions. Its files don't, since Pebble holds mutexes while it
// changes log files, and virtual time stands still while a goroutine waits for a mutex.
type StallingFS struct {
	FS

	mu      sync.Mutex
	stall   Stall
	gate    chan struct{} // closed when the disk answers again
	waiting int
}

// NewStallingFS returns fs with a disk that answers.
func NewStallingFS(fs FS) *StallingFS { return &StallingFS{FS: fs} }

// SetStall stops the disk, or lets it go on.
func (s *StallingFS) SetStall(to Stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stall != Answering {
		close(s.gate)
	}
	if s.stall = to; to != Answering {
		s.gate = make(chan struct{})
	}
}

// Waiting reports whether anybody waits for the disk.
func (s *StallingFS) Waiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting > 0
}

// wait returns once the disk does not stall in the given way.
func (s *StallingFS) wait(in Stall) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.stall == in {
		gate := s.gate
		s.waiting++
		s.mu.Unlock()
		<-gate
		s.mu.Lock()
		s.waiting--
	}
}
