package deps

import (
	"regexp"
	"strings"
	"testing"
)

var (
	plantField = regexp.MustCompile(`(?m)^\t+(\w+, )*([Pp]lant\w*(, \w+)* +[\w.*\[\]]+|\w+ +[*\[\]]*planted\.\w+) *(//.*)?$`)
	bugName    = regexp.MustCompile(`(?m)^\t([A-Z]\w+)( Bug = iota)?$`)
)

// TestNoSwitchesForBugs keeps deliberate bugs behind the build tag. A field would reach a released binary.
func TestNoSwitchesForBugs(t *testing.T) {
	for _, file := range files(t, ".go") {
		if !strings.HasPrefix(file, "node/") || strings.HasPrefix(file, "node/sim/") || strings.HasSuffix(file, "_test.go") {
			continue
		}
		text := read(t, file)
		for _, field := range plantField.FindAllString(text, -1) {
			t.Errorf("%s has the field %q: name the bug in node/planted and ask planted.On", file, strings.TrimSpace(field))
		}
		if strings.Contains(text, ".Disturb(") {
			t.Errorf("%s calls Router.Disturb, which breaks the rules of elections: only the simulator may", file)
		}
	}
}

// TestEveryBugIsPlanted: each bug of node/planted is in the code, and a test looks for it.
func TestEveryBugIsPlanted(t *testing.T) {
	inCode, inTests := map[string]bool{}, map[string]bool{}
	use := regexp.MustCompile(`(?m)//.*$|\bplanted\.(\w+)`) // the first branch skips comments
	for _, file := range files(t, ".go") {
		seen := inCode
		if strings.HasSuffix(file, "_test.go") {
			seen = inTests
		}
		for _, m := range use.FindAllStringSubmatch(read(t, file), -1) {
			seen[m[1]] = true
		}
	}
	bugs := bugName.FindAllStringSubmatch(read(t, "node/planted/planted.go"), -1)
	if len(bugs) == 0 {
		t.Fatal("found no bugs in node/planted/planted.go: has its format changed?")
	}
	for _, m := range bugs {
		if !inCode[m[1]] {
			t.Errorf("no code asks for planted.%s", m[1])
		}
		if !inTests[m[1]] {
			t.Errorf("no test plants planted.%s", m[1])
		}
	}
}
