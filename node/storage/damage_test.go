package storage

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
)

// damage flips bytes in the middle of the largest file with a suffix, and returns its path.
func damage(t *testing.T, fs FS, dir, suffix string) string {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	var path string
	var data []byte
	for _, n := range names {
		if !strings.HasSuffix(n, suffix) {
			continue
		}
		f, err := fs.Open(fs.PathJoin(dir, n))
		require.NoError(t, err)
		info, err := f.Stat()
		require.NoError(t, err)
		if int(info.Size()) > len(data) {
			path, data = fs.PathJoin(dir, n), make([]byte, info.Size())
			_, err = f.ReadAt(data, 0)
			require.NoError(t, err)
		}
		require.NoError(t, f.Close())
	}
	require.NotEmpty(t, path)
	at := min(len(data)/2, 40_000)
	for i := range 64 {
		data[at+i] ^= 0xff
	}
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	_, err = f.Write(data)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	return path
}

// noTrace checks that a message is for people.
func noTrace(t *testing.T, err error) {
	t.Helper()
	t.Log(err)
	require.Less(t, len(err.Error()), 700)
	for _, s := range []string{"goroutine ", ".go:", "\n"} {
		require.NotContains(t, err.Error(), s)
	}
}

func TestDamagedTableIsNamed(t *testing.T) {
	fs := MemFS()
	s := openState(t, fs)
	dir := s.Dir()
	key := func(i int) keys.Key { return append(keys.IndexPrefix(keys.FirstUserTable, 1), byte(i)) }
	value := make([]byte, 3000)
	for i := range value {
		value[i] = byte(i * i >> 3)
	}
	for i := range 50 {
		require.NoError(t, s.ApplyRepr(nil, func(w Writer) error { return w.Set(key(i), value) }))
	}
	require.NoError(t, s.Close())
	path := damage(t, fs, dir, ".sst")
	fatal := make(chan error, 1)
	s, err := OpenState(StateOptions{Dir: dir, FS: fs, Small: true, OnFatal: func(err error) { fatal <- err }})
	require.NoError(t, err)
	for i := range 50 {
		_, _, _ = s.Get(key(i))
	}
	err = <-fatal
	noTrace(t, err)
	var damaged *DamagedError
	require.ErrorAs(t, err, &damaged)
	require.Equal(t, path, damaged.Path)
	require.True(t, damaged.Span.Contains(key(7)))
	require.ErrorContains(t, err, "/Table/16384/1/")
	require.ErrorContains(t, err, "start the node again")
	_ = s.CloseWithoutFlush()
}

func TestDamagedWALIsNamed(t *testing.T) {
	fs := MemFS()
	l := openLog(t, fs)
	dir := l.Dir()
	for i := range 100 {
		require.NoError(t, l.SetLocal([]byte{byte(i)}, make([]byte, 3000)))
	}
	require.NoError(t, l.Close())
	path := damage(t, fs, dir, ".log")
	_, err := OpenLog(LogOptions{Dir: dir, FS: fs, Small: true})
	noTrace(t, err)
	require.ErrorContains(t, err, path+", which may hold Raft logs and votes of all ranges of this store, is damaged")
	require.ErrorContains(t, err, "start the node again")
}

// rewrite replaces a file by what change makes of it.
func rewrite(t *testing.T, fs FS, path string, change func([]byte) []byte) {
	t.Helper()
	f, err := fs.Open(path)
	require.NoError(t, err)
	data, err := io.ReadAll(f)
	require.NoError(t, errors.Join(err, f.Close()))
	f, err = fs.Create(path, vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	_, err = f.Write(change(data))
	require.NoError(t, errors.Join(err, f.Close()))
}

// logWithTables makes a log engine with one table file for each list of ranges, and returns their paths.
func logWithTables(t *testing.T, fs FS, tables ...[]keys.RangeID) (dir string, paths []string) {
	t.Helper()
	l := openLog(t, fs)
	flush := func() { require.NoError(t, l.db.Flush()) }
	flush() // what opening wrote
	for _, ranges := range tables {
		for _, id := range ranges {
			log, err := l.RaftLog(id, 1)
			require.NoError(t, err)
			require.NoError(t, log.StoreLog(&raft.Log{Index: 1, Term: 1}))
		}
		flush()
		names, err := fs.List(l.Dir())
		require.NoError(t, err)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
		paths = append(paths, fs.PathJoin(l.Dir(), slices.Max(names)))
	}
	require.NoError(t, l.Close())
	return l.Dir(), paths
}

func TestShortOrMissingLogTableIsNamed(t *testing.T) {
	fs := MemFS()
	dir, paths := logWithTables(t, fs, []keys.RangeID{3, 5})
	rewrite(t, fs, paths[0], func(b []byte) []byte { return b[:len(b)/2] })
	_, err := OpenLog(LogOptions{Dir: dir, FS: fs, Small: true})
	noTrace(t, err)
	require.ErrorContains(t, err, paths[0]+", which holds Raft logs of ranges with IDs from 3 to 5, is damaged")

	fs = MemFS()
	dir, paths = logWithTables(t, fs, []keys.RangeID{7})
	require.NoError(t, fs.Remove(paths[0]))
	_, err = OpenLog(LogOptions{Dir: dir, FS: fs, Small: true})
	noTrace(t, err)
	require.ErrorContains(t, err, paths[0]+", which holds the Raft log of range 7, is damaged: it is missing")
	require.ErrorContains(t, err, "start the node again")
}

// TestDamagedManifestIsNamed: Pebble takes damage in its list of files for the end of the list. It would
// delete the files that are listed behind it, with the log entries and votes in them.
func TestDamagedManifestIsNamed(t *testing.T) {
	fs := MemFS()
	dir, paths := logWithTables(t, fs, []keys.RangeID{3}, []keys.RangeID{4})
	desc, err := pebble.Peek(dir, fs)
	require.NoError(t, err)
	flip := func(b []byte) []byte { b[len(b)/2] ^= 1; return b }
	rewrite(t, fs, desc.ManifestFilename, flip)
	_, err = OpenLog(LogOptions{Dir: dir, FS: fs, Small: true})
	require.ErrorContains(t, err, desc.ManifestFilename+", which lists the files of all ranges of this store, is damaged")
	noTrace(t, err)
	_, err = fs.Stat(paths[1])
	require.NoError(t, err)

	// A crash may leave a part of the last record.
	rewrite(t, fs, desc.ManifestFilename, func(b []byte) []byte { return append(flip(b), b[:10]...) })
	require.NoError(t, openLog(t, fs).Close())
}

func TestReadOnlyFileSystem(t *testing.T) {
	fs := MemFS()
	require.NoError(t, openLog(t, fs).Close())
	readOnly := errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return &os.PathError{Op: "open", Path: op.Path, Err: syscall.EROFS}
		}
		return nil
	}))
	_, err := OpenLog(LogOptions{Dir: "/store/log", FS: readOnly, Small: true})
	noTrace(t, err)
	require.NotErrorIs(t, err, ErrLocked)
	require.ErrorContains(t, err, "read-only")

	l := openLog(t, fs)
	_, err = OpenLog(LogOptions{Dir: "/store/log", FS: fs, Small: true})
	require.ErrorIs(t, err, ErrLocked)
	require.NoError(t, l.Close())
}
