package storage

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// ErrRolledBack marks a store that went back in time: it has forgotten votes, log entries or
// promises that other nodes count on. It must never vote again (SAFETY S18).
var ErrRolledBack = errors.New("the store went back in time")

// newestWAL remembers the number of the engine's newest write-ahead log file, in a file beside the
// engine's folder. Pebble opens without complaint when that file is missing, and what it held is
// forgotten.
//
// A crash never looks like a missing file: a file is recorded once its directory entry is synced,
// and it is kept, obsolete or not, until its successor is recorded.
type newestWAL struct {
	vfs.FS // as Pebble has it, but for Remove
	dir    string
	record string

	mu   sync.Mutex
	num  uint64 // 0: none is recorded
	held string // the recorded file, when Pebble wanted to remove it
}

// openNewestWAL fails with ErrRolledBack if the recorded file is missing.
func openNewestWAL(fs FS, dir string) (*newestWAL, error) {
	n := &newestWAL{FS: fs, dir: dir, record: dir + ".newest"}
	b, err := readFile(fs, n.record)
	if errors.Is(err, os.ErrNotExist) {
		return n, nil // a new store, or one of an older binary
	}
	if err != nil {
		return nil, fmt.Errorf("storage: reading %s: %w", n.record, err)
	}
	if n.num, err = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64); err != nil {
		return n, nil // it says nothing, so it accuses nobody; the next file is recorded again
	}
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("storage: listing %s: %w", dir, err)
	}
	for _, name := range names {
		// A later one is as good: an older binary, which records nothing, has run meanwhile.
		if num, _, ok := wal.ParseLogFilename(name); ok && uint64(num) >= n.num {
			return n, nil
		}
	}
	return nil, fmt.Errorf("storage: %w: %s is missing, and with it votes and entries that this node acknowledged (SAFETY S18). Put the file back; or, %s",
		ErrRolledBack, fs.PathJoin(dir, fmt.Sprintf("%06d.log", n.num)), WhatHelps)
}

// Remove implements vfs.FS.
func (n *newestWAL) Remove(path string) error {
	if num, _, ok := wal.ParseLogFilename(n.PathBase(path)); ok {
		n.mu.Lock()
		defer n.mu.Unlock()
		if uint64(num) == n.num {
			n.held = path
			return nil
		}
	}
	return n.FS.Remove(path)
}

// created records a new file, synced. Pebble has synced the file's directory entry, and writes to the
// file only after this.
func (n *newestWAL) created(i pebble.WALCreateInfo) error {
	if i.Err != nil {
		return nil // Pebble reports it
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := replaceFile(n.FS, n.record, fmt.Sprintf("%d\n", i.FileNum)); err != nil {
		return err
	}
	n.num = uint64(i.FileNum)
	held := n.held
	n.held = ""
	if held == "" {
		return nil
	}
	return n.FS.Remove(held)
}
