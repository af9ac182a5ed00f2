package session

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/types"
)

// functions shows the session to SQL functions. It implements builtins.Session.
type functions struct{ s *Session }

// Identity implements builtins.Session.
func (f functions) Identity() builtins.Identity {
	s := f.s
	return builtins.Identity{
		User: s.user, SessionUser: s.sessionUser(s.ctx), Database: s.database, BackendPID: int32(s.pid),
		ServerAddr: s.eng.cfg.SQLAddr, ClientAddr: s.remote, Started: s.started, ServerStarted: s.eng.started,
		TempSchema: types.OID(s.temp.ID),
	}
}

// SearchPath implements builtins.Session.
func (f functions) SearchPath(implicit bool) []string {
	var out []string
	view := f.s.catalogView()
	path := f.s.catalogPath()
	for _, name := range path.RelationSchemas(implicit) {
		if catalog.IsVirtualSchema(name) {
			out = append(out, name)
			continue
		}
		if _, ok, err := view.SearchedSchema(f.s.ctx, path, name); err == nil && ok && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// Setting implements builtins.Session.
func (f functions) Setting(name string) (string, bool) { return f.s.showValue(name) }

// SetSetting implements builtins.Session.
func (f functions) SetSetting(name string, value types.Datum, local bool) (string, error) {
	var err error
	if value.IsNull() {
		err = f.s.reset(name, local)
	} else {
		err = f.s.set(strings.ToLower(name), value.Str(), local)
	}
	if err != nil {
		return "", err
	}
	v, _ := f.s.showValue(name)
	return v, nil
}

// TxnID implements builtins.Session.
func (f functions) TxnID(assign bool) (int64, bool) {
	t := f.s.kvTxn()
	f.s.tx.hasID = f.s.tx.hasID || assign || t.HasWrites() || t.HoldsLocks()
	return catalog.XactID(t.ID()), f.s.tx.hasID
}

// moreFollows reports whether the statement at hand is not all of its block.
func (s *Session) moreFollows() bool {
	return !s.tx.commitAfter || s.tx.statements > 1 || s.tx.nestedCommand
}

// definer shows the session to package ddl. It implements ddl.Session.
type definer struct {
	s  *Session
	st *parser.Statement // nil for functions
}

func (d definer) Catalog() *catalog.Collection { return d.s.catalogView() }
func (d definer) Path() catalog.Path           { return d.s.catalogPath() }
func (d definer) SessionUser() catalog.ID      { return d.s.sessionID }
func (d definer) User() *catalog.Role          { return d.s.role }

// InBlock implements ddl.Session. A statement that is all of its implicit block may commit by itself.
func (d definer) InBlock() bool { return d.s.moreFollows() }

func (d definer) Notice(severity, code, message string) {
	if severity == "NOTICE" {
		code = pgerrcode.SuccessfulCompletion // as PostgreSQL: a notice is no condition
	}
	d.s.notice(severity, code, message)
}

func (d definer) Position(location int32) int {
	if d.st == nil {
		return 0
	}
	return d.st.Position(location)
}

// ddlCommand runs a statement that defines something.
func (s *Session) ddlCommand(st *parser.Statement) *command {
	if !ddl.Handles(st.Node) {
		return unsupported("this statement is not supported")
	}
	c := &command{catalog: true, schema: true, latest: true, alone: ddl.Alone(st.Node)}
	c.run = func(ctx context.Context, _ frontend.RowWriter) (string, error) {
		if s.tx.readOnly {
			return "", readOnlyViolation("this statement")
		}
		if err := s.loadRole(ctx); err != nil {
			return "", err
		}
		defer s.opens(st)()
		return s.executor(ctx, st).Execute(s.catalogView().WithSteps(ctx), st.Node)
	}
	return c
}

// inSchema is ddl.Executor.InSchema.
func (s *Session) inSchema(ctx context.Context, schema string, owner catalog.ID, run func() error) error {
	defer s.asRole(owner)()
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	s.path = append([]string{schema}, s.path...) // the end of asRole resets it
	return run()
}

// noticeDetail sends a notice with a detail.
func (s *Session) noticeDetail(message, detail string) {
	if least := s.vars.raw("client_min_messages"); least != "warning" && least != "error" {
		s.notify.Notice(&frontend.Notice{Severity: "NOTICE", Code: pgerrcode.SuccessfulCompletion, Message: message, Detail: detail})
	}
}

// executor returns what runs a statement that defines something.
func (s *Session) executor(ctx context.Context, st *parser.Statement) *ddl.Executor {
	if st.Node != nil && s.temp.ID != 0 {
		s.tempChanges++
	}
	return &ddl.Executor{Session: definer{s, st}, Exprs: &expressions{s: s, ctx: ctx}, Source: st.Text(), Rows: rowio.RowCodec{}, Env: s.env, Clients: clients{s},
		InSchema:       s.inSchema,
		ChangeSettings: s.changeSettings, NoticeDetail: s.noticeDetail, RowExprs: rowExprs{s, st}, Checks: rowChecks{s},
		DefineView: definer{s, st}.defineView, Routines: routineChecks{s, st}}
}
