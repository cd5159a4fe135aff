"use strict";
// Implements Client.lead(), which repeatedly waits for an ordinary lock and runs the work under it.
/** @typedef {InstanceType<typeof import("./session").Session>} Session */
const { setTimeout: sleep } = require("node:timers/promises");
const { inspect, types } = require("node:util");
const check = require("./arguments");
const { FencelockError, InvalidArgument, LockLost, PermissionDenied, Unavailable } = require("./errors");
const { Lock, runUnderLock } = require("./lock");
const { warn } = require("./notices");
/** @typedef {InstanceType<typeof FencelockError>} FencelockError */

/** @typedef {{hasBegun?: boolean, lockError?: FencelockError, workError?: any}} Term */

const OPTIONS = { signal: check.signal, maxHold: check.milliseconds, value: check.text };
const FINAL_CODES = [InvalidArgument.defaults.code, PermissionDenied.defaults.code];
const ENDS_OF_A_TERM = [LockLost, Unavailable];
/** How long the work may take to stop before a warning is emitted. */
const PATIENCE_MS = 5000;
/** The time between repetitions of the warning that the work has not stopped. */
const REMINDER_MS = 60000;
const LOSS_ADVICE = ". Its lock is lost, so another replica may be leading: restart this process, and make the work check " +
  "its lock in each round";

/**
 * Runs the leader's work, and warns if it is slow to stop. It replaces the lock's signal with one that also aborts when
 * the caller cancels, and when the work returns, which stops anything that the work has left running.
 * @param {{name: string, signal: AbortSignal, loss?: object}} lock @param {Function} work @param {AbortSignal} [signal]
 */
async function runWork(lock, work, signal) {
  signal?.throwIfAborted();
  const stopper = new AbortController(), sources = signal ? [lock.signal, signal] : [lock.signal];
  /** @type {NodeJS.Timeout | undefined} */
  let warning;
  const remind = () => {
    warn(`the leader of ${lock.name} must stop, but its work still runs${lock.loss ? LOSS_ADVICE : ""}`);
    warning = setTimeout(remind, REMINDER_MS).unref();
  };
  const stop = () => {
    warning ??= setTimeout(remind, PATIENCE_MS).unref();
    stopper.abort(sources.find((source) => source.aborted)?.reason);
  };
  for (const source of sources) source.addEventListener("abort", stop);
  lock.signal = stopper.signal;
  try {
    return await work(lock);
  } finally {
    for (const source of sources) source.removeEventListener("abort", stop);
    clearTimeout(warning);
    stopper.abort();
  }
}

/**
 * Waits for the lock once, and runs the work under it. In the result, `lockError` is set if the wait failed or the lock
 * was lost, and `workError` if the work threw.
 * @param {Session} session @param {string} name @param {{signal?: AbortSignal}} options @param {Function} work
 */
async function runTerm(session, name, options, work) {
  /** @type {Term} */
  const term = {};
  try {
    await runUnderLock(() => Lock.acquire(session, name, { ...options, wait: Infinity }), (/** @type {any} */ lock) => {
      if (session.closing) return undefined; // Other work has closed the client since the grant.
      term.hasBegun = true;
      return runWork(lock, work, options.signal).catch((error) => { term.workError = error; });
    });
  } catch (error) {
    if (error instanceof FencelockError && !FINAL_CODES.includes(error.code)) term.lockError = error;
    else if (!options.signal?.aborted) throw error;
  }
  return term;
}

/**
 * Throws the work's error if it should end lead(). An unexpected error is only logged if the work had been told to
 * stop.
 * @param {string} name @param {any} error @param {boolean} hadToStop @param {AbortSignal} [signal]
 */
function handleWorkError(name, error, hadToStop, signal) {
  if (ENDS_OF_A_TERM.some((type) => error instanceof type)) return;
  if (!hadToStop) throw error;
  if (error?.name !== "AbortError" && error !== signal?.reason)
    warn(`the leader of ${name} failed while it was stopping: ${inspect(error)}`);
}

/** @param {Session} session @param {string} name @param {unknown} options @param {unknown} work */
async function lead(session, name, options, work) {
  if (typeof work !== "function" || types.isGeneratorFunction(work))
    throw new TypeError("work must be a function, and not a generator: lead(name, options, work)");
  const given = check.options(options, "lead()", OPTIONS), { signal } = given;
  const isOver = () => Boolean(signal?.aborted || session.closing);
  let loggedCode;
  while (!isOver()) {
    const term = await runTerm(session, name, given, work), { hasBegun, lockError, workError } = term;
    if ("workError" in term) handleWorkError(name, workError, Boolean(lockError) || isOver(), signal);
    if (isOver()) return;
    const error = lockError ?? workError, why = error?.message ?? "its work has returned";
    if (hasBegun) warn(`the leadership of ${name} has ended, competing again: ${why}`);
    else if (error.code !== loggedCode) warn(`cannot become the leader of ${name}, retrying: ${why}`);
    loggedCode = hasBegun ? undefined : error.code;
    await sleep(1000 + 200 * Math.random(), null, { signal }).catch(() => {});
  }
}

module.exports = { lead };
