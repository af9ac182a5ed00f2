package session

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/notify"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/txn"
)

const (
	// maxChannelBytes and maxPayloadBytes are PostgreSQL's limits.
	maxChannelBytes, maxPayloadBytes = 63, 7999
	// maxChannels bounds the channels that a session listens to.
	maxChannels = 10_000
	// ownWait bounds how long a commit waits for its own notifications. After that they arrive as those of others do.
	ownWait = time.Second
)

func (e *Engine) newHub() *notify.Hub {
	cfg := notify.Config{DB: e.cfg.DB, Node: e.cfg.Node, Log: e.cfg.Log}
	if e.cfg.Backends != nil {
		cfg.Tell = e.cfg.Backends.Notified
	}
	return notify.NewHub(cfg)
}

// Notified makes the node look for new notifications now.
func (e *Engine) Notified() { e.hub.Wake() }

// channelStep is a NOTIFY, LISTEN or UNLISTEN. All of them take effect when their block commits.
type channelStep struct {
	verb           channelVerb
	notify.Message // without a channel: UNLISTEN *
}

type channelVerb uint8

const (
	verbNotify channelVerb = iota
	verbListen
	verbUnlisten
)

// channelSteps are those of a block, in order.
type channelSteps struct {
	list  []channelStep
	sent  map[notify.Message]bool // a block sends equal messages once
	bytes int64
}

// addChannelStep notes a step for the block's commit.
func (s *Session) addChannelStep(verb channelVerb, channel, payload string) error {
	steps, m := &s.tx.channels, notify.Message{Channel: strings.Clone(channel), Payload: strings.Clone(payload)}
	switch {
	case verb == verbNotify && steps.sent[m], verb == verbUnlisten && s.listener == nil && len(steps.list) == 0:
		return nil
	case steps.bytes+m.Size() > notify.MaxTxnBytes:
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "too many notifications in the NOTIFY queue").
			WithDetail("The notifications of one transaction can take %d bytes.", notify.MaxTxnBytes).WithHint("Send fewer, or commit in between.")
	}
	if err := s.eng.cfg.Catalog.RequireVersion("LISTEN or NOTIFY"); err != nil {
		return err
	}
	if err := s.holds.Grow(m.Size()); err != nil {
		return err
	}
	if steps.sent == nil {
		steps.sent = map[notify.Message]bool{}
	}
	if verb == verbNotify {
		steps.sent[m] = true
	}
	steps.list, steps.bytes = append(steps.list, channelStep{verb, m}), steps.bytes+m.Size()
	return nil
}

// keepChannelSteps drops all steps of the block but the first n.
func (s *Session) keepChannelSteps(n int) {
	steps := &s.tx.channels
	if n >= len(steps.list) {
		return
	}
	for _, step := range steps.list[n:] {
		if step.verb == verbNotify {
			delete(steps.sent, step.Message)
		}
		steps.bytes -= step.Size()
		s.holds.Shrink(step.Size())
	}
	steps.list = slices.Delete(steps.list, n, len(steps.list))
}

// Notify implements builtins.Notifications.
func (f functions) Notify(channel, payload string) error {
	switch {
	case channel == "":
		return pgerror.New(pgerrcode.InvalidParameterValue, "channel name cannot be empty")
	case len(channel) > maxChannelBytes:
		return pgerror.New(pgerrcode.InvalidParameterValue, "channel name too long")
	case len(payload) > maxPayloadBytes:
		return pgerror.New(pgerrcode.InvalidParameterValue, "payload string too long")
	}
	return f.s.addChannelStep(verbNotify, channel, payload)
}

// Channels implements builtins.Notifications.
func (f functions) Channels() []string { return f.s.listener.Channels() }

// QueueUsage implements builtins.Notifications.
func (f functions) QueueUsage() float64 { return f.s.eng.hub.Usage() }

// channelChanges returns what the block's steps amount to.
func (s *Session) channelChanges() (listen, unlisten []string, messages []notify.Message, err error) {
	had, wants := map[string]bool{}, map[string]bool{}
	if slices.ContainsFunc(s.tx.channels.list, func(step channelStep) bool { return step.verb != verbNotify }) {
		for _, name := range s.listener.Channels() {
			had[name], wants[name] = true, true
		}
	}
	for _, step := range s.tx.channels.list {
		switch {
		case step.verb == verbNotify:
			messages = append(messages, step.Message)
		case step.verb == verbListen:
			wants[step.Channel] = true
		case step.Channel == "":
			clear(wants)
		default:
			delete(wants, step.Channel)
		}
	}
	if len(wants) > maxChannels {
		return nil, nil, nil, pgerror.New(pgerrcode.ProgramLimitExceeded, "a session can listen to %d channels", maxChannels).
			WithHint("Use fewer channels, and tell events apart by their payload.")
	}
	for _, step := range s.tx.channels.list {
		if step.verb == verbListen && wants[step.Channel] && !had[step.Channel] {
			listen, had[step.Channel] = append(listen, step.Channel), true
		}
	}
	maps.DeleteFunc(had, func(name string, _ bool) bool { return wants[name] })
	return listen, slices.Collect(maps.Keys(had)), messages, nil
}

// commitWithChannels commits the block's transaction, and with it the block's steps.
func (s *Session) commitWithChannels(ctx context.Context) error {
	if len(s.tx.channels.list) == 0 {
		return s.commitFenced(ctx)
	}
	listen, unlisten, messages, err := s.channelChanges()
	if err != nil {
		return err
	}
	if len(listen) > 0 { // before the commit: it may fail, and the block's own messages count
		if s.listener == nil {
			s.listener = s.eng.hub.NewListener(s.databaseID, s.wake, s.leave)
		}
		if err := s.listener.Listen(ctx, listen); err != nil {
			return err
		}
	}
	if err := s.commitWithMessages(ctx, messages); err != nil {
		s.listener.Unlisten(listen)
		return err
	}
	s.listener.Unlisten(unlisten)
	if len(messages) > 0 && len(s.listener.Channels()) > 0 { // as in PostgreSQL, they come before ReadyForQuery
		ctx, cancel := context.WithTimeout(ctx, ownWait)
		defer cancel()
		_ = s.eng.hub.CatchUp(ctx)
	}
	return nil
}

func (s *Session) commitWithMessages(ctx context.Context, messages []notify.Message) error {
	if len(messages) == 0 {
		return s.commitFenced(ctx)
	}
	var nodes []keys.NodeID
	write := func(ctx context.Context, t *txn.Txn) (err error) {
		t.SetFence(s.locks.Deadline)
		nodes, err = notify.Append(ctx, t, s.databaseID, int32(s.pid), messages)
		return err
	}
	var err error
	if s.tx.kv.HasWrites() {
		if err = write(ctx, s.tx.kv); err == nil {
			err = s.commitFenced(ctx)
		}
	} else if err = s.commitFenced(ctx); err == nil {
		// The block may be read-only. It has no other effect, so it may still fail.
		err = s.eng.cfg.DB.Run(ctx, txn.Options{Name: "notify", Isolation: kv.ReadCommitted}, write)
	}
	if err == nil {
		s.eng.hub.Tell(nodes)
	}
	return err
}
