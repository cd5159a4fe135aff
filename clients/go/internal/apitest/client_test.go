// What only Go has. The conformance suite has the rest.
package apitest

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/fencelock/fencelock/clients/go/fencelocktest"
	"github.com/fencelock/fencelock/clients/go/internal/checkout"
)

var node *fencelocktest.Node

// The tests share a cluster, and each has names of its own.
func TestMain(m *testing.M) {
	checkout.UsePrograms()
	var err error
	if node, err = fencelocktest.Start(); err != nil {
		log.Fatal(err)
	}
	code := m.Run()
	node.Close()
	os.Exit(code)
}

func connect(t *testing.T, options fencelock.Options) *fencelock.Client {
	if options.Endpoints == "" {
		options.Endpoints = node.Endpoints
	}
	if options.Timeout == 0 {
		options.Timeout = time.Minute
	}
	client, err := fencelock.NewClient(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func acquire(t *testing.T, client *fencelock.Client, name string, options ...fencelock.LockOption) *fencelock.Lock {
	lock, err := client.Acquire(context.Background(), name, options...)
	if err != nil {
		t.Fatal(err)
	}
	return lock
}

func waitFor(t *testing.T, what string, condition func() bool) {
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited a minute for: %s", what)
		}
	}
}

func waitForWaiter(t *testing.T, client *fencelock.Client, name string) {
	waitFor(t, "a waiter", func() bool {
		found, err := client.Describe(context.Background(), name)
		return err == nil && found.WaiterCount > 0
	})
}

func takeAway(t *testing.T, lock *fencelock.Lock) {
	if err := node.Lose(lock.Name()); err != nil {
		t.Error(err)
	}
}

func TestALossCancelsTheWork(t *testing.T) {
	client := connect(t, fencelock.Options{})
	failure := errors.New("payment refused")
	err := client.WithLock(context.Background(), "taken", func(ctx context.Context, lock *fencelock.Lock) error {
		if err := lock.Check(time.Hour); err == nil || !strings.Contains(err.Error(), "but 1 h are needed") {
			t.Error(err)
		}
		takeAway(t, lock)
		<-ctx.Done()
		if err := lock.Check(0); err == nil || !strings.Contains(err.Error(), "(test-node: lost for a test)") {
			t.Error(err)
		}
		return failure
	})
	var lost *fencelock.LockLost
	if !errors.As(err, &lost) || !errors.Is(err, failure) || !strings.Contains(err.Error(), "operator") {
		t.Fatal(err)
	}
	if err := client.WithLock(context.Background(), "taken", func(context.Context, *fencelock.Lock) error {
		return failure
	}); err != failure {
		t.Fatal(err)
	}
}

func TestTheContextEndsTheWait(t *testing.T) {
	client := connect(t, fencelock.Options{})
	lock := acquire(t, client, "busy")
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		waitForWaiter(t, client, "busy")
		cancel()
	}()
	if _, err := client.Acquire(ctx, "busy"); err != context.Canceled {
		t.Fatal(err)
	}
	ctx, cancel = context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	if _, err := client.Acquire(ctx, "busy"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	lock.Release()
	acquire(t, client, "busy") // nobody is left in the queue
}

// endsAtGrant is cancelled as soon as the name has a holder. Use it with Wait: an unlimited wait asks a derived context.
type endsAtGrant struct {
	context.Context
	observer *fencelock.Client
	name     string
}

func (c endsAtGrant) Err() error {
	if found, err := c.observer.Describe(context.Background(), c.name); err == nil && len(found.Holders) > 0 {
		return context.Canceled
	}
	return nil
}

func TestAGrantWithAMinimumHoldCountsAfterALateCancel(t *testing.T) {
	client := connect(t, fencelock.Options{})
	ctx := endsAtGrant{context.Background(), connect(t, fencelock.Options{}), t.Name()}
	if _, err := client.Acquire(ctx, t.Name(), fencelock.MinHold(time.Hour), fencelock.Wait(time.Minute)); err != nil {
		t.Fatal(err)
	}
}

func TestASilentEndpointIsNamed(t *testing.T) {
	if fencelock.Native {
		t.Skip("libfencelock has its own messages")
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	client := connect(t, fencelock.Options{Endpoints: silent.Addr().String(), TTL: time.Second, Timeout: time.Second / 2})
	waitFor(t, "the address in the error", func() bool {
		_, err := client.Acquire(context.Background(), t.Name())
		return strings.Contains(err.Error(), silent.Addr().String())
	})
}

func TestCloseCancelsTheWorkAndEndsLead(t *testing.T) {
	client, other := connect(t, fencelock.Options{TTL: time.Hour}), connect(t, fencelock.Options{})
	manual := acquire(t, client, "closing/manual")
	err := client.Lead(context.Background(), "closing", func(ctx context.Context, _ *fencelock.Lock) error {
		go client.Close()
		<-ctx.Done()
		_, err := other.Acquire(context.Background(), "closing", fencelock.Wait(300*time.Millisecond))
		if !errors.As(err, new(*fencelock.LockTimeout)) {
			t.Error("released before the work has stopped:", err)
		}
		return ctx.Err()
	})
	acquire(t, other, "closing", fencelock.Wait(30*time.Second))
	var lost *fencelock.LockLost
	if !errors.As(err, &lost) || lost.Loss.Cause != fencelock.LostClientClosed || lost.Work != context.Canceled {
		t.Fatal(err)
	}
	if err := manual.Release(); err != nil {
		t.Fatal(err)
	}
}

func TestCloseWaitsForWorkUntilTheTimeoutOrTheTTL(t *testing.T) {
	const limit = 3 * time.Second
	for name, options := range map[string]fencelock.Options{
		"timeout": {Timeout: limit, TTL: time.Hour}, "ttl": {Timeout: time.Hour, TTL: limit},
	} {
		client := connect(t, options)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := client.WithLock(context.Background(), t.Name(), func(context.Context, *fencelock.Lock) error {
				start, took := time.Now(), make(chan time.Duration, 1)
				go func() {
					client.Close()
					took <- time.Since(start)
				}()
				select {
				case waited := <-took:
					if waited < limit/2 {
						t.Errorf("Close waited for only %v", waited)
					}
				case <-time.After(10 * limit):
					t.Error("Close still waits for the work")
				}
				return nil
			})
			if !errors.As(err, new(*fencelock.LockLost)) {
				t.Errorf("WithLock returned %v", err)
			}
		})
	}
}

func TestTheEndOfALeaseCancelsTheWorkOfAClosedClient(t *testing.T) {
	t.Parallel()
	client := connect(t, fencelock.Options{})
	err := client.WithLock(context.Background(), t.Name(), func(ctx context.Context, _ *fencelock.Lock) error {
		client.Close()
		<-ctx.Done()
		return nil
	}, fencelock.Lease(8*time.Second), fencelock.NewestOnly())
	if lost, ok := err.(*fencelock.LockLost); !ok || lost.Loss.Cause != fencelock.LostLeaseEnded {
		t.Fatal(err)
	}
}

func TestCloseCompletesTheReleaseOfALease(t *testing.T) {
	client := connect(t, fencelock.Options{})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = acquire(t, client, t.Name(), fencelock.Lease(time.Hour)).ReleaseContext(ctx)
	client.Close()
	acquire(t, connect(t, fencelock.Options{}), t.Name(), fencelock.Wait(0))
}

func TestASettingThatDisablesHTTP2IsNamed(t *testing.T) {
	if fencelock.Native {
		t.Skip("only net/http reads it")
	}
	t.Setenv("GODEBUG", "http2client=0")
	client := connect(t, fencelock.Options{Timeout: 500 * time.Millisecond})
	waitFor(t, "an error that names it", func() bool {
		_, err := client.Describe(context.Background(), t.Name())
		return err != nil && strings.Contains(err.Error(), "GODEBUG")
	})
}

func TestAClosedClientLeavesNoGoroutine(t *testing.T) {
	pprof.Do(context.Background(), pprof.Labels("test", t.Name()), func(context.Context) {
		client := connect(t, fencelock.Options{Endpoints: fencelock.Endpoints(silentEndpoint(t), node.Endpoints)})
		acquire(t, client, t.Name())
		if _, err := client.NewElection(t.Name(), fencelock.ElectionOptions{}); err != nil {
			t.Fatal(err)
		}
		waitForWaiter(t, client, t.Name())
		client.Close()
	})
	waitFor(t, "the end of its goroutines", func() bool {
		var stacks strings.Builder
		return pprof.Lookup("goroutine").WriteTo(&stacks, 1) == nil && !strings.Contains(stacks.String(), `"`+t.Name())
	})
}

func TestARefusedElectionCanBeClosed(t *testing.T) {
	election, err := connect(t, fencelock.Options{}).NewElection("", fencelock.ElectionOptions{})
	defer election.Close()
	if !errors.As(err, new(*fencelock.InvalidArgument)) {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestWrongArgumentsAreNamed(t *testing.T) {
	client, ctx := connect(t, fencelock.Options{}), context.Background()
	for field, err := range map[string]error{
		"name":      errorOf(client.Acquire(ctx, "a\x00b")),
		"ctx":       errorOf(client.Acquire(nil, "a")),
		"options":   errorOf(client.Acquire(ctx, "a", nil)),
		"MaxHold":   errorOf(client.Acquire(ctx, "a", fencelock.MaxHold(-time.Second))),
		"TTL":       errorOf(fencelock.NewClient(fencelock.Options{TTL: -time.Second})),
		"LockDelay": errorOf(fencelock.NewClient(fencelock.Options{Endpoints: node.Endpoints, LockDelay: 30})),
		"endpoints": errorOf(fencelock.NewClient(fencelock.Options{Endpoints: fencelock.Endpoints()})),
		"value":     errorOf(client.Acquire(ctx, "a", fencelock.Value("a\x00b"))),
		"lease_ms":  errorOf(client.Acquire(ctx, "a", fencelock.Lease(0))),
		"mode":      errorOf(client.AcquireAll(ctx, []fencelock.Member{{Name: "a", Mode: "read"}})),
		"work":      client.WithLock(ctx, "a", nil),
		"handle":    client.Watch(ctx, "a", nil),
		"lock":      (*fencelock.Lock)(nil).Release(),
	} {
		if invalid, ok := err.(*fencelock.InvalidArgument); !ok || invalid.Field != field {
			t.Error(field, err)
		}
	}
	acquire(t, client, "a week", fencelock.Wait(7*24*time.Hour))
}

func silentEndpoint(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

func TestAClientLeavesASilentEndpointOfItsList(t *testing.T) {
	list := fencelock.Endpoints(silentEndpoint(t), silentEndpoint(t), node.Endpoints)
	acquire(t, connect(t, fencelock.Options{Endpoints: list}), t.Name())
}

func TestAClusterThatWasNeverReachedFailsAnAcquireButNotACandidate(t *testing.T) {
	client := connect(t, fencelock.Options{Endpoints: silentEndpoint(t), TTL: time.Second, Timeout: 100 * time.Millisecond})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if _, err := client.Acquire(ctx, "a"); !errors.As(err, new(*fencelock.Unavailable)) {
		t.Fatal(err)
	}
	var reported error
	limited, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	if _, err := client.Acquire(limited, "a"); !errors.As(err, new(*fencelock.Unavailable)) {
		t.Fatal(err)
	} else if deadline, _ := limited.Deadline(); time.Until(deadline) > time.Second {
		t.Fatal("the wait ended early")
	}
	err := client.Lead(ctx, "a", func(context.Context, *fencelock.Lock) error { return nil },
		fencelock.OnError(func(err error) { reported = err; cancel() }))
	if err != context.Canceled || !errors.As(reported, new(*fencelock.Unavailable)) {
		t.Fatal(err, reported)
	}
}

func TestAPlainWaitContinuesWhenItsClusterStops(t *testing.T) {
	own := fencelocktest.New(t)
	client := connect(t, fencelock.Options{Endpoints: own.Endpoints, Timeout: 100 * time.Millisecond})
	acquire(t, client, "a", fencelock.Wait(time.Minute))
	own.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if _, err := client.Acquire(ctx, "a", fencelock.OnError(func(error) { cancel() })); err != context.Canceled {
		t.Fatal(err)
	}
}

func TestQueriesNeedNoThreadsAndEndWithTheirContext(t *testing.T) {
	client := connect(t, fencelock.Options{Endpoints: silentEndpoint(t), Timeout: time.Hour})
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	threads := pprof.Lookup("threadcreate")
	before := threads.Count()
	var all sync.WaitGroup
	for i := 0; i < 5000; i++ {
		all.Add(1)
		go func() {
			defer all.Done()
			if _, err := client.Describe(ctx, "a"); err != context.DeadlineExceeded {
				t.Error(err)
			}
		}()
	}
	all.Wait()
	if more := threads.Count() - before; more > 300 {
		t.Fatal(more, "new threads")
	}
}

func TestASlowWatchDelaysNoLockAndMissesNoEvent(t *testing.T) {
	const grants = 2500
	client, complete, seen := connect(t, fencelock.Options{}), errors.New("complete"), 0
	err := client.Watch(context.Background(), "slow", func(event fencelock.Event) error {
		if event.Kind == fencelock.CaughtUp && seen == 0 {
			var all sync.WaitGroup
			for i := 0; i < 50; i++ {
				all.Add(1)
				go func() {
					defer all.Done()
					for k := 0; k < grants/50; k++ {
						acquire(t, client, "slow", fencelock.Shared())
					}
				}()
			}
			all.Wait()
		} else if seen++; seen == grants {
			return complete
		}
		return nil
	})
	if err != complete {
		t.Fatal(err)
	}
}

func TestLeadersFollowEachOther(t *testing.T) {
	a, b := connect(t, fencelock.Options{Name: "a"}), connect(t, fencelock.Options{Name: "b"})
	ctx, cancel := context.WithCancel(context.Background())
	leaders := make(chan *fencelock.Lock, 4) // a candidate may still win while its context ends
	ended := make(chan error, 2)
	lead := func(client *fencelock.Client) {
		ended <- client.Lead(ctx, "leader", func(ctx context.Context, lock *fencelock.Lock) error {
			leaders <- lock
			<-ctx.Done()
			return ctx.Err()
		})
	}
	go lead(a)
	first := <-leaders
	go lead(b)
	waitForWaiter(t, a, "leader")
	takeAway(t, first)
	second := <-leaders
	waitForWaiter(t, a, "leader") // the first leader is a candidate again
	takeAway(t, second)
	if third := <-leaders; third.Token() <= second.Token() || second.Token() <= first.Token() {
		t.Error(first.Token(), second.Token(), third.Token())
	}
	waitForWaiter(t, a, "leader") // until then, the second leader would return its loss
	cancel()
	for i := 0; i < 2; i++ {
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}
