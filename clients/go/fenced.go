package fencelock

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"sort"
	"sync/atomic"
	"time"
)

// Grant is a *Lock, or a name and token that another process sent.
type Grant interface {
	Name() string
	Token() uint64
}

// FenceError says that the fence cannot protect this transaction. Reason is IN_TRANSACTION, TRANSACTION_ENDED or NO_KIT.
type FenceError struct {
	Failure
	Driver error // the driver's error, if there is one
}

// Unwrap is for errors.Is and errors.As.
func (e *FenceError) Unwrap() error { return e.Driver }

func fenceError(reason, message string, driver error) error {
	return &FenceError{Failure{Reason: reason, Message: message}, driver}
}

// FenceOption is what Resource, AlsoUnder and Isolation return.
type FenceOption func(*fenceOptions)

type fenceOptions struct {
	resource    string
	others      []Grant
	transaction sql.TxOptions
}

// Resource names what the lock protects; default: the lock's name. Each holder of a counted lock needs its own.
func Resource(name string) FenceOption {
	return func(o *fenceOptions) { o.resource = name }
}

// AlsoUnder fences the transaction with one more lock.
func AlsoUnder(lock Grant) FenceOption {
	return func(o *fenceOptions) { o.others = append(o.others, lock) }
}

// Isolation selects the isolation level of the transaction.
func Isolation(level sql.IsolationLevel) FenceOption {
	return func(o *fenceOptions) { o.transaction.Isolation = level }
}

// fencedKey marks the context of the work. Its value says whether the transaction is open: a goroutine can outlive it.
type fencedKey struct{ db *sql.DB }

// Fenced runs work in a transaction that PostgreSQL, MySQL or SQLite refuses to a stale holder. It begins the transaction,
// claims the lock's token (a shared lock: checks it), calls work, and commits. An error or a panic of work rolls back. With a
// stale token it returns a *LockLost, and does not call work. Only statements of the *sql.Tx are protected.
func Fenced(ctx context.Context, db *sql.DB, lock Grant, work func(context.Context, *sql.Tx) error,
	options ...FenceOption) error {
	if db == nil {
		return invalidArgument("db", "the database is nil")
	}
	if work == nil {
		return invalidArgument("work", "the work is nil")
	}
	// The claim on a second connection would wait for its own caller.
	if isOpen, ok := ctx.Value(fencedKey{db}).(*atomic.Bool); ok && isOpen.Load() {
		return fenceError("IN_TRANSACTION",
			"a fenced transaction is already open: use its *sql.Tx. For several locks, use AlsoUnder", nil)
	}
	var wanted fenceOptions
	for _, option := range options {
		option(&wanted)
	}
	claims, err := wanted.claims(lock)
	if err != nil {
		return err
	}
	tx, err := beginFenced(ctx, db, &wanted.transaction)
	if err != nil {
		return err
	}
	defer tx.close(ctx)
	store, err := storeOf(ctx, tx.Tx)
	if err == nil && store == mysqlStore {
		err = tx.suspendAutocommit(ctx)
	}
	if err != nil {
		return err
	}
	var isOpen atomic.Bool
	isOpen.Store(true)
	defer isOpen.Store(false)
	return runFenced(context.WithValue(ctx, fencedKey{db}, &isOpen), tx.Tx, store, claims, work)
}

func runFenced(ctx context.Context, tx *sql.Tx, store *fenceStore, claims []fenceClaim,
	work func(context.Context, *sql.Tx) error) error {
	for _, claim := range claims {
		if err := store.send(ctx, tx, claim); err != nil {
			return err
		}
	}
	if err := runInSavepoint(ctx, tx, store, work); err != nil {
		return err
	}
	// A resource's first claim does not wait for readers, so they check again.
	for _, claim := range claims {
		if !claim.isShared {
			continue
		}
		if err := store.send(ctx, tx, claim); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// runInSavepoint proves that the work ended in the transaction of the claims: a savepoint disappears with its transaction.
func runInSavepoint(ctx context.Context, tx *sql.Tx, store *fenceStore, work func(context.Context, *sql.Tx) error) error {
	if _, err := tx.ExecContext(ctx, "SAVEPOINT fencelock"); err != nil {
		return err
	}
	if err := work(ctx, tx); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT fencelock")
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, sql.ErrTxDone) || hasSQLCode(err, store.ended):
		return fenceError("TRANSACTION_ENDED", "the fenced transaction ended inside the work, by a commit, a rollback or "+
			"a database error that was ignored: later statements were not protected", err)
	}
	return err
}

type fenceClaim struct {
	resource string
	token    uint64
	isShared bool
}

// claims are sorted, so that two transactions cannot deadlock on their fence rows.
func (o *fenceOptions) claims(lock Grant) ([]fenceClaim, error) {
	first, err := claimOf(lock, o.resource)
	if err != nil {
		return nil, err
	}
	claims := []fenceClaim{first}
	for _, other := range o.others {
		claim, err := claimOf(other, "")
		if err != nil {
			return nil, err
		}
		claims = append(claims, claim)
	}
	sort.Slice(claims, func(i, j int) bool { return claims[i].resource < claims[j].resource })
	return claims, nil
}

// heldGrant is a *Lock, or a type that embeds one.
type heldGrant interface {
	Check(need time.Duration) error
	Mode() string
}

func claimOf(lock Grant, resource string) (fenceClaim, error) {
	if lock == nil || lock == (*Lock)(nil) {
		return fenceClaim{}, invalidArgument("lock", "the lock is nil")
	}
	name, token, mode := lock.Name(), lock.Token(), "exclusive"
	if held, ok := lock.(heldGrant); ok {
		if err := held.Check(0); err != nil {
			return fenceClaim{}, err
		}
		mode = held.Mode()
	}
	if resource == "" {
		resource = name
	}
	if token == 0 || token > math.MaxInt64 {
		return fenceClaim{}, invalidArgument("lock",
			fmt.Sprintf("%s: %d is no fencing token; use a strict lock, not a fast one", name, token))
	}
	if mode == "counted" && resource == name {
		return fenceClaim{}, invalidArgument("resource",
			fmt.Sprintf("%s: holders of a counted lock would refuse each other; pass a Resource that only this holder writes", name))
	}
	return fenceClaim{resource, token, mode == "shared"}, nil
}
