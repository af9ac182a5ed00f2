// Package pgdiff runs the same statements on Atoll and on PostgreSQL and compares all that a
// client sees: rows in text and binary, column names and types, command tags, and errors with
// their SQLSTATE, position and fields. Statements come from files (testdata) and from a
// seeded generator.
package pgdiff

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Mode is the way a statement goes through the protocol.
type Mode uint8

// The values of Mode.
const (
	Simple Mode = iota
	ExtendedText
	ExtendedBinary
	Pipeline // statements separated by "; ", with one Sync
)

func (m Mode) String() string { return [...]string{"simple", "extended", "binary", "pipeline"}[m] }

// statementTimeout bounds one statement on one server that does not keep its statement_timeout.
const statementTimeout = 30 * time.Second

// Outcome is what a client sees of one statement, or of the last one of several.
type Outcome struct {
	Columns  []string // name, type OID, type modifier
	Rows     []string
	Tag      string
	Err      *pgconn.PgError
	Warnings []string // and notifications
	Status   byte     // of the transaction: I, T or E
}

// Server is a connection to one of the two.
type Server struct {
	Name     string
	dsn      string
	conn     *pgconn.PgConn
	warnings []string // since the statement began
}

// Dial connects, with settings that make output comparable.
func Dial(ctx context.Context, name, dsn string) (*Server, error) {
	s := &Server{Name: name, dsn: dsn}
	return s, s.Reset(ctx)
}

// Reset opens the connection again.
func (s *Server) Reset(ctx context.Context) error {
	s.Close()
	cfg, err := pgconn.ParseConfig(s.dsn)
	if err != nil {
		return err
	}
	cfg.RuntimeParams["TimeZone"] = "Europe/Berlin"
	cfg.RuntimeParams["application_name"] = "pgdiff"
	cfg.RuntimeParams["statement_timeout"] = "10s"
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if n.Severity == "WARNING" {
			s.warnings = append(s.warnings, n.Code+": "+n.Message)
		}
	}
	cfg.OnNotification = func(c *pgconn.PgConn, n *pgconn.Notification) {
		s.warnings = append(s.warnings, fmt.Sprintf("notification on %s, own %t: %s", n.Channel, n.PID == c.PID(), n.Payload))
	}
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	s.conn = conn
	return nil
}

// Close closes the connection.
func (s *Server) Close() {
	if s.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx)
	s.conn = nil
}

// Run runs a statement. args are text values (nil: NULL) for $1, $2 ...; the simple protocol
// has none. An error that is not the server's answer (a lost connection, a timeout) is
// returned as such.
func (s *Server) Run(ctx context.Context, mode Mode, sql string, args ...[]byte) (Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	var out Outcome
	var err error
	s.warnings = nil
	switch mode {
	case Simple:
		mrr := s.conn.Exec(ctx, sql)
		for mrr.NextResult() {
			out = read(mrr.ResultReader())
		}
		err = mrr.Close()
	case Pipeline:
		out, err = s.pipeline(ctx, strings.Split(sql, "; "))
	default:
		var formats []int16
		if mode == ExtendedBinary {
			formats = []int16{1}
		}
		rr := s.conn.ExecParams(ctx, sql, args, nil, nil, formats)
		out = read(rr)
		_, err = rr.Close()
	}
	out.Warnings, out.Status = s.warnings, s.conn.TxStatus()
	if err != nil {
		out.Rows, out.Tag = nil, ""
		if errors.As(err, &out.Err) {
			return out, nil
		}
		return out, fmt.Errorf("%s: %s: %w", s.Name, sql, err)
	}
	return out, nil
}

// pipeline sends statements with one Sync and returns what the last one that ran says.
func (s *Server) pipeline(ctx context.Context, statements []string) (out Outcome, err error) {
	p := s.conn.StartPipeline(ctx)
	for _, sql := range statements {
		p.SendQueryParams(sql, nil, nil, nil, nil)
	}
	if err := p.Sync(); err != nil {
		return out, err
	}
	for {
		res, rerr := p.GetResults()
		if rerr != nil && err == nil {
			err = rerr
		}
		switch res := res.(type) {
		case *pgconn.ResultReader:
			out = read(res)
			if _, rerr := res.Close(); rerr != nil && err == nil {
				err = rerr
			}
		case *pgconn.PipelineSync:
			if cerr := p.Close(); err == nil {
				err = cerr
			}
			return out, err
		case nil:
			if rerr == nil {
				return out, errors.New("the pipeline ended without ReadyForQuery")
			}
		}
	}
}

// firstUserOID is where the OIDs begin that the servers choose differently: those of extensions, then of users.
const firstUserOID = 15000

func read(rr *pgconn.ResultReader) Outcome {
	var out Outcome
	for _, f := range rr.FieldDescriptions() {
		// Each server has its own OIDs for user-defined types.
		out.Columns = append(out.Columns, fmt.Sprintf("%s %d(%d)", f.Name, min(f.DataTypeOID, firstUserOID), f.TypeModifier))
	}
	binary := len(rr.FieldDescriptions()) > 0 && rr.FieldDescriptions()[0].Format == 1
	for rr.NextRow() {
		var b strings.Builder
		for i, v := range rr.Values() {
			if i > 0 {
				b.WriteString(" | ")
			}
			switch {
			case v == nil:
				b.WriteString("NULL")
			case binary:
				fmt.Fprintf(&b, "%x", v)
			default:
				fmt.Fprintf(&b, "%q", v)
			}
		}
		out.Rows = append(out.Rows, b.String())
	}
	if tag, err := rr.Close(); err == nil {
		out.Tag = tag.String()
	}
	return out
}

// String shows an outcome in lines, with at most 20 rows.
func (o Outcome) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "(%c) ", o.Status)
	for _, w := range o.Warnings {
		fmt.Fprintf(&b, "warning %s; ", w)
	}
	if o.Err != nil {
		return b.String() + "error " + errorFields(o.Err)
	}
	fmt.Fprintf(&b, "%s [%s]", o.Tag, strings.Join(o.Columns, ", "))
	for i, r := range o.Rows {
		if i == 20 {
			fmt.Fprintf(&b, "\n      ... %d rows", len(o.Rows))
			break
		}
		b.WriteString("\n      " + r)
	}
	return b.String()
}

func errorFields(e *pgconn.PgError) string {
	s := fmt.Sprintf("%s at %d: %s", e.Code, e.Position, e.Message)
	for _, f := range [][2]string{
		{"detail", e.Detail}, {"hint", e.Hint}, {"schema", e.SchemaName}, {"table", e.TableName}, {"column", e.ColumnName}, {"type", e.DataTypeName}, {"constraint", e.ConstraintName},
	} {
		if f[1] != "" {
			s += fmt.Sprintf(" %s=%q", f[0], f[1])
		}
	}
	return s
}

// Compare says what Difference looks at.
type Compare struct {
	// Ordered: the order of rows counts.
	Ordered bool
	// Loose: equal numbers may be written with more or fewer digits, and 0 with a sign: which
	// of several equal values stands for a group, or which row comes first, is not determined.
	// Which of several conflicts an error names is not either.
	Loose bool
	// NoMods: the columns' type modifiers do not. PostgreSQL shows those of the expressions
	// that are left after constants were folded.
	NoMods bool
}

var mods = regexp.MustCompile(`\([-0-9]+\)$`)

func withoutMods(columns []string) []string {
	out := make([]string, len(columns))
	for i, c := range columns {
		out[i] = mods.ReplaceAllString(c, "")
	}
	return out
}

var (
	fractions = regexp.MustCompile(`\b(-?[0-9]+)\.([0-9]*?)0+\b`)
	zeros     = regexp.MustCompile(`"-0"`)
)

func loose(rows []string) []string {
	out := make([]string, len(rows))
	for i, r := range rows {
		r = fractions.ReplaceAllString(r, "$1.$2")
		r = strings.ReplaceAll(strings.ReplaceAll(r, `."`, `"`), ".,", ",")
		out[i] = zeros.ReplaceAllString(strings.ReplaceAll(r, ".]", "]"), `"0"`)
	}
	return out
}

// Difference says how got differs from want, or "".
func Difference(got, want Outcome, how Compare) string {
	switch {
	case got.Status != want.Status:
		return "the transaction's status differs"
	case !slices.Equal(got.Warnings, want.Warnings):
		return "warnings differ"
	case got.Err != nil && want.Err != nil:
		g, w := *got.Err, *want.Err
		if how.Loose && w.Code == "23505" {
			g.Detail, w.Detail = "", ""
		}
		if errorFields(&g) != errorFields(&w) {
			return "errors differ"
		}
		return ""
	case got.Err != nil:
		return "only Atoll fails"
	case want.Err != nil:
		return "only PostgreSQL fails"
	}
	if how.NoMods {
		got.Columns, want.Columns = withoutMods(got.Columns), withoutMods(want.Columns)
	}
	if !slices.Equal(got.Columns, want.Columns) {
		return "columns differ"
	}
	g, w := got.Rows, want.Rows
	if how.Loose {
		g, w = loose(g), loose(w)
	}
	if !how.Ordered {
		g, w = slices.Sorted(slices.Values(g)), slices.Sorted(slices.Values(w))
	}
	if !slices.Equal(g, w) {
		return "rows differ"
	}
	if got.Tag != want.Tag {
		return "tags differ"
	}
	return ""
}
