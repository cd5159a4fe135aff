"use strict";
// Implements isRetryable(), which decides after which errors fenced work can be retried. fenced.d.ts documents it.
const { FencelockError, LockLost, RETRY_RULES } = require("./errors");
const { codesOf, withCauses } = require("./fence-stores");

/** The SQLSTATEs of a failed connection. PgBouncer reports a database that is down with 08P01. */
const CONNECTION_EXCEPTION = /^08\w{3}$/;
const MYSQL_NUMBERS = [
  1020, 1213, // a row has changed since the snapshot, or a deadlock occurred
  1180, 3101, // Galera or Group Replication has refused the commit
  32001, 32007, // the fence has refused a stale token or an outdated snapshot
  1047, 1792, 1836, // a Galera node is not ready, or the transaction or server is read-only
  1040, 1042, 1043, 1184, 1251, // the server has refused a new connection
  1053, 1080, 1927, 4031, // the connection was ended by a shutdown, KILL or wait_timeout
  1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159, 1160, 1161, // the server has aborted the connection
  2002, 2003, 2006, 2013, 2055, // the driver or a proxy cannot reach the server
];
const CODES = new Set([
  "25P03", "25P04", "57P05", // PostgreSQL: the timeouts of a transaction and of a session
  // An operator or a crash has ended the session, or the server is starting, is stopping, or has too many connections.
  "57P01", "57P02", "57P03", "53300",
  "25006", // the server is read-only, as a former primary is
  "40001", "40P01", // a serialization failure or a deadlock
  "FL001", // the fence has refused a stale token
  ...MYSQL_NUMBERS.map(String),
  "ECONNABORTED", "ECONNREFUSED", "ECONNRESET", "EPIPE", "ETIMEDOUT",
  "EHOSTDOWN", "EHOSTUNREACH", "ENETDOWN", "ENETUNREACH",
  "PROTOCOL_CONNECTION_LOST", // mysql2
  "45009", "45013", // the `mariadb` driver: the connection is closing or closed
  "45012", "45026", "45028", // the `mariadb` driver: a timeout of a new connection, a socket or the pool
  "CONNECTION_CLOSED", "CONNECT_TIMEOUT", // postgres.js
  "CONNECTION_DESTROYED", // postgres.js has found no server that matches target_session_attrs
  "P1001", "P1008", "P1017", "P2034", // Prisma 7: an unreachable server, a socket timeout, a closed connection, a conflict
  "DRIVER.NOT_CONNECTED", "RUNTIME.TRANSACTION_TIMEOUT", // Prisma 8
]);
/** Parts of the messages of retryable errors that have no error code. */
const MESSAGES = [
  "Connection terminated unexpectedly", "has encountered a connection error and is not queryable", // pg
  "timeout exceeded when trying to connect", "Connection terminated due to connection timeout", // pg's pool
  "Knex: Timeout acquiring a connection",
  "Can't add new command when connection is in closed state", // mysql2
  "Query runner already released", "a query runner was already released", // TypeORM releases a connection when it breaks
  "cannot be executed on an expired transaction", "Unable to start a transaction in the given time", // Prisma 7
];
/**
 * Matches the messages which say that the server is not the primary. Their codes, 1290 in MySQL and 0A000 in
 * PostgreSQL, also have other meanings.
 */
const READ_ONLY_SERVER = /running with the --\S*read.only|read-write mode during recovery|serializable mode in a hot standby/;

/**
 * @param {unknown} error
 * @param {any} [options] Array methods and retry libraries pass other values here, such as the number of the attempt.
 */
function isRetryable(error, options) {
  return canRetry(error, RETRY_RULES.indexOf(options?.afterCommit === true ? "after_commit" : "always"), []);
}

/**
 * @param {unknown} error @param {number} limit The position of the last accepted rule in RETRY_RULES.
 * @param {object[]} groups The groups that contain the error, and may form a cycle. @returns {boolean}
 */
function canRetry(error, limit, groups) {
  const errors = withCauses(error);
  const outermost = errors.find((each) => each instanceof LockLost || membersOf(each).some(hasLoss));
  if (outermost instanceof LockLost) return RETRY_RULES.indexOf(outermost.retryRule) <= limit;
  if (outermost)
    return groups.includes(outermost) || membersOf(outermost).every((each) => canRetry(each, limit, [...groups, outermost]));
  if (error instanceof FencelockError) return isBlocked(error);
  return errors.some(isBlocked) || errors.some(isTransient) && !errors.some(isFailedRequest);
}

/**
 * Returns the errors in an AggregateError or a SuppressedError. Their classes may come from a compiler or another realm.
 * @param {any} error @returns {unknown[]}
 */
function membersOf(error) {
  if (error.name === "SuppressedError") return [error.error, error.suppressed];
  return Array.isArray(error.errors) ? error.errors : [];
}

/** Returns each LockLost among the error, its causes and its members. @param {unknown} error */
function lossesIn(error) {
  const errors = new Set(withCauses(error));
  for (const each of errors) for (const inner of membersOf(each).flatMap(withCauses)) errors.add(inner);
  return [...errors].filter((each) => each instanceof LockLost);
}

/** @param {unknown} error */
function hasLoss(error) {
  return lossesIn(error).length > 0;
}

/**
 * Returns whether the error comes from an HTTP request of the work instead of from the database. Such errors can have
 * the same codes: Axios, for example, reports its own timeout as ECONNABORTED.
 * @param {any} error
 */
function isFailedRequest(error) {
  return error.message === "fetch failed" || (error.isAxiosError && error.code === "ECONNABORTED");
}

/** @param {any} error */
function isTransient(error) {
  return ["connect", "getaddrinfo"].includes(error.syscall)
    // This is the message of pg's connectionTimeoutMillis when pg's pool is not used, as in Knex and Sequelize.
    || error.message === "timeout expired"
    || error.name === "SequelizeConnectionAcquireTimeoutError"
    || READ_ONLY_SERVER.test(String(error.message))
    || codesOf(error).some((code) => CODES.has(code) || CONNECTION_EXCEPTION.test(code))
    || MESSAGES.some((message) => String(error.message).includes(message));
}

/** @param {unknown} error */
function isBlocked(error) {
  return error instanceof FencelockError && error.reason === "BLOCKED";
}

module.exports = { isRetryable, lossesIn };
