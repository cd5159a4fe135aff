package apitest

// The obvious use of each call is safe, or is refused.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

func requireRefusal(t *testing.T, err error, field, remedy string) {
	t.Helper()
	var refusal *fencelock.InvalidArgument
	if !errors.As(err, &refusal) || refusal.Field != field || !strings.Contains(refusal.Message, remedy) {
		t.Errorf("got %v instead of a refusal of %s that names %q", err, field, remedy)
	}
}

func TestAJobWithAMinimumHoldRunsOnce(t *testing.T) {
	client, hold := connect(t, fencelock.Options{}), fencelock.MinHold(time.Hour)
	require(t, client.WithLock(context.Background(), t.Name(), noWork, hold), nil)
	require(t, client.WithLock(context.Background(), t.Name(), noWork, hold), fencelock.ErrLockTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Hour) // a deadline is no request to wait
	defer cancel()
	require(t, client.WithLockAll(ctx, fencelock.Set(t.Name(), t.Name()+"/b"), noWork, hold), fencelock.ErrLockTimeout)
}

func TestARequestWithAMinimumHoldCanStillWaitForItsTurn(t *testing.T) {
	client, ctx, hold := connect(t, fencelock.Options{}), context.Background(), fencelock.MinHold(time.Second)
	for name, call := range map[string]func(string) error{
		"wait": func(name string) error {
			return client.WithLock(ctx, name, noWork, hold, fencelock.Wait(fencelock.Forever))
		},
		"newest":  func(name string) error { return client.WithLock(ctx, name, noWork, hold, fencelock.NewestOnly()) },
		"no hold": func(name string) error { return client.WithLock(ctx, name, noWork, fencelock.MinHold(0)) },
		"lead":    func(name string) error { return client.Lead(ctx, name, noWork, hold) },
	} {
		name, call := t.Name()+"/"+name, call
		holder, result := acquire(t, client, name), make(chan error)
		go func() { result <- call(name) }()
		waitForWaiter(t, client, name)
		require(t, holder.Release(), nil)
		require(t, <-result, nil)
	}
}

func TestAHoldTimeWithoutAUnitIsRefused(t *testing.T) {
	client, ctx := connect(t, fencelock.Options{}), context.Background()
	for _, bare := range []time.Duration{1, 300, 300000} {
		requireRefusal(t, errorOf(client.Acquire(ctx, t.Name(), fencelock.MinHold(bare))), "MinHold", "time.Second")
		requireRefusal(t, errorOf(client.Acquire(ctx, t.Name(), fencelock.MaxHold(bare))), "MaxHold", "time.Second")
	}
	for _, rest := range []time.Duration{-time.Second, time.Millisecond, 500 * time.Millisecond} {
		acquire(t, client, fmt.Sprint(t.Name(), rest), fencelock.MinHold(rest))
	}
}

func TestALeaseRefusesProgress(t *testing.T) {
	client := connect(t, fencelock.Options{})
	acquire(t, client, t.Name()+"/session").Progress()
	defer func() {
		err, _ := recover().(error)
		requireRefusal(t, err, "lock", "Extend")
		acquire(t, client, t.Name(), fencelock.Wait(0))
	}()
	_ = client.WithLock(context.Background(), t.Name(), func(_ context.Context, lock *fencelock.Lock) error {
		lock.Progress()
		return nil
	}, fencelock.Lease(time.Hour))
}

func TestAFenceRefusesAnElection(t *testing.T) {
	client, ctx := connect(t, fencelock.Options{}), context.Background()
	election, err := client.NewElection(t.Name(), fencelock.ElectionOptions{})
	require(t, err, nil)
	defer election.Close()
	waitFor(t, "the leadership", func() bool { return election.IsLeader(0) })
	for _, grant := range []fencelock.Grant{election, struct{ *fencelock.Election }{election}} {
		requireRefusal(t, fencelock.ClaimIn(ctx, nil, grant), "lock", "Lead")
		requireRefusal(t, fencelock.Claim(ctx, nil, grant, fencelock.PostgreSQL), "lock", "Lead")
		work := func(context.Context, *sql.Tx) error { return errors.New("the work has run") }
		requireRefusal(t, fencelock.Fenced(ctx, new(sql.DB), grant, work), "lock", "Lead")
	}
	other := acquire(t, client, t.Name()+"/other")
	requireRefusal(t, fencelock.ClaimIn(ctx, nil, other, fencelock.AlsoUnder(election)), "lock", "Lead")
}

func TestTheNextLeadershipWaitsForSlowWork(t *testing.T) {
	client, terms := connect(t, fencelock.Options{}), 0
	err := client.Lead(context.Background(), t.Name(), func(ctx context.Context, lock *fencelock.Lock) error {
		if terms++; terms == 2 {
			return nil
		}
		takeAway(t, lock)
		<-ctx.Done()
		// A candidate would be ahead in the queue.
		require(t, client.WithLock(context.Background(), t.Name(), noWork, fencelock.Wait(time.Minute)), nil)
		return ctx.Err()
	})
	if err != nil || terms != 2 {
		t.Errorf("got %v after %d terms", err, terms)
	}
}

func TestAListenerCanCloseItsElection(t *testing.T) {
	client := connect(t, fencelock.Options{Endpoints: silentEndpoint(t), TTL: time.Second, Timeout: 100 * time.Millisecond})
	elections, closed := make(chan *fencelock.Election), make(chan struct{})
	election, err := client.NewElection(t.Name(), fencelock.ElectionOptions{
		OnError: func(error) { (<-elections).Close(); close(closed) }})
	require(t, err, nil)
	elections <- election
	<-closed
}
