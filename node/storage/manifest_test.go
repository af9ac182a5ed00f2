package storage

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
)

const flushedValues = 3

func flushedKey(i int) keys.Key { return append(keys.IndexPrefix(keys.FirstUserTable, 1), byte(i)) }

// stateWithEdits returns a closed state engine with one manifest record for each value.
func stateWithEdits(t *testing.T) (fs *CrashFS, dir, manifest string) {
	fs = MemFS()
	s := openState(t, fs)
	for i := range flushedValues {
		require.NoError(t, s.ApplyRepr(nil, func(w Writer) error { return w.Set(flushedKey(i), []byte("value")) }))
		require.NoError(t, s.db.Flush())
	}
	require.NoError(t, s.Close())
	desc, err := pebble.Peek(s.Dir(), fs)
	require.NoError(t, err)
	return fs, s.Dir(), desc.ManifestFilename
}

// readFlushed returns the error that keeps the engine from serving. Without one, no value may be missing.
func readFlushed(t *testing.T, fs FS, dir, what string) error {
	s, err := OpenState(StateOptions{Dir: dir, FS: fs, Small: true, OnFatal: func(error) {}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer func() { _ = s.CloseWithoutFlush() }()
	for i := range flushedValues {
		v, _, err := s.Get(flushedKey(i))
		if err != nil {
			return err
		}
		require.Equal(t, "value", string(v), "value %d was lost without an error: %s", i, what)
	}
	return nil
}

func TestAnyDamageToTheManifestIsNamed(t *testing.T) {
	fs, dir, manifest := stateWithEdits(t)
	whole, err := readManifest(fs, manifest)
	require.NoError(t, err)
	for at := range whole {
		for what, change := range map[string]func([]byte) []byte{
			"a flipped bit": func(b []byte) []byte { b[at] ^= 1; return b },
			"the end":       func(b []byte) []byte { return b[:at] },
			"garbage":       func(b []byte) []byte { return append(b[:at], bytes.Repeat([]byte{^b[at]}, len(b)-at)...) },
		} {
			what = fmt.Sprintf("%s at byte %d of %d", what, at, len(whole))
			damaged := CrashClone(fs, 0, nil)
			rewrite(t, damaged, manifest, change)
			require.ErrorContains(t, readFlushed(t, damaged, dir, what), manifest+", which lists the files of all ranges of this store, is damaged", what)
		}
	}
}

func TestNoFileIsLostSilently(t *testing.T) {
	fs, dir, _ := stateWithEdits(t)
	names, err := fs.List(dir)
	require.NoError(t, err)
	refused := 0
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err != nil || info.IsDir() {
			continue
		}
		removed, emptied := CrashClone(fs, 100, rand.New(rand.NewPCG(1, 2))), CrashClone(fs, 100, rand.New(rand.NewPCG(1, 2)))
		require.NoError(t, removed.Remove(path))
		rewrite(t, emptied, path, func([]byte) []byte { return nil })
		for what, damaged := range map[string]FS{name + " removed": removed, name + " emptied": emptied} {
			if err := readFlushed(t, damaged, dir, what); err != nil {
				t.Log(what)
				noTrace(t, err)
				refused++
			}
		}
	}
	require.Greater(t, refused, 2*flushedValues)
}

// An older binary records nothing, and writes a new manifest at every start.
func TestRecordOfAnotherManifestIsIgnored(t *testing.T) {
	fs, dir, _ := stateWithEdits(t)
	rewrite(t, fs, fs.PathJoin(dir, syncedFile), func([]byte) []byte { return []byte("1 MANIFEST-000000 99999\n") })
	require.NoError(t, readFlushed(t, fs, dir, "a stale record"))
}

// Records that cross the 32 KiB blocks of the manifest must not look damaged.
func TestLongManifestIsWhole(t *testing.T) {
	fs := MemFS()
	s := openState(t, fs)
	defer func() { require.NoError(t, s.Close()) }()
	for i := range 60 {
		key := append(flushedKey(i), strings.Repeat("k", 500+i)...)
		require.NoError(t, s.ApplyRepr(nil, func(w Writer) error { return w.Set(key, nil) }))
		require.NoError(t, s.db.Flush())
		require.NoError(t, openState(t, CrashClone(fs, 50, rand.New(rand.NewPCG(1, 2)))).Close())
	}
	desc, err := pebble.Peek(s.Dir(), fs)
	require.NoError(t, err)
	synced, err := syncedBytes(fs, desc.ManifestFilename)
	require.NoError(t, err)
	require.Greater(t, synced, int64(64<<10))
}

func TestTablesWithoutMarkersAreKept(t *testing.T) {
	fs, dir, _ := stateWithEdits(t)
	names, err := fs.List(dir)
	require.NoError(t, err)
	aside := func(from, to string) {
		for _, name := range names {
			if strings.HasPrefix(name, "marker.") {
				require.NoError(t, fs.Rename(fs.PathJoin(from, name), fs.PathJoin(to, name)))
			}
		}
	}
	aside(dir, "/")
	require.ErrorContains(t, readFlushed(t, fs, dir, "no markers"), dir+"/marker.manifest.* is damaged: it is missing")
	aside("/", dir)
	require.NoError(t, readFlushed(t, fs, dir, "the markers are back"))
}
