"use strict";
// Builds the statements that make claims, and finds the claim at which a statement has failed.
//
// So that every driver can run them, the statements return no result that must be read. Except for a BoundStatement,
// they have no parameters, and contain no characters that drivers treat as placeholders.
const { MYSQL, SLOT_SEPARATOR, hex, mysqlHex, sqliteLiteral, withCauses } = require("./fence-stores");
/** @import { BoundStatement, Claim, Store } from "./fence-stores" */

const BOUND_CLAIMS_MAX = 10000; // A claim has two parameters, and PostgreSQL's drivers accept at least 32,767.
const NAMED_MAX = 3;
// Makes the kit name the resource in the error for a lock timeout.
const NAME_THE_BLOCKED = "set_config('fencelock.several', 'on', true)";
const MYSQL_RESTORE_LIMIT = "SET innodb_lock_wait_timeout = @fencelock_wait";
const RESTORE_LIMIT = "set_config('lock_timeout', current_setting('fencelock.lock_timeout'), true)";

/**
 * PostgreSQL evaluates the elements of an array in order, so the claims keep their order, and the limit applies to all.
 * @param {Claim[]} claims @param {number} wait
 * @param {(value: string) => string} put Returns a literal or a placeholder. It is called in the order of the text.
 */
function postgresqlClaims(claims, wait, put = (value) => `'${value}'`) {
  const calls = [];
  if (wait !== Infinity) {
    // A shorter limit of the application stays.
    calls.push("CASE WHEN CAST(set_config('fencelock.lock_timeout', current_setting('lock_timeout'), true) AS interval) "
      + `NOT BETWEEN '1ms' AND CAST(CAST(${put(`${wait}ms`)} AS text) AS interval) `
      + `THEN set_config('lock_timeout', ${put(`${wait}ms`)}, true) END`);
    if (claims.some((claim) => nameOf(claim) !== nameOf(claims[0]))) calls.push(NAME_THE_BLOCKED);
  }
  for (const { resource, token, isShared } of claims) {
    calls.push(`fencelock.${isShared ? "check_shared" : "claim"}(convert_from(decode(${put(hex(resource))}, 'hex'), 'UTF8'), `
      + `CAST(${put(String(token))} AS bigint))`);
  }
  if (wait !== Infinity) calls.push(RESTORE_LIMIT);
  return `SELECT ARRAY[${calls.map((call) => `${call} IS NULL`).join(", ")}]`;
}

/** @param {Claim[]} claims @param {number} wait @returns {string | BoundStatement} */
function boundPostgresqlClaims(claims, wait) {
  if (claims.length > BOUND_CLAIMS_MAX) return postgresqlClaims(claims, wait);
  /** @type {string[]} */
  const values = [];
  const sql = postgresqlClaims(claims, wait, (value) => {
    values.push(value);
    return "?";
  });
  return { sql, values };
}

/**
 * Returns the call of fencelock_claim_all(), which fence/mysql.sql describes.
 * @param {Claim[]} claims @param {number} wait @param {string} step @returns {string | BoundStatement}
 */
function mysqlClaims(claims, wait, step, bindsValues = false) {
  const list = claims.map(({ resource, token, isShared }) => `${isShared ? "s" : "x"} ${token} ${mysqlHex(resource)},`).join("");
  // The statement begins with an SQL comment, because Sequelize returns no result for a text that begins with CALL.
  const call = (/** @type {string} */ leading) => `/* fence */ CALL fencelock_claim_all(${leading}, '${step}')`;
  if (!bindsValues) return call(`'${list}', ${wait === Infinity ? "NULL" : wait}`);
  if (wait === Infinity) return { sql: call("?, NULL"), values: [list] };
  return { sql: call("?, CAST(? AS SIGNED)"), values: [list, String(wait)] };
}

/**
 * Returns the call for one claim, for a database in which the application cannot call fencelock_claim_all().
 * @param {Claim} claim @param {boolean} mayHaveRead @returns {string | BoundStatement}
 */
function mysqlClaim({ resource, token, isShared }, mayHaveRead, bindsValues = false) {
  const name = mysqlHex(resource);
  if (!mayHaveRead) return `CALL fencelock_${isShared ? "check_shared" : "claim"}(X'${name}', ${token})`;
  if (!bindsValues) return `/* fence */ CALL fencelock_join(X'${name}', ${token}, ${isShared})`;
  return { sql: `/* fence */ CALL fencelock_join(UNHEX(?), CAST(? AS SIGNED), ${isShared})`, values: [name, String(token)] };
}

/** Limits the wait for a row lock, unless the application has set a shorter limit. @param {number} wait */
function mysqlLimit(wait) {
  return "SET @fencelock_wait = @@innodb_lock_wait_timeout, "
    + `innodb_lock_wait_timeout = CAST(LEAST(@@innodb_lock_wait_timeout, ${Math.ceil(wait / 1000)}) AS UNSIGNED)`;
}

/** @param {Claim} claim */
function sqliteClaim({ resource, token, isShared }) {
  const name = sqliteLiteral(resource);
  if (!isShared) return `INSERT INTO fencelock_claim VALUES (${name}, ${token})`;
  // This query fails with an integer overflow if a higher token is recorded. Otherwise the reader keeps this
  // snapshot, so it needs no write lock.
  return `SELECT abs(-9223372036854775807 - (token > 0)) FROM fencelock_fence, (SELECT ${name} AS name) `
    + `WHERE resource IN (name, CAST(name AS BLOB)) AND token > ${token}`;
}

/**
 * Returns the claim that the error names. If it names none, the result stands for all claims.
 * @param {Store} store @param {Claim[]} claims @param {unknown} error @returns {Claim}
 */
function failedClaim(store, claims, error) {
  if (claims.length === 1) return claims[0];
  const text = withCauses(error).map((each) => each.message).join("\n");
  const isNamed = (/** @type {Claim} */ { resource, token }) =>
    text.includes(`token ${token} for "${resource}" is stale`) || text.includes(`at the fence of "${resource}"`);
  // Take the longest match, because a resource can contain quotes.
  const named = store === MYSQL ? claims[Number(text.match(/\(claim (\d+)\)/g)?.at(-1)?.replace(/\D/g, "")) - 1]
    : claims.filter(isNamed).sort((a, b) => b.resource.length - a.resource.length)[0];
  return named ?? { ...claims[0], resource: namesOf(claims) };
}

/** Returns the claim's resource without its permit number. @param {Claim} claim */
function nameOf({ resource }) {
  return resource.split(SLOT_SEPARATOR)[0];
}

/** @param {Claim[]} claims */
function namesOf(claims) {
  const names = [...new Set(claims.map(nameOf))];
  return names.slice(0, NAMED_MAX).join(", ") + (names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "");
}

module.exports = {
  MYSQL_RESTORE_LIMIT, boundPostgresqlClaims, failedClaim, mysqlClaim, mysqlClaims, mysqlLimit, namesOf, postgresqlClaims,
  sqliteClaim,
};
