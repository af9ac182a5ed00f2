package ddl_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// reverseEdges is where the catalog keeps them.
var reverseEdges = keys.Span{Key: keys.TablePrefix(17), EndKey: keys.TablePrefix(18)}

func startNode(t *testing.T, db *catalogtest.DB, node keys.NodeID, version clusterversion.Version) *session {
	t.Helper()
	require.NoError(t, catalog.EnsureBootstrap(t.Context(), db))
	m := catalog.NewManager(catalog.Config{DB: db, Node: node, ClusterVersion: func() clusterversion.Version { return version }})
	m.Start()
	return newSession(db, m)
}

// expect runs statements that must fail with a SQLSTATE, or succeed if that is empty.
func (s *session) expect(t *testing.T, code, sql string) {
	t.Helper()
	_, err := s.exec(t.Context(), sql)
	if code == "" {
		require.NoError(t, err, sql)
		return
	}
	var pe *pgerror.Error
	require.ErrorAs(t, err, &pe, sql)
	require.Equal(t, code, pe.Code, sql)
}

// Older binaries write no reverse edges (SAFETY S30).
func TestDropFindsDependentsThatOlderNodesMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := catalogtest.New()
		old := startNode(t, db, 1, clusterversion.SQLObjects-1)
		old.expect(t, "", "create schema s; create table s.t (id serial)")
		old.m.Close()
		require.NoError(t, db.ClearSpan(t.Context(), reverseEdges, hlc.Timestamp{}))
		s := startNode(t, db, 1, clusterversion.Latest)
		defer s.m.Close()
		s.expect(t, pgerrcode.DependentObjectsStillExist, "drop sequence s.t_id_seq")
		s.expect(t, pgerrcode.DependentObjectsStillExist, "drop schema s")
		s.expect(t, "", "drop table s.t; drop schema s")
	})
}

func TestReverseEdgesGoWithTheirObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := catalogtest.New()
		s := startNode(t, db, 1, clusterversion.Latest)
		defer s.m.Close()
		s.expect(t, "", "create table t (a serial, b serial)")
		require.Equal(t, 2, db.Count(reverseEdges))
		s.expect(t, "", "alter table t alter a drop default")
		require.Equal(t, 1, db.Count(reverseEdges))
		s.expect(t, "", "drop table t")
		require.Zero(t, db.Count(reverseEdges))
	})
}

func TestTemporarySchemasAreFoundWhenAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, ctx := catalogtest.New(), t.Context()
		first, other := startNode(t, db, 1, clusterversion.Latest), startNode(t, db, 2, clusterversion.Latest)
		defer other.m.Close()
		second := newSession(db, first.m)
		abandoned := func(s *session) []catalog.ID {
			ids, err := s.m.AbandonedTemp(ctx)
			require.NoError(t, err)
			return ids
		}
		first.expect(t, "", "create table t (a int); create temp table t (id serial primary key)")
		second.expect(t, "", "create temp table t (id serial primary key)")
		other.expect(t, pgerrcode.FeatureNotSupported, "insert into "+first.temp.Name+".t values (1)")
		time.Sleep(3 * catalog.LeaseTTL)
		require.Empty(t, abandoned(first))
		require.Empty(t, abandoned(other))

		// Only its own node knows that a session has ended.
		ended := second.temp.ID
		second.m.EndTemp(&second.temp)
		require.Equal(t, []catalog.ID{ended}, abandoned(first))
		require.Empty(t, abandoned(other))

		first.m.Close()
		time.Sleep(2 * catalog.LeaseTTL)
		require.ElementsMatch(t, []catalog.ID{ended, first.temp.ID}, abandoned(other))
		for _, id := range abandoned(other) {
			require.NoError(t, ddl.DropTempSchema(ctx, other.m, rowio.RowCodec{}, id))
		}
		require.Empty(t, abandoned(other))
		require.Zero(t, db.Count(reverseEdges))

		// A session that outlives its schema must not write to the permanent table of the same name.
		other.temp, other.temp.Committed = first.temp, true
		other.expect(t, pgerrcode.ObjectNotInPrerequisiteState, "insert into t values (1)")
	})
}
