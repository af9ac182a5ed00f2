package server

import (
	"testing"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	type answer struct {
		sessions []catalog.SessionInfo
		waits    []catalog.LockWait
	}
	wiretest.Check(f, "sessions", func(a *answer) []byte { return encodeSessions(a.sessions, a.waits) },
		func(b []byte) (a answer, err error) {
			a.sessions, a.waits, err = decodeSessions(b)
			return a, err
		}, wiretest.Samples(func(a *answer) {
			// The node that asks works out who waits for whom.
			for i := range a.sessions {
				a.sessions[i].Wait, a.sessions[i].Wants.Serial = nil, 0
			}
			for i := range a.waits {
				a.waits[i].Object, a.waits[i].PIDs = false, nil
			}
			a.sessions = append(a.sessions, catalog.SessionInfo{}, catalog.SessionInfo{Holds: []catalog.Hold{{}, {Reads: true}, {}}})
		})...)
	wiretest.Check(f, "granted", func(claim *uint64) []byte { return encodeGranted(*claim) }, decodeGranted, 7)
	wiretest.Check(f, "signal", func(s *signal) []byte { return encodeSignal(*s) }, decodeSignal, wiretest.Samples(func(s *signal) {
		if s.byClient = s.byClient && s.secret != 0; !s.byClient {
			s.secret = 0
		}
	})...)
}
