// Package session is a SQL session: the transaction block, settings, prepared statements,
// cursors, COPY, time-outs, and retries inside the server. It joins pgwire above with the
// planner, executor and catalog below.
package session

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/cores"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/advisory"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/notify"
	"github.com/atolldb/atoll/node/sql/pgcatalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// Config is what an Engine is made of.
type Config struct {
	DB      *txn.DB
	Catalog *catalog.Manager
	// CatalogDB is what Catalog was made with.
	CatalogDB catalog.DB
	Node      keys.NodeID
	// Cluster answers the atoll.* views and functions.
	Cluster pgcatalog.ClusterInfo
	// ClusterVersion answers the views of the cluster version; nil: they are empty.
	ClusterVersion func(context.Context) (catalog.VersionInfo, error)
	// Admin changes the cluster on SQL's behalf; nil refuses.
	Admin ClusterAdmin
	// Placement answers placement policies; nil: the node does not place data.
	Placement Placement
	// Backends reaches the sessions of other nodes; nil: there are none.
	Backends Backends
	// Past says what replicas without the lease can answer; nil: nothing.
	Past HistoricalReads
	// ToPG gives errors from below SQL their SQLSTATE, for the handlers of PL/pgSQL; nil: none catches them.
	ToPG func(error) *pgerror.Error
	// SQLAddr is the address that clients reach this node at, for inet_server_addr.
	SQLAddr string
	// QueryMemory bounds one statement's memory, SQLMemory that of all together, in bytes
	// (SQLSTATE 53200 above it).
	QueryMemory, SQLMemory int64
	// Cores bounds how many statements compute at once; nil: all do.
	Cores *cores.Cores
	// Temp takes what sorts can't hold in memory; nil: nothing does.
	Temp       *tempfile.Dir
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// ClusterAdmin is what SQL can ask of the cluster. The server implements it.
type ClusterAdmin interface {
	// SplitAt makes a range boundary at a key.
	SplitAt(ctx context.Context, key []byte) error
	// Boundaries returns the keys from start to end where somebody asked for a range boundary.
	Boundaries(ctx context.Context, start, end []byte) ([][]byte, error)
	// DrainNode makes a node give its leases away and take none, or (on false) undoes that.
	DrainNode(ctx context.Context, node int32, on bool) error
	// DecommissionNode moves all replicas off a node and forgets it.
	DecommissionNode(ctx context.Context, node int32, dead bool) error
	// HoldVersion keeps the cluster version from rising, or (on false) lets it rise.
	HoldVersion(ctx context.Context, hold bool) error
}

// Engine makes sessions. It implements frontend.Engine.
type Engine struct {
	cfg     Config
	metrics engineMetrics

	started time.Time
	secret  atomic.Pointer[[]byte] // see loginSecret
	memory  *exec.Memory           // of all statements
	locks   *advisory.Manager
	hub     *notify.Hub

	mu       sync.Mutex
	sessions map[*Session]struct{}
}

type engineMetrics struct {
	retries prometheus.Counter
}

// NewEngine returns an engine.
func NewEngine(cfg Config) (*Engine, error) {
	if cfg.QueryMemory == 0 {
		cfg.QueryMemory = 256 << 20
	}
	if cfg.SQLMemory == 0 {
		cfg.SQLMemory = 8 * cfg.QueryMemory
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	e := &Engine{cfg: cfg, memory: exec.NewMemory("node", "--sql-memory", cfg.SQLMemory, nil), started: time.Now(), sessions: map[*Session]struct{}{}}
	e.metrics.retries = prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_sql_statement_retries_total",
		Help: "Statements run again inside the server after a conflict."})
	e.locks, e.hub = e.newAdvisoryLocks(), e.newHub()
	if cfg.Backends != nil {
		cfg.Catalog.KnowSessions(e.allSessions)
	}
	if cfg.Registerer != nil {
		for _, c := range []prometheus.Collector{
			e.metrics.retries,
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "atoll_sql_memory_bytes", Help: "Memory that statements hold."},
				func() float64 { return float64(e.memory.Used()) }),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "atoll_sql_memory_limit_bytes", Help: "Memory that all statements together may hold (--sql-memory)."},
				func() float64 { return float64(cfg.SQLMemory) }),
		} {
			if err := cfg.Registerer.Register(c); err != nil {
				return nil, err
			}
		}
	}
	return e, nil
}

// Close ends the engine's background work, and the sessions that depend on it.
func (e *Engine) Close() {
	e.locks.Close()
	e.hub.Close()
}

// connectTimeout bounds how long a client waits for its session when ranges do not answer.
const connectTimeout = 20 * time.Second

// Connect implements frontend.Engine.
func (e *Engine) Connect(ctx context.Context, p frontend.ConnectParams) (frontend.Session, error) {
	s := &Session{
		eng: e, ctx: ctx, notify: p.Notify, user: p.User, loginUser: p.User, database: p.Database, pid: p.ProcessID, remote: p.RemoteAddr, terminate: p.Terminate, interrupt: p.Interrupt, sending: p.Sending, deallocateWire: p.Deallocate, keepPortals: p.KeepPortals,
		started: time.Now(), vars: newSettings(), env: types.DefaultEnv(), reported: map[string]string{},
		named: map[string]*namedStatement{}, cursors: map[string]*cursor{},
		holds: holdings{budget: exec.NewMemory("session", "--query-memory", e.cfg.QueryMemory, e.memory)},
	}
	s.locks = e.locks.NewHolder(int32(p.ProcessID), p.Leave)
	s.wake, s.leave = p.Wake, p.Leave
	cctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	db, err := s.identify(cctx)
	s.rests()
	if err == nil {
		// While its transaction uses the database, nobody can drop that. From then on the list tells of the session.
		e.mu.Lock()
		e.sessions[s] = struct{}{}
		e.mu.Unlock()
	}
	s.rollback() // identify only read
	if err == nil {
		err = s.startUp(cctx, p, db)
	}
	if err != nil {
		e.forget(s)
		return nil, err
	}
	return s, nil
}

// startUp gives the session what its client asked for. REQUIRES: identify has succeeded.
func (s *Session) startUp(ctx context.Context, p frontend.ConnectParams, db *catalog.Database) error {
	if p.Reserved && !s.role.Superuser {
		return fatalError(pgerrcode.TooManyConnections, "remaining connection slots are reserved for non-replication superuser connections")
	}
	if err := s.eng.checkConnectionLimits(ctx, s.role, db); err != nil {
		return err
	}
	if err := s.startupSettings(p.Settings); err != nil {
		return err
	}
	if role := s.vars.raw("role"); role != "none" {
		target, err := s.mayBecome(ctx, role)
		s.rollback() // mayBecome only read
		s.rests()
		if err != nil {
			return err
		}
		s.vars.defaults["role"] = storedRole(target)
	}
	s.applySettings()
	return nil
}

// identify looks the database and the role up.
func (s *Session) identify(ctx context.Context) (*catalog.Database, error) {
	view := s.catalogView()
	role, err := view.ResolveRole(ctx, s.user)
	if err != nil || role == nil {
		return nil, firstError(err, fatalError(pgerrcode.InvalidAuthorizationSpecification, "role %q does not exist", s.user))
	}
	if !role.Login {
		return nil, fatalError(pgerrcode.InvalidAuthorizationSpecification, "role %q is not permitted to log in", s.user)
	}
	db, err := view.ResolveDatabase(ctx, s.database)
	if err != nil || db == nil {
		return nil, firstError(err, fatalError(pgerrcode.InvalidCatalogName, "database %q does not exist", s.database))
	}
	if !db.AllowConn {
		return nil, fatalError(pgerrcode.ObjectNotInPrerequisiteState, "database %q is not currently accepting connections", s.database)
	}
	if ok, err := view.HasPrivilege(ctx, role.ID, db, catalog.PrivConnect, false); err != nil || !ok {
		return nil, firstError(err, fatalError(pgerrcode.InsufficientPrivilege, "permission denied for database %q", s.database).
			WithDetail("User does not have CONNECT privilege."))
	}
	s.databaseID, s.loginID, s.roleID, s.role = db.ID, role.ID, role.ID, role
	s.sessionID, s.vars.defaults["session_authorization"] = role.ID, storedRole(role)
	cluster, err := view.ClusterSettings(ctx)
	if err != nil {
		return nil, err
	}
	s.storedSettings("configuration file", cluster)
	s.storedSettings("database", db.Settings)
	s.storedSettings("user", role.Settings)
	s.storedSettings("database user", role.SettingsIn(db.ID))
	return db, s.defaultRole(ctx, role.SettingsIn(db.ID), role.Settings, db.Settings)
}

func firstError(err error, otherwise *pgerror.Error) error {
	if pe, ok := errors.AsType[*pgerror.Error](err); ok && (pe.Code == pgerrcode.UndefinedObject || pe.Code == pgerrcode.InvalidCatalogName) {
		return otherwise
	}
	if err != nil {
		return err
	}
	return otherwise
}

func fatalError(code, format string, args ...any) *pgerror.Error {
	e := pgerror.New(code, format, args...)
	e.Severity = "FATAL"
	return e
}

// startupSettings takes the parameters of the startup message, options included.
func (s *Session) startupSettings(params map[string]string) error {
	set := func(name, value string) error {
		if err := mayChange(name, byStartup, s.role.Superuser); err != nil {
			return err
		}
		v, err := normalize(name, value)
		if err != nil {
			return err
		}
		s.vars.setDefault(name, v, "client")
		return nil
	}
	for name, value := range params {
		switch name {
		case "options":
			words := strings.Fields(value)
			for i := 0; i < len(words); i++ {
				opt := strings.TrimPrefix(words[i], "--")
				if words[i] == "-c" && i+1 < len(words) {
					i++
					opt = words[i]
				} else {
					opt = strings.TrimPrefix(opt, "-c")
				}
				n, v, ok := strings.Cut(opt, "=")
				if !ok {
					return fatalError(pgerrcode.SyntaxError, "invalid command-line argument for server process: %s", words[i])
				}
				if err := set(n, v); err != nil {
					return err
				}
			}
		case "replication":
			if value != "" && value != "false" && value != "off" && value != "0" {
				return fatalError(pgerrcode.FeatureNotSupported, "replication connections are not supported")
			}
		default:
			if strings.HasPrefix(name, "_pq_.") {
				continue
			}
			if err := set(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// OldestRead returns the oldest timestamp that an open transaction of this node may still
// read at; now if none is open. Garbage collection keeps what it needs.
func (e *Engine) OldestRead(now hlc.Timestamp) hlc.Timestamp {
	e.mu.Lock()
	defer e.mu.Unlock()
	for s := range e.sessions {
		if w := s.oldest.Load(); w != 0 && w < now.WallNanos {
			now = hlc.Timestamp{WallNanos: w}
		}
	}
	return now
}

func (e *Engine) forget(s *Session) {
	e.mu.Lock()
	delete(e.sessions, s)
	e.mu.Unlock()
}

// catalogView returns the block's view of the catalog.
func (s *Session) catalogView() *catalog.Collection {
	t := s.kvTxn()
	if s.view == nil {
		if s.tx.asOf.IsEmpty() {
			s.view = s.eng.cfg.Catalog.NewCollection(catalogTxn{t: t})
		} else {
			s.view = s.eng.cfg.Catalog.NewPastCollection(catalogTxn{t: t})
		}
		s.viewActive.Store(s.view)
		s.limitWaits(s.view)
		s.view.ReadersGoOn(s.onlyReads)
		s.view.LimitStalls(func() time.Duration { return s.vars.duration("atoll.max_schema_stall") })
		s.view.NameLocks(s.lockMode)
		s.view.MoreFollows(s.moreFollows)
	}
	s.view.SetReader(s.tx.readOnly)
	return s.view
}

// limitWaits bounds a view's waits by lock_timeout.
func (s *Session) limitWaits(view *catalog.Collection) {
	view.LimitWaits(func() time.Duration { return s.vars.duration("lock_timeout") })
}

// catalogPath is what names are resolved with.
func (s *Session) catalogPath() catalog.Path {
	return catalog.Path{Database: s.databaseID, DatabaseName: s.database, Search: s.path, User: s.user, Usable: s.mayUse, Temp: &s.temp}
}

// beforeCommit publishes what the block changed in the catalog.
func (e *Engine) beforeCommit(ctx context.Context, s *Session) error {
	if s.view == nil {
		return nil
	}
	s.afterNested()
	if !s.tx.single() && (s.view.Changes() || s.view.Locks()) {
		defer s.tx.kv.Latest()()
	}
	return s.view.BeforeCommit(ctx)
}

// dropUncommitted ends the view of the block that has ended.
func (s *Session) dropUncommitted(committed bool) { s.dropView(s.ctx, committed) }

func (s *Session) dropView(ctx context.Context, committed bool) {
	if s.view != nil {
		v := s.view
		s.view, s.names, s.userTypes = nil, nil, nil // names are looked up through the view
		s.viewActive.Store(nil)
		v.Finish(ctx, committed)
	}
}
