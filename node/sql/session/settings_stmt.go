package session

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// constText returns a constant's text, as SET takes it.
func constText(n *ast.Node) string {
	switch {
	case n == nil:
		return ""
	case n.GetAConst() != nil:
		c := n.GetAConst()
		switch {
		case c.GetSval() != nil:
			return c.GetSval().GetSval()
		case c.GetIval() != nil:
			return strconv.Itoa(int(c.GetIval().GetIval()))
		case c.GetFval() != nil:
			return c.GetFval().GetFval()
		case c.GetBoolval() != nil:
			if c.GetBoolval().GetBoolval() {
				return "on"
			}
			return "off"
		}
		if c.GetIsnull() {
			return ""
		}
		return "0" // an integer constant of value zero has no field set
	case n.GetTypeCast() != nil:
		return constText(n.GetTypeCast().Arg)
	case n.GetString_() != nil:
		return n.GetString_().GetSval()
	case n.GetInteger() != nil:
		return strconv.Itoa(int(n.GetInteger().GetIval()))
	case n.GetFloat() != nil:
		return n.GetFloat().GetFval()
	case n.GetBoolean() != nil:
		return strconv.FormatBool(n.GetBoolean().GetBoolval())
	}
	return ""
}

// variableSet runs SET, RESET and SET TRANSACTION.
func (s *Session) variableSet(ctx context.Context, whole *parser.Statement, st *ast.VariableSetStmt) (string, error) {
	if st.IsLocal && st.Kind != ast.VariableSetKind_VAR_SET_MULTI {
		s.warnOutsideBlock("SET LOCAL")
	}
	switch st.Kind {
	case ast.VariableSetKind_VAR_SET_MULTI:
		return "SET", s.setMulti(ctx, whole, st)
	case ast.VariableSetKind_VAR_RESET_ALL:
		for name := range s.vars.values {
			if !isIdentity(name) { // as in PostgreSQL, each needs a RESET of its own
				s.vars.assign(name, nil, false)
			}
		}
		s.applySettings()
		return "RESET", nil
	case ast.VariableSetKind_VAR_RESET, ast.VariableSetKind_VAR_SET_DEFAULT:
		tag := "RESET"
		if st.Kind == ast.VariableSetKind_VAR_SET_DEFAULT {
			tag = "SET"
		}
		return tag, s.reset(st.Name, st.IsLocal)
	case ast.VariableSetKind_VAR_SET_CURRENT:
		value, ok := s.showValue(st.Name)
		if !ok {
			return "", unknownSetting(st.Name)
		}
		return "SET", s.set(strings.ToLower(st.Name), value, st.IsLocal)
	}
	if isIdentity(st.Name) && len(st.Args) == 1 {
		return "SET", s.setRole(ctx, st.Name, constText(st.Args[0]), st.IsLocal)
	}
	parts := make([]string, len(st.Args))
	for i, a := range st.Args {
		parts[i] = constText(a)
	}
	name, value := strings.ToLower(st.Name), strings.Join(parts, ", ")
	if name == "search_path" {
		for i := range parts {
			parts[i] = catalog.QuoteIdent(parts[i])
		}
		value = strings.Join(parts, ", ")
	}
	if name == "timezone" && len(st.Args) == 1 && st.Args[0].GetTypeCast() != nil {
		var err error
		if value, err = intervalSetting(st.Args[0].GetTypeCast()); err != nil {
			return "", err
		}
	}
	return "SET", s.set(name, value, st.IsLocal)
}

// reset gives a parameter the value that the session began with.
func (s *Session) reset(name string, local bool) error {
	if err := s.mayChangeRole(name); err != nil {
		return err
	}
	if isIdentity(name) {
		s.vars.assign(strings.ToLower(name), nil, local)
		name = "role" // a session user's role does not outlast it
	}
	if err := s.maySet(name); err != nil {
		return err
	}
	if _, err := normalize(name, s.defaultOf(name)); err != nil {
		return err
	}
	name = strings.ToLower(name)
	if _, known := s.vars.get(name); !known { // this defines a custom parameter, which takes memory
		if err := s.assignCharged(name, "", local); err != nil {
			return err
		}
	}
	s.vars.assign(name, nil, local)
	s.applySettings()
	return nil
}

// isIdentity reports whether a parameter decides whose privileges count.
func isIdentity(name string) bool {
	return strings.EqualFold(name, "role") || strings.EqualFold(name, "session_authorization")
}

// setRole runs SET ROLE and SET SESSION AUTHORIZATION; none goes back to the session's user.
// The values live in the settings, so that ROLLBACK and SET LOCAL undo them as any other.
func (s *Session) setRole(ctx context.Context, name, role string, local bool) error {
	if err := s.mayChangeRole(name); err != nil {
		return err
	}
	stored := "none" // not the default, which is the role that the client connected with
	switch {
	case strings.EqualFold(name, "session_authorization"):
		r, err := s.mayAuthorize(ctx, role)
		if err != nil {
			return err
		}
		user := storedRole(r)
		s.vars.assign("session_authorization", &user, local)
	case role != "none":
		r, err := s.mayBecome(ctx, role)
		if err != nil {
			return err
		}
		stored = storedRole(r)
	}
	s.vars.assign("role", &stored, local)
	s.applySettings()
	return nil
}

// mayAuthorize returns a role if it may be the session user: the client connected as that role, or as a superuser.
func (s *Session) mayAuthorize(ctx context.Context, role string) (*catalog.Role, error) {
	view := s.rights()
	target, err := view.ResolveRole(ctx, role)
	if err != nil {
		return nil, err
	}
	if target == nil {
		return nil, pgerror.New(pgerrcode.InvalidParameterValue, "role %q does not exist", role)
	}
	login, err := view.Role(ctx, s.loginID)
	if err != nil {
		return nil, err
	}
	if target.ID != s.loginID && (login == nil || !login.Superuser) {
		return nil, pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to set session authorization %q", role)
	}
	return target, nil
}

// storedRole is the value of role or session_authorization. It has the ID, because another role may get the name.
// As in PostgreSQL, is_superuser shows what the role was when it was set.
func storedRole(r *catalog.Role) string { return fmt.Sprintf("%d %t %s", r.ID, r.Superuser, r.Name) }

// currentRole is the inverse of storedRole; 0 and "none": no role was set.
func currentRole(stored string) (id catalog.ID, name string, superuser bool) {
	parts := strings.SplitN(stored, " ", 3)
	number, err := strconv.ParseUint(parts[0], 10, 32)
	if len(parts) < 3 || err != nil {
		return 0, stored, false
	}
	return catalog.ID(number), parts[2], parts[1] == "true"
}

// mayBecome returns a role, unless the session's user is no member of it.
func (s *Session) mayBecome(ctx context.Context, role string) (*catalog.Role, error) {
	view := s.rights()
	target, err := view.ResolveRole(ctx, role)
	if err != nil {
		return nil, err
	}
	user, err := view.Role(ctx, s.sessionID)
	if err != nil {
		return nil, err
	}
	if target == nil || user == nil {
		return nil, pgerror.New(pgerrcode.InvalidParameterValue, "role %q does not exist", role)
	}
	if user.Superuser || target.ID == user.ID {
		return target, nil
	}
	member, err := view.MemberOf(ctx, user.ID)
	if err != nil {
		return nil, err
	}
	if !member[target.ID] {
		return nil, pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to set role %q", role)
	}
	return target, nil
}

func (s *Session) setMulti(ctx context.Context, whole *parser.Statement, st *ast.VariableSetStmt) error {
	switch st.Name {
	case "TRANSACTION":
		s.warnOutsideBlock("SET TRANSACTION")
		if err := s.setModes(st.Args); err != nil {
			return err
		}
		return s.blockAsOf(ctx, whole)
	case "SESSION CHARACTERISTICS":
		for _, o := range st.Args {
			d := o.GetDefElem()
			if d == nil {
				continue
			}
			if err := s.set("default_"+d.Defname, constText(d.Arg), false); err != nil {
				return err
			}
		}
		return nil
	case "TRANSACTION SNAPSHOT":
		return s.importSnapshot(constText(st.Args[0]))
	}
	return pgerror.New(pgerrcode.FeatureNotSupported, "SET %s is not supported", st.Name)
}

// set gives a parameter a value.
func (s *Session) set(name, value string, local bool) error {
	if isIdentity(name) {
		return s.setRole(s.ctx, name, value, local)
	}
	if err := s.maySet(name); err != nil {
		return err
	}
	v, err := s.normalize(name, value)
	if err != nil {
		return err
	}
	switch name {
	case "transaction_isolation", "transaction_read_only", "transaction_deferrable":
		switch name {
		case "transaction_read_only":
			return s.setReadOnly(v == "on")
		case "transaction_deferrable":
			s.tx.deferrable = v == "on"
			return nil
		}
		return s.setIsolation(v)
	}
	if err := s.assignCharged(strings.ToLower(name), v, local); err != nil {
		return err
	}
	s.applySettings()
	return nil
}

// assignCharged gives a parameter a value that clients choose, and charges it.
func (s *Session) assignCharged(name, value string, local bool) error {
	before, known := s.vars.assigned, s.vars.custom[name]
	s.vars.assign(name, &value, local)
	size := s.vars.size()
	more := size - s.vars.held
	if s.tx != nil && len(s.tx.savepoints) > 0 { // they may bring the value before back
		more = max(more, int64(len(name)+len(value))+settingBytes)
	}
	var err error
	if size > maxSettings {
		err = pgerror.New(pgerrcode.ProgramLimitExceeded, "a session's parameters can take %d bytes; with this value of \"%s\" they would take %d",
			maxSettings, types.TruncateName(name), size).WithHint("Keep large values in a table.")
	} else {
		err = s.chargeSettings(more)
	}
	if err != nil {
		if s.vars.assigned = before; !known {
			delete(s.vars.custom, name)
		}
	}
	return err
}

// chargeSettings charges more for parameters, or gives some back.
func (s *Session) chargeSettings(more int64) error {
	if more < 0 {
		s.holds.Shrink(-more)
	} else if err := s.holds.Grow(more); err != nil {
		return err
	}
	s.vars.held += more
	return nil
}

// restoreSettings undoes what was set since old was kept.
func (s *Session) restoreSettings(old *assigned) {
	if s.vars.assigned != old {
		s.vars.assigned = old
		s.applySettings()
	}
}

func (s *Session) defaultOf(name string) string {
	key := strings.ToLower(name)
	if v, ok := s.vars.defaults[key]; ok {
		return v
	}
	if d, ok := settingIndex[key]; ok {
		return d.def
	}
	return ""
}

// applySettings makes changed parameters take effect, and reports those that clients watch.
func (s *Session) applySettings() {
	env := *s.env
	env.Location, _ = zone(s.vars.raw("TimeZone"))
	env.ExtraFloatDigits = s.vars.integer("extra_float_digits")
	env.ByteaEscape = s.vars.raw("bytea_output") == "escape"
	env.Names, env.Types = outputNames{s}, &outputTypes{s: s}
	env.DateStyle, env.IntervalStyle = dateStyle(s.vars.raw("DateStyle")), pgtime.IntervalStyle(s.vars.raw("IntervalStyle"))
	s.env = &env // values on their way keep the one they started with
	id, name, superuser := currentRole(s.vars.raw("session_authorization"))
	s.sessionID = id
	if role := s.vars.raw("role"); role != "none" {
		id, name, superuser = currentRole(role)
	}
	if s.acting {
		id, name = s.roleID, s.user
	}
	s.user, s.roleID = name, id
	s.vars.defaults["is_superuser"] = map[bool]string{true: "on", false: "off"}[superuser]
	s.path = s.vars.searchPath(s.user) // loadRole finds out whether the role has another name now
	s.checkClient = s.vars.duration("client_connection_check_interval")
	for i := range reportedSettings {
		d := &reportedSettings[i]
		v, _ := s.vars.get(d.name)
		if old, sent := s.reported[d.name]; !sent || old != v {
			s.reported[d.name] = v
			s.notify.ParameterStatus(d.name, v)
		}
	}
}

// showColumns describes SHOW's result.
func showColumns(name string) []frontend.Column {
	text := func(n string) frontend.Column {
		return frontend.Column{Name: n, Type: types.OIDText, TypeLen: -1, TypeMod: -1}
	}
	if strings.EqualFold(name, "all") {
		return []frontend.Column{text("name"), text("setting"), text("description")}
	}
	if d, ok := settingIndex[strings.ToLower(name)]; ok {
		name = d.name
	}
	return []frontend.Column{text(name)}
}

// show runs SHOW.
func (s *Session) show(_ context.Context, st *ast.VariableShowStmt, out frontend.RowWriter) (string, error) {
	if strings.EqualFold(st.Name, "all") {
		for _, name := range s.vars.names() {
			v, _ := s.showValue(name)
			about := ""
			if d, ok := settingIndex[strings.ToLower(name)]; ok {
				about = d.desc
			}
			if err := out.WriteRow([]types.Datum{types.NewString(name), types.NewString(v), types.NewString(about)}); err != nil {
				return "", err
			}
		}
		return "SHOW", nil
	}
	v, ok := s.showValue(st.Name)
	if !ok {
		return "", unknownSetting(st.Name)
	}
	return "SHOW", out.WriteRow([]types.Datum{types.NewString(v)})
}

// showValue returns a parameter, those of the open block included.
func (s *Session) showValue(name string) (string, bool) {
	switch strings.ToLower(name) {
	case "transaction_isolation":
		if s.tx != nil {
			return isolationName(s.tx.isolation), true
		}
		v, _ := s.vars.get("default_transaction_isolation")
		return v, true
	case "transaction_read_only":
		if s.tx != nil && s.tx.readOnly {
			return "on", true
		}
		return "off", true
	case "transaction_deferrable":
		if s.tx != nil {
			return map[bool]string{true: "on", false: "off"}[s.tx.deferrable], true
		}
		return s.vars.get("default_transaction_deferrable")
	}
	return s.vars.get(name)
}

// discard runs DISCARD.
func (s *Session) discard(ctx context.Context, st *ast.DiscardStmt) (string, error) {
	if st.Target != ast.DiscardMode_DISCARD_PLANS && st.Target != ast.DiscardMode_DISCARD_SEQUENCES {
		if err := s.discardTemp(ctx); err != nil {
			return "", err
		}
	}
	switch st.Target {
	case ast.DiscardMode_DISCARD_ALL:
		s.deallocateAll()
		s.closeCursors()
		s.locks.UnlockAll(s.ctx)
		s.listener.Unlisten(s.listener.Channels())
		s.seq = nil
		s.vars.assigned = &assigned{}
		s.applySettings()
		return "DISCARD ALL", nil
	case ast.DiscardMode_DISCARD_PLANS:
		return "DISCARD PLANS", nil
	case ast.DiscardMode_DISCARD_SEQUENCES:
		s.seq = nil
		return "DISCARD SEQUENCES", nil
	}
	return "DISCARD TEMP", nil
}
