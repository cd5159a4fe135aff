package fencelock

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"sync/atomic"
	"time"
)

// Grant supplies the lock name and token for a fenced transaction. Pass a *Lock, or your own type with a name and
// token that you received from another process. An *Election is refused: use the lock of [Client.Lead].
type Grant interface {
	Name() string
	Token() uint64
}

// FenceError says that the fence cannot protect this transaction. Reason is IN_TRANSACTION, NO_TRANSACTION,
// TRANSACTION_ENDED, BLOCKED or NO_KIT.
type FenceError struct {
	Failure
	Driver error // the driver's error, if there is one
}

// Unwrap returns the database driver's error, if there is one.
func (e *FenceError) Unwrap() error { return e.Driver }

func fenceError(reason, message string, driver error) error {
	return &FenceError{Failure{Reason: reason, Message: message}, driver}
}

// FenceOption configures a fenced transaction. [Resource], [AlsoUnder], [ClaimWait] and [Isolation] create one.
type FenceOption func(*fenceOptions)

type fenceOptions struct {
	resource    string
	others      []Grant
	wait        *time.Duration
	transaction sql.TxOptions
}

// Resource sets the name under which the database records the token. The default is the lock's name. If you hold
// several names or semaphore permits, the default is one record for each of them.
func Resource(name string) FenceOption {
	return func(o *fenceOptions) { o.resource = name }
}

// AlsoUnder fences the transaction with one more lock.
func AlsoUnder(lock Grant) FenceOption {
	return func(o *fenceOptions) { o.others = append(o.others, lock) }
}

// ClaimWait limits how long the call waits for another holder's transaction to end. The default is twice the
// client's TTL for [ClaimIn] and [Claim], and [Forever] for [Fenced] and [FencedPgx].
func ClaimWait(limit time.Duration) FenceOption {
	return func(o *fenceOptions) { o.wait = &limit }
}

// Isolation selects the isolation level of the transaction.
func Isolation(level sql.IsolationLevel) FenceOption {
	return func(o *fenceOptions) { o.transaction.Isolation = level }
}

// fencedKey is the context key that marks work as running inside a fenced transaction on db. Its value is an
// *atomic.Bool that says whether the transaction is still open, because a goroutine can outlive it.
type fencedKey struct{ db any }

func fencedKeyOf(db any) fencedKey {
	// A wrapper that is passed by value may be unusable as a key. Return a unique key, so nesting is not detected for
	// it.
	if !reflect.TypeOf(db).Comparable() {
		return fencedKey{new(int)}
	}
	return fencedKey{db}
}

// refuseNested returns an error if ctx is already inside a fenced transaction on db. The inner claim would use a second
// connection, and wait for its own caller.
func refuseNested(ctx context.Context, db any) error {
	if ctx == nil {
		return nilArgument("ctx")
	}
	if isOpen, ok := ctx.Value(fencedKeyOf(db)).(*atomic.Bool); ok && isOpen.Load() {
		return fenceError("IN_TRANSACTION",
			"a fenced transaction is already open: use that one. For several locks, use AlsoUnder", nil)
	}
	return nil
}

// Fenced runs work in a PostgreSQL, MySQL or SQLite transaction that fails if the lock's token is stale.
//
// It begins the transaction, records the token in the database, calls work, and commits. (A shared lock's token is
// checked, but not recorded.) If the token is stale, Fenced returns a *LockLost without calling work. If work returns
// an error or panics, the transaction is rolled back. Only statements that use the given *sql.Tx are protected.
// The work must not send COMMIT or ROLLBACK: in PostgreSQL, Fenced does not notice that if a BEGIN follows.
func Fenced(ctx context.Context, db *sql.DB, lock Grant, work func(context.Context, *sql.Tx) error,
	options ...FenceOption) error {
	if db == nil {
		return invalidArgument("db", "the database is nil")
	}
	if work == nil {
		return invalidArgument("work", "the work function is nil")
	}
	if err := refuseNested(ctx, db); err != nil {
		return err
	}
	f, err := newFence(ctx, lock, options)
	if err != nil {
		return err
	}
	return f.whileOpen(func() error { return f.transact(ctx, db, work) })
}

func (f *fence) transact(ctx context.Context, db *sql.DB, work func(context.Context, *sql.Tx) error) error {
	tx, err := beginFenced(ctx, db, &f.transaction)
	if err != nil {
		return err
	}
	defer tx.close(ctx)
	err = f.useSQL(ctx, tx.Tx)
	if err == nil && f.store == mysqlStore {
		err = tx.suspendAutocommit(ctx)
	} else if f.isKnownOpen && statusOfSQL(tx.conn) == statusOpen {
		f.status = func() byte { return statusOfSQL(tx.conn) }
	}
	if err == nil {
		err = f.beforeWork(ctx)
	}
	if err == nil {
		err = runWork(ctx, db, tx.Tx, work)
	}
	if err != nil {
		return err
	}
	return f.checkAndCommit(ctx, tx.commit)
}

// runWork calls work with a context that tells a nested call of the fenced transaction on db.
func runWork[Tx any](ctx context.Context, db any, tx Tx, work func(context.Context, Tx) error) error {
	var isOpen atomic.Bool
	isOpen.Store(true)
	defer isOpen.Store(false)
	return work(context.WithValue(ctx, fencedKeyOf(db), &isOpen), tx)
}

func (f *fence) checkAndCommit(ctx context.Context, commit func() error) error {
	if err := f.afterWork(ctx); err != nil {
		return err
	}
	f.note(mayHaveCommitted)
	err := commit()
	if err == nil {
		f.note(hasCommitted)
	} else if isClosedTransaction(err) { // Only the driver knows that the work has called Commit or Rollback.
		return endedIf(ctx, err, nil)
	}
	return err
}

type fenceClaim struct {
	resource string
	token    uint64
	isShared bool
}

// heldGrant is a Grant that can check whether it is still held. It is satisfied by *Lock, and by types that wrap one.
type heldGrant interface {
	Check(need time.Duration) error
	Mode() string
}

// slotSeparator separates a lock name from a permit number. It is unambiguous because lock names cannot contain control
// characters.
const slotSeparator = "\x1f"

func claimsOf(lock Grant, resource string) (claims []fenceClaim, _ error) {
	members, err := membersOf(lock)
	if err == nil && resource != "" {
		members, err = guardOf(resource, members)
	}
	if err != nil {
		return nil, err
	}
	token := lock.Token()
	if token == 0 || token > math.MaxInt64 {
		return nil, invalidArgument("lock",
			fmt.Sprintf("%s: %d is not a valid fencing token; use a strict lock, not a fast one", lock.Name(), token))
	}
	for _, m := range members {
		switch {
		case resource != "" && resource != m.Name:
			claims = append(claims, fenceClaim{resource, token, m.Mode == "shared"})
		case m.Mode != "counted":
			claims = append(claims, fenceClaim{m.Name, token, m.Mode == "shared"})
		case resource == "" && m.Slot != NoSlot:
			claims = append(claims, fenceClaim{m.Name, token, true})
			for _, slot := range grantedSlots(lock, m) {
				claims = append(claims, fenceClaim{m.Name + slotSeparator + strconv.Itoa(slot), token, false})
			}
		default:
			return nil, invalidArgument("resource",
				m.Name+": holders of a counted lock would invalidate each other's tokens; pass a Resource that only this "+
					"holder writes")
		}
	}
	return claims, nil
}

func grantedSlots(lock Grant, m Member) []int {
	if several, ok := lock.(interface{ SlotsOf(string) []int }); ok && len(several.SlotsOf(m.Name)) > 0 {
		return several.SlotsOf(m.Name)
	}
	return []int{m.Slot}
}

func membersOf(lock Grant) (members []Member, err error) {
	if lock == nil || lock == (*Lock)(nil) {
		return nil, invalidArgument("lock", "the lock is nil")
	}
	if _, isElection := lock.(interface{ IsLeader(time.Duration) bool }); isElection {
		return nil, invalidArgument("lock", "a fence does not accept an election, because work from an earlier leadership "+
			"would get the current token: use the lock that Client.Lead passes to the work")
	}
	members = []Member{{Name: lock.Name(), Mode: "exclusive", Slot: NoSlot}}
	if held, ok := lock.(heldGrant); ok {
		members[0].Mode, err = held.Mode(), held.Check(0)
	}
	if set, ok := lock.(interface{ Members() []Member }); ok && len(set.Members()) > 0 {
		members = set.Members()
	}
	return members, err
}

// guardOf chooses the member of a set whose mode is used to fence resource. That is the member with the same name, or
// else the first one, provided that all members have the same mode.
func guardOf(resource string, members []Member) (_ []Member, err error) {
	for _, m := range members {
		if m.Name == resource {
			return []Member{m}, nil
		} else if m.Mode != members[0].Mode {
			err = invalidArgument("resource", "these locks were acquired together in different modes (such as "+
				"shared and exclusive), so they cannot all be fenced as the single "+
				"resource "+resource+". Omit the resource to fence each lock under its own name, or use the name of "+
				"one lock as the resource")
		}
	}
	return members[:1], err
}
