package cluster

import (
	"testing"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func validPlan(p *Plan) {
	if p == nil || len(p.Members) == 0 {
		return
	}
	p.Verifier = "SCRAM-SHA-256$" + p.Verifier
	for i := range p.Members {
		p.Members[i].ID = keys.NodeID(i + 1)
	}
}

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "NodeInfo", (*NodeInfo).Encode, DecodeNodeInfo, wiretest.Samples[NodeInfo](nil)...)
	wiretest.Check(f, "infos", func(infos *[]NodeInfo) []byte { return encodeInfos(*infos) }, decodeInfos, wiretest.Samples[[]NodeInfo](nil)...)
	wiretest.Check(f, "status", (*status).encode, wiretest.Deref(decodeStatus), wiretest.Samples(func(s *status) { validPlan(s.Plan) })...)
	wiretest.Check(f, "versions", (*versions).encode, decodeVersions, wiretest.Samples[versions](nil)...)
	type join struct {
		info  NodeInfo
		reads clusterversion.Range
	}
	// The zero value of these is not valid.
	wiretest.Check(f, "join", func(j *join) []byte { return encodeJoin(j.info, j.reads) }, func(b []byte) (j join, err error) {
		j.info, j.reads, err = decodeJoin(b)
		return j, err
	}, wiretest.Samples[join](nil)[0])
	wiretest.Check(f, "Identity", (*Identity).encode, decodeIdentity, wiretest.Samples[Identity](nil)[0])
	wiretest.Check(f, "admission", (*admission).encode, wiretest.Deref(decodeAdmission), wiretest.Samples[admission](nil)[0])
	wiretest.Check(f, "proposal", (*proposal).encode, wiretest.Deref(decodeProposal), wiretest.Samples(func(p *proposal) {
		validPlan(&p.Plan)
		p.Self = 2
	})[0])
}
