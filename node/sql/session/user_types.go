package session

import (
	"context"
	"errors"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// outputTypes has the user-defined types of the statement that began last. It is what the session's own Env has for
// them. It implements types.Catalog.
type outputTypes struct {
	s      *Session
	missed bool // a label was asked for outside a statement
}

func errNoStatement() error {
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "a user-defined type cannot be looked up outside a statement")
}

// FindType implements types.Catalog.
func (o *outputTypes) FindType(schema, name string) (types.OID, error) {
	if o.s.userTypes == nil {
		return 0, errNoStatement()
	}
	return o.s.userTypes.FindType(schema, name)
}

// Define implements types.Catalog.
func (o *outputTypes) Define(oid types.OID) (types.Defined, error) {
	if o.s.userTypes == nil {
		return types.Defined{}, errNoStatement()
	}
	return o.s.userTypes.Define(oid)
}

// TypeName implements types.Speller.
func (o *outputTypes) TypeName(oid types.OID) (schema, name string, visible bool) {
	if o.s.userTypes == nil {
		return "", "", false
	}
	return o.s.userTypes.TypeName(oid)
}

// Label implements types.Speller.
func (o *outputTypes) Label(enum types.OID, key string) (string, bool) {
	if o.missed = o.s.userTypes == nil; o.missed {
		return "", false
	}
	return o.s.userTypes.Label(enum, key)
}

// TakeError implements types.Catalog.
func (o *outputTypes) TakeError() error {
	missed := o.missed
	switch o.missed = false; {
	case o.s.userTypes != nil:
		return o.s.userTypes.TakeError()
	case missed:
		return errNoStatement()
	}
	return nil
}

// searchedTypes returns the types for a plan. searched notes which of them it depends on.
func (s *Session) searchedTypes(ctx context.Context, searched *catalog.Searched) *catalog.Types {
	path := s.catalogPath()
	path.Searched = searched
	return s.catalogView().Types(ctx, &path)
}

// nameTypes replaces the pinned types and enum values in an error by their names. Code below the session prints them
// so, because it has no catalog. Call it before the transaction ends, which may take the types with it.
func (s *Session) nameTypes(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	pe, ok := errors.AsType[*pgerror.Error](err)
	if !ok || !catalog.HasPinned(pe.Message) && !catalog.HasPinned(pe.Detail) && !catalog.HasPinned(pe.Hint) {
		return err
	}
	view, path := s.view, s.catalogPath()
	if view == nil {
		t := s.eng.cfg.DB.NewTxn(txn.Options{ReadOnly: true, Name: "type names"})
		defer func() { _ = t.Rollback(ctx) }()
		view, path.Usable = s.eng.cfg.Catalog.NewCollection(catalogTxn{t: t}), nil
		defer view.Finish(ctx, false)
	}
	names, named := view.Types(ctx, &path), *pe
	named.Message, named.Detail, named.Hint = catalog.Spell(pe.Message, names), catalog.Spell(pe.Detail, names), catalog.Spell(pe.Hint, names)
	return &named
}
