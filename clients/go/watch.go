package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// EventKind says what an Event reports.
type EventKind string

// The kinds of events.
const (
	Present   EventKind = "present" // the lock was held when the watch began
	Granted   EventKind = "granted"
	Ended     EventKind = "ended"
	CaughtUp  EventKind = "caught_up" // all current holders have been reported
	Restarted EventKind = "restarted" // events were missed, so the current holders are reported again
)

var eventKinds = map[wire.EventKind]EventKind{wire.Present: Present, wire.Granted: Granted, wire.Ended: Ended,
	wire.CaughtUp: CaughtUp, wire.Restarted: Restarted}

// Event describes a change to a lock that you watch.
type Event struct {
	Kind         EventKind
	Name, Client string
	Token        uint64
	Mode         string
	Cause        string // why the hold ended
	Value        string // the text that the holder attached, in a Present or Granted event
}

// Leader is the leader of an election. Token is 0 while nobody leads.
type Leader struct {
	Client string
	Token  uint64
	Value  string
}

// Watch calls handle for each current holder of a lock, and then for each change. It runs until handle returns an
// error or ctx ends, and returns that error. If the client is disconnected for Options.Timeout, Watch returns
// *Unavailable.
func (c *Client) Watch(ctx context.Context, name string, handle func(Event) error) error {
	return c.watch(ctx, name, false, handle)
}

// WatchPrefix is like [Client.Watch], for all names that begin with prefix.
func (c *Client) WatchPrefix(ctx context.Context, prefix string, handle func(Event) error) error {
	return c.watch(ctx, prefix, true, handle)
}

func (c *Client) watch(ctx context.Context, name string, isPrefix bool, handle func(Event) error) error {
	if handle == nil {
		return nilArgument("handle")
	}
	if err := c.check(ctx); err != nil {
		return err
	}
	return callError(c.backend.Watch(ctx, wire.WatchRequest{Name: name, IsPrefix: isPrefix}, func(e *wire.Event) error {
		return handle(Event{Kind: eventKinds[e.Kind], Name: e.Name, Client: e.Client, Token: e.Token, Mode: e.Mode.String(),
			Cause: string(e.Cause), Value: e.Value})
	}))
}

// Observe calls handle with the current leader of an election, and again whenever the leader changes. It ends under
// the same conditions as [Client.Watch].
func (c *Client) Observe(ctx context.Context, name string, handle func(Leader) error) error {
	if handle == nil {
		return nilArgument("handle")
	}
	var current Leader
	var reported *Leader
	return c.Watch(ctx, name, func(e Event) error {
		switch {
		case e.Kind == Present || e.Kind == Granted:
			current = Leader{e.Client, e.Token, e.Value}
		case e.Kind == Restarted || e.Kind == Ended && e.Token == current.Token:
			current = Leader{}
		}
		if e.Kind == Restarted || reported != nil && reported.Token == current.Token {
			return nil
		}
		leader := current
		reported = &leader
		return handle(leader)
	})
}
