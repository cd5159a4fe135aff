"use strict";
// Derives the claims for a lock, and defines the error codes of the fence in each SQL database.
const { FencelockError, InvalidArgument } = require("./errors");
/** @import { Grant, GrantedName } from "./fenced" */

/** @typedef {{ resource: string, token: bigint, isShared: boolean }} Claim */
/**
 * @typedef {{ sql: string, values: string[] }} BoundStatement A statement with parameters. Its values are ASCII, so
 *     that the connection's character set cannot change them.
 */
/**
 * @typedef {object} Store Describes how to use the fence of one kind of database, as installed by its SQL kit in
 *     fence/. The four lists have error codes or, for SQLite, parts of error messages.
 * @property {string} name
 * @property {string[]} stale
 * @property {string[]} noKit
 * @property {string[]} ended
 * @property {string[]} blocked
 * @property {string} remedy The advice in the message about a claim that waits for a paused holder.
 */

// Separates a lock name from a permit number. It is unambiguous because lock names cannot contain control characters.
const SLOT_SEPARATOR = "\x1f";
const MYSQL_RESOURCE_MAX = 512;
// The properties in which libraries keep the driver's original error. Most use "cause". The next three are used by
// Sequelize, TypeORM and Objection, and the last two by Prisma.
const WRAPPED_IN = ["cause", "original", "driverError", "nativeError", "meta", "driverAdapterError"];
const CODE_IN = ["code", "errno", "originalCode", "sqlState"];

/** @param {string} text */
const hex = (text) => Buffer.from(text).toString("hex");

/** @param {string} resource */
function mysqlHex(resource) {
  if (resource.includes(SLOT_SEPARATOR) && Buffer.byteLength(resource) > MYSQL_RESOURCE_MAX)
    throw new InvalidArgument("the lock's name and permit number together exceed MySQL's limit of 512 bytes: use a " +
      "shorter name", { field: "lock" });
  return hex(resource);
}

/**
 * Returns an SQLite expression for the text, built from code points, because casting a blob would depend on the
 * database's encoding. It uses one call of char() for every 100 characters, to stay within the limit on arguments.
 * @param {string} text
 */
function sqliteLiteral(text) {
  return text.match(/.{1,100}/gsu)?.map((part) => `char(${Array.from(part, (c) => c.codePointAt(0))})`).join(" || ");
}

/** @type {Store} */
const POSTGRESQL = {
  name: "postgresql",
  stale: ["FL001"], noKit: ["3F000", "42883"], ended: ["25P01", "25P02", "3B001"], blocked: ["55P03"],
  remedy: "Call fencelock.set_idle_timeout() once, so that PostgreSQL ends a paused transaction",
};
/** @type {Store} */
const MYSQL = {
  name: "mysql",
  stale: ["32001"], ended: ["1305"], blocked: ["1205"],
  noKit: ["1305", "1370", "32011"], // 1370: the procedure is not granted
  remedy: "Set idle_transaction_timeout (MySQL: wait_timeout) on the application's connections, "
    + "so that the server ends a paused transaction",
};
/** @type {Store} */
const SQLITE = {
  name: "sqlite",
  stale: ["fencelock: stale token", "integer overflow"], noKit: ["no such table"],
  ended: ["no such savepoint"], blocked: ["database is locked"],
  remedy: "End the process that has the write lock: SQLite never ends a paused transaction",
};
const STORES = new Map([["postgresql", POSTGRESQL], ["mysql", MYSQL], ["mariadb", MYSQL], ["sqlite", SQLITE]]);

class FenceError extends FencelockError {
  name = "FenceError";
}

function inTransaction() {
  return new FenceError("a transaction is already open, so it may have read outdated data: commit or roll back first, or " +
    "use claim(). For several locks, pass an array to one fenced(); for concurrent work, pass a pool",
  { reason: "IN_TRANSACTION" });
}

/**
 * Returns the claims for one or more locks. They are sorted in byte order, as in all client packages, so that two
 * transactions cannot deadlock on their fence rows.
 * @param {Grant | readonly Grant[]} lock @param {string | undefined} resource
 */
function claimsOf(lock, resource) {
  const locks = [lock].flat();
  if (locks.length === 0) throw new InvalidArgument("the array of locks is empty", { field: "lock" });
  if (resource !== undefined && !(typeof resource === "string" && resource && locks.length === 1))
    throw new InvalidArgument("resource must be a non-empty string, and can be used only with a single lock",
      { field: "resource" });
  return locks.flatMap((each) => claimsOfLock(each, resource))
    .sort((a, b) => Buffer.compare(Buffer.from(a.resource), Buffer.from(b.resource)));
}

/** @param {Grant & { check?: () => void }} lock @param {string | undefined} resource */
function claimsOfLock(lock, resource) {
  if (lock instanceof Promise) throw new TypeError("lock must be a lock, not a promise: await client.acquire()");
  if (typeof lock?.name !== "string" || !(typeof lock.token === "bigint" || Number.isSafeInteger(lock.token)))
    throw new TypeError("lock must have a name, and a token that is a safe integer or a BigInt");
  if ("isLeader" in lock) {
    throw new InvalidArgument(`${lock.name}: a fence does not accept an election, because work from an earlier leadership ` +
      "would get the current token. Use the lock that client.lead(name, work) passes to the work", { field: "lock" });
  }
  lock.check?.();
  const { name } = lock, token = BigInt(lock.token);
  if (token <= 0n || token >= 2n ** 63n)
    throw new InvalidArgument(`${name}: ${token} is not a valid fencing token; use a strict lock, not a fast one`,
      { field: "lock" });
  const members = lock.members?.length ? lock.members : [lock];
  if (resource === undefined) return members.flatMap((member) => claimsOfName(member, token));
  const named = members.find((member) => member.name === resource), { mode } = named ?? members[0];
  if (named && mode === "counted") throw needsOwnResource(resource);
  if (!named && members.some((member) => member.mode !== mode)) {
    throw new InvalidArgument(`${name}: these locks were acquired together in different modes (such as shared and ` +
      `exclusive), so they cannot all be fenced as the single resource ${resource}. Omit the resource to fence each ` +
      "lock under its own name, or use the name of one lock as the resource",
      { field: "resource" });
  }
  return [{ resource, token, isShared: mode === "shared" }];
}

/** @param {GrantedName} member @param {bigint} token @returns {Claim[]} */
function claimsOfName({ name, mode, slot, slots }, token) {
  if (typeof name !== "string") throw new TypeError("each member of lock must have a name");
  if (mode !== "counted") return [{ resource: name, token, isShared: mode === "shared" }];
  const ofSlots = (slots?.length ? slots : [slot]).map((each) => {
    if (!Number.isInteger(each) || Number(each) < 0) throw needsOwnResource(name);
    return { resource: name + SLOT_SEPARATOR + each, token, isShared: false };
  });
  return [{ resource: name, token, isShared: true }, ...ofSlots];
}

/** @param {string} name */
function needsOwnResource(name) {
  return new InvalidArgument(`${name}: holders of a counted lock would invalidate each other's tokens; pass a resource ` +
    "that only this holder writes", { field: "resource" });
}

/** @param {Store} store @param {unknown} error @param {string[]} codes */
function reports(store, error, codes) {
  return withCauses(error).some((each) => codes.some((code) => (store === SQLITE
    ? String(each.message).includes(code) : codesOf(each).includes(code))));
}

/**
 * Returns the error and all errors that it wraps.
 * @param {unknown} error
 */
function withCauses(error) {
  /** @type {Set<any>} */
  const errors = new Set([Object(error)]);
  for (const each of errors) {
    for (const field of WRAPPED_IN) if (each[field] && typeof each[field] === "object") errors.add(each[field]);
  }
  return [...errors];
}

/** @param {any} error */
function codesOf(error) {
  return CODE_IN.map((field) => String(error[field]));
}

module.exports = {
  POSTGRESQL, MYSQL, SQLITE, SLOT_SEPARATOR, STORES, FenceError, inTransaction, claimsOf, reports, withCauses, codesOf,
  hex, mysqlHex, sqliteLiteral,
};
