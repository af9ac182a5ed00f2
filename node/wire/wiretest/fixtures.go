// Package wiretest checks that bytes which earlier commits wrote still decode to the same values.
//
// A package keeps its fixtures in testdata/formats.fixtures. Each has two lines: the format's name with the
// bytes in hex, and the value that they stand for. Fixtures are only ever added: see CONTRIBUTING.md.
package wiretest

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var add = flag.Bool("add-fixtures", false, "append a fixture for each sample that has none")

// Path is the file of a package's fixtures.
const Path = "testdata/formats.fixtures"

const header = "# Bytes that must decode forever. Never change or remove them; see CONTRIBUTING.md.\n"

type fixture struct {
	bytes []byte
	value string // as describe prints it
}

// File holds the fixtures of one package.
type File struct {
	t        *testing.T
	fixtures map[string][]fixture
	checked  map[string]bool
}

// Open reads the package's fixtures. The test fails at its end if Check has not seen all of them.
func Open(t *testing.T) *File {
	f := &File{t: t, fixtures: map[string][]fixture{}, checked: map[string]bool{}}
	text, err := os.ReadFile(Path)
	if os.IsNotExist(err) && *add {
		require.NoError(t, os.MkdirAll(filepath.Dir(Path), 0o755))
		text, err = []byte(header), os.WriteFile(Path, []byte(header), 0o644)
	}
	require.NoError(t, err)
	lines := slices.Collect(strings.Lines(strings.TrimPrefix(string(text), header)))
	require.Zero(t, len(lines)%2, "%s: each fixture has two lines", Path)
	for pair := range slices.Chunk(lines, 2) {
		name, digits, _ := strings.Cut(strings.TrimSpace(pair[0]), " ")
		b, err := hex.DecodeString(digits)
		require.NoError(t, err, "%s: %s", Path, name)
		f.fixtures[name] = append(f.fixtures[name], fixture{b, strings.TrimSpace(pair[1])})
	}
	t.Cleanup(func() {
		for name := range f.fixtures {
			if !f.checked[name] && !t.Failed() {
				t.Errorf("%s: no test decodes the fixtures of %s", Path, name)
			}
		}
	})
	return f
}

// Check tests one format. Each of its fixtures must decode to the recorded value, also after it is
// encoded again. Each sample must encode to the exact bytes of a fixture, so no change goes unnoticed.
func Check[T any](f *File, name string, encode func(*T) []byte, decode func([]byte) (T, error), samples ...T) {
	t := f.t
	t.Helper()
	require.NotEmpty(t, samples, name)
	f.checked[name] = true
	read := func(b []byte, want, what string) T {
		t.Helper()
		v, err := decode(bytes.Clone(b))
		require.NoError(t, err, "%s: %s %x", name, what, b)
		require.Equal(t, want, describe(&v), "%s: %s %x", name, what, b)
		return v
	}
	for _, old := range f.fixtures[name] {
		v := read(old.bytes, old.value, "the fixture")
		read(encode(&v), old.value, "a fixture that was encoded again as")
	}
	for i := range samples {
		now := fixture{value: describe(&samples[i]), bytes: encode(&samples[i])}
		require.Equal(t, now.value, describe(&samples[i]), "%s: the encoder changed its input", name)
		read(now.bytes, now.value, "a sample that was encoded as")
		if !slices.ContainsFunc(f.fixtures[name], func(old fixture) bool { return bytes.Equal(old.bytes, now.bytes) }) {
			f.missing(name, now)
		}
	}
}

func (f *File) missing(name string, now fixture) {
	f.t.Helper()
	if !*add {
		f.t.Errorf("%s: no fixture has the bytes %x of %s; if you meant to change the format, run this test with -add-fixtures",
			name, now.bytes, now.value)
		return
	}
	out, err := os.OpenFile(Path, os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(f.t, err)
	_, err = fmt.Fprintf(out, "%s\n\t%s\n", strings.TrimSpace(fmt.Sprintf("%s %x", name, now.bytes)), now.value)
	require.NoError(f.t, err)
	require.NoError(f.t, out.Close())
	f.fixtures[name] = append(f.fixtures[name], now)
}

// Deref adapts a decoder that returns a pointer to Check.
func Deref[T any](decode func([]byte) (*T, error)) func([]byte) (T, error) {
	return func(b []byte) (v T, err error) {
		p, err := decode(b)
		if err != nil {
			return v, err
		}
		return *p, nil
	}
}
