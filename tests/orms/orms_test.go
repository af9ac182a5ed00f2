// Package orms runs programs that use frameworks as their users do. Each program migrates a schema, checks that a
// second migration finds nothing to do, changes the schema, and reads and writes in transactions.
package orms

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/tests/e2e"
)

var installed = flag.Bool("installed", false, "make test-orms has installed the frameworks")

// programTimeout says "hangs", not "slow". It includes compiling the program for GORM.
const programTimeout = 5 * time.Minute

// programs find their database through libpq's variables, so each also runs by hand on PostgreSQL.
var programs = []struct {
	name, dir, tool, pkg string
	args                 []string
}{
	{"django", "", "python3", "python3", []string{"with_django.py"}},
	{"activerecord", "", "ruby", "ruby", []string{"with_activerecord.rb"}},
	{"sqlalchemy", "", "python3", "python3", []string{"with_sqlalchemy.py"}},
	{"knex", "node", "node", "nodejs", []string{"knex.js"}},
	{"sequelize", "node", "node", "nodejs", []string{"sequelize.js"}},
	{"typeorm", "node", "node", "nodejs", []string{"typeorm.js"}},
	{"kysely", "node", "node", "nodejs", []string{"kysely.js"}},
	{"drizzle", "node", "node", "nodejs", []string{"drizzle.js"}},
	{"gorm", "gorm", "go", "", []string{"run", "."}},
}

func TestFrameworks(t *testing.T) {
	if !*installed || testing.Short() {
		t.Skip("make test-orms runs it")
	}
	c := e2e.StartCluster(t)
	for i, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			node := i % c.Nodes()
			c.Exec(t, node, "CREATE DATABASE "+p.name)
			tool := p.tool
			if p.pkg != "" {
				tool = e2e.Tool(t, p.tool, p.pkg)
			}
			ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, tool, p.args...)
			cmd.Dir, cmd.WaitDelay = filepath.Join("testdata", p.dir), time.Second
			cmd.Env = append(os.Environ(), "PGHOST=127.0.0.1", "PGPORT="+c.SQLPort(node), "PGUSER=postgres", "PGDATABASE="+p.name)
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			// Node.js also exits with 0 if a program waits for something that can't happen.
			require.Contains(t, string(out), "passed: ")
		})
	}
}
