"use strict";
// index.d.ts documents what this module exports.
const { FencelockError, InvalidArgument, LockLost, LockTimeout, PermissionDenied, Unavailable } = require("./errors");
const native = require("./native");
const { koffi, lib, memory, callbacks, listeners, listen } = native;

const MODES = ["", "exclusive", "shared", "counted"];

// ---- Errors ----

const ERRORS = {
  [-2]: InvalidArgument, [-8]: Unavailable, [-15]: LockTimeout, [-16]: Unavailable, [-17]: PermissionDenied,
  [-19]: LockLost, [-20]: LockLost, [-21]: LockLost, [-25]: LockTimeout, [-26]: Unavailable, [-27]: Unavailable,
  [-30]: PermissionDenied, [-31]: PermissionDenied,
};

/** Returns the result of a native function, or throws its error. */
function check(answer) {
  if (answer.code < 0) throw new (ERRORS[answer.code] ?? FencelockError)(answer.message, {
    ...answer, retryAfter: answer.retry_after_ms, holder: tokenOf(answer.holder) ? holderFrom(answer.holder) : undefined,
  });
  return answer.result;
}

function lost(message) {
  return new LockLost(message);
}

// ---- Arguments and results ----

function text(value, name) {
  if (typeof value !== "string" || value.includes("\0"))
    throw new TypeError(`${name} must be a string without null characters`);
  return value;
}

function optional(value, name) {
  return value === undefined ? null : text(value, name);
}

/** Rounds up: a positive time never becomes 0, which means the default or no wait. */
function milliseconds(value, name) {
  if (!(value >= 0 && value < 2 ** 32)) throw new RangeError(`${name} must be 0 to ${2 ** 32 - 1} ms, not ${value}`);
  return Math.ceil(value);
}

function tokenOf(item) {
  return item.token || item.fast_token.value;
}

function holderFrom(holder) {
  return {
    client: holder.client, token: tokenOf(holder), heldFor: holder.held_for_ms, leaseLeft: holder.lease_left_ms,
    mode: MODES[holder.mode],
  };
}

function array(pointer, type, length) {
  return length > 0 ? koffi.decode(pointer, type, length) : [];
}

// ---- Client ----

class Client {
  #session;

  constructor(endpoints, options = {}) {
    const { ca, cert, key, serverName } = options;
    const tls = { ca: optional(ca, "ca"), cert: optional(cert, "cert"), key: optional(key, "key"),
      server_name: optional(serverName, "serverName") };
    const code = lib.fl_client_new(optional(endpoints, "endpoints"), {
      name: optional(options.name, "name"), ttl_ms: milliseconds(options.ttl ?? 0, "ttl"),
      lock_delay_ms: milliseconds(options.lockDelay ?? 0, "lockDelay"),
      timeout_ms: milliseconds(options.timeout ?? 0, "timeout"), dispatch: true,
      tls: ca || cert || key || serverName ? tls : null, credential: optional(options.credential, "credential"),
      credential_file: optional(options.credentialFile, "credentialFile"),
    }, memory.result, memory.error);
    this.#session = new native.Session(check(native.read(code, memory)));
  }

  #open() {
    if (this.#session.isClosing) throw new Error("the client is closed");
    return this.#session;
  }

  async close() {
    await this.#session.close();
  }

  async acquire(name, { wait = 0, shared = false, permits = 0, fast = false, maxHold = 0, minHold = 0, signal } = {}) {
    signal?.throwIfAborted();
    const session = this.#open(), whileHeld = new AbortController();
    const listener = { lost: (cause) => whileHeld.abort(lost(`${name}: ${cause}`)) };
    const number = listen(listener);
    const cancel = () => lib.fl_acquire_cancel(session.client, number);
    signal?.addEventListener("abort", cancel);
    try {
      const answer = await session.track(new Promise((resolve) => {
        listener.done = resolve;
        const code = lib.fl_acquire_async(session.client, text(name, "name"), {
          mode: permits ? 3 : shared ? 2 : 1, limit: permits, wait_ms: milliseconds(wait, "wait"),
          max_hold_ms: milliseconds(maxHold, "maxHold"), on_lost: callbacks.lost, ctx: number, tier: fast ? 1 : 0,
          min_hold_ms: milliseconds(minHold, "minHold"),
        }, callbacks.acquired, number, memory.error);
        if (code < 0) resolve(native.read(code, memory));
      }));
      if (signal?.aborted) lib.fl_lock_free(answer.result); // granted at the same moment
      signal?.throwIfAborted();
      return new Lock(session, name, check(answer), number, whileHeld.signal, MODES[permits ? 3 : shared ? 2 : 1]);
    } catch (error) {
      listeners.delete(number);
      throw error;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  async withLock(name, options, work) {
    if (typeof options === "function") [options, work] = [{}, options];
    const lock = await this.acquire(name, options);
    let result;
    try {
      result = await work(lock);
    } catch (error) {
      await lock.release().catch(() => {}); // the first error counts
      throw error?.name === "AbortError" && lock.signal.aborted ? lock.signal.reason : error;
    }
    await lock.release();
    return result;
  }

  election(name, options = {}) {
    return new Election(this.#open(), name, options);
  }

  async describe(name, { waiters = 100, fast = false } = {}) {
    const session = this.#open();
    const result = check(await session.call(fast ? "fl_describe_fast" : "fl_describe", (memory) => [
      session.client, text(name, "name"), ...(fast ? [] : [false, waiters]), memory.result, memory.error]));
    const found = koffi.decode(result, native.Description);
    try {
      return {
        holders: array(found.holders, native.Holder, found.n_holders).map(holderFrom),
        waiters: array(found.waiters, native.Waiter, found.n_waiters).map((waiter) => (
          { client: waiter.client, waitingFor: waiter.waiting_for_ms, mode: MODES[waiter.mode] })),
        waiterCount: found.waiter_count, limit: found.limit, lockDelayLeft: found.lock_delay_left_ms,
      };
    } finally {
      lib.fl_description_free(result);
    }
  }

  async *names(prefix = "", { fast = false } = {}) {
    let page = "";
    do {
      const session = this.#open();
      const result = check(await session.call(fast ? "fl_list_fast_names" : "fl_list_names", (memory) => [
        session.client, text(prefix, "prefix"), page, 1000, memory.result, memory.error]));
      const listing = koffi.decode(result, native.Listing);
      const items = array(listing.items, native.ListItem, listing.n_items);
      page = listing.next_page;
      lib.fl_listing_free(result);
      for (const item of items) {
        yield {
          name: item.name, mode: MODES[item.mode], holders: item.holders, waiters: item.waiters, client: item.client,
          token: tokenOf(item), heldFor: item.held_for_ms,
        };
      }
    } while (page);
  }
}

// ---- Locks ----

class Lock {
  #session;
  #handle;
  #number;
  #released;

  constructor(session, name, handle, number, signal, mode) {
    this.#session = session;
    this.#handle = handle;
    this.#number = number;
    this.name = name;
    this.signal = signal;
    this.mode = mode;
    this.tier = this.token ? "strict" : "fast";
  }

  #held() {
    if (this.#released) throw lost(`${this.name} is released`);
    return this.#handle;
  }

  get token() {
    return lib.fl_lock_token(this.#held());
  }

  get fastToken() {
    return lib.fl_lock_fast_token(this.#held()).value;
  }

  get remaining() {
    return this.#released ? 0 : lib.fl_lock_remaining_ms(this.#handle);
  }

  isValid(need = 0) {
    return this.remaining > need;
  }

  check(need = 0) {
    const { remaining } = this;
    if (remaining > need) return;
    if (remaining > 0) throw lost(`${this.name}: the lease lasts for ${remaining} ms only, and ${need} ms are needed`);
    this.#held();
    this.#session.dispatch(); // the event loop may not have run since the loss
    throw this.signal.reason ?? lost(`${this.name}: the lease expired`);
  }

  progress() {
    lib.fl_lock_progress(this.#held());
  }

  release() {
    this.#released ??= this.#release();
    return this.#released;
  }

  async #release() {
    const session = this.#session;
    try {
      if (session.client === null) return await session.close(); // which releases all locks
      const answer = await session.track(new Promise((resolve) => {
        listeners.get(this.#number).done = resolve;
        const code = lib.fl_release_async(this.#handle, callbacks.released, this.#number);
        if (code < 0) resolve({ code });
      }));
      if (ERRORS[answer.code] === LockLost) throw this.signal.reason ?? new LockLost(answer.message, answer);
    } finally {
      lib.fl_lock_free(this.#handle);
      listeners.delete(this.#number);
    }
  }
}

// ---- Leader election ----

class Election {
  #session;
  #handle;
  #number;
  #resigning;
  #end;

  constructor(session, name, { onElected, onDeposed, maxHold = 0 }) {
    // Errors of these functions are the application's, and must not end in the native caller.
    const tell = (notify, value) => notify && queueMicrotask(() => notify(value));
    this.#number = listen({
      elected: (token) => tell(onElected, token),
      deposed: (cause) => tell(onDeposed, cause),
    });
    try {
      const code = lib.fl_election_new(session.client, text(name, "name"), {
        on_elected: callbacks.elected, on_deposed: callbacks.deposed, ctx: this.#number,
        max_hold_ms: milliseconds(maxHold, "maxHold"),
      }, memory.result, memory.error);
      this.#handle = check(native.read(code, memory));
    } catch (error) {
      listeners.delete(this.#number);
      throw error;
    }
    this.#session = session;
    session.elections.add(this);
    session.track(new Promise((resolve) => { this.#end = resolve; }));
  }

  isLeader(need = 0) {
    return lib.fl_election_is_leader(this.#handle, milliseconds(need, "need"));
  }

  get token() {
    return lib.fl_election_token(this.#handle);
  }

  progress() {
    lib.fl_election_progress(this.#handle);
  }

  async resign() {
    const done = this.#session.call("fl_election_resign", ({ error }) => [this.#handle, error]);
    this.#resigning = Promise.allSettled([this.#resigning, done]);
    check(await done);
  }

  async close() {
    await this.#resigning; // all calls of resign()
    lib.fl_election_free(this.#handle); // waits for no server
    this.#handle = null;
    listeners.delete(this.#number);
    this.#session.elections.delete(this);
    this.#end();
  }
}

function idempotencyKey(name, workItem) {
  const out = Buffer.alloc(3 * Buffer.byteLength(`${name}${workItem}`) + 2);
  if (lib.fl_idempotency_key(text(name, "name"), text(workItem, "workItem"), out, out.length) < 0)
    throw new TypeError("the name and the work item must not be empty");
  return out.toString("latin1", 0, out.indexOf(0));
}

module.exports = {
  Client, Lock, Election, FencelockError, LockTimeout, LockLost, Unavailable, PermissionDenied, InvalidArgument,
  idempotencyKey,
};
