package fencelock

// #include "callbacks.h"
import "C"

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Lock is a lock that Client.Acquire granted.
type Lock struct {
	client     *Client
	name       string
	mode       string
	handle     *C.struct_fl_lock
	contended  chan struct{}
	lost       chan struct{}
	cause      *LockLost // set before `lost` is closed
	cancelWork atomic.Pointer[func(error)]
}

// The held locks, by handle. It also keeps them from the garbage collector, which would release them.
var locks sync.Map

func (l *Lock) adopt(handle *C.struct_fl_lock) {
	l.handle = handle
	locks.Store(handle, l)
	runtime.SetFinalizer(l, func(l *Lock) { C.fl_lock_free(l.handle) })
	l.client.wasConnected.Store(true)
}

// lose cancels the work before it returns: a closing client releases the lock next.
func (l *Lock) lose(cause *LockLost) {
	l.cause = cause
	close(l.lost)
	if cancel := l.cancelWork.Load(); cancel != nil {
		(*cancel)(cause)
	}
}

// loss returns why the lock was lost, also before the callback has run; nil: it is held, or was released.
func (l *Lock) loss() *LockLost {
	defer runtime.KeepAlive(l)
	select {
	case <-l.lost:
		return l.cause
	default:
	}
	if cause := C.fl_lock_lost_cause(l.handle); cause != 0 {
		return newLoss(l.name, cause, "", "")
	}
	return nil
}

// run calls work, and releases the lock.
func (l *Lock) run(ctx context.Context, work func(context.Context, *Lock) error) (err error) {
	defer func() {
		if loss := l.release(); loss != nil {
			withWork := *loss
			withWork.Work = err
			err = &withWork
		}
	}()
	var cancel func(error)
	ctx, cancel = withCancelCause(ctx)
	defer cancel(nil)
	C.fl_lock_delay_close(l.handle)
	l.cancelWork.Store(&cancel)
	if loss := l.loss(); loss != nil {
		cancel(loss)
	}
	return work(ctx, l)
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
	if remaining > need && remaining > 0 {
		return nil
	}
	if loss := l.loss(); loss != nil {
		return loss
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

// Contended returns a channel that is closed when another request waits for this strict lock: a hint to finish early.
func (l *Lock) Contended() <-chan struct{} { return l.contended }

// Release returns a *LockLost if the lock was lost before: writes since then were not protected. After Client.Close, it has
// nothing left to do. If the cluster does not answer within Options.Timeout, the release is retried in the background.
func (l *Lock) Release() error {
	if l == nil {
		return nilArgument("lock")
	}
	if loss := l.release(); loss != nil && loss.Cause != LostClientClosed {
		return loss
	}
	return nil
}

// ReleaseContext is Release, but waits for the answer only until ctx ends. The release then continues in the background.
func (l *Lock) ReleaseContext(ctx context.Context) error {
	if ctx == nil {
		return nilArgument("ctx")
	}
	released := make(chan error, 1)
	go func() { released <- l.Release() }()
	select {
	case err := <-released:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Lock) release() *LockLost {
	_, err := l.client.newCall(nil).run(context.Background(), func(key unsafe.Pointer, _ *errorInfo) C.int {
		return C.fl_release_async(l.handle, callback(C.fencelockReleased), key)
	})
	locks.Delete(l.handle)
	if loss := l.loss(); loss != nil {
		return loss
	}
	loss, _ := err.(*LockLost)
	return loss
}
