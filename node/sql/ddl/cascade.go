package ddl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// DROP of any kind of object, by the dependency graph (catalog/graph.go)
//
// A statement resolves its names, checks rights, and calls dropObjects. A new kind of object may need a case in
// describe, and a new part of a descriptor one in removeParts or removePart (cascade_kinds.go).

// dropObjects drops objects and what goes with them. Other dependent objects go too if cascade is set. Otherwise
// they make it fail.
func (x *Executor) dropObjects(ctx context.Context, targets []catalog.Object, cascade bool) error {
	return (&dropping{x: x, targets: targets, cascade: cascade}).run(ctx)
}

// drop is dropObjects for a part of the table that is being altered.
func (a *alteration) drop(ctx context.Context, target catalog.Object, cascade bool) error {
	return (&dropping{x: a.x, altered: a, targets: []catalog.Object{target}, cascade: cascade}).run(ctx)
}

// dropping is one DROP.
type dropping struct {
	x       *Executor
	altered *alteration // nil outside ALTER TABLE
	targets []catalog.Object
	cascade bool
	quiet   bool // no notice about what else goes

	locked map[catalog.ID]bool
	descs  map[catalog.ID]catalog.Descriptor
	onto   map[catalog.ID][]catalog.Dependency // the edges that end at each descriptor
	found  map[catalog.Object]*doomed
	order  []*doomed // dependent objects first
}

// doomed is an object that would be dropped.
type doomed struct {
	catalog.Object
	cause  catalog.Object // the first one that was found to be needed by it
	silent bool           // it is a target, or goes without CASCADE
}

func (p *dropping) run(ctx context.Context) error {
	// What is locked can get no new dependents, and the present has all the old ones.
	defer p.x.Session.Catalog().Txn().Latest()()
	p.locked = map[catalog.ID]bool{}
	for next := p.targets; len(next) > 0; next = p.unlocked() {
		if err := p.lock(ctx, next); err != nil {
			return err
		}
		if err := p.search(ctx); err != nil {
			return err
		}
		if !p.cascade && len(p.reported()) > 0 {
			return p.refuse(ctx)
		}
	}
	if err := p.announce(ctx); err != nil {
		return err
	}
	return p.remove(ctx)
}

// unlocked returns the objects that were found and are not locked yet, the needed ones first.
func (p *dropping) unlocked() (out []catalog.Object) {
	for _, d := range slices.Backward(p.order) {
		if !p.locked[d.ID] {
			out = append(out, d.Object)
		}
	}
	return out
}

// lock keeps others from depending on the objects, and from using those that are relations. It locks tables before
// sequences, because INSERT uses them in that order.
func (p *dropping) lock(ctx context.Context, objects []catalog.Object) error {
	cat := p.x.Session.Catalog()
	var relations, sequences, others []catalog.ID
	for _, o := range objects {
		if p.locked[o.ID] || p.alters(o.ID) {
			p.locked[o.ID] = true
			continue
		}
		p.locked[o.ID] = true
		switch d, err := cat.Newest(ctx, o.ID); {
		case err != nil:
			return err
		case d == nil:
		case d.Kind() == catalog.KindSequence:
			sequences = append(sequences, o.ID)
		case d.Kind() == catalog.KindTable || d.Kind() == catalog.KindView:
			relations = append(relations, o.ID)
		default:
			others = append(others, o.ID)
		}
	}
	relations = append(relations, sequences...)
	if err := cat.AwaitLockable(ctx, relations, false); err != nil {
		return err
	}
	for i, id := range slices.Concat(relations, others) {
		if i < len(relations) {
			if err := cat.Lock(ctx, id); err != nil {
				return err
			}
		}
		if _, err := cat.Mutable(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// alters reports whether id is the table of the ALTER TABLE at hand, which is locked and not written yet.
func (p *dropping) alters(id catalog.ID) bool { return p.altered != nil && p.altered.t.ID == id }

// search finds all that would be dropped.
func (p *dropping) search(ctx context.Context) error {
	p.descs, p.onto = map[catalog.ID]catalog.Descriptor{}, map[catalog.ID][]catalog.Dependency{}
	p.found, p.order = map[catalog.Object]*doomed{}, nil
	if p.altered != nil {
		p.descs[p.altered.t.ID] = p.altered.t
	}
	for _, o := range p.targets {
		if p.descs[o.ID] == nil {
			d, err := p.x.Session.Catalog().Newest(ctx, o.ID)
			if err != nil {
				return err
			}
			if d == nil {
				return &catalog.RestartError{Reason: "another transaction has dropped the object"}
			}
			p.descs[o.ID] = d
		}
		if err := p.visit(ctx, doomed{Object: o, silent: true}); err != nil {
			return err
		}
	}
	p.order = slices.DeleteFunc(p.order, func(d *doomed) bool {
		return d.Part != catalog.PartWhole && p.found[catalog.Whole(d.ID)] != nil
	})
	return nil
}

// visit adds an object, after those that depend on it.
func (p *dropping) visit(ctx context.Context, d doomed) error {
	if d.Part == catalog.PartQuery {
		d.Object = catalog.Whole(d.ID)
	}
	if before := p.found[d.Object]; before != nil {
		before.silent = before.silent || d.silent
		return nil
	}
	if p.found[catalog.Whole(d.ID)] != nil {
		return nil
	}
	p.found[d.Object] = &d
	edges, err := p.edgesOnto(ctx, d.ID)
	if err != nil {
		return err
	}
	for _, e := range edges {
		if d.Part != catalog.PartWhole && e.On != d.Object {
			continue
		}
		if err := p.visit(ctx, doomed{Object: e.From, cause: d.Object, silent: e.Kind != catalog.DependNormal}); err != nil {
			return err
		}
	}
	p.order = append(p.order, &d)
	return ctx.Err()
}

// edgesOnto returns the dependencies on a descriptor and its parts. Those of the newest objects come first, as in
// PostgreSQL, so that messages list the same objects in the same order.
func (p *dropping) edgesOnto(ctx context.Context, id catalog.ID) ([]catalog.Dependency, error) {
	if edges, ok := p.onto[id]; ok {
		return edges, nil
	}
	others, err := p.x.Session.Catalog().Dependents(ctx, p.descs[id])
	if err != nil {
		return nil, err
	}
	var edges []catalog.Dependency
	for _, d := range append(others, p.descs[id]) {
		from := d.Head().ID
		if p.descs[from] == nil {
			p.descs[from] = d
		}
		for _, e := range catalog.Dependencies(p.descs[from]) {
			if e.On.ID == id {
				edges = append(edges, e)
			}
		}
	}
	slices.SortStableFunc(edges, func(a, b catalog.Dependency) int { return cmp.Compare(age(b.From), age(a.From)) })
	p.onto[id] = edges
	return edges, nil
}

// age sorts objects as their OIDs in PostgreSQL would.
func age(o catalog.Object) int64 {
	if types.OID(o.ID).IsUser() { // types have their own counter. Most are older than the relations that use them.
		return (int64(o.ID>>1&types.MaxTypeNumber) - types.MaxTypeNumber) << 16
	}
	switch o.Part {
	case catalog.PartConstraint, catalog.PartIndex, catalog.PartTrigger:
		return int64(o.Sub) << 16
	case catalog.PartDefault:
		return int64(o.ID)<<16 + int64(o.Sub)
	case catalog.PartColumn:
		return int64(o.ID)<<16 - int64(o.Sub)
	}
	return int64(o.ID) << 16
}

// reported returns the objects that need CASCADE, the needed ones first.
func (p *dropping) reported() (out []*doomed) {
	for _, d := range slices.Backward(p.order) {
		if !d.silent {
			out = append(out, d)
		}
	}
	return out
}

// maxReported is how many objects a message lists, as in PostgreSQL.
const maxReported = 100

// list has a line for each object that needs CASCADE.
func (p *dropping) list(ctx context.Context) (string, error) {
	all := p.reported()
	var lines []string
	for _, d := range all[:min(len(all), maxReported)] {
		what, err := p.x.describe(ctx, p.descs[d.ID], d.Object)
		if err != nil {
			return "", err
		}
		if p.cascade {
			lines = append(lines, "drop cascades to "+what)
			continue
		}
		cause, err := p.x.describe(ctx, p.descs[d.cause.ID], d.cause)
		if err != nil {
			return "", err
		}
		if name, ok := strings.CutPrefix(cause, "table "); ok && d.Part == catalog.PartColumn {
			cause = "type " + name // its row type
		}
		lines = append(lines, what+" depends on "+cause)
	}
	switch more := len(all) - len(lines); {
	case more == 1:
		lines = append(lines, "and 1 other object")
	case more > 1:
		lines = append(lines, fmt.Sprintf("and %d other objects", more))
	}
	return strings.Join(lines, "\n"), nil
}

func (p *dropping) refuse(ctx context.Context) error {
	detail, err := p.list(ctx)
	if err != nil {
		return err
	}
	e := pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop desired object(s) because other objects depend on them")
	if len(p.targets) == 1 {
		what, err := p.x.describe(ctx, p.descs[p.targets[0].ID], p.targets[0])
		if err != nil {
			return err
		}
		e = pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop %s because other objects depend on it", what)
	}
	return e.WithDetail("%s", detail).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}

func (p *dropping) announce(ctx context.Context) error {
	n := len(p.reported())
	if n == 0 || p.quiet {
		return nil
	}
	lines, err := p.list(ctx)
	switch {
	case err != nil:
		return err
	case n == 1:
		p.x.notice(pgerrcode.SuccessfulCompletion, "%s", lines)
	case p.x.NoticeDetail == nil:
		p.x.notice(pgerrcode.SuccessfulCompletion, "drop cascades to %d other objects", n)
	default:
		p.x.NoticeDetail(fmt.Sprintf("drop cascades to %d other objects", n), lines)
	}
	return nil
}

// remove drops what was found. The parts go first: a table may be rewritten, which needs its types and functions.
func (p *dropping) remove(ctx context.Context) error {
	if err := p.forgetForeignKeys(ctx); err != nil {
		return err
	}
	parts := map[catalog.ID][]catalog.Object{}
	var changed []catalog.ID
	for _, d := range p.order {
		if d.Part == catalog.PartWhole {
			continue
		}
		if parts[d.ID] == nil {
			changed = append(changed, d.ID)
		}
		parts[d.ID] = append(parts[d.ID], d.Object)
	}
	for _, id := range changed {
		var err error
		if p.alters(id) {
			err = p.altered.removeParts(ctx, parts[id])
		} else {
			err = p.x.removeParts(ctx, p.descs[id], parts[id])
		}
		if err != nil {
			return err
		}
	}
	for _, d := range p.order {
		if d.Part != catalog.PartWhole {
			continue
		}
		if p.alters(d.ID) {
			return pgerror.New(pgerrcode.ObjectInUse, "cannot drop relation %q because this statement alters it", p.altered.t.Name)
		}
		if err := p.x.dropDescriptor(ctx, p.descs[d.ID]); err != nil {
			return err
		}
	}
	return nil
}

// refuseInternal fails for an object that is part of the implementation of another one.
func (x *Executor) refuseInternal(ctx context.Context, d catalog.Descriptor, o catalog.Object) error {
	for _, e := range catalog.Dependencies(d) {
		if e.From != o || e.Kind != catalog.DependInternal {
			continue
		}
		owner, err := x.Session.Catalog().Newest(ctx, e.On.ID)
		if err != nil || owner == nil {
			return err
		}
		what, err := x.describe(ctx, d, o)
		if err != nil {
			return err
		}
		by, err := x.describe(ctx, owner, e.On)
		if err != nil {
			return err
		}
		return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop %s because %s requires it", what, by).
			WithHint("You can drop %s instead.", by)
	}
	return nil
}
