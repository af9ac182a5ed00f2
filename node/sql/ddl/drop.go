package ddl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

func (x *Executor) drop(ctx context.Context, s *ast.DropStmt) error {
	cascade := s.Behavior == ast.DropBehavior_DROP_CASCADE
	if s.RemoveType != ast.ObjectType_OBJECT_INDEX {
		// DROP locks what it depends on, so it reads the present, as it does in a block. A serializable scan of
		// the catalog would conflict with the statement's own locks: each of them publishes a version.
		defer x.Session.Catalog().Txn().Latest()()
	}
	switch s.RemoveType {
	case ast.ObjectType_OBJECT_TYPE, ast.ObjectType_OBJECT_DOMAIN:
		return x.dropTypes(ctx, s, cascade)
	case ast.ObjectType_OBJECT_FUNCTION, ast.ObjectType_OBJECT_PROCEDURE, ast.ObjectType_OBJECT_ROUTINE:
		return x.dropRoutines(ctx, s, cascade)
	case ast.ObjectType_OBJECT_EXTENSION:
		return x.dropExtensions(ctx, s, cascade)
	case ast.ObjectType_OBJECT_TRIGGER:
		return x.dropTrigger(ctx, s, cascade)
	case ast.ObjectType_OBJECT_SCHEMA:
		return x.dropSchemas(ctx, s, cascade)
	case ast.ObjectType_OBJECT_TABLE, ast.ObjectType_OBJECT_SEQUENCE, ast.ObjectType_OBJECT_INDEX, ast.ObjectType_OBJECT_VIEW, ast.ObjectType_OBJECT_MATVIEW:
		return x.dropRelations(ctx, s)
	}
	word := strings.ToLower(objectWord(s.RemoveType))
	if s.MissingOk {
		// Atoll has no objects of these kinds: all of them are missing.
		for _, o := range s.Objects {
			x.notice(pgerrcode.UndefinedObject, "%s %q does not exist, skipping", word, objectName(o))
		}
		return nil
	}
	for _, o := range s.Objects {
		return pgerror.New(pgerrcode.UndefinedObject, "%s %q does not exist", word, objectName(o))
	}
	return nil
}

func objectName(n *ast.Node) string {
	switch o := n.GetNode().(type) {
	case *ast.Node_String_:
		return o.String_.Sval
	case *ast.Node_List:
		return strings.Join(list(o.List.Items), ".")
	case *ast.Node_TypeName:
		return strings.Join(list(o.TypeName.Names), ".")
	case *ast.Node_ObjectWithArgs:
		return strings.Join(list(o.ObjectWithArgs.Objname), ".")
	}
	return ""
}

func (x *Executor) dropRelations(ctx context.Context, s *ast.DropStmt) error {
	if s.Concurrent && len(s.Objects) > 1 {
		return pgerror.New(pgerrcode.FeatureNotSupported, "DROP INDEX CONCURRENTLY does not support dropping multiple objects")
	}
	word := strings.ToLower(objectWord(s.RemoveType))
	if s.RemoveType != ast.ObjectType_OBJECT_INDEX {
		err := x.awaitRelations(ctx, s.Objects, func(o *ast.Node) (string, string, error) { return x.qualified(list(o.GetList().GetItems())) })
		if err != nil {
			return err
		}
	}
	var found []*catalog.Relation
	for _, o := range s.Objects {
		schema, name, err := x.qualified(list(o.GetList().GetItems()))
		if err != nil {
			return err
		}
		rel, err := x.find(ctx, schema, name)
		if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.InvalidSchemaName && s.MissingOk {
			x.notice(pgerrcode.InvalidSchemaName, "schema %q does not exist, skipping", schema)
			continue
		}
		if err != nil {
			return err
		}
		if rel == nil {
			if s.MissingOk {
				x.notice(pgerrcode.UndefinedTable, "%s %q does not exist, skipping", word, name)
				continue
			}
			code := pgerrcode.UndefinedTable
			if s.RemoveType == ast.ObjectType_OBJECT_INDEX {
				code = pgerrcode.UndefinedObject
			}
			return pgerror.New(code, "%s %q does not exist", word, name)
		}
		if err := rightKind(rel, s.RemoveType, name, word); err != nil {
			return err
		}
		// Lock before the next name is resolved: that uses the next relation, and others would wait for it.
		if err := x.lockForDrop(ctx, rel); err != nil {
			return err
		}
		found = append(found, rel)
	}
	if s.RemoveType == ast.ObjectType_OBJECT_INDEX {
		return x.dropIndexes(ctx, found, s)
	}
	var targets []catalog.Object
	for _, r := range found {
		o := catalog.Whole(r.ID())
		if err := x.refuseInternal(ctx, descriptorOf(r), o); err != nil {
			return err
		}
		targets = append(targets, o)
	}
	return x.dropObjects(ctx, targets, s.Behavior == ast.DropBehavior_DROP_CASCADE)
}

func rightKind(r *catalog.Relation, want ast.ObjectType, name, word string) error {
	var got, hint string
	switch {
	case r.Virtual != "":
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied: %q is a system catalog", name)
	case r.Index != nil:
		got, hint = "INDEX", "Use DROP INDEX to remove an index."
	case r.Sequence != nil:
		got, hint = "SEQUENCE", "Use DROP SEQUENCE to remove a sequence."
	case isMaterialized(r):
		got, hint = "MATERIALIZED VIEW", "Use DROP MATERIALIZED VIEW to remove a materialized view."
	case r.Table != nil:
		got, hint = "TABLE", "Use DROP TABLE to remove a table."
	default:
		got, hint = "VIEW", "Use DROP VIEW to remove a view."
	}
	if got == objectWord(want) {
		return nil
	}
	article := "a"
	if word == "index" {
		article = "an"
	}
	return pgerror.New(pgerrcode.WrongObjectType, "%q is not %s %s", name, article, word).WithHint("%s", hint)
}

// mayDrop fails unless the current role owns the object, or the schema that it is in.
func (x *Executor) mayDrop(ctx context.Context, d catalog.Descriptor) error {
	cat, user := x.Session.Catalog(), x.Session.User().ID
	denied := cat.CheckOwner(ctx, user, d)
	if denied == nil {
		return nil
	}
	schema, err := cat.Schema(ctx, d.Head().Schema)
	switch {
	case err != nil:
		return err
	case schema == nil || cat.CheckOwner(ctx, user, schema) != nil:
		return denied
	}
	return nil
}

// dropIndexes runs DROP INDEX. An index that nothing depends on may go online.
func (x *Executor) dropIndexes(ctx context.Context, found []*catalog.Relation, s *ast.DropStmt) error {
	cat, cascade := x.Session.Catalog(), s.Behavior == ast.DropBehavior_DROP_CASCADE
	if s.Concurrent && cascade {
		return pgerror.New(pgerrcode.FeatureNotSupported, "DROP INDEX CONCURRENTLY does not support CASCADE")
	}
	for _, r := range found {
		t, err := cat.Table(ctx, r.Table.ID)
		if err != nil {
			return err
		}
		if t == nil || t.IndexByID(r.Index.ID) == nil {
			continue // an earlier part of the statement dropped it
		}
		o := catalog.Object{ID: t.ID, Part: catalog.PartIndex, Sub: r.Index.ID}
		if err := cmp.Or(x.mayDrop(ctx, t), x.refuseInternal(ctx, t, o)); err != nil {
			return err
		}
		needed, err := cat.IndexNeeded(ctx, t, r.Index)
		switch {
		case err != nil:
		case needed:
			err = x.dropObjects(ctx, []catalog.Object{o}, cascade)
		default:
			err = x.dropIndex(ctx, t, r.Index.ID, len(found) == 1, s.Concurrent)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *Executor) dropSchemas(ctx context.Context, s *ast.DropStmt, cascade bool) error {
	cat := x.Session.Catalog()
	var targets []catalog.Object
	for _, name := range list(s.Objects) {
		if catalog.IsVirtualSchema(name) {
			return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop schema %s because it is required by the database system", name)
		}
		schema, err := x.schemaByName(ctx, name)
		if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.InvalidSchemaName && s.MissingOk {
			x.notice(pgerrcode.InvalidSchemaName, "schema %q does not exist, skipping", name)
			continue
		}
		if err != nil {
			return err
		}
		if err := cat.CheckOwner(ctx, x.Session.User().ID, schema); err != nil {
			return err
		}
		targets = append(targets, catalog.Whole(schema.ID))
	}
	return x.dropObjects(ctx, targets, cascade)
}

func (x *Executor) truncate(ctx context.Context, s *ast.TruncateStmt) error {
	cat := x.Session.Catalog()
	if err := x.awaitRelations(ctx, s.Relations, func(n *ast.Node) (string, string, error) { return x.rangeVar(n.GetRangeVar()) }); err != nil {
		return err
	}
	var tables []*catalog.Table
	for _, n := range s.Relations {
		r := n.GetRangeVar()
		schema, name, err := x.rangeVar(r)
		if err != nil {
			return err
		}
		t, err := cat.ResolveTable(ctx, x.Session.Path(), schema, name, 0)
		if err != nil {
			return err
		}
		if err := cat.CheckPrivilege(ctx, x.Session.User().ID, t, catalog.PrivTruncate); err != nil {
			return err
		}
		if t, err = lockRelation(ctx, cat, t); err != nil {
			return err
		}
		if !slices.ContainsFunc(tables, func(o *catalog.Table) bool { return o.ID == t.ID }) {
			tables = append(tables, t)
		}
	}
	tables, err := x.withReferencing(ctx, tables, s.Behavior == ast.DropBehavior_DROP_CASCADE)
	if err != nil {
		return err
	}
	if err := x.fireTruncate(ctx, tables, catalog.TriggerBefore); err != nil {
		return err
	}
	for _, t := range tables {
		var seqs []*catalog.Sequence
		if s.RestartSeqs {
			if seqs, err = x.ownedSequences(ctx, t, 0); err != nil {
				return err
			}
		}
		if err := x.truncateTable(ctx, t); err != nil {
			return err
		}
		for _, seq := range seqs {
			if err := x.restartSequence(ctx, seq.ID); err != nil {
				return err
			}
		}
	}
	return x.fireTruncate(ctx, tables, 0)
}

// truncateTable empties a locked table: a small one by deleting its rows in the transaction, a large one by
// giving its indexes new storage. While a disk is nearly full, every table gets new storage: deleted rows take
// more space until their old versions are collected.
func (x *Executor) truncateTable(ctx context.Context, t *catalog.Table) error {
	cat := x.Session.Catalog()
	if !cat.Created(t.ID) && !cat.Manager().SpaceShort() {
		_, rest, err := cat.Txn().ScanSome(ctx, t.IndexSpan(&t.Primary), truncateByDelete, truncateBytes)
		if err != nil {
			return err
		}
		if rest == nil {
			return x.deleteRows(ctx, t)
		}
	}
	m, err := x.lockedTable(ctx, t, true)
	if err != nil {
		return err
	}
	if err := settled(m, false); err != nil {
		return err
	}
	for _, ix := range m.DeletableIndexes() {
		s, err := x.newStorage(ctx)
		if err != nil {
			return err
		}
		m.Garbage = append(m.Garbage, ix.Storage)
		ix.Storage = s
	}
	cat.NeedsCleanup()
	return cat.Write(ctx, m)
}

// deleteRows deletes all entries of all indexes, in any state.
func (x *Executor) deleteRows(ctx context.Context, t *catalog.Table) error {
	tx := x.Session.Catalog().Txn()
	var eval RowEvaluator
	if slices.ContainsFunc(t.Indexes, func(ix catalog.Index) bool { return !ix.Plain() && ix.State != catalog.StatePublic }) {
		var err error
		if eval, err = x.RowExprs.Evaluator(ctx, t); err != nil {
			return err
		}
		defer eval.Close()
	}
	for _, ix := range slices.Backward(t.DeletableIndexes()) { // the rows last
		span, building := t.IndexSpan(ix), ix != &t.Primary && ix.State != catalog.StatePublic
		if building {
			span = t.IndexSpan(&t.Primary)
		}
		for {
			rows, rest, err := tx.ScanSome(ctx, span, rewriteChunk, rewriteBytes)
			if err != nil {
				return err
			}
			for _, r := range rows {
				if building {
					err = x.deleteUnseen(ctx, eval, t, ix, r)
				} else {
					err = tx.Delete(ctx, r.Key, seen(r))
				}
				if err != nil {
					return err
				}
			}
			if rest == nil {
				break
			}
			span = *rest
		}
	}
	tx.Step()
	return nil
}

// deleteUnseen deletes a row's entry from an index that is being built, seen or not: the build may have
// read the row already, and write the entry later. An entry with another value is another row's.
func (x *Executor) deleteUnseen(ctx context.Context, eval RowEvaluator, t *catalog.Table, ix *catalog.Index, r kv.KeyValue) error {
	row, err := x.Rows.DecodeRow(t, r.Key, r.Value)
	if err != nil {
		return err
	}
	ks, e, err := x.entriesOf(eval, t, ix, row)
	if err != nil {
		return err
	}
	tx := x.Session.Catalog().Txn()
	for _, key := range ks {
		have, err := tx.Get(ctx, key, true)
		if err == nil && (!have.Exists || string(have.Value) == string(e.value)) {
			err = tx.Delete(ctx, key, kv.Condition{Check: !have.Exists || !have.Version.IsEmpty(), Seen: have.Version})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
