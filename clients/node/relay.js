"use strict";
// Receives the events and results of libfencelock through relay.c, and frees native objects when a worker thread ends.
const { isMainThread } = require("node:worker_threads");
const { FencelockError } = require("./errors");
const { koffi, host, library, relay } = require("./load");
const { Registry } = require("./registry");

const LISTENER = koffi.pointer(koffi.proto("void", ["str", "uintptr_t", "int64_t", "void *", "void *"]));
const runRelayed = relay.func("relay_run", "void", ["void *", "void *", "void *", LISTENER]);
const runNested = relay.func("bool relay_run_nested(void *, void *, void *)");
const newResults = relay.func("void *relay_results_new()");
const newResult = relay.func("void *relay_result_new(void *, uintptr_t, void *)");
const freeResult = relay.func("void relay_result_free(void *)");
const addCleanupHook = host.func("int napi_add_env_cleanup_hook(void *, void *, void *)");
const removeCleanupHook = host.func("int napi_remove_env_cleanup_hook(void *, void *, void *)");

/** @param {import("koffi").LibraryHandle} file @param {string} prefix @param {string[]} names */
const addresses = (file, prefix, names) => Object.fromEntries(names.map((name) => [name, file.symbol(prefix + name)]));
const callbacks = addresses(relay, "relay_on_", [
  "result", "done", "released", "lost", "waiter", "wait_error", "state", "elected", "election_error", "event"]);
/** The addresses of the library functions that are called from native code instead of from JavaScript. */
const functions = addresses(library, "fl_", [
  "client_dispatch", "client_free", "client_abandon", "election_free", "lock_free", "description_free", "listing_free",
  "history_free"]);

// Each listener has a number, which is passed to C as `ctx`. C returns that number with each event.
/**
 * @typedef {Record<string, (number: number, first: any, second: any) => void>} Listener An object with one method for
 *     each kind of event.
 */
/** @type {Registry<Listener>} */
const listeners = new Registry();
let lastNumber = 0;

/** @param {Listener} listener */
function listen(listener) {
  listeners.set(++lastNumber, listener);
  return lastNumber;
}

/** @param {string} event @param {number} ctx @param {number} number @param {unknown} first @param {unknown} second */
function deliver(event, ctx, number, first, second) {
  listeners.get(ctx)?.[event](number, first, second);
}

/**
 * Calls one of `functions` on a native object, and delivers the events of the callbacks that it runs.
 * @param {bigint} nativeFunction @param {bigint | null} object
 */
function run(nativeFunction, object) {
  if (!runNested(results, nativeFunction, object)) runRelayed(results, nativeFunction, object, deliver);
}

/**
 * Registers a native function to be called when this worker thread ends, because no JavaScript runs after terminate().
 * Such functions run in the reverse order of their registration. On the main thread, this does nothing.
 * @param {bigint} nativeFunction @param {bigint} object @returns {() => void} A function that undoes this.
 */
function atThreadEnd(nativeFunction, object) {
  if (isMainThread) return () => {};
  addCleanupHook(koffi.node.env, nativeFunction, object);
  return () => removeCleanupHook(koffi.node.env, nativeFunction, object);
}

/** @param {bigint | null} pointer */
function allocated(pointer) {
  if (!pointer) throw new FencelockError("out of memory", { code: -1 });
  return pointer;
}

const results = allocated(newResults());
atThreadEnd(relay.symbol("relay_results_free"), results);

/**
 * Returns the `ctx` for a request whose callback is callbacks.result. That `ctx` owns the request's result until it is
 * passed to freeResult(), or until the thread ends.
 * @param {number} number The listener's number. @param {bigint} free The entry of `functions` that frees the result.
 */
function expectResult(number, free) {
  return allocated(newResult(results, number, free));
}

module.exports = { callbacks, functions, listeners, listen, run, atThreadEnd, expectResult, freeResult };
