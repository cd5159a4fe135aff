package fencelock

// These tests record a commit directly, so that they need no database. tests/fence has the cases on real databases.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

var overdue = fault.Loss{Cause: fault.NoProgress}

// afterALoss runs rest in work that has committed and has then lost its lock. The work returns nil.
func afterALoss(t *testing.T, rest func(context.Context, *Lock)) error {
	_, lock := newGrant(t)
	return lock.run(context.Background(), func(ctx context.Context, lock *Lock) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		lock.record.note(Committed)
		lock.lose(overdue)
		rest(ctx, lock)
		return nil
	})
}

func expectUnfinished(t *testing.T, err error) {
	t.Helper()
	if lost := (*LockLost)(nil); !errors.As(err, &lost) || lost.Commit() != Committed {
		t.Errorf("got %v", err)
	}
}

func TestWorkThatStopsAtItsContextsErrorHasNotFinished(t *testing.T) {
	expectUnfinished(t, afterALoss(t, func(ctx context.Context, _ *Lock) { _ = ctx.Err() }))
}

func TestOuterWorkStopsWithItsInnerWork(t *testing.T) {
	client, outer := newGrant(t)
	expectUnfinished(t, outer.run(context.Background(), func(ctx context.Context, _ *Lock) error {
		return client.WithLock(ctx, t.Name()+"/inner", func(ctx context.Context, _ *Lock) error {
			for ctx.Err() == nil {
				outer.record.note(Committed)
				outer.lose(overdue)
			}
			return nil
		})
	}))
}

func TestTheLossOfAnOuterLockKeepsWhatInnerWorkHasCommitted(t *testing.T) {
	client, outer := newGrant(t)
	expectUnfinished(t, outer.run(context.Background(), func(ctx context.Context, _ *Lock) error {
		return client.WithLock(ctx, t.Name()+"/inner", func(_ context.Context, inner *Lock) error {
			inner.record.note(Committed)
			outer.lose(overdue)
			return outer.cause // as context.Cause returns it
		})
	}))
}

func TestWorkThatStopsForLackOfTimeHasNotFinished(t *testing.T) {
	client, _ := newGrant(t)
	check := func(needs []time.Duration, options ...LockOption) error {
		return client.WithLock(context.Background(), t.Name()+"/margin", func(_ context.Context, lock *Lock) error {
			lock.record.note(Committed)
			for _, need := range needs {
				_ = lock.Check(need)
			}
			return nil
		}, options...)
	}
	const day = 24 * time.Hour
	expectUnfinished(t, check([]time.Duration{day, 0}))
	if err := check([]time.Duration{day, time.Second}); err != nil {
		t.Errorf("after a later check that has passed: %v", err)
	}
	if err := check([]time.Duration{day}, Lease(time.Hour)); err != nil {
		t.Errorf("under a lease: %v", err)
	}
}

func TestWorkHasFinishedIfOnlyItsDriverHasAsked(t *testing.T) {
	err := afterALoss(t, func(ctx context.Context, lock *Lock) {
		lock.record.openFences.Add(1)
		defer lock.record.openFences.Add(-1)
		_ = ctx.Err()
	})
	if !errors.Is(err, ErrLostAfterCommit) {
		t.Errorf("got %v", err)
	}
}
