package ddl

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Each change of a trigger takes its table for itself. So no transaction writes by a definition that lacks the
// change once it has committed (SAFETY S27).

func (x *Executor) createTrigger(ctx context.Context, s *ast.CreateTrigStmt) error {
	cat := x.Session.Catalog()
	tr := catalog.Trigger{Name: x.name(s.Trigname), Type: catalog.TriggerType(s.Timing | s.Events), Enabled: catalog.TriggerOnOrigin, Args: list(s.Args)}
	if s.Row {
		tr.Type |= catalog.TriggerRow
	}
	t, err := x.triggerTable(ctx, s.Relation, tr.Type)
	if err != nil {
		return err
	}
	if s.Constrrel != nil {
		from, err := x.relationOf(ctx, s.Constrrel, false)
		if err != nil {
			return err
		}
		tr.From = from.ID()
	}
	if tr.Function, err = x.triggerFunction(ctx, s.Funcname); err != nil {
		return err
	}
	if t, err = x.lockedTable(ctx, t, true); err != nil {
		return err
	}
	if err := triggerColumns(t, &tr, list(s.Columns)); err != nil {
		return err
	}
	if err := transitionTables(&tr, s.TransitionRels); err != nil {
		return err
	}
	if s.WhenClause != nil {
		if err := x.Routines.BindWhen(ctx, s.WhenClause, t, &tr); err != nil {
			return err
		}
	}
	if err := x.addTrigger(ctx, t, tr, s); err != nil {
		return err
	}
	return cat.Write(ctx, t)
}

// triggerTable finds the table of a new trigger, and checks that it can have one of this type.
func (x *Executor) triggerTable(ctx context.Context, r *ast.RangeVar, typ catalog.TriggerType) (*catalog.Table, error) {
	rel, err := x.relationOf(ctx, &ast.RangeVar{Catalogname: r.Catalogname, Schemaname: r.Schemaname, Relname: r.Relname, Location: -1}, false)
	switch {
	case err != nil:
		return nil, err
	case rel.View != nil:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "triggers on views are not supported")
	case rel.Table == nil || rel.Index != nil || rel.Table.Materialized != nil:
		kind := "materialized views"
		if rel.Index != nil {
			kind = "indexes"
		} else if rel.Sequence != nil {
			kind = "sequences"
		}
		return nil, pgerror.New(pgerrcode.WrongObjectType, "relation %q cannot have triggers", r.Relname).WithDetail("This operation is not supported for %s.", kind)
	case typ&catalog.TriggerInstead != 0:
		return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is a table", r.Relname).WithDetail("Tables cannot have INSTEAD OF triggers.")
	case typ&catalog.TriggerRow != 0 && typ&catalog.TriggerTruncate != 0:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "TRUNCATE FOR EACH ROW triggers are not supported")
	}
	return rel.Table, x.Session.Catalog().CheckPrivilege(ctx, x.Session.User().ID, rel.Table, catalog.PrivTrigger)
}

func (x *Executor) triggerFunction(ctx context.Context, name []*ast.Node) (catalog.ID, error) {
	f, err := x.routine(ctx, ast.ObjectType_OBJECT_ROUTINE, &ast.ObjectWithArgs{Objname: name})
	if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.FeatureNotSupported {
		return 0, pgerror.New(pe.Code, "built-in function %s() is not supported as a trigger", strings.Join(list(name), "."))
	}
	if err != nil {
		return 0, err
	}
	if err := x.Session.Catalog().CheckPrivilege(ctx, x.Session.User().ID, f, catalog.PrivExecute); err != nil {
		return 0, err
	}
	if f.Result != types.OIDTrigger {
		return 0, pgerror.New(pgerrcode.InvalidObjectDefinition, "function %s must return type trigger", strings.Join(list(name), "."))
	}
	return f.ID, nil
}

// triggerColumns sets the columns of UPDATE OF.
func triggerColumns(t *catalog.Table, tr *catalog.Trigger, names []string) error {
	for _, name := range names {
		c := t.ColumnByName(name)
		if c == nil {
			return pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", name, t.Name)
		}
		if slices.Contains(tr.Columns, c.ID) {
			return pgerror.New(pgerrcode.DuplicateColumn, "column %q specified more than once", name)
		}
		tr.Columns = append(tr.Columns, c.ID)
	}
	return nil
}

// transitionTables applies REFERENCING.
func transitionTables(tr *catalog.Trigger, clauses []*ast.Node) error {
	for _, n := range clauses {
		r := n.GetTriggerTransition()
		name, word, event, events := &tr.OldTable, "OLD", catalog.TriggerDelete, "a DELETE"
		if r.IsNew {
			name, word, event, events = &tr.NewTable, "NEW", catalog.TriggerInsert, "an INSERT"
		}
		switch {
		case !r.IsTable:
			return pgerror.New(pgerrcode.FeatureNotSupported, "ROW variable naming in the REFERENCING clause is not supported").
				WithHint("Use OLD TABLE or NEW TABLE for naming transition tables.")
		case tr.Type&catalog.TriggerBefore != 0:
			return pgerror.New(pgerrcode.InvalidObjectDefinition, "transition table name can only be specified for an AFTER trigger")
		case tr.Type&catalog.TriggerTruncate != 0:
			return pgerror.New(pgerrcode.FeatureNotSupported, "TRUNCATE triggers with transition tables are not supported")
		case len(tr.Type.Events()) != 1:
			return pgerror.New(pgerrcode.FeatureNotSupported, "transition tables cannot be specified for triggers with more than one event")
		case len(tr.Columns) > 0:
			return pgerror.New(pgerrcode.FeatureNotSupported, "transition tables cannot be specified for triggers with column lists")
		case tr.Type&(event|catalog.TriggerUpdate) == 0:
			return pgerror.New(pgerrcode.InvalidObjectDefinition, "%s TABLE can only be specified for %s or UPDATE trigger", word, events)
		case *name != "":
			return pgerror.New(pgerrcode.InvalidObjectDefinition, "%s TABLE cannot be specified multiple times", word)
		}
		*name = r.Name
	}
	if tr.OldTable != "" && tr.OldTable == tr.NewTable {
		return pgerror.New(pgerrcode.InvalidObjectDefinition, "OLD TABLE name and NEW TABLE name cannot be the same")
	}
	return nil
}

// addTrigger puts a trigger into a table's definition, or in the place of the one that it replaces.
func (x *Executor) addTrigger(ctx context.Context, t *catalog.Table, tr catalog.Trigger, s *ast.CreateTrigStmt) (err error) {
	switch old := t.TriggerByName(tr.Name); {
	case old == nil:
	case !s.Replace:
		return duplicateTrigger(tr.Name, t)
	case old.Constraint != 0:
		return pgerror.New(pgerrcode.DuplicateObject, "trigger %q for relation %q is a constraint trigger", tr.Name, t.Name)
	default:
		tr.ID = old.ID
		*old = tr
		return nil
	}
	if tr.ID, err = x.Session.Catalog().NewIDs(ctx, 2); err != nil {
		return err
	}
	if s.Isconstraint {
		if t.ConstraintByName(tr.Name) != nil {
			return pgerror.New(pgerrcode.DuplicateObject, "constraint %q for relation %q already exists", tr.Name, t.Name)
		}
		tr.Constraint = tr.ID + 1
		t.Constraints = append(t.Constraints, catalog.Constraint{ID: tr.Constraint, Name: tr.Name, Kind: catalog.TriggerConstraint,
			State: catalog.StatePublic, Validated: true, Deferrable: s.Deferrable, Deferred: s.Initdeferred})
	}
	t.Triggers = append(t.Triggers, tr)
	sortTriggers(t)
	return nil
}

// sortTriggers puts triggers in the order in which they fire.
func sortTriggers(t *catalog.Table) {
	slices.SortFunc(t.Triggers, func(a, b catalog.Trigger) int { return strings.Compare(a.Name, b.Name) })
}

func duplicateTrigger(name string, t *catalog.Table) error {
	return pgerror.New(pgerrcode.DuplicateObject, "trigger %q for relation %q already exists", name, t.Name)
}

func noTrigger(name, table string) error {
	return pgerror.New(pgerrcode.UndefinedObject, "trigger %q for table %q does not exist", name, table)
}

// namedTrigger finds the trigger of DROP or COMMENT: the table's name, then its own.
func (x *Executor) namedTrigger(ctx context.Context, parts []string) (*catalog.Table, *catalog.Trigger, error) {
	schema, name, err := x.qualified(parts[:len(parts)-1])
	if err != nil {
		return nil, nil, err
	}
	rel, err := x.relationOf(ctx, &ast.RangeVar{Schemaname: schema, Relname: name, Location: -1}, false)
	if err != nil {
		return nil, nil, err
	}
	if rel.Table == nil || rel.Index != nil || rel.Table.TriggerByName(parts[len(parts)-1]) == nil {
		return nil, nil, noTrigger(parts[len(parts)-1], name)
	}
	if ok, err := x.Session.Catalog().Owns(ctx, x.Session.User().ID, rel.Table); err != nil {
		return nil, nil, err
	} else if !ok {
		return nil, nil, pgerror.New(pgerrcode.InsufficientPrivilege, "must be owner of relation %s", name)
	}
	return rel.Table, rel.Table.TriggerByName(parts[len(parts)-1]), nil
}

func (x *Executor) dropTrigger(ctx context.Context, s *ast.DropStmt, cascade bool) error {
	parts := list(s.Objects[0].GetList().GetItems())
	t, tr, err := x.namedTrigger(ctx, parts)
	pe, ok := errors.AsType[*pgerror.Error](err)
	switch {
	case err == nil:
		return x.dropObjects(ctx, []catalog.Object{{ID: t.ID, Part: catalog.PartTrigger, Sub: tr.ID}}, cascade)
	case !ok || !s.MissingOk:
		return err
	case pe.Code == pgerrcode.UndefinedObject:
		x.notice(pe.Code, "trigger %q for relation %q does not exist, skipping", parts[len(parts)-1], strings.Join(parts[:len(parts)-1], "."))
	case pe.Code == pgerrcode.UndefinedTable, pe.Code == pgerrcode.InvalidSchemaName:
		x.notice(pe.Code, "%s, skipping", pe.Message)
	default:
		return err
	}
	return nil
}

func (x *Executor) renameTrigger(ctx context.Context, s *ast.RenameStmt, to string) error {
	rel, err := x.relationOf(ctx, s.Relation, false)
	if err != nil {
		return err
	}
	if rel.Table == nil || rel.Index != nil {
		return noTrigger(s.Subname, s.Relation.Relname)
	}
	t, err := x.mutableTable(ctx, rel.Table, true)
	if err != nil {
		return err
	}
	tr := t.TriggerByName(s.Subname)
	switch {
	case tr == nil:
		return noTrigger(s.Subname, t.Name)
	case to != tr.Name && t.TriggerByName(to) != nil:
		return duplicateTrigger(to, t)
	}
	tr.Name = to
	sortTriggers(t)
	return x.Session.Catalog().Write(ctx, t)
}

// triggerStates says what the forms of ALTER TABLE make of pg_trigger.tgenabled.
var triggerStates = map[ast.AlterTableType]byte{
	ast.AlterTableType_AT_EnableTrig: catalog.TriggerOnOrigin, ast.AlterTableType_AT_EnableTrigAll: catalog.TriggerOnOrigin,
	ast.AlterTableType_AT_EnableTrigUser: catalog.TriggerOnOrigin, ast.AlterTableType_AT_EnableAlwaysTrig: catalog.TriggerAlways,
	ast.AlterTableType_AT_EnableReplicaTrig: catalog.TriggerOnReplica, ast.AlterTableType_AT_DisableTrig: catalog.TriggerDisabled,
	ast.AlterTableType_AT_DisableTrigAll: catalog.TriggerDisabled, ast.AlterTableType_AT_DisableTrigUser: catalog.TriggerDisabled,
}

func switchesTriggers(t *catalog.Table, cmd *ast.AlterTableCmd) bool {
	return triggerStates[cmd.Subtype] != 0 && len(t.Triggers) > 0
}

// switchTriggers runs ENABLE or DISABLE TRIGGER.
func (a *alteration) switchTriggers(cmd *ast.AlterTableCmd) error {
	if cmd.Name != "" && a.t.TriggerByName(cmd.Name) == nil {
		return noTrigger(cmd.Name, a.t.Name)
	}
	for i := range a.t.Triggers {
		if tr := &a.t.Triggers[i]; cmd.Name == "" || tr.Name == cmd.Name {
			tr.Enabled = triggerStates[cmd.Subtype]
		}
	}
	return a.switchForeignKeys(cmd)
}

// refuseTriggered refuses a new type for a column that a trigger names.
func (a *alteration) refuseTriggered(c *catalog.Column) error {
	for _, tr := range a.t.Triggers {
		if slices.Contains(tr.Columns, c.ID) || slices.Contains(tr.Reads, c.ID) {
			return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type of a column used in a trigger definition").
				WithDetail("trigger %s on table %s depends on column %q", tr.Name, catalog.QuoteIdent(a.t.Name), c.Name)
		}
	}
	return nil
}

// renameInTriggers writes a column's new name into WHEN conditions.
func (x *Executor) renameInTriggers(ctx context.Context, t *catalog.Table, c *catalog.Column, from string) error {
	for i := range t.Triggers {
		tr := &t.Triggers[i]
		if !slices.Contains(tr.Reads, c.ID) {
			continue
		}
		e, err := parser.ParseExpr(tr.When)
		if err != nil {
			return err
		}
		e = proto.CloneOf(e) // REQUIRES: all sessions share the tree
		renameRefs(e.ProtoReflect(), from, c.Name)
		if err := x.Routines.BindWhen(ctx, e, t, tr); err != nil {
			return err
		}
	}
	return nil
}

// fireTruncate fires the TRUNCATE triggers of one timing.
func (x *Executor) fireTruncate(ctx context.Context, tables []*catalog.Table, timing catalog.TriggerType) error {
	if !slices.ContainsFunc(tables, func(t *catalog.Table) bool { return len(t.Triggers) > 0 }) {
		return nil
	}
	cat, now := x.Session.Catalog(), make([]*catalog.Table, len(tables))
	for i, t := range tables { // they may have new storage by now
		var err error
		if now[i], err = cat.Table(ctx, t.ID); err != nil {
			return err
		}
	}
	defer cat.Txn().Step() // the rows that BEFORE triggers write go as well
	return x.Routines.FireTruncate(ctx, now, timing)
}
