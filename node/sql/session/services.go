package session

import (
	"bytes"
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// sequenceValues answers nextval and its like.
func (s *Session) sequenceValues() builtins.Sequences {
	if s.seq == nil {
		s.seq = &ddl.Sequences{Session: definer{s: s}}
	}
	return s.seq
}

// resolveType resolves a type name of PREPARE.
func (s *Session) resolveType(ctx context.Context, n *ast.TypeName) (types.OID, error) {
	oid, _, err := bind.TypeNameIn(s.statementEnv(ctx), n)
	return oid, err
}

// Bootstrap makes what a new cluster's catalog has; it does nothing in a cluster that has it.
func (e *Engine) Bootstrap(ctx context.Context) error {
	if err := catalog.EnsureBootstrap(ctx, e.cfg.CatalogDB); err != nil {
		return err
	}
	_, _ = e.loginSecret(ctx) // before the first login; one that needs it tries again
	return nil
}

// atollCommand runs one of Atoll's own statements.
func (s *Session) atollCommand(st *parser.Statement) *command {
	switch n := st.Atoll.(type) {
	case *parser.SplitAt:
		tag := "ALTER TABLE"
		if n.Index {
			tag = "ALTER INDEX"
		}
		return &command{catalog: true, alone: tag + " ... SPLIT AT", run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
			return tag, s.splitAt(ctx, st, n)
		}}
	case *parser.AlterNode:
		return &command{catalog: true, alone: "ALTER NODE", run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
			return "ALTER NODE", s.alterNode(ctx, n)
		}}
	case *parser.AlterClusterVersion:
		return &command{catalog: true, alone: "ALTER CLUSTER", run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
			return "ALTER CLUSTER", s.holdVersion(ctx, n.Hold)
		}}
	}
	if c := s.placementCommand(st); c != nil {
		return c
	}
	return unsupported("this statement is not supported")
}

// clusterAdmin returns what changes the cluster. Only a superuser gets it.
func (s *Session) clusterAdmin(ctx context.Context, action string) (ClusterAdmin, error) {
	if s.eng.cfg.Admin == nil {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "this node can't change the cluster")
	}
	if err := s.loadRole(ctx); err != nil {
		return nil, err
	}
	if !s.role.Superuser {
		return nil, pgerror.New(pgerrcode.InsufficientPrivilege, "must be superuser to %s", action)
	}
	return s.eng.cfg.Admin, nil
}

// holdVersion keeps the cluster version from rising, or lets it rise.
func (s *Session) holdVersion(ctx context.Context, hold bool) error {
	admin, err := s.clusterAdmin(ctx, "alter the cluster version")
	if err != nil {
		return err
	}
	if err := admin.HoldVersion(ctx, hold); err != nil {
		return pgerror.Wrap(err, pgerrcode.ObjectNotInPrerequisiteState, "%s", err.Error())
	}
	return nil
}

// alterNode drains or decommissions a node.
func (s *Session) alterNode(ctx context.Context, n *parser.AlterNode) error {
	admin, err := s.clusterAdmin(ctx, "alter a node")
	if err != nil {
		return err
	}
	if n.Action == parser.DecommissionNode {
		if err := s.checkLeaving(ctx, n.Node); err != nil {
			return err
		}
	}
	switch n.Action {
	case parser.DrainNode, parser.UndrainNode:
		err = admin.DrainNode(ctx, n.Node, n.Action == parser.DrainNode)
	default:
		err = admin.DecommissionNode(ctx, n.Node, n.Action == parser.DecommissionDeadNode)
	}
	if err != nil {
		return pgerror.Wrap(err, pgerrcode.ObjectNotInPrerequisiteState, "node %d: %s", n.Node, err.Error())
	}
	return nil
}

// splitAt makes range boundaries at keys of an index, a table's primary one if it names the table.
func (s *Session) splitAt(ctx context.Context, st *parser.Statement, n *parser.SplitAt) error {
	if s.eng.cfg.Admin == nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "this node can't split ranges")
	}
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	t, ix, err := s.splitObject(ctx, st, n)
	if err != nil {
		return err
	}
	if err := s.catalogView().CheckOwner(ctx, s.roleID, t); err != nil {
		return err
	}
	at := make([][]byte, len(n.Rows)) // all are valid before the first split
	for i, row := range n.Rows {
		if at[i], err = s.splitKey(ctx, t, ix, row); err != nil {
			return err
		}
	}
	if err := s.checkBoundaries(ctx, t, at); err != nil {
		return err
	}
	// From the right: the left side of a split keeps its leaseholder and can be split again at once,
	// while the right side elects one.
	slices.SortFunc(at, func(a, b []byte) int { return bytes.Compare(b, a) })
	for _, key := range at {
		if err := s.eng.cfg.Admin.SplitAt(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// maxBoundaries bounds the ranges that are made of one table on request: they stay as long as the table does,
// and each costs every node that has a replica memory and heartbeats.
const maxBoundaries = 10_000

func (s *Session) checkBoundaries(ctx context.Context, t *catalog.Table, at [][]byte) error {
	if len(at) <= maxBoundaries {
		span := t.Span()
		there, err := s.eng.cfg.Admin.Boundaries(ctx, span.Key, span.EndKey)
		if err != nil {
			return err
		}
		at = append(there, at...)
	}
	different := make(map[string]bool, len(at))
	for _, key := range at {
		different[string(key)] = true
	}
	if len(different) > maxBoundaries {
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "table %q would be split at %d keys, the limit is %d", t.Name, len(different), maxBoundaries).
			WithHint("Name fewer keys. Ranges that grow large or busy are split by themselves.")
	}
	return nil
}

func (s *Session) splitObject(ctx context.Context, st *parser.Statement, n *parser.SplitAt) (*catalog.Table, *catalog.Index, error) {
	if n.Index {
		return s.index(ctx, st, n.Relation)
	}
	t, err := s.catalogView().ResolveStored(ctx, s.catalogPath(), n.Relation.Schemaname, n.Relation.Relname, st.Position(n.Relation.Location))
	if err != nil {
		return nil, nil, err
	}
	return t, &t.Primary, nil
}

// index finds an index that a statement names, and its table.
func (s *Session) index(ctx context.Context, st *parser.Statement, name *ast.RangeVar) (*catalog.Table, *catalog.Index, error) {
	r, err := s.catalogView().ResolveRelation(ctx, s.catalogPath(), name.Schemaname, name.Relname)
	if err != nil {
		return nil, nil, err
	}
	if r == nil || r.Index == nil || r.Table == nil {
		return nil, nil, pgerror.New(pgerrcode.UndefinedObject, "index %q does not exist", name.Relname).At(st.Position(name.Location))
	}
	return r.Table, r.Index, nil
}

// splitKey encodes the values of a prefix of an index's key.
func (s *Session) splitKey(ctx context.Context, t *catalog.Table, ix *catalog.Index, row []*ast.Node) ([]byte, error) {
	if ix.Inverted() {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "SPLIT AT is not supported for a %s index", ix.Method)
	}
	cols := t.KeyColumns(ix)
	if len(row) == 0 || len(row) > len(cols) {
		return nil, pgerror.New(pgerrcode.SyntaxError, "SPLIT AT has %d values, the key of %q has %d columns", len(row), ix.Name, len(cols)).
			WithHint("Give values for the key's first columns.")
	}
	codec, err := rowio.For(t)
	if err != nil {
		return nil, err
	}
	ic := codec.Index(ix)
	key := append([]byte(nil), ic.Prefix()...)
	for i, e := range row {
		v, err := s.evalConstant(ctx, e, t.KeyType(&cols[i]).OID)
		if err != nil {
			return nil, err
		}
		if key, err = ic.AppendKeyValue(key, i, v); err != nil {
			return nil, err
		}
	}
	return key, nil
}
