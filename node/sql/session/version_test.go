package session

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A node that can't evaluate a default or a check can't write the table (SAFETY S30).
func TestNewExpressionsWaitForTheClusterVersion(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		c.updating.Store(true)
		s := c.nodes[0].connect()
		s.run("CREATE TABLE t (id serial PRIMARY KEY, s text DEFAULT lower('X') CHECK (length(s) < 9), a int[] CHECK (a[1] > 0), j jsonb)")
		changes := []string{
			"ALTER s SET DEFAULT unistr('a')",
			"ALTER s SET DEFAULT host('10.0.0.1')",
			"ADD d date DEFAULT make_date(year => 2000, month => 1, day => 1)",
			"ADD CHECK (regexp_substr(s, 'a') IS NULL)",
			"ADD CHECK (s::inet IS NOT NULL)",
			"ADD CHECK (s @@ 'cat'::text)",
			"ADD CHECK (j['a'] IS NULL)",
			"ADD CHECK (j @? '$.a')",
		}
		for _, change := range changes {
			_, err := s.try("ALTER TABLE t %s", change)
			assert.ErrorContains(t, err, "needs cluster version", change)
		}
		c.updating.Store(false)
		for _, change := range changes {
			s.run("ALTER TABLE t " + change)
		}
	})
}
