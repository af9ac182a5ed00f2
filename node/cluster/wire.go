package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// wireVersion is the first byte of every record and message of this package.
const wireVersion = 1

// ErrCorrupt marks bytes from disk or network that are no record or message.
var ErrCorrupt = errors.New("cluster: corrupt encoding")

var format = wire.Format{Version: wireVersion, Corrupt: ErrCorrupt}

// maxNodes bounds a plan's members and a directory.
const maxNodes = 4096

// NodeState says what a node takes part in.
type NodeState uint8

// The values of NodeState.
const (
	Live            NodeState = iota
	Draining                  // gives its leases away and takes none
	Decommissioned            // for good; its ID is never used again (SAFETY S18)
	Decommissioning           // its replicas are moved away
	Joining                   // it got its ID; whether it has noted it down, nobody knows yet
)

// String names the state.
func (s NodeState) String() string {
	switch s {
	case Live:
		return "live"
	case Draining:
		return "draining"
	case Decommissioned:
		return "decommissioned"
	case Decommissioning:
		return "decommissioning"
	case Joining:
		return "joining"
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// NodeInfo is a node's entry in the directory.
type NodeInfo struct {
	ID       keys.NodeID
	Version  int64 // the higher one wins
	Addr     string
	SQLAddr  string
	HTTPAddr string
	Region   string
	Zone     string
	State    NodeState
	// Attributes say what the node is made of, for instance "ssd": sorted, separated by commas.
	Attributes string
	// Lost: an operator gave the node up for good when ranges had lost their quorums, so it may hold
	// what the others went on without. It is Decommissioned as well, and not even listened to (S18).
	Lost bool
	// Claim orders the nodes that announced themselves at one address: the last one has the highest.
	Claim int64
	// Joined is the address at which the node joined; empty for initial members.
	Joined string
}

// AttributeList returns the attributes one by one.
func (n *NodeInfo) AttributeList() []string {
	if n.Attributes == "" {
		return nil
	}
	return strings.Split(n.Attributes, ",")
}

func (n *NodeInfo) fields(c *wire.Codec) {
	wire.Int(c, 1, &n.ID)
	wire.Int(c, 2, &n.Version)
	wire.String(c, 3, &n.Addr)
	wire.String(c, 4, &n.SQLAddr)
	wire.String(c, 5, &n.HTTPAddr)
	wire.String(c, 6, &n.Region)
	wire.String(c, 7, &n.Zone)
	wire.Int(c, 8, &n.State)
	wire.String(c, 9, &n.Attributes)
	wire.Bool(c, 10, &n.Lost)
	wire.Int(c, 11, &n.Claim)
	wire.String(c, 12, &n.Joined)
}

// Encode returns the entry as the directory's system key holds it.
func (n *NodeInfo) Encode() []byte { return format.Encode(n.fields) }

// DecodeNodeInfo parses what Encode wrote.
func DecodeNodeInfo(b []byte) (n NodeInfo, err error) {
	err = format.Decode(b, n.fields)
	return n, err
}

func (id *Identity) fields(c *wire.Codec) {
	wire.String(c, 1, &id.ClusterID)
	wire.Int(c, 2, &id.Node)
	if id.ClusterID == "" || id.Node <= 0 {
		c.Failf("identity %+v", *id)
	}
}

func (id Identity) encode() []byte { return format.Encode(id.fields) }

func decodeIdentity(b []byte) (id Identity, err error) {
	err = format.Decode(b, id.fields)
	return id, err
}

// Plan is what a cluster is bootstrapped from: the first ranges depend on nothing else.
type Plan struct {
	ClusterID string
	CreatedAt int64 // Unix nanoseconds, from the clock of the machine that ran init
	Members   []NodeInfo
	// Verifier is the first user's SCRAM-SHA-256 verifier; empty: no password.
	Verifier string
	// ClusterVersion is the first active version. It is zero for the baseline, so that older
	// binaries encode such a plan alike.
	ClusterVersion clusterversion.Version
}

func (p *Plan) fields(c *wire.Codec) {
	wire.String(c, 1, &p.ClusterID)
	wire.Int(c, 2, &p.CreatedAt)
	wire.List(c, 3, &p.Members, maxNodes, (*NodeInfo).fields)
	wire.String(c, 4, &p.Verifier)
	versionField(c, 5, &p.ClusterVersion)
	if c.Decoding() {
		if err := p.validate(); err != nil {
			c.Failf("%w", err)
		}
	}
}

// proposal is a plan with the receiver's place in it; also the record of its acceptance.
type proposal struct {
	Plan Plan
	Self keys.NodeID
}

func (p *proposal) fields(c *wire.Codec) {
	wire.Message(c, 1, p.Plan.fields)
	wire.Int(c, 2, &p.Self)
	if _, ok := p.Plan.member(p.Self); !ok {
		c.Failf("plan without member %d", p.Self)
	}
}

func (p *proposal) encode() []byte { return format.Encode(p.fields) }

func decodeProposal(b []byte) (*proposal, error) {
	p := &proposal{}
	return p, format.Decode(b, p.fields)
}

// status is a node's answer to init's question.
type status struct {
	Info     NodeInfo // as the node describes itself; ID only once it has one
	Identity *Identity
	Plan     *Plan // accepted
	Versions versions
}

func (s *status) fields(c *wire.Codec) {
	wire.Message(c, 1, s.Info.fields)
	if c.Decoding() || s.Identity != nil {
		if id := cmp.Or(s.Identity, new(Identity)); recordField(c, 2, id.fields) {
			s.Identity = id
		}
	}
	wire.Optional(c, 3, &s.Plan, (*Plan).fields)
	versionsField(c, 4, &s.Versions)
}

func (s *status) encode() []byte { return format.Encode(s.fields) }

func decodeStatus(b []byte) (*status, error) {
	s := &status{}
	return s, format.Decode(b, s.fields)
}

// admission is the answer to a node that joins.
type admission struct {
	Identity  Identity
	Directory []NodeInfo
	Versions  versions
}

func (a *admission) fields(c *wire.Codec) {
	if !recordField(c, 1, a.Identity.fields) {
		c.Failf("admission without identity")
	}
	wire.ListUpTo(c, 2, &a.Directory, maxNodes, (*NodeInfo).fields)
	versionsField(c, 3, &a.Versions)
}

func (a *admission) encode() []byte { return format.Encode(a.fields) }

func decodeAdmission(b []byte) (*admission, error) {
	a := &admission{}
	return a, format.Decode(b, a.fields)
}

func infosFields(infos *[]NodeInfo) func(*wire.Codec) {
	return func(c *wire.Codec) { wire.List(c, 1, infos, maxNodes, (*NodeInfo).fields) }
}

func encodeInfos(infos []NodeInfo) []byte { return format.Encode(infosFields(&infos)) }

func decodeInfos(b []byte) (infos []NodeInfo, err error) {
	err = format.Decode(b, infosFields(&infos))
	return infos, err
}

// recordField declares a nested record, which has a version byte of its own.
func recordField(c *wire.Codec, n wire.Number, fields func(*wire.Codec)) bool {
	var b []byte
	if !c.Decoding() {
		b = format.Encode(fields)
	}
	if !wire.Bytes(c, n, &b) {
		return false
	}
	err := format.Decode(b, fields)
	if err != nil {
		c.Failf("field %d: %w", n, err)
	}
	return err == nil
}

// body strips the version.
func body(b []byte) ([]byte, error) { return wire.Body(b, wireVersion, ErrCorrupt) }
