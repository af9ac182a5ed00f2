package ddl

import (
	"context"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// maxLabels bounds the size of an enum's descriptor, and of its keys.
const maxLabels = 10_000

func (x *Executor) createEnum(ctx context.Context, s *ast.CreateEnumStmt) error {
	t, err := x.newType(ctx, list(s.TypeName), types.Enum)
	if err != nil {
		return err
	}
	for _, text := range list(s.Vals) {
		if labelIndex(t, text) >= 0 { // PostgreSQL leaves this to the index of its catalog
			return pgerror.New(pgerrcode.UniqueViolation, "duplicate key value violates unique constraint \"pg_enum_typid_label_index\"").
				WithDetail("Key (enumtypid, enumlabel)=(%d, %s) already exists.", t.ID, text)
		}
		if err := x.insertLabel(ctx, t, len(t.Labels), text); err != nil {
			return err
		}
	}
	return x.createType(ctx, t)
}

func labelIndex(t *catalog.Type, text string) int {
	return slices.IndexFunc(t.Labels, func(l types.Label) bool { return l.Text == text })
}

func checkLabel(text string) error {
	invalid := pgerror.New(pgerrcode.InvalidName, "invalid enum label \"%s\"", text)
	switch {
	case len(text) > catalog.MaxNameLen:
		return invalid.WithDetail("Labels must be %d bytes or less.", catalog.MaxNameLen)
	case strings.HasPrefix(text, types.PinnedValuePrefix):
		return invalid.WithDetail("The prefix \"%s\" is reserved.", types.PinnedValuePrefix)
	}
	return nil
}

// insertLabel adds a value at a position. The keys of the others stay, so no row changes.
func (x *Executor) insertLabel(ctx context.Context, t *catalog.Type, at int, text string) error {
	if err := checkLabel(text); err != nil {
		return err
	}
	if len(t.Labels) >= maxLabels {
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "enum %q has %d values, the limit", t.Name, maxLabels).WithHint("Use a table of values and a foreign key.")
	}
	id, err := x.Session.Catalog().NewIDs(ctx, 1)
	if err != nil {
		return err
	}
	var low, high string
	if at > 0 {
		low = t.Labels[at-1].Key
	}
	if at < len(t.Labels) {
		high = t.Labels[at].Key
	}
	l := types.Label{Key: types.KeyBetween(low, high), Text: text, ID: uint32(id), Order: math.Float32bits(sortOrder(t.Labels, at))}
	t.Labels = slices.Insert(t.Labels, at, l)
	return nil
}

// sortOrder returns pg_enum.enumsortorder for a new value. Like PostgreSQL, it numbers all values again when a float4
// has no room left.
func sortOrder(labels []types.Label, at int) float32 {
	order := func(i int) float32 { return math.Float32frombits(labels[i].Order) }
	switch {
	case len(labels) == 0:
		return 1
	case at == 0:
		return order(0) - 1
	case at == len(labels):
		return order(at-1) + 1
	}
	if middle := (order(at-1) + order(at)) / 2; middle != order(at-1) && middle != order(at) {
		return middle
	}
	for i := range labels {
		labels[i].Order = math.Float32bits(float32(i + 1))
	}
	return float32(at) + 0.5
}

func (x *Executor) alterEnum(ctx context.Context, s *ast.AlterEnumStmt) error {
	oid, err := x.typeOID(s.TypeName, ast.ObjectType_OBJECT_TYPE)
	if err != nil {
		return err
	}
	if !oid.IsEnum() {
		return pgerror.New(pgerrcode.WrongObjectType, "%s is not an enum", types.TypeName(oid))
	}
	t, err := x.mutableType(ctx, s.TypeName, ast.ObjectType_OBJECT_TYPE, false)
	if err != nil {
		return err
	}
	if s.OldVal != "" || !s.NewValIsAfter && s.NewValNeighbor == "" && !x.says("before") {
		return x.renameLabel(ctx, t, s.OldVal, s.NewVal)
	}
	return x.addLabel(ctx, t, s)
}

// quotedOrComment matches the parts of a statement that hold no keywords.
var quotedOrComment = regexp.MustCompile(`(?s)'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/`)

// says reports whether a keyword comes right before the statement's last label. The parse tree of ALTER TYPE can't
// tell an empty label from none.
func (x *Executor) says(keyword string) bool {
	words := strings.Fields(strings.TrimRight(quotedOrComment.ReplaceAllString(x.Source, " "), "; \n"))
	return len(words) > 0 && strings.EqualFold(words[len(words)-1], keyword)
}

func errNoLabel(text string) error {
	return pgerror.New(pgerrcode.InvalidParameterValue, "\"%s\" is not an existing enum label", text)
}

func errLabelExists(text string) error {
	return pgerror.New(pgerrcode.DuplicateObject, "enum label \"%s\" already exists", text)
}

func (x *Executor) renameLabel(ctx context.Context, t *catalog.Type, from, to string) error {
	if err := checkLabel(to); err != nil {
		return err
	}
	i := labelIndex(t, from)
	switch {
	case i < 0:
		return errNoLabel(from)
	case labelIndex(t, to) >= 0:
		return errLabelExists(to)
	}
	t.Labels[i].Text = to
	return x.Session.Catalog().Write(ctx, t)
}

func (x *Executor) addLabel(ctx context.Context, t *catalog.Type, s *ast.AlterEnumStmt) error {
	cat := x.Session.Catalog()
	if labelIndex(t, s.NewVal) >= 0 {
		if !s.SkipIfNewValExists {
			return errLabelExists(s.NewVal)
		}
		x.notice(pgerrcode.DuplicateObject, "enum label \"%s\" already exists, skipping", s.NewVal)
		return nil
	}
	at := len(t.Labels)
	if s.NewValNeighbor != "" || !s.NewValIsAfter || x.says("after") {
		if at = labelIndex(t, s.NewValNeighbor); at < 0 {
			return errNoLabel(s.NewValNeighbor)
		}
		if s.NewValIsAfter {
			at++
		}
	}
	if err := x.insertLabel(ctx, t, at, s.NewVal); err != nil {
		return err
	}
	t.Labels[at].Added = cat.OwnVersion(t)
	return cat.Write(ctx, t)
}
