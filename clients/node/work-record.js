"use strict";
// How far the work under a lock has come, and so what the loss of that lock means.
const { LockLost, LostAfterCommit } = require("./errors");
/** @import { Commit } from "./index" */

/** Each outweighs those before it. @type {Commit[]} */
const COMMITS = ["not_committed", "unknown", "committed"];

/** @param {Commit} a @param {Commit} b */
const weightier = (a, b) => (COMMITS.indexOf(a) > COMMITS.indexOf(b) ? a : b);

class WorkRecord {
  /** Of the lock's fenced transactions. @type {Commit} */
  commit = "not_committed";
  /** The work has got a LockLost, or has failed. */
  isCutShort = false;
  #signal;

  /** @param {AbortSignal} signal Its reason can be thrown after a later commit. @param {number} ttl Of the client. */
  constructor(signal, ttl) {
    this.ttl = ttl;
    this.#signal = signal;
  }

  /** @param {Commit} commit */
  note(commit) {
    this.commit = weightier(this.commit, commit);
    if (this.#signal.aborted) this.#signal.reason.commit = this.commit;
  }

  /** For each error that reaches the work, also the loss of another lock. @template E @param {E} error */
  report(error) {
    if (error instanceof LockLost) {
      this.isCutShort = true;
      error.commit = weightier(error.commit, this.commit);
    }
    return error;
  }

  /** What a release reports. Work that has finished may have written without a fence. @param {LockLost} lost */
  atRelease(lost) {
    if (!this.isCutShort && this.commit === "committed")
      return new LostAfterCommit(`${lost.message}, but the fenced work is committed: do not repeat it`, { loss: lost.loss });
    lost.commit = this.isCutShort ? this.commit : "unknown";
    return lost;
  }
}

/** Of each Lock. @type {WeakMap<object, WorkRecord>} */
const recordOf = new WeakMap();

module.exports = { WorkRecord, recordOf };
