"use strict";
// How far the work under a lock has come, and so what the loss of that lock means.
const { LockLost, LostAfterCommit } = require("./errors");
/** @import { Commit } from "./index" */

/** Each outweighs those before it. @type {Commit[]} */
const COMMITS = ["not_committed", "unknown", "committed"];

/** @param {Commit} a @param {Commit} b */
const weightier = (a, b) => (COMMITS.indexOf(a) > COMMITS.indexOf(b) ? a : b);

class WorkRecord {
  /** The lock's block has ended without an error. */
  hasFinished = false;
  /** Of the lock's fenced transactions; undefined: no fence has got this lock. @type {Commit | undefined} */
  #commit;
  /** Each can still commit. @type {Set<object>} */
  #openFences = new Set();
  /** The work may have swallowed a LockLost, or has claimed in a transaction that may roll back. */
  #isInDoubt = false;
  /** The first error about the loss, and the reason of the lock's signal. It can be thrown after a later commit.
   * @type {LockLost | undefined} */
  lost;

  /** @param {number} ttl Of the client. */
  constructor(ttl) {
    this.ttl = ttl;
  }

  /** Without a fence of this lock, its work writes in a way that the lock cannot see. */
  get commit() {
    return weightier(this.#commit ?? "unknown", this.#openFences.size > 0 ? "unknown" : "not_committed");
  }

  /** @param {Commit} commit */
  note(commit) {
    this.#commit = weightier(this.#commit ?? commit, commit);
    if (this.lost) this.lost.commit = this.commit;
  }

  /** For a claim in the application's transaction, whose end the lock does not see. */
  join() {
    this.#isInDoubt = true;
    this.note("unknown");
  }

  /** @param {object} fence */
  open(fence) {
    this.#openFences.add(fence);
  }

  /** @param {object} fence */
  close(fence) {
    this.#openFences.delete(fence);
    this.note("not_committed"); // updates the signal's reason
  }

  /** For each error that reaches the work, also the loss of another lock. @template E @param {E} error */
  report(error) {
    if (!(error instanceof LockLost)) return error;
    this.#isInDoubt = true;
    error.commit = weightier(error.commit, this.commit);
    return error;
  }

  /**
   * For the error that ends the lock's block. Outside, an inner block's LostAfterCommit would say that this one has finished.
   * @param {string} name @param {unknown} error
   */
  cutShort(name, error) {
    if (!(error instanceof LostAfterCommit)) return this.report(error);
    return new LockLost(`${name}: the work was cut short by the loss of another lock. A transaction under that other lock ` +
      "had already committed",
      { cause: error, loss: error.loss, commit: "committed" });
  }

  /** What a release reports. Work that has finished may have written without a fence. @param {LockLost} lost */
  atRelease(lost) {
    if (this.hasFinished && !this.#isInDoubt && this.#openFences.size === 0 && this.commit === "committed")
      return new LostAfterCommit(`${lost.message}, but the fenced work is committed: do not repeat it`, { loss: lost.loss });
    lost.commit = weightier(this.commit, this.hasFinished ? "unknown" : "not_committed");
    return lost;
  }
}

/** Of each Lock. @type {WeakMap<object, WorkRecord>} */
const recordOf = new WeakMap();

module.exports = { WorkRecord, recordOf };
