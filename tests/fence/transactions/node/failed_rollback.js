"use strict";
// A connection of mysql2 whose ROLLBACK has failed would acknowledge later writes, and never commit them.
const assert = require("node:assert/strict");
const mysql = require("mysql2/promise");
const { fenced } = require("fencelock");

/** The server refuses a plain ROLLBACK during an XA transaction, and keeps the connection open. */
function failWithoutRollback(target, lock, id) {
  return assert.rejects(fenced(target, lock, async (connection) => {
    await connection.query("COMMIT");
    await connection.query(`XA START '${id}'`);
    throw new Error("of the work");
  }), /of the work/);
}

const idOf = async (target) => (await target.query("SELECT connection_id() AS id"))[0][0].id;

module.exports = async ({ config: { host, port, user, database } }, lock) => {
  const own = await mysql.createConnection({ host, port, user, database });
  const pool = mysql.createPool({ host, port, user, database, connectionLimit: 1 });
  try {
    await assert.rejects(fenced(own, lock, () => assert.fail("of the work")), /of the work/);
    await own.query("SELECT 1"); // a rollback that succeeds leaves it open
    await failWithoutRollback(own, lock, "own");
    await assert.rejects(own.query("SELECT 1"), /closed state/);

    const before = await idOf(pool);
    await failWithoutRollback(pool, lock, "pool");
    assert.notEqual(await idOf(pool), before);
  } finally {
    own.destroy();
    await pool.end();
  }
};
