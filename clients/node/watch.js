"use strict";
/** @typedef {InstanceType<typeof import("./session").Session>} Session */

/** When this many events are unread, a watch stops reading from the server until the reader catches up. */
const BACKLOG_MAX = 1000;

/**
 * Yields the events of a native watch or observer, until the caller's loop ends, the signal is aborted, or the request
 * fails.
 * @template {unknown[]} Arguments
 * @param {Session} session @param {import("./addon/functions").Request<Arguments>} start @param {Arguments} args
 * @param {(item: any) => object} read @param {AbortSignal} [signal]
 */
async function* follow(session, start, args, read, signal) {
  /** @type {object[]} */
  const backlog = [];
  /** @type {(value?: unknown) => void} */
  let wake = () => {};
  let hasEnded = false;
  /** @param {number} _ @param {unknown} item */
  const add = (_, item) => {
    if (backlog.push(read(item)) === BACKLOG_MAX) request.pause(true);
    wake();
  };
  const end = () => {
    hasEnded = true;
    wake();
  };
  const request = session.start(start, args, signal, { item: add });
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
