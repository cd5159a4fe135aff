package fencelock

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"time"
)

const (
	pgxPackage  = "github.com/jackc/pgx/v5"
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
	f.execute, f.store = pgxExecutor(tx), postgresqlStore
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
	connection, ok := pgConnOf(db)
	return ok && !connection.IsClosed() && connection.TxStatus() != 'I'
}

// isOpenPgxTx reports whether tx is one of pgx's own transactions, and is open. A wrapper's Exec may use another
// connection.
func isOpenPgxTx(tx any) bool {
	if path := reflect.Indirect(reflect.ValueOf(tx)).Type().PkgPath(); path != pgxPackage && path != pgxPackage+"/pgxpool" {
		return false
	}
	connection, ok := pgConnOf(tx)
	return ok && connection.TxStatus() == 'T'
}

// pgConn is a *pgconn.PgConn.
type pgConn interface {
	IsClosed() bool
	TxStatus() byte
}

// pgConnOf returns the connection under an object of pgx. The package does not import pgx, so it uses reflection.
func pgConnOf(object any) (pgConn, bool) {
	for _, name := range []string{"Conn", "PgConn"} {
		getter := reflect.ValueOf(object).MethodByName(name)
		if getter.IsValid() && getter.Type().NumIn() == 0 && getter.Type().NumOut() == 1 {
			if inner := getter.Call(nil)[0].Interface(); !isNil(inner) {
				object = inner
			}
		}
	}
	connection, ok := object.(pgConn)
	return connection, ok
}
