package ddl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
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
	case ast.ObjectType_OBJECT_SCHEMA:
		for _, o := range s.Objects {
			if err := x.dropSchema(ctx, o.GetString_().GetSval(), s.MissingOk, cascade); err != nil {
				return err
			}
		}
		return nil
	case ast.ObjectType_OBJECT_TABLE, ast.ObjectType_OBJECT_SEQUENCE, ast.ObjectType_OBJECT_INDEX, ast.ObjectType_OBJECT_VIEW:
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
	set := map[catalog.ID]bool{}
	for _, r := range found {
		set[r.ID()] = true
	}
	for _, r := range found {
		if err := x.dropRelation(ctx, r, s, set); err != nil {
			return err
		}
	}
	return nil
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

// dependents describes what else goes with a sequence: defaults that name it.
type dependent struct {
	table  *catalog.Table
	column catalog.ColumnID
}

func (x *Executor) dependents(ctx context.Context, seq catalog.ID) ([]dependent, error) {
	if _, err := x.Session.Catalog().Mutable(ctx, seq); err != nil { // no default begins to use it
		return nil, err
	}
	all, err := x.Session.Catalog().All(ctx)
	if err != nil {
		return nil, err
	}
	var out []dependent
	text := catalog.RelationText(seq)
	for _, d := range all {
		t, ok := d.(*catalog.Table)
		if !ok {
			continue
		}
		for _, c := range t.Columns {
			if strings.Contains(c.Default, text) || c.Identity != 0 && c.Sequence == seq {
				out = append(out, dependent{t, c.ID})
			}
		}
	}
	return out, nil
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

// dropRelation drops one relation, after lockForDrop. together holds what the same statement drops.
func (x *Executor) dropRelation(ctx context.Context, r *catalog.Relation, s *ast.DropStmt, together map[catalog.ID]bool) error {
	cat, cascade := x.Session.Catalog(), s.Behavior == ast.DropBehavior_DROP_CASCADE
	switch {
	case r.Index != nil:
		t, err := cat.Table(ctx, r.Table.ID)
		if err != nil || t == nil || t.IndexByID(r.Index.ID) == nil {
			return err // an earlier part of the statement dropped it
		}
		if r.Index.Constraint {
			return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop index %s because constraint %s on table %s requires it", r.Index.Name, r.Index.Name, t.Name).
				WithHint("You can drop constraint %s on table %s instead.", r.Index.Name, t.Name)
		}
		return x.dropIndex(ctx, t, r.Index.ID, len(together) == 1, s.Concurrent)
	case r.Sequence != nil:
		return x.dropSequence(ctx, r.Sequence, cascade, together)
	case r.Table != nil:
		return x.dropTable(ctx, r.Table, cascade, together)
	}
	return pgerror.New(pgerrcode.FeatureNotSupported, "views are not supported yet")
}

func (x *Executor) dropTable(ctx context.Context, t *catalog.Table, cascade bool, together map[catalog.ID]bool) error {
	seqs, err := x.ownedSequences(ctx, t, 0)
	if err != nil {
		return err
	}
	own := maps.Clone(together)
	own[t.ID] = true
	for _, s := range seqs {
		if err := x.dropOwned(ctx, s, "table "+t.Name, cascade, own); err != nil {
			return err
		}
	}
	return x.dropDescriptor(ctx, t)
}

// dropOwned drops a sequence together with its owner, unless the defaults of other tables use it, too.
// together holds what is dropped as well.
func (x *Executor) dropOwned(ctx context.Context, s *catalog.Sequence, owner string, cascade bool, together map[catalog.ID]bool) error {
	deps, err := x.dependents(ctx, s.ID)
	if err != nil {
		return err
	}
	deps = slices.DeleteFunc(deps, func(d dependent) bool { return together[d.table.ID] })
	for _, d := range deps {
		c := d.table.ColumnByID(d.column)
		if !cascade {
			return inNeed(owner, s, deps)
		}
		x.notice(pgerrcode.SuccessfulCompletion, "drop cascades to default value for column %s of table %s", c.Name, d.table.Name)
		if err := x.clearDefault(ctx, d); err != nil {
			return err
		}
	}
	return x.dropDescriptor(ctx, s)
}

// inNeed refuses to drop an object, since defaults need a sequence that would go with it.
func inNeed(what string, s *catalog.Sequence, deps []dependent) error {
	lines := make([]string, len(deps))
	for i, d := range deps {
		lines[i] = fmt.Sprintf("default value for column %s of table %s depends on sequence %s", d.table.ColumnByID(d.column).Name, d.table.Name, s.Name)
	}
	return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop %s because other objects depend on it", what).
		WithDetail("%s", strings.Join(lines, "\n")).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}

func (x *Executor) clearDefault(ctx context.Context, d dependent) error {
	t, err := x.lockedTable(ctx, d.table, true)
	if err != nil {
		return err
	}
	if c := t.ColumnByID(d.column); c != nil {
		c.Default = ""
	}
	return x.Session.Catalog().Write(ctx, t)
}

func (x *Executor) dropSequence(ctx context.Context, s *catalog.Sequence, cascade bool, together map[catalog.ID]bool) error {
	deps, err := x.dependents(ctx, s.ID)
	if err != nil {
		return err
	}
	deps = slices.DeleteFunc(deps, func(d dependent) bool { return together[d.table.ID] })
	for _, d := range deps {
		c := d.table.ColumnByID(d.column)
		if s.Identity {
			return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop sequence %s because column %s of table %s requires it", s.Name, c.Name, d.table.Name).
				WithHint("You can drop column %s of table %s instead.", c.Name, d.table.Name)
		}
		if !cascade {
			return inNeed("sequence "+s.Name, s, deps)
		}
		x.notice(pgerrcode.SuccessfulCompletion, "drop cascades to default value for column %s of table %s", c.Name, d.table.Name)
		if err := x.clearDefault(ctx, d); err != nil {
			return err
		}
	}
	return x.dropDescriptor(ctx, s)
}

func (x *Executor) dropSchema(ctx context.Context, name string, missingOK, cascade bool) error {
	cat := x.Session.Catalog()
	if catalog.IsVirtualSchema(name) {
		return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop schema %s because it is required by the database system", name)
	}
	id, ok, err := cat.ResolveSchema(ctx, x.Session.Path().Database, name)
	if err != nil {
		return err
	}
	var s *catalog.Schema
	if ok {
		if s, err = cat.Schema(ctx, id); err != nil {
			return err
		}
	}
	if s == nil {
		if missingOK {
			x.notice(pgerrcode.InvalidSchemaName, "schema %q does not exist, skipping", name)
			return nil
		}
		return catalog.NoSchema(name)
	}
	if err := cat.CheckOwner(ctx, x.Session.User().ID, s); err != nil {
		return err
	}
	if _, err := cat.Mutable(ctx, id); err != nil { // nothing comes into it any more
		return err
	}
	all, err := cat.All(ctx)
	if err != nil {
		return err
	}
	var members []catalog.Descriptor
	together := map[catalog.ID]bool{}
	for _, d := range all {
		if d.Head().Schema == id {
			members = append(members, d)
			together[d.Head().ID] = true
		}
	}
	if len(members) > 0 && !cascade {
		var lines []string
		for _, d := range members {
			lines = append(lines, fmt.Sprintf("%s %s.%s depends on schema %s", catalog.KindWord(d.Kind()), name, d.Head().Name, name))
		}
		sort.Strings(lines)
		return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop schema %s because other objects depend on it", name).
			WithDetail("%s", strings.Join(lines, "\n")).WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
	}
	if err := x.lockMembers(ctx, members); err != nil {
		return err
	}
	switch len(members) {
	case 0:
	case 1:
		x.notice(pgerrcode.SuccessfulCompletion, "drop cascades to %s %s.%s", catalog.KindWord(members[0].Kind()), name, members[0].Head().Name)
	default:
		x.notice(pgerrcode.SuccessfulCompletion, "drop cascades to %d other objects", len(members))
	}
	for _, d := range members {
		if seq, ok := d.(*catalog.Sequence); ok {
			if err := x.dropSequence(ctx, seq, true, together); err != nil {
				return err
			}
			continue
		}
		if err := x.dropDescriptor(ctx, d); err != nil {
			return err
		}
	}
	return x.dropDescriptor(ctx, s)
}

func (x *Executor) truncate(ctx context.Context, s *ast.TruncateStmt) error {
	cat := x.Session.Catalog()
	if err := x.awaitRelations(ctx, s.Relations, func(n *ast.Node) (string, string, error) { return x.rangeVar(n.GetRangeVar()) }); err != nil {
		return err
	}
	for _, n := range s.Relations {
		r := n.GetRangeVar()
		schema, name, err := x.rangeVar(r)
		if err != nil {
			return err
		}
		t, err := cat.ResolveTable(ctx, x.Session.Path(), schema, name, x.Session.Position(r.Location))
		if err != nil {
			return err
		}
		if err := cat.CheckPrivilege(ctx, x.Session.User().ID, t, catalog.PrivTruncate); err != nil {
			return err
		}
		if t, err = lockRelation(ctx, cat, t); err != nil {
			return err
		}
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
	return nil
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
					err = x.deleteUnseen(ctx, t, ix, r)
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
func (x *Executor) deleteUnseen(ctx context.Context, t *catalog.Table, ix *catalog.Index, r kv.KeyValue) error {
	row, err := x.Rows.DecodeRow(t, r.Key, r.Value)
	if err != nil {
		return err
	}
	key, value, err := x.Rows.EncodeEntry(t, ix, row)
	if err != nil {
		return err
	}
	tx := x.Session.Catalog().Txn()
	have, err := tx.Get(ctx, key, true)
	if err != nil || have.Exists && string(have.Value) != string(value) {
		return err
	}
	return tx.Delete(ctx, key, kv.Condition{Check: !have.Exists || !have.Version.IsEmpty(), Seen: have.Version})
}
