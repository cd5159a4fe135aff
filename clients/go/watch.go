package fencelock

// #include "callbacks.h"
import "C"

import (
	"context"
	"unsafe"
)

// EventKind says what an Event reports.
type EventKind string

// The kinds of events.
const (
	Present   EventKind = "present" // the lock was held when the watch began
	Granted   EventKind = "granted"
	Ended     EventKind = "ended"
	CaughtUp  EventKind = "caught_up" // all present holds were reported
	Restarted EventKind = "restarted" // events were missed: the present holds follow again
)

var eventKinds = map[C.int]EventKind{C.FL_WATCH_PRESENT: Present, C.FL_WATCH_GRANTED: Granted, C.FL_WATCH_ENDED: Ended,
	C.FL_WATCH_CAUGHT_UP: CaughtUp, C.FL_WATCH_RESTARTED: Restarted}

// Event is a change of a watched name.
type Event struct {
	Kind         EventKind
	Name, Client string
	Token        uint64
	Mode         string
	Cause        string // why the hold ended
}

func newEvent(e *C.struct_fl_watch_event) Event {
	return Event{Kind: eventKinds[e.kind], Name: C.GoString(e.name), Client: C.GoString(e.client), Token: uint64(e.token),
		Mode: modes[e.mode], Cause: C.GoString(e.cause)}
}

// Leader is the leader of an election. Token is 0 while nobody leads.
type Leader struct {
	Client string
	Token  uint64
}

// Watch calls handle with the present holds of a name, and then with each change. It returns the error of handle or ctx, or
// *Unavailable after Options.Timeout without a connection.
func (c *Client) Watch(ctx context.Context, name string, handle func(Event) error) error {
	return c.watch(ctx, name, false, handle)
}

// WatchPrefix does the same for all names that begin with prefix.
func (c *Client) WatchPrefix(ctx context.Context, prefix string, handle func(Event) error) error {
	return c.watch(ctx, prefix, true, handle)
}

func (c *Client) watch(ctx context.Context, name string, isPrefix bool, handle func(Event) error) error {
	text := newText(name)
	defer free(text)
	return follow(ctx, c, handle, func(key unsafe.Pointer, info *errorInfo) C.int {
		return C.fl_watch_async(c.handle, text, C.bool(isPrefix), callback(C.fencelockEvent), onDone, key, info)
	})
}

// Observe calls handle with the current leader of an election, and after each change. It returns as Watch does.
func (c *Client) Observe(ctx context.Context, name string, handle func(Leader) error) error {
	text := newText(name)
	defer free(text)
	return follow(ctx, c, handle, func(key unsafe.Pointer, info *errorInfo) C.int {
		return C.fl_election_observe_async(c.handle, text, callback(C.fencelockLeader), onDone, key, info)
	})
}

func follow[T any](ctx context.Context, c *Client, handle func(T) error, start startFunc) error {
	if handle == nil {
		return nilArgument("handle")
	}
	_, err := c.newCall(func(event any) error { return handle(event.(T)) }).run(ctx, start)
	return err
}
