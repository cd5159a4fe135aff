package apitest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

func TestALossIsACancellationOnlyIfTheCallerHasCancelled(t *testing.T) {
	for _, callerCancels := range []bool{false, true} {
		caller, cancel := context.WithCancel(context.Background())
		defer cancel()
		failure := &fs.PathError{Op: "read", Path: "invoices"}
		err := connect(t, fencelock.Options{}).WithLock(caller, t.Name(), func(ctx context.Context, lock *fencelock.Lock) error {
			takeAway(t, lock)
			<-ctx.Done()
			if failure.Err = ctx.Err(); callerCancels {
				cancel()
			}
			return failure
		})
		lost := err.(*fencelock.LockLost)
		for _, err := range []error{lost, lost.WithCommit(fencelock.Committed)} {
			if errors.Is(err, context.Canceled) != callerCancels {
				t.Errorf("the caller has cancelled: %t, but errors.Is says the opposite of: %v", callerCancels, err)
			}
			if !errors.Is(err, failure) || !errors.As(err, new(*fs.PathError)) || lost.Work != failure {
				t.Error("the work's error is hidden:", err)
			}
		}
	}
}

func TestTheLossOfANestedLockIsNoCancellation(t *testing.T) {
	client := connect(t, fencelock.Options{})
	for _, names := range [][]string{{"outer"}, {"inner"}, {"outer", "inner"}} {
		err := client.WithLock(context.Background(), "outer", func(ctx context.Context, _ *fencelock.Lock) error {
			return client.WithLock(ctx, "inner", func(ctx context.Context, _ *fencelock.Lock) error {
				for _, name := range names {
					if err := node.Lose(name); err != nil {
						t.Fatal(err)
					}
				}
				<-ctx.Done()
				return ctx.Err()
			})
		})
		if !errors.Is(err, fencelock.ErrLockLost) || errors.Is(err, context.Canceled) {
			t.Error(names, err)
		}
	}
}

func TestALeaderWhoseClientIsClosedReturnsNoCancellation(t *testing.T) {
	client := connect(t, fencelock.Options{})
	err := client.Lead(context.Background(), t.Name(), func(ctx context.Context, _ *fencelock.Lock) error {
		go client.Close()
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, fencelock.ErrLockLost) || errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestEachErrorMatchesOnlyItsOwnValue(t *testing.T) {
	client := connect(t, fencelock.Options{})
	acquire(t, client, t.Name())
	all := map[error]error{
		fencelock.ErrLockTimeout: errorOf(client.Acquire(context.Background(), t.Name(), fencelock.Wait(0))),
		fencelock.ErrLockLost:    &fencelock.LockLost{},
		fencelock.ErrUnavailable: &fencelock.Unavailable{},
	}
	for own, err := range all {
		for value := range all {
			if errors.Is(fmt.Errorf("wrapped: %w", err), value) != (value == own) {
				t.Errorf("%T and %q", err, value)
			}
		}
	}
}
