"use strict";
// Implements fenced(), which runs work in a fenced transaction. fenced.d.ts documents it.
const { AsyncLocalStorage } = require("node:async_hooks");
const { isAsyncFunction, isGeneratorFunction } = require("node:util").types;
const { InvalidArgument } = require("./errors");
const { Fence, drive } = require("./fence");
const { linkTo, sendTogether } = require("./fence-drivers");
const { Loan } = require("./fence-loan");
const { SQLITE, FenceError, inTransaction } = require("./fence-stores");
/** @import { FenceOptions, Grant } from "./fenced" */
/** @import { Link } from "./fence-drivers" */

/** @typedef {(connection: any) => any} Work */
/** @typedef {[lock: Grant | readonly Grant[], options: FenceOptions | Work, work?: Work]} Arguments */
/** @typedef {{ fence: InstanceType<typeof Fence>, isolation?: string, work: Work }} Plan */

const ISOLATION = /^(read uncommitted|read committed|repeatable read|serializable)$/i;

/**
 * The fenced transactions that enclose the running code.
 * @type {AsyncLocalStorage<{ database: unknown, isOpen: boolean, pool?: object, hasUsedPool?: boolean }[]>}
 */
const enclosing = new AsyncLocalStorage();
/** The connections that are in a fenced transaction. @type {WeakSet<object>} */
const busy = new WeakSet();
/** The pools whose use is recorded. @type {WeakSet<object>} */
const watchedPools = new WeakSet();

/** @param {any} database @param {Arguments} rest */
function fenced(database, ...rest) {
  return database?.pragma ? transactInSqlite(database, planOf(...rest)) : transactOnServer(database, rest);
}

/** @type {(...rest: Arguments) => Plan} */
function planOf(lock, options, work) {
  if (typeof options === "function") {
    if (work !== undefined) throw new TypeError("the options must come before the work function");
    return planOf(lock, {}, options);
  }
  if (typeof work !== "function" || isGeneratorFunction(work))
    throw new TypeError("work must be a function, and must not be a generator");
  const { isolation, ...others } = options ?? {};
  if (isolation !== undefined && !ISOLATION.test(isolation))
    throw new InvalidArgument(`${isolation} is not an isolation level: use a level such as "serializable"`,
      { field: "isolation" });
  return { fence: new Fence(lock, others), isolation, work };
}

/** @param {object} database @param {Arguments} rest */
async function transactOnServer(database, rest) {
  const plan = planOf(...rest);
  // Skip transactions that have ended: a timer can outlive the work whose context it inherited.
  const outer = (enclosing.getStore() ?? []).filter((each) => each.isOpen);
  // Refuse a nested call. A pool would give the inner work another connection, whose claim would wait forever for the
  // outer work.
  if (outer.some((each) => each.database === database)) throw inTransaction();
  const own = { database, isOpen: true };
  plan.fence.open();
  try {
    const link = await linkTo(database);
    const result = await enclosing.run([...outer, own], transactOnLink, link, plan);
    plan.fence.close();
    return result;
  } catch (error) {
    throw plan.fence.failed(error);
  } finally {
    own.isOpen = false;
  }
}

/** @param {Link} link @param {Plan} plan */
async function transactOnLink(link, plan) {
  const wasBusy = busy.has(link.identity);
  let isReusable = false, hasBegun = false;
  busy.add(link.identity);
  try {
    if (wasBusy || await link.isInTransaction()) throw inTransaction();
    hasBegun = true;
    try {
      const result = await beginAndCommit(link, plan);
      isReusable = true;
      return result;
    } catch (error) {
      // If the rollback fails too, the original error is still the one that is thrown.
      isReusable = await link.connection.query("ROLLBACK").then(() => link.restore?.()).then(() => true, () => false);
      throw error;
    }
  } finally {
    if (!wasBusy) busy.delete(link.identity);
    // Close the application's own connection if the rollback failed. The transaction may still be open, so the
    // application's later writes would never commit.
    if (hasBegun && !isReusable && !link.pool) link.close();
    link.release(isReusable);
  }
}

/** @param {Link} link @param {Plan} plan */
async function beginAndCommit(link, { fence, isolation, work }) {
  const execute = (/** @type {string | string[]} */ sql) =>
    (Array.isArray(sql) ? sendTogether(link.connection, sql) : link.connection.query(sql));
  await drive(fence.beforeWork(link.store, link.opening(isolation), link.canSendTogether?.()), execute);
  const result = await runWork(link, work);
  await drive(fence.afterWork(link.store, link.closing(), link.canSendTogether?.()), execute);
  fence.note("committed");
  return result;
}

/** @param {Link} link @param {Work} work */
async function runWork(link, work) {
  const loan = new Loan(), close = () => { loan.isOpen = false; };
  const stopWatching = link.watchEnd?.(close);
  if (link.pool) watchPool(link.pool);
  const own = enclosing.getStore()?.at(-1);
  if (own) own.pool = link.pool;
  try {
    const result = await work(loan.view(link.connection));
    if (own?.hasUsedPool && !loan.isUsed) {
      throw new FenceError("the callback of fenced() used the pool and never its own connection, which alone is protected: " +
        'send your statements through its argument, as in (tx) => tx.query(...). If it has none, send tx.query("SELECT 1")',
      { reason: "OTHER_CONNECTION" });
    }
    return result;
  } finally {
    close();
    stopWatching?.();
  }
}

/**
 * Records which fenced transactions ask the pool for a further connection, as `query` does too. The pool's `acquire`
 * event would not do: if the pool is busy, it fires in the context of the code that releases a connection.
 * @param {any} pool
 */
function watchPool(pool) {
  if (watchedPools.has(pool)) return;
  watchedPools.add(pool);
  const method = "getConnection" in pool ? "getConnection" : "connect";
  const value = new Proxy(pool[method], {
    apply(...call) {
      for (const each of enclosing.getStore() ?? []) each.hasUsedPool ||= each.pool === pool;
      return Reflect.apply(...call);
    },
  });
  Object.defineProperty(pool, method, { value, writable: true, configurable: true });
}

/**
 * Runs a fenced transaction on better-sqlite3. The work must be synchronous, because during an `await` the rest of the
 * program would use the same transaction.
 * @param {any} database @param {Plan} plan
 */
function transactInSqlite(database, { fence, work }) {
  const notSynchronous = "with better-sqlite3 the work must be synchronous: statements after an await are not protected";
  if (isAsyncFunction(work)) throw new TypeError(notSynchronous);
  if (database.inTransaction) throw inTransaction();
  const execute = (/** @type {string} */ sql) => database.exec(sql);
  // BEGIN IMMEDIATE is not needed: the claim is the first statement, and waits for the write lock in the same way.
  const transact = database.transaction(() => {
    drive(fence.beforeWork(SQLITE), execute);
    const result = work(database);
    if (typeof result?.then === "function") throw new TypeError(notSynchronous);
    drive(fence.afterWork(SQLITE), execute);
    return result;
  });
  fence.open();
  try {
    const result = transact();
    fence.note("committed");
    fence.close();
    return result;
  } catch (error) {
    throw fence.failed(error);
  }
}

module.exports = { fenced, FenceError };
