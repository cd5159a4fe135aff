package fencelock

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Holder has a lock, or blocks it.
type Holder struct {
	Client    string // the client's name, as the client chose it
	Token     uint64
	HeldFor   time.Duration
	LeaseLeft time.Duration // until a lease or block ends, or the session without a heartbeat; 0: unknown
	Mode      string        // "exclusive", "shared" or "counted"
	Value     string        // the text that the holder attached
	Slot      int           // the number of its first permit, or NoSlot
	Slots     []int         // the numbers of all its permits, set only by Describe
	Kind      string        // "session" or "lease" for a holder, and "min_hold", "lock_delay" or "reserved" for a blocker
	WaitsFor  string        // if Kind is "reserved", the name that the client is still waiting for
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
	Blockers      []Holder // clients that keep the lock unavailable without holding it (the oldest 100)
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
	Client           string // of the oldest holder, else of the oldest blocker
	Token            uint64
	HeldFor          time.Duration
	Value, Kind      string // as in Holder
}

// QueryOption configures [Client.Describe] or [Client.Names]. [FastTier] creates one.
type QueryOption func(*wire.Tier)

// FastTier makes a query read the locks that were taken with [Fast], instead of the strict ones.
func FastTier() QueryOption { return func(tier *wire.Tier) { *tier = wire.Fast } }

// checkQuery returns the tier of a query, or says why it cannot start.
func (c *Client) checkQuery(ctx context.Context, options []QueryOption) (wire.Tier, error) {
	tier := wire.Strict
	for _, option := range options {
		if option == nil {
			return tier, nilArgument("options")
		}
		option(&tier)
	}
	return tier, c.check(ctx)
}

// Describe returns the holders, blockers and waiters of a name.
func (c *Client) Describe(ctx context.Context, name string, options ...QueryOption) (*Description, error) {
	tier, err := c.checkQuery(ctx, options)
	if err != nil {
		return nil, err
	}
	found, err := c.backend.Describe(ctx, wire.DescribeRequest{Name: name, Tier: tier})
	if err != nil {
		return nil, callError(err)
	}
	d := &Description{WaiterCount: int(found.WaiterCount), Limit: int(found.Limit), LockDelayLeft: found.LockDelayLeft}
	for _, h := range found.Holders {
		holder := newHolder(h)
		holder.Slots = slotsOf(wire.Part{Limit: found.Limit, Slot: h.Slot, Slots: h.Slots})
		d.Holders = append(d.Holders, holder)
	}
	for _, b := range found.Blocks {
		blocker := newBlocker(b)
		blocker.Slots = slotsOf(wire.Part{Limit: found.Limit, Slot: b.Slot, Slots: b.Slots})
		d.Blockers = append(d.Blockers, blocker)
	}
	for _, w := range found.Waiters {
		d.Waiters = append(d.Waiters, Waiter{w.Client, w.WaitingFor, w.Mode.String()})
	}
	return d, nil
}

// Names returns all names in use that begin with prefix.
func (c *Client) Names(ctx context.Context, prefix string, options ...QueryOption) (names []NameInfo, _ error) {
	tier, err := c.checkQuery(ctx, options)
	if err != nil {
		return nil, err
	}
	items, err := c.backend.List(ctx, wire.ListRequest{Prefix: prefix, Tier: tier})
	for _, i := range items {
		h := newHolder(wire.Holder{Client: i.Client, Token: i.Token, FastToken: i.FastToken, Mode: i.Mode, IsLease: i.LeaseLeft != 0})
		if i.Holders == 0 && i.Block != nil {
			h = newBlocker(*i.Block)
		}
		names = append(names, NameInfo{i.Name, h.Mode, int(i.Holders), int(i.Waiters), h.Client, h.Token, i.HeldFor, i.Value, h.Kind})
	}
	return names, callError(err)
}

func newHolder(h wire.Holder) Holder {
	holder := Holder{Client: h.Client, Token: wire.Token(h.Token, h.FastToken), HeldFor: h.HeldFor, LeaseLeft: h.LeaseLeft,
		Mode: h.Mode.String(), Value: h.Value, Slot: slotOf(h.Slot), Kind: "session"}
	if h.IsLease {
		holder.Kind = "lease"
	}
	return holder
}

var blockKinds = map[wire.BlockKind]string{wire.MinHold: "min_hold", wire.LockDelay: "lock_delay", wire.Reserved: "reserved"}

func newBlocker(b wire.Block) Holder {
	return Holder{Client: b.Client, Token: b.Token, LeaseLeft: b.Left, Mode: b.Mode.String(), Slot: slotOf(b.Slot),
		Kind: blockKinds[b.Kind], WaitsFor: b.WaitsFor}
}

// Hold is a current or past hold of a name.
type Hold struct {
	Client, Identity  string // Identity is empty without authentication
	Token             uint64
	Mode              string
	HeldFor, EndedAgo time.Duration
	Cause             string // why the hold ended; empty: the lock is still held
	By, Reason        string // if an operator ended it
	Value             string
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
	if err := c.check(ctx); err != nil {
		return nil, err
	}
	found, err := c.backend.History(ctx, wire.HistoryRequest{Name: name, Ago: options.Ago, Max: options.Max})
	if err != nil {
		return nil, callError(err)
	}
	history := &History{More: found.More, CompleteFor: found.CompleteFor, LossesCompleteFor: found.LossesCompleteFor}
	for _, h := range found.Holds {
		history.Holds = append(history.Holds, Hold{Client: h.Client, Identity: h.Identity, Token: h.Token, Mode: h.Mode.String(),
			HeldFor: h.HeldFor, EndedAgo: h.EndedAgo, Cause: string(h.Cause), By: h.By, Reason: h.Reason, Value: h.Value})
	}
	return history, nil
}
