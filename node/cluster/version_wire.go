package cluster

import (
	"math"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/wire"
)

// versions is the cluster's version record, and what nodes tell each other about versions. A binary
// from before cluster versions sends none of it.
type versions struct {
	// Reads is the range of the sender's binary; see reads.
	Reads clusterversion.Range
	// Active is the version whose formats may be written.
	Active clusterversion.Version
	// Required is the version that every binary must read.
	Required clusterversion.Version
	// Held says that an operator keeps the version from rising.
	Held bool
}

// reads returns the range of the sender's binary.
func (v versions) reads() clusterversion.Range {
	return clusterversion.Range{Min: orBaseline(v.Reads.Min), Max: orBaseline(v.Reads.Max)}
}

func (v *versions) fields(c *wire.Codec) {
	versionField(c, 1, &v.Reads.Min)
	versionField(c, 2, &v.Reads.Max)
	versionField(c, 3, &v.Active)
	versionField(c, 4, &v.Required)
	wire.Bool(c, 5, &v.Held)
}

func (v versions) encode() []byte { return format.Encode(v.fields) }

func decodeVersions(b []byte) (v versions, err error) {
	err = format.Decode(b, v.fields)
	return v, err
}

// versionsField declares versions within another message, unless they are zero.
func versionsField(c *wire.Codec, n wire.Number, v *versions) {
	if c.Decoding() || *v != (versions{}) {
		recordField(c, n, v.fields)
	}
}

func versionField(c *wire.Codec, n wire.Number, v *clusterversion.Version) {
	if u := uint64(*v); wire.Int(c, n, &u) {
		*v = toVersion(u)
	}
}

// toVersion never turns a number that is too large into a small version.
func toVersion(n uint64) clusterversion.Version {
	return clusterversion.Version(min(n, math.MaxUint32))
}

// joinRequest is a node's NodeInfo with one more field for its versions. The directory does not keep the
// versions: older nodes would drop them, and then never agree with newer ones on its digest.
type joinRequest struct {
	info     NodeInfo
	versions versions
}

func (j *joinRequest) fields(c *wire.Codec) {
	j.info.fields(c)
	recordField(c, 63, j.versions.fields)
}

func encodeJoin(info NodeInfo, reads clusterversion.Range) []byte {
	j := joinRequest{info, versions{Reads: reads}}
	return format.Encode(j.fields)
}

func decodeJoin(b []byte) (NodeInfo, clusterversion.Range, error) {
	var j joinRequest
	err := format.Decode(b, j.fields)
	return j.info, j.versions.reads(), err
}
