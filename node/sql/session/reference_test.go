package session

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/types"
)

var rewriteReference = flag.Bool("rewrite-reference", false, "write docs/reference.md from the code")

const (
	referencePath    = "../../../docs/reference.md"
	referenceCommand = "go test ./node/sql/session -run TestReference -args -rewrite-reference"
)

// TestReference keeps the lists in docs/reference.md equal to what the code has.
func TestReference(t *testing.T) {
	var b strings.Builder
	fmt.Fprintf(&b, "# SQL reference\n\n<!-- Generated. To update it, run: %s -->\n\n", referenceCommand)
	b.WriteString("This page lists the [types](#types), [functions](#functions) and [settings](#settings) that Atoll has.\n" +
		"A test generates it from the code. [SQL](sql.md) explains what differs from PostgreSQL 15.\n")
	writeTypes(&b)
	writeFunctions(&b)
	writeSettings(&b)
	if *rewriteReference {
		require.NoError(t, os.WriteFile(referencePath, []byte(b.String()), 0o644))
	}
	have, err := os.ReadFile(referencePath)
	require.NoError(t, err)
	require.Equal(t, b.String(), string(have), "docs/reference.md is out of date; run: %s", referenceCommand)
}

func writeTypes(b *strings.Builder) {
	var have, missing []string
	for _, t := range types.All() {
		switch name := "`" + types.TypeName(t.OID) + "`"; {
		case t.IsPseudo() || t.IsArray() || t.Class == 'c' || t.Category == 'Z':
		case types.KindOf(t.OID) != types.KindNull:
			have = append(have, name)
		default:
			missing = append(missing, name)
		}
	}
	b.WriteString("\n## Types\n\nA column can have one of these types, or an array of it:\n\n")
	writeWords(b, have)
	b.WriteString("\nThese types of PostgreSQL are refused for columns (0A000):\n\n")
	writeWords(b, missing)
}

func writeWords(b *strings.Builder, words []string) {
	slices.Sort(words)
	width := 0
	for i, w := range words {
		switch {
		case i == 0:
		case width+len(w) > 96:
			b.WriteString(",\n")
			width = 0
		default:
			b.WriteString(", ")
		}
		b.WriteString(w)
		width += len(w) + 2
	}
	b.WriteString("\n")
}

func implemented(p *builtins.Proc) bool {
	if p.Kind == 'w' {
		return true // the binder has all of PostgreSQL's window functions
	}
	concrete := func(oid types.OID) types.OID {
		switch t, ok := types.Lookup(oid); {
		case !ok || !t.IsPseudo() || !strings.HasPrefix(t.Name, "any"):
			return oid
		case t.Name == "anyarray" || t.Name == "anycompatiblearray":
			return types.OIDInt4Array
		}
		return types.OIDInt4
	}
	var args []types.OID
	for _, a := range p.Args {
		args = append(args, concrete(a))
	}
	if a, ok := builtins.AggregateByOID(p.OID); ok {
		return a.NewAccumulator(args, concrete(p.Result)) != nil
	}
	return p.SetFn() != nil || p.Fn(args, concrete(p.Result)) != nil
}

// supportFunction matches what B-trees, min and max use.
var supportFunction = regexp.MustCompile(`cmp($|_)|larger$|smaller$`)

// indirect returns the functions that users reach through an operator, a cast or an aggregate.
func indirect() map[*builtins.Proc]bool {
	out := map[*builtins.Proc]bool{}
	documented := strings.Fields("abs cbrt sqrt mod power pow starts_with array_append array_prepend array_cat " +
		"json_extract_path json_extract_path_text jsonb_extract_path jsonb_extract_path_text")
	for _, o := range builtins.Operators() {
		out[o.Proc] = !slices.Contains(documented, o.Proc.Name)
	}
	for _, p := range builtins.Procs() {
		if _, cast := types.LookupName(p.Name); cast || supportFunction.MatchString(p.Name) {
			out[p] = true
		}
	}
	return out
}

func writeFunctions(b *strings.Builder) {
	have, missing := map[string][]string{}, map[string][]string{}
	hidden := indirect()
	for _, p := range builtins.Procs() {
		if hidden[p] {
			continue
		}
		form := "`" + strings.TrimPrefix(builtins.Signature(p.Name, p.Args), p.Name) + "`"
		if p.Variadic != 0 {
			form = strings.TrimSuffix(form, ")`") + " …)`"
		}
		if implemented(p) {
			have[p.Name] = append(have[p.Name], form)
		} else {
			missing[p.Name] = append(missing[p.Name], form)
		}
	}
	b.WriteString("\n## Functions\n\nThe list includes aggregates and window functions, but not the functions behind operators and casts.\n" +
		"Other functions of PostgreSQL are in `pg_proc`, but a call fails with 0A000. `COALESCE`, `NULLIF`,\n" +
		"`GREATEST`, `LEAST` and `CURRENT_DATE` and its like are syntax, and work.\n\n| Function | Arguments | Missing forms |\n|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(have)) {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", name, strings.Join(have[name], " "), strings.Join(missing[name], " "))
	}
}

func writeSettings(b *strings.Builder) {
	b.WriteString("\n## Settings\n\nSettings that are only \"accepted\" have no effect. Other names fail with 42704, unless they have a dot.\n\n" +
		"| Setting | Default | `SET` | Meaning |\n|---|---|---|---|\n")
	for _, s := range settingTable {
		set, def := "yes", s.def
		switch {
		case s.internal || s.ofServer() || s.name == "seed":
			set = "no"
		case s.fixed:
			set = "default only"
		case s.only != nil:
			set = strings.Join(s.only, ", ")
		case s.kind == kindEnum:
			set = strings.Join(s.enum, ", ")
		}
		if def != "" {
			def = "`" + display(strings.ToLower(s.name), def) + "`"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", s.name, def, set, s.desc)
	}
}
