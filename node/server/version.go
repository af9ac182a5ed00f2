package server

import (
	"runtime/debug"
	"strings"
)

// Version names the release and the commit of this binary, as in "v1.2.0 (9813c85a1b2c)". The release is the
// commit's tag, or "dev" if it has none. A binary that was built outside a git checkout names no commit.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "dev"
	}
	return versionOf(info)
}

// commitDigits is how much of a commit's hash Go puts into a pseudo-version.
const commitDigits = 12

func versionOf(info *debug.BuildInfo) string {
	var commit, modified string
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(len(s.Value), commitDigits)]
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = ", modified"
		}
	}
	release := strings.TrimSuffix(info.Main.Version, "+dirty")
	if !strings.HasPrefix(release, "v") || commit != "" && strings.HasSuffix(release, commit) {
		release = "dev"
	}
	if commit == "" {
		return release
	}
	return release + " (" + commit + modified + ")"
}
