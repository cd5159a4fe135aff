package fencelock

// This file begins a transaction of pgx with our own texts for BEGIN and COMMIT. The package does not import pgx, so it
// uses reflection.

import (
	"context"
	"reflect"
)

const (
	pgxPackage     = "github.com/jackc/pgx/v5"
	pgxPoolPackage = pgxPackage + "/pgxpool"
)

// pgxConn is a *pgx.Conn or a *pgxpool.Conn.
type pgxConn struct {
	conn     reflect.Value
	isPooled bool // whether we have borrowed it for one transaction
}

// pgxConnOf returns db's connection, or borrows one from its pool. It returns nil if db must begin the transaction
// itself: a wrapper's Begin may do more than BEGIN, and old versions of pgx lack what begin needs.
func pgxConnOf(ctx context.Context, db any) (*pgxConn, error) {
	object := reflect.ValueOf(db)
	path := reflect.Indirect(object).Type().PkgPath()
	if path != pgxPackage && path != pgxPoolPackage || !parameterOf(object, "BeginTx").FieldByName("CommitQuery").IsValid() {
		return nil, nil
	}
	if acquire := object.MethodByName("Acquire"); acquire.IsValid() {
		results := acquire.Call([]reflect.Value{reflect.ValueOf(ctx)})
		if err, _ := results[1].Interface().(error); err != nil {
			return nil, err
		}
		return &pgxConn{conn: results[0], isPooled: true}, nil
	}
	// Before pgx 5.11, a stale token would close the application's connection. Only later versions have this method.
	if !parameterOf(object, "SendBatch").MethodByName("BeginTx").IsValid() {
		return nil, nil
	}
	return &pgxConn{conn: object}, nil
}

// parameterOf returns a new value for the parameter that follows the context in one of pgx's methods.
func parameterOf(object reflect.Value, method string) reflect.Value {
	return reflect.New(object.MethodByName(method).Type().In(1)).Elem()
}

// begin returns a pgx.Tx. If a statement of beginQuery fails, it leaves no transaction open.
func (c *pgxConn) begin(ctx context.Context, beginQuery, commitQuery string) (any, error) {
	options := parameterOf(c.conn, "BeginTx")
	options.FieldByName("BeginQuery").SetString(beginQuery)
	options.FieldByName("CommitQuery").SetString(commitQuery)
	results := c.conn.MethodByName("BeginTx").Call([]reflect.Value{reflect.ValueOf(ctx), options})
	err, _ := results[1].Interface().(error)
	if err != nil {
		rollBackPgx(func(ctx context.Context) error { return pgxExecutor(c.conn.Interface())(ctx, "ROLLBACK") })
	}
	return results[0].Interface(), err
}

func (c *pgxConn) isInHealthyTransaction() bool { return pgxStatus(c.conn.Interface()) == 'T' }

func (c *pgxConn) release() {
	if c.isPooled {
		c.conn.MethodByName("Release").Call(nil)
	}
}
