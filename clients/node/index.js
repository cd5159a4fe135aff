"use strict";
// index.d.ts documents what this module exports.
const check = require("./arguments");
const { claim } = require("./claim");
const { Election } = require("./election");
const {
  FencelockError, InvalidArgument, LockLost, LockTimeout, LostAfterCommit, PermissionDenied, Superseded, Unavailable,
} = require("./errors");
const { kit } = require("./fence");
const { FenceError, fenced } = require("./fenced");
const { lead } = require("./lead");
const { Lock, asyncDispose, runUnderLock } = require("./lock");
const { lib } = require("./native");
const { functions } = require("./relay");
const { isRetryable } = require("./retry");
const { Session } = require("./session");
const { descriptionAt, eventAt, historyAt, leaderAt, listingAt } = require("./values");
const { follow } = require("./watch");

const { text, file, flag, count, milliseconds } = check;
const LEASE_ID_SIZE = 40;
const STALE = -19;
const OPTIONS = {
  endpoints: check.endpoints, name: text, ttl: milliseconds, lockDelay: check.lockDelay, timeout: milliseconds,
  ca: file, cert: file, key: file, serverName: text, credential: text, credentialFile: file, onState: check.listener,
  backgroundRelease: flag,
};

class Client {
  #session;

  constructor(endpoints, options) {
    if (options === undefined && Object.prototype.toString.call(endpoints) === "[object Object]")
      [endpoints, options] = [undefined, endpoints];
    const given = check.options(options, "a client", OPTIONS);
    const { name, ttl = 0, lockDelay = 0, timeout = 0, ca, cert, key, serverName, credential, credentialFile } = given;
    this.#session = new Session(endpoints == null ? given.endpoints : check.endpoints(endpoints, "endpoints"), {
      name, ttl_ms: ttl, lock_delay_ms: lockDelay, timeout_ms: timeout, credential, credential_file: credentialFile,
      tls: ca || cert || key || serverName ? { ca, cert, key, server_name: serverName } : null,
      background_release: given.backgroundRelease ?? false,
    }, given.onState);
  }

  get state() {
    return this.#session.state;
  }

  async close() {
    await this.#session.close();
  }

  [asyncDispose]() {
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
    await this.#session.request(lib.fl_release_lease_async, [text(name, "name"), check.leaseId(leaseId, "leaseId")]);
  }

  async forceRelease(name, token, reason) {
    const args = [text(name, "name"), count(token, "token", 1, Number.MAX_SAFE_INTEGER), null, text(reason, "reason")];
    try {
      await this.#session.request(lib.fl_force_release_async, args);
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
    return await this.#session.query(
      lib.fl_describe_async, [text(name, "name"), fast ? 1 : 0, waiters], signal, functions.description_free, descriptionAt);
  }

  async *names(prefix = "", options = {}) {
    const { fast, signal } = check.options(options, "names()", { fast: flag, signal: check.signal });
    let page = "";
    do {
      const { names, nextPage } = await this.#session.query(
        lib.fl_list_names_async, [text(prefix, "prefix"), fast ? 1 : 0, page, 1000], signal, functions.listing_free, listingAt);
      yield* names;
      page = nextPage;
    } while (page);
  }

  async history(name, options) {
    const { ago = 0, max = 0, signal } = check.options(options, "history()", {
      ago: (value) => milliseconds(value, "ago", Number.MAX_SAFE_INTEGER), max: count, signal: check.signal,
    });
    return await this.#session.query(
      lib.fl_history_async, [text(name, "name"), ago, max], signal, functions.history_free, historyAt);
  }

  watch(name, options) {
    const { prefix = false, signal } = check.options(options, "watch()", { prefix: flag, signal: check.signal });
    return follow(this.#session, lib.fl_watch_async, [text(name, "name"), prefix], eventAt, signal);
  }

  observe(name, options) {
    const { signal } = check.options(options, "observe()", { signal: check.signal });
    return follow(this.#session, lib.fl_observe_leader_async, [text(name, "name")], leaderAt, signal);
  }
}

function idempotencyKey(name, workItem) {
  const out = Buffer.alloc(3 * Buffer.byteLength(text(name, "name") + text(workItem, "workItem")) + 2);
  if (lib.fl_idempotency_key(name, workItem, out, out.length) < 0)
    throw new TypeError("the name and the work item must not be empty");
  return out.toString("latin1", 0, out.indexOf(0));
}

function newLeaseId() {
  const out = Buffer.alloc(LEASE_ID_SIZE);
  if (lib.fl_lease_new_id(out) < 0) throw new FencelockError("cannot make a lease ID: the system has no random numbers");
  return out.toString("latin1", 0, out.indexOf(0));
}

module.exports = {
  Client, Lock, Election, FencelockError, LockTimeout, LockLost, Unavailable, PermissionDenied, InvalidArgument,
  Superseded, LostAfterCommit, FenceError, claim, fenced, isRetryable, kit, idempotencyKey, newLeaseId,
};
