package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Tables that hold a query's rows. This package makes or empties them, and the session then fills them. A
// materialized view is a table with catalog.Materialized.

// CreateTableAs makes the table of CREATE TABLE AS, which gets the given columns. It returns nil if the table exists
// and that is fine.
func (x *Executor) CreateTableAs(ctx context.Context, s *ast.CreateTableAsStmt, columns []catalog.Column) (*catalog.Table, error) {
	return x.createInto(ctx, s, &catalog.Table{Columns: columns})
}

// CreateMaterialized makes a materialized view without its rows. It returns nil if the view exists and that is fine.
func (x *Executor) CreateMaterialized(ctx context.Context, s *ast.CreateTableAsStmt) (*catalog.Table, error) {
	if s.Into.Rel.Relpersistence == "u" {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "materialized views cannot be unlogged")
	}
	v, err := x.DefineView(ctx, s.Query)
	if err != nil {
		return nil, err
	}
	if temp, err := x.usesTemp(ctx, v); err != nil {
		return nil, err
	} else if temp {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "materialized views must not use temporary tables or views")
	}
	return x.createInto(ctx, s, &catalog.Table{Columns: v.Columns, Materialized: &catalog.Materialized{Query: v.Query, Uses: v.Uses, Populated: !s.Into.SkipData}})
}

func (x *Executor) createInto(ctx context.Context, s *ast.CreateTableAsStmt, t *catalog.Table) (*catalog.Table, error) {
	into := s.Into
	if into.AccessMethod != "" && into.AccessMethod != "heap" {
		return nil, pgerror.New(pgerrcode.UndefinedObject, "access method %q does not exist", into.AccessMethod)
	}
	h, taken, err := x.newRelation(ctx, into.Rel)
	switch {
	case err != nil:
		return nil, err
	case taken && s.IfNotExists:
		x.notice(pgerrcode.DuplicateTable, "relation %q already exists, skipping", h.Name)
		return nil, nil
	case taken:
		return nil, duplicate(pgerrcode.DuplicateTable, "relation", h.Name)
	case len(into.ColNames) > len(t.Columns):
		return nil, pgerror.New(pgerrcode.SyntaxError, "too many column names were specified")
	}
	if err := x.nameColumns(t.Columns, list(into.ColNames)); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return isSystemColumn(c.Name) }); i >= 0 {
		return nil, pgerror.New(pgerrcode.DuplicateColumn, "column name %q conflicts with a system column name", t.Columns[i].Name)
	}
	t.Header, t.NextColumn, t.NextStorage = h, catalog.ColumnID(len(t.Columns)+1), 1
	if err := x.setPersistence(t, into.Rel, into.OnCommit); err != nil {
		return nil, err
	}
	if t.Options, err = storageOptions(into.Options); err != nil {
		return nil, err
	}
	b := &tableBuilder{x: x, t: t}
	if err := b.rowID(ctx); err != nil {
		return nil, err
	}
	return t, b.create(ctx)
}

// EmptyMaterialized locks and empties the view of REFRESH MATERIALIZED VIEW. With CONCURRENTLY, others go on to read
// the old rows until the transaction commits.
func (x *Executor) EmptyMaterialized(ctx context.Context, s *ast.RefreshMatViewStmt) (*catalog.Table, error) {
	cat := x.Session.Catalog()
	rel, err := x.relationOf(ctx, s.Relation, false)
	if err != nil {
		return nil, err
	}
	if rel.Table == nil || rel.Index != nil {
		return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is not a table or materialized view", s.Relation.Relname)
	}
	if err := x.ownsRelation(ctx, rel); err != nil {
		return nil, err
	}
	if !isMaterialized(rel) {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "%q is not a materialized view", rel.Table.Name)
	}
	if s.Concurrent {
		return x.emptyBesideReaders(ctx, rel, s.SkipData)
	}
	t, err := lockRelation(ctx, cat, rel.Table)
	if err != nil {
		return nil, err
	}
	if err := x.truncateTable(ctx, t); err != nil {
		return nil, err
	}
	if t, err = x.lockedTable(ctx, t, true); err != nil {
		return nil, err
	}
	t.Materialized.Populated = !s.SkipData
	return t, cat.Write(ctx, t)
}

func (x *Executor) emptyBesideReaders(ctx context.Context, rel *catalog.Relation, skipData bool) (*catalog.Table, error) {
	cat := x.Session.Catalog()
	if err := cat.LockRows(ctx, rel.Table.ID); err != nil {
		return nil, err
	}
	t, err := cat.Table(ctx, rel.Table.ID)
	switch {
	case err != nil:
		return nil, err
	case t == nil:
		return nil, &catalog.RestartError{Reason: rel.Table.Name + " was dropped"}
	case !t.Materialized.Populated:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "CONCURRENTLY cannot be used when the materialized view is not populated")
	case skipData:
		return nil, pgerror.New(pgerrcode.SyntaxError, "CONCURRENTLY and WITH NO DATA options cannot be used together")
	case !slices.ContainsFunc(t.Indexes, identifiesRows):
		return nil, pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cannot refresh materialized view \"%s.%s\" concurrently", catalog.QuoteIdent(rel.Schema), catalog.QuoteIdent(t.Name)).
			WithHint("Create a unique index with no WHERE clause on one or more columns of the materialized view.")
	}
	cat.Txn().Step() // the rows of the refresh that had the lock before
	return t, x.deleteRows(ctx, t)
}

// identifiesRows reports whether PostgreSQL could match old and new rows by an index.
func identifiesRows(ix catalog.Index) bool {
	return ix.Unique && ix.State.Readable() && ix.Predicate == "" && !ix.HasColumn(0) // 0 is an expression
}

func isMaterialized(rel *catalog.Relation) bool {
	return rel.Table != nil && rel.Index == nil && rel.Table.Materialized != nil
}

// checkMaterializedCommands refuses the commands of ALTER TABLE that would change a materialized view's shape.
func checkMaterializedCommands(t *catalog.Table, s *ast.AlterTableStmt) error {
	for _, n := range s.Cmds {
		switch cmd := n.GetAlterTableCmd(); cmd.Subtype {
		case ast.AlterTableType_AT_ChangeOwner, ast.AlterTableType_AT_SetStatistics, ast.AlterTableType_AT_SetStorage,
			ast.AlterTableType_AT_SetOptions, ast.AlterTableType_AT_ResetOptions, ast.AlterTableType_AT_SetRelOptions,
			ast.AlterTableType_AT_ResetRelOptions, ast.AlterTableType_AT_ClusterOn, ast.AlterTableType_AT_DropCluster,
			ast.AlterTableType_AT_SetTableSpace:
		default:
			return wrongAction(cmd, t)
		}
	}
	return nil
}
