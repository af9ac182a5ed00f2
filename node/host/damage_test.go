package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

func TestDamageNamesFileRangesAndCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, fatal := storage.MemFS(), make(chan error, 10)
		nodes, _ := startVirtual(t, func(c *Config) { c.FS, c.OnFatal = fs, func(err error) { fatal <- err } }, 0)
		state, key := nodes[0].Engines.State, keys.TablePrefix(100)
		value := make([]byte, 12_000) // incompressible, so that it fills most of the file
		_, _ = rand.Read(value)
		write(t, nodes[0], key, string(value))
		require.NoError(t, state.Flush())
		synctest.Wait() // for compactions

		names, err := fs.List(state.Dir())
		require.NoError(t, err)
		names = slices.DeleteFunc(names, func(name string) bool {
			info, err := fs.Stat(fs.PathJoin(state.Dir(), name))
			return err != nil || !strings.HasSuffix(name, ".sst") || info.Size() < int64(len(value))
		})
		require.Len(t, names, 1)
		path := fs.PathJoin(state.Dir(), names[0])
		f, err := fs.OpenReadWrite(path, "")
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, 64), int64(len(value)/2))
		require.NoError(t, errors.Join(err, f.Close()))

		require.Error(t, send(t, nodes[0], &kv.GetRequest{Key: key}))
		require.NotEmpty(t, fatal)
		err = <-fatal
		t.Log(err)
		assert.Regexp(t, `ranges with data in it: \[(1 )?2\]`, err.Error()) // the meta range may share the file
		for _, want := range []string{path, "is damaged", "`mv STORE STORE.old`", "last copy", "`atoll recover plan"} {
			assert.ErrorContains(t, err, want)
		}
	})
}

// TestDamageAtStartNamesRanges: a node that starts has no replicas yet that it could ask for their keys.
func TestDamageAtStartNamesRanges(t *testing.T) {
	overwrite := func(fs storage.FS, path string, size int64) error {
		f, err := fs.OpenReadWrite(path, "")
		if err != nil {
			return err
		}
		_, err = f.WriteAt(make([]byte, size), 0)
		return errors.Join(err, f.Close())
	}
	remove := func(fs storage.FS, path string, _ int64) error { return fs.Remove(path) }
	for name, c := range map[string]struct {
		state bool // the file holds the range's own state, and none of its rows
		harm  func(fs storage.FS, path string, size int64) error
	}{
		"state is overwritten": {true, overwrite},
		"state is missing":     {true, remove},
		"rows are missing":     {false, remove},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cfg Config
				nodes, net := startVirtual(t, func(c *Config) { cfg = *c }, 0)
				n, key := nodes[0], keys.TablePrefix(100)
				for _, at := range []keys.Key{keys.TablePrefix(200), key} {
					require.NoError(t, send(t, n, &kv.AdminSplitRequest{SplitKey: at}))
					write(t, n, at, "v") // waits for the new range
				}
				d, _ := n.Store.RangeAt(key)
				if c.state {
					key = keys.RangeLocal(d.RangeID, "a") // the applied index
				}
				n.Close()
				nodes[0] = nil
				path, size := addTable(t, cfg.FS, n.Engines.State.Dir(), key)
				require.NoError(t, c.harm(cfg.FS, path, size))

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				cfg.OnFatal = func(error) { cancel() } // as the server does
				cfg.Listen = func(func(keys.NodeID) (string, bool), rpc.BootRegistry) (Network, error) {
					return net.Listen("again"), nil
				}
				var err error
				nodes[0], err = Open(ctx, cfg)
				t.Log(err)
				for _, want := range []string{path, "is damaged", "`mv STORE STORE.old`", fmt.Sprintf("(ranges with data in it: [%d])", d.RangeID)} {
					assert.ErrorContains(t, err, want)
				}
			})
		})
	}
}

// addTable gives a state engine that is closed a file with nothing but one key, whose value stays.
func addTable(t *testing.T, fs storage.FS, dir string, key keys.Key) (path string, size int64) {
	t.Helper()
	state, err := storage.OpenState(storage.StateOptions{Dir: dir, FS: fs, Small: true})
	require.NoError(t, err)
	value, _, err := state.Get(key)
	require.NoError(t, err)
	synctest.Wait() // for compactions
	before, err := fs.List(dir)
	require.NoError(t, err)
	table, err := state.NewTable("one")
	require.NoError(t, err)
	require.NoError(t, errors.Join(table.Set(storage.EncodeKey(nil, key), value), table.Finish(), state.Ingest(table), state.Close()))
	names, err := fs.List(dir)
	require.NoError(t, err)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") || slices.Contains(before, name) })
	require.Len(t, names, 1)
	path = fs.PathJoin(dir, names[0])
	info, err := fs.Stat(path)
	require.NoError(t, err)
	return path, info.Size()
}

func TestNamingRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := startVirtual(t, func(*Config) {}, 0)
		n, table := nodes[0], keys.TablePrefix
		split := func(key keys.Key) keys.RangeID {
			require.NoError(t, send(t, n, &kv.AdminSplitRequest{SplitKey: key}))
			write(t, n, key, "v") // waits for the new range
			d, ok := n.Store.RangeAt(key)
			require.True(t, ok)
			return d.RangeID
		}
		a, b := split(table(100)), split(table(200))
		damaged := func(first, last keys.Key) error {
			return fmt.Errorf("state engine: %w", &storage.DamagedError{Path: "7.sst", Span: keys.Span{Key: first, EndKey: last.Next()}})
		}
		record := keys.TxnRecord(table(150), [16]byte{1})
		for name, c := range map[string]struct {
			node *Node
			err  error
			want []keys.RangeID
		}{
			"one range":             {n, damaged(table(100), table(199)), []keys.RangeID{a}},
			"two ranges":            {n, damaged(table(150), table(200)), []keys.RangeID{a, b}},
			"transaction records":   {n, damaged(record, record), []keys.RangeID{a}},
			"range-local state":     {n, damaged(keys.RangeLocal(b, "a"), keys.RangeLocal(b, "z")), []keys.RangeID{b}},
			"unknown keys":          {n, &storage.DamagedError{Path: "7.log"}, nil},
			"another error":         {n, errors.New("the disk is full"), nil},
			"the store is not open": {&Node{}, damaged(table(100), table(199)), nil},
		} {
			var got error
			c.node.namingRanges(func(err error) { got = err })(c.err)
			want := c.err.Error()
			if c.want != nil {
				want += fmt.Sprintf(" (ranges with data in it: %v)", c.want)
			}
			assert.EqualError(t, got, want, name)
			assert.ErrorIs(t, got, c.err, name)
		}
		require.Nil(t, n.namingRanges(nil), "without a callback, an engine that fails must panic")
	})
}

func TestDataWithoutAnIdentityIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cfg Config
		nodes, net := startVirtual(t, func(c *Config) { cfg = *c }, 0)
		write(t, nodes[0], keys.TablePrefix(100), "v")
		log := nodes[0].Engines.Log.Dir()
		nodes[0].Close()
		nodes[0] = nil
		require.NoError(t, errors.Join(cfg.FS.RemoveAll(log), cfg.FS.Remove(log+".newest")))

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cfg.Listen = func(func(keys.NodeID) (string, bool), rpc.BootRegistry) (Network, error) {
			return net.Listen("again"), nil
		}
		_, err := Open(ctx, cfg)
		require.ErrorIs(t, err, storage.ErrRolledBack)
		require.ErrorContains(t, err, "Put log back")
	})
}
