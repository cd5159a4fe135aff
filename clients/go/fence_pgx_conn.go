package fencelock

// This file saves round trips through the connection under a pgx transaction. The package does not import pgx, so it
// uses reflection.

import (
	"context"
	"io"
	"reflect"
)

const pgxPackage = "github.com/jackc/pgx/v5"

// pgConn is a *pgconn.PgConn.
type pgConn interface {
	IsClosed() bool
	TxStatus() byte
}

// pgBatch is a *pgconn.Batch. Unlike a pgx.Batch, it never joins its statements into one text.
type pgBatch interface {
	ExecParams(sql string, values [][]byte, types []uint32, formats, resultFormats []int16)
}

// pgConnOf returns nil unless tx is one of pgx's own transactions. A wrapper's Exec may do more, or use another
// connection.
func pgConnOf(tx any) pgConn {
	if path := reflect.Indirect(reflect.ValueOf(tx)).Type().PkgPath(); path != pgxPackage && path != pgxPackage+"/pgxpool" {
		return nil
	}
	conn := resultOr(reflect.ValueOf(tx).MethodByName("Conn"), tx)
	result, _ := resultOr(reflect.ValueOf(conn).MethodByName("PgConn"), nil).(pgConn)
	return result
}

// isTraced reports whether the connection under tx has a tracer, which would miss the statements of a batch.
func isTraced(tx any) bool {
	conn := resultOr(reflect.ValueOf(tx).MethodByName("Conn"), tx)
	config := resultOr(reflect.ValueOf(conn).MethodByName("Config"), nil)
	return field(reflect.ValueOf(config), "Tracer").IsValid()
}

// executeTogether sends the statements as separate messages in one round trip. PostgreSQL skips the rest after an error.
func executeTogether(ctx context.Context, conn pgConn, statements ...string) error {
	execBatch := reflect.ValueOf(conn).MethodByName("ExecBatch")
	batch := reflect.New(execBatch.Type().In(1).Elem())
	for _, statement := range statements {
		batch.Interface().(pgBatch).ExecParams(statement, nil, nil, nil, nil)
	}
	return execBatch.Call([]reflect.Value{reflect.ValueOf(ctx), batch})[0].Interface().(io.Closer).Close()
}
