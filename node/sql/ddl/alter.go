package ddl

import (
	"context"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/jackc/pgerrcode"
)

// alteration is one ALTER TABLE: its commands change t; what they ask of the rows is
// collected and done in one pass at the end.
type alteration struct {
	tableBuilder
	old     *catalog.Table
	notNull []catalog.ColumnID                                            // to be verified
	checks  []string                                                      // names of checks to be verified
	perRow  map[catalog.ColumnID]bool                                     // added columns whose default differs by row
	missing map[catalog.ColumnID]types.Datum                              // added columns' constant values
	convert map[catalog.ColumnID]func([]types.Datum) (types.Datum, error) // changed types
	primary bool                                                          // the primary index is rebuilt

	validate []catalog.ID // foreign keys and deferrable unique keys to be verified
	rebuild  []catalog.ID // indexes to be built again in any case
}

// newAlteration begins to change a table that is locked.
func (x *Executor) newAlteration(t *catalog.Table) *alteration {
	return &alteration{tableBuilder: tableBuilder{x: x, t: t}, old: t.Clone(), perRow: map[catalog.ColumnID]bool{},
		missing: map[catalog.ColumnID]types.Datum{}, convert: map[catalog.ColumnID]func([]types.Datum) (types.Datum, error){}}
}

func (x *Executor) alterTable(ctx context.Context, s *ast.AlterTableStmt) error {
	schema, name, err := x.rangeVar(s.Relation)
	if err != nil {
		return err
	}
	rel, err := x.find(ctx, schema, name)
	if err != nil {
		return err
	}
	if rel == nil {
		if s.MissingOk {
			x.notice(pgerrcode.UndefinedTable, "relation %q does not exist, skipping", name)
			return nil
		}
		return catalog.NoRelation(schema, name).At(x.Session.Position(s.Relation.Location))
	}
	switch {
	case rel.Sequence != nil || rel.Index != nil:
		return x.alterOther(ctx, rel, s)
	case rel.Table == nil && rel.View == nil:
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a table", name)
	case s.Objtype == ast.ObjectType_OBJECT_INDEX:
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not an index", name)
	case s.Objtype == ast.ObjectType_OBJECT_SEQUENCE:
		return pgerror.New(pgerrcode.WrongObjectType, "%q is not a sequence", name)
	}
	if err := checkRelationKind(rel, s.Objtype); err != nil {
		return err
	}
	if rel.View != nil {
		return x.alterView(ctx, rel.View, s)
	}
	if isMaterialized(rel) {
		if err := checkMaterializedCommands(rel.Table, s); err != nil {
			return err
		}
	}
	if err := x.noPendingChecks(ctx, rel.Table, "ALTER TABLE"); err != nil {
		return err
	}
	if done, err := x.alterOnline(ctx, rel.Table, s); done || err != nil {
		return err
	}
	exclusive := x.Session.InBlock()
	for _, c := range s.Cmds {
		cmd := c.GetAlterTableCmd()
		exclusive = exclusive || touchesRows(cmd) && !validatesForeignKey(rel.Table, cmd) || switchesForeignKeys(rel.Table, cmd) ||
			switchesTriggers(rel.Table, cmd)
	}
	t, err := x.tableToAlter(ctx, rel.Table, exclusive)
	if err != nil {
		return err
	}
	a := x.newAlteration(t)
	// PostgreSQL's passes: drops, type changes, added columns, then the rest.
	for pass := range 4 {
		for _, c := range s.Cmds {
			if cmd := c.GetAlterTableCmd(); alterPass(cmd) == pass {
				if err := a.command(ctx, cmd); err != nil {
					return err
				}
			}
		}
	}
	return a.finish(ctx)
}

// tableToAlter is mutableTable for ALTER TABLE, which can't change rows while an index is built or removed.
func (x *Executor) tableToAlter(ctx context.Context, t *catalog.Table, exclusive bool) (*catalog.Table, error) {
	if !exclusive {
		return x.mutableTable(ctx, t, false)
	}
	cat := x.Session.Catalog()
	if err := cat.CheckOwner(ctx, x.Session.User().ID, t); err != nil {
		return nil, err
	}
	mayWait, err := cat.AwaitIndexes(ctx, t)
	if err != nil {
		return nil, err
	}
	if t, err = x.lockedTable(ctx, t, true); err != nil {
		return nil, err
	}
	return t, settled(t, mayWait)
}

// settled refuses a locked table of which an index is being built or removed: that work reads the rows where they
// are now. If the statement may wait for that work, it runs again to do so.
func settled(t *catalog.Table, mayWait bool) error {
	switch ix := t.UnfinishedIndex(); {
	case ix == nil:
		return nil
	case mayWait:
		return &catalog.RestartError{Reason: "index " + ix.Name + " is being built or removed"}
	default:
		return pgerror.New(pgerrcode.ObjectInUse, "index %q of table %q is being built or removed", ix.Name, t.Name).
			WithHint("Wait until that is done. If its statement was interrupted, drop the index.")
	}
}

// alterOnline runs the commands that need no exclusive use although they touch all rows.
func (x *Executor) alterOnline(ctx context.Context, t *catalog.Table, s *ast.AlterTableStmt) (bool, error) {
	cat := x.Session.Catalog()
	if len(s.Cmds) != 1 || x.Session.InBlock() || cat.Created(t.ID) {
		return false, nil
	}
	cmd := s.Cmds[0].GetAlterTableCmd()
	if err := cat.CheckOwner(ctx, x.Session.User().ID, t); err != nil {
		return false, err
	}
	switch cmd.Subtype {
	case ast.AlterTableType_AT_AddConstraint:
		c := cmd.Def.GetConstraint()
		if c.Contype != ast.ConstrType_CONSTR_UNIQUE || c.Indexname != "" || c.Deferrable {
			return false, nil
		}
		if small, err := x.takesSmall(ctx, t); small || err != nil {
			return false, err
		}
		scratch := t.Clone()
		b := &tableBuilder{x: x, t: scratch}
		if err := b.key(ctx, c, list(c.Keys)); err != nil {
			return true, err
		}
		con := scratch.Constraints[len(scratch.Constraints)-1]
		return true, x.buildOnline(ctx, t, &scratch.Indexes[len(scratch.Indexes)-1], &con, false)
	case ast.AlterTableType_AT_DropConstraint:
		con := t.ConstraintByName(cmd.Name)
		if con == nil || con.Kind != catalog.UniqueConstraint || con.Deferrable {
			return false, nil
		}
		if needed, err := cat.IndexNeeded(ctx, t, t.IndexByID(con.Index)); needed || err != nil {
			return false, err
		}
		if t.UnfinishedIndex() == nil {
			if free, err := cat.TryLock(ctx, t.ID); free || err != nil {
				return false, err
			}
		}
		return true, x.removeOnline(ctx, t, con.Index, false)
	}
	return false, nil
}

// touchesRows reports whether a command needs the table for itself. The others tolerate
// sessions that still have the version before. DROP NOT NULL does not: such a session could not
// update the rows that others write then.
func touchesRows(c *ast.AlterTableCmd) bool {
	switch c.Subtype {
	case ast.AlterTableType_AT_ColumnDefault, ast.AlterTableType_AT_SetStatistics,
		ast.AlterTableType_AT_SetStorage, ast.AlterTableType_AT_SetOptions, ast.AlterTableType_AT_ResetOptions,
		ast.AlterTableType_AT_SetRelOptions, ast.AlterTableType_AT_ResetRelOptions, ast.AlterTableType_AT_ChangeOwner,
		ast.AlterTableType_AT_ClusterOn, ast.AlterTableType_AT_DropCluster, ast.AlterTableType_AT_SetLogged,
		ast.AlterTableType_AT_SetUnLogged, ast.AlterTableType_AT_EnableTrigAll, ast.AlterTableType_AT_DisableTrigAll,
		ast.AlterTableType_AT_EnableTrigUser, ast.AlterTableType_AT_DisableTrigUser, ast.AlterTableType_AT_ReplicaIdentity:
		return false
	}
	return true
}

func alterPass(cmd *ast.AlterTableCmd) int {
	switch cmd.Subtype {
	case ast.AlterTableType_AT_ColumnDefault:
		if cmd.Def == nil { // DROP DEFAULT
			return 0
		}
	case ast.AlterTableType_AT_DropColumn, ast.AlterTableType_AT_DropConstraint, ast.AlterTableType_AT_DropNotNull, ast.AlterTableType_AT_DropIdentity,
		ast.AlterTableType_AT_DropExpression:
		return 0
	case ast.AlterTableType_AT_AlterColumnType:
		return 1
	case ast.AlterTableType_AT_AddColumn:
		return 2
	}
	return 3
}

func (a *alteration) column(name string) (*catalog.Column, error) {
	c := a.t.ColumnByName(name)
	if c == nil {
		return nil, pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", name, a.t.Name)
	}
	return c, nil
}

func (a *alteration) command(ctx context.Context, cmd *ast.AlterTableCmd) error {
	x, t := a.x, a.t
	if triggerStates[cmd.Subtype] != 0 {
		return a.switchTriggers(cmd)
	}
	switch cmd.Subtype {
	case ast.AlterTableType_AT_AddColumn:
		return a.addColumn(ctx, cmd)
	case ast.AlterTableType_AT_DropColumn:
		return a.dropColumn(ctx, cmd)
	case ast.AlterTableType_AT_DropExpression:
		return a.dropExpression(cmd)
	case ast.AlterTableType_AT_AlterColumnType:
		return a.columnType(ctx, cmd)
	case ast.AlterTableType_AT_AddConstraint:
		return a.addConstraint(ctx, cmd.Def.GetConstraint())
	case ast.AlterTableType_AT_DropConstraint:
		return a.dropConstraint(ctx, cmd)
	case ast.AlterTableType_AT_ValidateConstraint:
		return a.validateConstraint(ctx, cmd.Name)
	case ast.AlterTableType_AT_AlterConstraint:
		return a.alterConstraint(cmd.Def.GetConstraint())
	case ast.AlterTableType_AT_ColumnDefault:
		c, err := a.column(cmd.Name)
		if err != nil {
			return err
		}
		if c.Identity != catalog.NoIdentity {
			return pgerror.New(pgerrcode.SyntaxError, "column %q of relation %q is an identity column", c.Name, t.Name)
		}
		if c.Generated != "" {
			return a.noDefault(c, cmd)
		}
		if cmd.Def == nil {
			c.Default = ""
			return nil
		}
		return x.bindDefault(ctx, c, cmd.Def)
	case ast.AlterTableType_AT_SetNotNull:
		c, err := a.column(cmd.Name)
		if err != nil || c.NotNull {
			return err
		}
		c.NotNull = true
		a.notNull = append(a.notNull, c.ID)
		return nil
	case ast.AlterTableType_AT_DropNotNull:
		c, err := a.column(cmd.Name)
		if err != nil {
			return err
		}
		if key := t.PrimaryKey(); key != nil && contains(key.Columns, c.ID) {
			return pgerror.New(pgerrcode.InvalidTableDefinition, "column %q is in a primary key", c.Name)
		}
		if c.Identity != catalog.NoIdentity {
			return pgerror.New(pgerrcode.SyntaxError, "column %q of relation %q is an identity column", c.Name, t.Name)
		}
		c.NotNull, c.NullsUnproven = false, false
		return nil
	case ast.AlterTableType_AT_AddIdentity, ast.AlterTableType_AT_SetIdentity, ast.AlterTableType_AT_DropIdentity:
		return a.identity(ctx, cmd)
	case ast.AlterTableType_AT_ChangeOwner:
		r, err := x.role(ctx, cmd.Newowner)
		if err != nil {
			return err
		}
		if err := x.giveTo(ctx, r)(t); err != nil {
			return err
		}
		return x.giveSequences(ctx, t)
	case ast.AlterTableType_AT_SetStatistics:
		c, err := a.column(cmd.Name)
		if err == nil && cmd.Def.GetInteger() != nil {
			c.StatTarget = cmd.Def.GetInteger().Ival
		}
		return err
	case ast.AlterTableType_AT_SetRelOptions, ast.AlterTableType_AT_ResetRelOptions:
		return a.relOptions(cmd)
	case ast.AlterTableType_AT_SetLogged, ast.AlterTableType_AT_SetUnLogged:
		if t.Persistence == catalog.Temporary {
			return pgerror.New(pgerrcode.InvalidTableDefinition, "cannot change logged status of table %q because it is temporary", t.Name)
		}
		if t.Persistence = catalog.Permanent; cmd.Subtype == ast.AlterTableType_AT_SetUnLogged {
			t.Persistence = catalog.Unlogged
		}
		return nil
	case ast.AlterTableType_AT_SetStorage, ast.AlterTableType_AT_SetOptions, ast.AlterTableType_AT_ResetOptions:
		_, err := a.column(cmd.Name)
		return err
	case ast.AlterTableType_AT_ClusterOn, ast.AlterTableType_AT_DropCluster, ast.AlterTableType_AT_SetTableSpace,
		ast.AlterTableType_AT_ReplicaIdentity:
		return nil // nothing here that they could change
	}
	return pgerror.New(pgerrcode.FeatureNotSupported, "ALTER TABLE action %s is not supported yet", strings.TrimPrefix(cmd.Subtype.String(), "AT_"))
}

func noConstraint(name, table string) error {
	return pgerror.New(pgerrcode.UndefinedObject, "constraint %q of relation %q does not exist", name, table)
}

func (a *alteration) relOptions(cmd *ast.AlterTableCmd) error {
	items := cmd.Def.GetList().GetItems()
	set, err := storageOptions(items)
	if err != nil {
		return err
	}
	for i, o := range items {
		name := o.GetDefElem().Defname
		a.t.Options = slices.DeleteFunc(a.t.Options, func(s string) bool { return len(s) > len(name) && s[:len(name)+1] == name+"=" })
		if cmd.Subtype == ast.AlterTableType_AT_SetRelOptions && i < len(set) {
			a.t.Options = append(a.t.Options, set[i])
		}
	}
	return nil
}

func (a *alteration) addColumn(ctx context.Context, cmd *ast.AlterTableCmd) error {
	x, t := a.x, a.t
	def := cmd.Def.GetColumnDef()
	if c := t.ColumnByName(def.Colname); c != nil {
		if cmd.MissingOk {
			x.notice(pgerrcode.DuplicateColumn, "column %q of relation %q already exists, skipping", c.Name, t.Name)
			return nil
		}
		return pgerror.New(pgerrcode.DuplicateColumn, "column %q of relation %q already exists", c.Name, t.Name)
	}
	// The hidden column stays last.
	var hidden []catalog.Column
	if n := len(t.Columns); n > 0 && t.Columns[n-1].Hidden {
		hidden = append(hidden, t.Columns[n-1])
		t.Columns = t.Columns[:n-1]
	}
	a.newCols = nil
	if err := a.tableBuilder.column(ctx, def); err != nil {
		return err
	}
	t.Columns = append(t.Columns, hidden...)
	n := a.newCols[0]
	id := n.col.ID
	if err := x.attachSequence(ctx, t, n, t.ColumnByID(id)); err != nil {
		return err
	}
	if n.dflt != nil {
		if err := x.bindDefault(ctx, t.ColumnByID(id), n.dflt); err != nil {
			return err
		}
	}
	if err := x.bindGenerated(ctx, t, n); err != nil {
		return err
	}
	c := t.ColumnByID(id)
	calls, err := x.callsRoutine(ctx, c.Default)
	if err != nil {
		return err
	}
	switch {
	case c.Identity != catalog.NoIdentity || n.serial != 0, calls: // a trial would repeat a routine's effects
		a.perRow[id] = true
	case c.Type.Domain != 0 || c.Default != "" && c.Type.OID.Element().IsComposite():
		a.perRow[id] = true // Column.Missing is read without a catalog, and a domain checks every row
	case c.Default != "":
		// On a copy: what the binder remembers for a table must not outlive this state of it.
		v, constant, err := x.Exprs.EvalDefault(ctx, t.Clone(), c)
		if err != nil {
			return err
		}
		switch {
		case !constant:
			a.perRow[id] = true
		case !v.IsNull():
			c.HasMissing, c.Missing = true, types.Text(c.Type.OID, v, nil)
			a.missing[id] = v
		case c.NotNull:
			a.notNull = append(a.notNull, id)
		}
	case c.NotNull:
		a.notNull = append(a.notNull, id)
	}
	if a.perRow[id] && c.NotNull {
		a.notNull = append(a.notNull, id)
	}
	if a.perRow[id] || c.Generated != "" {
		a.primary = true
	}
	for _, k := range n.keys {
		if err := a.addKey(ctx, k, []string{c.Name}); err != nil {
			return err
		}
	}
	for _, k := range n.checks {
		if err := a.addCheck(ctx, k); err != nil {
			return err
		}
	}
	for _, k := range n.foreign {
		noRows := !a.perRow[id] && !c.HasMissing && c.Generated == ""
		a.foreign = append(a.foreign, newForeignKey{def: k, columns: []string{c.Name}, noRows: noRows})
	}
	a.newCols = nil
	return nil
}

func (a *alteration) addConstraint(ctx context.Context, c *ast.Constraint) error {
	switch c.Contype {
	case ast.ConstrType_CONSTR_PRIMARY, ast.ConstrType_CONSTR_UNIQUE:
		return a.addKey(ctx, c, list(c.Keys))
	case ast.ConstrType_CONSTR_CHECK:
		return a.addCheck(ctx, c)
	case ast.ConstrType_CONSTR_FOREIGN:
		a.foreign = append(a.foreign, newForeignKey{def: c, columns: list(c.FkAttrs)})
		return nil
	}
	return a.x.at(pgerror.New(pgerrcode.FeatureNotSupported, "this kind of constraint is not supported yet"), c.Location)
}

func (a *alteration) addCheck(ctx context.Context, c *ast.Constraint) error {
	n := len(a.t.Constraints)
	if err := a.check(ctx, c); err != nil {
		return err
	}
	if k := a.t.Constraints[n]; k.Validated {
		a.checks = append(a.checks, k.Name)
	}
	return nil
}

func (a *alteration) addKey(ctx context.Context, c *ast.Constraint, cols []string) error {
	if c.Indexname != "" {
		return a.keyUsingIndex(ctx, c)
	}
	t := a.t
	if err := a.key(ctx, c, cols); err != nil {
		return err
	}
	if c.Deferrable {
		key := t.Constraints[len(t.Constraints)-1]
		if a.validate = append(a.validate, key.ID); key.Kind == catalog.PrimaryKeyConstraint {
			a.notNull = append(a.notNull, key.Columns...)
		}
	}
	if c.Contype != ast.ConstrType_CONSTR_PRIMARY || c.Deferrable {
		setSuffix(t, &t.Indexes[len(t.Indexes)-1])
		return nil
	}
	a.newPrimary()
	return nil
}

// newPrimary moves the rows from under the hidden key to the primary key that the table has now.
func (a *alteration) newPrimary() {
	t := a.t
	a.primary = true
	for _, k := range t.Primary.Columns {
		a.notNull = append(a.notNull, k.Column)
	}
	t.Columns = slices.DeleteFunc(t.Columns, func(c catalog.Column) bool { return c.ID == catalog.RowIDColumn })
	for i := range t.Indexes {
		setSuffix(t, &t.Indexes[i])
	}
}

// finish does what the commands asked of the rows and stores the table.
func (a *alteration) finish(ctx context.Context) error {
	cat := a.x.Session.Catalog()
	if err := a.addForeignKeys(ctx); err != nil {
		return err
	}
	if err := a.recheck(ctx); err != nil {
		return err
	}
	if err := a.retypeIndexes(ctx); err != nil {
		return err
	}
	pass, err := a.plan(ctx)
	if err != nil {
		return err
	}
	t := a.t
	if len(pass.indexes) > 0 || pass.verify != nil {
		if err := a.fill(ctx, pass); err != nil {
			return err
		}
	}
	if len(t.Garbage) > len(a.old.Garbage) {
		cat.NeedsCleanup()
	}
	if err := cat.Write(ctx, t); err != nil {
		return err
	}
	if err := a.validateKeys(ctx); err != nil {
		return err
	}
	return a.enterNames(ctx)
}

// namesAreFree looks before the rows are rewritten whether that can be for nothing.
func (a *alteration) namesAreFree(ctx context.Context) error {
	for _, name := range a.added {
		n := catalog.NameOf(a.t)
		n.Name = name
		_, used, err := a.x.Session.Catalog().Lookup(ctx, n)
		if err != nil {
			return err
		}
		if used {
			return duplicate(pgerrcode.DuplicateTable, "relation", name)
		}
	}
	return nil
}
