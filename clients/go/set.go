package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// NoSlot is the result of [Lock.Slot] if the lock is not a semaphore.
const NoSlot = -1

// Member is one name in a set of locks. If Mode and Permits are both unset, the call's options determine them.
type Member struct {
	Name    string
	Mode    string // "exclusive", "shared" or "counted"
	Permits uint32 // makes this name a semaphore with that many permits
	Slot    int    // the number of your permit, set only by Lock.Members
}

// Set turns a list of names into the members for [Client.AcquireAll] or [Client.WithLockAll].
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

// AcquireAll acquires a set of 1 to 64 names as one lock with one token. You get all of the names or none, and sets
// cannot deadlock with each other. The names must belong to the same cluster. The call waits as [Client.Acquire]
// does.
//
// If one name is lost, the whole lock is reported as lost, but the other names stay held until you release it.
func (c *Client) AcquireAll(ctx context.Context, members []Member, options ...LockOption) (*Lock, error) {
	wanted, err := newLockOptions(members, options)
	if err != nil {
		return nil, err
	}
	return c.acquire(ctx, wanted)
}

// WithLockAll is like [Client.WithLock], but locks several names at once, as [Client.AcquireAll] does.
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

// Members returns the names that this lock covers, in byte order. A plain lock has one member.
func (l *Lock) Members() (members []Member) {
	for _, part := range l.parts {
		members = append(members, Member{part.Name, part.Mode.String(), part.Limit, slotOf(part.Slot)})
	}
	return members
}

// Slot returns the number of your permit in a semaphore, starting at 0. No other holder has the same number.
//
// If you acquired several names together, use [Lock.SlotsOf] to choose one. Slot uses the first name that you passed
// if that is a semaphore, and otherwise the first semaphore in [Lock.Members].
func (l *Lock) Slot() int { return slotOf(l.countedPart().Slot) }

// Slots returns the numbers of all permits that you hold (see [Take]), in ascending order.
func (l *Lock) Slots() []int { return slotsOf(l.countedPart()) }

// SlotsOf is like [Lock.Slots], for the given name in a set.
func (l *Lock) SlotsOf(name string) []int { return slotsOf(l.part(name)) }

// part returns the zero Part if the lock does not cover the name.
func (l *Lock) part(name string) wire.Part {
	for _, part := range l.parts {
		if part.Name == name {
			return part
		}
	}
	return wire.Part{}
}

func (l *Lock) countedPart() (found wire.Part) {
	for _, part := range l.parts {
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
