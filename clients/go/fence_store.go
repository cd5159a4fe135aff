package fencelock

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"strings"
)

// fenceStore is a kit of fence/: its statements, and the codes of its errors for hasSQLCode.
type fenceStore struct {
	name, claim, checkShared string
	stale, noKit, ended      []string
}

var (
	postgresqlStore = &fenceStore{
		name:        "postgresql",
		claim:       "SELECT fencelock.claim($1, $2)",
		checkShared: "SELECT fencelock.check_shared($1, $2)",
		stale:       []string{"FL001"},
		noKit:       []string{"3F000", "42883"},
		ended:       []string{"25P01", "25P02", "3B001"},
	}
	mysqlStore = &fenceStore{
		name:        "mysql",
		claim:       "CALL fencelock_claim(UNHEX(?), ?)",
		checkShared: "CALL fencelock_check_shared(UNHEX(?), ?)",
		stale:       []string{"Error 32001"},
		noKit:       []string{"Error 1305"},
		ended:       []string{"Error 1305"},
	}
	sqliteStore = &fenceStore{
		name:  "sqlite",
		claim: "INSERT INTO fencelock_claim VALUES (?, ?)",
		// True means stale. The reader then keeps this snapshot, and needs no write lock.
		checkShared: "SELECT EXISTS (SELECT 1 FROM fencelock_fence, (SELECT ? AS name) " +
			"WHERE resource IN (name, CAST(name AS BLOB)) AND token > ?)",
		stale: []string{"fencelock: stale token"},
		noKit: []string{"no such table"},
		ended: []string{"no such savepoint"},
	}
)

// storeOf asks the database, because wrappers for tracing hide the type of the driver. The query reads no table, so MySQL and
// SQLite take no snapshot yet.
func storeOf(ctx context.Context, tx *sql.Tx) (*fenceStore, error) {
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

func (s *fenceStore) send(ctx context.Context, tx *sql.Tx, claim fenceClaim) (err error) {
	statement, resource, isStale := s.claim, claim.resource, false
	if claim.isShared {
		statement = s.checkShared
	}
	if s == mysqlStore && len(resource) > 512 && strings.Contains(resource, slotSeparator) {
		return invalidArgument("lock", "the name and its slot exceed MySQL's 512 bytes: use a shorter name")
	}
	if s == mysqlStore { // it compares bytes, which must not depend on the character set of a holder's connection
		resource = hex.EncodeToString([]byte(resource))
	}
	if s == sqliteStore && claim.isShared {
		err = tx.QueryRowContext(ctx, statement, resource, int64(claim.token)).Scan(&isStale)
	} else {
		_, err = tx.ExecContext(ctx, statement, resource, int64(claim.token))
	}
	switch {
	case isStale || hasSQLCode(err, s.stale):
		return lockLost("%s: the database has seen a higher token than %d", claim.resource, claim.token).WithCommit(NotCommitted)
	case hasSQLCode(err, s.noKit):
		return fenceError("NO_KIT", "this database has no fence: load the output of `fencelock fence "+s.name+"`", err)
	}
	return err
}

// hasSQLCode looks in the SQLSTATE of PostgreSQL's drivers, else in the text: this package imports no driver's error type.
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
	return false
}
