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
#include "fencelock.h"

// In callbacks.go. `number` is that of a Lock: C never gets a pointer to it.
void fencelockAnswered(uintptr_t number, struct fl_lock *lock, struct fl_error_info *error);
void fencelockLost(uintptr_t number, int cause, char *by, char *reason);

static void on_answer(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *error)
{
	(void)code;
	fencelockAnswered((uintptr_t)ctx, lock, (struct fl_error_info *)error);
}

static void on_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by, const char *reason)
{
	(void)lock;
	fencelockLost((uintptr_t)ctx, cause, (char *)by, (char *)reason);
}

static void acquire(struct fl_client *client, const char *name, struct fl_acquire_options options, uintptr_t number,
                    struct fl_error_info *error)
{
	options.on_lost = on_lost;
	options.ctx = (void *)number;
	fl_acquire_async(client, name, &options, on_answer, options.ctx, error);
}

static void cancel(struct fl_client *client, uintptr_t number)
{
	fl_acquire_cancel(client, (void *)number);
}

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
	"errors"
	"fmt"
	"math"
	"runtime"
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
	timeout time.Duration
	closing sync.RWMutex // held for reading during each call that uses `handle`
	handle  *C.struct_fl_client
}

// NewClient checks the options and starts the client's threads. The first lock opens the connection.
func NewClient(options Options) (*Client, error) {
	if options.Timeout <= 0 {
		options.Timeout = 5 * time.Second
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
	client := &Client{timeout: options.Timeout}
	var info C.struct_fl_error_info
	C.new_client(text(options.Endpoints), C.struct_fl_client_options{
		name:            text(options.Name),
		ttl_ms:          milliseconds(options.TTL),
		lock_delay_ms:   milliseconds(options.LockDelay),
		timeout_ms:      milliseconds(options.Timeout),
		credential:      text(options.Credential),
		credential_file: text(options.CredentialFile),
	}, C.struct_fl_client_tls{
		ca: text(options.CA), cert: text(options.Cert), key: text(options.Key), server_name: text(options.ServerName),
	}, &client.handle, &info)
	if err := newError(&info); err != nil {
		return nil, err
	}
	return client, nil
}

// Close releases all locks of this client, and ends its waits.
func (c *Client) Close() {
	c.closing.Lock()
	defer c.closing.Unlock()
	C.fl_client_free(c.handle)
	c.handle = nil
	locks.Range(func(number, lock any) bool {
		if lock.(*Lock).client == c {
			locks.Delete(number)
		}
		return true
	})
}

func (c *Client) call(function func(info *C.struct_fl_error_info)) error {
	c.closing.RLock()
	defer c.closing.RUnlock()
	if c.handle == nil {
		return &Failure{Code: C.FL_E_CLOSED, Message: "the client is closed"}
	}
	var info C.struct_fl_error_info
	function(&info)
	return newError(&info)
}

// ---- Locks ----

type lockOptions = C.struct_fl_acquire_options

// LockOption is what Wait, Shared, Permits, Fast, MaxHold and MinHold return.
type LockOption func(*lockOptions)

// Wait limits the wait for the lock; 0: do not wait. The limit of the context applies as well.
func Wait(limit time.Duration) LockOption {
	return func(o *lockOptions) {
		if ms := milliseconds(limit); ms < o.wait_ms {
			o.wait_ms = ms
		}
	}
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
	return func(o *lockOptions) { o.max_hold_ms = milliseconds(limit) }
}

// MinHold lets nobody else acquire the name for this time after the grant, at most 10 minutes.
func MinHold(limit time.Duration) LockOption {
	return func(o *lockOptions) { o.min_hold_ms = milliseconds(limit) }
}

// Lock is a lock that Client.Acquire granted.
type Lock struct {
	client   *Client
	name     string
	mode     string
	number   C.uintptr_t
	handle   *C.struct_fl_lock
	answered chan error
	lost     chan struct{}
	cause    *LockLost // set before `lost` is closed
}

// Locks that are held or waited for, by number. It also keeps held locks from the garbage collector, which releases them.
var (
	locks      sync.Map
	lastNumber uint64
)

// Acquire waits for the lock until ctx ends, at most a day. It returns a *LockTimeout, which names the holder, shortly
// before the deadline of ctx, and *Unavailable if no server can be reached for longer than Options.Timeout. The lock is held
// until Release, also after the end of ctx.
func (c *Client) Acquire(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	wanted := lockOptions{mode: C.FL_EXCLUSIVE, wait_ms: milliseconds(24 * time.Hour)}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		margin := left / 10 // for the answer
		if margin > 100*time.Millisecond {
			margin = 100 * time.Millisecond
		}
		Wait(left - margin)(&wanted)
	}
	for _, option := range options {
		option(&wanted)
	}
	lock := &Lock{
		client:   c,
		name:     name,
		mode:     modes[C.int(wanted.mode)],
		number:   C.uintptr_t(atomic.AddUint64(&lastNumber, 1)),
		answered: make(chan error, 1),
		lost:     make(chan struct{}),
	}
	locks.Store(lock.number, lock)
	text := newText(name)
	defer free(text)
	err := c.call(func(info *C.struct_fl_error_info) { C.acquire(c.handle, text, wanted, lock.number, info) })
	if err == nil {
		err = c.await(ctx, lock)
	}
	if err != nil {
		locks.Delete(lock.number)
		C.fl_lock_free(lock.handle) // not NULL if it was granted while the wait was cancelled
		return nil, err
	}
	runtime.SetFinalizer(lock, func(l *Lock) { C.fl_lock_free(l.handle) })
	return lock, nil
}

func (c *Client) await(ctx context.Context, lock *Lock) error {
	checks := time.NewTicker(c.timeout)
	defer checks.Stop()
	var err, last error
	for err == nil {
		select {
		case err = <-lock.answered:
			return err
		case <-ctx.Done():
			err = ctx.Err()
		case <-checks.C:
			current := c.call(func(info *C.struct_fl_error_info) { C.fl_client_connection_error(c.handle, info) })
			if last != nil { // once may be a change of the leader, which keeps the place in the queue
				err = current
			}
			last = current
		}
	}
	c.closing.RLock()
	C.cancel(c.handle, lock.number)
	c.closing.RUnlock()
	<-lock.answered
	return err
}

// WithLock calls work while it holds the lock. The context of work is cancelled when the lock is lost, with the *LockLost as
// its cause (context.Cause, Go 1.20). WithLock then returns a *LockLost, else what work returns. See Acquire for the wait.
func (c *Client) WithLock(ctx context.Context, name string, work func(context.Context, *Lock) error,
	options ...LockOption) (err error) {
	lock, err := c.Acquire(ctx, name, options...)
	if err != nil {
		return err
	}
	defer func() {
		if lost, ok := lock.Release().(*LockLost); ok {
			err = &LockLost{lost.Failure, err}
		}
	}()
	ctx, cancel := withCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-lock.lost:
			cancel(lock.cause)
		case <-ctx.Done():
		}
	}()
	return work(ctx, lock)
}

// Lead makes this process a candidate for leadership, and calls work, as WithLock does, each time it becomes the leader. It
// tries again after a *LockLost or *Unavailable, and returns when ctx ends or with any other result of work.
func (c *Client) Lead(ctx context.Context, name string, work func(context.Context, *Lock) error,
	options ...LockOption) error {
	for {
		err := c.WithLock(ctx, name, work, options...)
		var lost *LockLost
		var unavailable *Unavailable
		if ctx.Err() != nil || !errors.As(err, &lost) && !errors.As(err, &unavailable) {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// Name returns the name of the lock.
func (l *Lock) Name() string { return l.name }

// Mode returns "exclusive", "shared" or "counted".
func (l *Lock) Mode() string { return l.mode }

// Token returns the fencing token: higher than the token of every earlier grant of this name. Give it to every write. 0 on the
// fast tier.
func (l *Lock) Token() uint64 {
	defer runtime.KeepAlive(l)
	return uint64(C.fl_lock_token(l.handle))
}

// FastToken returns the token of a lock on the fast tier. Strict tokens count separately.
func (l *Lock) FastToken() uint64 {
	defer runtime.KeepAlive(l)
	return uint64(C.fl_lock_fast_token(l.handle).value)
}

// Remaining returns the rest of the lease if no further heartbeat is acknowledged.
func (l *Lock) Remaining() time.Duration {
	defer runtime.KeepAlive(l)
	return duration(C.fl_lock_remaining_ms(l.handle))
}

// Check returns a *LockLost unless the lease lasts for longer than need. It sends nothing: call it before each step.
func (l *Lock) Check(need time.Duration) error {
	remaining := l.Remaining()
	if remaining > need {
		return nil
	}
	select {
	case <-l.lost:
		return l.cause
	default:
	}
	if remaining > 0 {
		return lockLost("%s: the lease lasts for %v only, and %v are needed", l.name, remaining, need)
	}
	return lockLost("%s is no longer held", l.name)
}

// Lost returns a channel that is closed when the lock is lost. Check then returns the cause.
func (l *Lock) Lost() <-chan struct{} { return l.lost }

// Progress reports progress: the time of MaxHold starts again.
func (l *Lock) Progress() {
	defer runtime.KeepAlive(l)
	C.fl_lock_progress(l.handle)
}

// Release returns a *LockLost if the lock was lost before: writes since then were not protected. If the cluster does not
// answer, the release is retried in the background.
func (l *Lock) Release() error {
	defer runtime.KeepAlive(l)
	var info C.struct_fl_error_info
	C.fl_release(l.handle, &info)
	locks.Delete(l.number)
	select {
	case <-l.lost:
		return l.cause
	default:
	}
	if lost, ok := newError(&info).(*LockLost); ok {
		return lost
	}
	return nil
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

func duration(ms C.uint64_t) time.Duration { return time.Duration(ms) * time.Millisecond }

func lockLost(format string, arguments ...any) *LockLost {
	return &LockLost{Failure: Failure{Code: C.FL_E_LOST, Reason: "LOST", Message: fmt.Sprintf(format, arguments...)}}
}
