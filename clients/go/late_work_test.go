package fencelock

// These tests cover events between a grant and the start of its work. They use internal calls, because no public call
// can pause at that point.

import (
	"context"
	"errors"
	"testing"
	"time"
)

func newGrant(t *testing.T) (*Client, *Lock) {
	client, err := NewClient(Options{TTL: time.Hour, Timeout: time.Minute}) // TestMain has set the endpoints
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	lock, err := client.Acquire(context.Background(), t.Name())
	if err != nil {
		t.Fatal(err)
	}
	return client, lock
}

func TestNoWorkStartsUnderALostLock(t *testing.T) {
	client, lock := newGrant(t)
	client.Close()
	err := lock.run(context.Background(), func(context.Context, *Lock) error {
		t.Error("the work has run")
		return nil
	})
	if !errors.As(err, new(*LockLost)) {
		t.Errorf("got %v", err)
	}
}

func TestALeadershipThatIsLostBeforeItsStartEnds(t *testing.T) {
	client, _ := newGrant(t)
	lock, err := client.Acquire(context.Background(), t.Name()+"/lost", MaxHold(300*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	<-lock.Lost()
	e := &Election{client: client}
	if e.lead(context.Background(), &term{lock, make(chan struct{})}); e.IsLeader(0) || e.Token() != 0 {
		t.Error("the election still leads")
	}
}

func TestABlockedOnErrorHoldsUpNoWait(t *testing.T) {
	first, calls := errors.New("first"), make(chan error)
	wanted := lockOptions{onError: func(err error) { calls <- err }}
	betweenWaits := wanted.detachOnError()
	wanted.onError(first)
	wanted.onError(errors.New("dropped"))
	last := errors.New("last")
	go betweenWaits(last)
	if a, b := <-calls, <-calls; a != first || b != last {
		t.Errorf("got %v and %v", a, b)
	}
}

// racingContext is a context that calls afterCheck just after each call of Err.
type racingContext struct {
	context.Context
	afterCheck func()
}

func (c racingContext) Err() error {
	defer c.afterCheck()
	return c.Context.Err()
}

func TestNoLeadershipOutlastsAClose(t *testing.T) {
	for _, closed := range []string{"client", "election", "election after the first check"} {
		client, lock := newGrant(t)
		ctx, stop := context.WithCancel(context.Background())
		e := &Election{client: client, stop: stop}
		switch closed {
		case "client":
			client.Close()
		case "election":
			e.Close()
		default:
			ctx = racingContext{ctx, e.Close}
		}
		e.lead(ctx, &term{lock, make(chan struct{})})
		if lock.Remaining() > 0 {
			t.Fatalf("the leadership outlasts the close of the %s", closed)
		}
	}
}

func TestAClosingClientLeadsUntilItsWorkHasEnded(t *testing.T) {
	client, _ := newGrant(t)
	rival, err := NewClient(Options{TTL: time.Hour, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer rival.Close()
	name := t.Name() + "/leader"
	err = client.Lead(context.Background(), name, func(ctx context.Context, _ *Lock) error {
		go client.Close()
		<-ctx.Done()
		if _, err := rival.Acquire(context.Background(), name, Wait(300*time.Millisecond)); !errors.Is(err, ErrLockTimeout) {
			t.Errorf("the rival got %v while the work ran", err)
		}
		return ctx.Err()
	})
	if !errors.Is(err, ErrLockLost) {
		t.Errorf("got %v", err)
	}
}
