package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// NoSlot is the slot of a lock that is not counted, and of any lock of release 0.1.0.
const NoSlot = -1

// Member is one name of a set. Without Mode and Permits, it follows the options of the call.
type Member struct {
	Name    string
	Mode    string // "exclusive", "shared" or "counted"
	Permits uint32 // makes it counted
	Slot    int    // only in results: see Lock.Slot
}

// Set returns members with these names.
func Set(names ...string) []Member {
	members := make([]Member, len(names))
	for i, name := range names {
		members[i].Name = name
	}
	return members
}

var modes = map[string]wire.Mode{"exclusive": wire.Exclusive, "shared": wire.Shared, "counted": wire.Counted}

func (o *lockOptions) setMembers(members []Member) {
	isCounted := false
	for _, m := range members {
		part := wire.Part{Name: m.Name, Mode: modes[m.Mode], Limit: m.Permits}
		if m.Mode == "" && m.Permits == 0 {
			part.Mode, part.Limit = o.Mode, o.Limit
		} else if m.Mode == "" {
			part.Mode = wire.Counted
		}
		if part.Mode == wire.Counted && o.take > 1 {
			part.Take = o.take
		}
		isCounted = isCounted || part.Mode == wire.Counted
		o.Locks = append(o.Locks, part)
	}
	if o.take != 0 && !isCounted {
		o.invalid = invalidArgument("take", "take is only valid in mode COUNTED, with a limit")
	}
	if len(o.Locks) > 0 {
		o.Name, o.Mode, o.Limit = o.Locks[0].Name, o.Locks[0].Mode, o.Locks[0].Limit
	}
}

// AcquireAll acquires 1 to 64 names of one cluster, all or none, as one lock with one token. Sets cannot deadlock with each
// other. A set that loses one name is lost, and keeps the others until Release. See Acquire for the wait.
func (c *Client) AcquireAll(ctx context.Context, members []Member, options ...LockOption) (*Lock, error) {
	wanted, err := newLockOptions(members, options)
	if err != nil {
		return nil, err
	}
	return c.acquire(ctx, wanted)
}

// WithLockAll is WithLock for a set.
func (c *Client) WithLockAll(ctx context.Context, members []Member, work func(context.Context, *Lock) error,
	options ...LockOption) error {
	if work == nil {
		return nilArgument("work")
	}
	lock, err := c.AcquireAll(ctx, members, options...)
	if err != nil {
		return err
	}
	return lock.run(ctx, work)
}

// Members returns the names of any lock, in byte order.
func (l *Lock) Members() (members []Member) {
	for _, part := range l.grant.Locks {
		members = append(members, Member{part.Name, part.Mode.String(), part.Limit, slotOf(part.Slot)})
	}
	return members
}

// Slot says which permit of a counted lock this is, from 0: no other holder has the same. For a set, it is the slot of Name,
// else of the first counted member.
func (l *Lock) Slot() int { return slotOf(l.countedPart().Slot) }

// Slots returns the slots of all its permits (see Take), ascending: Slot is the first.
func (l *Lock) Slots() []int { return slotsOf(l.countedPart()) }

// SlotsOf is Slots for one name of a set.
func (l *Lock) SlotsOf(name string) []int {
	for _, part := range l.grant.Locks {
		if part.Name == name {
			return slotsOf(part)
		}
	}
	return nil
}

func (l *Lock) countedPart() (found wire.Part) {
	for _, part := range l.grant.Locks {
		if part.Slot != nil && (found.Slot == nil || part.Name == l.name) {
			found = part
		}
	}
	return found
}

func slotsOf(part wire.Part) (slots []int) {
	if part.Slot != nil && part.Slots == nil {
		return []int{int(*part.Slot)}
	}
	for _, r := range part.Slots {
		for slot := r.First; slot <= r.Last && slot < part.Limit; slot++ {
			slots = append(slots, int(slot))
		}
	}
	return slots
}

func slotOf(slot *uint32) int {
	if slot == nil {
		return NoSlot
	}
	return int(*slot)
}
