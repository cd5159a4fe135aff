package pure

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/session"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// After each round through all endpoints. A call that begins during a pause must have time left to connect.
var connectBackoff = clock.Backoff{Least: 25 * time.Millisecond, First: 50 * time.Millisecond, Most: 500 * time.Millisecond}

var errRenewed = fault.New(fault.Unreachable, "", "the stream was closed to use the renewed credential")

// stream is one call of OpenSession. The methods of its cluster implement session.Stream.
type stream struct {
	outbox *rpc.Outbox
	ctx    context.Context
	cancel func()
	link   *rpc.Link // nil: not connected yet
}

func (k *cluster) Connect() {
	ctx, cancel := context.WithCancel(k.connections)
	k.current = &stream{outbox: rpc.NewOutbox(), ctx: ctx, cancel: cancel}
	go k.runStream(k.current)
}

func (k *cluster) Send(message wire.SessionRequest) {
	if k.current.outbox.Send(message); message.Close != nil {
		k.current.outbox.Finish()
	}
}

func (k *cluster) Drop(nextEndpoint bool) {
	k.endStream(k.current, nextEndpoint)
	k.current = nil
}

// Keep refuses a stream that would share the connection of the next one. The channel keeps its attempts to connect.
func (k *cluster) Keep() bool {
	if k.current.link == nil {
		return false
	}
	k.current.link.Leave()
	k.kept, k.current = k.current, nil
	return true
}

func (k *cluster) DropKept(nextEndpoint bool) {
	k.endStream(k.kept, nextEndpoint)
	k.kept = nil
}

func (k *cluster) Probe() {
	s, link := k.current, k.current.link
	go func() {
		if link.Probe(s.ctx) != nil {
			return
		}
		k.lockedStep(func() {
			if s == k.current {
				k.session.ProbeAnswered()
			}
		})
	}()
}

func (k *cluster) endStream(s *stream, nextEndpoint bool) {
	s.cancel()
	if _ = s.outbox.Close(); !nextEndpoint {
		return
	}
	if s.link != nil { // otherwise the race continues, for the next stream
		s.link.Close()
		k.queries.Avoid(s.link)
	}
	k.noteFailure()
}

func (k *cluster) runStream(s *stream) {
	ctx := s.ctx
	credential := k.Credential.Reload(ctx)
	link, err := k.streams.Connect(ctx)
	for failures := 0; err != nil; failures++ {
		if !clock.Sleep(ctx, connectBackoff.Pause(failures), nil) {
			return // the session has given up
		}
		link, err = k.streams.Connect(ctx)
	}
	k.locked(func() {
		if s.link = link; s == k.current {
			k.step(k.session.Connected)
		}
	})
	if err = rpc.Stream(ctx, link, "OpenSession", s.outbox, func(message *wire.SessionResponse) error {
		if refusesCredential(message) {
			go k.tryCredential(s, credential, message)
		} else {
			k.lockedStep(func() { k.receive(s, message) })
		}
		return nil
	}); err == nil {
		err = session.ErrStreamEnded
	} else if fault.Has(err, fault.Credential) && k.Credential.Renew(s.ctx) != credential {
		err = errRenewed // the stream began before a slow file had answered
	}
	k.lockedStep(func() { k.fail(s, err) })
}

func refusesCredential(message *wire.SessionResponse) bool {
	return message.Error != nil && fault.Has(fault.FromStatus(*message.Error), fault.Credential)
}

// A stream keeps the credential with which it began. Only if its gateway accepts the new one does the session resume on a
// new stream, and repeat the request: the old stream still keeps the locks, and the new credential may be unknown there, or
// of another identity.
func (k *cluster) tryCredential(s *stream, refused string, refusal *wire.SessionResponse) {
	isRenewed := k.Credential.Renew(s.ctx) != refused && k.acceptsCredential(s)
	k.lockedStep(func() {
		if isRenewed {
			k.fail(s, errRenewed)
		} else {
			k.receive(s, refusal)
		}
	})
}

func (k *cluster) acceptsCredential(s *stream) bool {
	ctx, cancel := context.WithTimeout(s.ctx, k.Timeout)
	defer cancel()
	var request wire.KeepAliveRequest
	k.locked(func() { request.SessionID = k.session.ID() })
	_, err := rpc.Call[wire.Empty](ctx, s.link, "KeepAlive", request)
	return err == nil
}

func (k *cluster) receive(s *stream, message *wire.SessionResponse) {
	if s == k.kept {
		k.session.ReturnToKept()
		k.streams.Return(s.link)
		k.current, k.kept = s, nil
	}
	if s == k.current {
		k.session.Receive(message)
	}
}

func (k *cluster) fail(s *stream, err error) {
	if s == k.kept {
		k.session.ForgetKept()
		k.DropKept(false)
	} else if s == k.current {
		k.session.Fail(err)
	}
}
