package parser

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// AlterClusterVersion is ALTER CLUSTER VERSION HOLD | RELEASE.
type AlterClusterVersion struct{ Hold bool }

func (*AlterClusterVersion) atoll() {}

// parseCluster parses what follows ALTER CLUSTER.
func parseCluster(sql string, p piece, s *scanner) (*Statement, error) {
	var word string
	for _, allowed := range [][]string{{"version"}, {"hold", "release"}} {
		t, ok := s.next()
		if !ok {
			return nil, pgerror.New(pgerrcode.SyntaxError, "syntax error at end of input").At(charIndex(sql, p.end))
		}
		word = sql[t.start:t.end]
		if !slices.ContainsFunc(allowed, func(a string) bool { return wordIs(word, a) }) {
			return nil, syntaxAt(sql, t)
		}
	}
	if t, ok := s.next(); ok {
		return nil, syntaxAt(sql, t)
	}
	return ownStatement(sql, p, &AlterClusterVersion{Hold: wordIs(word, "hold")}), nil
}
