// Package fencelock offers distributed locks with fencing tokens.
//
//	client, err := fencelock.NewClient(fencelock.Options{Endpoints: "10.0.0.1:3362,10.0.0.2:3362"})
//	...
//	err = client.WithLock(ctx, "invoice/INV-55102", func(ctx context.Context, lock *fencelock.Lock) error {
//		return pay(ctx, lock.Token())
//	})
//
// Holding a lock is never proof that you still hold it: pass Lock.Token to every write, and let the store refuse lower tokens.
//
// All methods can be called from several goroutines.
package fencelock

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Options of a client. The zero value of each selects its default.
type Options struct {
	Endpoints string        // "HOST:PORT,HOST:PORT"; default: FENCELOCK_ENDPOINTS, else 127.0.0.1:3362
	Name      string        // shown to other clients and operators; default: HOST/PID
	TTL       time.Duration // locks are lost this long after the last heartbeat, e.g. when the process dies; default 10 s
	LockDelay time.Duration // after the session expires, nobody can acquire its locks for this time; at most 10 minutes
	Timeout   time.Duration // how long a call waits for an answer, in addition to the wait for a lock; default 5 s

	// TLS: paths of PEM files, and the name in the servers' certificates. Default: FENCELOCK_CA, FENCELOCK_CERT, ...
	CA, Cert, Key, ServerName string

	// The bearer token, or the path of a file with it. Default: FENCELOCK_CREDENTIAL, FENCELOCK_CREDENTIAL_FILE.
	Credential, CredentialFile string
}

// Endpoints joins a list for Options.Endpoints. NewClient refuses an empty list: it does not select the default.
func Endpoints(list ...string) string {
	if text := strings.Join(list, ","); text != "" {
		return text
	}
	return ","
}

// Client has one session with the cluster.
type Client struct {
	backend      backend.Client
	closing      sync.Once
	stateChanged atomic.Pointer[chan struct{}]
	wasConnected atomic.Bool
}

// NewClient checks the options. The first lock opens the connection.
func NewClient(options Options) (*Client, error) {
	if options.TTL < 0 {
		return nil, negativeArgument("TTL")
	}
	if options.LockDelay > 0 && options.LockDelay < time.Millisecond {
		return nil, invalidArgument("LockDelay",
			fmt.Sprintf("LockDelay is only %v: multiply it by a unit such as time.Second", options.LockDelay))
	}
	client := &Client{}
	client.noteState(backend.Idle)
	var err error
	if client.backend, err = newBackend(backend.Options(options), client.noteState); err != nil {
		return nil, publicError(err)
	}
	return client, nil
}

// Close reports the held locks as lost, which cancels their work, and then releases them. It ends all waits, watches and
// elections, and waits for the work of WithLock and Lead, then for the cluster, each for at most Options.Timeout.
func (c *Client) Close() {
	if c.exists() {
		c.closing.Do(c.backend.Close)
	}
}

// A client that NewClient did not return counts as closed.
func (c *Client) exists() bool { return c != nil && c.backend != nil }

// check says why a call cannot start.
func (c *Client) check(ctx context.Context) error {
	if err := checkContext(ctx); err != nil || c.exists() {
		return err
	}
	return publicError(fault.ErrClosed)
}

func checkContext(ctx context.Context) error {
	if ctx == nil {
		return nilArgument("ctx")
	}
	return ctx.Err()
}

// ---- Locks ----

// Forever is a wait without a limit.
const Forever time.Duration = backend.Forever

type lockOptions struct {
	backend.Request
	hasWait bool
	onError func(error)
	invalid error
}

// LockOption is what Wait, OnError, Shared, Permits, Fast, MaxHold and MinHold return.
type LockOption func(*lockOptions)

func newLockOptions(name string, options []LockOption) (lockOptions, error) {
	var o lockOptions
	o.Name, o.Mode, o.Wait = name, wire.Exclusive, Forever
	for _, option := range options {
		if option == nil {
			return o, nilArgument("options")
		}
		option(&o)
	}
	if o.onError == nil {
		o.onError = errorLogger(name)
	}
	return o, o.invalid
}

// Wait limits the wait for the lock; 0: do not wait. The limit of the context applies as well.
func Wait(limit time.Duration) LockOption {
	return func(o *lockOptions) { o.Wait, o.hasWait = clock.Min(o.Wait, limit), true }
}

// OnError receives the errors after which a wait or Lead continues, instead of the log.
func OnError(listener func(error)) LockOption {
	return func(o *lockOptions) { o.onError = listener }
}

// Shared allows other shared holders.
func Shared() LockOption {
	return func(o *lockOptions) { o.Mode = wire.Shared }
}

// Permits makes the lock a semaphore with this many holders. The first holder sets the number.
func Permits(limit uint32) LockOption {
	return func(o *lockOptions) { o.Mode, o.Limit = wire.Counted, limit }
}

// Fast selects the fast tier, on Redis: for work that is only wasted when two clients do it.
func Fast() LockOption {
	return func(o *lockOptions) { o.Tier = wire.Fast }
}

// MaxHold releases the lock when Lock.Progress is not called for this time.
func MaxHold(limit time.Duration) LockOption {
	return func(o *lockOptions) {
		if o.MaxHold = limit; limit < 0 {
			o.invalid = negativeArgument("MaxHold")
		}
	}
}

// MinHold lets nobody else acquire the name for this time after the grant, at most 10 minutes.
func MinHold(limit time.Duration) LockOption {
	return func(o *lockOptions) { o.MinHold = clock.Max(limit, 0) }
}

// Acquire waits for the lock until ctx ends. It returns a *LockTimeout, which names the holder, shortly before the deadline
// of ctx. The lock is held until Release, also after the end of ctx.
//
// The wait outlasts an outage. But a client that has never reached its cluster may have a wrong address: without a
// deadline or the option Wait, it returns *Unavailable after about Options.Timeout.
func (c *Client) Acquire(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	wanted, err := newLockOptions(name, options)
	if err != nil {
		return nil, err
	}
	return c.acquire(ctx, wanted)
}

func (c *Client) acquire(ctx context.Context, wanted lockOptions) (*Lock, error) {
	if err := c.check(ctx); err != nil {
		return nil, err
	}
	wait := wanted.Wait
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		wait = clock.Min(wait, left-clock.Min(left/10, 100*time.Millisecond)) // a margin for the answer
		wanted.hasWait = true
	}
	if wait <= backend.WaitMax {
		return c.request(ctx, wanted, clock.Max(wait, 0))
	}
	limited, cancel := context.WithTimeout(ctx, wait) // a back end takes no such limit
	defer cancel()
	lock, err := c.request(limited, wanted, Forever)
	if err == context.DeadlineExceeded {
		return c.request(ctx, wanted, 0) // for a *LockTimeout that names the holder
	}
	return lock, err
}

func (c *Client) request(ctx context.Context, wanted lockOptions, wait time.Duration) (*Lock, error) {
	lock := &Lock{name: wanted.Name, mode: wanted.Mode, contended: make(chan struct{}), lost: make(chan struct{})}
	var outage *Unavailable
	wanted.Wait, wanted.OnLost, wanted.OnWaiter = wait, lock.lose, func() { close(lock.contended) }
	wanted.OnError = func(err error) error {
		err = publicError(err)
		outage, _ = err.(*Unavailable)
		if !wanted.hasWait && !c.wasConnected.Load() {
			return err
		}
		wanted.onError(err)
		return nil
	}
	hold, err := c.backend.Acquire(ctx, wanted.Request)
	if err == context.DeadlineExceeded && outage != nil && c.State() != Connected {
		return nil, &Unavailable{Failure{Code: outage.Code, Reason: deadlineReason, Message: outage.Message}}
	} else if err != nil {
		return nil, publicError(err)
	}
	c.wasConnected.Store(true)
	lock.hold, lock.grant = hold, hold.Grant()
	if err := ctx.Err(); err != nil { // granted while the wait was cancelled
		_ = lock.ReleaseContext(ctx)
		return nil, err
	}
	return lock, nil
}

// WithLock calls work while it holds the lock. The context of work is cancelled when the lock is lost, with the *LockLost as
// its cause (context.Cause, Go 1.20). WithLock then returns a *LockLost, else what work returns. See Acquire for the wait.
func (c *Client) WithLock(ctx context.Context, name string, work func(context.Context, *Lock) error,
	options ...LockOption) error {
	if work == nil {
		return nilArgument("work")
	}
	lock, err := c.Acquire(ctx, name, options...)
	if err != nil {
		return err
	}
	return lock.run(ctx, work)
}

// IdempotencyKey returns a key for services that cannot check tokens but ignore repeated requests: the same for every client
// that does this piece of work. Neither argument may be empty.
func IdempotencyKey(name, workItem string) string { return escapeKey(name) + "#" + escapeKey(workItem) }

func escapeKey(text string) string {
	var key strings.Builder
	for _, b := range []byte(strings.ReplaceAll(text, "\x00", "\x01")) { // as release 0.1.0 does
		if b > ' ' && b <= '~' && b != '#' && b != '%' {
			key.WriteByte(b)
		} else {
			fmt.Fprintf(&key, "%%%02X", b)
		}
	}
	return key.String()
}
