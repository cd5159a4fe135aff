package fencelock

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"strings"
	"time"
)

const (
	pgxTxClosed = "tx is closed" // the message of pgx.ErrTxClosed

	// pgxRollbackTimeout limits the wait for a rollback. After this time, pgx closes the connection, which also rolls
	// the transaction back.
	pgxRollbackTimeout = 5 * time.Second
)

// pgxIsolationLevels has the clauses for BEGIN and SET TRANSACTION.
var pgxIsolationLevels = map[sql.IsolationLevel]string{
	sql.LevelDefault:         "",
	sql.LevelReadUncommitted: " ISOLATION LEVEL READ UNCOMMITTED",
	sql.LevelReadCommitted:   " ISOLATION LEVEL READ COMMITTED",
	sql.LevelRepeatableRead:  " ISOLATION LEVEL REPEATABLE READ",
	sql.LevelSnapshot:        " ISOLATION LEVEL REPEATABLE READ",
	sql.LevelSerializable:    " ISOLATION LEVEL SERIALIZABLE",
}

// PgxTx is satisfied by pgx.Tx. It exists so that this package does not have to import pgx.
type PgxTx interface {
	Commit(context.Context) error
	Rollback(context.Context) error
}

// PgxDB is a *pgxpool.Pool, a *pgxpool.Conn or a *pgx.Conn.
type PgxDB[Tx PgxTx] interface {
	Begin(context.Context) (Tx, error)
}

// FencedPgx is like [Fenced], for pgx 5. Only statements that use the given pgx.Tx are protected, so with sqlc, call
// queries.WithTx(tx). Before Go 1.21, write FencedPgx[pgx.Tx].
func FencedPgx[Tx PgxTx](ctx context.Context, db PgxDB[Tx], lock Grant, work func(context.Context, Tx) error,
	options ...FenceOption) error {
	if isNil(db) {
		return nilArgument("db")
	} else if work == nil {
		return nilArgument("work")
	}
	if err := refuseNested(ctx, db); err != nil {
		return err
	}
	if hasPgxTransaction(db) {
		return fenceError("IN_TRANSACTION", "a transaction is already open: end it first, or pass it to ClaimIn", nil)
	}
	f, err := newFence(lock, options)
	if err != nil {
		return err
	}
	level, ok := pgxIsolationLevels[f.transaction.Isolation]
	if !ok {
		return invalidArgument("options", fmt.Sprintf("PostgreSQL has no isolation level %q", f.transaction.Isolation))
	}
	f.store, f.runsScripts = postgresqlStore, true
	return f.whileOpen(func() error {
		conn, err := pgxConnOf(ctx, db)
		if err != nil {
			return err
		} else if conn == nil {
			return transactInPgx(ctx, f, db, level, work)
		}
		defer conn.release()
		return transactOnPgxConn(ctx, f, db, conn, level, work)
	})
}

// transactInPgx needs only the Begin method, so it also works with wrappers and old versions of pgx.
func transactInPgx[Tx PgxTx](ctx context.Context, f *fence, db PgxDB[Tx], level string,
	work func(context.Context, Tx) error) error {
	tx, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	defer rollBackPgx(tx.Rollback)
	if f.execute = pgxExecutor(tx); f.execute == nil {
		return invalidArgument("db", fmt.Sprintf("db began a transaction of type %T, which lacks pgx.Tx's Exec method", tx))
	}
	opening := f.postgresqlOpening()
	if level != "" {
		opening = append([]string{"SET TRANSACTION" + level}, opening...)
	}
	if err := f.sendScript(ctx, f.claims, opening); err != nil {
		return err
	}
	if err := runWork(ctx, db, tx, work); err != nil {
		return err
	}
	return f.checkAndCommit(ctx, func() error { return tx.Commit(ctx) })
}

// transactOnPgxConn sends the claims with BEGIN. It sends the last check with COMMIT only on a pool's connection,
// because pgx closes the connection if that check fails.
func transactOnPgxConn[Tx PgxTx](ctx context.Context, f *fence, db any, conn *pgxConn, level string,
	work func(context.Context, Tx) error) error {
	opening, closing := append([]string{"BEGIN" + level}, f.postgresqlOpening()...), []string{"COMMIT"}
	if conn.isPooled {
		closing = append(f.postgresqlClosing(), closing...)
	}
	var tx Tx
	if err := f.await(ctx, f.claims, func() error {
		begun, err := conn.begin(ctx, strings.Join(opening, "; "), strings.Join(closing, "; "))
		tx, _ = begun.(Tx)
		return err
	}); err != nil {
		return err
	}
	defer rollBackPgx(tx.Rollback)
	f.execute = pgxExecutor(tx)
	if err := runWork(ctx, db, tx, work); err != nil {
		return err
	}
	commit := func() error { return tx.Commit(ctx) }
	if !conn.isPooled || !conn.isInHealthyTransaction() {
		return f.checkAndCommit(ctx, commit)
	}
	return f.commitWithCheck(ctx, commit)
}

// commitWithCheck is like checkAndCommit, for a function that sends the last check together with COMMIT.
func (f *fence) commitWithCheck(ctx context.Context, commit func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var driver error
	err := f.await(ctx, f.sharedClaims(), func() error {
		driver = commit()
		return driver
	})
	switch {
	case err == nil:
		f.note(Committed)
	case hasMessage(driver, pgxTxClosed) || hasSQLCode(driver, f.store.ended):
		return endedEarly(driver)
	case !hasSQLCode(driver, f.store.stale) && !hasSQLCode(driver, f.store.blocked):
		f.note(CommitUnknown) // Only a refusal proves that the COMMIT has not run.
	}
	return err
}

// rollBackPgx calls rollback with a new context, because with a cancelled one pgx would close the caller's
// connection.
func rollBackPgx(rollback func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), pgxRollbackTimeout)
	defer cancel()
	_ = rollback(ctx)
}

// hasPgxTransaction reports whether db is a transaction, or a connection that has one open. pgx would allow Begin there
// too, but our commit would then only release a savepoint, or commit the caller's earlier statements as well.
func hasPgxTransaction(db any) bool {
	if _, ok := db.(PgxTx); ok {
		return true
	}
	return pgxStatus(db) != 'I'
}

// pgxStatus returns PostgreSQL's transaction status. It is 'I', for idle, if db is no open connection.
func pgxStatus(db any) byte {
	db = resultOr(reflect.ValueOf(db).MethodByName("Conn"), db)
	db = resultOr(reflect.ValueOf(db).MethodByName("PgConn"), db)
	if connection, ok := db.(interface {
		IsClosed() bool
		TxStatus() byte
	}); ok && !connection.IsClosed() {
		return connection.TxStatus()
	}
	return 'I'
}

// resultOr calls a method without parameters, and returns its result. It returns `otherwise` if there is no such
// method, or if the result is nil.
func resultOr(getter reflect.Value, otherwise any) any {
	if getter.IsValid() && getter.Type().NumIn() == 0 && getter.Type().NumOut() == 1 {
		if result := getter.Call(nil)[0].Interface(); !isNil(result) {
			return result
		}
	}
	return otherwise
}
