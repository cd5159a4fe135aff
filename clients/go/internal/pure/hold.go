package pure

import (
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/session"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// hold is one request in a session, and the lock that it gets.
type hold struct {
	*cluster
	wanted          backend.Request
	request         session.Request
	answered, ended chan struct{}
	result          error // set before `ended` is closed

	isOwned                bool // the application has the lock, and has not released it: only then is it notified
	hasWaiter, delaysClose bool
	lostCause              fault.Cause
	progress               *time.Timer // nil: no MaxHold
}

func (k *cluster) startHold(wanted backend.Request, wait time.Duration) *hold {
	h := &hold{cluster: k, wanted: wanted, answered: make(chan struct{}), ended: make(chan struct{})}
	wanted.Wait = wait
	h.request = session.Request{Wanted: wanted.AcquireRequest, Owner: h}
	k.lockedStep(func() {
		if k.isClosed {
			h.Ended(fault.ErrClosed)
		} else {
			k.session.Acquire(&h.request)
		}
	})
	return h
}

// ---- session.Owner ----

func (h *hold) Granted() { close(h.answered) }

func (h *hold) Contended() {
	if h.isOwned && !h.hasWaiter && !h.isLost() {
		h.wanted.OnWaiter()
	}
	h.hasWaiter = true
}

func (h *hold) Lost(loss fault.Loss) {
	if !h.isLost() {
		if h.lostCause = loss.Cause; h.isOwned {
			h.wanted.OnLost(loss)
		}
	}
}

func (h *hold) Ended(result error) {
	h.result = result
	delete(h.holds, h)
	if close(h.ended); !isDone(h.answered) {
		close(h.answered)
	}
	if h.progress != nil {
		h.progress.Stop()
	}
}

func (h *hold) isLost() bool { return h.lostCause != fault.Cause{} }

// ---- The waiting goroutine ----

// deliver may run much later than the answer came, if the process was stopped.
func (h *hold) deliver() (err error) {
	h.lockedStep(func() {
		switch {
		case h.isClosed:
			err = fault.ErrClosed
		case h.isLost():
			err = fault.New(fault.Lost, "LOST", "the lock on %s was lost before the grant was reported: acquire it again",
				h.wanted.Name)
		case isDone(h.ended):
			err = h.result
		default:
			h.own()
		}
	})
	return err
}

func (h *hold) own() {
	if h.isOwned, h.holds[h] = true, true; h.hasWaiter {
		h.wanted.OnWaiter()
	}
	if h.wanted.MaxHold > 0 {
		h.progress = time.AfterFunc(h.wanted.MaxHold, func() { h.lockedStep(h.endWithoutProgress) })
	}
}

func (h *hold) endWithoutProgress() {
	if h.isOwned {
		h.Lost(fault.Loss{Cause: fault.NoProgress})
		h.session.Release(&h.request)
	}
}

func (h *hold) withdrawUnlessOwned() {
	h.lockedStep(func() {
		if !h.isOwned {
			h.session.Withdraw(&h.request)
		}
	})
}

func (h *hold) withdrawUnsent() (isUnsent bool) {
	h.lockedStep(func() {
		if isUnsent = !h.request.WasSent(); isUnsent {
			h.session.Withdraw(&h.request)
		}
	})
	return isUnsent
}

// ---- backend.Hold ----

func (h *hold) Grant() wire.AcquireResponse { return h.request.Grant }

func (h *hold) Remaining() time.Duration {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if !h.isOwned || h.isLost() {
		return 0
	}
	return clock.Max(h.session.LeaseEnd()-clock.Now(), 0)
}

func (h *hold) LostCause() (cause fault.Cause) {
	h.lockedStep(func() { cause = h.lostCause })
	return cause
}

func (h *hold) Progress() {
	if h.progress != nil && !isDone(h.ended) {
		h.progress.Reset(h.wanted.MaxHold)
	}
}

func (h *hold) DelayClose() { h.locked(func() { h.delaysClose = true }) }

func (h *hold) Release() (err error) {
	h.lockedStep(func() {
		if h.isOwned = false; h.isClosed {
			err = fault.ErrClosed
		} else {
			h.session.Release(&h.request)
		}
	})
	if err != nil {
		return err
	}
	if clock.Sleep(h.connections, h.Timeout, h.ended); isDone(h.ended) {
		return h.result
	}
	h.locked(func() { err = h.session.NoAnswer(&h.request) })
	return err
}
