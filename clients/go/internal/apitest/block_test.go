package apitest

// These tests need no database. tests/fence/transactions has the cases that all languages share, on real ones.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

// fakeDB accepts every statement, like a pool of pgx. Its commits return commitError.
type fakeDB struct{ commitError error }

type fakeTx struct{ fakeDB }

func (db fakeDB) Begin(ctx context.Context) (fakeTx, error)              { return fakeTx{db}, ctx.Err() }
func (fakeTx) Exec(ctx context.Context, _ string, _ ...any) (int, error) { return 0, ctx.Err() }
func (tx fakeTx) Commit(context.Context) error                           { return tx.commitError }
func (fakeTx) Rollback(context.Context) error                            { return nil }

func (db fakeDB) transact(ctx context.Context, lock fencelock.Grant, work func() error, options ...fencelock.FenceOption) error {
	return fencelock.FencedPgx(ctx, db, lock, func(context.Context, fakeTx) error { return work() }, options...)
}

func commit(ctx context.Context, lock fencelock.Grant, options ...fencelock.FenceOption) error {
	return fakeDB{}.transact(ctx, lock, func() error { return nil }, options...)
}

type plainToken struct{}

func (plainToken) Name() string  { return "plain" }
func (plainToken) Token() uint64 { return 5 }

// lose returns when the block's context has ended.
func lose(ctx context.Context, t *testing.T, lock *fencelock.Lock) {
	takeAway(t, lock)
	<-ctx.Done()
}

type retries string

const byDefault, withOption, never retries = "true true", "false true", "false false"

func requireLoss(t *testing.T, err error, commit fencelock.Commit, expected retries) {
	t.Helper()
	lost, ok := errors.AsType[*fencelock.LockLost](err)
	if !ok {
		t.Fatalf("no loss: %v", err)
	}
	got := retries(fmt.Sprint(fencelock.IsRetryable(err), fencelock.IsRetryableAfterCommit(err)))
	if lost.Commit() != commit || got != expected {
		t.Fatalf("got %s, %s instead of %s, %s: %v", lost.Commit(), got, commit, expected, err)
	}
}

func TestHowABlockEndsAfterALoss(t *testing.T) {
	client := connect(t, fencelock.Options{})
	for name, each := range map[string]struct {
		commit  fencelock.Commit
		retries retries
		work    func(ctx context.Context, lock *fencelock.Lock, lose func()) error
	}{
		"stops at its context": {fencelock.CommitUnknown, byDefault, func(ctx context.Context, _ *fencelock.Lock, lose func()) error {
			lose()
			return ctx.Err()
		}},
		"returns nil": {fencelock.CommitUnknown, withOption, func(_ context.Context, _ *fencelock.Lock, lose func()) error {
			lose()
			return nil
		}},
		"stops before its fence": {fencelock.NotCommitted, byDefault, func(ctx context.Context, _ *fencelock.Lock, lose func()) error {
			lose()
			return commit(ctx, plainToken{})
		}},
		"stops before its commit": {fencelock.NotCommitted, byDefault, func(ctx context.Context, lock *fencelock.Lock, lose func()) error {
			return fakeDB{}.transact(ctx, lock, func() error { lose(); return nil })
		}},
		"checks in its transaction": {fencelock.CommitUnknown, byDefault, func(ctx context.Context, lock *fencelock.Lock, lose func()) error {
			return fakeDB{}.transact(ctx, lock, func() error { lose(); return lock.Check(0) })
		}},
		"commits without an answer": {fencelock.CommitUnknown, withOption, func(ctx context.Context, lock *fencelock.Lock, lose func()) error {
			defer lose()
			return fakeDB{io.EOF}.transact(ctx, lock, func() error { return nil })
		}},
		"commits in another context": {fencelock.Committed, withOption, func(ctx context.Context, lock *fencelock.Lock, lose func()) error {
			require(t, commit(context.Background(), lock), nil)
			lose()
			return ctx.Err()
		}},
		"commits under a plain token": {fencelock.Committed, withOption, func(ctx context.Context, _ *fencelock.Lock, lose func()) error {
			require(t, commit(context.WithoutCancel(ctx), plainToken{}), nil)
			lose()
			return ctx.Err()
		}},
		"commits under an inner lock": {fencelock.Committed, withOption, func(ctx context.Context, _ *fencelock.Lock, lose func()) error {
			return client.WithLock(ctx, "inner", func(ctx context.Context, inner *fencelock.Lock) error {
				require(t, commit(context.Background(), inner), nil)
				lose()
				<-ctx.Done()
				return ctx.Err()
			})
		}},
	} {
		err := client.WithLock(t.Context(), name, func(ctx context.Context, lock *fencelock.Lock) error {
			return each.work(ctx, lock, func() { lose(ctx, t, lock) })
		})
		requireLoss(t, err, each.commit, each.retries)
	}
}

func TestTheCauseOfTheContextLearnsOfTheCommit(t *testing.T) {
	var cause error
	_ = connect(t, fencelock.Options{}).WithLock(t.Context(), t.Name(), func(ctx context.Context, lock *fencelock.Lock) error {
		require(t, commit(ctx, lock), nil)
		lose(ctx, t, lock)
		cause = context.Cause(ctx)
		return ctx.Err()
	})
	requireLoss(t, cause, fencelock.Committed, withOption)
}

func TestAnOuterCommitCountsOnlyOnceTheLossLeavesTheOuterBlock(t *testing.T) {
	client := connect(t, fencelock.Options{})
	members := []error{&fencelock.LockLost{}, nil}
	err := client.WithLock(t.Context(), "job", func(ctx context.Context, job *fencelock.Lock) error {
		require(t, commit(ctx, job), nil)
		members[1] = client.WithLock(ctx, "account", func(ctx context.Context, account *fencelock.Lock) error {
			lose(ctx, t, account)
			return commit(ctx, account, fencelock.AlsoUnder(job))
		})
		requireLoss(t, members[1], fencelock.NotCommitted, byDefault)
		return fmt.Errorf("the job: %w", errors.Join(members...))
	})
	for _, each := range append(members, err) {
		requireLoss(t, each, fencelock.Committed, withOption)
	}
}

func TestABlockThatEndsWithAnOpenTransactionIsNotRepeated(t *testing.T) {
	isOpen, mayCommit, result := make(chan struct{}), make(chan struct{}), make(chan error)
	err := connect(t, fencelock.Options{}).WithLock(t.Context(), t.Name(), func(ctx context.Context, lock *fencelock.Lock) error {
		go func() {
			result <- fakeDB{}.transact(context.WithoutCancel(ctx), plainToken{}, func() error {
				close(isOpen)
				<-mayCommit
				return nil
			})
		}()
		<-isOpen
		lose(ctx, t, lock)
		return ctx.Err()
	})
	requireLoss(t, err, fencelock.CommitUnknown, withOption)
	close(mayCommit)
	require(t, <-result, nil)
	requireLoss(t, err, fencelock.Committed, withOption)
}

func TestAFailedCheckOfAHealthyLockChangesNothing(t *testing.T) {
	client := connect(t, fencelock.Options{})
	work := func(_ context.Context, lock *fencelock.Lock) error {
		requireLoss(t, lock.Check(time.Hour), fencelock.CommitUnknown, byDefault)
		return nil
	}
	require(t, client.WithLock(t.Context(), t.Name(), work), nil)
	require(t, client.Lead(t.Context(), t.Name(), work), nil)
}

func TestAContextDoesNotKeepItsEndedBlock(t *testing.T) {
	var kept context.Context
	var ended weak.Pointer[fencelock.Lock]
	require(t, connect(t, fencelock.Options{}).WithLock(t.Context(), t.Name(), func(ctx context.Context, lock *fencelock.Lock) error {
		kept, ended = context.WithoutCancel(ctx), weak.Make(lock)
		return nil
	}), nil)
	waitFor(t, "the collection of the lock", func() bool {
		runtime.GC()
		return ended.Value() == nil
	})
	require(t, commit(kept, plainToken{}), nil)
}

func TestAReleasedLockStaysReadableAndIsRefusedForGood(t *testing.T) {
	client := connect(t, fencelock.Options{})
	for _, kind := range []fencelock.LockOption{fencelock.Permits(3), fencelock.Lease(time.Hour)} {
		lock := acquire(t, client, t.Name(), kind)
		values := func() []any {
			return []any{lock.Name(), lock.Token(), lock.FastToken(), lock.Mode(), lock.Members(), lock.Slots(), lock.LeaseID()}
		}
		before := values()
		require(t, lock.Release(), nil)
		if after := values(); !reflect.DeepEqual(before, after) {
			t.Error(before, after)
		}
		requireLoss(t, lock.Check(0), fencelock.CommitUnknown, never)
		err := commit(t.Context(), lock)
		requireLoss(t, err, fencelock.NotCommitted, never)
		if !strings.Contains(err.Error(), "this program has released it") {
			t.Error(err)
		}
	}
}

func TestALossThatOnlyTheReleaseFindsIsNoMistake(t *testing.T) {
	client := connect(t, fencelock.Options{})
	lock := acquire(t, client, t.Name(), fencelock.Lease(time.Hour))
	takeAway(t, lock) // The holder of a lease is not told.
	requireLoss(t, lock.Release(), fencelock.CommitUnknown, withOption)
	requireLoss(t, client.ReleaseLease(t.Context(), t.Name(), lock.LeaseID()), fencelock.CommitUnknown, withOption)
	requireLoss(t, commit(t.Context(), lock), fencelock.NotCommitted, byDefault)
}

func TestTheOutermostLossOfEachChainDecides(t *testing.T) {
	fake := &fencelock.LockLost{}
	committed := fake.WithCommit(fencelock.Committed)
	requireLoss(t, fake.WithCommit(fencelock.CommitUnknown), fencelock.CommitUnknown, byDefault)
	requireLoss(t, &fencelock.LockLost{Work: committed}, fencelock.CommitUnknown, byDefault)
	requireLoss(t, fmt.Errorf("%w: %w", stateError("40001"), committed), fencelock.Committed, withOption)
	requireLoss(t, errors.Join(fake, fmt.Errorf("wrapped: %w", errors.Join(io.EOF, committed))), fencelock.CommitUnknown, withOption)
	committed.Work = stateError("FL001")
	requireLoss(t, committed, fencelock.Committed, withOption)
}
