package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/wal"

	"github.com/atolldb/atoll/node/keys"
)

// DamagedError says that a file does not hold what was written to it, or is missing.
type DamagedError struct {
	Dir  string    // the engine's folder
	Path string    // empty: it is not known which file
	Span keys.Span // the data in it, as far as is known
	Err  error

	holds string // what is in the file, where Span does not say it
}

// Error implements error.
func (e *DamagedError) Error() string {
	what := "a file in " + e.Dir
	if e.Path != "" {
		what = e.Path
	}
	if len(e.Span.Key) > 0 {
		what += fmt.Sprintf(", with keys from %s to %s,", e.Span.Key.Pretty(), e.Span.End().Pretty())
	} else if e.holds != "" {
		what += ", " + e.holds + ","
	}
	return fmt.Sprintf("%s is damaged: %v", what, e.Err)
}

// Unwrap returns the cause.
func (e *DamagedError) Unwrap() error { return e.Err }

// WhatHelps ends the message of an error about a store that can't be used as it is. Its commands
// delete nothing, because the node can't know whether other copies of its data are left.
const WhatHelps = "if all other nodes are live and have its data, move the --store folder aside (`mv STORE STORE.old`) " +
	"and start the node again: it joins as a new one. " +
	"If it may be the last copy, keep it: `atoll recover plan --out FILE` shows what would be lost. " +
	`For Kubernetes, see "A store is damaged" in docs/operations.md`

// explain says what an operator can do about an error, where that is known.
func explain(err error) error {
	var damaged *DamagedError
	switch {
	case IsDiskFull(err):
		return fmt.Errorf("the disk is full: free space, then start the node again: %w", err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("the file system is read-only. Linux makes it so after a disk error: look at dmesg, then repair or replace the disk: %w", err)
	case errors.As(err, &damaged):
		return fmt.Errorf("%w. Check the disk and the memory; then, %s", err, WhatHelps)
	}
	return err
}

// lockError says why an engine's folder can't be locked.
func lockError(dir string, err error) error {
	var file *os.PathError
	if errors.As(err, &file) { // the lock file can't even be made
		return fmt.Errorf("storage: %s can't be written to: %w", dir, explain(err))
	}
	return fmt.Errorf("storage: %s: %w by another process (%v); stop it, or use another --store", dir, ErrLocked, err) //nolint:errorlint // the cause is only text: callers must not match it
}

// openError names the file that keeps an engine from opening.
func (e *engine) openError(err error) error {
	if lost := e.lostTable(err); lost != nil {
		err = lost
	} else if pebble.IsCorruptionError(err) {
		err = e.damagedFile(damagedWAL(e.opts.FS, e.opts.Dir), err)
	}
	return e.cannotOpen(err)
}

func (e *engine) cannotOpen(err error) error {
	return fmt.Errorf("storage: opening %s: %w", e.opts.Dir, explain(err))
}

// damagedWAL returns the first write-ahead log file that can't be read to its end; empty if all can.
func damagedWAL(fs FS, dir string) string {
	logs, err := wal.Scan(wal.Dir{FS: fs, Dirname: dir})
	if err != nil {
		return ""
	}
	for i, l := range logs {
		if err := readWAL(l); err != nil && (i < len(logs)-1 || !errors.Is(err, record.ErrUnexpectedEOF)) {
			_, path := l.SegmentLocation(0)
			return path
		}
	}
	return ""
}

func readWAL(l wal.LogicalLog) error {
	r := l.OpenForRead()
	defer r.Close()
	for {
		rec, _, err := r.NextRecord()
		if err == nil {
			_, err = io.Copy(io.Discard, rec)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// corrupted is told by Pebble of a table file that can't be read.
func (e *engine) corrupted(i pebble.DataCorruptionInfo) {
	e.fail(e.damagedTable(i.Path, i.Bounds.Start, i.Bounds.End.Key, i.Details))
}

// damagedFile describes a file whose keys are not known.
func (e *engine) damagedFile(path string, cause error) *DamagedError {
	holds := "which may hold data of all ranges of this store"
	if e.kind == logKind {
		holds = "which may hold Raft logs and votes of all ranges of this store"
	}
	return &DamagedError{Dir: e.opts.Dir, Path: path, Err: cause, holds: holds}
}

// damagedTable describes a table file by its first and its last engine key.
func (e *engine) damagedTable(path string, first, last []byte, cause error) *DamagedError {
	d := e.damagedFile(path, cause)
	if e.kind == stateKind {
		start, _, err := DecodeKey(first)
		end, _, err2 := DecodeKey(last)
		if err == nil && err2 == nil {
			d.Span = keys.Span{Key: start.Clone(), EndKey: end.Next()}
		}
	} else if len(first) >= replicaPrefixLen && len(last) >= replicaPrefixLen && first[0] == entryKind && last[0] == entryKind {
		from, to := binary.BigEndian.Uint64(first[1:]), binary.BigEndian.Uint64(last[1:])
		if d.holds = fmt.Sprintf("which holds the Raft log of range %d", from); from != to {
			d.holds = fmt.Sprintf("which holds Raft logs of ranges with IDs from %d to %d", from, to)
		}
	}
	return d
}
