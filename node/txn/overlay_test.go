package txn

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sort"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// model is what a transaction must see: committed data and a stack of own writes.
type model struct {
	committed map[string]string
	writes    []modelWrite
	step      int
}

type modelWrite struct{ key, value string } // value "": deleted

func (m *model) view() map[string]string {
	v := map[string]string{}
	for k, x := range m.committed {
		v[k] = x
	}
	for _, w := range m.writes[:m.step] {
		if v[w.key] = w.value; w.value == "" {
			delete(v, w.key)
		}
	}
	return v
}

// TestOverlayAgainstModel runs random statements in one transaction: what it reads, with
// limits, backwards and after savepoint rollbacks, must be what the model says, whether
// writes are still in the buffer or were flushed; and so must the committed state.
func TestOverlayAgainstModel(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			bubble(t, []string{"k3"}, func(t *testing.T, f *fake, db *DB) { overlayRun(t, f, db, rand.New(rand.NewPCG(seed, 7))) })
		})
	}
}

func overlayRun(t *testing.T, f *fake, db *DB, rng *rand.Rand) {
	ctx := context.Background()
	if rng.IntN(2) == 0 {
		db.limit = 400 // flush often
	}
	key := func() string { return fmt.Sprintf("k%d", rng.IntN(8)) }
	m := &model{committed: map[string]string{}}
	for range 5 {
		k := key()
		m.committed[k] = "c" + k
		f.put(k, "c"+k, db.clock.Now())
	}
	tx := db.NewTxn(Options{})
	type save struct {
		sp Savepoint
		n  int
	}
	var saves []save
	tx.Step()
	for i := range 60 {
		switch k := key(); rng.IntN(9) {
		case 0, 1:
			v := fmt.Sprint("v", i)
			require.NoError(t, tx.Put(ctx, keys.Key(k), []byte(v), kv.Condition{}))
			m.writes = append(m.writes, modelWrite{k, v})
		case 2:
			require.NoError(t, tx.Delete(ctx, keys.Key(k), kv.Condition{}))
			m.writes = append(m.writes, modelWrite{k, ""})
		case 3:
			tx.Step()
			m.step = len(m.writes)
		case 4:
			if tx.Step(); rng.IntN(2) == 0 || len(saves) == 0 {
				saves = append(saves, save{tx.Savepoint(), len(m.writes)})
			} else {
				n := rng.IntN(len(saves))
				require.NoError(t, tx.RollbackTo(ctx, saves[n].sp))
				m.writes, saves = m.writes[:saves[n].n], saves[:n+1]
			}
			m.step = len(m.writes)
		case 5:
			got, err := tx.GetMany(ctx, []keys.Key{keys.Key(k), keys.Key("k0")}, ReadOptions{Lock: kv.LockStrength(rng.IntN(3))})
			require.NoError(t, err)
			for j, kk := range []string{k, "k0"} {
				want, ok := m.view()[kk]
				require.Equal(t, ok, got[j].Exists, "key %s at %d", kk, i)
				require.Equal(t, want, string(got[j].Value))
			}
		default:
			checkScan(t, tx, m, rng)
		}
	}
	require.NoError(t, tx.Commit(ctx))
	require.NoError(t, db.Drain(ctx))
	m.step = len(m.writes)
	after := db.NewTxn(Options{})
	checkScan(t, after, &model{committed: m.view()}, rng)
	require.Empty(t, f.intents)
	require.Empty(t, f.locks)
}

func checkScan(t *testing.T, tx *Txn, m *model, rng *rand.Rand) {
	a, b := rng.IntN(8), rng.IntN(8)
	span := keys.Span{Key: keys.Key(fmt.Sprintf("k%d", min(a, b))), EndKey: keys.Key(fmt.Sprintf("k%d", max(a, b)+1))}
	opts := ScanOptions{Reverse: rng.IntN(2) == 0, MaxRows: int64(rng.IntN(4)), TargetBytes: int64(rng.IntN(2) * 6)}
	var want, got []string
	for k, v := range m.view() {
		if span.Contains(keys.Key(k)) {
			want = append(want, k+"="+v)
		}
	}
	sort.Strings(want)
	if opts.Reverse {
		for i, j := 0, len(want)-1; i < j; i, j = i+1, j-1 {
			want[i], want[j] = want[j], want[i]
		}
	}
	for n, rest := 0, span; ; n++ {
		r, err := tx.Scan(context.Background(), rest, opts)
		require.NoError(t, err)
		require.Less(t, n, 50, "a scan that does not end")
		if opts.MaxRows > 0 {
			require.LessOrEqual(t, len(r.Rows), int(opts.MaxRows))
		}
		for _, row := range r.Rows {
			got = append(got, fmt.Sprintf("%s=%s", []byte(row.Key), row.Value))
		}
		if r.Resume == nil {
			break
		}
		rest = *r.Resume
	}
	require.Equal(t, want, got, "scan of %s %+v", span, opts)
}
