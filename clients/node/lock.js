"use strict";
/** @import { Session } from "./session" */
const { isGeneratorFunction, isGeneratorObject } = require("node:util").types;
const check = require("./arguments");
const { LockLost } = require("./errors");
const { lib, callbacks, listeners, listen } = require("./native");
const { notify, warn } = require("./notices");
const { MODES, errorAt, lossOf } = require("./values");

const OPTIONS = {
  wait: check.wait, shared: check.flag, permits: check.count, fast: check.flag, maxHold: check.milliseconds,
  minHold: check.milliseconds, signal: check.signal, onWaiter: check.listener,
};
const GENERATOR_REFUSED = "work must not be or return a generator, which would run after the release: " +
  "call acquire() and release() inside the generator";

/** The method that `await using` calls. Compilers use the second symbol where Node.js lacks the first. */
const asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

class Lock {
  #session;
  /** @type {bigint | null} */
  #handle = null;
  #number = 0;
  #whileHeld = new AbortController();
  /** @type {Promise<void> | undefined} */
  #released;

  /** @param {Session} session @param {string} name @param {import("./index").Mode} mode */
  constructor(session, name, mode) {
    this.#session = session;
    this.name = name;
    this.mode = mode;
    this.tier = "strict";
    this.signal = this.#whileHeld.signal;
  }

  /** @param {Session} session @param {string} name @param {unknown} options */
  static async acquire(session, name, options) {
    const { wait = 0, shared, permits = 0, fast, maxHold = 0, minHold = 0, signal, onWaiter } =
      check.options(options, "a lock", OPTIONS);
    const lock = new Lock(session, check.text(name, "name"), permits ? "counted" : shared ? "shared" : "exclusive");
    lock.#number = listen({
      lost: (_lock, cause, by, reason) => lock.#lose(cause, by, reason),
      // The notice can come with the grant: the caller gets the lock first.
      waiter: () => setImmediate(() => lock.isValid() && notify(onWaiter, lock)),
      waitFailed: (error) => warn(`still waiting for ${name}: ${errorAt(error).message}`),
    });
    try {
      lock.#handle = await session.request(lib.fl_acquire_async, [name, {
        mode: MODES.indexOf(lock.mode), limit: permits, wait_ms: wait, max_hold_ms: maxHold, min_hold_ms: minHold,
        tier: fast ? 1 : 0, ctx: lock.#number, on_lost: callbacks.lost, on_waiter: onWaiter && callbacks.waiter,
        on_wait_error: callbacks.waitFailed,
      }], signal);
      signal?.throwIfAborted(); // granted at the same moment
      lock.check(); // the event loop may have been blocked since the grant
    } catch (error) {
      lock.#free();
      throw error;
    }
    if (lock.token === 0) lock.tier = "fast";
    return lock;
  }

  /** A closing client then waits for the release. @param {Lock} lock */
  static delayClose(lock) {
    lib.fl_lock_delay_close(lock.#handle);
    lock.#session.working.add(lock);
  }

  /** @param {number} cause */
  #lose(cause, by = "", reason = "") {
    const message = `${this.name}: ${lib.fl_lost_cause_text(cause)}${by || reason ? ` (${by}: ${reason})` : ""}`;
    this.#whileHeld.abort(new LockLost(message, { loss: lossOf(cause, by, reason) }));
  }

  /** The event loop may not have run since the loss. @returns {LockLost | undefined} */
  #lossError() {
    const cause = this.signal.aborted ? 0 : lib.fl_lock_lost_cause(this.#handle);
    if (cause !== 0) {
      this.#session.dispatch(); // only the callback has `by` and `reason`
      this.#lose(cause);
    }
    return this.signal.reason;
  }

  #held() {
    if (this.#released) throw new LockLost(`${this.name} is released`, { loss: this.loss });
    return this.#handle;
  }

  #free() {
    lib.fl_lock_free(this.#handle);
    this.#handle = null;
    this.#session.working.delete(this);
    listeners.delete(this.#number);
  }

  /** @returns {number} */
  get token() {
    return lib.fl_lock_token(this.#held());
  }

  /** @returns {number} */
  get fastToken() {
    return lib.fl_lock_fast_token(this.#held());
  }

  /** @returns {number} */
  get remaining() {
    return this.#released ? 0 : lib.fl_lock_remaining_ms(this.#handle);
  }

  get loss() {
    return this.#lossError()?.loss;
  }

  /** @param {number} [need] */
  isValid(need) {
    return this.remaining > Math.max(check.time(need ?? 0, "need"), 0);
  }

  /** @param {number} [need] */
  check(need) {
    if (this.isValid(need)) return;
    const { name, remaining } = this;
    if (remaining > 0) throw new LockLost(`${name}: the lease lasts for ${remaining} ms only, and ${need} ms are needed`);
    this.#held();
    throw this.#lossError() ?? new LockLost(`${name}: the lease expired`);
  }

  progress() {
    lib.fl_lock_progress(this.#held());
  }

  async release() {
    try {
      await this[asyncDispose]();
    } catch (error) {
      // A program that cleans up may close its client first.
      if (this.loss?.cause !== "client_closed") throw error;
    }
    if (this.#session.working.size === 0) await this.#session.closing; // else that may be waiting for the caller
  }

  [asyncDispose]() {
    this.#released ??= this.#release();
    return this.#released;
  }

  async #release() {
    try {
      await this.#session.end(lib.fl_release_async, this.#handle, callbacks.released);
    } catch (error) {
      if (error instanceof LockLost) throw this.#lossError() ?? error; // else the library retries
    } finally {
      this.#free();
    }
  }
}

/** LockLost in place of the AbortError that the lock's signal caused. @param {any} error @param {AbortSignal} signal */
function explain(error, { aborted, reason }) {
  if (!aborted || error?.name !== "AbortError") return error;
  if (error.cause === reason) return reason;
  const isOfOtherSignal = error.cause !== undefined || error instanceof DOMException;
  return isOfOtherSignal ? error : new LockLost(reason.message, { ...reason, cause: error });
}

/** @param {() => Promise<Lock>} acquire @param {unknown} work */
async function runUnderLock(acquire, work) {
  if (isGeneratorFunction(work)) throw new TypeError(GENERATOR_REFUSED);
  if (typeof work !== "function") throw new TypeError("work must be a function: withLock(name, options, work)");
  const lock = await acquire();
  Lock.delayClose(lock);
  let result;
  try {
    result = await work(lock);
    if (isGeneratorObject(result)) throw new TypeError(GENERATOR_REFUSED);
  } catch (error) {
    await lock.release().catch(() => {}); // the first error counts
    throw explain(error, lock.signal);
  }
  await lock.release();
  lock.signal.throwIfAborted(); // the client was closed during the work
  return result;
}

module.exports = { Lock, asyncDispose, runUnderLock };
