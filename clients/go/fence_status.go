package fencelock

// This file reads the transaction status that PostgreSQL sends with each answer, which saves the round trips of a
// savepoint. The package imports no driver, so it uses reflection.

import (
	"database/sql"
	"reflect"
)

const (
	pgxPackage       = "github.com/jackc/pgx/v5"
	pgxDriverPackage = pgxPackage + "/stdlib"
	pqPackage        = "github.com/lib/pq"

	statusIdle    = 'I' // the protocol's status without a transaction
	statusOpen    = 'T' // the protocol's status in a transaction that has not failed
	statusUnknown = 0   // the connection is closed, or its driver does not tell
)

// pgConn is a *pgconn.PgConn.
type pgConn interface {
	IsClosed() bool
	TxStatus() byte
}

// pgConnOf returns nil unless tx is one of pgx's own transactions. A wrapper's Exec may do more, or use another
// connection.
func pgConnOf(tx any) pgConn {
	if path := reflect.Indirect(reflect.ValueOf(tx)).Type().PkgPath(); path != pgxPackage && path != pgxPackage+"/pgxpool" {
		return nil
	}
	return pgConnUnder(tx)
}

// pgConnUnder returns the connection under an object of pgx, or nil.
func pgConnUnder(object any) pgConn {
	conn := resultOr(reflect.ValueOf(object).MethodByName("Conn"), object)
	result, _ := resultOr(reflect.ValueOf(conn).MethodByName("PgConn"), conn).(pgConn)
	return result
}

func statusOfPgx(conn pgConn) byte {
	if conn == nil || conn.IsClosed() {
		return statusUnknown
	}
	return conn.TxStatus()
}

// statusOfSQL returns the status of a connection of database/sql, if its driver is pgx or lib/pq.
func statusOfSQL(conn *sql.Conn) (status byte) {
	_ = conn.Raw(func(driverConn any) error { // This fails only for a closed connection.
		switch value := reflect.Indirect(reflect.ValueOf(driverConn)); value.Type().PkgPath() {
		case pgxDriverPackage:
			status = statusOfPgx(pgConnUnder(driverConn))
		case pqPackage: // It has no method for the status.
			if own := field(value, "txnStatus"); own.CanUint() {
				status = byte(own.Uint())
			}
		}
		return nil
	})
	return status
}
