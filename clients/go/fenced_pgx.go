package fencelock

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"time"
)

const (
	pgxTxClosed = "tx is closed" // the message of pgx.ErrTxClosed

	// pgxRollbackTimeout limits the wait for a rollback. After this time, pgx closes the connection, which also rolls
	// the transaction back.
	pgxRollbackTimeout = 5 * time.Second
)

var pgxIsolationLevels = map[sql.IsolationLevel]string{
	sql.LevelReadUncommitted: "READ UNCOMMITTED",
	sql.LevelReadCommitted:   "READ COMMITTED",
	sql.LevelRepeatableRead:  "REPEATABLE READ",
	sql.LevelSnapshot:        "REPEATABLE READ",
	sql.LevelSerializable:    "SERIALIZABLE",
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
// queries.WithTx(tx).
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
	f, err := newFence(ctx, lock, options)
	if err != nil {
		return err
	}
	return f.whileOpen(func() error {
		tx, err := db.Begin(ctx)
		if err != nil {
			return err
		}
		defer rollBackPgx(tx)
		if err := f.usePgx(ctx, tx); err != nil {
			return err
		}
		if err := f.beforeWork(ctx); err != nil {
			return err
		}
		if err := runWork(ctx, db, tx, work); err != nil {
			return err
		}
		return f.checkAndCommit(ctx, func() error { return tx.Commit(ctx) })
	})
}

func (f *fence) usePgx(ctx context.Context, tx PgxTx) error {
	f.usePgxTransaction(tx)
	switch level := f.transaction.Isolation; {
	case f.execute == nil:
		return invalidArgument("db", fmt.Sprintf("db began a transaction of type %T, which lacks pgx.Tx's Exec method", tx))
	case level == sql.LevelDefault:
		return nil
	case pgxIsolationLevels[level] == "":
		return invalidArgument("options", fmt.Sprintf("PostgreSQL has no isolation level %q", level))
	default:
		return f.execute(ctx, "SET TRANSACTION ISOLATION LEVEL "+pgxIsolationLevels[level])
	}
}

// rollBackPgx rolls tx back. It uses a new context, because with a cancelled one pgx would close the caller's
// connection.
func rollBackPgx(tx PgxTx) {
	ctx, cancel := context.WithTimeout(context.Background(), pgxRollbackTimeout)
	defer cancel()
	_ = tx.Rollback(ctx)
}

// hasPgxTransaction reports whether db is a transaction, or a connection that has one open. pgx would allow Begin there
// too, but our commit would then only release a savepoint, or commit the caller's earlier statements as well.
func hasPgxTransaction(db any) bool {
	if _, ok := db.(PgxTx); ok {
		return true
	}
	status := statusOfPgx(pgConnUnder(db))
	return status != statusUnknown && status != statusIdle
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
