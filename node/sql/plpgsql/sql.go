package plpgsql

import (
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// into is where a statement's first row goes.
type into struct {
	target
	strict bool
}

type sqlStatement struct {
	place
	query *query
	into  *into
}

func (s *sqlStatement) run(f *frame) (flow, error) {
	if err := s.query.parse(); err != nil {
		return goesOn, s.query.failed(err, true)
	}
	n := s.query.st.Node
	if err := refuse(n, "unsupported transaction command in PL/pgSQL"); err != nil {
		return goesOn, err
	}
	b, err := f.bind(s.query)
	if err != nil {
		return goesOn, err
	}
	changes := n.GetInsertStmt() != nil || n.GetUpdateStmt() != nil || n.GetDeleteStmt() != nil
	if s.into != nil {
		second := extraErrors
		if !changes && !s.into.strict {
			second = extraCheck(f.host, "too_many_rows")
		}
		err = f.runInto(b, s.into, second, "Make sure the query returns a single row, or use LIMIT 1.")
	} else if err = f.discard(b); err == nil && b.info.Row != nil {
		e := pgerror.New(pgerrcode.SyntaxError, "query has no destination for result data")
		if n.GetSelectStmt() != nil {
			e.Hint = "If you want to discard the results of a SELECT, use PERFORM instead."
		}
		err = e
	}
	if err == nil && (changes || n.GetSelectStmt() != nil) {
		f.setFound(f.rowCount > 0)
	}
	return goesOn, err
}

// refuse fails for the statements that a routine can't run. control is the message for transaction commands.
func refuse(n *ast.Node, control string) error {
	switch {
	case n.GetTransactionStmt() != nil:
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s", control)
	case n.GetCopyStmt() != nil && n.GetCopyStmt().Filename == "":
		return pgerror.New(pgerrcode.FeatureNotSupported, "cannot COPY to/from client in PL/pgSQL")
	}
	return nil
}

// discard runs a statement to its end, and counts its rows.
func (f *frame) discard(b bound) error {
	n, err := f.runRows(b, 0, nil)
	if err == nil {
		f.rowCount = n
	}
	return err
}

// runInto runs a statement and assigns its first row. second says what a second row is, as extraCheck does.
func (f *frame) runInto(b bound, to *into, second, hint string) error {
	limit := int64(1)
	if second != "" {
		limit = 2
	}
	row, n, err := f.firstRow(b, limit)
	switch {
	case err != nil:
	case b.info.Row == nil:
		err = errNoRows()
	case n == 0 && to.strict:
		err = f.reportRows(b, extraErrors, pgerror.New(pgerrcode.NoDataFound, "query returned no rows"))
	case n > 1 && second != "":
		err = f.reportRows(b, second, pgerror.New(pgerrcode.TooManyRows, "query returned more than one row").WithHint("%s", hint))
	}
	if err != nil {
		return err
	}
	f.rowCount = n
	return f.assignRow(to.target, b.info.Row, row)
}

func errNoRows() error {
	return pgerror.New(pgerrcode.SyntaxError, "INTO used with a command that cannot return data")
}

// reportRows reports a wrong number of rows.
func (f *frame) reportRows(b bound, setting string, e *pgerror.Error) (err error) {
	if f.r.printParams && len(b.inputs) > 0 {
		if e.Detail, err = f.parameters(b); err != nil {
			return err
		}
	}
	return report(f.host, setting, e)
}

// parameters prints a statement's arguments, for #print_strict_params.
func (f *frame) parameters(b bound) (string, error) {
	var list []string
	args, _ := b.arguments(nil, false)
	for slot := range b.slots { // in the order of their declarations
		for i, in := range b.inputs {
			if in.ref.v.slot != slot {
				continue
			}
			shown := "NULL"
			if !args[i].IsNull() {
				s, err := f.host.Client.Text(f.ctx, args[i], in.t.OID)
				if err != nil {
					return "", err
				}
				shown = "'" + strings.ReplaceAll(s, "'", "''") + "'"
			}
			list = append(list, strings.TrimSuffix(in.ref.v.name+"."+in.ref.field, ".")+" = "+shown)
		}
	}
	return "parameters: " + strings.Join(list, ", "), nil
}

type perform struct {
	place
	query *query
}

func (s *perform) run(f *frame) (flow, error) {
	b, err := f.bind(s.query)
	if err != nil {
		return goesOn, err
	}
	if err = f.discard(b); err == nil {
		f.setFound(f.rowCount > 0)
	}
	return goesOn, err
}

// source is a query in the body, or the command of EXECUTE with its arguments.
type source struct {
	query   *query
	command *query
	using   []*query
}

// commands computes a command and its arguments. It returns the command's statements, and the arguments as their variables.
func (f *frame) commands(src source) ([]*query, []slot, error) {
	command, ok, err := f.printed(src.command)
	if err != nil {
		return nil, nil, err
	}
	if !ok {
		return nil, nil, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "query string argument of EXECUTE is null")
	}
	scope, slots := &names{}, make([]slot, len(src.using))
	for i, q := range src.using {
		v, err := f.eval(q)
		if err == nil && v.t.OID == types.OIDRecord {
			v.t, err = f.fields(v)
		}
		if err != nil {
			return nil, nil, err
		}
		name := "$" + strconv.Itoa(i+1)
		scope, slots[i].value = &names{outer: scope, name: name, v: &variable{name: name, slot: i, typ: v.t}}, v
	}
	sts, err := parser.Parse(command)
	if err != nil {
		return nil, nil, (&query{text: command}).failed(err, true)
	}
	list := make([]*query, len(sts))
	for i, st := range sts {
		list[i] = &query{text: command, names: scope, conflict: useColumn, st: st}
	}
	return list, slots, nil
}

// bindSource plans the one statement of a source.
func (f *frame) bindSource(src source) (bound, error) {
	if src.query != nil {
		return f.bind(src.query)
	}
	list, slots, err := f.commands(src)
	switch {
	case err != nil:
		return bound{}, err
	case len(list) == 0:
		return bound{}, pgerror.New(pgerrcode.InvalidCursorDefinition, "cannot open empty query as cursor")
	case len(list) > 1:
		return bound{}, pgerror.New(pgerrcode.InvalidCursorDefinition, "cannot open multi-query plan as cursor")
	}
	return f.prepare(list[0], slots)
}

// notQuery is the error for a statement that returns no rows where some are needed.
func (b bound) notQuery() error {
	return pgerror.New(pgerrcode.InvalidCursorDefinition, "cannot open %s query as cursor", b.command())
}

// command names the statement in errors.
func (b bound) command() string {
	if b.q.st.Node.GetSelectStmt().GetIntoClause() != nil {
		return "SELECT INTO"
	}
	return strings.ToUpper(strings.Fields(b.q.st.Text())[0])
}

type execute struct {
	place
	source
	into *into
}

func (s *execute) run(f *frame) (flow, error) {
	list, slots, err := f.commands(s.source)
	if err != nil {
		return goesOn, err
	}
	defer f.forbidCommit(errTermination)()
	f.rowCount = 0
	if len(list) == 0 && s.into != nil {
		return goesOn, errNoRows()
	}
	for i, q := range list {
		to := s.into
		if i < len(list)-1 {
			to = nil
		}
		if err := f.executeOne(q, slots, to); err != nil {
			return goesOn, err
		}
	}
	return goesOn, nil
}

func (f *frame) executeOne(q *query, slots []slot, to *into) error {
	if err := refuse(q.st.Node, "EXECUTE of transaction commands is not implemented"); err != nil {
		return err
	}
	if q.st.Node.GetSelectStmt().GetIntoClause() != nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "EXECUTE of SELECT ... INTO is not implemented").
			WithHint("You might want to use EXECUTE ... INTO or EXECUTE CREATE TABLE ... AS instead.")
	}
	b, err := f.prepare(q, slots)
	if err != nil {
		return err
	}
	if to == nil {
		return f.discard(b)
	}
	b.info.Writes = true // EXECUTE runs a query to its end
	if to.strict {
		return f.runInto(b, to, extraErrors, "")
	}
	return f.runInto(b, to, "", "")
}

// call is CALL or DO.
type call struct {
	place
	query *query
}

func (s *call) run(f *frame) (flow, error) {
	b, err := f.bind(s.query)
	if err != nil {
		return goesOn, err
	}
	var to target
	for i, n := range b.info.Outputs {
		ref := s.query.variableOf(n)
		switch {
		case ref.v == nil:
			return goesOn, pgerror.New(pgerrcode.SyntaxError, "procedure parameter \"%s\" is an output parameter but corresponding argument is not writable",
				b.info.Row.Fields[i].Name)
		case ref.v.constant:
			return goesOn, pgerror.New(pgerrcode.ErrorInAssignment, "variable \"%s\" is declared CONSTANT", ref.v.name)
		}
		to.list = append(to.list, ref)
	}
	row, _, err := f.firstRow(b, 0)
	if err != nil || row == nil {
		return goesOn, err
	}
	return goesOn, f.assignRow(to, b.info.Row, row)
}

// variableOf returns the variable that an argument is, if it is one.
func (q *query) variableOf(n *ast.Node) reference {
	var parts []string
	if p := n.GetParamRef(); p != nil {
		parts = []string{"$" + strconv.Itoa(int(p.Number))}
	}
	for _, part := range n.GetColumnRef().GetFields() {
		parts = append(parts, part.GetString_().GetSval())
	}
	if ref, used := q.names.reference(parts); used == len(parts) {
		return ref
	}
	return reference{}
}

type endTransaction struct {
	place
	commit, chain bool
}

func (s *endTransaction) run(f *frame) (flow, error) {
	if err := f.refuseCommit(); err != nil {
		return goesOn, err
	}
	return goesOn, f.host.SQL.EndTransaction(f.ctx, s.commit, s.chain)
}
