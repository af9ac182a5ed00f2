package session

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/parser"
)

// Temporary objects: see catalog/temp.go.

// onCommit runs right before a commit, and does what ON COMMIT asks for.
func (s *Session) onCommit(ctx context.Context) error {
	if s.temp.ID == 0 || s.view == nil {
		return nil
	}
	s.tx.madeTemp = s.view.Created(s.temp.ID)
	needed := len(s.temp.DropAtCommit) > 0
	for _, t := range s.written {
		needed = needed || t.EmptiedAtCommit
	}
	if !needed {
		return nil
	}
	return s.executor(ctx, parser.Synthetic(nil)).OnCommit(ctx, s.written)
}

// discardTemp runs DISCARD TEMP.
func (s *Session) discardTemp(ctx context.Context) error {
	if s.temp.ID == 0 {
		return nil
	}
	if s.tx.readOnly {
		return readOnlyViolation("DISCARD TEMP")
	}
	if s.nest.depth > 0 {
		s.tx.nestedCommand = true
	} else if err := s.startStatement(ctx, false); err != nil {
		return err
	}
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	return s.executor(ctx, parser.Synthetic(nil)).DiscardTemp(ctx)
}

const (
	// tempDropLimit bounds each try to drop a temporary schema. SweepTemp tries again.
	tempDropLimit = 10 * time.Second
	// tempSweepEvery is how often a node looks for temporary schemas that were left behind.
	tempSweepEvery = time.Minute
)

// endTemp drops the temporary schema of a session that ends.
func (s *Session) endTemp() {
	if s.temp.ID != 0 {
		s.eng.dropTemp(context.WithoutCancel(s.ctx), s.temp.ID)
		s.eng.cfg.Catalog.EndTemp(&s.temp)
	}
}

func (e *Engine) dropTemp(ctx context.Context, schema catalog.ID) {
	ctx, cancel := context.WithTimeout(ctx, tempDropLimit)
	defer cancel()
	if err := panics.Run(func() error { return ddl.DropTempSchema(ctx, e.cfg.Catalog, rowio.RowCodec{}, schema) }); err != nil {
		e.cfg.Log.Warn("a temporary schema could not be dropped; it is tried again", "schema", schema, "err", err, "after", tempSweepEvery)
	}
}

// SweepTemp drops the temporary schemas that sessions have left behind, until ctx ends. A schema must look abandoned
// twice in a row: after an outage, its node needs a moment to get a schema lease again.
func (e *Engine) SweepTemp(ctx context.Context) {
	tick := time.NewTicker(tempSweepEvery)
	defer tick.Stop()
	var suspects map[catalog.ID]bool
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		abandoned, err := e.cfg.Catalog.AbandonedTemp(ctx)
		before := suspects
		if suspects = map[catalog.ID]bool{}; err != nil {
			continue // the cluster has no quorum, perhaps
		}
		for _, id := range abandoned {
			if suspects[id] = true; before[id] && ctx.Err() == nil {
				e.dropTemp(ctx, id)
			}
		}
	}
}
