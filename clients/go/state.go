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
	Idle         State = "idle" // there is no session until the next request for a strict lock
	Connected    State = "connected"
	Disconnected State = "disconnected" // the client is reconnecting, and loses its locks if their TTL runs out
	Closed       State = "closed"
)

// State returns the state of the connection. It makes no network call.
func (c *Client) State() State {
	state, _ := c.state()
	return State(state)
}

// ConnectionError returns the reason why the client is Disconnected or Closed. In other states, it returns nil.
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

// NextState waits until the client's state differs from known, and returns the new state. No state follows Closed.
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
