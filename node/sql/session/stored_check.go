package session

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/parser/ast"
)

// postgresSettings is the result of SELECT lower(name) FROM pg_settings in PostgreSQL 15.
//
//go:embed postgres_settings.txt
var postgresSettings string

func isPostgresSetting(name string) bool {
	return slices.Contains(strings.Fields(postgresSettings), strings.ToLower(name))
}

// changeStoredSettings applies SET or RESET to a list of name=value. It checks only the parameter that
// the statement names: older versions stored invalid entries, and RESET must be able to remove them.
func changeStoredSettings(old []string, st *ast.VariableSetStmt) ([]string, error) {
	list, err := ddl.ChangeSettings(old, st)
	if err != nil || st.Kind == ast.VariableSetKind_VAR_RESET_ALL {
		return list, err
	}
	name := strings.ToLower(st.Name)
	if strings.Contains(name, "=") { // the entry would read as another parameter
		return nil, unknownSetting(name)
	}
	for _, entry := range list {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			_, err := normalize(name, value)
			return list, err
		}
	}
	known := settingIndex[name] != nil || strings.Contains(name, ".") || isPostgresSetting(name)
	if removed := len(list) < len(old); !removed && !known {
		return nil, unknownSetting(name)
	}
	return list, nil
}
