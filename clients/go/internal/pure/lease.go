package pure

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/session"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// The margin for clock rates grows with the wait: an hour in the queue would use up a lease of a minute. If the call took
// more than this part of the lease, a second call asks what is left.
const slowCallPart = 10

// lease is a lock without a session.
type lease struct {
	*client
	wanted       backend.Request
	grant        wire.AcquireResponse
	mayBeGranted bool // a request was sent, and no refusal is known

	until                       clock.Time
	isOwned, isLost, isReleased bool
}

func (w *wait) requestLease(ctx context.Context) (_ backend.Hold, err error) {
	l := &lease{client: w.client, wanted: w.request}
	if l.wanted.Client = w.Session.Client; l.wanted.LeaseID == "" {
		l.wanted.LeaseID = backend.NewLeaseID()
		w.locked(func() { w.unownedLeases++ })
		defer func() { go l.settle(err != nil) }()
	}
	if l.wanted.Lease != 0 {
		err = l.acquire(ctx, w)
	}
	if err == nil && l.until == 0 {
		err = l.find(ctx)
	}
	if err == nil && clock.Now() >= l.until {
		err = l.endError()
	}
	if err != nil {
		return nil, err
	}
	l.isOwned, l.grant.LeaseID = true, l.wanted.LeaseID
	return l, nil
}

// settle ends the lease of a failed acquire: nobody else knows its ID. A closing client waits for that.
func (l *lease) settle(hasFailed bool) {
	if hasFailed && l.mayBeGranted {
		_ = l.sendRelease(l.connections)
	}
	l.locked(func() { l.unownedLeases-- })
}

func (l *lease) routeFor(timeout time.Duration) *route {
	return l.newRoute(&scope{text: l.wanted.Name}, timeout)
}

func (l *lease) acquire(ctx context.Context, w *wait) error {
	r, waitEnd, reportAt := l.routeFor(w.left()+l.Timeout), clock.Now()+w.left(), clock.Now()+l.Timeout
	r.beforeRetry = func(err error) error {
		if w.queuesOnce() && l.mayBeGranted { // a wait leaves the queue with its call
			return err
		} else if clock.Now() >= reportAt && fault.Has(err, fault.Unreachable, fault.NoLeader, fault.TLS) {
			return w.report(err)
		}
		return nil
	}
	return r.repeat(ctx, r.home, func(ctx context.Context, _ *cluster, link *rpc.Link) error {
		sent := clock.Now()
		answer, err := rpc.Call[wire.AcquireResponse](ctx, link, "Acquire", l.wanted.Message(clock.Max(waitEnd-sent, 0)))
		if err == nil && !answer.Granted {
			return fault.FromRefusal(&l.wanted.AcquireRequest, answer)
		}
		isRefused := fault.Has(err, fault.Invalid, fault.Denied, fault.Credential, fault.Limited) ||
			fault.Of(err).Reason == fault.WrongCluster
		l.mayBeGranted = l.mayBeGranted || !isRefused
		if err == nil && clock.Now()-sent <= answer.Lease/slowCallPart {
			l.grant, l.until = *answer, sent+session.Validity(answer.Waited+answer.Lease)
		}
		return err
	})
}

// find needs each name that the caller expects, in its mode. The lease may have more.
func (l *lease) find(ctx context.Context) error {
	found, until, err := l.sendExtension(ctx, 0)
	if err != nil {
		return err
	}
	byName := map[string]wire.Part{}
	for _, part := range found.Locks {
		byName[part.Name] = part
	}
	for _, part := range l.wanted.Locks {
		held, isHeld := byName[part.Name]
		if !isHeld {
			return fault.NewInvalid("lease_id", "lease_id belongs to a lease on other names")
		}
		if held.Mode != part.Mode || held.Limit != part.Limit {
			return fault.NewInvalid("lease_id", "lease_id belongs to a lease with another mode or limit: give those of its acquire")
		}
	}
	l.grant.Token, l.grant.Locks, l.until = found.Token, found.Locks, until
	return nil
}

func (l *lease) sendExtension(ctx context.Context, length time.Duration) (answer *wire.Extended, until clock.Time, err error) {
	r, request := l.routeFor(l.Timeout), wire.ExtendLease{LeaseID: l.wanted.LeaseID, Name: l.wanted.Name, Lease: length}
	err = r.repeat(ctx, r.home, func(ctx context.Context, _ *cluster, link *rpc.Link) (err error) {
		sent := clock.Now()
		if answer, err = rpc.Call[wire.Extended](ctx, link, "ExtendLease", request); err == nil {
			until = sent + session.Validity(answer.Left)
		}
		return err
	})
	return answer, until, err
}

func (l *lease) sendRelease(ctx context.Context) error {
	r := l.routeFor(l.Timeout)
	_, err := call[wire.Empty](ctx, r, r.home, "ReleaseLease",
		wire.ReleaseLease{LeaseID: l.wanted.LeaseID, Name: l.wanted.Name, Token: l.grant.Token})
	return err
}

func (c *client) ReleaseLease(ctx context.Context, request wire.ReleaseLease) error {
	_, err := callHome[wire.Empty](ctx, c, request.Name, "ReleaseLease", request)
	return err
}

func (l *lease) endError() error {
	return fault.New(fault.Lost, "LOST", "%s: %s", l.wanted.Name, fault.LeaseOver.Text)
}

// left needs the mutex. A lease that was invalid for a moment stays lost.
func (l *lease) left() time.Duration {
	left := l.until - clock.Now()
	if l.isLost = l.isLost || l.isOwned && left <= 0; l.isLost || !l.isOwned {
		return 0
	}
	return left
}

// ---- backend.Lease ----

func (l *lease) Grant() wire.AcquireResponse { return l.grant }

// A lease has no maximum hold, and outlasts its client.
func (*lease) Progress()   {}
func (*lease) DelayClose() {}

func (l *lease) Remaining() (left time.Duration) {
	l.locked(func() { left = l.left() })
	return left
}

func (l *lease) LostCause() (cause fault.Cause) {
	l.locked(func() {
		if l.left(); l.isLost {
			cause = fault.LeaseOver
		}
	})
	return cause
}

func (l *lease) Extend(ctx context.Context, length time.Duration) error {
	if l.Remaining() == 0 {
		return l.endError()
	}
	return l.run(ctx, func(ctx context.Context) error {
		answer, until, err := l.sendExtension(ctx, length)
		l.mutex.Lock()
		defer l.mutex.Unlock()
		// With another token, the lease has ended, and somebody has used its ID again.
		if fault.Has(err, fault.Lost) || err == nil && answer.Token != l.grant.Token {
			l.until = 0
		}
		if l.left() == 0 {
			return l.endError()
		}
		l.until = clock.Max(l.until, until)
		return err
	})
}

// Release is also sent after the client's deadline: that of the cluster is later.
func (l *lease) Release() error {
	var isReleased bool
	l.locked(func() {
		l.left()
		l.isOwned, isReleased = false, l.isReleased
	})
	if isReleased {
		return nil
	}
	err := l.run(context.Background(), l.sendRelease)
	l.locked(func() {
		l.isReleased = l.isReleased || err == nil
		l.isLost = l.isLost || !l.isReleased && fault.Has(err, fault.Lost)
	})
	return err
}
