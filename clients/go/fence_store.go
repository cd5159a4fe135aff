package fencelock

import (
	"context"
	"errors"
	"reflect"
	"strings"
)

// Store identifies the kind of database for [Claim] and [Kit].
type Store string

// These are the supported databases. Use MySQL for MariaDB too.
const (
	PostgreSQL Store = "postgresql"
	MySQL      Store = "mysql"
	SQLite     Store = "sqlite"
)

// fenceStore has the error codes of one kind of database's SQL kit in fence/, to pass to hasSQLCode.
type fenceStore struct {
	name                         Store
	stale, noKit, ended, blocked []string
	// remedy is the advice in the message about a claim that waits for a paused holder.
	remedy string
}

var (
	postgresqlStore = &fenceStore{
		name:    PostgreSQL,
		stale:   []string{"FL001"},
		noKit:   []string{"3F000", "42883"},
		ended:   []string{"25P01", "25P02", "3B001"},
		blocked: []string{"55P03"},
		remedy:  "Call fencelock.set_idle_timeout() once, so that PostgreSQL ends a paused transaction",
	}
	mysqlStore = &fenceStore{
		name:    MySQL,
		stale:   []string{"Error 32001"},
		noKit:   []string{"Error 1305", "Error 1370", "Error 32011"}, // 1370: the procedure is not granted
		ended:   []string{"Error 1305"},
		blocked: []string{"Error 1205"},
		remedy:  "Set idle_transaction_timeout (MySQL: wait_timeout) on the application's connections, so that the server ends a paused transaction",
	}
	sqliteStore = &fenceStore{
		name:    SQLite,
		stale:   []string{"fencelock: stale token", "integer overflow"},
		noKit:   []string{"no such table"},
		ended:   []string{"no such savepoint"},
		blocked: []string{"database is locked"},
		remedy:  "End the process that has the write lock: SQLite never ends a paused transaction",
	}
	stores = map[Store]*fenceStore{PostgreSQL: postgresqlStore, MySQL: mysqlStore, SQLite: sqliteStore}
)

// knownDrivers has the stores of the usual drivers, by the path of their package.
var knownDrivers = map[string]*fenceStore{
	pqPackage:                        postgresqlStore,
	pgxDriverPackage:                 postgresqlStore,
	"github.com/go-sql-driver/mysql": mysqlStore,
}

// driverPackage returns the path of the package that implements the driver of a *sql.Tx, or "" if it cannot tell.
// database/sql has no method for that, so this looks at the types of fields that never change.
func driverPackage(tx any) string {
	connector := field(field(reflect.ValueOf(tx), "db"), "connector")
	if connector.IsValid() && connector.Type().PkgPath() == "database/sql" { // It wraps a driver without a connector.
		connector = field(connector, "driver")
	}
	if !connector.IsValid() {
		return ""
	}
	return connector.Type().PkgPath()
}

// field returns what a struct's field refers to, or the zero Value.
func field(object reflect.Value, name string) reflect.Value {
	if object = reflect.Indirect(object); object.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	value := object.FieldByName(name)
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	return value
}

// storeOf finds out which kind of database tx uses. It sends a query, for a driver that is unknown or hidden by a
// tracing wrapper. The query reads no table, so MySQL and SQLite do not take a snapshot yet.
func storeOf(ctx context.Context, tx sqlTransaction) (*fenceStore, error) {
	var version string
	err := tx.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	switch {
	case hasSQLCode(err, []string{"no such function"}):
		return sqliteStore, nil
	case err != nil:
		return nil, err
	case strings.HasPrefix(version, "PostgreSQL"):
		return postgresqlStore, nil
	case strings.IndexAny(version, "0123456789") == 0:
		return mysqlStore, nil
	}
	return nil, invalidArgument("db", "there is no fence for "+version+": use PostgreSQL, MySQL or SQLite")
}

// hasSQLCode reports whether err, or an error that it wraps, contains one of the codes. It looks at the SQLSTATE if the
// error has one, as with PostgreSQL's drivers. Otherwise it looks at the message, because this package imports no
// driver's error type.
func hasSQLCode(err error, codes []string) bool {
	if err == nil {
		return false
	}
	text := err.Error()
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		text = coded.SQLState()
	}
	for _, code := range codes {
		if strings.Contains(text, code) {
			return true
		}
	}
	return hasSQLCode(errors.Unwrap(err), codes)
}
