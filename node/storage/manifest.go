package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The manifest is Pebble's list of files. Pebble takes any record in it that it can't read for one
// that a crash cut off. It goes on without that record and the later ones, and deletes the files
// that they list. To tell damage from a crash (SAFETY S15), an engine records how much of its manifest
// is synced.
const (
	manifestPrefix = "MANIFEST-"
	syncedFile     = "ATOLL_SYNCED"
	syncedFormat   = "1 %s %d\n" // version, the manifest's name, its synced bytes
)

// manifestRecorder is a file system that keeps syncedFile up to date.
//
// The record follows the manifest's sync, so a crash never looks like damage. Pebble's Sync returns
// only after the record is durable, so no file is deleted because of an edit that is not covered.
type manifestRecorder struct{ vfs.FS }

// Create implements vfs.FS.
func (fs manifestRecorder) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(path, category)
	if err != nil || !strings.HasPrefix(fs.PathBase(path), manifestPrefix) {
		return f, err
	}
	return &manifestFile{File: f, fs: fs.FS, path: path}, nil
}

// manifestFile is a manifest that Pebble appends to, one edit at a time.
type manifestFile struct {
	vfs.File
	fs      FS
	path    string
	written int64
}

// Write implements vfs.File.
func (f *manifestFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.written += int64(n)
	return n, err
}

// Sync implements vfs.File.
func (f *manifestFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	return replaceFile(f.fs, f.fs.PathJoin(f.fs.PathDir(f.path), syncedFile), fmt.Sprintf(syncedFormat, f.fs.PathBase(f.path), f.written))
}

// syncedBytes returns how much of a manifest was synced. It returns 0 if that is not known: an older
// binary wrote the manifest, or a crash came just before Pebble switched to the next one.
func syncedBytes(fs FS, manifest string) (int64, error) {
	b, err := readFile(fs, fs.PathJoin(fs.PathDir(manifest), syncedFile))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	var name string
	var synced int64
	if n, _ := fmt.Sscanf(string(b), syncedFormat, &name, &synced); n != 2 || name != fs.PathBase(manifest) {
		return 0, nil
	}
	return synced, nil
}

// checkManifest returns a DamagedError if Pebble would open the engine without edits that were synced.
func (e *engine) checkManifest(desc *pebble.DBDesc) error {
	fs, path := e.opts.FS, desc.ManifestFilename
	damaged := func(format string, args ...any) error {
		return &DamagedError{Dir: e.opts.Dir, Path: path, holds: "which lists the files of all ranges of this store", Err: fmt.Errorf(format, args...)}
	}
	if err := e.checkMarkers(desc); err != nil || !desc.Exists {
		return err
	}
	data, err := readManifest(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return damaged("it is missing")
	}
	if err != nil {
		return err
	}
	synced, err := syncedBytes(fs, path)
	if err != nil {
		return err
	}
	readable := readableBytes(data)
	if readable < synced {
		return damaged("%d bytes were synced, but only the first %d can be read", synced, readable)
	}
	// Pebble syncs each record before it writes the next, so a crash can cut off only the last.
	if hasRecordAfter(data, readable) {
		return damaged("the record at byte %d can't be read, but a later one can", readable)
	}
	return nil
}

// checkMarkers looks for the two files that name the manifest and the format. Without the first, Pebble
// starts empty and deletes all tables. A new engine gets the first, then the second, and then tables.
func (e *engine) checkMarkers(desc *pebble.DBDesc) error {
	names, err := e.opts.FS.List(e.opts.Dir)
	if err != nil {
		return err
	}
	hasFormat := desc.FormatMajorVersion != pebble.FormatDefault
	hasTables := slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") })
	var missing string
	switch {
	case !desc.Exists && (hasFormat || hasTables):
		missing = "marker.manifest.*"
	case !hasFormat && hasTables:
		missing = "marker.format-version.*"
	default:
		return nil
	}
	return &DamagedError{Dir: e.opts.Dir, Path: e.opts.FS.PathJoin(e.opts.Dir, missing), Err: errors.New("it is missing")}
}

func readManifest(fs FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// readableBytes returns the offset of the first record that can't be read, or of the end.
func readableBytes(manifest []byte) int64 {
	r := record.NewReader(bytes.NewReader(manifest), 0)
	for {
		if at := r.Offset(); skipRecord(r) != nil {
			return at
		}
	}
}

func hasRecordAfter(manifest []byte, offset int64) bool {
	// A record's header is a checksum (4 bytes), a length (2) and a type.
	const typeAt, wholeRecord = 6, 1
	for i := int(offset) + 1; i+typeAt < len(manifest); i++ {
		if manifest[i+typeAt] == wholeRecord && skipRecord(record.NewReader(bytes.NewReader(manifest[i:]), 0)) == nil {
			return true
		}
	}
	return false
}

func skipRecord(r *record.Reader) error {
	rec, err := r.Next()
	if err == nil {
		_, err = io.Copy(io.Discard, rec)
	}
	return err
}
