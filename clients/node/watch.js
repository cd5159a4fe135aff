"use strict";
/** @import { Session } from "./session" */
const { callbacks } = require("./relay");

/** When this many events are unread, a watch stops reading from the server until the reader catches up. */
const BACKLOG_MAX = 1000;

/**
 * Yields the events of a native watch or observer, until the caller's loop ends, the signal is aborted, or the request
 * fails.
 * @param {Session} session @param {Function} start @param {unknown[]} args
 * @param {(pointer: bigint) => object} read @param {AbortSignal} [signal]
 */
async function* follow(session, start, args, read, signal) {
  /** @type {object[]} */
  const backlog = [];
  /** @type {(value?: unknown) => void} */
  let wake = () => {};
  let hasEnded = false;
  /** @param {number} _ @param {bigint} pointer */
  const add = (_, pointer) => {
    if (backlog.push(read(pointer)) === BACKLOG_MAX) request.pause(true);
    wake();
  };
  const end = () => {
    hasEnded = true;
    wake();
  };
  const request = session.start(start, [...args, callbacks.event], signal, { event: add });
  request.answer.then(end, end);
  try {
    while (backlog.length > 0 || !hasEnded) {
      if (backlog.length === 0) await session.track(new Promise((resolve) => { wake = resolve; }));
      if (backlog.length >= BACKLOG_MAX) request.pause(false);
      for (const event of backlog.splice(0)) {
        signal?.throwIfAborted();
        yield event;
      }
    }
    await request.answer;
  } finally {
    request.cancel();
  }
}

module.exports = { follow };
