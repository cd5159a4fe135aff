"use strict";
// Validates the application's arguments. Only values that pass these checks reach native code.
const { AsyncResource } = require("node:async_hooks");
const { fileURLToPath } = require("node:url");
const { inspect } = require("node:util");
const { warnOnce } = require("./notices");

const WAIT_FOREVER = 2 ** 32 - 1;

/**
 * Returns the error for an argument of the wrong type. The message omits the value, which may be a secret.
 * @param {unknown} value @param {string} name @param {string} expected
 */
function wrongType(value, name, expected) {
  return new TypeError(`${name} must be ${expected}, not ${value === null ? "null" : typeof value}`);
}

/** @param {unknown} value @param {string} name */
function text(value, name) {
  if (typeof value !== "string") throw wrongType(value, name, "a string");
  if (value.includes("\0")) throw new TypeError(`${name} must be a string without null characters`);
  return value;
}

/** What the JSON of a lease has in place of its ID. */
const HIDDEN_ID = "(hidden)";

/** @param {unknown} value @param {string} name */
function leaseId(value, name) {
  if (value !== HIDDEN_ID) return text(value, name);
  throw new TypeError(`${name} is a secret, which JSON.stringify(lock) hides: copy lock.leaseId by name`);
}

/** @param {unknown} value @param {string} name */
function file(value, name) {
  if (value instanceof URL) return fileURLToPath(value);
  if (Buffer.isBuffer(value) || text(value, name).includes("-----BEGIN"))
    throw new TypeError(`${name} must be the path of a file, not its contents`);
  return String(value);
}

/** @param {unknown} value @param {string} name */
function endpoints(value, name) {
  if (!Array.isArray(value)) return text(value, name);
  const list = value.map((endpoint) => text(endpoint, `each of ${name}`)).join(",");
  if (!list) throw new RangeError(`${name} must not be an empty list`);
  return list;
}

/**
 * Converts a time in milliseconds to a number. It also accepts a numeric string, as from an environment variable.
 * @param {unknown} value @param {string} name
 */
function time(value, name) {
  const ms = ["number", "bigint", "string"].includes(typeof value?.valueOf?.()) ? Number(value) : NaN;
  if (Number.isNaN(ms)) throw new RangeError(`${name} must be a number of milliseconds, not ${inspect(value)}`);
  return ms;
}

/**
 * Validates a time in milliseconds. Rounds it up, because 0 would mean "use the default" or "do not wait".
 * @param {unknown} value @param {string} name
 */
function milliseconds(value, name, max = 2 ** 32 - 1) {
  const ms = time(value, name);
  if (ms < 0 || ms > max) throw new RangeError(`${name} must be 0 to ${max} ms, not ${ms}`);
  return Math.ceil(ms);
}

/**
 * Validates the option `minHold`. It rejects a time under a second, because nothing else would reveal that the caller
 * meant seconds.
 * @param {unknown} value @param {string} name
 */
function minHold(value, name) {
  const ms = milliseconds(value, name);
  if (ms > 0 && ms < 1000) {
    throw new RangeError(`${name} must be 0 or at least 1000, not ${ms}: all times are in milliseconds. ` +
      "For a computed time, pass Math.max(time, 1000)");
  }
  return ms;
}

/**
 * Validates the option `lockDelay`. A delay under a second can be correct, so it causes only a warning.
 * @param {unknown} value @param {string} name
 */
function lockDelay(value, name) {
  const ms = milliseconds(value, name);
  if (ms > 0 && ms < 1000) warnOnce(`${name} is less than a second: all times are in milliseconds`);
  return ms;
}

/** @param {unknown} value @param {string} name */
function wait(value, name) {
  return time(value, name) >= Number.MAX_SAFE_INTEGER ? WAIT_FOREVER : milliseconds(value, name, WAIT_FOREVER - 1);
}

/**
 * Validates the length of a lease. The library would treat 0 as "no lease", and that lock would end with the process.
 * So 0 becomes 1, which the library rejects as too short.
 * @param {unknown} value @param {string} name
 */
function lease(value, name) {
  return milliseconds(value, name) || 1;
}

/** @param {unknown} value @param {string} name */
function count(value, name, min = 0, max = 2 ** 32 - 1) {
  if (typeof value !== "number" && typeof value !== "bigint") throw wrongType(value, name, "a number");
  if (!Number.isInteger(Number(value)) || value < min || value > max)
    throw new RangeError(`${name} must be a whole number from ${min} to ${max}, not ${value}`);
  return Number(value);
}

/**
 * Validates the option `permits`. It rejects 0, which would request an ordinary lock instead of a semaphore with no
 * permits.
 * @param {unknown} value @param {string} name
 */
function permits(value, name) {
  if (count(value, name) === 0) throw new RangeError(`${name} must be at least 1: omit it for a lock without permits`);
  return Number(value);
}

/**
 * Validates the option `take`. The library would treat 0 as one permit, so 0 becomes a number that the library rejects
 * as too large.
 * @param {unknown} value @param {string} name
 */
function take(value, name) {
  return count(value, name) || 2 ** 32 - 1;
}

/**
 * Converts an option to a boolean. It rejects unclear truthy values, because `shared: "false"` must not share the lock.
 * @param {unknown} value @param {string} name
 */
function flag(value, name) {
  if (value && ![true, 1, "true", "1"].some((yes) => yes === value)) throw wrongType(value, name, "true or false");
  return Boolean(value);
}

/**
 * Validates a listener, and binds it to the async context of the call that sets it.
 * @param {any} value @param {string} name @returns {Function | undefined}
 */
function listener(value, name) {
  if (typeof value === "function") return AsyncResource.bind(value, "fencelock");
  if (value) throw wrongType(value, name, "a function");
  return undefined;
}

/** @param {any} value @param {string} name @returns {AbortSignal} */
function signal(value, name) {
  if (!value.throwIfAborted || !value.addEventListener) throw wrongType(value, name, "an AbortSignal");
  return value;
}

/**
 * Checks each option that is neither undefined nor null. Rejects an unknown option, which may be a misspelt
 * protection.
 * @template {Record<string, (value: unknown, name: string) => unknown>} Checks
 * @param {any} given @param {string} call @param {Checks} checks
 * @returns {{[Name in keyof Checks]?: ReturnType<Checks[Name]>}}
 */
function options(given, call, checks) {
  const known = () => Object.keys(checks).join(", ");
  given ??= {};
  if (typeof given !== "object" || Array.isArray(given) || given instanceof AbortSignal)
    throw new TypeError(`the options of ${call} must be an object with any of: ${known()}`);
  for (const name of Object.keys(given)) {
    if (!Object.hasOwn(checks, name))
      throw new TypeError(`${call} has no option "${name}": remove it, or use one of ${known()}`);
  }
  /** @type {any} */
  const checked = {};
  for (const name of Object.keys(checks)) {
    const value = given[name];
    if (value !== undefined && value !== null) checked[name] = checks[name](value, name);
  }
  return checked;
}

/** The fields of a set's member. They include all that `lock.members` reports, but the cluster chooses the slots. */
const MEMBER = { name: text, shared: flag, permits: count, mode: text, slot() {}, slots() {} };

/**
 * Validates the names of a set, and returns them as members. A name that is a plain string gets its mode from
 * `defaults`.
 * @param {unknown[] | Set<unknown>} names @param {{shared?: boolean, permits?: number}} defaults
 */
function members(names, defaults) {
  const list = [...names].map((each) => {
    const { name, mode, shared, permits: limit } = typeof each === "object"
      ? options(each, "each of names", MEMBER) : { ...defaults, name: each, mode: undefined };
    if (mode !== undefined && mode !== (limit ? "counted" : mode === "shared" ? "shared" : "exclusive"))
      throw new RangeError(`mode "${mode}" does not fit ${name}: omit it, and use shared or permits`);
    return { name: text(name, "each of names"), shared: shared ?? mode === "shared", permits: limit };
  });
  if (list.length === 0) throw new RangeError("names must not be an empty list");
  return list;
}

module.exports = {
  text, file, endpoints, time, milliseconds, wait, lease, count, permits, take, flag, listener, signal, options,
  members, minHold, lockDelay, leaseId, HIDDEN_ID,
};
