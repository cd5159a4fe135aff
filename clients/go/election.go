package fencelock

/*
#include "callbacks.h"

// cgo cannot name on_error, a member of an anonymous union.
static struct fl_election_options election_options(void *key, uint32_t max_hold_ms)
{
	return (struct fl_election_options){.on_elected = fencelockElected, .on_deposed = (void *)fencelockDeposed,
		.on_error = (void *)fencelockElectionError, .ctx = key, .max_hold_ms = max_hold_ms};
}
*/
import "C"

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
	"unsafe"
)

// Lead makes this process a candidate for leadership, and calls work, as WithLock does, each time it becomes the leader. It
// stays a candidate after a loss and during an outage, and reports errors to OnError, else to the log.
//
// Lead returns when ctx ends, the client is closed, or work has another result than *LockLost or *Unavailable. It also
// returns the errors of wrong settings: an invalid argument, a missing right, a credential that was never accepted.
func (c *Client) Lead(ctx context.Context, name string, work func(context.Context, *Lock) error,
	options ...LockOption) error {
	if work == nil {
		return nilArgument("work")
	}
	wanted, err := newLockOptions(name, append([]LockOption{Wait(Forever)}, options...))
	if err != nil {
		return err
	}
	for {
		lock, err := c.acquire(ctx, name, wanted)
		if err == nil {
			err = lock.run(ctx, work)
			if !errors.As(err, new(*LockLost)) && !errors.As(err, new(*Unavailable)) {
				return err
			}
		} else if !c.isTemporary(err) {
			return err
		}
		if ctx.Err() != nil || c.State() == Closed {
			return err
		}
		wanted.onError(err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// isTemporary says whether a candidate retries after this error of an acquire.
func (c *Client) isTemporary(err error) bool {
	switch codeOf(err) {
	case C.FL_OK, C.FL_E_INVALID, C.FL_E_DENIED, C.FL_E_HELD, C.FL_E_TIMEOUT: // FL_OK: an error of the context
		return false
	case C.FL_E_CREDENTIAL, C.FL_E_TLS, C.FL_E_PROTOCOL, C.FL_E_UNSUPPORTED:
		return c.wasConnected.Load()
	}
	return true
}

// ElectionOptions are optional. The listeners run in order, on one goroutine. If OnElected still runs half a second after
// a loss, OnDeposed runs on another goroutine, and again after OnElected has returned.
type ElectionOptions struct {
	OnElected func(token uint64)
	OnDeposed func(cause LostCause) // does not run after Resign or Close of the election
	OnError   func(err error)       // an attempt failed, and is repeated; default: the log
	MaxHold   time.Duration         // the leadership ends when Progress is not called for this time
}

// Election is a candidate for programs that ask whether they lead. Client.Lead runs a function instead.
type Election struct {
	name    string
	call    *call // ends when the election is closed
	handle  *C.struct_fl_election
	closing sync.Once
}

// NewElection makes this process a candidate, until the election or the client is closed.
func (c *Client) NewElection(name string, options ElectionOptions) (*Election, error) {
	if options.MaxHold < 0 {
		return nil, negativeArgument("MaxHold")
	}
	if options.OnError == nil {
		options.OnError = errorLogger(name)
	}
	text := newText(name)
	defer free(text)
	k := c.newCall(options.notify)
	e := &Election{name: name, call: k}
	if err := k.start(func(key unsafe.Pointer, info *errorInfo) C.int {
		native := C.election_options(key, milliseconds(options.MaxHold))
		code := C.fl_election_new(c.handle, text, &native, &e.handle, info)
		if code == C.FL_OK {
			c.elections.Store(e, nil)
		}
		return code
	}); err != nil {
		k.free()
		return nil, err
	}
	runtime.SetFinalizer(e, func(e *Election) { C.fl_election_free(e.handle) }) // the client refers to it until Close
	go func() {
		_ = k.wait(context.Background())
		k.free()
	}()
	return e, nil
}

// Name returns the name of the election.
func (e *Election) Name() string { return e.name }

// IsLeader says whether this process leads, and its lease lasts for longer than need. It sends nothing.
func (e *Election) IsLeader(need time.Duration) bool {
	defer runtime.KeepAlive(e)
	return bool(C.fl_election_is_leader(e.handle, milliseconds(need)))
}

// Token returns the fencing token of the current leadership; 0: not the leader.
func (e *Election) Token() uint64 {
	defer runtime.KeepAlive(e)
	return uint64(C.fl_election_token(e.handle))
}

// Progress reports progress: the time of MaxHold starts again.
func (e *Election) Progress() {
	defer runtime.KeepAlive(e)
	C.fl_election_progress(e.handle)
}

// Resign passes the leadership to the next candidate, and joins the end of the queue. It waits for at most Options.Timeout.
func (e *Election) Resign() error {
	defer runtime.KeepAlive(e)
	_, err := e.call.client.newCall(nil).run(context.Background(), func(key unsafe.Pointer, _ *errorInfo) C.int {
		return C.fl_election_resign_async(e.handle, onDone, key)
	})
	return err
}

// Close resigns or stops being a candidate. It waits for at most Options.Timeout.
func (e *Election) Close() {
	if e == nil {
		return
	}
	e.closing.Do(func() {
		C.fl_election_close_async(e.handle, onDone, e.call.key)
		<-e.call.done
		e.call.client.elections.Delete(e)
	})
}
