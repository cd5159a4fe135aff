package fencelock

// This file sends the claims and checks of a transaction, in few round trips.
//
// Each text has one statement. In a text with several, Pgpool-II misses the claim's write, and sends later reads to a
// standby.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"sort"
	"time"
)

const (
	// A savepoint disappears with its transaction, so its release fails if the work has ended the transaction early.
	mark, releaseMark   = "SAVEPOINT fencelock", "RELEASE SAVEPOINT fencelock"
	probe, releaseProbe = "SAVEPOINT fencelock_probe", "RELEASE SAVEPOINT fencelock_probe"
	// postgresqlProbe fails outside a transaction, but only if it is sent alone. Unlike a savepoint, it needs no second
	// statement.
	postgresqlProbe = "LOCK TABLE pg_catalog.pg_am IN ACCESS SHARE MODE"
	// mysqlRefusalProbe succeeds only in the read-only transaction that the kit begins after MariaDB's rollback.
	mysqlRefusalProbe = "ROLLBACK TO SAVEPOINT fencelock_refused"
)

var (
	mysqlCannotPrepare = []string{"Error 1295"}
	mysqlInterrupted   = []string{"Error 1317", "Error 1969", "Error 3024"} // A procedure cannot clean up after these.
	// The kit's procedures raise these errors.
	mysqlOutdated, mysqlOutside, mysqlEnded = []string{"Error 32007"}, []string{"Error 32008"}, []string{"Error 32010"}
)

// join sends the claims in a transaction that the application manages.
func (f *fence) join(ctx context.Context) error {
	switch f.store {
	case postgresqlStore:
		return f.joinPostgresql(ctx, f.claims)
	case mysqlStore:
		return f.joinMySQL(ctx, f.claims)
	}
	if err := f.sendToSQLite(ctx, f.claims); err != nil {
		return err
	}
	// For SQLite, test for an open transaction only after the claim, because the driver may begin it with that
	// statement. BEGIN fails if one is open.
	if err := f.execute(ctx, "BEGIN"); hasSQLCode(err, []string{"cannot start a transaction within"}) {
		return nil
	} else if err != nil {
		return err
	}
	return fenceError("NO_TRANSACTION", outside, f.execute(ctx, "ROLLBACK"))
}

func (f *fence) joinPostgresql(ctx context.Context, claims []fenceClaim) error {
	probes := []string{postgresqlProbe}
	if f.mayLeaveTransaction {
		probes = []string{probe, releaseProbe}
	} else if f.isKnownOpen {
		probes = nil
	}
	for _, statement := range probes {
		if err := f.execute(ctx, statement); err != nil {
			return outsideIf(err, f.store.ended)
		}
	}
	return f.sendToPostgresql(ctx, claims)
}

func (f *fence) joinMySQL(ctx context.Context, claims []fenceClaim) error {
	if f.mayLeaveTransaction {
		if err := f.requireMySQLTransaction(ctx); err != nil {
			return err
		}
	}
	err := f.sendToMySQL(ctx, claims, "join")
	if errors.Is(err, ErrLockLost) || hasSQLCode(err, mysqlOutdated) {
		f.failCommitAfterRollback(ctx)
	}
	return outsideIf(err, mysqlOutside)
}

// failCommitAfterRollback ends the application's transaction if MariaDB has rolled it back at a refused claim. A batch
// that skips the refused item would otherwise commit nothing, and count its earlier items as done.
func (f *fence) failCommitAfterRollback(ctx context.Context) {
	if f.rollback != nil && f.execute(context.WithoutCancel(ctx), mysqlRefusalProbe) == nil {
		_ = f.rollback() // Commit fails even if this does.
	}
}

func (f *fence) requireMySQLTransaction(ctx context.Context) error {
	err := f.execute(ctx, probe)
	if err == nil {
		err = f.execute(ctx, releaseProbe)
	} else if hasSQLCode(err, mysqlCannotPrepare) {
		return nil // The kit's own test for a transaction remains.
	}
	return outsideIf(err, f.store.ended)
}

func outsideIf(err error, codes []string) error {
	if hasSQLCode(err, codes) {
		return fenceError("NO_TRANSACTION", outside, err)
	}
	return err
}

// beforeWork sends the claims of a transaction that has just begun. It marks the transaction with a savepoint, unless
// the driver reports the transaction's status.
func (f *fence) beforeWork(ctx context.Context) (err error) {
	switch f.store {
	case mysqlStore:
		return f.sendToMySQL(ctx, f.claims, "begun") // The kit sets the savepoint.
	case postgresqlStore:
		err = f.sendToPostgresql(ctx, f.claims)
	default:
		err = f.sendToSQLite(ctx, f.claims)
	}
	if err != nil || f.status != nil {
		return err
	}
	return f.execute(ctx, mark)
}

// afterWork fails if the work has ended the transaction early. Except in PostgreSQL, it also checks the shared locks
// again, because the first claim of a resource does not wait for readers.
func (f *fence) afterWork(ctx context.Context) error {
	switch shared := f.sharedClaims(); {
	case f.status != nil:
		return f.requireOpen(ctx)
	case f.store == mysqlStore && len(shared) == 0: // This needs no kit, so the work may have changed the database.
		return endedIf(ctx, f.execute(ctx, "RELEASE SAVEPOINT fencelock_work"), f.store.ended)
	case f.store == mysqlStore:
		return endedIf(ctx, f.sendToMySQL(ctx, shared, "last"), mysqlEnded)
	default:
		if err := endedIf(ctx, f.execute(ctx, releaseMark), f.store.ended); err != nil || f.store == postgresqlStore {
			return err
		}
		return f.sendToSQLite(ctx, shared)
	}
}

// requireOpen fails unless PostgreSQL's last answer has reported a healthy transaction. It cannot tell whether the work
// has sent COMMIT and then BEGIN.
func (f *fence) requireOpen(ctx context.Context) error {
	switch status := f.status(); {
	case ctx.Err() != nil:
		return ctx.Err()
	case status == statusOpen:
		return nil
	case status == statusUnknown: // The connection is closed. This gets the driver's error, and cannot commit.
		return endedIf(ctx, f.execute(ctx, releaseMark), f.store.ended)
	}
	return endedEarly(nil)
}

func endedIf(ctx context.Context, err error, codes []string) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isClosedTransaction(err) || hasSQLCode(err, codes):
		return endedEarly(err)
	}
	return err
}

func isClosedTransaction(err error) bool {
	return errors.Is(err, sql.ErrTxDone) || hasMessage(err, pgxTxClosed)
}

func endedEarly(driver error) error {
	return fenceError("TRANSACTION_ENDED", "the fenced transaction ended early, because your code committed, rolled "+
		"back or ignored a database error: later statements were not protected", driver)
}

func (f *fence) sharedClaims() (shared []fenceClaim) {
	for _, claim := range f.claims {
		if claim.isShared {
			shared = append(shared, claim)
		}
	}
	return shared
}

// limit returns the longest wait for a fence row.
func (f *fence) limit() time.Duration {
	if f.wait != nil {
		return *f.wait
	} else if f.isJoined {
		// Limit the wait by default. The blocking transaction may itself be waiting for a lock, and neither the
		// database nor the cluster detects that deadlock.
		return f.patience
	}
	return Forever
}

func (f *fence) sendToPostgresql(ctx context.Context, claims []fenceClaim) error {
	if f.binds {
		return f.send(ctx, claims, postgresqlBoundClaims, postgresqlValues(claims, f.limit())...)
	}
	return f.send(ctx, claims, postgresqlClaims(claims, f.limit()))
}

func (f *fence) sendToMySQL(ctx context.Context, claims []fenceClaim, step string) error {
	statement, err := mysqlClaims(claims, f.limit(), step)
	if err == nil {
		err = f.send(ctx, claims, statement)
	}
	if f.limit() != Forever && hasSQLCode(err, mysqlInterrupted) {
		_ = f.execute(ctx, mysqlRestoreLimit)
	}
	return err
}

func (f *fence) sendToSQLite(ctx context.Context, claims []fenceClaim) (err error) {
	// Send exclusive claims first: once a transaction has read, SQLite no longer lets it wait for the write lock.
	sort.SliceStable(claims, func(i, j int) bool { return !claims[i].isShared && claims[j].isShared })
	for i := 0; i < len(claims) && err == nil; i++ {
		err = f.send(ctx, claims[i:i+1], sqliteClaim(claims[i]))
	}
	return err
}

// send runs a statement that makes the claims. It logs a long wait, and translates the database's error.
func (f *fence) send(ctx context.Context, claims []fenceClaim, statement string, values ...any) error {
	isLimited := f.limit() != Forever
	if !isLimited {
		defer time.AfterFunc(f.patience, func() {
			log.Printf("fencelock: the claim of %s has waited for %v, and is still waiting because %s. %s",
				describeClaims(claims), f.patience, blocker, f.store.remedy)
		}).Stop()
	}
	err := f.execute(ctx, statement, values...)
	switch {
	case hasSQLCode(err, f.store.stale):
		return f.staleError(ctx, failedClaim(f.store, claims, err), err)
	case hasSQLCode(err, f.store.noKit):
		return f.noKit(err)
	case f.store == postgresqlStore && hasSQLCode(err, f.store.ended): // An earlier statement has failed.
		return fenceError("NO_TRANSACTION", outside, err)
	case isLimited && hasSQLCode(err, f.store.blocked):
		return fenceError("BLOCKED", fmt.Sprintf("%s: the claim timed out because %s. Retry your transaction. %s",
			failedClaim(f.store, claims, err).resource, blocker, f.store.remedy), err)
	}
	return err
}
