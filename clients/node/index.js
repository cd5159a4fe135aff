"use strict";
// index.d.ts documents what this module exports.
const check = require("./arguments");
const { claim } = require("./claim");
const { Election } = require("./election");
const {
  FencelockError, InvalidArgument, LockLost, LockTimeout, PermissionDenied, Superseded, Unavailable,
} = require("./errors");
const { kit } = require("./fence");
const { FenceError, fenced } = require("./fenced");
const { lead } = require("./lead");
const { Lock, runUnderLock } = require("./lock");
const { lib } = require("./native");
const { isRetryable } = require("./retry");
const { Session } = require("./session");
const { descriptionFrom, eventFrom, historyFrom, leaderFrom, listingFrom } = require("./values");
const { follow } = require("./watch");

const { text, file, flag, count, milliseconds } = check;
const STALE = -19;
const OPTIONS = {
  endpoints: check.endpoints, name: text, ttl: milliseconds, lockDelay: check.lockDelay, timeout: milliseconds,
  ca: file, cert: file, key: file, serverName: text, credential: text, credentialFile: file, onState: check.listener,
};

class Client {
  #session;

  constructor(endpoints, options) {
    if (options === undefined && Object.prototype.toString.call(endpoints) === "[object Object]")
      [endpoints, options] = [undefined, endpoints];
    const given = check.options(options, "a client", OPTIONS);
    const { ttl = 0, ca, cert, key, serverName } = given;
    this.#session = new Session(endpoints == null ? given.endpoints : check.endpoints(endpoints, "endpoints"),
      { ...given, ttl, hasTls: Boolean(ca || cert || key || serverName) }, given.onState);
  }

  get state() {
    return this.#session.state;
  }

  async close() {
    await this.#session.close();
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  async acquire(name, options, work) {
    if (typeof options === "function" || typeof work === "function")
      throw new TypeError("acquire() does not take a callback: use withLock(name, options, work)");
    return await Lock.acquire(this.#session, name, options);
  }

  async withLock(name, options, work) {
    if (typeof options === "function") [options, work] = [work, options];
    return await runUnderLock(() => this.acquire(name, options), work);
  }

  async releaseLease(name, leaseId) {
    await this.#session.request(lib.releaseLease, [text(name, "name"), check.leaseId(leaseId, "leaseId")]);
  }

  async forceRelease(name, token, reason) {
    const args = [text(name, "name"), count(token, "token", 1, Number.MAX_SAFE_INTEGER), text(reason, "reason")];
    try {
      await this.#session.request(lib.forceRelease, args);
      return true;
    } catch (error) {
      if (error.code === STALE) return false;
      throw error;
    }
  }

  async lead(name, options, work) {
    if (typeof options === "function") [options, work] = [work, options];
    await this.#session.track(lead(this.#session, text(name, "name"), options, work));
  }

  election(name, options) {
    return new Election(this.#session, name, options);
  }

  async describe(name, options) {
    const { waiters = 100, fast, signal } =
      check.options(options, "describe()", { waiters: count, fast: flag, signal: check.signal });
    return descriptionFrom(await this.#session.request(lib.describe, [text(name, "name"), fast, waiters], signal));
  }

  async *names(prefix = "", options = {}) {
    const { fast, signal } = check.options(options, "names()", { fast: flag, signal: check.signal });
    let page = "";
    do {
      const { names, nextPage } = listingFrom(
        await this.#session.request(lib.listNames, [text(prefix, "prefix"), fast, page, 1000], signal));
      yield* names;
      page = nextPage;
    } while (page);
  }

  async history(name, options) {
    const { ago = 0, max = 0, signal } = check.options(options, "history()", {
      ago: (value) => milliseconds(value, "ago", Number.MAX_SAFE_INTEGER), max: count, signal: check.signal,
    });
    return historyFrom(await this.#session.request(lib.history, [text(name, "name"), ago, max], signal));
  }

  watch(name, options) {
    const { prefix = false, signal } = check.options(options, "watch()", { prefix: flag, signal: check.signal });
    return follow(this.#session, lib.watch, [text(name, "name"), prefix], eventFrom, signal);
  }

  observe(name, options) {
    const { signal } = check.options(options, "observe()", { signal: check.signal });
    return follow(this.#session, lib.observe, [text(name, "name")], leaderFrom, signal);
  }
}

function idempotencyKey(name, workItem) {
  const key = lib.idempotencyKey(text(name, "name"), text(workItem, "workItem"));
  if (key === undefined) throw new TypeError("the name and the work item must not be empty");
  return key;
}

function newLeaseId() {
  const id = lib.newLeaseId();
  if (id === undefined) throw new FencelockError("cannot make a lease ID: the system has no random numbers");
  return id;
}

module.exports = {
  Client, Lock, Election, FencelockError, LockTimeout, LockLost, Unavailable, PermissionDenied, InvalidArgument,
  Superseded, FenceError, claim, fenced, isRetryable, kit, idempotencyKey, newLeaseId,
};

// The getter is inherited, because the interop helpers of compilers make each own property enumerable. A named import
// cannot run a getter, so Node.js refuses that import at the start, and suggests a form that reaches this error.
Object.setPrototypeOf(module.exports, Object.defineProperty({}, "LostAfterCommit", {
  get() {
    throw new TypeError(`LostAfterCommit was removed: a block that has lost its lock ends with LockLost. Delete that branch:
  for (let attempt = 1; ; attempt++) {
    try {
      await client.withLock(name, options, work);
      break;
    } catch (error) {
      if (!isRetryable(error) || attempt === 5) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1000 * 2 ** attempt));
    }
  }
If the work checks in its fenced transaction whether it is done, use isRetryable(error, { afterCommit: true })`);
  },
}));
