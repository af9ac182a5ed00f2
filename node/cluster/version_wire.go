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

const (
	versionsMin wire.Number = iota + 1
	versionsMax
	versionsActive
	versionsRequired
	versionsHeld
)

func (v versions) encode() []byte {
	b := wire.AppendUint([]byte{wireVersion}, versionsMin, uint64(v.Reads.Min))
	b = wire.AppendUint(b, versionsMax, uint64(v.Reads.Max))
	b = wire.AppendUint(b, versionsActive, uint64(v.Active))
	b = wire.AppendUint(b, versionsRequired, uint64(v.Required))
	if v.Held {
		b = wire.AppendUint(b, versionsHeld, 1)
	}
	return b
}

func decodeVersions(b []byte) (v versions, err error) {
	if b, err = body(b); err != nil {
		return v, err
	}
	err = wire.Fields(b, ErrCorrupt, func(num wire.Number, n uint64, _ []byte) error {
		switch num {
		case versionsMin:
			v.Reads.Min = toVersion(n)
		case versionsMax:
			v.Reads.Max = toVersion(n)
		case versionsActive:
			v.Active = toVersion(n)
		case versionsRequired:
			v.Required = toVersion(n)
		case versionsHeld:
			v.Held = n != 0
		}
		return nil
	})
	return v, err
}

// toVersion never turns a number that is too large into a small version.
func toVersion(n uint64) clusterversion.Version {
	return clusterversion.Version(min(n, math.MaxUint32))
}

// joinVersions is the field of a request to join that has the node's versions. The other fields are
// those of its NodeInfo, which must never use this number. The directory does not keep the versions:
// older nodes would drop them, and then never agree with newer ones on its digest.
const joinVersions wire.Number = 63

func encodeJoin(info NodeInfo, reads clusterversion.Range) []byte {
	return wire.AppendBytes(info.Encode(), joinVersions, versions{Reads: reads}.encode())
}

func decodeJoin(b []byte) (NodeInfo, clusterversion.Range, error) {
	var v versions
	info, err := DecodeNodeInfo(b)
	if err == nil {
		err = wire.Fields(b[1:], ErrCorrupt, func(num wire.Number, _ uint64, data []byte) (err error) {
			if num == joinVersions {
				v, err = decodeVersions(data)
			}
			return err
		})
	}
	return info, v.reads(), err
}
