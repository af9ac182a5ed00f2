package ddl

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
)

// lockRelation waits for the transactions that use a table or sequence, and keeps new ones out. Statements
// that take away a relation's name or data call it, also outside a block. Otherwise one name could mean two
// relations within a transaction, and a weak LOCK TABLE would protect nothing.
//
// It returns the current definition, which may have changed during the wait. The caller checks rights first.
// It locks a table before the table's sequences, because INSERT uses them in that order.
func lockRelation[T catalog.Descriptor](ctx context.Context, cat *catalog.Collection, d T) (T, error) {
	h := d.Head()
	if err := cat.Lock(ctx, h.ID); err != nil {
		return d, err
	}
	found, err := cat.Get(ctx, h.ID)
	if err != nil {
		return d, err
	}
	now, ok := found.(T)
	if !ok || catalog.NameOf(now) != catalog.NameOf(d) {
		return d, &catalog.RestartError{Reason: h.Name + " was dropped or renamed"}
	}
	return now, nil
}

// lockForDrop checks that the user may drop a table or sequence, and locks it along with the sequences that
// it owns. It updates r to the current definition.
func (x *Executor) lockForDrop(ctx context.Context, r *catalog.Relation) (err error) {
	cat := x.Session.Catalog()
	if r.Sequence != nil {
		if err := x.mayDrop(ctx, r.Sequence); err != nil {
			return err
		}
		r.Sequence, err = lockRelation(ctx, cat, r.Sequence)
		return err
	}
	if r.View != nil {
		if err := x.mayDrop(ctx, r.View); err != nil {
			return err
		}
		r.View, err = lockRelation(ctx, cat, r.View)
		return err
	}
	if r.Table == nil || r.Index != nil {
		return nil
	}
	if err := x.mayDrop(ctx, r.Table); err != nil {
		return err
	}
	if r.Table, err = lockRelation(ctx, cat, r.Table); err != nil {
		return err
	}
	seqs, err := x.ownedSequences(ctx, r.Table, 0)
	if err != nil {
		return err
	}
	for _, s := range seqs {
		if _, err := lockRelation(ctx, cat, s); err != nil {
			return err
		}
	}
	return nil
}

// awaitRelations waits for the long users of all relations that a statement names, before it locks the first.
func (x *Executor) awaitRelations(ctx context.Context, nodes []*ast.Node, split func(*ast.Node) (schema, name string, err error)) error {
	var names []catalog.QualifiedName
	for _, n := range nodes {
		if schema, name, err := split(n); err == nil { // the statement reports the error in its turn
			names = append(names, catalog.QualifiedName{Schema: schema, Name: name})
		}
	}
	return x.Session.Catalog().AwaitNamed(ctx, x.Session.Path(), names, false)
}
