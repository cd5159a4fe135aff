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
)

var (
	mysqlCannotPrepare = []string{"Error 1295"}
	mysqlCannotCall    = []string{"Error 1305", "Error 1370"}               // The procedure is missing, or not granted.
	mysqlInterrupted   = []string{"Error 1317", "Error 1969", "Error 3024"} // A procedure cannot clean up after these.
	// The kit's procedures raise these two errors.
	mysqlOutside, mysqlEnded = []string{"Error 32008"}, []string{"Error 32010"}
)

// join sends the claims in a transaction that the application manages.
func (f *fence) join(ctx context.Context) error {
	switch f.store {
	case postgresqlStore:
		return f.joinPostgresql(ctx, f.claims)
	case mysqlStore:
		return f.joinMySQL(ctx, f.claims)
	}
	if err := f.sendEach(ctx, f.claims); err != nil {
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
	} else if f.pgConn != nil && f.pgConn.TxStatus() == 'T' {
		probes = nil // The server's last answer has reported an open transaction.
	}
	for _, statement := range probes {
		if err := f.execute(ctx, statement); err != nil {
			return outsideIf(err, f.store.ended)
		}
	}
	return f.sendClaims(ctx, claims)
}

func (f *fence) joinMySQL(ctx context.Context, claims []fenceClaim) error {
	if f.mayLeaveTransaction {
		if err := f.requireMySQLTransaction(ctx); err != nil {
			return err
		}
	}
	if err := f.callMySQLKit(ctx, claims, "join"); !hasSQLCode(err, mysqlCannotCall) {
		return outsideIf(err, mysqlOutside)
	}
	if !f.mayLeaveTransaction {
		if err := f.requireMySQLTransaction(ctx); err != nil {
			return err
		}
	}
	return f.sendEach(ctx, claims)
}

func (f *fence) requireMySQLTransaction(ctx context.Context) error {
	err := f.execute(ctx, probe)
	if err == nil {
		err = f.execute(ctx, releaseProbe)
	} else if hasSQLCode(err, mysqlCannotPrepare) {
		if err = f.execute(ctx, "CALL fencelock_require_transaction()"); hasSQLCode(err, f.store.noKit) {
			return f.noKit(err)
		}
		return outsideIf(err, mysqlOutside)
	}
	return outsideIf(err, f.store.ended)
}

func outsideIf(err error, codes []string) error {
	if hasSQLCode(err, codes) {
		return fenceError("NO_TRANSACTION", outside, err)
	}
	return err
}

// beforeWork sends the claims of a transaction that has just begun, and marks it with a savepoint.
func (f *fence) beforeWork(ctx context.Context) error {
	if f.store == mysqlStore {
		err := f.callMySQLKit(ctx, f.claims, "begun")
		if f.isMarkedByKit = !hasSQLCode(err, mysqlCannotCall); f.isMarkedByKit {
			return err
		}
	} else if f.pgConn != nil {
		return f.await(ctx, f.claims, func() error {
			return executeTogether(ctx, f.pgConn, postgresqlClaims(f.claims, f.limit()), mark)
		})
	}
	if err := f.sendClaims(ctx, f.claims); err != nil {
		return err
	}
	return f.execute(ctx, mark)
}

// afterWork fails if the work has ended the transaction early. It also checks the shared locks again, because the first
// claim of a resource does not wait for readers.
func (f *fence) afterWork(ctx context.Context) error {
	if f.isMarkedByKit && len(f.sharedClaims()) == 0 { // This needs no kit, so the work may have changed the database.
		return endedIf(ctx, f.execute(ctx, "RELEASE SAVEPOINT fencelock_work"), f.store.ended)
	} else if f.isMarkedByKit {
		return endedIf(ctx, f.callMySQLKit(ctx, f.sharedClaims(), "last"), mysqlEnded)
	} else if err := endedIf(ctx, f.execute(ctx, releaseMark), f.store.ended); err != nil {
		return err
	}
	return f.sendClaims(ctx, f.sharedClaims())
}

func endedIf(ctx context.Context, err error, codes []string) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, sql.ErrTxDone) || hasMessage(err, pgxTxClosed) || hasSQLCode(err, codes):
		return fenceError("TRANSACTION_ENDED", "the fenced transaction ended early, because your code committed, rolled "+
			"back or ignored a database error: later statements were not protected", err)
	}
	return err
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

// sendClaims sends the claims without MySQL's fencelock_claim_all().
func (f *fence) sendClaims(ctx context.Context, claims []fenceClaim) error {
	if f.store == postgresqlStore && len(claims) > 0 {
		return f.send(ctx, claims, postgresqlClaims(claims, f.limit()))
	}
	return f.sendEach(ctx, claims)
}

// callMySQLKit makes all claims in one call. After an error of mysqlCannotCall, it has done nothing.
func (f *fence) callMySQLKit(ctx context.Context, claims []fenceClaim, step string) error {
	statement, err := mysqlClaims(claims, f.limit(), step)
	if err == nil {
		err = f.send(ctx, claims, statement)
	}
	if f.limit() != Forever && hasSQLCode(err, mysqlInterrupted) {
		_ = f.execute(ctx, mysqlRestoreLimit)
	}
	return err
}

// sendEach sends a statement for each claim: to SQLite, or to a MySQL whose fencelock_claim_all() cannot be called.
func (f *fence) sendEach(ctx context.Context, claims []fenceClaim) (err error) {
	if f.store == sqliteStore {
		// Send exclusive claims first: once a transaction has read, SQLite no longer lets it wait for the write lock.
		sort.SliceStable(claims, func(i, j int) bool { return !claims[i].isShared && claims[j].isShared })
	} else if f.limit() != Forever && len(claims) > 0 {
		if err := f.execute(ctx, fmt.Sprintf(mysqlLimit, limitIn(time.Second, f.limit()))); err != nil {
			return err
		}
		defer func() {
			if later := f.execute(ctx, mysqlRestoreLimit); err == nil {
				err = later
			}
		}()
	}
	for i := 0; i < len(claims) && err == nil; i++ {
		if f.store == sqliteStore {
			err = f.send(ctx, claims[i:i+1], sqliteClaim(claims[i]))
		} else {
			err = f.send(ctx, claims[i:i+1], mysqlClaim(claims[i], f.isJoined))
		}
	}
	return err
}

// send runs a statement that makes the claims.
func (f *fence) send(ctx context.Context, claims []fenceClaim, statement string) error {
	return f.await(ctx, claims, func() error { return f.execute(ctx, statement) })
}

// await calls a function that makes the claims. It logs a long wait, and translates the database's error.
func (f *fence) await(ctx context.Context, claims []fenceClaim, run func() error) error {
	if len(claims) == 0 {
		return run()
	}
	isLimited := f.limit() != Forever
	if !isLimited {
		defer time.AfterFunc(f.patience, func() {
			log.Printf("fencelock: the claim of %s has waited for %v, and is still waiting because %s. %s",
				describeClaims(claims), f.patience, blocker, f.store.remedy)
		}).Stop()
	}
	err := run()
	switch {
	case hasSQLCode(err, f.store.stale):
		return f.staleError(ctx, failedClaim(f.store, claims, err), err)
	case hasSQLCode(err, f.store.noKit):
		return f.noKit(err)
	case isLimited && hasSQLCode(err, f.store.blocked):
		return fenceError("BLOCKED", fmt.Sprintf("%s: the claim timed out because %s. Retry your transaction. %s",
			failedClaim(f.store, claims, err).resource, blocker, f.store.remedy), err)
	}
	return err
}
