package fencelock

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// fencedTx is a transaction that keeps its connection out of the pool until close has restored the connection's
// settings.
type fencedTx struct {
	*sql.Tx
	conn          *sql.Conn
	wasAutocommit bool
	isCommitted   bool
}

// beginFenced begins a transaction on a dedicated connection. Like sql.DB.BeginTx, it skips idle connections that the
// server has closed.
func beginFenced(ctx context.Context, db *sql.DB, options *sql.TxOptions) (*fencedTx, error) {
	for retries := db.Stats().OpenConnections; ; retries-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		tx, err := conn.BeginTx(ctx, options)
		if err == nil {
			return &fencedTx{Tx: tx, conn: conn}, nil
		}
		conn.Close()
		if retries == 0 || !errors.Is(err, driver.ErrBadConn) {
			return nil, err
		}
	}
}

// suspendAutocommit turns MySQL's autocommit off until close. In MySQL, a deadlock ends the transaction. If the work
// ignored that error, autocommit would commit its later writes without a fence.
func (t *fencedTx) suspendAutocommit(ctx context.Context) error {
	err := t.QueryRowContext(ctx, "SELECT @@autocommit").Scan(&t.wasAutocommit)
	if err == nil && t.wasAutocommit {
		_, err = t.ExecContext(ctx, "SET autocommit = 0")
	}
	return err
}

func (t *fencedTx) commit() error {
	err := t.Commit()
	t.isCommitted = err == nil
	return err
}

// close rolls back what is not committed, and returns the connection to the pool.
func (t *fencedTx) close(ctx context.Context) {
	defer t.conn.Close()
	t.Rollback()
	if !t.wasAutocommit {
		return
	}
	statements := []string{"SET autocommit = 1"}
	if !t.isCommitted { // Turning autocommit on would commit an open transaction, so roll back first.
		statements = append([]string{"ROLLBACK"}, statements...)
	}
	for _, statement := range statements {
		if _, err := t.conn.ExecContext(ctx, statement); err != nil {
			t.conn.Raw(func(any) error { return driver.ErrBadConn }) // this makes the pool discard the connection
			return
		}
	}
}
