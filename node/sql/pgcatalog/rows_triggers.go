package pgcatalog

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// triggerConstraint returns a constraint trigger's constraint, and an empty one for other triggers.
func triggerConstraint(t *catalog.Table, tr *catalog.Trigger) *catalog.Constraint {
	if tr.Constraint == 0 {
		return &catalog.Constraint{}
	}
	return t.ConstraintByID(tr.Constraint)
}

func pgTrigger(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		for i := 0; i < len(t.Triggers) && !s.skips("tgrelid", t.ID); i++ {
			tr := &t.Triggers[i]
			args := []byte{}
			for _, a := range tr.Args {
				args = append(append(args, a...), 0)
			}
			c := triggerConstraint(t, tr)
			if err := s.row("oid", tr.ID, "tgrelid", t.ID, "tgparentid", 0, "tgname", tr.Name, "tgfoid", tr.Function, "tgtype", int(tr.Type),
				"tgenabled", tr.Enabled, "tgisinternal", false, "tgconstrrelid", tr.From, "tgconstrindid", 0, "tgconstraint", tr.Constraint,
				"tgdeferrable", c.Deferrable, "tginitdeferred", c.Deferred, "tgnargs", len(tr.Args), "tgattr", ordinals(tr.Columns),
				"tgargs", types.NewBytes(args), "tgqual", orNull(snap.expr(tr.When, s.q.Path)),
				"tgoldtable", orNull(tr.OldTable), "tgnewtable", orNull(tr.NewTable)); err != nil {
				return err
			}
		}
	}
	return nil
}

// triggerDef is pg_get_triggerdef.
func (s *snapshot) triggerDef(id catalog.ID, pretty bool, path catalog.Path) (string, bool) {
	t := s.triggerTables[id]
	if t == nil {
		return "", false
	}
	tr := t.TriggerByID(id)
	def, events := "CREATE TRIGGER ", strings.Join(tr.Type.Events(), " OR ")
	if tr.Constraint != 0 {
		def = "CREATE CONSTRAINT TRIGGER "
	}
	if len(tr.Columns) > 0 {
		events = strings.Replace(events, "UPDATE", "UPDATE OF "+columnList(t, tr.Columns), 1)
	}
	table, _ := s.relationText(t.ID, path)
	if !pretty {
		table = catalog.QuoteIdent(s.schemaName(t.Schema)) + "." + catalog.QuoteIdent(t.Name)
	}
	def += catalog.QuoteIdent(tr.Name) + " " + tr.Type.Timing() + " " + events + " ON " + table + " " + s.triggerClauses(t, tr, path) + "FOR EACH " + tr.Type.Level()
	if when := s.expr(tr.When, path); when != "" && pretty {
		def += " WHEN (" + builtins.Short(when) + ")"
	} else if when != "" {
		def += " WHEN (" + when + ")"
	}
	return def + " " + s.triggerAction(tr, path), true
}

// triggerClauses prints what comes between a trigger's table and FOR EACH.
func (s *snapshot) triggerClauses(t *catalog.Table, tr *catalog.Trigger, path catalog.Path) (text string) {
	if from, ok := s.relationText(tr.From, path); ok {
		text = "FROM " + from + " "
	}
	switch c := triggerConstraint(t, tr); {
	case c.Deferred:
		return text + "DEFERRABLE INITIALLY DEFERRED "
	case c.Deferrable:
		return text + "DEFERRABLE INITIALLY IMMEDIATE "
	case tr.Constraint != 0:
		return text + "NOT DEFERRABLE INITIALLY IMMEDIATE "
	case tr.OldTable == "" && tr.NewTable == "":
		return ""
	}
	text = "REFERENCING "
	if tr.OldTable != "" {
		text += "OLD TABLE AS " + catalog.QuoteIdent(tr.OldTable) + " "
	}
	if tr.NewTable != "" {
		text += "NEW TABLE AS " + catalog.QuoteIdent(tr.NewTable) + " "
	}
	return text
}

func (s *snapshot) triggerAction(tr *catalog.Trigger, path catalog.Path) string {
	name, _ := s.pinnedText(tr.Function, "", path)
	args := make([]string, len(tr.Args))
	for i, a := range tr.Args {
		args[i] = "'" + strings.ReplaceAll(a, "'", "''") + "'"
	}
	return "EXECUTE FUNCTION " + name + "(" + strings.Join(args, ", ") + ")"
}

// infoTriggers is information_schema.triggers: a row for each event but TRUNCATE.
func infoTriggers(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	const changes = catalog.PrivInsert | catalog.PrivUpdate | catalog.PrivDelete | catalog.PrivTruncate | catalog.PrivReferences | catalog.PrivTrigger
	for _, t := range snap.tables {
		if len(t.Triggers) == 0 {
			continue
		}
		may, err := s.q.Catalog.HasPrivilege(s.ctx, s.q.User, t, changes, true)
		if may && err == nil {
			err = s.tableTriggers(snap, t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) tableTriggers(snap *snapshot, t *catalog.Table) error {
	db, schema, order := snap.databaseName(), snap.schemaName(t.Schema), map[string]int{}
	for i := range t.Triggers {
		tr := &t.Triggers[i]
		for _, event := range slices.DeleteFunc(tr.Type.Events(), func(e string) bool { return e == "TRUNCATE" }) {
			kind := event + tr.Type.Timing() + tr.Type.Level()
			order[kind]++
			if err := s.row("trigger_catalog", db, "trigger_schema", schema, "trigger_name", tr.Name, "event_manipulation", event,
				"event_object_catalog", db, "event_object_schema", schema, "event_object_table", t.Name, "action_order", order[kind],
				"action_condition", orNull(snap.expr(tr.When, s.q.Path)), "action_statement", snap.triggerAction(tr, s.q.Path),
				"action_orientation", tr.Type.Level(), "action_timing", tr.Type.Timing(),
				"action_reference_old_table", orNull(tr.OldTable), "action_reference_new_table", orNull(tr.NewTable)); err != nil {
				return err
			}
		}
	}
	return nil
}
