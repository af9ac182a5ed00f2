// Package regress runs PostgreSQL's regression scripts on Atoll and on PostgreSQL, and scores how many
// statements agree. psql reads the scripts, so that variables, conditions and COPY data work. It talks to
// a proxy, which passes PostgreSQL's answers on and sends each statement to Atoll as well.
package regress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	// cancelAfter is how long a statement may run on Atoll.
	cancelAfter = 20 * time.Second
	// hangsAfter is when a server counts as hanging.
	hangsAfter = 2 * time.Minute
)

// proxy serves the connections of one psql.
type proxy struct {
	atoll, postgres string // connection strings
	record          func(sql string, atoll, postgres outcome)
}

// serve relays one connection until psql closes it.
func (p *proxy) serve(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	client := pgproto3.NewBackend(conn, conn)
	first, err := client.ReceiveStartupMessage()
	if err != nil {
		return err
	}
	startup, ok := first.(*pgproto3.StartupMessage)
	if !ok {
		return fmt.Errorf("psql began with %T; it needs sslmode=disable", first)
	}
	params := maps.Clone(startup.Parameters)
	postgres, err := dial(ctx, p.postgres, params)
	if err != nil {
		return err
	}
	defer func() { _ = postgres.Close(ctx) }()
	atoll := &follower{dsn: p.atoll, params: params}
	defer atoll.close(ctx)

	client.Send(&pgproto3.AuthenticationOk{})
	for _, name := range []string{"server_version", "client_encoding", "standard_conforming_strings", "is_superuser"} {
		client.Send(&pgproto3.ParameterStatus{Name: name, Value: postgres.ParameterStatus(name)})
	}
	client.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	for {
		if err := client.Flush(); err != nil {
			return err
		}
		msg, err := client.Receive()
		if err != nil {
			return err
		}
		switch msg := msg.(type) {
		case *pgproto3.Terminate:
			return nil
		case *pgproto3.Query:
			sql := msg.String
			var input []byte
			want, err := exchange(ctx, postgres, sql, client.Send, func() (_ []byte, err error) {
				input, err = readCopyData(client)
				return input, err
			})
			if err != nil {
				return fmt.Errorf("PostgreSQL: %s: %w", sql, err)
			}
			got, err := atoll.run(ctx, sql, input)
			if err != nil {
				return fmt.Errorf("Atoll: %s: %w", sql, err) //nolint:staticcheck // a name
			}
			p.record(sql, got, want)
		default:
			return fmt.Errorf("psql sent %T, and the proxy knows only simple queries", msg)
		}
	}
}

// dial connects as the user and to the database that psql asked for.
func dial(ctx context.Context, dsn string, params map[string]string) (*pgconn.PgConn, error) {
	cfg, err := pgconn.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	cfg.User, cfg.Database = params["user"], params["database"]
	cfg.RuntimeParams["TimeZone"] = "America/Los_Angeles" // as pg_regress
	cfg.RuntimeParams["application_name"] = "pg_regress"
	return pgconn.ConnectConfig(ctx, cfg)
}

func readCopyData(client *pgproto3.Backend) (data []byte, err error) {
	if err := client.Flush(); err != nil {
		return nil, err
	}
	for {
		msg, err := client.Receive()
		if err != nil {
			return nil, err
		}
		chunk, ok := msg.(*pgproto3.CopyData)
		if !ok {
			return data, nil
		}
		data = append(data, chunk.Data...)
	}
}

// exchange runs a simple query. It shows each message of the answer to forward, and asks input for the data of COPY.
func exchange(ctx context.Context, conn *pgconn.PgConn, sql string, forward func(pgproto3.BackendMessage), input func() ([]byte, error)) (outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, hangsAfter)
	defer cancel()
	var out outcome
	conn.Frontend().Send(&pgproto3.Query{String: sql})
	for {
		if err := conn.Frontend().Flush(); err != nil {
			return out, err
		}
		msg, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return out, err
		}
		forward(msg)
		out.add(msg)
		switch msg.(type) {
		case *pgproto3.ReadyForQuery:
			return out, nil
		case *pgproto3.CopyInResponse:
			data, err := input()
			if err != nil {
				return out, err
			}
			conn.Frontend().Send(&pgproto3.CopyData{Data: data})
			conn.Frontend().Send(&pgproto3.CopyDone{})
		}
	}
}

// follower is the connection to Atoll. It connects again after a fatal error.
type follower struct {
	dsn    string
	params map[string]string
	conn   *pgconn.PgConn
}

// copyFromFile matches COPY from a file of the server. The scripts load their tables so. Atoll reads
// no such files, and gets the same bytes from the client.
var copyFromFile = regexp.MustCompile(`(?is)^(COPY\s[^']*\sFROM\s+)'(/[^']*)'`)

func (f *follower) run(ctx context.Context, sql string, input []byte) (out outcome, err error) {
	if m := copyFromFile.FindStringSubmatch(sql); m != nil {
		if data, err := os.ReadFile(m[2]); err == nil {
			sql, input = m[1]+"STDIN"+sql[len(m[0]):], data
		}
	}
	if f.conn == nil {
		f.conn, err = dial(ctx, f.dsn, f.params)
	}
	if err == nil {
		conn := f.conn
		timer := time.AfterFunc(cancelAfter, func() { _ = conn.CancelRequest(ctx) })
		defer timer.Stop()
		out, err = exchange(ctx, conn, sql, func(pgproto3.BackendMessage) {}, func() ([]byte, error) { return input, nil })
	}
	if fatal := (*pgconn.PgError)(nil); errors.As(err, &fatal) {
		f.close(ctx)
		return outcome{code: fatal.Code, message: fatal.Message}, nil
	}
	return out, err
}

func (f *follower) close(ctx context.Context) {
	if f.conn != nil {
		_ = f.conn.Close(ctx)
		f.conn = nil
	}
}
