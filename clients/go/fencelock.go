// Package fencelock offers distributed locks with fencing tokens.
//
//	client, err := fencelock.NewClient(fencelock.Options{Endpoints: "10.0.0.1:3362,10.0.0.2:3362"})
//	...
//	err = client.WithLock(ctx, "invoice/INV-55102", func(ctx context.Context, lock *fencelock.Lock) error {
//		return pay(ctx, lock.Token())
//	})
//
// Heartbeats run on a native thread, so neither a busy program nor the garbage collector loses a lock. Holding a lock is
// never proof that you still hold it: pass Lock.Token to every write, and let the store refuse lower tokens.
//
// All methods can be called from several goroutines.
package fencelock

/*
#cgo LDFLAGS: ${SRCDIR}/libfencelock.a
#include <stdlib.h>
#include "callbacks.h"

static void new_client(const char *endpoints, struct fl_client_options options, struct fl_client_tls tls,
                       struct fl_client **client, struct fl_error_info *error)
{
	if (tls.ca != NULL || tls.cert != NULL || tls.key != NULL || tls.server_name != NULL)
		options.tls = &tls;
	(void)!fl_client_new(endpoints, &options, client, error);
}
*/
import "C"

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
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

// Client has one session with the cluster.
type Client struct {
	mutex        sync.Mutex // held during each use of `handle`; none waits for the network
	handle       *C.struct_fl_client
	life         *call // ends when the client is closed
	closing      sync.Once
	elections    sync.Map // the keys are those that are open
	stateChanged atomic.Pointer[chan struct{}]
	wasConnected atomic.Bool
}

// NewClient checks the options and starts the client's threads. The first lock opens the connection.
func NewClient(options Options) (*Client, error) {
	if options.TTL < 0 {
		return nil, negativeArgument("TTL")
	}
	if options.LockDelay > 0 && options.LockDelay < time.Millisecond {
		return nil, invalidArgument("LockDelay",
			fmt.Sprintf("LockDelay is only %v: multiply it by a unit such as time.Second", options.LockDelay))
	}
	var texts []*C.char
	text := func(value string) *C.char {
		if value == "" {
			return nil
		}
		texts = append(texts, newText(value))
		return texts[len(texts)-1]
	}
	defer func() {
		for _, t := range texts {
			free(t)
		}
	}()
	client := &Client{}
	client.life = client.newCall(nil)
	client.noteState(Idle)
	var info C.struct_fl_error_info
	C.new_client(text(options.Endpoints), C.struct_fl_client_options{
		name:            text(options.Name),
		ttl_ms:          milliseconds(options.TTL),
		lock_delay_ms:   milliseconds(options.LockDelay),
		timeout_ms:      milliseconds(options.Timeout),
		credential:      text(options.Credential),
		credential_file: text(options.CredentialFile),
		on_state:        callback(C.fencelockState),
		ctx:             client.life.key,
	}, C.struct_fl_client_tls{
		ca: text(options.CA), cert: text(options.Cert), key: text(options.Key), server_name: text(options.ServerName),
	}, &client.handle, &info)
	if err := newError(&info); err != nil {
		client.life.free()
		return nil, err
	}
	return client, nil
}

// Close reports the held locks as lost, which cancels their work, and then releases them. It ends all waits, watches and
// elections, and waits for the work of WithLock and Lead, then for the cluster, each for at most Options.Timeout.
func (c *Client) Close() {
	if c == nil || c.life == nil {
		return
	}
	c.closing.Do(func() {
		if C.fl_client_close_async(c.handle, onDone, c.life.key) == C.FL_OK {
			<-c.life.done
		} else {
			C.fl_client_close(c.handle) // out of memory
		}
		c.mutex.Lock()
		handle := c.handle
		c.handle = nil
		c.mutex.Unlock()
		c.elections.Range(func(election, _ any) bool {
			election.(*Election).Close()
			return true
		})
		C.fl_client_free(handle)
		c.life.free()
	})
}

// withHandle does nothing after Close.
func (c *Client) withHandle(use func()) {
	if c == nil {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.handle != nil {
		use()
	}
}

// ---- Locks ----

// Forever is a wait without a limit.
const Forever time.Duration = math.MaxInt64

// The native library takes no longer limit. Go's own timer ends such a wait.
const nativeWaitMax = 24 * time.Hour

type nativeLockOptions = C.struct_fl_acquire_options

type lockOptions struct {
	nativeLockOptions
	wait    time.Duration
	hasWait bool
	onError func(error)
	invalid error
}

// LockOption is what Wait, OnError, Shared, Permits, Fast, MaxHold and MinHold return.
type LockOption func(*lockOptions)

func newLockOptions(name string, options []LockOption) (lockOptions, error) {
	o := lockOptions{wait: Forever, nativeLockOptions: nativeLockOptions{mode: C.FL_EXCLUSIVE,
		on_lost: callback(C.fencelockLost), on_waiter: callback(C.fencelockWaiter), on_wait_error: callback(C.fencelockWaitError)}}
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
	return func(o *lockOptions) { o.wait, o.hasWait = shorter(o.wait, limit), true }
}

// OnError receives the errors after which a wait or Lead continues, instead of the log.
func OnError(listener func(error)) LockOption {
	return func(o *lockOptions) { o.onError = listener }
}

// Shared allows other shared holders.
func Shared() LockOption {
	return func(o *lockOptions) { o.mode = C.FL_SHARED }
}

// Permits makes the lock a semaphore with this many holders. The first holder sets the number.
func Permits(limit uint32) LockOption {
	return func(o *lockOptions) { o.mode, o.limit = C.FL_COUNTED, C.uint32_t(limit) }
}

// Fast selects the fast tier, on Redis: for work that is only wasted when two clients do it.
func Fast() LockOption {
	return func(o *lockOptions) { o.tier = C.FL_FAST }
}

// MaxHold releases the lock when Lock.Progress is not called for this time.
func MaxHold(limit time.Duration) LockOption {
	return func(o *lockOptions) {
		if o.max_hold_ms = milliseconds(limit); limit < 0 {
			o.invalid = negativeArgument("MaxHold")
		}
	}
}

// MinHold lets nobody else acquire the name for this time after the grant, at most 10 minutes.
func MinHold(limit time.Duration) LockOption {
	return func(o *lockOptions) { o.min_hold_ms = milliseconds(limit) }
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
	return c.acquire(ctx, name, wanted)
}

func (c *Client) acquire(ctx context.Context, name string, wanted lockOptions) (*Lock, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	wait := wanted.wait
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		wait = shorter(wait, left-shorter(left/10, 100*time.Millisecond)) // a margin for the answer
		wanted.hasWait = true
	}
	if wait <= nativeWaitMax {
		return c.request(ctx, name, wanted, milliseconds(wait))
	}
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	lock, err := c.request(limited, name, wanted, C.FL_WAIT_FOREVER)
	if err == context.DeadlineExceeded {
		return c.request(ctx, name, wanted, 0) // for a *LockTimeout that names the holder
	}
	return lock, err
}

func (c *Client) request(ctx context.Context, name string, wanted lockOptions, waitMs C.uint32_t) (*Lock, error) {
	text := newText(name)
	defer free(text)
	var outage *Unavailable
	k := c.newCall(func(event any) error {
		outage, _ = event.(*Unavailable)
		if !wanted.hasWait && !c.wasConnected.Load() {
			return event.(error)
		}
		wanted.onError(event.(error))
		return nil
	})
	k.lock = &Lock{client: c, name: name, mode: modes[C.int(wanted.mode)], contended: make(chan struct{}),
		lost: make(chan struct{})}
	if _, err := k.run(ctx, func(key unsafe.Pointer, info *errorInfo) C.int {
		native := wanted.nativeLockOptions
		native.wait_ms, native.ctx = waitMs, key
		return C.fl_acquire_async(c.handle, text, &native, callback(C.fencelockAcquired), key, info)
	}); err == context.DeadlineExceeded && outage != nil && c.State() != Connected {
		return nil, &Unavailable{Failure{Code: outage.Code, Reason: deadlineReason, Message: outage.Message}}
	} else if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil { // granted while the wait was cancelled
		_ = k.lock.ReleaseContext(ctx)
		return nil, err
	}
	return k.lock, nil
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
func IdempotencyKey(name, workItem string) string {
	size := 3*(len(name)+len(workItem)) + 2
	texts := [...]*C.char{newText(name), newText(workItem), (*C.char)(C.calloc(1, C.size_t(size)))}
	C.fl_idempotency_key(texts[0], texts[1], texts[2], C.size_t(size))
	key := C.GoString(texts[2])
	for _, text := range texts {
		free(text)
	}
	return key
}

// ---- Go and C ----

// newText makes a null character, which would end the text for C, another control character: the library refuses these.
func newText(value string) *C.char { return C.CString(strings.ReplaceAll(value, "\x00", "\x01")) }

func free(text *C.char) { C.free(unsafe.Pointer(text)) }

// milliseconds rounds up: a positive time never becomes 0, which means the default or no wait.
func milliseconds(d time.Duration) C.uint32_t {
	ms := math.Ceil(float64(d) / float64(time.Millisecond))
	return C.uint32_t(math.Min(math.Max(ms, 0), math.MaxUint32))
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func duration(ms C.uint64_t) time.Duration { return time.Duration(ms) * time.Millisecond }

func lockLost(format string, arguments ...any) *LockLost {
	return &LockLost{Failure: Failure{Code: C.FL_E_LOST, Reason: "LOST", Message: fmt.Sprintf(format, arguments...)}}
}
