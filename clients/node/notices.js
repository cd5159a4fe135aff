"use strict";
// What the application learns outside the results of its calls.

/** Calls a listener after the native callback, so that its errors are ordinary uncaught exceptions.
 * @param {Function | undefined} listener @param {unknown[]} values */
function notify(listener, ...values) {
  if (listener) queueMicrotask(() => listener(...values));
}

/** @param {string} message */
function warn(message) {
  process.emitWarning(message, "FencelockWarning");
}

module.exports = { notify, warn };
