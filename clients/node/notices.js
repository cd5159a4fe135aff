"use strict";
// What the application learns outside the results of its calls.

/** @type {Set<string>} */
const warned = new Set();

/** Calls a listener after the native callback, so that its errors are ordinary uncaught exceptions.
 * @param {Function | undefined} listener @param {unknown[]} values */
function notify(listener, ...values) {
  if (listener) queueMicrotask(() => listener(...values));
}

/** The same; resolves when the listener and its promise have ended, in any way.
 * @param {Function | undefined} listener @param {unknown} value @returns {Promise<void>} */
function notifyAndWait(listener, value) {
  return new Promise((resolve) => notify(() => {
    let result;
    try {
      result = listener?.(value);
    } finally {
      Promise.resolve(result).finally(resolve);
    }
  }));
}

/** @param {string} message */
function warn(message) {
  process.emitWarning(message, "FencelockWarning");
}

/** @param {string} message */
function warnOnce(message) {
  if (!warned.has(message)) warn(message);
  warned.add(message);
}

module.exports = { notify, notifyAndWait, warn, warnOnce };
