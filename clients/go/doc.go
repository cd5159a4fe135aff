// Package fencelock offers distributed locks with fencing tokens.
//
// Most programs need three calls:
//
//   - [NewClient] makes one client for the whole process.
//   - [Client.WithLock] runs a function under a lock, and cancels its context if the lock is lost.
//   - [Fenced] runs a transaction that fails if a later holder of the lock has already used the database.
//
// For example:
//
//	client, err := fencelock.NewClient(fencelock.Options{Endpoints: "10.0.0.1:3362,10.0.0.2:3362"})
//	...
//	err = client.WithLock(ctx, "account/7", func(ctx context.Context, lock *fencelock.Lock) error {
//		return fencelock.Fenced(ctx, db, lock, pay)
//	})
//
// # Protect your writes
//
// A process can pause for so long that another one gets its lock. So the database must check the lock's token. Use [Fenced]
// with database/sql, [FencedPgx] with pgx, and [ClaimIn] inside a transaction that you or GORM commit. [IsRetryable] says
// whether to try again.
//
// # Jobs and leaders
//
// To run a scheduled job at most once across replicas, give WithLock the options [Wait](0) and [MinHold]. For work that one
// replica does all the time, use [Client.Lead].
//
// # Errors and tests
//
// Test a result with errors.Is, for [ErrLockTimeout], [ErrLockLost] or [ErrUnavailable]. The package
// [github.com/fencelock/fencelock/clients/go/fencelocktest] starts a node for your tests.
//
// All methods can be called from several goroutines.
package fencelock
