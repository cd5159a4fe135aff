package fencelock

// #include "callbacks.h"
// /* cgo cannot name a member of an anonymous union. */
// static uint64_t lock_delay_left_ms(const struct fl_description *d) { return d->lock_delay_left_ms; }
import "C"

import (
	"context"
	"time"
	"unsafe"
)

// Holder has a lock.
type Holder struct {
	Client    string // the client's name, as the client chose it
	Token     uint64
	HeldFor   time.Duration
	LeaseLeft time.Duration // until the session expires without a heartbeat; 0: unknown
	Mode      string        // "exclusive", "shared" or "counted"
}

// Waiter waits for a lock.
type Waiter struct {
	Client     string
	WaitingFor time.Duration
	Mode       string
}

// Description is the state of a name.
type Description struct {
	Holders       []Holder
	Waiters       []Waiter // the first 100 of WaiterCount
	WaiterCount   int
	Limit         int           // permits of a counted lock
	LockDelayLeft time.Duration // nobody can acquire the name before
}

// NameInfo is a name in use.
type NameInfo struct {
	Name             string
	Mode             string
	Holders, Waiters int
	Client           string // of the oldest holder
	Token            uint64
	HeldFor          time.Duration
}

var modes = map[C.int]string{C.FL_EXCLUSIVE: "exclusive", C.FL_SHARED: "shared", C.FL_COUNTED: "counted"}

func newHolder(h *C.struct_fl_holder) Holder {
	return Holder{C.GoString(&h.client[0]), uint64(h.token | h.fast_token.value), duration(h.held_for_ms),
		duration(h.lease_left_ms), modes[h.mode]}
}

// Describe returns the holders and waiters of a name.
func (c *Client) Describe(name string) (*Description, error) {
	return c.DescribeContext(context.Background(), name)
}

// DescribeContext is Describe with a context.
func (c *Client) DescribeContext(ctx context.Context, name string) (*Description, error) {
	return c.describe(ctx, name, C.FL_STRICT)
}

// DescribeFast returns the same for the fast tier.
func (c *Client) DescribeFast(name string) (*Description, error) {
	return c.DescribeFastContext(context.Background(), name)
}

// DescribeFastContext is DescribeFast with a context.
func (c *Client) DescribeFastContext(ctx context.Context, name string) (*Description, error) {
	return c.describe(ctx, name, C.FL_FAST)
}

func (c *Client) describe(ctx context.Context, name string, tier uint32) (*Description, error) {
	text := newText(name)
	defer free(text)
	result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, info *errorInfo) C.int {
		return C.fl_describe_async(c.handle, text, tier, 100, onDone, key, info)
	})
	if err != nil {
		return nil, err
	}
	found := (*C.struct_fl_description)(result)
	defer C.fl_description_free(found)
	d := &Description{WaiterCount: int(found.waiter_count), Limit: int(found.limit),
		LockDelayLeft: duration(C.lock_delay_left_ms(found))}
	for _, h := range unsafe.Slice(found.holders, found.n_holders) {
		d.Holders = append(d.Holders, newHolder(&h))
	}
	for _, w := range unsafe.Slice(found.waiters, found.n_waiters) {
		d.Waiters = append(d.Waiters, Waiter{C.GoString(&w.client[0]), duration(w.waiting_for_ms), modes[w.mode]})
	}
	return d, nil
}

// Names returns all names in use that begin with prefix.
func (c *Client) Names(prefix string) ([]NameInfo, error) {
	return c.NamesContext(context.Background(), prefix)
}

// NamesContext is Names with a context.
func (c *Client) NamesContext(ctx context.Context, prefix string) ([]NameInfo, error) {
	return c.names(ctx, prefix, C.FL_STRICT)
}

// FastNames returns the same for the fast tier.
func (c *Client) FastNames(prefix string) ([]NameInfo, error) {
	return c.FastNamesContext(context.Background(), prefix)
}

// FastNamesContext is FastNames with a context.
func (c *Client) FastNamesContext(ctx context.Context, prefix string) ([]NameInfo, error) {
	return c.names(ctx, prefix, C.FL_FAST)
}

func (c *Client) names(ctx context.Context, prefix string, tier uint32) ([]NameInfo, error) {
	text, page := newText(prefix), newText("")
	defer func() { free(text); free(page) }()
	var names []NameInfo
	for {
		result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, info *errorInfo) C.int {
			return C.fl_list_names_async(c.handle, text, tier, page, 1000, onDone, key, info)
		})
		if err != nil {
			return nil, err
		}
		found := (*C.struct_fl_listing)(result)
		for _, i := range unsafe.Slice(found.items, found.n_items) {
			names = append(names, NameInfo{C.GoString(i.name), modes[i.mode], int(i.holders), int(i.waiters),
				C.GoString(i.client), uint64(i.token | i.fast_token.value), duration(i.held_for_ms)})
		}
		free(page)
		page = newText(C.GoString(found.next_page))
		C.fl_listing_free(found)
		if *page == 0 {
			return names, nil
		}
	}
}

// Hold is a current or past hold of a name.
type Hold struct {
	Client, Identity  string // Identity is empty without authentication
	Token             uint64
	Mode              string
	HeldFor, EndedAgo time.Duration
	Cause             string // why the hold ended; empty: the lock is still held
	By, Reason        string // if an operator ended it
}

// History is what the cluster's leader remembers of a name.
type History struct {
	Holds []Hold // current holds, then past ones, latest end first
	More  bool   // there are more than HistoryOptions.Max

	// The history is complete for this time: of all holds, and of lost ones.
	CompleteFor, LossesCompleteFor time.Duration
}

// HistoryOptions select a part of the history.
type HistoryOptions struct {
	Ago time.Duration // start with the holder at that time
	Max uint32        // at most 1,000; default 100
}

// History returns who held a name, and why each hold ended.
func (c *Client) History(ctx context.Context, name string, options HistoryOptions) (*History, error) {
	if options.Ago < 0 {
		return nil, negativeArgument("Ago")
	}
	text, ago := newText(name), C.uint64_t(options.Ago.Milliseconds())
	defer free(text)
	result, err := c.newCall(nil).run(ctx, func(key unsafe.Pointer, info *errorInfo) C.int {
		return C.fl_history_async(c.handle, text, ago, C.uint32_t(options.Max), onDone, key, info)
	})
	if err != nil {
		return nil, err
	}
	found := (*C.struct_fl_history)(result)
	defer C.fl_history_free(found)
	history := &History{More: bool(found.more), CompleteFor: duration(found.complete_for_ms),
		LossesCompleteFor: duration(found.losses_complete_for_ms)}
	for _, h := range unsafe.Slice(found.holds, found.n_holds) {
		history.Holds = append(history.Holds, Hold{Client: C.GoString(h.client), Identity: C.GoString(h.identity),
			Token: uint64(h.token), Mode: modes[h.mode], HeldFor: duration(h.held_for_ms), EndedAgo: duration(h.ended_ago_ms),
			Cause: C.GoString(h.cause), By: C.GoString(h.by), Reason: C.GoString(h.reason)})
	}
	return history, nil
}
