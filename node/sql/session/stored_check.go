package session

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/parser/ast"
)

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
	known := settingIndex[name] != nil || strings.Contains(name, ".")
	if removed := len(list) < len(old); !removed && !known {
		return nil, unknownSetting(name)
	}
	return list, nil
}

// changeSettings is changeStoredSettings for ALTER ROLE and ALTER DATABASE, with the rights of the current role.
func (s *Session) changeSettings(old []string, st *ast.VariableSetStmt) ([]string, error) {
	if st.Kind == ast.VariableSetKind_VAR_RESET_ALL { // it leaves what only superusers may change
		return slices.DeleteFunc(slices.Clone(old), func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			d := settingIndex[name]
			return d == nil || d.context != "superuser" || s.role.Superuser
		}), nil
	}
	if err := mayChange(st.Name, bySet, s.role.Superuser); err != nil {
		return nil, err
	}
	st, err := s.plainSet(st)
	if err != nil {
		return nil, err
	}
	return changeStoredSettings(old, st)
}

// plainSet turns FROM CURRENT and TIME ZONE INTERVAL into a SET with constants.
func (s *Session) plainSet(st *ast.VariableSetStmt) (*ast.VariableSetStmt, error) {
	var values []string
	switch {
	case st.Kind == ast.VariableSetKind_VAR_SET_CURRENT:
		value, ok := s.showValue(st.Name)
		if !ok {
			return nil, unknownSetting(st.Name)
		}
		if values = []string{value}; strings.EqualFold(st.Name, "search_path") {
			values = splitNames(value)
		}
	case len(st.Args) == 1 && st.Args[0].GetTypeCast() != nil:
		value, err := intervalSetting(st.Args[0].GetTypeCast())
		if err != nil {
			return nil, err
		}
		values = []string{value}
	default:
		return st, nil
	}
	plain := &ast.VariableSetStmt{Kind: ast.VariableSetKind_VAR_SET_VALUE, Name: st.Name}
	for _, v := range values {
		plain.Args = append(plain.Args, &ast.Node{Node: &ast.Node_AConst{AConst: &ast.A_Const{Val: &ast.A_Const_Sval{Sval: &ast.String{Sval: v}}}}})
	}
	return plain, nil
}
