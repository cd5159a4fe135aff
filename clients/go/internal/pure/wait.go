package pure

import (
	"context"
	"errors"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

var errMoved = errors.New("the name has another home")

// wait repeats a request, so that it outlasts a day, a session, or a move of its name.
type wait struct {
	*client
	request backend.Request
	end     clock.Time

	reportedCode        int
	hasReportedStranger bool
}

func (c *client) Acquire(ctx context.Context, request backend.Request) (granted backend.Hold, err error) {
	w := &wait{client: c, request: request, end: clock.Never}
	if request.Wait != backend.Forever {
		w.end = clock.Now() + request.Wait
	}
	err = c.run(ctx, func(ctx context.Context) (err error) {
		granted, err = w.acquire(ctx)
		return err
	})
	if fault.IsTooNew(&request.AcquireRequest, err) {
		err = fault.ErrTooNew
	}
	return granted, err
}

func (w *wait) acquire(ctx context.Context) (backend.Hold, error) {
	request := w.requestInSession
	if w.request.IsLease() {
		request = w.requestLease
	}
	if w.queuesOnce() {
		// WRONG_HOME does not say whether the request has waited there, so this one cannot follow it.
		if _ = w.readTable(ctx, clock.Min(w.left(), w.Timeout), w.tableSource); ctx.Err() == nil {
			return request(ctx)
		}
	}
	for ; ctx.Err() == nil; clock.Sleep(ctx, clock.Between(20*time.Millisecond, 200*time.Millisecond), nil) {
		granted, err := request(ctx)
		if err == nil || ctx.Err() != nil {
			return granted, err
		}
		if err := w.outlast(err); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// A second request would supersede newer ones.
func (w *wait) queuesOnce() bool { return w.request.NewestOnly && w.request.Wait != 0 }

// left is the wait of the next request.
func (w *wait) left() time.Duration {
	return clock.Min(clock.Max(w.end-clock.Now(), time.Millisecond), clock.Min(w.request.Wait, backend.WaitMax))
}

// outlast returns nil if the wait continues after this error.
func (w *wait) outlast(err error) error {
	switch cause := fault.Of(err).Cause; {
	case (cause == fault.NoHeartbeat || cause == fault.Expired) && clock.Now() < w.end: // not if it was ended on purpose
		return nil
	case w.end == clock.Never && fault.Has(err, fault.Timeout):
		return nil
	case w.end == clock.Never && fault.Has(err, fault.Unreachable, fault.NoLeader):
		return w.report(err)
	}
	return err
}

// report passes on each kind of error once in a row.
func (w *wait) report(err error) error {
	isNewStranger := fault.Of(err).Reason == fault.WrongCluster && !w.hasReportedStranger
	isNew := isNewStranger || !fault.Has(err, w.reportedCode)
	w.reportedCode, w.hasReportedStranger = fault.Of(err).Code, w.hasReportedStranger || isNewStranger
	if err == nil || !isNew {
		return nil
	}
	return w.request.OnError(err)
}

func (w *wait) requestInSession(ctx context.Context) (backend.Hold, error) {
	r := w.newRoute(&scope{text: w.request.Name}, w.left()+w.Timeout)
	for refusedBy := (*cluster)(nil); ; {
		k, changed := w.home(r.names.text)
		h := k.startHold(w.request, w.left())
		err := w.awaitGrant(ctx, r, h, changed)
		if err == nil {
			return h, nil
		}
		if refusedBy == k && w.request.Wait == 0 && fault.Of(err).Cause == fault.Expired {
			refusedBy = nil // it went on to a successor, in the session of the replaced cluster
			continue
		}
		if err != errMoved && (fault.Of(err).Reason != fault.WrongHome || w.queuesOnce() || !r.awaitRetry(ctx, k, err)) {
			return nil, k.streams.Explain(err)
		}
		refusedBy = k
	}
}

func (w *wait) awaitGrant(ctx context.Context, r *route, h *hold, changed <-chan struct{}) (err error) {
	defer h.withdrawUnlessOwned() // also after a panic of OnError
	check := time.NewTimer(clock.Min(w.Timeout, r.timeLeft()))
	defer check.Stop()
	for err == nil {
		select {
		case <-h.answered:
			return h.deliver()
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			var home *cluster
			if home, changed = w.home(r.names.text); home != h.cluster && h.withdrawUnsent() {
				return errMoved // one that was sent follows when its cluster refuses it, or its session ends
			}
		case <-check.C:
			if !isDone(h.answered) {
				err = w.checkConnection(r, h)
				check.Reset(clock.Min(w.Timeout, r.timeLeft()))
			}
		}
	}
	return err
}

func (w *wait) checkConnection(r *route, h *hold) (err error) {
	if r.timeLeft() <= 0 {
		w.locked(func() { err = h.session.NoAnswer(&h.request) })
		return err
	}
	w.locked(func() { err = h.session.ConnectionError() })
	return w.report(h.streams.Explain(err))
}
