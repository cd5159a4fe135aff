//go:build fencelock_native

package native

// #include "callbacks.h"
import "C"

import (
	"context"
	"unsafe"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func (c *client) Describe(ctx context.Context, r wire.DescribeRequest) (*wire.DescribeResponse, error) {
	result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
		return C.fl_describe_async(c.handle, m.text(r.Name), tierOf(r.Tier), backend.WaitersMax, onDone, key, info)
	})
	if err != nil {
		return nil, err
	}
	found := (*C.struct_fl_description)(result)
	defer C.fl_description_free(found)
	d := &wire.DescribeResponse{WaiterCount: uint32(found.waiter_count), Limit: uint32(found.limit),
		LockDelayLeft: duration(found.lock_delay_left_ms)}
	holders := unsafe.Slice(found.holders, found.n_holders)
	for i := range holders {
		holder := newHolder(&holders[i])
		holder.Slots = describedRanges(found, &holders[i])
		d.Holders = append(d.Holders, holder)
	}
	for _, w := range unsafe.Slice(found.waiters, found.n_waiters) {
		d.Waiters = append(d.Waiters, wire.Waiter{Client: C.GoString(&w.client[0]), WaitingFor: duration(w.waiting_for_ms),
			Mode: wire.Mode(w.mode)})
	}
	for i := C.size_t(0); C.fl_description_blocker(found, i) != nil; i++ {
		block := newBlock(C.fl_description_blocker(found, i))
		block.Slots = describedRanges(found, C.fl_description_blocker(found, i))
		d.Blocks = append(d.Blocks, block)
	}
	return d, nil
}

func describedRanges(d *C.struct_fl_description, h *C.struct_fl_holder) (ranges []wire.SlotRange) {
	var first, last C.int32_t
	for C.fl_description_slots(d, h, C.size_t(len(ranges)), &first, &last) {
		ranges = append(ranges, wire.SlotRange{First: uint32(first), Last: uint32(last)})
	}
	return ranges
}

func (c *client) List(ctx context.Context, r wire.ListRequest) (items []wire.ListItem, _ error) {
	for {
		result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
			return C.fl_list_names_async(c.handle, m.text(r.Prefix), tierOf(r.Tier), m.text(r.Page), backend.PageSize, onDone,
				key, info)
		})
		if err != nil {
			return nil, err
		}
		found := (*C.struct_fl_listing)(result)
		for _, i := range unsafe.Slice(found.items, found.n_items) {
			items = append(items, newItem(&i))
		}
		r.Page = C.GoString(found.next_page)
		if C.fl_listing_free(found); r.Page == "" {
			return items, nil
		}
	}
}

func (c *client) History(ctx context.Context, r wire.HistoryRequest) (*wire.HistoryResponse, error) {
	result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
		return C.fl_history_async(c.handle, m.text(r.Name), C.uint64_t(r.Ago.Milliseconds()), C.uint32_t(r.Max), onDone, key, info)
	})
	if err != nil {
		return nil, err
	}
	found := (*C.struct_fl_history)(result)
	defer C.fl_history_free(found)
	history := &wire.HistoryResponse{More: bool(found.more), CompleteFor: duration(found.complete_for_ms),
		LossesCompleteFor: duration(found.losses_complete_for_ms)}
	for _, h := range unsafe.Slice(found.holds, found.n_holds) {
		history.Holds = append(history.Holds, wire.Hold{Client: C.GoString(h.client), Identity: C.GoString(h.identity),
			Token: uint64(h.token), Mode: wire.Mode(h.mode), HeldFor: duration(h.held_for_ms), EndedAgo: duration(h.ended_ago_ms),
			Cause: wire.Cause(C.GoString(h.cause)), By: C.GoString(h.by), Reason: C.GoString(h.reason), Value: C.GoString(h.value)})
	}
	return history, nil
}

func (c *client) Watch(ctx context.Context, r wire.WatchRequest, handle func(*wire.Event) error) error {
	k := c.newCall(func(event any) error { return handle(event.(*wire.Event)) })
	_, err := k.run(ctx, func(key unsafe.Pointer, m *memory, info *errorInfo) C.int {
		return C.fl_watch_async(c.handle, m.text(r.Name), C.bool(r.IsPrefix), callback(C.fencelockEvent), onDone, key, info)
	})
	return err
}

func newEvent(e *C.struct_fl_watch_event) *wire.Event {
	return &wire.Event{Kind: wire.EventKind(e.kind), Name: C.GoString(e.name), Client: C.GoString(e.client),
		Token: uint64(e.token), Mode: wire.Mode(e.mode), Cause: wire.Cause(C.GoString(e.cause)),
		Value: C.GoString(C.fl_watch_event_value(e))}
}
