package server

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionNamesReleaseAndCommit(t *testing.T) {
	const hash = "9813c85a1b2c3d4e5f60718293a4b5c6d7e8f901"
	for _, c := range []struct{ module, commit, modified, want string }{
		{"v1.2.0", hash, "false", "v1.2.0 (9813c85a1b2c)"},
		{"v1.2.0+dirty", hash, "true", "v1.2.0 (9813c85a1b2c, modified)"},
		{"v1.2.1-0.20261225053057-9813c85a1b2c", hash, "false", "dev (9813c85a1b2c)"},
		{"v0.0.0-20261225053057-9813c85a1b2c+dirty", hash, "true", "dev (9813c85a1b2c, modified)"},
		{"v1.2.0", "", "", "v1.2.0"}, // go install
		{"(devel)", "", "", "dev"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: c.commit}, {Key: "vcs.modified", Value: c.modified}}}
		require.Equal(t, c.want, versionOf(info))
	}
}
