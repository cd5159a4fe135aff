package apitest

import (
	"context"
	"errors"
	"testing"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

func TestTheContextHasTheCause(t *testing.T) {
	connect(t, fencelock.Options{}).WithLock(context.Background(), "cause", func(ctx context.Context, lock *fencelock.Lock) error {
		takeAway(t, lock)
		<-ctx.Done()
		var lost *fencelock.LockLost
		if !errors.As(context.Cause(ctx), &lost) {
			t.Error(context.Cause(ctx))
		}
		return nil
	})
}
