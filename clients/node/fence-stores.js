"use strict";
// The claims of a fenced transaction, and what the errors of each SQL database mean.
const { FencelockError, InvalidArgument, LockLost } = require("./errors");
/** @import { Grant, GrantedName } from "./fenced" */

/** @typedef {{ resource: string, token: bigint, isShared: boolean }} Claim */
/**
 * A kit of fence/. The lists have the beginnings of the `field` of the driver's errors.
 * @typedef {{ name: string, field: string, stale: string[], noKit: string[], ended: string[] }} Store
 */

const SLOT_SEPARATOR = "\x1f"; // no lock name has a control character
const MYSQL_RESOURCE_MAX = 512;

/** @type {Store} */
const POSTGRESQL = {
  name: "postgresql", field: "code", stale: ["FL001"], noKit: ["3F000", "42883"], ended: ["25P01", "25P02", "3B001"],
};
/** @type {Store} */
const MYSQL = { name: "mysql", field: "errno", stale: ["32001"], noKit: ["1305"], ended: ["1305"] };
/** @type {Store} */
const SQLITE = {
  name: "sqlite", field: "message", stale: ["fencelock: stale token"], noKit: ["no such table"],
  ended: ["no such savepoint"],
};

class FenceError extends FencelockError {
  name = "FenceError";
}

function inTransaction() {
  return new FenceError("a transaction is already open, and its reads are older than the claim: commit or roll back "
    + "first. For several locks, pass an array to one fenced(); for concurrent work, pass a pool",
  { reason: "IN_TRANSACTION" });
}

/**
 * In byte order, as in all packages, so that two transactions cannot deadlock on their fence rows.
 * @param {Grant | readonly Grant[]} lock @param {string | undefined} resource
 */
function claimsOf(lock, resource) {
  const locks = [lock].flat();
  if (locks.length === 0) throw new InvalidArgument("the array of locks is empty", { field: "lock" });
  if (resource !== undefined && !(typeof resource === "string" && resource && locks.length === 1))
    throw new InvalidArgument("resource must be a string that is not empty, for a single lock", { field: "resource" });
  return locks.flatMap((each) => claimsOfLock(each, resource))
    .sort((a, b) => Buffer.compare(Buffer.from(a.resource), Buffer.from(b.resource)));
}

/** @param {Grant & { check?: () => void }} lock @param {string | undefined} resource */
function claimsOfLock(lock, resource) {
  if (typeof lock?.name !== "string" || !(typeof lock.token === "bigint" || Number.isSafeInteger(lock.token)))
    throw new TypeError("lock must have a name, and a token that is a safe integer or a BigInt");
  lock.check?.();
  const { name } = lock, token = BigInt(lock.token);
  if (token === 0n && "isLeader" in lock) throw new LockLost(`${name}: this process is not the leader`);
  if (token <= 0n || token >= 2n ** 63n)
    throw new InvalidArgument(`${name}: ${token} is no fencing token; use a strict lock, not a fast one`, { field: "lock" });
  const members = lock.members?.length ? lock.members : [lock];
  if (resource === undefined) return members.flatMap((member) => claimsOfName(member, token));
  const named = members.find((member) => member.name === resource), { mode } = named ?? members[0];
  if (named && mode === "counted") throw needsOwnResource(resource);
  if (!named && members.some((member) => member.mode !== mode)) {
    throw new InvalidArgument(`${name}: this set has several modes, so it cannot fence ${resource} as a whole`,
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
  return new InvalidArgument(`${name}: holders of a counted lock would refuse each other; pass a resource that only `
    + "this holder writes", { field: "resource" });
}

/** MySQL could cut the slot off. @param {Store} store @param {Claim} claim */
function checkLength(store, { resource }) {
  if (store === MYSQL && resource.includes(SLOT_SEPARATOR) && Buffer.byteLength(resource) > MYSQL_RESOURCE_MAX)
    throw new InvalidArgument("the name and its slot exceed MySQL's 512 bytes: use a shorter name", { field: "lock" });
}

/** @param {Claim} claim @param {unknown} [cause] */
function staleToken({ resource, token }, cause) {
  return new LockLost(`${resource}: the database has seen a higher token than ${token}`, { cause, commit: "not_committed" });
}

/** @param {Store} store @param {unknown} error @param {string[]} codes */
function reports(store, error, codes) {
  return codes.some((code) => String(Object(error)[store.field]).startsWith(code));
}

/** What to throw for the driver's error of a claim. @param {Store} store @param {Claim} claim @param {unknown} cause */
function claimError(store, claim, cause) {
  if (reports(store, cause, store.stale)) return staleToken(claim, cause);
  if (!reports(store, cause, store.noKit)) return cause;
  return new FenceError(`this database has no fence: load the output of \`fencelock fence ${store.name}\``,
    { reason: "NO_KIT", cause });
}

/**
 * The work runs in a savepoint, which disappears with its transaction. So its release fails unless the work ended in
 * the transaction of the claims.
 * @param {Store} store @param {unknown} cause
 */
function savepointError(store, cause) {
  if (!reports(store, cause, store.ended)) return cause;
  return new FenceError("the fenced transaction ended inside the work, by a commit, a rollback or a database error that "
    + "was caught: later statements were not protected", { reason: "TRANSACTION_ENDED", cause });
}

module.exports = {
  POSTGRESQL, MYSQL, SQLITE, FenceError, inTransaction, claimsOf, checkLength, staleToken, claimError, savepointError,
};
