package fencelock

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Timers stop while the machine is suspended, but a lease runs on.
const deadlineCheckMax = time.Second

// Lease holds the lock for this time, 1 s to 30 days, without heartbeats. Only a release ends it earlier: it outlasts the
// client and the process. Only Extend and Release notice that somebody else has ended it.
func Lease(length time.Duration) LockOption {
	return func(o *lockOptions) {
		o.Lease = length
		if err := backend.CheckLease(length); err != nil {
			o.invalid = err
		}
	}
}

// LeaseID with Lease lets another process repeat the call. Without Lease, the call acquires nothing: it returns the
// existing lease with this ID, name and mode, or a *LockLost.
func LeaseID(id string) LockOption {
	return func(o *lockOptions) {
		if o.LeaseID = id; id == "" {
			o.invalid = invalidArgument("lease_id", "lease_id must be 32 hexadecimal digits or a UUID")
		}
	}
}

// NewLeaseID returns a random ID for the option LeaseID.
func NewLeaseID() string { return backend.NewLeaseID() }

// LeaseID returns the ID with which any process of the same identity can continue the lease; empty: this is no lease.
func (l *Lock) LeaseID() string { return l.grant.LeaseID }

// Extend makes a lease last for at least this time from now. 0 only asks whether the lease still exists.
func (l *Lock) Extend(ctx context.Context, length time.Duration) error {
	if l == nil || l.LeaseID() == "" {
		return invalidArgument("lock", "lock is not a lease: heartbeats extend it")
	}
	err := checkContext(ctx)
	if err == nil && length != 0 {
		err = backend.CheckLease(length)
	}
	if err == nil {
		err = l.hold.(backend.Lease).Extend(ctx, length)
	}
	if l.noticeEnd() {
		return l.record.refuse(l.cause)
	}
	return callError(err)
}

// ReleaseLease ends a lease by its ID and one of its names, also the rest of a lost set. *LockLost: it was lost before.
func (c *Client) ReleaseLease(ctx context.Context, name, id string) error {
	if err := c.check(ctx); err != nil {
		return err
	}
	return callError(c.backend.ReleaseLease(ctx, wire.ReleaseLease{LeaseID: id, Name: name}))
}

// watchDeadline continues after Client.Close, as the work under a lease may.
func (l *Lock) watchDeadline() {
	if left := l.Remaining(); left > 0 {
		time.AfterFunc(clock.Min(left, deadlineCheckMax), l.watchDeadline)
	} else {
		l.noticeEnd()
	}
}

func (l *Lock) noticeEnd() (isLost bool) {
	cause := l.hold.LostCause()
	if isLost = cause.Name != ""; isLost {
		l.lose(fault.Loss{Cause: cause})
	}
	return isLost
}
