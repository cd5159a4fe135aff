"use strict";
// Says why a store has refused a token.
const { LockLost } = require("./errors");
const { POSTGRESQL, SQLITE, sqliteLiteral, withCauses } = require("./fence-stores");
/** @import { Claim, Store } from "./fence-stores" */

/** Clusters that started ten seconds apart differ by this much. One busy cluster needs many minutes for it. */
const OTHER_CLUSTER_GAP = 10_000_000n;

/** The store's token, from the kit's message. 0: unknown. @param {unknown} error */
function seenIn(error) {
  const text = withCauses(error).map((each) => each.message).join(" ");
  return BigInt(text.match(/\d+(?= has been seen)/g)?.at(-1) ?? 0);
}

/**
 * SQLite's refusal cannot contain a value, and we cannot read results. The error for this invalid path quotes the token.
 * @param {string} resource @returns {Generator<string, bigint, void>}
 */
function* seenBySqlite(resource) {
  try {
    yield "SELECT json_extract('0', max(token) || ' has been seen') FROM fencelock_fence, "
      + `(SELECT ${sqliteLiteral(resource)} AS name) WHERE resource IN (name, CAST(name AS BLOB))`;
    return 0n;
  } catch (answer) {
    return seenIn(answer);
  }
}

/** @param {Store} store @param {Claim} claim @param {unknown} cause @returns {Generator<string, Error, void>} */
function* staleError(store, { resource, token }, cause) {
  const seen = store === SQLITE ? yield* seenBySqlite(resource) : seenIn(cause);
  let text = `${resource}: the database has seen a higher token than ${token}`;
  if (seen > token) text += `, namely ${seen}`;
  if (seen - token >= OTHER_CLUSTER_GAP) {
    text += `. The token in ${store === POSTGRESQL ? "fencelock.fence" : "fencelock_fence"} is probably from another ` +
      "cluster, for example because a test wrote it or the database is a copy of production: see " +
      "docs/reference/stores.md#tokens-of-another-cluster";
  }
  return new LockLost(text, { cause, commit: "not_committed" });
}

module.exports = { staleError };
