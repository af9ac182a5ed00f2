package deps

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// seams are functions of the node that only tests and the simulator call, each with its reason.
// A key is a function, a type with all its methods, or a file.
var seams = map[string]string{
	"node/rpc/mem.go":                          "the network in memory",
	"node/rpc/mem_boot.go":                     "the network in memory",
	"node/storage/stall.go":                    "a disk that stalls",
	"node/storage.MemFS":                       "the disk in memory",
	"node/storage.CrashClone":                  "a power cut",
	"node/storage.SetMemFree":                  "a full disk",
	"node/host.Node.Crash":                     "a crash without a process",
	"node/raftnet.Router.Disturb":              "lost and repeated Raft messages",
	"node/replica/group.Group.DropPins":        "forces a snapshot",
	"node/txn.DB.Drain":                        "waits for background cleanup",
	"node/raftnet.Router.Describe":             "the simulator prints it when a run fails",
	"node/txn.Txn.CommitTimestamp":             "the simulator checks the order of commits",
	"node/store.Store.Leases":                  "the simulator checks that a range has one leaseholder",
	"node/mvcc.Digest":                         "the simulator compares replicas",
	"node/replica/concurrency.LockTable.Locks": "tests check that no lock is left",
	"node/sql/sizedlru.Cache.Used":             "tests check the limit",
	"node/sql/tempfile.Dir.Used":               "tests check that no file is left",
	"node/sql/tempfile.Dir.Written":            "tests check that a query spills",
	"node/storage.engine.Dir":                  "tests open an engine again",
	"node/sql/types.All":                       "for tests of every type, and docs/reference.md",
	"node/sql/builtins.Procs":                  "for tests of every function, and docs/reference.md",
	"node/sql/builtins.Operators":              "for tests of every operator, and docs/reference.md",
}

// testSupport reports whether a package exists for tests, so that a call from it keeps nothing alive.
func testSupport(pkg string) bool {
	return below(pkg, module+"tests") || below(pkg, module+"node/sim") || strings.HasSuffix(pkg, "test")
}

// TestNothingIsOnlyForTests finds functions and methods of the node that production code never
// names. The deadcode tool misses them: tests are among its roots, and it keeps every exported method
// in a program that uses reflection.
func TestNothingIsOnlyForTests(t *testing.T) {
	u := loadUses(t)
	needed := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(u.declared)) {
		f := u.declared[name]
		if u.named[name] || u.calledThroughInterface(f) {
			continue
		}
		at := u.fset.Position(f.Pos())
		file := strings.TrimPrefix(f.Pkg().Path(), module) + "/" + filepath.Base(at.Filename)
		keys := []string{name, name[:strings.LastIndexByte(name, '.')], file}
		if i := slices.IndexFunc(keys, func(k string) bool { return seams[k] != "" }); i >= 0 {
			needed[keys[i]] = true
			continue
		}
		t.Errorf("%s:%d: only tests call %s: connect it, delete it, or move it into a test file", file, at.Line, name)
	}
	for key := range seams {
		if !needed[key] {
			t.Errorf("%s is gone or in use: remove it from the list of seams", key)
		}
	}
}

// uses is what the production code of the module declares and names.
type uses struct {
	fset     *token.FileSet
	declared map[string]*types.Func // in node/, by qualifiedName
	named    map[string]bool        // by qualifiedName
	abstract map[string]bool        // names of interface methods that are called
	foreign  []*types.Interface     // of other modules, which may call any of their methods
}

func loadUses(t *testing.T) *uses {
	u := &uses{fset: token.NewFileSet(), declared: map[string]*types.Func{}, named: map[string]bool{}, abstract: map[string]bool{}}
	exports, files := map[string]string{}, map[string][]string{}
	const format = "{{.ImportPath}}\t{{.Export}}{{range .GoFiles}}\t{{$.Dir}}/{{.}}{{end}}{{range .CgoFiles}}\t{{$.Dir}}/{{.}}{{end}}"
	for _, line := range goLines(t, "list", "-trimpath", "-export", "-deps", "-f", format, "./node/...") {
		f := strings.Split(line, "\t")
		if exports[f[0]] = f[1]; strings.HasPrefix(f[0], module) && !testSupport(f[0]) {
			files[f[0]] = f[2:]
		}
	}
	conf := types.Config{FakeImportC: true, Importer: importer.ForCompiler(u.fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	imported := map[*types.Package]bool{}
	for pkg, names := range files {
		var parsed []*ast.File
		for _, name := range names {
			f, err := parser.ParseFile(u.fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			parsed = append(parsed, f)
		}
		info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
		checked, err := conf.Check(pkg, u.fset, parsed, info)
		if err != nil {
			t.Fatal(err)
		}
		u.add(pkg, parsed, info)
		for _, p := range checked.Imports() {
			imported[p] = !strings.HasPrefix(p.Path(), module)
		}
	}
	for p, foreign := range imported {
		for _, name := range p.Scope().Names() {
			if i, ok := p.Scope().Lookup(name).Type().Underlying().(*types.Interface); ok && foreign {
				u.foreign = append(u.foreign, i)
			}
		}
	}
	return u
}

func (u *uses) add(pkg string, files []*ast.File, info *types.Info) {
	for _, file := range files {
		for _, decl := range file.Decls {
			d, ok := decl.(*ast.FuncDecl)
			if !ok || !below(pkg, module+"node") || d.Name.Name == "main" || d.Name.Name == "init" {
				continue
			}
			if marker := d.Recv != nil && !d.Name.IsExported() && len(d.Body.List) == 0; !marker {
				f := info.Defs[d.Name].(*types.Func)
				u.declared[qualifiedName(f)] = f
			}
		}
	}
	for _, o := range info.Uses {
		switch f, ok := o.(*types.Func); {
		case !ok:
		case isAbstract(f):
			u.abstract[f.Name()] = true
		default:
			u.named[qualifiedName(f)] = true
		}
	}
}

// calledThroughInterface errs towards true: for our own interfaces it compares only the method's name.
func (u *uses) calledThroughInterface(f *types.Func) bool {
	recv := f.Signature().Recv()
	if recv == nil {
		return false
	}
	// Packages errors and encoding/json look for these.
	if u.abstract[f.Name()] || slices.Contains([]string{"Unwrap", "Is", "As", "MarshalText", "UnmarshalText"}, f.Name()) {
		return true
	}
	return slices.ContainsFunc(u.foreign, func(i *types.Interface) bool {
		m, _, _ := types.LookupFieldOrMethod(i, false, nil, f.Name())
		return m != nil && types.Implements(types.NewPointer(receiver(f)), i)
	})
}

func isAbstract(f *types.Func) bool {
	recv := f.Signature().Recv()
	return recv != nil && types.IsInterface(recv.Type())
}

func receiver(f *types.Func) *types.Named {
	t := f.Signature().Recv().Type()
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	return types.Unalias(t).(*types.Named)
}

// qualifiedName is node/hlc.NewClock, or node/hlc.Clock.Now for a method.
func qualifiedName(f *types.Func) string {
	name := f.Name()
	if f.Signature().Recv() != nil {
		name = receiver(f).Obj().Name() + "." + name
	}
	return strings.TrimPrefix(f.Pkg().Path(), module) + "." + name
}
