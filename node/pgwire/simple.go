package pgwire

import (
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/frontend"
)

// simpleQuery runs a simple-protocol string: its statements share one implicit transaction
// unless they open one themselves.
func (c *conn) simpleQuery(query string) error {
	var tag string
	err := panics.Run(func() (err error) {
		tag, err = c.runString(query)
		return err
	})
	return c.endSimple(tag, err)
}

// runString runs a string's statements and returns the last one's tag, which the client gets once
// the implicit transaction has committed. It is empty if there is no statement.
func (c *conn) runString(query string) (tag string, err error) {
	c.dropUnnamed()
	if strings.Trim(query, " \t\r\n;") == "" {
		c.send(&pgproto3.EmptyQueryResponse{})
		return "", nil
	}
	stmts, err := c.sess.Parse(query)
	if err != nil {
		return "", err
	}
	if len(stmts) == 0 { // comments only
		c.send(&pgproto3.EmptyQueryResponse{})
	}
	for i, st := range stmts {
		if i > 0 {
			c.complete(tag)
		}
		if tag, err = c.runSimple(st, i == len(stmts)-1); err != nil {
			return "", err
		}
		if err := c.flushIfLarge(); err != nil {
			return "", err
		}
	}
	return tag, nil
}

// endSimple commits (or rolls back) the implicit transaction, then answers.
func (c *conn) endSimple(tag string, err error) error {
	if err == errQuiet { //nolint:errorlint // a signal of this package, which is never wrapped
		return err
	}
	if serr := c.endImplicit(err != nil); err == nil {
		err = serr
	}
	if err != nil {
		if over := c.answer(err); over != nil {
			return over
		}
	} else if tag != "" {
		c.complete(tag)
	}
	c.dropPortals()
	c.ready()
	return c.flush()
}

// runSimple runs one statement with text results and no row limit.
func (c *conn) runSimple(st frontend.Statement, commitAfter bool) (tag string, err error) {
	c.srv.metrics.statements.Inc()
	c.stmt = st
	c.raw.runs(true)
	defer c.raw.runs(false)
	p, err := c.sess.Prepare(c.ctx, st, nil)
	if err != nil {
		return "", err
	}
	defer p.Close()
	portal, err := p.Bind(c.ctx, nil)
	if err != nil {
		return "", err
	}
	defer portal.Close()
	if portal.CopyDirection() != frontend.NoCopy {
		return c.runCopy(portal)
	}
	cols := portal.Columns()
	if cols != nil {
		c.send(rowDescription(cols, nil))
	}
	w, err := newRowWriter(c, cols, nil)
	if err != nil {
		return "", err
	}
	_, tag, err = portal.Run(c.ctx, w, 0, commitAfter)
	return tag, err
}

// runCopy runs a COPY in either direction.
func (c *conn) runCopy(portal frontend.Portal) (tag string, err error) {
	if portal.CopyDirection() == frontend.CopyFromClient {
		return c.copyIn(portal)
	}
	return c.copyOut(portal)
}
