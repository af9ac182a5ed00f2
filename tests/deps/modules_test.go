package deps

import (
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"
)

// TestDatabaseNeedsNoDeploymentTools checks the whole module graph, not only go.mod: a dependency
// must not bring them in either.
func TestDatabaseNeedsNoDeploymentTools(t *testing.T) {
	forbidden := []string{module + "infra", "github.com/pulumi/", "github.com/gruntwork-io/", "k8s.io/", "sigs.k8s.io/",
		"github.com/google/go-containerregistry"}
	read(t, "go.mod") // so that go test does not reuse a result after go.mod has changed
	for _, edge := range goLines(t, "mod", "graph") {
		from, to, _ := strings.Cut(edge, " ")
		path, _, _ := strings.Cut(to, "@")
		for _, f := range forbidden {
			if below(path, f) {
				t.Errorf("%s requires %s: move the code that needs it to the infra module", from, to)
			}
		}
	}
}

// TestInfraDoesNotImportNode reads the sources, because go list in infra would download Pulumi.
// Infra's other way to node is through policies and topology, and the rules close that.
func TestInfraDoesNotImportNode(t *testing.T) {
	checked := 0
	for _, file := range files(t, ".go") {
		if !below(file, "infra") {
			continue
		}
		checked++
		f, err := parser.ParseFile(token.NewFileSet(), file, read(t, file), parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range f.Imports {
			dep, _ := strconv.Unquote(spec.Path.Value)
			if below(dep, module) && !below(dep, module+"infra") && !below(dep, module+"policies") && !below(dep, module+"topology") {
				t.Errorf("%s imports %s: infra deploys the node's image; it never knows its code", file, dep)
			}
		}
	}
	if checked == 0 {
		t.Error("infra has no Go files: has it moved?")
	}
}
