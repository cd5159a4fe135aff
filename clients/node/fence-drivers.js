"use strict";
// Puts the pools and connections of pg and mysql2 behind one interface. It recognizes them by their methods, so that
// this package depends on neither driver.
const { MYSQL, POSTGRESQL } = require("./fence-stores");
/** @import { Store } from "./fence-stores" */

/**
 * @typedef {object} Link A database connection that is used for one fenced transaction.
 * @property {Store} store
 * @property {{ query(sql: string): Promise<unknown> }} connection
 * @property {object} [pool] The pool that lent the connection, if any.
 * @property {object} identity An object that is the same for all wrappers of this connection.
 * @property {() => Promise<boolean>} isInTransaction
 * @property {(isolation?: string) => string[]} opening The statements that begin the transaction. Call isInTransaction()
 *     first.
 * @property {() => string[]} closing The statement that commits, and undoes the settings of opening().
 * @property {() => Promise<void>} [restore] Undoes the settings of opening() after a rollback.
 * @property {() => boolean} [canSendTogether] Whether sendTogether() works on this connection now.
 * @property {(onEnd: () => void) => () => void} [watchEnd] Calls `onEnd` if the transaction ends. Returns a function
 *     that stops watching.
 * @property {() => void} close
 * @property {(isReusable: boolean) => void} release
 */

const IN_FAILED_SQL_TRANSACTION = "25P02";
const STATUS_IDLE = "I", STATUS_OPEN = "T"; // the PostgreSQL protocol's status without a transaction, and in a healthy one
const SERVER_STATUS_IN_TRANS = 1; // the MySQL protocol's flag for an open transaction
const SERVER_STATUS_AUTOCOMMIT = 2;

/** @param {any} database @returns {Promise<Link>} */
function linkTo(database) {
  if (isMikroOrm(database))
    throw new TypeError("fenced() does not take an EntityManager: call `await claim(em, lock)` inside em.transactional()");
  if (isMysql2(database)) return mysql2Link(database.promise?.() ?? database);
  if (isPg(database)) return pgLink(database);
  throw new TypeError("database must be a pool or connection of pg or mysql2, or a database of better-sqlite3, not "
    + `${database?.constructor?.name ?? database}. With an ORM or another driver, use claim() in its transaction`);
}

/**
 * Returns whether the object is an EntityManager of MikroORM. Test this before isMysql2(), whose methods it also has.
 * @param {any} object
 */
function isMikroOrm(object) {
  return typeof object?.getTransactionContext === "function" && typeof object.getUnitOfWork === "function";
}

/** @param {any} database */
function isMysql2(database) {
  return Boolean(database?.execute && (database.getConnection || database.beginTransaction));
}

/** @param {any} database */
function isPg(database) {
  return Boolean(database?.connect && (database.escapeIdentifier || "totalCount" in database));
}

/**
 * Ignores the connection's "error" events, which would otherwise end the process. The next query still reports a broken
 * connection.
 * @param {import("node:events").EventEmitter} connection
 */
function ignoreErrorEvents(connection) {
  connection.off("error", ignore).on("error", ignore);
}

function ignore() {}

/** @param {any} database @returns {Promise<Link>} */
async function pgLink(database) {
  const isPool = "totalCount" in database;
  const connection = isPool ? await database.connect() : database;
  ignoreErrorEvents(connection);
  return {
    store: POSTGRESQL,
    pool: isPool ? database : undefined,
    identity: connection,
    connection,
    async isInTransaction() {
      const status = pgStatus(connection);
      if (status) return status !== STATUS_IDLE;
      try { // The two timestamps are equal only in the first statement of a transaction.
        return (await connection.query("SELECT 1 WHERE transaction_timestamp() <> statement_timestamp()")).rowCount > 0;
      } catch (error) {
        if (Object(error).code === IN_FAILED_SQL_TRANSACTION) return true;
        throw error;
      }
    },
    opening: (isolation) => [isolation ? `BEGIN ISOLATION LEVEL ${isolation}` : "BEGIN"],
    closing: () => ["COMMIT"],
    // In a failed transaction, Pgpool-II would answer a further message by closing the connection. On a broken one,
    // the error of a single statement shows that no COMMIT was sent.
    canSendTogether: () => isPlainPg(connection) && [STATUS_IDLE, STATUS_OPEN].includes(pgStatus(connection))
      && connection._queryable,
    // PostgreSQL has no setting that turns autocommit off, so watch for an early end of the transaction instead.
    watchEnd(onEnd) {
      /** @param {{ status: string }} message */
      const onReady = ({ status }) => status === STATUS_IDLE && onEnd();
      connection.connection?.prependListener("readyForQuery", onReady);
      return () => connection.connection?.off("readyForQuery", onReady);
    },
    close: () => connection.end(ignore),
    release(isReusable) {
      // A broken connection keeps the listener, because it can report further errors.
      if (isReusable) connection.off("error", ignore);
      if (isPool) connection.release(!isReusable);
    },
  };
}

/**
 * Returns the server's transaction status. There is none while a statement is running, or in old versions of pg.
 * @param {any} client
 */
function pgStatus(client) {
  return client.readyForQuery && client.getTransactionStatus?.();
}

/**
 * Returns false for pg-native, which has no protocol messages, and if query() is wrapped, as for tracing. A wrapper may
 * expect a text or a promise, and should see each statement.
 * @param {any} client
 */
function isPlainPg(client) {
  return client.connection?.parse && Function.prototype.toString.call(client.query).includes("_pulseQueryQueue");
}

/**
 * Sends statements to PostgreSQL in one round trip, but as separate messages. After an error, the server skips the rest.
 * @param {any} client A client of pg. @param {string[]} statements @returns {Promise<void>}
 */
function sendTogether(client, statements) {
  return new Promise((resolve, reject) => {
    const query = new client.constructor.Query("", (/** @type {unknown} */ error) => (error ? reject(error) : resolve()));
    query.submit = (/** @type {any} */ wire) => {
      wire.stream.cork?.();
      for (const text of statements) {
        wire.parse({ text });
        wire.bind({});
        wire.describe({ type: "P" });
        wire.execute({});
      }
      wire.sync();
      wire.stream.uncork?.();
    };
    client.query(query);
  });
}

/** @param {any} database @returns {Promise<Link>} */
async function mysql2Link(database) {
  const isPool = "getConnection" in database;
  const connection = isPool ? await database.getConnection() : database;
  let wasAutocommit = false;
  ignoreErrorEvents(connection.connection);
  return {
    store: MYSQL,
    pool: isPool ? database.pool ?? database : undefined,
    identity: connection.connection,
    connection,
    async isInTransaction() {
      // The status that the driver remembers is outdated after an error, such as that of a procedure.
      const status = (await connection.query("DO 0"))[0].serverStatus;
      wasAutocommit = (status & SERVER_STATUS_AUTOCOMMIT) !== 0;
      return (status & SERVER_STATUS_IN_TRANS) !== 0;
    },
    opening: (isolation) => [
      // Without autocommit, the claim begins the transaction. Besides, a deadlock ends the transaction, and if the work
      // catches that error, its later writes must not commit.
      ...wasAutocommit ? ["SET autocommit = 0"] : [],
      ...isolation ? [`SET TRANSACTION ISOLATION LEVEL ${isolation}`, "START TRANSACTION"] : [],
    ],
    closing: () => [wasAutocommit ? "SET autocommit = 1" : "COMMIT"], // Turning autocommit on commits.
    async restore() {
      if (wasAutocommit) await connection.query("SET autocommit = 1");
    },
    close: () => connection.destroy(),
    release(isReusable) {
      if (isReusable) connection.connection.off("error", ignore);
      if (!isPool) return;
      if (isReusable) connection.release();
      else connection.destroy();
    },
  };
}

module.exports = { STATUS_OPEN, ignoreErrorEvents, isMikroOrm, isMysql2, isPg, linkTo, pgStatus, sendTogether };
