package session

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/sizedlru"
	"github.com/atolldb/atoll/node/sql/types"
)

// Overloads implements bind.Routines.
func (r relations) Overloads(ctx context.Context, database, schema, name string, stored bool) (catalog.Overloads, error) {
	if database != "" && database != r.s.database {
		return catalog.Overloads{}, pgerror.New(pgerrcode.FeatureNotSupported, "cross-database references are not implemented: %s.%s.%s", database, schema, name)
	}
	path := r.s.catalogPath()
	if path.Searched = r.searched; stored && catalog.PinnedID(schema) != 0 {
		path.Usable = nil // the author of the definition had the right
	}
	return r.s.catalogView().Overloads(ctx, path, schema, name)
}

// body is a routine's compiled body, with the plans of its statements.
type body interface {
	// call gives emit the result, or each row of a set.
	call(ec *builtins.EvalContext, args []types.Datum, emit func(types.Datum) error) error
}

// bodyKey says what a body was compiled for.
type bodyKey struct {
	id      catalog.ID
	version uint64
	modTime int64 // all changes of one transaction make one version
	logical int32
	shape   string // the types of a call, or the trigger
}

// A session keeps this many compiled bodies, and about so many bytes of them.
const (
	maxBodies    = 256
	maxBodyBytes = 64 << 20
	// bodyBytes is about what the trees and plans take for each byte of text.
	bodyBytes = 100
)

// compiled returns the body that the session keeps for a function and a shape, or else compiles one.
func compiled[T any](s *Session, f *catalog.Function, shape string, compile func() (T, error)) (T, error) {
	if s.bodies == nil {
		s.bodies = sizedlru.New[bodyKey, any](maxBodies, maxBodyBytes)
	}
	key := bodyKey{f.ID, f.Version, f.ModTime.WallNanos, f.ModTime.Logical, shape}
	if b, ok := s.bodies.Get(key); ok {
		return b.(T), nil
	}
	b, err := compile()
	if err == nil {
		s.bodies.Add(key, b, bodyBytes*int64(len(f.Body)))
	}
	return b, err
}

// callShape tells apart the calls that need bodies of their own.
func callShape(f *catalog.Function, call *builtins.RoutineCall) string {
	same := call.Result == f.Result && (f.Result != types.OIDRecord || len(f.Outputs()) > 1)
	for i, a := range f.Args {
		same = same && a.Type == call.Args[i]
	}
	if same {
		return ""
	}
	return fmt.Sprint(*call)
}

// function returns the present definition of a function that a plan calls.
func (s *Session) function(ctx context.Context, id catalog.ID) (*catalog.Function, error) {
	f, err := s.catalogView().Function(ctx, id)
	if err == nil && f == nil {
		err = pgerror.New(pgerrcode.UndefinedFunction, "function with OID %d does not exist", id)
	}
	return f, err
}

// CallRoutine implements builtins.Routines.
func (fs functions) CallRoutine(ec *builtins.EvalContext, call *builtins.RoutineCall, args []types.Datum, emit func(types.Datum) error) error {
	s, ctx := fs.s, ec.Ctx
	f, err := s.function(ctx, catalog.ID(call.OID))
	if err != nil {
		return err
	}
	if f.Result == types.OIDTrigger {
		return pgerror.New(pgerrcode.FeatureNotSupported, "trigger functions can only be called as triggers")
	}
	return s.asRoutine(ctx, f, func() error {
		b, err := compiled(s, f, callShape(f, call), func() (body, error) { return s.compile(ctx, f, call) })
		if err != nil {
			return err
		}
		return b.call(ec, args, emit)
	})
}

// compile prepares a routine's body for calls of one shape.
func (s *Session) compile(ctx context.Context, f *catalog.Function, call *builtins.RoutineCall) (body, error) {
	if f.Language == catalog.LanguageSQL {
		return s.compileSQL(f, call)
	}
	return s.compilePL(ctx, f, call)
}

// nonVolatile reports whether a routine's statements use the caller's snapshot, and may not write.
func nonVolatile(f *catalog.Function) bool { return f.Volatility != 'v' }

// asRoutine runs a routine's body with its owner's rights if it is SECURITY DEFINER, and with its SET clauses.
func (s *Session) asRoutine(ctx context.Context, f *catalog.Function, run func() error) error {
	if g := s.nest.guard; g.restricted && !g.entered {
		return s.asOwner(ctx, func() error { return s.asRoutine(ctx, f, run) })
	}
	firing := s.nest.firing
	s.nest.firing = nil
	defer func() { s.nest.firing = firing }()
	if f.SecurityDefiner {
		defer s.asRole(f.Owner)()
		if err := s.loadRole(ctx); err != nil {
			return err
		}
	}
	if len(f.Settings) > 0 {
		defer s.unsetForRoutine(f, s.vars.assigned)
		if err := s.setForRoutine(f); err != nil {
			return err
		}
	}
	return run()
}

// mayChangeRole refuses SET ROLE and its like while the session acts for an owner.
func (s *Session) mayChangeRole(name string) error {
	if s.nest.guard.entered && isIdentity(name) {
		return errRestricted(fmt.Sprintf("set parameter %q", strings.ToLower(name)))
	}
	if s.acting && isIdentity(name) {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "cannot set parameter %q within security-definer function", strings.ToLower(name))
	}
	return nil
}

func (s *Session) setForRoutine(f *catalog.Function) error {
	for _, entry := range f.Settings {
		name, value, _ := strings.Cut(entry, "=")
		if err := mayChange(name, bySet, s.role.Superuser); err != nil {
			return err
		}
		v, err := s.normalize(name, value)
		if err != nil {
			return err
		}
		s.vars.assign(name, &v, true)
	}
	s.applySettings()
	return nil
}

// unsetForRoutine gives the parameters of a routine's SET clauses the values that they had before. As in PostgreSQL,
// that undoes a SET LOCAL of the routine, but not a SET.
func (s *Session) unsetForRoutine(f *catalog.Function, before *assigned) {
	next := &assigned{values: map[string]string{}, hidden: map[string]*string{}}
	maps.Copy(next.values, s.vars.values)
	maps.Copy(next.hidden, s.vars.hidden)
	for _, entry := range f.Settings {
		name, _, _ := strings.Cut(entry, "=")
		if _, local := next.hidden[name]; !local {
			continue
		}
		delete(next.values, name)
		delete(next.hidden, name)
		if v, ok := before.values[name]; ok {
			next.values[name] = v
		}
		if v, ok := before.hidden[name]; ok {
			next.hidden[name] = v
		}
	}
	s.restoreSettings(next)
}
