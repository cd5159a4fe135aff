package fencelock

// #include "callbacks.h"
import "C"

import "context"

// State is the state of a client's connection.
type State string

// The states of a client.
const (
	Idle         State = "idle" // no session: the next strict lock opens one
	Connected    State = "connected"
	Disconnected State = "disconnected" // reconnecting: locks are lost if their lease ends first
	Closed       State = "closed"
)

var states = map[C.int]State{C.FL_CLIENT_IDLE: Idle, C.FL_CLIENT_CONNECTED: Connected,
	C.FL_CLIENT_DISCONNECTED: Disconnected, C.FL_CLIENT_CLOSED: Closed}

// State returns the state of the connection. It sends nothing.
func (c *Client) State() State {
	state := Closed
	c.withHandle(func() { state = states[C.int(C.fl_client_state(c.handle, nil))] })
	return state
}

// ConnectionError returns why the client is Disconnected or Closed, else nil.
func (c *Client) ConnectionError() error {
	err := errorOfCode(C.FL_E_CLOSED)
	c.withHandle(func() {
		var info errorInfo
		C.fl_client_state(c.handle, &info)
		err = newError(&info)
	})
	return err
}

// NextState waits until the state differs from `known`, and returns it. Closed is the last state.
func (c *Client) NextState(ctx context.Context, known State) (State, error) {
	for checkContext(ctx) == nil {
		changed := c.stateChanged.Load()
		if state := c.State(); state != known {
			return state, nil
		} else if state == Closed {
			return state, errorOfCode(C.FL_E_CLOSED)
		}
		select {
		case <-*changed:
		case <-ctx.Done():
		}
	}
	return known, checkContext(ctx)
}

func (c *Client) noteState(state State) {
	if state == Connected {
		c.wasConnected.Store(true)
	}
	next := make(chan struct{})
	if changed := c.stateChanged.Swap(&next); changed != nil {
		close(*changed)
	}
}
