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

// connectBackoff is the pause after each failed round through all endpoints. It is short, so that a call that begins
// during a pause still has time to connect.
var connectBackoff = clock.Backoff{Least: 25 * time.Millisecond, First: 50 * time.Millisecond, Most: 500 * time.Millisecond}

var errRenewed = fault.New(fault.Unreachable, "", "the stream was closed to use the renewed credential")

// stream is one OpenSession call, which carries the session's messages. The type cluster manages the streams, and
// implements session.Stream.
type stream struct {
	outbox *rpc.Outbox
	ctx    context.Context
	cancel func()
	secret string
	link   *rpc.Link // the stream's connection, or nil until it is connected
}

func (k *cluster) Connect() {
	ctx, cancel := context.WithCancel(k.connections)
	k.current = &stream{outbox: rpc.NewOutbox(), ctx: ctx, cancel: cancel, secret: k.sessionSecret}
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

// Keep sets the current stream aside without closing it, so that the next stream uses another endpoint. It returns
// false if the stream is not connected yet, because the two streams would then share one connection. The channel's
// attempts to connect continue in that case.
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
	if s.link != nil { // Without a link, the attempts to connect continue, and serve the next stream.
		s.link.Close()
		k.queries.Avoid(s.link)
	}
	k.noteFailure()
}

func (k *cluster) runStream(s *stream) {
	ctx := rpc.WithSecret(s.ctx, s.secret)
	k.Credential.Reload(ctx) // The regular poll skips a file that is not a regular one.
	link, err := k.streams.Connect(ctx)
	for failures := 0; err != nil; failures++ {
		if !clock.Sleep(ctx, connectBackoff.Pause(failures), nil) {
			return // the session has dropped this stream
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
			go k.tryCredential(s, message)
		} else {
			k.lockedStep(func() { k.receive(s, message) })
		}
		return nil
	}); err == nil {
		err = session.ErrStreamEnded
	} else if fault.Has(err, fault.Credential, fault.Denied) && k.replaceRefused(ctx, &k.sessionSecret, s.secret) {
		// A denial counts too, because the refused secret may be the wrong team's.
		err = errRenewed
	}
	k.lockedStep(func() { k.fail(s, err) })
}

func refusesCredential(message *wire.SessionResponse) bool {
	return message.Error != nil && fault.Has(fault.FromStatus(*message.Error), fault.Credential)
}

// tryCredential handles a request that was refused because the secret with which the stream began has expired. If the
// gateway accepts the file's secret, the session resumes on a new stream and repeats the request. Otherwise the refusal
// is delivered.
func (k *cluster) tryCredential(s *stream, refusal *wire.SessionResponse) {
	secret := k.Credential.Renew(s.ctx)
	var isAccepted bool
	if secret != s.secret {
		isAccepted, _ = k.accepts(s.ctx, s.link, secret)
	}
	k.lockedStep(func() {
		if isAccepted {
			k.adopt(secret)
		}
		if s.secret != k.sessionSecret {
			k.fail(s, errRenewed) // This has no effect if adopt has replaced the stream.
		} else {
			k.receive(s, refusal)
		}
	})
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
