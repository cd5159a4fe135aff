"use strict";
// Tracks the fenced transactions under a lock. If the lock is lost, this determines whether the work may have
// committed.
const { LockLost, LostAfterCommit } = require("./errors");
/** @import { Commit } from "./index" */
/** @typedef {InstanceType<typeof LockLost>} LockLost */

/**
 * The outcomes of a fenced transaction. When outcomes are combined, the one that is later in this list wins.
 * @type {Commit[]}
 */
const COMMITS = ["not_committed", "unknown", "committed"];

/** @param {Commit} a @param {Commit} b */
const weightier = (a, b) => (COMMITS.indexOf(a) > COMMITS.indexOf(b) ? a : b);

class WorkRecord {
  /** Whether the block that ran under the lock has ended without an error. */
  hasFinished = false;
  /**
   * The combined outcome of the lock's fenced transactions, or undefined if there were none.
   * @type {Commit | undefined}
   */
  #commit;
  /**
   * The fenced transactions that are still open, and can therefore still commit.
   * @type {Set<object>}
   */
  #openFences = new Set();
  /**
   * Whether the work may be incomplete, because it may have caught a LockLost, or has claimed in a transaction that may
   * still roll back.
   */
  #isInDoubt = false;
  /** How often the lock has told the work that it is not valid. The work may have stopped early after such an answer. */
  invalidAnswers = 0;
  /** How many of those answers were followed by a successful extend(), which shows that the work has continued. */
  #settledAnswers = 0;
  /** Whether the latest isValid() that asked for some time was false. */
  lacksTime = false;
  /**
   * The error of a claim that was not awaited. The lock's block fails with it, even if the process ignores unhandled
   * rejections.
   * @type {Error | undefined}
   */
  unawaitedClaim;
  /**
   * The first error that reported the loss, which is also the abort reason of the lock's signal. Its `commit` is kept
   * up to date, because it can be thrown after a later commit.
   * @type {LockLost | undefined}
   */
  lost;

  /** @param {number} ttl The TTL of the client's session. */
  constructor(ttl) {
    this.ttl = ttl;
  }

  /**
   * Whether a fenced transaction has committed under the lock. If the work used no fence, the answer is "unknown",
   * because the lock cannot see its writes.
   */
  get commit() {
    return weightier(this.#commit ?? "unknown", this.#openFences.size > 0 ? "unknown" : "not_committed");
  }

  /** @param {Commit} commit */
  note(commit) {
    this.#commit = weightier(this.#commit ?? commit, commit);
    if (this.lost) this.lost.commit = this.commit;
  }

  /**
   * Records a claim in a transaction that the application manages. The lock cannot see whether that transaction
   * commits.
   */
  join() {
    this.doubt();
    this.note("unknown");
  }

  doubt() {
    this.#isInDoubt = true;
  }

  /** @param {number} answers The value that `invalidAnswers` had when the extension began. */
  extendedAfter(answers) {
    this.#settledAnswers = Math.max(this.#settledAnswers, answers);
  }

  /** @param {object} fence */
  open(fence) {
    this.#openFences.add(fence);
  }

  /** @param {object} fence */
  close(fence) {
    this.#openFences.delete(fence);
    // This leaves the outcome unchanged, but refreshes `commit` in the signal's abort reason.
    this.note("not_committed");
  }

  /**
   * Returns the error, after adding this lock's commit status if it is a LockLost. Call it for every error that reaches
   * the work, even the loss of another lock.
   * @template E @param {E} error
   */
  report(error) {
    if (!(error instanceof LockLost)) return error;
    this.#isInDoubt = true;
    error.commit = weightier(error.commit, this.commit);
    return error;
  }

  /**
   * Returns the error to throw when the lock's block has failed. An inner block's LostAfterCommit becomes a LockLost,
   * because the caller would otherwise conclude that this outer block had finished.
   * @param {string} name @param {unknown} error
   */
  cutShort(name, error) {
    if (!(error instanceof LostAfterCommit)) return this.report(error);
    return new LockLost(`${name}: the work was cut short by the loss of another lock. A transaction under that other lock ` +
      "had already committed",
      { cause: error, loss: error.loss, commit: "committed" });
  }

  /**
   * Returns the error for a loss that is found at the release. If the work has finished, the status is never
   * "not_committed", because the work may have written without a fence.
   * @param {LockLost} lost
   */
  atRelease(lost) {
    const isWhole = this.hasFinished && !this.#isInDoubt && this.invalidAnswers === this.#settledAnswers;
    if (isWhole && this.#openFences.size === 0 && this.commit === "committed")
      return new LostAfterCommit(`${lost.message}, but the fenced work is committed: do not repeat it`, { loss: lost.loss });
    // The first error is up to date, and may also carry what an inner block has committed.
    const commit = lost === this.lost ? weightier(lost.commit, this.commit) : this.commit;
    lost.commit = weightier(commit, this.hasFinished ? "unknown" : "not_committed");
    return lost;
  }
}

/**
 * Maps each Lock to its WorkRecord.
 * @type {WeakMap<object, WorkRecord>}
 */
const recordOf = new WeakMap();

module.exports = { WorkRecord, recordOf };
