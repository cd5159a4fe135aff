package fencelock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

func Example() {
	// connects to FENCELOCK_ENDPOINTS, or else to 127.0.0.1:3362
	client, err := fencelock.NewClient(fencelock.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.WithLock(context.Background(), "account/7", func(ctx context.Context, lock *fencelock.Lock) error {
		fmt.Println("working under", lock.Name())
		return nil
	}, fencelock.Wait(30*time.Second))
	if err != nil {
		log.Print(err)
	}
	// Output: working under account/7
}

func ExampleClient_Acquire() {
	ctx := context.Background()
	lock, err := client.Acquire(ctx, "deploy/prod")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release()

	if _, err := client.Acquire(ctx, "deploy/prod", fencelock.Wait(0)); errors.Is(err, fencelock.ErrLockTimeout) {
		fmt.Println("a deploy is already running")
	}
	// Output: a deploy is already running
}

// When the lock is lost, the work's context is cancelled. The returned error distinguishes that from a shutdown.
func ExampleClient_WithLock_lost() {
	err := client.WithLock(context.Background(), "import", func(ctx context.Context, lock *fencelock.Lock) error {
		if err := node.Lose("import"); err != nil { // node is a fencelocktest.Node, which simulates the loss
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	})
	switch {
	case errors.Is(err, context.Canceled):
		fmt.Println("shutting down")
	case errors.Is(err, fencelock.ErrLockLost):
		fmt.Println("the import is not finished")
	}
	// Output: the import is not finished
}

func ExampleClient_Lead() {
	ctx, shutDown := context.WithCancel(context.Background())
	defer shutDown()
	err := client.Lead(ctx, "scheduler/leader", func(ctx context.Context, lock *fencelock.Lock) error {
		fmt.Println("this process leads")
		shutDown()
		<-ctx.Done() // a real leader would work until the context ends
		return ctx.Err()
	})
	fmt.Println(err)
	// Output:
	// this process leads
	// context canceled
}

// Three replicas start the same job, one after the other, because their clocks differ.
func ExampleMinHold() {
	for replica := 1; replica <= 3; replica++ {
		err := client.WithLock(context.Background(), "nightly-report", func(context.Context, *fencelock.Lock) error {
			fmt.Println("replica", replica, "writes the report")
			return nil
		}, fencelock.MinHold(5*time.Minute))
		if err != nil && !errors.Is(err, fencelock.ErrLockTimeout) {
			log.Fatal(err)
		}
	}
	// Output: replica 1 writes the report
}

// The work changes only an unpaid invoice, so it is safe to repeat.
func ExampleFenced() {
	markPaid := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE invoice SET paid = true WHERE id = 'INV-55102' AND NOT paid")
		return err
	}
	var err error
	for attempt := 1; ; attempt++ {
		err = client.WithLock(context.Background(), "account/7", func(ctx context.Context, lock *fencelock.Lock) error {
			return fencelock.Fenced(ctx, db, lock, markPaid)
		})
		if attempt == 5 || !fencelock.IsRetryable(err) {
			break
		}
		time.Sleep(time.Second << attempt)
	}
	if err != nil {
		log.Print(err)
	}
}

func ExampleClaimIn() {
	err := client.WithLock(context.Background(), "account/7", func(ctx context.Context, lock *fencelock.Lock) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := fencelock.ClaimIn(ctx, tx, lock); err != nil { // claim before the first read
			return err
		}
		if _, err := tx.ExecContext(ctx, "UPDATE account SET balance = 0 WHERE id = 7"); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil {
		log.Print(err)
	}
}
