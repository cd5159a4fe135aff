"use strict";
// Tracks the fenced transactions of a lock and of its block. If the lock is lost, they determine whether the work may
// have committed, and whether it can be retried.
const { AsyncLocalStorage } = require("node:async_hooks");
const { LockLost, RETRY_RULES } = require("./errors");
const { lossesIn } = require("./retry");
/** @import { Commit, ErrorDetails } from "./index" */
/** @typedef {InstanceType<typeof LockLost>} LockLost */
/** @typedef {Pick<LockLost, "commit" | "retryRule">} Facts */

/**
 * The outcomes of a fenced transaction. When outcomes are combined, the one that is later in this list wins.
 * @type {Commit[]}
 */
const COMMITS = ["not_committed", "unknown", "committed"];
/** @type {Facts} */
const NO_FACTS = { commit: "not_committed", retryRule: "always" };
/** Work that has run to its end may have written without a fence. @type {Facts} */
const FINISHED = { commit: "unknown", retryRule: "after_commit" };

/** @template T @param {readonly T[]} order @param {T} a @param {T} b */
const later = (order, a, b) => (order.indexOf(a) > order.indexOf(b) ? a : b);

/** @param {Facts} a @param {Facts} b @returns {Facts} */
function combine(a, b) {
  return { commit: later(COMMITS, a.commit, b.commit), retryRule: later(RETRY_RULES, a.retryRule, b.retryRule) };
}

/**
 * The blocks that enclose the running code. A timer or a connection can inherit this list and outlive them, so each
 * block empties its entry when it ends.
 * @type {AsyncLocalStorage<{ record?: WorkRecord }[]>}
 */
const blocks = new AsyncLocalStorage();

/**
 * What the fields of each LockLost are computed from. A record is asked anew until the error has left its block, because
 * a transaction that was open at the loss usually rolls back.
 * @type {WeakMap<LockLost, { settled: Facts, records: Set<WorkRecord> }>}
 */
const sources = new WeakMap();

/** @type {FinalizationRegistry<() => void>} */
const collected = new FinalizationRegistry((forget) => forget());

/**
 * A block can last for months, so it forgets the errors that nobody has kept.
 * @param {Set<WeakRef<LockLost>>} set @param {LockLost} lost
 */
function addWeakly(set, lost) {
  const reference = new WeakRef(lost);
  set.add(reference);
  collected.register(lost, () => set.delete(reference));
}

class WorkRecord {
  /**
   * The combined outcome of the fenced transactions, or undefined if there were none.
   * @type {Commit | undefined}
   */
  #commit;
  /** How many fenced transactions are still open, and can therefore still commit. */
  #openFences = 0;
  /**
   * The losses of inner blocks, which the work may keep and throw after this block.
   * @type {Set<WeakRef<LockLost>>}
   */
  #innerLosses = new Set();
  /**
   * The error of a claim that was not awaited. The lock's block fails with it, even if the process ignores unhandled
   * rejections.
   * @type {Error | undefined}
   */
  unawaitedClaim;
  /**
   * The first error that reported the loss, which is also the abort reason of the lock's signal. It is kept up to date,
   * because it can be thrown after a later commit.
   * @type {LockLost | undefined}
   */
  lost;

  /** @param {number} ttl The TTL of the client's session. */
  constructor(ttl) {
    this.ttl = ttl;
  }

  /** The records of the blocks that enclose the running code. */
  static enclosing() {
    return (blocks.getStore() ?? []).flatMap(({ record }) => record ?? []);
  }

  /**
   * Runs the work of the lock's block, and counts each fence that runs inside it.
   * @template T @param {() => T} work
   */
  async runBlock(work) {
    /** @type {{ record?: WorkRecord }} */
    const own = { record: this };
    try {
      return await blocks.run([...blocks.getStore()?.filter(({ record }) => record) ?? [], own], work);
    } finally {
      own.record = undefined;
      for (const lost of this.#innerLosses) this.report(lost.deref(), NO_FACTS);
      // The blocks around this one also count the fences that were given its lock in another context.
      if (this.#commit) for (const outer of WorkRecord.enclosing()) outer.note(this.#facts.commit);
    }
  }

  /**
   * Without a fence, `commit` is "unknown", because the lock cannot see the work's writes. Such work is still retried.
   * @returns {Facts}
   */
  get #facts() {
    const commit = this.#openFences > 0 ? later(COMMITS, this.#commit, "unknown") : this.#commit;
    return { commit: commit ?? "unknown", retryRule: commit && commit !== "not_committed" ? "after_commit" : "always" };
  }

  /** @param {Commit} commit */
  note(commit) {
    this.#commit = later(COMMITS, this.#commit, commit);
    if (this.lost) this.report(this.lost);
  }

  open() {
    this.#openFences++;
    this.note("not_committed");
  }

  close() {
    this.#openFences--;
    this.note("not_committed");
  }

  /** @param {string} message @param {ErrorDetails & Partial<Facts>} [details] */
  newLoss(message, details) {
    return this.report(new LockLost(message, { ...NO_FACTS, ...details }));
  }

  /**
   * Returns the error, after adding this record's facts to each LockLost in it, whichever lock that concerns.
   * @template E @param {E} error @param {Facts} [ending] Given if the error leaves the block: the facts are then final.
   */
  report(error, ending) {
    for (const lost of lossesIn(error)) {
      const source = sources.getOrInsertComputed(lost, () => ({ settled: combine(NO_FACTS, lost), records: new Set() }));
      source.records.add(this);
      if (ending) {
        source.settled = [this.#facts, ending].reduce(combine, source.settled);
        source.records.delete(this);
        const outer = WorkRecord.enclosing().at(-1);
        if (outer) addWeakly(outer.#innerLosses, lost);
      }
      Object.assign(lost, Array.from(source.records, (record) => record.#facts).reduce(combine, source.settled));
    }
    return error;
  }

  /** @param {unknown} error The error with which the block has failed. */
  cutShort(error) {
    return this.report(error, NO_FACTS);
  }

  /** @param {LockLost} lost */
  finished(lost) {
    return this.report(lost, FINISHED);
  }

  /**
   * Returns the error of a plain release, which cannot know whether the work has run to its end. It is a copy, because
   * work that throws the original shows that it was interrupted.
   * @param {LockLost} lost @param {Commit} least The lightest `commit` to report.
   */
  atRelease(lost, least) {
    const commit = later(COMMITS, lost.commit, least);
    return this.report(new LockLost(lost), { commit, retryRule: commit === "not_committed" ? "always" : "after_commit" });
  }
}

/**
 * Maps each Lock to its WorkRecord.
 * @type {WeakMap<object, WorkRecord>}
 */
const recordOf = new WeakMap();

module.exports = { WorkRecord, recordOf };
