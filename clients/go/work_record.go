package fencelock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Commit tells you, after a lock is lost, whether a fenced transaction had been committed under that lock.
type Commit string

// If your work cannot check whether it is already done, retry it only after NotCommitted.
const (
	NotCommitted  Commit = "not_committed"
	CommitUnknown Commit = "unknown"
	Committed     Commit = "committed"
)

func weightier(a, b Commit) Commit {
	if a == Committed || b == NotCommitted {
		return a
	}
	return b
}

// LostAfterCommit reports that the lock was lost, but that your work finished and its fenced transaction was
// committed. Do not repeat the work. This error does not match *LockLost.
type LostAfterCommit struct {
	Failure
	Loss Loss
}

// Is makes errors.Is match [ErrLostAfterCommit].
func (e *LostAfterCommit) Is(target error) bool { return target == ErrLostAfterCommit }

// workRecord says how far the work under a lock has come, and so what the loss of that lock means.
type workRecord struct {
	ttl                                      time.Duration // of the client
	isFenced, mayHaveCommitted, hasCommitted atomic.Bool
	isInDoubt                                atomic.Bool  // the work may have dropped a *LockLost, or a claim may roll back
	openFences                               atomic.Int32 // each can still commit
}

// recorded is a *Lock, or a type that embeds one.
type recorded interface {
	workRecord() *workRecord
	Check(need time.Duration) error
}

func (l *Lock) workRecord() *workRecord { return &l.record }

func (r *workRecord) note(commit Commit) {
	if commit == Committed {
		r.hasCommitted.Store(true)
	}
	if commit != NotCommitted {
		r.mayHaveCommitted.Store(true)
	}
	r.isFenced.Store(true)
}

// join is for a claim in the application's transaction, whose end the lock does not see.
func (r *workRecord) join() {
	r.isInDoubt.Store(true)
	r.note(CommitUnknown)
}

// commit is unknown without a fence of this lock: the work then writes in a way that the lock cannot see.
func (r *workRecord) commit() Commit {
	isOpen := r.openFences.Load() > 0 // first: a fence notes its commit before it closes
	switch {
	case r.hasCommitted.Load():
		return Committed
	case isOpen || !r.isFenced.Load() || r.mayHaveCommitted.Load():
		return CommitUnknown
	}
	return NotCommitted
}

// refuse is for a loss that the work learns of.
func (r *workRecord) refuse(loss *LockLost) *LockLost {
	r.isInDoubt.Store(true)
	return loss.WithCommit(r.commit())
}

// report adds this lock's commits to an error of the work, which can be the loss of another lock.
func (r *workRecord) report(err error) {
	var loss *LockLost
	if errors.As(err, &loss) {
		r.isInDoubt.Store(true)
		if details, ok := losses.get(loss); ok {
			details.commit.Store(weightier(loss.Commit(), r.commit()))
		}
	}
}

// atEnd is the error for a loss, after the work has returned. Work that has finished may have written without a fence.
func (r *workRecord) atEnd(caller context.Context, loss *LockLost, work error) error {
	isWhole := r.openFences.Load() == 0 && !r.isInDoubt.Load()
	commit := r.commit()
	if work == nil {
		if isWhole && commit == Committed {
			message := loss.Message + ", but the fenced work is committed: do not repeat it"
			return &LostAfterCommit{Failure{Reason: "LOST_AFTER_COMMIT", Message: message}, loss.Loss()}
		}
		commit = weightier(commit, CommitUnknown)
	}
	if errors.As(work, new(*LostAfterCommit)) {
		commit = Committed
	} else if inner := (*LockLost)(nil); errors.As(work, &inner) && inner != loss {
		commit = weightier(commit, inner.Commit())
	}
	loss = loss.with(loss.Loss(), commit, caller.Err() != context.Canceled)
	loss.Work = work
	return loss
}

// cutShort is the error of work whose own lock was not lost. To the caller, the *LostAfterCommit of an inner lock would say
// that this work has finished.
func (r *workRecord) cutShort(caller context.Context, name string, work error) error {
	var inner *LostAfterCommit
	if !errors.As(work, &inner) {
		return work
	}
	return r.atEnd(caller, lockLost("%s: the work was cut short by the loss of another lock", name).WithLoss(inner.Loss), work)
}
