package group

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/storage"
)

// startKey is the stable key that names the position right before the log's first entry.
var startKey = []byte("AtollLogStart")

// installKey is the stable key that names the position of the snapshot that is being installed; empty
// if there is none. Only it explains a log that ends below the state.
var installKey = []byte("AtollInstall")

// ErrForgotten marks a log that lacks entries which the state proves this replica had: a file is
// missing, or the volume went back in time. Such a replica must not vote (SAFETY S18).
var ErrForgotten = errors.New("the raft log does not fit the replica's state")

// absentEntry is the type of the entry that stands for the position before the log: it has a
// term, but its content is gone. It must never be replicated.
const absentEntry raft.LogType = 0xff

// logStore is a replica's raft log that also answers for the position right before its
// first entry: raft asks for that entry's term when it compares logs, and would send a
// snapshot for want of it.
type logStore struct {
	*storage.RaftLog
	setting storage.Lock // one change of start at a time; held over the sync

	mu       sync.Mutex // never held over a sync: replication reads the log
	start    Position
	booted   uint64 // the applied index at open, for which raft needs no log entry
	voteTerm uint64 // of the vote that raft is about to write
	bytes    int64  // of the entries appended since entries was last counted
	entries  int64
}

func openLog(l *storage.RaftLog) (*logStore, error) {
	s := &logStore{RaftLog: l, setting: storage.NewLock()}
	var err error
	if s.start, err = s.position(startKey); err != nil {
		return nil, err
	}
	return s, nil
}

// position reads a stable key that names a position; the zero one if there is none.
func (s *logStore) position(key []byte) (Position, error) {
	b, err := s.Get(key)
	if err != nil || len(b) == 0 {
		return Position{}, err
	}
	w, _, err := decodeWords(b, 2)
	if err != nil {
		return Position{}, err
	}
	return Position{Index: w[0], Term: w[1]}, nil
}

// Raft's own stable keys for its last vote: the term, then the candidate.
var lastVoteKey, lastVoteForKey = []byte("LastVoteTerm"), []byte("LastVoteCand")

// SetUint64 implements raft.StableStore. Raft writes the term of a vote, then the candidate. Half of that, after a
// crash, would be a vote for the candidate of an earlier term, which raft repeats without a look at the
// candidate's log. So the term waits for the candidate, and a vote costs one sync less.
func (s *logStore) SetUint64(key []byte, v uint64) error {
	if !bytes.Equal(key, lastVoteKey) {
		return s.RaftLog.SetUint64(key, v)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.voteTerm = v
	return nil
}

// Set implements raft.StableStore.
func (s *logStore) Set(key, value []byte) error {
	if !bytes.Equal(key, lastVoteForKey) {
		return s.RaftLog.Set(key, value)
	}
	s.mu.Lock()
	term := s.voteTerm
	s.mu.Unlock()
	return s.SetAll([2][]byte{lastVoteKey, binary.BigEndian.AppendUint64(nil, term)}, [2][]byte{key, value})
}

// Blank reports whether the replica has neither data nor log, and has never voted: nobody can tell it from one
// that was never there. That stays so only while the group is closed.
func (g *Group) Blank() (bool, error) {
	if st := g.fsm.snapshotState(); st.Initialized() {
		return false, nil
	}
	last, err := g.log.LastIndex()
	if err != nil || last > 0 {
		return false, err
	}
	voted, err := g.log.GetUint64(lastVoteKey)
	return voted == 0, err
}

// BeginLog makes the empty log of a replica that begins with a state at p, synced.
func BeginLog(l *storage.RaftLog, p Position) error {
	return l.Set(startKey, encodeWords(p.Index, p.Term))
}

// setStart records the position before the first entry, synced.
func (s *logStore) setStart(p Position) error {
	s.setting.Lock()
	defer s.setting.Unlock()
	s.mu.Lock()
	same := s.start == p
	s.mu.Unlock()
	if same {
		return nil
	}
	if err := s.RaftLog.Set(startKey, encodeWords(p.Index, p.Term)); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.start = p
	return nil
}

// GetLog implements raft.LogStore.
func (s *logStore) GetLog(index uint64, out *raft.Log) error {
	err := s.RaftLog.GetLog(index, out)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Raft asks for the entry before those that it is to send, and then for these. It does not ask
	// before the first one after the applied index that it was opened with: it knows that term, and
	// would take what is said here for an entry to send.
	if index > 1 && index == s.start.Index && index != s.booted+1 {
		*out = raft.Log{Index: index, Term: s.start.Term, Type: absentEntry}
		return nil
	}
	return raft.ErrLogNotFound
}

// checkEntries refuses to send what stands for an entry that is gone: the log may be truncated
// between the moment raft reads the entry before and the moment it reads the first to send. Raft
// tries again, misses the entry before, and sends a snapshot.
func checkEntries(entries []*raft.Log) error {
	for _, e := range entries {
		if e.Type == absentEntry {
			return fmt.Errorf("group: entry %d was truncated while it was read", e.Index)
		}
	}
	return nil
}

// StoreLogs implements raft.LogStore.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if err := s.RaftLog.StoreLogs(logs); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range logs {
		s.bytes += int64(len(l.Data)) + 64
		s.entries++
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// sizeEstimate returns about how many bytes n entries take.
func (s *logStore) sizeEstimate(n uint64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == 0 {
		return 0
	}
	return int64(float64(s.bytes) / float64(s.entries) * float64(n))
}

// reconcile makes the log fit the applied position at open. A snapshot that was being installed when
// the node crashed leaves a log that is older than the state: its tail was never committed. Without
// such a snapshot the log must hold what was applied, or begin right behind it: else the error is
// ErrForgotten, or, where that is known already, the replica goes on from its state.
func (s *logStore) reconcile(applied Position, known bool) error {
	s.mu.Lock()
	s.booted = applied.Index
	start := s.start
	s.mu.Unlock()
	installing, err := s.position(installKey)
	if err != nil {
		return err
	}
	if installing != (Position{}) {
		if installing == applied { // raft has not run since
			if err := s.reset(applied); err != nil {
				return err
			}
			start = applied
		}
		if err := s.RaftLog.Set(installKey, nil); err != nil {
			return err
		}
	}
	misfit, err := s.misfit(applied, start)
	if err != nil {
		return err
	}
	if misfit != "" && !known {
		return fmt.Errorf("group: %w: %s", ErrForgotten, misfit)
	}
	if misfit != "" {
		return s.reset(applied)
	}
	if last, err := s.LastIndex(); err != nil || last > 0 || applied.Index == 0 {
		return err
	}
	return s.setStart(applied)
}

// misfit says what of the applied state the log should have and has not; empty if it fits.
func (s *logStore) misfit(applied, start Position) (string, error) {
	first, err := s.FirstIndex()
	if err != nil {
		return "", err
	}
	last, err := s.LastIndex()
	if err != nil {
		return "", err
	}
	switch {
	case last == 0 && applied == start:
		return "", nil // without data yet, or without an entry since a snapshot
	case last == 0 && start == Position{} && applied == Position{Index: InitialIndex, Term: InitialTerm}:
		return "", nil // a new range
	case last == 0:
		return fmt.Sprintf("it is empty and began behind entry %d, the state ends at %d", start.Index, applied.Index), nil
	case first > applied.Index+1:
		return fmt.Sprintf("it begins at entry %d, the state ends at %d", first, applied.Index), nil
	case last < applied.Index:
		return fmt.Sprintf("it ends at entry %d, the state at %d", last, applied.Index), nil
	case first > applied.Index:
		return "", nil
	}
	var e raft.Log
	if err := s.RaftLog.GetLog(applied.Index, &e); err != nil {
		return "", err
	}
	if e.Term != applied.Term {
		return fmt.Sprintf("entry %d is of term %d, and the one that was applied of %d", applied.Index, e.Term, applied.Term), nil
	}
	return "", nil
}

// beginInstall notes, synced, that the state at p is about to replace what the replica has.
func (s *logStore) beginInstall(p Position) error {
	return s.RaftLog.Set(installKey, encodeWords(p.Index, p.Term))
}

// termAt returns the term of the entry at index, or of the position before the log.
func (s *logStore) termAt(index uint64) (term uint64, known bool) {
	var e raft.Log
	if s.RaftLog.GetLog(index, &e) == nil {
		return e.Term, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start.Term, index > 0 && index == s.start.Index
}

// reset empties the log: the state at p replaces it.
func (s *logStore) reset(p Position) error {
	if err := s.RaftLog.Reset(); err != nil {
		return err
	}
	return s.setStart(p)
}

// truncate removes the entries up to and including p.
// REQUIRES: S16; the state engine has made p durable.
func (s *logStore) truncate(p Position) error {
	// The start is recorded first: after a crash between the two it is inside the log,
	// where it does no harm.
	if err := s.setStart(p); err != nil {
		return err
	}
	if err := s.RaftLog.Truncate(p.Index); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries > 1<<16 { // let the average follow the newer entries
		s.bytes, s.entries = s.bytes/2, s.entries/2
	}
	return nil
}
