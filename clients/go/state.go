package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

// State is the state of a client's connection.
type State string

// The states of a client.
const (
	Idle         State = "idle" // no session: the next strict lock opens one
	Connected    State = "connected"
	Disconnected State = "disconnected" // reconnecting: locks are lost if their lease ends first
	Closed       State = "closed"
)

// State returns the state of the connection. It sends nothing.
func (c *Client) State() State {
	state, _ := c.state()
	return State(state)
}

// ConnectionError returns why the client is Disconnected or Closed, else nil.
func (c *Client) ConnectionError() error {
	_, err := c.state()
	return publicError(err)
}

func (c *Client) state() (backend.State, error) {
	if !c.exists() {
		return backend.Closed, fault.ErrClosed
	}
	return c.backend.State()
}

// NextState waits until the state differs from `known`, and returns it. Closed is the last state.
func (c *Client) NextState(ctx context.Context, known State) (State, error) {
	for checkContext(ctx) == nil {
		changed := c.stateChanged.Load()
		if state := c.State(); state != known {
			return state, nil
		} else if state == Closed {
			return state, publicError(fault.ErrClosed)
		}
		select {
		case <-*changed:
		case <-ctx.Done():
		}
	}
	return known, checkContext(ctx)
}

func (c *Client) noteState(state backend.State) {
	if state == backend.Connected {
		c.wasConnected.Store(true)
	}
	next := make(chan struct{})
	if changed := c.stateChanged.Swap(&next); changed != nil {
		close(*changed)
	}
}
