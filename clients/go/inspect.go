package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// HolderDetails is all that is known of a Holder.
type HolderDetails struct {
	Holder
	Value    string
	Slot     int    // see Lock.Slot; InspectSlots has those of several permits
	Kind     string // "session" or "lease"; of a blocker: "min_hold", "lock_delay" or "reserved"
	WaitsFor string // "reserved": the name that its set waits for
}

// Inspection is a Description with details.
type Inspection struct {
	Description
	Holders  []HolderDetails
	Blockers []HolderDetails // the oldest 100 that exclude others without holding the lock
}

// NameDetails is a NameInfo with details.
type NameDetails struct {
	NameInfo
	Value, Kind string // as in HolderDetails
}

// Inspect is Describe with values, slots, and those who block the name.
func (c *Client) Inspect(ctx context.Context, name string) (*Inspection, error) {
	return c.inspect(ctx, name, wire.Strict)
}

// InspectSlots returns each holder and blocker of a name with the slots of all its permits (see Take).
func (c *Client) InspectSlots(ctx context.Context, name string) (map[HolderDetails][]int, error) {
	found, err := c.askAbout(ctx, name, wire.Strict)
	if err != nil {
		return nil, err
	}
	slots := map[HolderDetails][]int{}
	for _, h := range found.Holders {
		slots[newHolder(h)] = slotsOf(wire.Part{Limit: found.Limit, Slot: h.Slot, Slots: h.Slots})
	}
	for _, b := range found.Blocks {
		slots[newBlocker(b)] = slotsOf(wire.Part{Limit: found.Limit, Slot: b.Slot, Slots: b.Slots})
	}
	return slots, nil
}

// InspectNames is Names with values and kinds.
func (c *Client) InspectNames(ctx context.Context, prefix string) ([]NameDetails, error) {
	return c.inspectNames(ctx, prefix, wire.Strict)
}

func (c *Client) askAbout(ctx context.Context, name string, tier wire.Tier) (*wire.DescribeResponse, error) {
	if err := c.check(ctx); err != nil {
		return nil, err
	}
	found, err := c.backend.Describe(ctx, wire.DescribeRequest{Name: name, Tier: tier})
	return found, callError(err)
}

func (c *Client) inspect(ctx context.Context, name string, tier wire.Tier) (*Inspection, error) {
	found, err := c.askAbout(ctx, name, tier)
	if err != nil {
		return nil, err
	}
	d := &Inspection{Description: Description{
		WaiterCount: int(found.WaiterCount), Limit: int(found.Limit), LockDelayLeft: found.LockDelayLeft}}
	for _, h := range found.Holders {
		details := newHolder(h)
		d.Holders = append(d.Holders, details)
		d.Description.Holders = append(d.Description.Holders, details.Holder)
	}
	for _, w := range found.Waiters {
		d.Waiters = append(d.Waiters, Waiter{w.Client, w.WaitingFor, w.Mode.String()})
	}
	for _, b := range found.Blocks {
		d.Blockers = append(d.Blockers, newBlocker(b))
	}
	return d, nil
}

func (c *Client) inspectNames(ctx context.Context, prefix string, tier wire.Tier) (names []NameDetails, _ error) {
	if err := c.check(ctx); err != nil {
		return nil, err
	}
	items, err := c.backend.List(ctx, wire.ListRequest{Prefix: prefix, Tier: tier})
	for _, i := range items {
		names = append(names, newNameDetails(i))
	}
	return names, callError(err)
}

func newHolder(h wire.Holder) HolderDetails {
	holder := HolderDetails{Holder: Holder{Client: h.Client, Token: wire.Token(h.Token, h.FastToken), HeldFor: h.HeldFor,
		LeaseLeft: h.LeaseLeft, Mode: h.Mode.String()}, Value: h.Value, Slot: slotOf(h.Slot), Kind: "session"}
	if h.IsLease {
		holder.Kind = "lease"
	}
	return holder
}

var blockKinds = map[wire.BlockKind]string{wire.MinHold: "min_hold", wire.LockDelay: "lock_delay", wire.Reserved: "reserved"}

func newBlocker(b wire.Block) HolderDetails {
	return HolderDetails{Holder: Holder{Client: b.Client, Token: b.Token, LeaseLeft: b.Left, Mode: b.Mode.String()},
		Slot: slotOf(b.Slot), Kind: blockKinds[b.Kind], WaitsFor: b.WaitsFor}
}

func newNameDetails(i wire.ListItem) NameDetails {
	h := newHolder(wire.Holder{Client: i.Client, Token: i.Token, FastToken: i.FastToken, Mode: i.Mode, IsLease: i.LeaseLeft != 0})
	if i.Holders == 0 && i.Block != nil {
		h = newBlocker(*i.Block)
	}
	return NameDetails{NameInfo{i.Name, h.Mode, int(i.Holders), int(i.Waiters), h.Client, h.Token, i.HeldFor}, i.Value, h.Kind}
}
