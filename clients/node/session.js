"use strict";
/** @import { Listener } from "./native" */
const { AsyncLocalStorage } = require("node:async_hooks");
const net = require("node:net");
const { isMainThread } = require("node:worker_threads");
const { FencelockError } = require("./errors");
const { host, library } = require("./load");
const { koffi, lib, memory, callbacks, listeners, listen } = require("./native");
const { notify } = require("./notices");
const { errorAt, errorOf } = require("./values");

const STATES = ["idle", "connected", "disconnected", "closed"];
const F_DUPFD_CLOEXEC = process.platform === "darwin" ? 67 : 1030;
const fcntl = host.func("int fcntl(int, int, ...)");

// Heartbeats would keep the locks of a worker thread that has ended. The hook is native, because no JavaScript runs after
// terminate().
const addCleanupHook = host.func("int napi_add_env_cleanup_hook(void *, void *, void *)");
const removeCleanupHook = host.func("int napi_remove_env_cleanup_hook(void *, void *, void *)");
const abandon = library.symbol("fl_client_abandon");

/** The election whose last listeners the running code is part of. @type {AsyncLocalStorage<{close(): unknown}>} */
const stopping = new AsyncLocalStorage();

/** Calls a native constructor. `number` is the new object's listener.
 * @param {Function} create @param {unknown[]} args @param {number} number @returns {bigint} */
function construct(create, args, number) {
  if (create(...args, memory.result, memory.error) === 0) return koffi.decode(memory.result, "void *");
  listeners.delete(number);
  throw errorAt(memory.error);
}

/** A native client and its place in the event loop of the thread that created it: all callbacks run in dispatch(). */
class Session {
  /** @type {bigint | null} */
  #client;
  #number;
  #wake;
  #pending = 0;
  /** @type {Promise<void> | undefined} */
  #closing;
  /** @type {Set<{close(): Promise<void>}>} */
  elections = new Set();
  /** What close() waits for: the locks of withLock(), and deposed elections. @type {Set<object>} */
  working = new Set();
  /** Leases outlast the client: what each does after close(), by its listener. @type {Map<number, () => void>} */
  leases = new Map();

  /** @param {string | undefined} endpoints @param {object} options @param {Function} [onState] */
  constructor(endpoints, options, onState) {
    this.#number = listen({
      state: (state, error) =>
        notify(onState, STATES[state], STATES[state] === "disconnected" ? errorAt(error) : undefined),
    });
    this.#client = construct(lib.fl_client_new, [
      endpoints, { ...options, dispatch: true, on_state: callbacks.state, ctx: this.#number }], this.#number);
    // A copy of the descriptor, because the socket closes it.
    const fd = fcntl(lib.fl_client_fd(this.#client), F_DUPFD_CLOEXEC, "int", 0);
    if (fd < 0) {
      listeners.delete(this.#number);
      lib.fl_client_free(this.#client);
      throw new FencelockError("cannot create a client: too many open files", { code: -1 });
    }
    if (!isMainThread) addCleanupHook(koffi.node.env, abandon, this.#client);
    this.#wake = new net.Socket({ fd, readable: true, writable: false });
    this.#wake.on("data", () => this.dispatch()).unref();
  }

  /** For new calls. */
  get client() {
    if (this.#closing) throw new FencelockError("the client is closed", { code: -14, reason: "CLOSED" });
    return this.#client;
  }

  /** The end of close(), once that was called. */
  get closing() {
    return this.#closing;
  }

  get state() {
    return this.#closing ? "closed" : STATES[lib.fl_client_state(this.#client, null)];
  }

  dispatch() {
    lib.fl_client_dispatch(this.#client);
  }

  /** Keeps the process alive until the promise is settled. @template T @param {Promise<T>} promise */
  async track(promise) {
    if (this.#pending++ === 0) this.#wake.ref();
    try {
      return await promise;
    } finally {
      if (--this.#pending === 0) this.#wake.unref();
    }
  }

  /**
   * Starts a request, whose native function takes the client, `args`, a callback, its `ctx`, and an error.
   * @param {Function} start @param {unknown[]} args @param {AbortSignal} [signal] @param {Listener} [events]
   * @returns {{answer: Promise<bigint>, cancel(): void, pause(isPaused: boolean): void}}
   */
  start(start, args, signal, events) {
    signal?.throwIfAborted();
    const { client } = this, listener = { ...events }, number = listen(listener);
    const cancel = () => lib.fl_cancel(this.#client, number);
    signal?.addEventListener("abort", cancel);
    const answer = new Promise((resolve, reject) => {
      listener.done = (code, result, error) => {
        listeners.delete(number);
        signal?.removeEventListener("abort", cancel);
        if (code < 0) reject(signal?.aborted ? signal.reason : errorAt(error));
        else resolve(result);
      };
      const code = start(client, ...args, callbacks.done, number, memory.error);
      if (code < 0) listener.done(code, null, memory.error);
    });
    return { answer, cancel, pause: (isPaused) => lib.fl_watch_pause(this.#client, number, isPaused) };
  }

  /** The result of a request. @param {Function} start @param {unknown[]} args @param {AbortSignal} [signal] */
  async request(start, args, signal) {
    try {
      return await this.track(this.start(start, args, signal).answer);
    } catch (error) {
      if (error instanceof FencelockError && !signal?.aborted) Error.captureStackTrace(error); // shows the caller
      throw error;
    }
  }

  /**
   * Releases, resigns or closes a native object. These calls cannot be cancelled.
   * @param {Function} start @param {bigint | null} handle @returns {Promise<void>}
   */
  end(start, handle, callback = callbacks.done) {
    return this.track(new Promise((resolve, reject) => {
      /** @param {number} code @param {bigint} [error] */
      const settle = (code, error) => {
        listeners.delete(number);
        if (code < 0) reject(error ? errorAt(error) : errorOf(code));
        else resolve(undefined);
      };
      const number = listen({
        done: (code, _result, error) => settle(code, error),
        released: (_lock, code, error) => settle(code, error),
      });
      const code = start(handle, callback, number);
      if (code < 0) settle(code);
    }));
  }

  close() {
    if (this.#closing) stopping.getStore()?.close(); // else the listener and the client would wait for each other
    this.#closing ??= this.#close(/** @type {bigint} */ (this.#client));
    return this.#closing;
  }

  /** @param {bigint} client */
  async #close(client) {
    await this.end(lib.fl_client_close_async, client);
    await Promise.all([...this.elections].map((election) => election.close())); // only now: leaders were notified
    this.#client = null;
    this.#wake.destroy();
    if (!isMainThread) removeCleanupHook(koffi.node.env, abandon, client);
    lib.fl_client_free(client);
    listeners.delete(this.#number);
    for (const afterClose of this.leases.values()) afterClose();
  }
}

module.exports = { Session, construct, stopping };
