package pgwire

import (
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// preparedEntry is a prepared statement by name.
type preparedEntry struct {
	stmt     frontend.Statement
	prepared frontend.Prepared
	empty    bool // the empty query: there is nothing to run
}

// portalEntry is a portal by name.
type portalEntry struct {
	stmt    frontend.Statement
	portal  frontend.Portal
	formats []int16
	charged int64 // for its parameters
	empty   bool
	done    bool   // ran to its end
	failed  bool   // or failed
	tag     string // once done: its tag with no rows
}

// parse handles Parse.
func (c *conn) parse(m *pgproto3.Parse) error {
	if m.Name == "" {
		c.dropPrepared("")
	} else if _, exists := c.prepared[m.Name]; exists {
		return pgerror.New(pgerrcode.DuplicatePreparedStatement, "prepared statement %q already exists", m.Name)
	}
	if len(c.prepared) >= c.srv.cfg.MaxPrepared {
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "this session holds %d prepared statements, the limit", len(c.prepared)).
			WithHint("Close those that are no longer used (DEALLOCATE).")
	}
	st, err := c.parseOne(m.Query)
	if err != nil {
		return err
	}
	c.stmt = st
	e := &preparedEntry{stmt: st, empty: st == nil}
	if st != nil {
		oids := make([]types.OID, len(m.ParameterOIDs))
		for i, o := range m.ParameterOIDs {
			oids[i] = types.OID(o)
		}
		var err error
		if e.prepared, err = c.sess.Prepare(c.ctx, st, oids); err != nil {
			return err
		}
	}
	c.prepared[m.Name] = e
	c.send(&pgproto3.ParseComplete{})
	return nil
}

// parseOne parses a string that may hold one statement; nil is the empty query.
func (c *conn) parseOne(query string) (frontend.Statement, error) {
	if strings.Trim(query, " \t\r\n;") == "" {
		return nil, nil
	}
	stmts, err := c.sess.Parse(query)
	if err != nil {
		return nil, err
	}
	switch len(stmts) {
	case 0:
		return nil, nil
	case 1:
		return stmts[0], nil
	}
	return nil, pgerror.New(pgerrcode.SyntaxError, "cannot insert multiple commands into a prepared statement")
}

// bind handles Bind.
func (c *conn) bind(m *pgproto3.Bind) error {
	ps, ok := c.prepared[m.PreparedStatement]
	if !ok {
		return noSuchStatement(m.PreparedStatement)
	}
	if m.DestinationPortal == "" {
		c.dropPortal("")
	} else if _, exists := c.portals[m.DestinationPortal]; exists {
		return pgerror.New(pgerrcode.DuplicateCursor, "portal %q already exists", m.DestinationPortal)
	}
	if len(c.portals) >= c.srv.cfg.MaxPortals {
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "this session holds %d portals, the limit", len(c.portals))
	}
	c.stmt = ps.stmt
	e := &portalEntry{stmt: ps.stmt, empty: ps.empty}
	if !ps.empty {
		if err := c.bindPortal(e, ps.prepared, m); err != nil {
			c.release(e)
			return err
		}
	}
	c.portals[m.DestinationPortal] = e
	c.send(&pgproto3.BindComplete{})
	return nil
}

func (c *conn) bindPortal(e *portalEntry, p frontend.Prepared, m *pgproto3.Bind) error {
	want := p.ParamTypes()
	err := c.chargeArgs(e, m, want)
	if err != nil {
		return err
	}
	if e.formats, err = resultFormats(m.ResultFormatCodes, len(p.Columns())); err != nil {
		return err
	}
	var read frontend.ReadArgs
	if len(want) > 0 {
		read = func(env *types.Env) ([]types.Datum, error) { return decodeArgs(m, want, env) }
	}
	e.portal, err = p.Bind(c.ctx, read)
	return err
}

// release gives back what a portal's parameters were charged.
func (c *conn) release(e *portalEntry) {
	if c.in.memory != nil {
		c.in.memory.Shrink(e.charged)
	}
	e.charged = 0
}

// resultFormats expands Bind's format codes to one per column.
func resultFormats(codes []int16, columns int) ([]int16, error) {
	for _, f := range codes {
		if f != pgproto3.TextFormat && f != pgproto3.BinaryFormat {
			return nil, pgerror.New(pgerrcode.ProtocolViolation, "unsupported format code: %d", f)
		}
	}
	out := make([]int16, columns)
	switch {
	case len(codes) == 0 || columns == 0:
	case len(codes) == 1:
		for i := range out {
			out[i] = codes[0]
		}
	case len(codes) == columns:
		copy(out, codes)
	default:
		return nil, pgerror.New(pgerrcode.ProtocolViolation, "bind message has %d result formats but query has %d columns", len(codes), columns)
	}
	return out, nil
}

// chargeArgs charges Bind's parameter values before they are read. The portal keeps them.
func (c *conn) chargeArgs(e *portalEntry, m *pgproto3.Bind, want []types.OID) error {
	if len(m.Parameters) != len(want) {
		return pgerror.New(pgerrcode.ProtocolViolation,
			"bind message supplies %d parameters, but prepared statement %q requires %d", len(m.Parameters), m.PreparedStatement, len(want))
	}
	if n := len(m.ParameterFormatCodes); n > 1 && n != len(want) {
		return pgerror.New(pgerrcode.ProtocolViolation, "bind message has %d parameter formats but %d parameters", n, len(want))
	}
	need := int64(0)
	for i, raw := range m.Parameters {
		need += types.ReadBytes(want[i], paramFormat(m, i) == pgproto3.BinaryFormat, raw)
	}
	if c.in.memory != nil {
		if err := c.in.memory.Grow(need); err != nil {
			return err
		}
		e.charged = need
	}
	return nil
}

// decodeArgs turns Bind's parameter values into datums.
func decodeArgs(m *pgproto3.Bind, want []types.OID, env *types.Env) ([]types.Datum, error) {
	args, size := make([]types.Datum, len(want)), types.Expansion(0)
	for i, raw := range m.Parameters {
		if raw == nil {
			continue
		}
		d, err := decodeArg(want[i], paramFormat(m, i), raw, env)
		if err == nil {
			err = size.Add(d, len(raw))
		}
		if err != nil {
			return nil, err
		}
		args[i] = d
	}
	return args, nil
}

func paramFormat(m *pgproto3.Bind, i int) int16 {
	switch len(m.ParameterFormatCodes) {
	case 0:
		return pgproto3.TextFormat
	case 1:
		return m.ParameterFormatCodes[0]
	}
	return m.ParameterFormatCodes[i]
}

// describe handles Describe.
func (c *conn) describe(m *pgproto3.Describe) error {
	switch m.ObjectType {
	case 'S':
		ps, ok := c.prepared[m.Name]
		if !ok {
			return noSuchStatement(m.Name)
		}
		if ps.empty {
			c.send(&pgproto3.ParameterDescription{})
			c.send(&pgproto3.NoData{})
			return nil
		}
		want := ps.prepared.ParamTypes()
		oids := make([]uint32, len(want))
		for i, o := range want {
			oids[i] = uint32(o)
		}
		c.send(&pgproto3.ParameterDescription{ParameterOIDs: oids})
		c.sendColumns(ps.prepared.Columns(), nil)
		return nil
	case 'P':
		p, ok := c.portals[m.Name]
		if !ok {
			return noSuchPortal(m.Name)
		}
		if p.empty || p.portal.CopyDirection() != frontend.NoCopy {
			c.send(&pgproto3.NoData{})
			return nil
		}
		c.sendColumns(p.portal.Columns(), p.formats)
		return nil
	}
	return protocolViolation("invalid DESCRIBE message subtype %d", m.ObjectType)
}

func (c *conn) sendColumns(cols []frontend.Column, formats []int16) {
	if cols == nil {
		c.send(&pgproto3.NoData{})
		return
	}
	c.send(rowDescription(cols, formats))
}

// deferredExecute is an Execute whose run waits for the next message: when that is Sync, the
// implicit transaction commits as part of the statement and can be retried with it. Nothing
// is lost by waiting, since output leaves at Sync or Flush only.
type deferredExecute struct {
	entry   *portalEntry
	maxRows int64
	// answer is set for a COPY, which ran at once: the client waits for data, or for the request
	// to send it. Only its completion waits.
	answer pgproto3.BackendMessage
}

// execute handles Execute.
func (c *conn) execute(m *pgproto3.Execute) error {
	e, ok := c.portals[m.Portal]
	switch {
	case !ok:
		return noSuchPortal(m.Portal)
	case e.empty:
		c.send(&pgproto3.EmptyQueryResponse{})
		return nil
	case e.failed || e.done:
		if e.failed || e.portal.Columns() == nil {
			return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "portal %q cannot be run", m.Portal)
		}
		c.complete(e.tag)
		return nil
	}
	d := &deferredExecute{entry: e, maxRows: int64(m.MaxRows)}
	if e.portal.CopyDirection() != frontend.NoCopy {
		var err error
		if d.answer, err = c.runExecute(d, false); err != nil {
			return err
		}
	}
	c.deferred = d
	return nil
}

// runExecute runs an Execute and returns what says that it is complete. commitAfter says that Sync follows.
func (c *conn) runExecute(d *deferredExecute, commitAfter bool) (answer pgproto3.BackendMessage, err error) {
	if d.answer != nil {
		return d.answer, nil
	}
	c.srv.metrics.statements.Inc()
	e := d.entry
	c.stmt = e.stmt
	c.raw.runs(true)
	defer c.raw.runs(false)
	var suspended bool
	var tag string
	if e.portal.CopyDirection() != frontend.NoCopy {
		tag, err = c.runCopy(e.portal)
	} else {
		var w *rowWriter
		if w, err = newRowWriter(c, e.portal.Columns(), e.formats); err != nil {
			return nil, err
		}
		suspended, tag, err = e.portal.Run(c.ctx, w, d.maxRows, commitAfter)
	}
	if err != nil {
		e.failed = ToPG(err).Code != pgerrcode.InFailedSQLTransaction // then it did not run
		return nil, err
	}
	if suspended {
		return &pgproto3.PortalSuspended{}, nil
	}
	e.done, e.tag = true, emptyTag(tag)
	return &pgproto3.CommandComplete{CommandTag: []byte(tag)}, nil
}

// emptyTag is the tag of running a finished portal once more: SELECT 0.
func emptyTag(tag string) string {
	word, _, found := strings.Cut(tag, " ")
	if !found {
		return tag
	}
	return word + " 0"
}

// closeObject handles Close. Closing what does not exist is not an error.
func (c *conn) closeObject(m *pgproto3.Close) error {
	switch m.ObjectType {
	case 'S':
		c.dropPrepared(m.Name)
	case 'P':
		c.dropPortal(m.Name)
	default:
		return protocolViolation("invalid CLOSE message subtype %d", m.ObjectType)
	}
	c.send(&pgproto3.CloseComplete{})
	return nil
}

func (c *conn) dropPrepared(name string) {
	if ps, ok := c.prepared[name]; ok {
		if ps.prepared != nil {
			ps.prepared.Close()
		}
		delete(c.prepared, name)
	}
}

// deallocate is SQL's DEALLOCATE. The unnamed statement is none of its.
func (c *conn) deallocate(name string) bool {
	if name != "" {
		_, ok := c.prepared[name]
		c.dropPrepared(name)
		return ok
	}
	for name := range c.prepared {
		if name != "" {
			c.dropPrepared(name)
		}
	}
	return true
}

func (c *conn) dropPortal(name string) {
	if p, ok := c.portals[name]; ok {
		if p.portal != nil {
			p.portal.Close()
		}
		c.release(p)
		delete(c.portals, name)
	}
}

// keepPortals implements frontend.ConnectParams.
func (c *conn) keepPortals(keep func(frontend.Portal) bool) {
	for name, p := range c.portals {
		if p.portal != nil && !keep(p.portal) {
			c.dropPortal(name)
		}
	}
}

// dropPortals ends all portals once no transaction holds them open. One that has failed does: a
// rollback to a savepoint goes on with those from before.
func (c *conn) dropPortals() {
	if c.sess.State().Txn != frontend.Idle {
		return
	}
	for name := range c.portals {
		c.dropPortal(name)
	}
}

// dropUnnamed ends the unnamed statement and portal, as a simple query does.
func (c *conn) dropUnnamed() {
	c.dropPrepared("")
	c.dropPortal("")
}

func noSuchStatement(name string) error {
	if name == "" {
		return pgerror.New(pgerrcode.InvalidSQLStatementName, "unnamed prepared statement does not exist")
	}
	return pgerror.New(pgerrcode.InvalidSQLStatementName, "prepared statement %q does not exist", name)
}

func noSuchPortal(name string) error {
	return pgerror.New(pgerrcode.InvalidCursorName, "portal %q does not exist", name)
}
