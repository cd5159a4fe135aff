package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

func habits(ctx context.Context, lock fencelock.Grant) error {
	if err := errors.Join(contextHabits(ctx, lock), interruptedTransaction(ctx)); err != nil || store == "sqlite" {
		return err
	}
	return endedConnection(ctx, lock)
}

// contextHabits: a cancelled context and a panic roll back, a nil lock is named, a context can outlive its work, and
// the isolation level applies.
func contextHabits(ctx context.Context, lock fencelock.Grant) error {
	var ofEndedWork context.Context
	pay := func(ctx context.Context, lock fencelock.Grant, then func()) (result any) {
		defer func() {
			if value := recover(); value != nil {
				result = value
			}
		}()
		return current.fenced(ctx, lock, func(ctx context.Context, tx handle) error {
			ofEndedWork = ctx
			err := tx.execute("INSERT INTO payment VALUES (1)")
			then()
			return err
		})
	}
	cancelled, cancel := context.WithCancel(ctx)
	got := fmt.Sprintf("%v, %v, %v", pay(cancelled, lock, cancel), pay(ctx, lock, func() { panic("a bug") }),
		pay(ctx, (*fencelock.Lock)(nil), nil))
	if got != "context canceled, a bug, the lock is nil" {
		return errors.New(got)
	}
	if store == "mysql" {
		if _, err := current.read("SELECT 1 FROM DUAL WHERE @@autocommit"); err != nil {
			return fmt.Errorf("autocommit stays off: %w", err)
		}
	}
	return current.fenced(ofEndedWork, lock, func(_ context.Context, tx handle) error {
		query := "SELECT id FROM invoice WHERE NOT EXISTS (SELECT 1 FROM payment)"
		if store == "postgresql" {
			query += " AND current_setting('transaction_isolation') = 'serializable'"
		}
		_, err := tx.read(query) // no row is an error
		return err
	}, fencelock.Isolation(sql.LevelSerializable))
}

// interruptedTransaction: a loss that cancels a transaction is retryable, whatever the driver calls that.
func interruptedTransaction(ctx context.Context) error {
	for _, writesAgain := range []bool{false, true} {
		err := clients["a"].WithLock(ctx, "interrupted", func(ctx context.Context, lock *fencelock.Lock) error {
			return current.fenced(ctx, lock, func(ctx context.Context, tx handle) error {
				if _, err := clients["a"].ForceRelease(context.Background(), lock.Name(), lock.Token(), "test"); err != nil {
					return err
				}
				if <-ctx.Done(); writesAgain {
					return tx.execute("INSERT INTO payment VALUES (1)")
				}
				return nil
			})
		})
		if lost, ok := err.(*fencelock.LockLost); !ok || lost.Commit() != fencelock.NotCommitted || !fencelock.IsRetryable(err) {
			return fmt.Errorf("an interrupted transaction: %v", err)
		}
	}
	return nil
}

// endedConnection: the driver does not reconnect inside a transaction, and its errors are retryable.
func endedConnection(ctx context.Context, lock fencelock.Grant) error {
	end := map[string]string{"postgresql": "SELECT pg_terminate_backend(pg_backend_pid())", "mysql": "KILL CONNECTION_ID()"}
	var ofWrite error
	ofCall := current.fenced(ctx, lock, func(_ context.Context, tx handle) error {
		_ = tx.execute(end[store])
		ofWrite = tx.execute("INSERT INTO payment VALUES (1)")
		return nil
	})
	if !fencelock.IsRetryable(ofWrite) || !fencelock.IsRetryable(ofCall) {
		return fmt.Errorf("not retryable: %v, or %v", ofWrite, ofCall)
	}
	return reopen()
}
