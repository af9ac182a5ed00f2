package plpgsql

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// extraCheck says which of the settings plpgsql.extra_errors and plpgsql.extra_warnings asks for a check. It returns
// the end of that name, or nothing.
func extraCheck(h Host, check string) string {
	lists := func(setting string) bool {
		list := h.Client.Setting(setting)
		return list != "" && slices.ContainsFunc(strings.Split(strings.ToLower(list), ","), func(s string) bool {
			s = strings.TrimSpace(s)
			return s == check || s == "all"
		})
	}
	switch {
	case lists("plpgsql.extra_errors"):
		return extraErrors
	case lists("plpgsql.extra_warnings"):
		return "extra_warnings"
	}
	return ""
}

const extraErrors = "extra_errors"

// report returns what an extra check has found as an error, or sends it as a warning.
func report(h Host, setting string, e *pgerror.Error) error {
	if setting == extraErrors {
		return e
	}
	e.Severity = "WARNING"
	h.Client.Notice(e)
	return nil
}

// checkShadowing reports a new name that hides a variable. As in PostgreSQL, only CREATE FUNCTION looks.
func (c *compiler) checkShadowing(name token) error {
	if v, _ := c.names.find([]string{name.text}); v == nil || !c.check || c.r.def.Name == inlineName {
		return nil
	}
	setting := extraCheck(c.host, "shadowed_variables")
	if setting == "" {
		return nil
	}
	return report(c.host, setting, c.errorAt(name, pgerrcode.DuplicateAlias, "variable \"%s\" shadows a previously defined variable", name.text))
}

// checkWidth reports a row that has more or fewer columns than its target.
func (f *frame) checkWidth(columns, targets int) error {
	if columns == targets {
		return nil
	}
	setting := extraCheck(f.host, "strict_multi_assignment")
	if setting == "" {
		return nil
	}
	return report(f.host, setting, pgerror.New(pgerrcode.DatatypeMismatch, "number of source and target fields in assignment does not match").
		WithDetail("strict_multi_assignment check of %s is active.", setting).
		WithHint("Make sure the query returns the exact list of columns."))
}
