"use strict";
// Sends the claims of one transaction. The steps are generators that yield SQL statements. drive() runs each statement,
// and throws its error back into the generator.
const fs = require("node:fs");
const path = require("node:path");
const check = require("./arguments");
const { InvalidArgument } = require("./errors");
const { staleError } = require("./fence-stale");
const { MYSQL, POSTGRESQL, SQLITE, STORES, FenceError, claimsOf, reports } = require("./fence-stores");
const { directory } = require("./load");
const { warn } = require("./notices");
const { recordOf } = require("./work-record");
/** @import { ClaimOptions, Grant } from "./fenced" */
/** @import { BoundStatement, Claim, Store } from "./fence-stores" */

/** @typedef {Generator<string | BoundStatement, void, void>} Statements */
/** @typedef {(claim: Claim) => string | BoundStatement} StatementOf */

const DEFAULT_TTL = 10000;
const LIMIT_MAX = 2 ** 31 - 1; // the largest lock_timeout that PostgreSQL accepts
const MYSQL_CANNOT_PREPARE = "1295";
const MYSQL_OUTSIDE = "32008"; // the error that fencelock_require_transaction() raises outside a transaction
/** The reasons of the errors after which the work may have committed without the fence. */
const UNFENCED_WRITES = ["TRANSACTION_ENDED", "OTHER_CONNECTION"];
const BLOCKER = "another transaction has the fence row locked. That transaction belongs to a paused holder, or was left " +
  "open after its lock was released";

class Fence {
  #claims;
  #records;
  #wait;
  #patience;

  /** @param {Grant | readonly Grant[]} lock @param {ClaimOptions | undefined} options */
  constructor(lock, options) {
    const { resource, wait, ...others } = options ?? {};
    const [field] = Object.keys(others);
    if (field)
      throw new InvalidArgument(`unknown option ${field}: claim() and fenced() accept resource and wait, and ` +
        "fenced() also accepts isolation", { field });
    this.#wait = wait === undefined || wait === Infinity ? wait : check.milliseconds(wait, "wait");
    this.#records = [lock].flat().flatMap((each) => recordOf.get(each) ?? []);
    this.note("not_committed"); // Note this before calling claimsOf(), which can throw LockLost with the commit status.
    this.#claims = claimsOf(lock, resource);
    this.#patience = 2 * (Math.max(0, ...this.#records.map(({ ttl }) => ttl)) || DEFAULT_TTL);
  }

  /** @param {import("./index").Commit} commit */
  note(commit) {
    for (const record of this.#records) record.note(commit);
  }

  /**
   * Counts the transaction as open in each lock until close() or failed(). If a loss is reported meanwhile, the lock
   * then knows that the transaction can still commit.
   */
  open() {
    for (const record of this.#records) record.open(this);
  }

  close() {
    for (const record of this.#records) record.close(this);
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
    for (const record of this.#records) record.report(error);
    return error;
  }

  /**
   * Sends the claims in a transaction that the application manages. The wait is limited by default, because the
   * blocking transaction may itself be waiting for a lock, and neither the database nor the cluster detects that
   * deadlock.
   * @param {Store} store @param {StatementOf} statementOf @returns {Statements}
   */
  *join(store, statementOf = (claim) => store.statement(claim, true)) {
    const outside = () => new FenceError("a claim outside a transaction protects nothing: begin a transaction, and claim " +
      "on its connection", { reason: "NO_TRANSACTION" });
    this.open();
    try {
      if (store !== SQLITE) yield* requireTransaction(store, outside);
      yield* this.#send(store, this.#claims, this.#wait ?? this.#patience, statementOf);
      // SQLite is checked after the claim, because its driver may begin the transaction only with that statement.
      if (store === SQLITE) yield* requireSqliteTransaction(outside);
    } catch (error) {
      throw this.failed(error);
    }
    for (const record of this.#records) record.join();
    this.close();
  }

  /** @param {Store} store @returns {Statements} */
  *beforeWork(store) {
    yield* this.#send(store, this.#claims, this.#wait ?? Infinity);
    yield "SAVEPOINT fencelock";
  }

  /**
   * Verifies that the work did not end the transaction early, by releasing the savepoint from beforeWork(). A savepoint
   * disappears with its transaction, so the release would then fail.
   * @param {Store} store @returns {Statements}
   */
  *afterWork(store) {
    yield* whileOpen(store, ["RELEASE SAVEPOINT fencelock"], (cause) => new FenceError("the fenced transaction ended " +
      "early, because your code committed, rolled back or caught a database error: later statements were not protected",
    { reason: "TRANSACTION_ENDED", cause }));
    // Check the shared locks again, because the first claim of a resource does not wait for readers.
    const shared = this.#claims.filter(({ isShared }) => isShared);
    if (shared.length > 0) yield* this.#send(store, shared, this.#wait ?? Infinity);
    this.note("unknown");
  }

  /** @param {Store} store @param {Claim[]} claims @param {number} wait @param {StatementOf} statementOf @returns {Statements} */
  *#send(store, claims, wait, statementOf = (claim) => store.statement(claim, false)) {
    const isLimited = wait !== Infinity, restore = isLimited && store.restoreLimit;
    const timer = isLimited ? undefined : setTimeout(() => warn("the claim of " +
      `${claims.map((each) => each.resource).join(", ")} has waited for ${this.#patience / 1000} s, and is still waiting ` +
      `because ${BLOCKER}. ${store.remedy}`), this.#patience).unref();
    // Send exclusive claims first in SQLite: once a transaction has read, it no longer waits for the write lock.
    const ordered = store === SQLITE ? [...claims].sort((a, b) => Number(a.isShared) - Number(b.isShared)) : claims;
    if (isLimited && store.setLimit) yield store.setLimit(Math.min(Math.max(wait, 1), LIMIT_MAX));
    for (const each of ordered) {
      try {
        yield statementOf(each);
      } catch (error) {
        clearTimeout(timer);
        try {
          if (restore && store !== POSTGRESQL) yield restore; // In PostgreSQL, the rollback restores the limit.
        } catch {
          // Ignore this error, so that the claim's error is reported.
        }
        if (reports(store, error, store.stale)) throw yield* staleError(store, each, error);
        throw claimError(store, each, error, isLimited);
      }
    }
    clearTimeout(timer);
    if (restore) yield restore;
  }
}

/** @param {Store} store @param {Claim} claim @param {unknown} cause @param {boolean} isLimited */
function claimError(store, { resource }, cause, isLimited) {
  if (reports(store, cause, store.noKit)) return noKit(store, cause);
  if (!isLimited || !reports(store, cause, store.blocked)) return cause;
  return new FenceError(`${resource}: the claim timed out because ${BLOCKER}. Retry your transaction. ${store.remedy}`,
    { reason: "BLOCKED", cause });
}

/** @param {Store} store @param {string[]} statements @param {(cause: unknown) => Error} ended @returns {Statements} */
function* whileOpen(store, statements, ended) {
  try {
    for (const statement of statements) yield statement;
  } catch (error) {
    throw reports(store, error, store.ended) ? ended(error) : error;
  }
}

/** @param {Store} store @param {unknown} cause */
function noKit(store, cause) {
  const guards = ". Guards may be missing too: check `SELECT * FROM fencelock.guards()` after the load";
  return new FenceError("this database has no fence, or its fence is outdated: load the output of " +
    `\`fencelock fence ${store.name}\`` + (store.name === "postgresql" ? guards : ""),
    { reason: "NO_KIT", cause });
}

/** @param {Store} store @param {() => Error} outside @returns {Statements} */
function* requireTransaction(store, outside) {
  try {
    yield* whileOpen(store, ["SAVEPOINT fencelock_probe", "RELEASE SAVEPOINT fencelock_probe"], outside);
    return;
  } catch (error) {
    if (store !== MYSQL || !reports(store, error, [MYSQL_CANNOT_PREPARE])) throw error;
  }
  try {
    yield "/* fence */ CALL fencelock_require_transaction()";
  } catch (error) {
    if (reports(store, error, [MYSQL_OUTSIDE])) throw outside();
    throw reports(store, error, store.noKit) ? noKit(store, error) : error;
  }
}

/** @param {() => Error} outside @returns {Statements} */
function* requireSqliteTransaction(outside) {
  try {
    yield "BEGIN";
  } catch (error) {
    if (reports(SQLITE, error, ["cannot start a transaction within"])) return;
    throw error;
  }
  try {
    yield "ROLLBACK";
  } catch {
    // The rollback can fail, because a pool may run it on another connection.
  }
  throw outside();
}

/**
 * Runs each statement that the generator yields. It returns a promise only if `execute` does, so it stays synchronous
 * with a synchronous driver.
 * @param {Statements} statements @param {(sql: string, values: string[]) => any} execute @returns {void | Promise<void>}
 */
function drive(statements, execute, step = statements.next()) {
  if (step.done) return undefined;
  const next = () => drive(statements, execute, statements.next());
  const fail = (/** @type {unknown} */ error) => drive(statements, execute, statements.throw(error));
  let result;
  try {
    result = typeof step.value === "string" ? execute(step.value, []) : execute(step.value.sql, step.value.values);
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
