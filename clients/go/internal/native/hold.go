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
		var members []C.struct_fl_set_member
		for _, p := range r.Locks {
			members = append(members, C.struct_fl_set_member{name: m.text(p.Name), mode: uint32(p.Mode), limit: C.uint32_t(p.Limit),
				take: C.uint32_t(p.Take)})
		}
		options := C.struct_fl_acquire_options{tier: tierOf(r.Tier), wait_ms: milliseconds(r.Wait),
			max_hold_ms: milliseconds(r.MaxHold), min_hold_ms: milliseconds(r.MinHold), value: m.option(r.Value),
			lease_ms: milliseconds(r.Lease), lease_id: m.option(r.LeaseID), newest_only: C.bool(r.NewestOnly),
			on_lost: callback(C.fencelockLost), on_wait_error: callback(C.fencelockWaitError), ctx: key,
			on_waiter: callback(C.fencelockWaiter), is_waiter_optional: true}
		return C.fl_acquire_all_async(c.handle, &members[0], C.size_t(len(members)), &options, callback(C.fencelockAcquired), key,
			info)
	}); err != nil {
		return nil, err
	}
	return k.listener.hold, nil
}

func (c *client) ReleaseLease(ctx context.Context, r wire.ReleaseLease) error {
	_, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
		return C.fl_release_lease_async(c.handle, m.text(r.Name), m.text(r.LeaseID), onDone, key, info)
	})
	return err
}

func (l listener) adopt(handle *C.struct_fl_lock) {
	if l.hold.handle = handle; !l.IsLease() {
		listeners.Store(handle, l)
	}
	runtime.SetFinalizer(l.hold, func(h *hold) { C.fl_lock_free(h.handle) })
}

func (h *hold) Grant() wire.AcquireResponse {
	defer runtime.KeepAlive(h)
	grant := wire.AcquireResponse{Token: uint64(C.fl_lock_token(h.handle)), FastToken: uint64(C.fl_lock_fast_token(h.handle).value),
		LeaseID: C.GoString(C.fl_lock_lease_id(h.handle))}
	for {
		m := C.fl_lock_member(h.handle, C.size_t(len(grant.Locks)))
		if m == nil {
			return grant
		}
		grant.Locks = append(grant.Locks,
			wire.Part{Name: C.GoString(m.name), Mode: wire.Mode(m.mode), Limit: uint32(m.limit), Slot: slotOf(m.slot),
				Slots: rangesOf(m)})
	}
}

// Extend leaves the call running when ctx ends: the library cannot cancel it.
func (h *hold) Extend(ctx context.Context, length time.Duration) error {
	extended := make(chan error, 1)
	go func() {
		defer runtime.KeepAlive(h)
		_, err := h.client.newCall(nil).run(ctx, func(key unsafe.Pointer, _ *memory, info *errorInfo) C.int {
			return C.fl_extend_async(h.handle, milliseconds(length), onDone, key, info)
		})
		extended <- err
	}()
	select {
	case err := <-extended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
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

func (h *hold) StartRelease() func() error {
	k := h.client.newCall(nil)
	err := k.start(func(key unsafe.Pointer, _ *memory, _ *errorInfo) C.int {
		return C.fl_release_async(h.handle, callback(C.fencelockReleased), key)
	})
	return func() error {
		defer runtime.KeepAlive(h)
		defer listeners.Delete(h.handle)
		defer k.free()
		if err != nil {
			return err
		}
		return k.wait(context.Background())
	}
}
