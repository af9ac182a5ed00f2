package builtins

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/types"
)

// Extension is what CREATE EXTENSION can add to a database. Its members are compiled in, and have the same
// OIDs in every database. The binder shows them only where the extension was created.
type Extension struct {
	Name, Comment string
	// Versions are those that CREATE EXTENSION accepts. The last is the default. All have its members.
	Versions []string
	// FirstOID is where the OIDs of its members begin, in the order in which Define adds them.
	FirstOID types.OID
	// Types are its rows in the table of package types.
	Types []types.OID
	// Define adds the members. New ones come last, so that no OID changes. It may be nil.
	Define func(*Members)
}

// DefaultVersion is the version that CREATE EXTENSION installs unless it names one.
func (x *Extension) DefaultVersion() string { return x.Versions[len(x.Versions)-1] }

// Members are the objects of an extension. Nobody may change them after Extension.Define.
type Members struct {
	Procs        []*Proc
	Operators    []*Operator
	Casts        []*Cast
	Classes      []OperatorClass
	Dictionaries []Dictionary

	x     *Extension
	next  types.OID
	impls *registry
}

// OperatorClass is a row of pg_opclass.
type OperatorClass struct {
	OID          types.OID
	Name, Method string
	Input        types.OID
	Default      bool
}

// Dictionary is a text search dictionary.
type Dictionary struct {
	OID  types.OID
	Name string
	// Lexize is ts_lexize: ok is false for a word that the dictionary does not know.
	Lexize func(word string) (lexeme string, ok bool)
}

// extensions is written only while packages are initialized.
var extensions []*Extension

// Register makes extensions available. REQUIRES: it is called from an init function.
func Register(x ...*Extension) { extensions = append(extensions, x...) }

// Extensions returns those that are available.
func Extensions() []*Extension { return extensions }

// ExtensionByName returns an available extension, or nil.
func ExtensionByName(name string) *Extension {
	if i := slices.IndexFunc(extensions, func(x *Extension) bool { return x.Name == name }); i >= 0 {
		return extensions[i]
	}
	return nil
}

// Members returns the extension's objects.
func (x *Extension) Members() *Members { return load().members[x] }

// ExtensionProcs returns the functions of all available extensions that have a name.
func ExtensionProcs(name string) []*Proc { return load().extensionProcs[name] }

// ExtensionOperators is ExtensionProcs for operators.
func ExtensionOperators(name string) []*Operator { return load().extensionOps[name] }

// addExtensions enters the members of all extensions. What is found by OID or by types is in the tables of the
// built-in objects. What is found by name is apart, because the search path decides whether a statement sees it.
func (t *tables) addExtensions(impls *registry) {
	t.members, t.extensionProcs, t.extensionOps = map[*Extension]*Members{}, map[string][]*Proc{}, map[string][]*Operator{}
	for _, x := range extensions {
		m := &Members{x: x, next: x.FirstOID, impls: impls}
		if x.Define != nil {
			x.Define(m)
		}
		t.members[x] = m
		for _, p := range m.Procs {
			t.procByOID[p.OID] = p
			t.extensionProcs[p.Name] = append(t.extensionProcs[p.Name], p)
			if p.Kind == 'a' {
				t.aggByOID[p.OID] = &Aggregate{Proc: p, Kind: 'n', TransType: p.Result}
			}
		}
		for _, o := range m.Operators {
			t.extensionOps[o.Name] = append(t.extensionOps[o.Name], o)
		}
		for _, c := range m.Casts {
			t.castByKey[castKey{c.Source, c.Target}] = c
		}
	}
}

func (m *Members) newOID() types.OID {
	m.next++
	return m.next - 1
}

func mustType(name string) types.OID {
	t, ok := types.LookupName(name)
	if !ok {
		t, ok = types.LookupExtensionName(name)
	}
	if !ok {
		panic("builtins: an extension names the unknown type " + name)
	}
	return t.OID
}

func (m *Members) proc(volatility byte, signature string, i *impl) *Proc {
	name, rest, _ := strings.Cut(signature, "(")
	args, result, _ := strings.Cut(rest, ") ")
	p := &Proc{OID: m.newOID(), Name: name, Kind: 'f', Result: mustType(result), Strict: true, Volatility: volatility,
		Parallel: 's', Lang: "c", Src: name, Cost: 1, Support: "-", Extension: m.x, impl: i}
	for _, a := range strings.FieldsFunc(args, func(c rune) bool { return c == ',' }) {
		p.Args = append(p.Args, mustType(a))
	}
	m.Procs = append(m.Procs, p)
	return p
}

// Func adds a strict function. The signature has the names of pg_type: "digest(text,text) bytea". The volatility
// is that of Proc. Calls of a function without an implementation fail with 0A000.
func (m *Members) Func(volatility byte, signature string, f Eval) *Proc {
	return m.proc(volatility, signature, &impl{eval: f})
}

// SetFunc adds an immutable set-returning function.
func (m *Members) SetFunc(signature string, f SetFn) {
	p := m.proc('i', signature, &impl{set: f})
	p.RetSet, p.Rows = true, 1000
}

// Aggregate adds an overload of a built-in aggregate that serves every type.
func (m *Members) Aggregate(signature string) {
	name, _, _ := strings.Cut(signature, "(")
	p := m.proc('i', signature, m.builtin(name+"(*)"))
	p.Kind, p.Strict, p.Lang, p.Src = 'a', false, "internal", "aggregate_dummy"
}

// Operator adds a binary operator that calls p.
func (m *Members) Operator(name string, p *Proc) *Operator {
	o := &Operator{OID: m.newOID(), Name: name, Kind: 'b', Left: p.Args[0], Right: p.Args[1], Result: p.Result, Proc: p}
	m.Operators = append(m.Operators, o)
	return o
}

// Cast adds a cast with a context of Cast. Without p the value stays as it is.
func (m *Members) Cast(source, target types.OID, context byte, p *Proc) {
	c := &Cast{OID: m.newOID(), Source: source, Target: target, Proc: p, Context: context, Method: 'f'}
	if p == nil {
		c.Method = 'b'
	}
	m.Casts = append(m.Casts, c)
}

// Class adds an operator class.
func (m *Members) Class(c OperatorClass) {
	c.OID = m.newOID()
	m.Classes = append(m.Classes, c)
}

// Dictionary adds a text search dictionary and returns its OID.
func (m *Members) Dictionary(d Dictionary) types.OID {
	d.OID = m.newOID()
	m.Dictionaries = append(m.Dictionaries, d)
	return d.OID
}

func (m *Members) builtin(key string) *impl {
	i, ok := m.impls.m[key]
	if !ok {
		panic("builtins: an extension names the unknown implementation " + key)
	}
	return i
}

// Builtin returns the implementation of a built-in function by its prosrc.
func (m *Members) Builtin(src string) Eval { return m.builtin(src).eval }

// BuiltinSet is Builtin for a set-returning function.
func (m *Members) BuiltinSet(src string) SetFn { return m.builtin(src).set }
