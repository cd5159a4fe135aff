"use strict";
// Sends the claims of one transaction. The steps are generators that yield SQL statements. drive() runs each statement,
// and throws its error back into the generator.
const fs = require("node:fs");
const path = require("node:path");
const check = require("./arguments");
const { InvalidArgument } = require("./errors");
const { staleError } = require("./fence-stale");
const sql = require("./fence-statements");
const { MYSQL, POSTGRESQL, SQLITE, STORES, FenceError, claimsOf, inTransaction, reports } = require("./fence-stores");
const { directory } = require("./load");
const { warn } = require("./notices");
const { WorkRecord, recordOf } = require("./work-record");
/** @import { ClaimOptions, Grant } from "./fenced" */
/** @import { BoundStatement, Claim, Store } from "./fence-stores" */

/**
 * Each text has one statement. In a text with several, Pgpool-II misses the claim's write, and sends later reads to a
 * standby. An array has texts that share a round trip.
 * @typedef {string | string[] | BoundStatement} Statement
 * @typedef {Generator<Statement, void, void>} Statements
 */
/**
 * @typedef {object} Abilities What a driver can run, besides one statement without parameters.
 * @property {boolean} [bindsValues]
 * @property {boolean} [isKnownOpen] Whether the driver knows that its next statement runs in a transaction.
 * @property {boolean} [mayLeaveTransaction] True for the application's own function, which might run each statement in a
 *     transaction of its own. Only a probe of two statements detects that.
 */

const DEFAULT_TTL = 10000;
const LIMIT_MAX = 2 ** 31 - 1; // the largest lock_timeout that PostgreSQL accepts
const MYSQL_CANNOT_PREPARE = "1295";
const MYSQL_OUTSIDE = "32008", MYSQL_ACTIVE = "32009", MYSQL_ENDED = "32010"; // errors of the kit's procedures
const MYSQL_INTERRUPTED = ["1317", "1969", "3024"]; // A procedure cannot clean up after these errors.
const MARK = "SAVEPOINT fencelock", RELEASE_MARK = "RELEASE SAVEPOINT fencelock";
const RELEASE_KIT_MARK = "RELEASE SAVEPOINT fencelock_work";
const PROBE = ["SAVEPOINT fencelock_probe", "RELEASE SAVEPOINT fencelock_probe"];
// Fails outside a transaction, but only if it is sent alone. Unlike a savepoint, it needs no second statement.
const POSTGRESQL_PROBE = "LOCK TABLE pg_catalog.pg_am IN ACCESS SHARE MODE";
/** The reasons of the errors after which the work may have committed without the fence. */
const UNFENCED_WRITES = ["TRANSACTION_ENDED", "OTHER_CONNECTION"];
const BLOCKER = "another transaction has the fence row locked. That transaction belongs to a paused holder, or was left " +
  "open after its lock was released";

class Fence {
  #claims;
  /** The records of the locks that the fence was given. */
  #records;
  /** Those, and the records of the blocks in which it runs. */
  #counting;
  #wait;
  #patience;

  /** @param {Grant | readonly Grant[]} lock @param {ClaimOptions | undefined} options */
  constructor(lock, options) {
    const { resource, wait, ...others } = options ?? {};
    const [field] = Object.keys(others);
    if (field)
      throw new InvalidArgument(`unknown option ${field}: claim() and fenced() accept resource and wait, and ` +
        "fenced() also accepts isolation", { field });
    this.#wait = wait === undefined || wait === Infinity ? wait : limitOf(check.milliseconds(wait, "wait"));
    this.#records = [lock].flat().flatMap((each) => recordOf.get(each) ?? []);
    this.#counting = new Set([...this.#records, ...WorkRecord.enclosing()]);
    this.note("not_committed"); // Note this before calling claimsOf(), which can throw LockLost with the commit status.
    try {
      this.#claims = claimsOf(lock, resource);
    } catch (error) {
      throw this.#reported(error);
    }
    this.#patience = 2 * (Math.max(0, ...this.#records.map(({ ttl }) => ttl)) || DEFAULT_TTL);
  }

  /** @param {import("./index").Commit} commit */
  note(commit) {
    for (const record of this.#counting) record.note(commit);
  }

  /**
   * Counts the transaction as open in each lock until close() or failed(). If a loss is reported meanwhile, the lock
   * then knows that the transaction can still commit.
   */
  open() {
    for (const record of this.#counting) record.open();
  }

  close() {
    for (const record of this.#counting) record.close();
  }

  /** Returns the error for a claim that was not awaited, and makes the blocks of its locks fail with it. */
  notAwaited() {
    const error = new FenceError("claim() was not awaited, so the reads after it may be outdated: write " +
      "`await claim(...)`, with the `await` on the call itself", { reason: "NOT_CLAIMED" });
    for (const record of this.#records) record.unawaitedClaim = error;
    return error;
  }

  /** @param {unknown} error */
  failed(error) {
    this.close();
    if (error instanceof FenceError && UNFENCED_WRITES.includes(error.reason)) this.note("unknown");
    return this.#reported(error);
  }

  /** @param {unknown} error */
  #reported(error) {
    // The blocks further out add their facts only when they end.
    const outer = WorkRecord.enclosing().slice(0, -1);
    for (const record of this.#records) if (!outer.includes(record)) record.report(error);
    return error;
  }

  /**
   * Sends the claims in a transaction that the application manages. The wait is limited by default, because the
   * blocking transaction may itself be waiting for a lock, and neither the database nor the cluster detects that
   * deadlock.
   * @param {Store} store @param {Abilities} abilities @returns {Statements}
   */
  *join(store, abilities) {
    const claims = this.#claims, wait = this.#wait ?? limitOf(this.#patience);
    this.open();
    try {
      if (store === SQLITE) {
        yield* this.#sendToSqlite(claims, wait);
        // Check this after the claim, because the driver may begin the transaction only with that statement.
        yield* requireSqliteTransaction();
      } else if (store === MYSQL) {
        yield* this.#joinMysql(claims, wait, abilities);
      } else {
        yield* this.#joinPostgresql(claims, wait, abilities);
      }
    } catch (error) {
      throw this.failed(error);
    }
    this.note("unknown"); // The package cannot see whether the application commits.
    this.close();
  }

  /** @param {Claim[]} claims @param {number} wait @param {Abilities} abilities @returns {Statements} */
  *#joinPostgresql(claims, wait, { bindsValues, mayLeaveTransaction, isKnownOpen }) {
    if (!isKnownOpen) yield* whileOpen(POSTGRESQL, inTurn(mayLeaveTransaction ? PROBE : [POSTGRESQL_PROBE]), outside);
    const statement = (bindsValues ? sql.boundPostgresqlClaims : sql.postgresqlClaims)(claims, wait);
    yield* whileOpen(POSTGRESQL, this.#send(POSTGRESQL, claims, wait, statement), outside);
  }

  /** @param {Claim[]} claims @param {number} wait @param {Abilities} abilities @returns {Statements} */
  *#joinMysql(claims, wait, { bindsValues, mayLeaveTransaction }) {
    if (mayLeaveTransaction) yield* requireMysqlTransaction();
    yield* this.#sendToMysql(claims, wait, "join", bindsValues);
  }

  /**
   * Begins the transaction, makes the claims, and marks the transaction with a savepoint.
   * @param {Store} store @param {string[]} opening The statements that begin the transaction. @returns {Statements}
   */
  *beforeWork(store, opening = [], canSendTogether = false) {
    const claims = this.#claims, wait = this.#wait ?? Infinity;
    if (canSendTogether) return yield* this.#send(store, claims, wait, [...opening, sql.postgresqlClaims(claims, wait), MARK]);
    yield* inTurn(opening);
    if (store === MYSQL) // The kit sets the savepoint.
      return yield* this.#sendToMysql(claims, wait, opening.includes("START TRANSACTION") ? "begun" : "first");
    if (store === SQLITE) yield* this.#sendToSqlite(claims, wait);
    else yield* this.#send(store, claims, wait, sql.postgresqlClaims(claims, wait));
    yield MARK;
  }

  /**
   * Verifies that the work did not end the transaction early, by releasing the savepoint from beforeWork(). A savepoint
   * disappears with its transaction, so the release would then fail. Except in PostgreSQL, it then checks the shared
   * locks again, because the first claim of a resource does not wait for readers.
   * @param {Store} store @param {string[]} closing The statement that commits, unless the driver sends it.
   * @returns {Statements}
   */
  *afterWork(store, closing = [], canSendTogether = false) {
    if (canSendTogether) {
      this.note("unknown"); // Even an idle timeout proves nothing now: behind Pgpool-II, it may be a replica's.
      return yield* whileOpen(store, inTurn([[RELEASE_MARK, ...closing]]), endedEarly);
    }
    const shared = this.#claims.filter(({ isShared }) => isShared), wait = this.#wait ?? Infinity;
    if (store !== MYSQL) {
      yield* whileOpen(store, inTurn([RELEASE_MARK]), endedEarly);
      if (store === SQLITE) yield* this.#sendToSqlite(shared, wait);
    } else if (shared.length === 0) { // This needs no kit, so the work may have changed the database.
      yield* whileOpen(store, inTurn([RELEASE_KIT_MARK]), endedEarly);
    } else {
      yield* this.#sendToMysql(shared, wait, "last");
    }
    this.note("unknown");
    yield* inTurn(closing);
  }

  /** @param {Claim[]} claims @param {number} wait @param {string} step @param {boolean} [bindsValues] @returns {Statements} */
  *#sendToMysql(claims, wait, step, bindsValues) {
    try {
      yield* this.#send(MYSQL, claims, wait, sql.mysqlClaims(claims, wait, step, bindsValues));
    } catch (error) {
      if (reports(MYSQL, error, [MYSQL_OUTSIDE])) throw outside(error);
      if (reports(MYSQL, error, [MYSQL_ACTIVE])) throw inTransaction();
      if (reports(MYSQL, error, [MYSQL_ENDED])) throw endedEarly(error);
      if (wait !== Infinity && reports(MYSQL, error, MYSQL_INTERRUPTED)) yield* ignoringError(sql.MYSQL_RESTORE_LIMIT);
      throw error;
    }
  }

  /** @param {Claim[]} claims @param {number} wait @returns {Statements} */
  *#sendToSqlite(claims, wait) {
    // Send exclusive claims first: once a transaction has read, it no longer waits for the write lock.
    for (const claim of [...claims].sort((a, b) => Number(a.isShared) - Number(b.isShared)))
      yield* this.#send(SQLITE, [claim], wait, sql.sqliteClaim(claim));
  }

  /**
   * Sends one statement that makes the claims, and translates its error.
   * @param {Store} store @param {Claim[]} claims @param {number} wait @param {Statement} statement @returns {Statements}
   */
  *#send(store, claims, wait, statement) {
    const isLimited = wait !== Infinity;
    const timer = isLimited ? undefined : setTimeout(() => warn(`the claim of ${sql.namesOf(claims)} ` +
      `has waited for ${this.#patience / 1000} s, and is still waiting because ${BLOCKER}. ${store.remedy}`),
    this.#patience).unref();
    try {
      yield statement;
    } catch (error) {
      if (reports(store, error, store.stale)) throw yield* staleError(store, sql.failedClaim(store, claims, error), error);
      if (reports(store, error, store.noKit)) throw noKit(store, error);
      if (isLimited && reports(store, error, store.blocked)) throw blocked(store, sql.failedClaim(store, claims, error), error);
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}

/** @param {number} wait */
function limitOf(wait) {
  return Math.min(Math.max(wait, 1), LIMIT_MAX);
}

/** @param {Store} store @param {Claim} claim @param {unknown} cause */
function blocked(store, { resource }, cause) {
  return new FenceError(`${resource}: the claim timed out because ${BLOCKER}. Retry your transaction. ${store.remedy}`,
    { reason: "BLOCKED", cause });
}

/** @param {unknown} [cause] */
function outside(cause) {
  return new FenceError("a claim outside a transaction protects nothing: begin a transaction, and claim on its connection",
    { reason: "NO_TRANSACTION", cause });
}

/** @param {unknown} cause */
function endedEarly(cause) {
  return new FenceError("the fenced transaction ended early, because your code committed, rolled back or caught a database " +
    "error: later statements were not protected", { reason: "TRANSACTION_ENDED", cause });
}

/** Sends a statement that cleans up after an error. Its own error must not hide that one. @param {string} statement */
function* ignoringError(statement) {
  try {
    yield statement;
  } catch {
    // The connection is probably broken, which its next statement reports.
  }
}

/** Unlike an array's iterator, this passes a statement's error on. @param {Statement[]} statements @returns {Statements} */
function* inTurn(statements) {
  for (const statement of statements) yield statement;
}

/** @param {Store} store @param {Statements} statements @param {(cause: unknown) => Error} ended @returns {Statements} */
function* whileOpen(store, statements, ended) {
  try {
    yield* statements;
  } catch (error) {
    throw reports(store, error, store.ended) ? ended(error) : error;
  }
}

/** @param {Store} store @param {unknown} cause */
function noKit(store, cause) {
  const more = {
    postgresql: ". Guards may be missing too: check `SELECT * FROM fencelock.guards()` after the load",
    mysql: ", and grant the application EXECUTE on fencelock_claim_locks",
  }[store.name] ?? "";
  return new FenceError("this database has no fence, or its fence is older than this package: load the output of " +
    `\`fencelock fence ${store.name}\`${more}`, { reason: "NO_KIT", cause });
}

/** @returns {Statements} */
function* requireMysqlTransaction() {
  try {
    yield* whileOpen(MYSQL, inTurn(PROBE), outside);
  } catch (error) {
    if (!reports(MYSQL, error, [MYSQL_CANNOT_PREPARE])) throw error; // Otherwise the kit's own test for a transaction remains.
  }
}

/** @returns {Statements} */
function* requireSqliteTransaction() {
  try {
    yield "BEGIN";
  } catch (error) {
    if (reports(SQLITE, error, ["cannot start a transaction within"])) return;
    throw error;
  }
  yield* ignoringError("ROLLBACK"); // A pool may run it on another connection.
  throw outside();
}

/**
 * Runs each statement that the generator yields. It returns a promise only if `execute` does, so it stays synchronous
 * with a synchronous driver.
 * @param {Statements} statements @param {(sql: any, values: string[]) => any} execute @returns {void | Promise<void>}
 */
function drive(statements, execute, { done, value } = statements.next()) {
  if (done) return undefined;
  const next = () => drive(statements, execute, statements.next());
  const fail = (/** @type {unknown} */ error) => drive(statements, execute, statements.throw(error));
  let result;
  try {
    result = typeof value === "object" && "sql" in value ? execute(value.sql, value.values) : execute(value, []);
  } catch (error) {
    return fail(error);
  }
  return typeof result?.then === "function" ? Promise.resolve(result).then(next, fail) : next();
}

/** @param {string} name */
function kit(name) {
  return fs.readFileSync(path.join(directory, `${storeNamed(name).name}.sql`), "utf8")
    .replace(/^DELIMITER .*\n/gm, "").replaceAll(" //\n", ";\n");
}

/** @param {string} name */
function storeNamed(name) {
  const store = STORES.get(name);
  if (!store) throw new InvalidArgument(`there is no fence for ${name}: use postgresql, mysql or sqlite`, { field: "store" });
  return store;
}

module.exports = { Fence, drive, kit, storeNamed };
