package pgwire

import (
	"errors"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/sql/frontend"
)

// glance is how long the connection reads while more notifications wait. A flood of them must not keep it from
// hearing its client.
const glance = time.Millisecond

// alarm interrupts the wait for a client's next message, and no other read.
type alarm struct {
	mu  sync.Mutex
	set bool
}

func (a *alarm) arm(on bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.set = on
}

// wake makes the connection send the notifications that wait, if its client is idle. Any goroutine may call it.
func (c *conn) wake() {
	c.alarm.mu.Lock()
	defer c.alarm.mu.Unlock()
	if c.alarm.set {
		_ = c.raw.SetReadDeadline(time.Now())
	}
}

// sendNotifications sends those that wait now, and none that come meanwhile.
func (c *conn) sendNotifications(queue frontend.Notifications) error {
	for range queue.Waiting() {
		if n, ok := queue.Take(); ok {
			c.send(&pgproto3.NotificationResponse{PID: uint32(n.PID), Channel: n.Channel, Payload: n.Payload})
		}
		if err := c.flushIfLarge(); err != nil {
			return err
		}
	}
	return nil
}

// receive returns the client's next message. Between transactions it sends notifications while it waits.
func (c *conn) receive(state frontend.State) (pgproto3.FrontendMessage, error) {
	queue, resting := state.Notifications, c.resting
	if c.resting = false; queue == nil || !resting {
		return c.in.receive(c.srv.cfg.MaxMessageBytes)
	}
	var idleEnd time.Time
	if state.IdleTimeout > 0 {
		idleEnd = time.Now().Add(state.IdleTimeout)
	}
	for {
		c.alarm.arm(true)
		if queue.Waiting() > 0 { // they came before the alarm was set
			c.readUntil(time.Now().Add(glance))
		}
		msg, err := c.in.receive(c.srv.cfg.MaxMessageBytes)
		c.alarm.arm(false)
		c.readUntil(idleEnd)
		if !errors.Is(err, os.ErrDeadlineExceeded) || c.leaving.Load() != nil || !idleEnd.IsZero() && !time.Now().Before(idleEnd) {
			return msg, err
		}
		if err = c.sendNotifications(queue); err == nil {
			err = c.flush()
		}
		if err != nil {
			return nil, err
		}
	}
}
