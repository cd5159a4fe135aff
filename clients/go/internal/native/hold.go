//go:build fencelock_native

package native

// #include "callbacks.h"
import "C"

import (
	"context"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// hold has a finalizer, so it must not refer to the listeners: they refer to it.
type hold struct {
	client *client
	handle *C.struct_fl_lock
}

type listener struct {
	*backend.Request
	hold *hold
}

// The listeners of the held locks, by handle. It also keeps the locks from the garbage collector, which would release them.
var listeners sync.Map

func (c *client) Acquire(ctx context.Context, r backend.Request) (backend.Hold, error) {
	k := c.newCall(func(event any) error { return r.OnError(event.(error)) })
	k.listener = listener{&r, &hold{client: c}}
	if _, err := k.run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
		options := C.struct_fl_acquire_options{mode: uint32(r.Mode), limit: C.uint32_t(r.Limit), tier: tierOf(r.Tier),
			wait_ms: milliseconds(r.Wait), max_hold_ms: milliseconds(r.MaxHold), min_hold_ms: milliseconds(r.MinHold),
			on_lost: callback(C.fencelockLost), on_waiter: callback(C.fencelockWaiter),
			on_wait_error: callback(C.fencelockWaitError), ctx: key}
		return C.fl_acquire_async(c.handle, m.text(r.Name), &options, callback(C.fencelockAcquired), key, info)
	}); err != nil {
		return nil, err
	}
	return k.listener.hold, nil
}

func (l listener) adopt(handle *C.struct_fl_lock) {
	l.hold.handle = handle
	listeners.Store(handle, l)
	runtime.SetFinalizer(l.hold, func(h *hold) { C.fl_lock_free(h.handle) })
}

func (h *hold) Grant() wire.AcquireResponse {
	defer runtime.KeepAlive(h)
	return wire.AcquireResponse{Token: uint64(C.fl_lock_token(h.handle)), FastToken: uint64(C.fl_lock_fast_token(h.handle).value)}
}

func (h *hold) Remaining() time.Duration {
	defer runtime.KeepAlive(h)
	return duration(C.fl_lock_remaining_ms(h.handle))
}

func (h *hold) LostCause() fault.Cause {
	defer runtime.KeepAlive(h)
	return causeOf(C.fl_lock_lost_cause(h.handle))
}

func (h *hold) Progress() {
	defer runtime.KeepAlive(h)
	C.fl_lock_progress(h.handle)
}

func (h *hold) DelayClose() {
	defer runtime.KeepAlive(h)
	C.fl_lock_delay_close(h.handle)
}

func (h *hold) Release() error {
	defer runtime.KeepAlive(h)
	defer listeners.Delete(h.handle)
	_, err := h.client.newCall(nil).run(context.Background(), func(key unsafe.Pointer, _ *memory, _ *errorInfo) C.int {
		return C.fl_release_async(h.handle, callback(C.fencelockReleased), key)
	})
	return err
}
