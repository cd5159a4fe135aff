"use strict";
// fenced.d.ts documents what this module exports.
const { AsyncLocalStorage } = require("node:async_hooks");
const { isAsyncFunction, isGeneratorFunction } = require("node:util").types;
const { InvalidArgument } = require("./errors");
const { linkTo } = require("./fence-drivers");
const { Loan } = require("./fence-loan");
const {
  SQLITE, FenceError, inTransaction, claimsOf, checkLength, staleToken, claimError, savepointError,
} = require("./fence-stores");
const { warn } = require("./notices");
const { recordOf } = require("./work-record");
/** @import { WorkRecord } from "./work-record" */
/** @import { FenceOptions, Grant } from "./fenced" */
/** @import { Link } from "./fence-drivers" */
/** @import { Claim } from "./fence-stores" */

/** @typedef {(connection: any) => any} Work */
/** @typedef {[lock: Grant | readonly Grant[], options: FenceOptions | Work, work?: Work]} Arguments */
/** @typedef {{ claims: Claim[], records: WorkRecord[], isolation?: string, work: Work }} Plan */

const ISOLATION = /^(read uncommitted|read committed|repeatable read|serializable)$/i;
const SQLITE_HIGHER_TOKEN =
  "SELECT 1 FROM fencelock_fence, (SELECT ? AS name) WHERE resource IN (name, CAST(name AS BLOB)) AND token > ?";

/** The fenced transactions around the running code. @type {AsyncLocalStorage<{ database: unknown, isOpen: boolean }[]>} */
const enclosing = new AsyncLocalStorage();
/** The connections that are in a fenced transaction. @type {WeakSet<object>} */
const busy = new WeakSet();

/** @param {any} database @param {Arguments} rest */
function fenced(database, ...rest) {
  return database?.pragma ? transactInSqlite(database, planOf(...rest)) : transactOnServer(database, rest);
}

/** @type {(...rest: Arguments) => Plan} */
function planOf(lock, options, work) {
  if (typeof options === "function") {
    if (work !== undefined) throw new TypeError("the options must come before the work");
    return planOf(lock, {}, options);
  }
  if (typeof work !== "function" || isGeneratorFunction(work)) throw new TypeError("work must be a function, and no generator");
  const { resource, isolation, ...others } = options ?? {};
  const [field] = Object.keys(others); // no warning: with a misspelt resource, the fence would protect something else
  if (field) throw new InvalidArgument(`unknown option ${field}: the options are { resource, isolation }`, { field });
  if (isolation !== undefined && !ISOLATION.test(isolation))
    throw new InvalidArgument(`${isolation} is no isolation level, such as "serializable"`, { field: "isolation" });
  const claims = claimsOf(lock, resource);
  return { claims, records: [lock].flat().flatMap((each) => recordOf.get(each) ?? []), isolation, work };
}

/** @param {Plan} plan @param {import("./index").Commit} commit */
function note({ records }, commit) {
  for (const record of records) record.note(commit);
}

/** @param {Plan} plan @param {unknown} error */
function failed(plan, error) {
  if (error instanceof FenceError && error.reason === "TRANSACTION_ENDED") note(plan, "unknown");
  for (const record of plan.records) record.report(error);
  return error;
}

/** @param {object} database @param {Arguments} rest */
async function transactOnServer(database, rest) {
  const plan = planOf(...rest);
  const outer = (enclosing.getStore() ?? []).filter((each) => each.isOpen); // a timer can outlive their work
  // A pool would give the inner work another connection, whose claim waits for the outer work without end.
  if (outer.some((each) => each.database === database)) throw inTransaction();
  const link = await linkTo(database), own = { database, isOpen: true };
  try {
    return await enclosing.run([...outer, own], transactOnLink, link, plan);
  } finally {
    own.isOpen = false;
  }
}

/** @param {Link} link @param {Plan} plan */
async function transactOnLink(link, plan) {
  const wasBusy = busy.has(link.identity);
  let isReusable = false;
  busy.add(link.identity);
  try {
    if (wasBusy || await link.isInTransaction()) throw inTransaction();
    try {
      const result = await beginAndCommit(link, plan);
      isReusable = true;
      return result;
    } catch (error) {
      isReusable = await link.connection.query("ROLLBACK").then(() => true, () => false); // the first error counts
      throw failed(plan, error);
    }
  } finally {
    if (isReusable) await link.restore?.().catch(() => { isReusable = false; });
    if (!wasBusy) busy.delete(link.identity);
    link.release(isReusable);
  }
}

/** @param {Link} link @param {Plan} plan */
async function beginAndCommit(link, plan) {
  const { claims, isolation, work } = plan;
  const { store, connection, begin, send } = link;
  /** @param {Claim} claim */
  const pass = (claim) => send(claim).catch((error) => Promise.reject(claimError(store, claim, error)));
  for (const claim of claims) checkLength(store, claim);
  await begin(isolation);
  for (const claim of claims) await pass(claim);
  await connection.query("SAVEPOINT fencelock");
  const result = await runWork(link, work);
  await connection.query("RELEASE SAVEPOINT fencelock").catch((error) => Promise.reject(savepointError(store, error)));
  // A resource's first claim does not wait for readers, so they check again.
  for (const claim of claims) if (claim.isShared) await pass(claim);
  note(plan, "unknown");
  await connection.query("COMMIT");
  note(plan, "committed");
  return result;
}

/** @param {Link} link @param {Work} work */
async function runWork(link, work) {
  const loan = new Loan(), close = () => { loan.isOpen = false; };
  const stopWatching = link.watchEnd?.(close);
  try {
    const result = await work(loan.view(link.connection));
    if (link.isPool && !loan.isUsed)
      warn("the work of fenced() did not use its connection: statements on the pool are not protected");
    return result;
  } finally {
    close();
    stopWatching?.();
  }
}

/** During an `await`, the rest of the program would use the same transaction. @param {any} database @param {Plan} plan */
function transactInSqlite(database, plan) {
  const { claims, work } = plan;
  const notSynchronous = "with better-sqlite3 the work must be synchronous: statements after an await are not protected";
  if (isAsyncFunction(work)) throw new TypeError(notSynchronous);
  if (database.inTransaction) throw inTransaction();
  const transact = database.transaction(() => { // the claim comes first, and waits for the write lock as IMMEDIATE would
    for (const claim of claims) sendToSqlite(database, claim);
    database.exec("SAVEPOINT fencelock");
    const result = work(database);
    if (typeof result?.then === "function") throw new TypeError(notSynchronous);
    try {
      database.exec("RELEASE SAVEPOINT fencelock");
    } catch (error) {
      throw savepointError(SQLITE, error);
    }
    note(plan, "unknown");
    return result;
  });
  try {
    const result = transact();
    note(plan, "committed");
    return result;
  } catch (error) {
    throw failed(plan, error);
  }
}

/** A reader keeps the snapshot of its check, and needs no write lock. @param {any} database @param {Claim} claim */
function sendToSqlite(database, claim) {
  const values = [claim.resource, claim.token];
  let higher;
  try {
    if (claim.isShared) higher = database.prepare(SQLITE_HIGHER_TOKEN).get(values);
    else database.prepare("INSERT INTO fencelock_claim VALUES (?, ?)").run(values);
  } catch (error) {
    throw claimError(SQLITE, claim, error);
  }
  if (higher) throw staleToken(claim);
}

module.exports = { fenced, FenceError };
