"use strict";
// Builds the statements that make claims, and finds the claim at which a statement has failed.
//
// So that every driver can run them, the statements return no result that must be read. Except for a BoundStatement,
// they have no parameters, and contain no characters that drivers treat as placeholders.
const { MYSQL, SLOT_SEPARATOR, hex, mysqlHex, sqliteLiteral, withCauses } = require("./fence-stores");
/** @import { BoundStatement, Claim, Store } from "./fence-stores" */

const NAMED_MAX = 3;
const MYSQL_RESTORE_LIMIT = "SET innodb_lock_wait_timeout = @fencelock_wait";

/**
 * Returns the call of fencelock.claim_all(), which fence/postgresql.sql describes. The names travel in hex, so that they
 * do not depend on the connection's encoding.
 * @param {Claim[]} claims @param {number} wait
 * @param {(value: string) => string} put Returns a literal or a placeholder. It is called in the order of the text.
 */
function postgresqlClaims(claims, wait, put = (value) => `'${value}'`) {
  const names = claims.map(({ resource }) => `"${resource.replace(/["\\]/g, "\\$&")}"`);
  // Without modes, the kit makes all claims in one upsert, which cannot change a row twice.
  const needsModes = claims.some(({ resource, isShared }, i) => isShared || resource === claims[i - 1]?.resource);
  // Some frameworks send each value as text, and others would convert it to the parameter's type.
  const cast = (/** @type {string} */ value, /** @type {string} */ type) => `CAST(CAST(${put(value)} AS text) AS ${type})`;
  return `SELECT fencelock.claim_all(CAST(convert_from(decode(${put(hex(`{${names}}`))}, 'hex'), 'UTF8') AS text[]), `
    + `${cast(`{${claims.map(({ token }) => token)}}`, "bigint[]")}, `
    + `${needsModes ? cast(`{${claims.map(({ isShared }) => isShared)}}`, "boolean[]") : "NULL"}, `
    + `${wait === Infinity ? "NULL" : cast(String(wait), "int")}) IS NULL`;
}

/** @param {Claim[]} claims @param {number} wait @returns {BoundStatement} */
function boundPostgresqlClaims(claims, wait) {
  /** @type {string[]} */
  const values = [];
  const sql = postgresqlClaims(claims, wait, (value) => {
    values.push(value);
    return "?";
  });
  return { sql, values };
}

/**
 * Returns the call of fencelock_claim_locks(), which fence/mysql.sql describes.
 * @param {Claim[]} claims @param {number} wait @param {string} step @returns {string | BoundStatement}
 */
function mysqlClaims(claims, wait, step, bindsValues = false) {
  const list = claims.map(({ resource, token, isShared }) => `${isShared ? "s" : "x"} ${token} ${mysqlHex(resource)},`).join("");
  // The statement begins with an SQL comment, because Sequelize returns no result for a text that begins with CALL.
  const call = (/** @type {string} */ leading) => `/* fence */ CALL fencelock_claim_locks(${leading}, '${step}')`;
  if (!bindsValues) return call(`'${list}', ${wait === Infinity ? "NULL" : wait}`);
  if (wait === Infinity) return { sql: call("?, NULL"), values: [list] };
  return { sql: call("?, CAST(? AS SIGNED)"), values: [list, String(wait)] };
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

module.exports = { MYSQL_RESTORE_LIMIT, boundPostgresqlClaims, failedClaim, mysqlClaims, namesOf, postgresqlClaims, sqliteClaim };
