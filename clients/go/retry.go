package fencelock

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// connectionException is the SQLSTATE class for a failed connection. PgBouncer reports a database that is down with
// 08P01.
const connectionException = "08"

// retryableStates has the SQLSTATEs with which PostgreSQL reports that it has rolled the transaction back, or cannot
// begin one yet.
var retryableStates = map[string]bool{
	"25006": true, // the server is read-only, as a former primary is
	"25P03": true, // idle_in_transaction_session_timeout
	"25P04": true, // transaction_timeout
	"40001": true, // a serialization failure
	"40P01": true, // a deadlock
	"53300": true, // too many connections
	"57P01": true, // pg_terminate_backend(), or a shutdown
	"57P02": true, // a crash
	"57P03": true, // the server is starting or stopping
	"57P05": true, // idle_session_timeout
	"FL001": true, // the fence has refused a stale token
}

// retryableMessages has the beginnings of the messages of retryable errors. It serves errors that have no SQLState
// method.
var retryableMessages = append(mysqlMessages(
	1020, 1213, // a row has changed since the snapshot, or a deadlock occurred
	1180, 3101, // Galera or Group Replication has refused the commit
	32001, 32007, // the fence has refused a stale token or an outdated snapshot
	1047, 1792, 1836, // a Galera node is not ready, or the transaction or server is read-only
	1040, 1042, 1043, 1184, 1251, // the server has refused a new connection
	1053, 1080, 1927, 4031, // the connection was ended by a shutdown, KILL or wait_timeout
	1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159, 1160, 1161, // the server has aborted the connection
	2002, 2003, 2006, 2013, 2055, // the driver or a proxy cannot reach the server
), "conn closed", "invalid connection") // pgx and go-sql-driver/mysql report a lost connection with these texts

func mysqlMessages(numbers ...int) []string {
	var messages []string
	for _, number := range numbers {
		messages = append(messages, "Error "+strconv.Itoa(number))
	}
	return messages
}

// readOnlyServer matches the messages that say that the server is not the primary. These errors have no code, or a code
// that also has other meanings.
var readOnlyServer = regexp.MustCompile(strings.Join([]string{
	`ValidateConnect failed: (read only connection|server is in standby mode)`, // pgx with target_session_attrs
	`session is read-only|server is in hot standby mode`,                       // lib/pq with target_session_attrs
	`read-write mode during recovery|serializable mode in a hot standby`,       // PostgreSQL refuses the BEGIN with 0A000
	// MySQL names the option that forbids the statement.
	`Error 1290\b.*read.only`,
}, "|"))

// failedConnectOfPgx appears in pgx's message for a failed connection attempt. pgx reports its connect_timeout as an
// exceeded context deadline, so only this text distinguishes it from a slow statement.
const failedConnectOfPgx = "failed to connect to `"

// IsRetryable reports whether you can retry fenced work after err, with a new lock and a new transaction. It is true
// if the lock was lost, the claim timed out, the database aborted the transaction or is read-only, or a connection
// failed.
//
// The failed attempt may have committed, so retry only work that checks inside its transaction whether it is already
// done. Limit the number of attempts, and wait between them.
func IsRetryable(err error) bool {
	var lost *LockLost
	var refusal *FenceError
	var coded interface{ SQLState() string }
	switch {
	case err == nil:
		return false
	case errors.As(err, &lost):
		return lost.Loss().Cause != LostClientClosed
	case errors.As(err, &refusal):
		return refusal.Reason == "BLOCKED"
	case readOnlyServer.MatchString(err.Error()):
		return true
	case errors.As(err, &coded):
		return retryableStates[coded.SQLState()] || strings.HasPrefix(coded.SQLState(), connectionException)
	// These errors come from Fencelock's cluster or from an HTTP request of the work, and not from the database.
	case errors.As(err, new(*Failure)), errors.As(err, new(*url.Error)):
		return false
	}
	return isFailedConnection(err) || hasMessage(err, retryableMessages...)
}

func isFailedConnection(err error) bool {
	if errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError)) {
		return !errors.Is(err, context.Canceled)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return strings.Contains(err.Error(), failedConnectOfPgx)
	}
	// lib/pq returns a plain EOF if a proxy closes the new connection.
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
}

// hasMessage reports whether err, or an error that it wraps, has one of the messages. It ignores details that follow a
// colon or stand in parentheses.
func hasMessage(err error, messages ...string) bool {
	if err == nil {
		return false
	}
	text, _, _ := strings.Cut(err.Error(), ":")
	text, _, _ = strings.Cut(text, " (")
	for _, message := range messages {
		if text == message {
			return true
		}
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, each := range joined.Unwrap() {
			if hasMessage(each, messages...) {
				return true
			}
		}
	}
	return hasMessage(errors.Unwrap(err), messages...)
}
