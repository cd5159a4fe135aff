"use strict";
// The advice of docs/reference/stores.md for a pool that resets its connections.
const assert = require("node:assert/strict");
const mysql = require("mysql2/promise");
const { fenced } = require("fencelock");

const SETTING = "SET SESSION idle_transaction_timeout = 10";

/** Takes the pool's connection twice. Returns the timeout that each fenced transaction had. */
async function timeouts(pool, lock, prepare) {
  const seen = [];
  for (let use = 0; use < 2; use++) {
    const connection = await pool.getConnection();
    await prepare(connection);
    const [[row]] = await fenced(connection, lock, () => connection.query("SELECT @@idle_transaction_timeout AS seconds"));
    seen.push(row.seconds);
    connection.release();
  }
  return seen;
}

module.exports = async ({ config: { host, port, user, database } }, lock) => {
  const options = { host, port, user, database, connectionLimit: 1, resetOnRelease: true };
  const advised = mysql.createPool(options);
  const control = mysql.createPool(options);
  control.on("connection", (connection) => connection.query(SETTING));
  try {
    assert.deepEqual(await timeouts(advised, lock, (connection) => connection.query(SETTING)), [10, 10]);
    assert.deepEqual(await timeouts(control, lock, () => {}), [10, 0]);
  } finally {
    await advised.end();
    await control.end();
  }
};
