package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"

	"github.com/cockroachdb/pebble/v2"
)

// InspectState opens a damaged state engine, to tell what the damage affects. It writes nothing.
// A read that meets the damage fails, and others go on. Close it with CloseWithoutFlush.
func InspectState(fs FS, dir string) (*StateEngine, error) {
	e, err := inspect(stateKind, fs, dir)
	return &StateEngine{engine: e}, err
}

// InspectLog is InspectState for a log engine. Close it with Close.
func InspectLog(fs FS, dir string) (*LogEngine, error) {
	e, err := inspect(logKind, fs, dir)
	return &LogEngine{engine: e}, err
}

func inspect(kind string, fs FS, dir string) (*engine, error) {
	o, err := Options{Dir: dir, FS: fs, Small: true, OnFatal: func(error) {}, Logger: slog.New(slog.DiscardHandler)}.withDefaults(kind)
	if err != nil {
		return nil, err
	}
	e := &engine{kind: kind, opts: o, failed: make(chan struct{})}
	if e.lock, err = pebble.LockDirectory(dir, o.FS); err != nil {
		return nil, lockError(dir, err)
	}
	if e.db, err = e.openReadOnly(o.FS); err != nil {
		return nil, errors.Join(err, e.lock.Close())
	}
	return e, nil
}

// openReadOnly opens the database even if some of its table files are damaged or missing.
func (e *engine) openReadOnly(fs FS) (*pebble.DB, error) {
	po := e.pebbleOptions()
	po.FS = fs
	if e.kind == stateKind {
		configureState(po)
	}
	po.ReadOnly, po.DisableConsistencyCheck, po.DisableTableStats = true, true, true
	po.EventListener = &pebble.EventListener{BackgroundError: func(error) {}, DataCorruption: func(pebble.DataCorruptionInfo) {}}
	return pebble.Open(e.opts.Dir, po)
}

// missingTable finds the numbers of missing table files in Pebble's error, which has no fields for them.
var missingTable = regexp.MustCompile(`file (\d+) \(type sstable\) unknown`)

// alsoListing lists files that are not there. Pebble describes its tables only if it has seen all of them.
type alsoListing struct {
	FS
	names []string
}

func (fs alsoListing) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return append(names, fs.names...), err
}

// lostTable returns the first table file that is missing or has the wrong size; nil if it finds none.
// Pebble refuses to open for such a file, but does not say which keys it held.
func (e *engine) lostTable(refusal error) *DamagedError {
	fs := alsoListing{FS: e.opts.FS}
	for _, m := range missingTable.FindAllStringSubmatch(refusal.Error(), -1) {
		fs.names = append(fs.names, m[1]+".sst")
	}
	db, err := e.openReadOnly(fs)
	if err != nil {
		return nil
	}
	defer db.Close()
	levels, err := db.SSTables()
	if err != nil {
		return nil
	}
	for _, level := range levels {
		for _, t := range level {
			path := e.opts.FS.PathJoin(e.opts.Dir, fmt.Sprintf("%s.sst", t.BackingSSTNum))
			switch info, err := e.opts.FS.Stat(path); {
			case errors.Is(err, os.ErrNotExist):
				return e.damagedTable(path, t.Smallest.UserKey, t.Largest.UserKey, errors.New("it is missing"))
			case err == nil && !t.Virtual && uint64(info.Size()) != t.Size: // a virtual table is a part of its file
				return e.damagedTable(path, t.Smallest.UserKey, t.Largest.UserKey, fmt.Errorf("it has %d bytes instead of %d", info.Size(), t.Size))
			}
		}
	}
	return nil
}
