package pgdiff

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/atolldb/atoll/node/rpc/rpctest"
	"github.com/atolldb/atoll/tests/e2e"
)

const pgBin = "/usr/lib/postgresql/15/bin"

// Servers returns the connection strings $PGDIFF_ATOLL and $PGDIFF_POSTGRES, or those of servers that it starts.
func Servers(t *testing.T) (atoll, postgres string) {
	t.Helper()
	if postgres = os.Getenv("PGDIFF_POSTGRES"); postgres == "" {
		postgres = startPostgres(t)
	}
	if atoll = os.Getenv("PGDIFF_ATOLL"); atoll == "" {
		atoll = e2e.StartCluster(t).DSN(1)
	}
	return atoll, postgres
}

// startPostgres starts PostgreSQL 15 in a folder of its own, with the collation C and the character types of C.UTF-8 (Atoll
// orders text by bytes and knows the case of all letters), and returns its connection string. Without PostgreSQL the test is skipped.
func startPostgres(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(filepath.Join(pgBin, "initdb")); err != nil {
		t.Skip("PostgreSQL 15 is not installed (package postgresql-15): nothing to compare with")
	}
	dir, err := os.MkdirTemp("", "atoll-pgdiff-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var attr *syscall.SysProcAttr
	if os.Geteuid() == 0 { // it refuses root
		u, err := user.Lookup("postgres")
		if err != nil {
			if u, err = user.Lookup("nobody"); err != nil {
				t.Fatal(err)
			}
		}
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		if err := os.Chown(dir, uid, gid); err != nil {
			t.Fatal(err)
		}
		attr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	do := func(name string, args ...string) {
		t.Helper()
		cmd := exec.Command(filepath.Join(pgBin, name), args...)
		cmd.Dir, cmd.SysProcAttr = dir, attr
		cmd.Env = append(os.Environ(), "LC_ALL=C", "HOME="+dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %q: %v\n%s", name, args, err, out)
		}
	}
	data := filepath.Join(dir, "data")
	do("initdb", "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--lc-collate=C", "--lc-ctype=C.UTF-8", "--no-sync")
	port := netip.MustParseAddrPort(rpctest.FreeAddr(t)).Port()
	do("pg_ctl", "-D", data, "-w", "-t", "60", "-l", filepath.Join(dir, "log"), "-o",
		fmt.Sprintf("-p %d -h 127.0.0.1 -k %s -c fsync=off -c shared_buffers=32MB -c jit=off", port, dir), "start")
	t.Cleanup(func() {
		cmd := exec.Command(filepath.Join(pgBin, "pg_ctl"), "-D", data, "-m", "immediate", "-w", "stop")
		cmd.Dir, cmd.SysProcAttr = dir, attr
		cmd.WaitDelay = 30 * time.Second
		_ = cmd.Run()
	})
	return fmt.Sprintf("postgresql://postgres@127.0.0.1:%d/postgres?sslmode=disable", port)
}
