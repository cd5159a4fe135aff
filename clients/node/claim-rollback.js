"use strict";
// Makes a framework's commit fail after MariaDB has rolled back the whole transaction at a refused claim.
//
// Suppose that a batch skips the items that fail. The refusal of its last claim also undoes the earlier items. The kit
// then begins a read-only transaction, whose COMMIT would succeed, and the batch would count those items as done.
//
// Calling the framework's rollback at once would harm a program that does not catch the error. Sequelize would throw at
// the program's own rollback, and TypeORM would run later writes in autocommit. So only the commit is replaced.
const { MYSQL, FenceError, reports } = require("./fence-stores");
/** @import { Adapter } from "./fence-frameworks" */

const REFUSALS = ["32001", "32007"]; // a stale token and an outdated snapshot
const BACK_TO_REFUSAL = "ROLLBACK TO SAVEPOINT fencelock_refused"; // Only the kit's read-only transaction has it.

/**
 * Call it after a failed claim in MySQL or MariaDB. It does nothing if the transaction has survived.
 * @param {Adapter} adapter @param {unknown} error
 */
async function failCommitAfterRollback({ execute, failCommit }, error) {
  if (!failCommit || !reports(MYSQL, error, REFUSALS)) return;
  try {
    await execute(BACK_TO_REFUSAL, []);
    await failCommit();
  } catch {
    // The transaction has survived, or its connection has ended. The caller throws the claim's error.
  }
}

/**
 * Wraps the method through which a framework sends its statements, until the transaction ends. A COMMIT then rolls back
 * and fails. The rollback of a vanished savepoint succeeds, because its error would replace the claim's error.
 * @param {any} sender @param {string} method
 * @param {number} position The argument that has the statement, as a text or as an object with the field `sql`.
 */
function refuseCommitStatement(sender, method, position = 0) {
  const send = sender[method];
  sender[method] = (/** @type {any[]} */ ...given) => {
    const statement = given[position], text = String(statement?.sql ?? statement).trim();
    const sendInstead = (/** @type {string} */ sql) =>
      send.apply(sender, given.with(position, typeof statement === "string" ? sql : { ...statement, sql }));
    if (/^rollback to\b/i.test(text)) return sendInstead(BACK_TO_REFUSAL);
    if (/^(commit|rollback)\b/i.test(text)) sender[method] = send;
    if (!/^commit\b/i.test(text)) return send.apply(sender, given);
    return sendInstead("ROLLBACK").then(() => { throw nothingCommitted(); });
  };
}

/** @param {any} transaction */
function failCommitInKnex(transaction) {
  if (transaction.parentTransaction) return failCommitInKnex(transaction.parentTransaction);
  refuseCommitStatement(transaction.client, "query", 1);
  // Knex reports a failed COMMIT only through this promise, which a program without a callback rarely awaits.
  const { commit, executionPromise } = transaction;
  transaction.commit = (/** @type {unknown} */ value) => commit(value).then(() => executionPromise);
}

/** A failed COMMIT would still run Sequelize's afterCommit hooks, so this sends none. @param {any} transaction */
function failCommitInSequelize(transaction) {
  if (transaction.parent) return failCommitInSequelize(transaction.parent);
  transaction.commit = async () => {
    await transaction.rollback();
    throw nothingCommitted();
  };
}

function nothingCommitted() {
  return new FenceError("MariaDB rolled back the whole transaction when it refused a claim, so nothing was committed: do " +
    "not catch the claim's error, and repeat the transaction", { reason: "TRANSACTION_ENDED" });
}

module.exports = { failCommitAfterRollback, failCommitInKnex, failCommitInSequelize, refuseCommitStatement };
