"use strict";
// Implements claim(), which fences a transaction that the application manages. fenced.d.ts documents it.
const { failCommitAfterRollback } = require("./claim-rollback");
const { Fence, drive, storeNamed } = require("./fence");
const { isMikroOrm } = require("./fence-drivers");
const { frameworkOf, storeNameOf } = require("./fence-frameworks");
const { detachEntities, transactionOf } = require("./fence-mikroorm");
const { MYSQL, SQLITE, FenceError } = require("./fence-stores");
/** @import { ClaimOptions, Grant } from "./fenced" */
/** @import { Adapter } from "./fence-frameworks" */
/** @typedef {InstanceType<typeof Fence>} Fence */

const RECONNECTS = "postgres.js 3 continues a transaction on a new connection, without its claim, so a stale holder can write "
  + "to any table that has no guard: upgrade to postgres.js 4, or use pg";

/**
 * A promise that records whether it was awaited. It must be a subclass, because `await` does not call then() on a plain
 * promise.
 * @extends {Promise<void>}
 */
class WatchedPromise extends Promise {
  isAwaited = false;

  /** @type {Promise<void>["then"]} */
  then(onFulfilled, onRejected) {
    this.isAwaited = true;
    return super.then(onFulfilled, onRejected);
  }
}

/** @param {any} given @param {Grant | readonly Grant[]} lock @param {any[]} rest */
function claim(given, lock, ...rest) {
  const manager = isMikroOrm(given) ? given : undefined;
  const transaction = manager ? transactionOf(manager) : given;
  // Look for a framework before treating the argument as a function, because the transactions of Knex and postgres.js
  // are functions too.
  const framework = frameworkOf(transaction);
  if (!framework) return claimThroughFunction(transaction, lock, rest[0], rest[1]);
  if (typeof rest[0] === "string" || rest[1] !== undefined)
    throw new TypeError("do not pass a store name together with a transaction: call claim(transaction, lock), or " +
      "claim(transaction, lock, options)");
  const fence = new Fence(lock, rest[0]);
  if (framework.isPool(transaction)) {
    throw new FenceError("a claim on a pool protects nothing: begin a transaction, and pass that transaction to claim()",
      { reason: "NO_TRANSACTION" });
  }
  const claiming = claimThroughAdapter(framework.adapt(transaction), fence);
  return failUnlessAwaited(manager ? Promise.resolve(claiming).then(() => detachEntities(manager)) : claiming, fence);
}

/** @param {Adapter} adapter @param {Fence} fence */
function claimThroughAdapter(adapter, fence) {
  const { dialect, execute, takesNoValues, isKnownOpen } = adapter;
  const store = storeNamed(storeNameOf(dialect));
  const claiming = drive(fence.join(store, { bindsValues: !takesNoValues, isKnownOpen }), (sql, values) => {
    const result = execute(sql, values);
    return store === SQLITE ? result : Promise.resolve(result).then(refuseReconnectingDriver);
  });
  if (store !== MYSQL) return claiming;
  return Promise.resolve(claiming).catch(async (error) => {
    await failCommitAfterRollback(adapter, error);
    throw error;
  });
}

/** @param {unknown} execute @param {Grant | readonly Grant[]} lock @param {string} name @param {ClaimOptions} [options] */
function claimThroughFunction(execute, lock, name, options) {
  if (typeof execute !== "function") {
    throw new TypeError("claim() takes a transaction of Drizzle, Knex, Kysely, MikroORM, postgres.js, Prisma, Sequelize or "
      + "TypeORM, or a connection of pg, mysql2 or better-sqlite3. For any other driver, execute must be a function that "
      + "runs one statement");
  }
  const store = storeNamed(name), fence = new Fence(lock, options);
  const claiming = drive(fence.join(store, { mayLeaveTransaction: true }), (sql) => {
    const result = execute(sql);
    // SQLite needs no result: its refusal of a second BEGIN already proves that the statements run.
    return store === SQLITE ? result : requireResult(result);
  });
  return failUnlessAwaited(claiming, fence);
}

/**
 * Wraps the promise of a claim, and rejects it if it was not awaited. The database's guards cannot detect that mistake,
 * in which the reads run before the claim.
 * @param {void | Promise<void>} claiming It is undefined with a synchronous driver. @param {Fence} fence
 */
function failUnlessAwaited(claiming, fence) {
  if (!claiming) return undefined;
  /** @type {WatchedPromise} */
  const watched = new WatchedPromise((resolve) => resolve(claiming.finally(() => {
    if (!watched.isAwaited) throw fence.notAwaited();
  })));
  return watched;
}

/**
 * Awaits what `execute` has returned, and throws unless it is the driver's result. A lazy driver, such as Knex, sends
 * nothing until its statement is awaited.
 * @param {any} promise
 */
function requireResult(promise) {
  if (typeof promise?.then !== "function")
    throw new TypeError("execute must return the promise of its statement: otherwise the token would not be checked");
  return Promise.resolve(promise).then((result) => {
    if (result === undefined) {
      throw new TypeError("execute must return the driver's result, as in (sql) => transaction.raw(sql): otherwise the " +
        "statement may not have run, and the token would not be checked");
    }
    refuseReconnectingDriver(result);
  });
}

/** @param {unknown} result */
function refuseReconnectingDriver(result) {
  if (isFromReconnectingDriver(result)) throw new FenceError(RECONNECTS, { reason: "DRIVER_RECONNECTS" });
}

/**
 * Returns whether a query result comes from postgres.js 3, which works even if Drizzle wraps the driver. In version 3
 * these are the result's own properties, whereas since version 4 they belong to its class.
 * @param {unknown} result
 */
function isFromReconnectingDriver(result) {
  return Array.isArray(result) && ["command", "state", "statement"].every((name) => Object.hasOwn(result, name));
}

module.exports = { claim };
