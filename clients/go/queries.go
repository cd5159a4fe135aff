package fencelock

// #include "fencelock.h"
// /* cgo cannot name a member of an anonymous union. */
// static uint64_t lock_delay_left_ms(const struct fl_description *d) { return d->lock_delay_left_ms; }
import "C"

import (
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
func (c *Client) Describe(name string) (*Description, error) { return c.describe(name, false) }

// DescribeFast returns the same for the fast tier.
func (c *Client) DescribeFast(name string) (*Description, error) { return c.describe(name, true) }

func (c *Client) describe(name string, fast bool) (*Description, error) {
	text := newText(name)
	defer free(text)
	var found *C.struct_fl_description
	err := c.call(func(info *C.struct_fl_error_info) {
		if fast {
			C.fl_describe_fast(c.handle, text, &found, info)
		} else {
			C.fl_describe(c.handle, text, false, 100, &found, info)
		}
	})
	if err != nil {
		return nil, err
	}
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
func (c *Client) Names(prefix string) ([]NameInfo, error) { return c.names(prefix, false) }

// FastNames returns the same for the fast tier.
func (c *Client) FastNames(prefix string) ([]NameInfo, error) { return c.names(prefix, true) }

func (c *Client) names(prefix string, fast bool) ([]NameInfo, error) {
	text, page := newText(prefix), newText("")
	defer func() { free(text); free(page) }()
	var names []NameInfo
	for {
		var found *C.struct_fl_listing
		err := c.call(func(info *C.struct_fl_error_info) {
			if fast {
				C.fl_list_fast_names(c.handle, text, page, 1000, &found, info)
			} else {
				C.fl_list_names(c.handle, text, page, 1000, &found, info)
			}
		})
		if err != nil {
			return nil, err
		}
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
