package fencelock

import (
	"errors"
	"sync/atomic"
	"time"
)

// Commit says what became of the fenced transactions under a lock.
type Commit string

// Repeat the work only after NotCommitted.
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

// LostAfterCommit says that the lock was lost, but that the work has finished, and its fenced transaction is committed. Do not
// repeat the work. It is not a *LockLost.
type LostAfterCommit struct {
	Failure
	Loss Loss
}

// workRecord says how far the work under a lock has come, and so what the loss of that lock means.
type workRecord struct {
	ttl                            time.Duration // of the client
	mayHaveCommitted, hasCommitted atomic.Bool
	isCutShort                     atomic.Bool // the work has got a *LockLost, or has failed
}

// recorded is a *Lock, or a type that embeds one.
type recorded interface{ workRecord() *workRecord }

func (l *Lock) workRecord() *workRecord { return &l.record }

func (r *workRecord) note(commit Commit) {
	if commit == Committed {
		r.hasCommitted.Store(true)
	}
	r.mayHaveCommitted.Store(true)
}

func (r *workRecord) commit() Commit {
	switch {
	case r.hasCommitted.Load():
		return Committed
	case r.mayHaveCommitted.Load():
		return CommitUnknown
	}
	return NotCommitted
}

// refuse is for a loss that the work learns of.
func (r *workRecord) refuse(loss *LockLost) *LockLost {
	r.isCutShort.Store(true)
	return loss.WithCommit(r.commit())
}

// report adds this lock's commits to an error of the work, which can be the loss of another lock.
func (r *workRecord) report(err error) {
	var loss *LockLost
	if errors.As(err, &loss) {
		r.isCutShort.Store(true)
		if details, ok := losses.get(loss); ok {
			details.commit.Store(weightier(loss.Commit(), r.commit()))
		}
	}
}

// atRelease is the error for a loss. Work that has finished may have written without a fence.
func (r *workRecord) atRelease(loss *LockLost, work error) error {
	commit := r.commit()
	if !r.isCutShort.Load() {
		if commit == Committed {
			message := loss.Message + ", but the fenced work is committed: do not repeat it"
			return &LostAfterCommit{Failure{Reason: "LOST_AFTER_COMMIT", Message: message}, loss.Loss()}
		}
		commit = CommitUnknown
	}
	if inner := (*LockLost)(nil); errors.As(work, &inner) && inner != loss {
		commit = weightier(commit, inner.Commit())
	} else if errors.As(work, new(*LostAfterCommit)) {
		commit = Committed
	}
	loss = loss.WithCommit(commit)
	loss.Work = work
	return loss
}
