package session

import (
	"context"
	"math"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// allRows is the count of FETCH ALL.
const allRows = math.MaxInt64

// fetch moves the cursor as FETCH does, and returns the number of rows. With a nil out it is MOVE.
func (c *cursor) fetch(ctx context.Context, direction ast.FetchDirection, count int64, out frontend.RowWriter) (int64, error) {
	count = max(count, -allRows)
	switch direction {
	case ast.FetchDirection_FETCH_ABSOLUTE:
		return c.absolute(ctx, count, out)
	case ast.FetchDirection_FETCH_RELATIVE:
		return c.relative(ctx, count, out)
	case ast.FetchDirection_FETCH_BACKWARD:
		count = -count
	}
	return c.move(ctx, count, out)
}

// absolute goes to the row with a number, which counts from the end if it is negative.
func (c *cursor) absolute(ctx context.Context, number int64, out frontend.RowWriter) (int64, error) {
	switch {
	case number < 0:
		if _, err := c.forward(ctx, allRows, nil); err != nil {
			return 0, err
		}
	case number <= c.at && c.at > 0:
		if _, err := c.backward(ctx, allRows, nil); err != nil {
			return 0, err
		}
	default:
		number -= c.at
	}
	if number == 0 {
		return 0, nil
	}
	return c.relative(ctx, number, out)
}

// relative goes to the row at a distance.
func (c *cursor) relative(ctx context.Context, distance int64, out frontend.RowWriter) (int64, error) {
	last := min(max(distance, -1), 1)
	if distance != last {
		if _, err := c.move(ctx, distance-last, nil); err != nil {
			return 0, err
		}
	}
	return c.move(ctx, last, out)
}

// move goes over a number of rows, backward if it is negative. With 0 it takes the current row again.
func (c *cursor) move(ctx context.Context, count int64, out frontend.RowWriter) (int64, error) {
	switch {
	case count > 0:
		return c.forward(ctx, count, out)
	case count == -allRows && out == nil && c.at == 0:
		return 0, nil // every cursor may be rewound while it is at its start
	case count < 0:
		return c.backward(ctx, -count, out)
	case c.at == 0 || c.at > c.read:
		return 0, nil
	case out == nil:
		return 1, nil
	case !c.scroll:
		return 0, errForwardOnly()
	}
	return 1, c.sendHeld(ctx, c.at, out)
}

func errForwardOnly() error {
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cursor can only scan forward").
		WithHint("Declare it with SCROLL option to enable backward scan.")
}

func (c *cursor) forward(ctx context.Context, count int64, out frontend.RowWriter) (int64, error) {
	n := min(count, max(c.read-c.at, 0)) // of those that are held
	for i := int64(1); i <= n && out != nil; i++ {
		if err := c.sendHeld(ctx, c.at+i, out); err != nil {
			return 0, err
		}
	}
	if n < count {
		fresh, err := c.readOn(ctx, count-n, out)
		if err != nil {
			return 0, err
		}
		n += fresh
	}
	if c.at += n; n < count {
		c.at = c.read + 1
	}
	return n, nil
}

func (c *cursor) backward(ctx context.Context, count int64, out frontend.RowWriter) (int64, error) {
	if !c.scroll {
		return 0, errForwardOnly()
	}
	n := min(count, max(c.at-1, 0))
	for i := int64(1); i <= n && out != nil; i++ {
		if err := c.sendHeld(ctx, c.at-i, out); err != nil {
			return 0, err
		}
	}
	c.at -= min(count, c.at)
	return n, nil
}

// sendHeld sends the row with a number. The held rows are the last ones that were read.
func (c *cursor) sendHeld(ctx context.Context, number int64, out frontend.RowWriter) error {
	return c.held.send(ctx, number-1-(c.read-c.held.count), out)
}

// readOn takes up to count more rows from the plan.
func (c *cursor) readOn(ctx context.Context, count int64, out frontend.RowWriter) (int64, error) {
	if c.done {
		return 0, nil
	}
	if count == allRows {
		count = 0
	}
	n, more, err := c.run.send(ctx, passingRows{c.held, out}, count)
	c.read, c.done = c.read+n, !more
	return n, err
}

// passingRows keeps rows and hands them on. Either part may be nil.
type passingRows struct {
	held *heldRows
	out  frontend.RowWriter
}

// WriteRow implements frontend.RowWriter.
func (p passingRows) WriteRow(row []types.Datum) error {
	if p.held != nil {
		if err := p.held.add(row); err != nil {
			return err
		}
	}
	if p.out == nil {
		return nil
	}
	return p.out.WriteRow(row)
}

// BeforeLeaving implements frontend.RowWriter. A cursor's snapshot is settled, and it never runs again.
func (passingRows) BeforeLeaving(func() error) {}

// Retract implements frontend.RowWriter.
func (passingRows) Retract() bool { return false }
