package store

import (
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/storage"
)

// RangesIn returns the ranges of which this node has data in a span of the state engine.
func (s *Store) RangesIn(span keys.Span) []keys.RangeID {
	var out []keys.RangeID
	for _, d := range s.overlapping(keys.Span{Key: keys.MinKey, EndKey: keys.MaxKey}, nil) {
		if hasDataIn(&d, span) {
			out = append(out, d.RangeID)
		}
	}
	return out
}

// hasDataIn reports whether a range has keys in a span of the state engine. Range-local keys sort
// within the bounds of the meta range, but count for the range that owns them.
func hasDataIn(d *kv.RangeDescriptor, span keys.Span) bool {
	return slices.ContainsFunc(group.ReplicatedSpans(d), span.Overlaps)
}

// StoredRangesIn is RangesIn for a damaged store that is not open.
// REQUIRES: the engines are closed.
func StoredRangesIn(o EngineOptions, span keys.Span) ([]keys.RangeID, error) {
	logDir, stateDir := o.dirs()
	log, err := storage.InspectLog(o.FS, logDir)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	recs, err := listRecords(log)
	if err != nil {
		return nil, err
	}
	state, err := storage.InspectState(o.FS, stateDir)
	if err != nil {
		return nil, err
	}
	defer state.CloseWithoutFlush()
	var out []keys.RangeID
	for _, r := range recs {
		// The damaged file is not read again: Pebble may search it for a flipped bit for seconds each time.
		affected := slices.ContainsFunc(group.StructureSpans(&kv.RangeDescriptor{RangeID: r.rangeID}), span.Overlaps)
		if !affected {
			st, err := group.LoadState(state, r.rangeID)
			if err != nil {
				return nil, err
			}
			affected = st.Initialized() && hasDataIn(&st.Desc, span)
		}
		if affected {
			out = append(out, r.rangeID)
		}
	}
	return out, nil
}
