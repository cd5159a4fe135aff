"use strict";
// What only the drivers of Node.js invite.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { EventEmitter, once } = require("node:events");
const { promisify } = require("node:util");
const mysql = require("mysql2");
const pg = require("pg");
const { Client, claim, fenced } = require("fencelock");

async function wrongArgumentsAreNamed(database, lock) {
  for (const [rest, message] of [
    [[lock], /work must/], [[lock.token, assert.fail], /lock must/], [[[], assert.fail], /empty/],
    [[{ name: "rounded", token: 2 ** 53 }, assert.fail], /BigInt/], [[lock, { resorce: "a" }, assert.fail], /resorce/],
    [[lock, assert.fail, { resource: "a" }], /before/], [[lock, { isolation: "x; --" }, assert.fail], /isolation/],
  ]) await assert.rejects(async () => fenced(database, ...rest), message);
  assert.throws(() => claim(() => {}, lock, "postgresql"), /must return the promise/);
  await assert.rejects(claim(async () => {}, lock, "postgresql"), /must return the driver's result/);
  await assert.rejects(claim(async () => {}, lock, "sqlite"), { reason: "NO_TRANSACTION" });
  assert.throws(() => claim(() => {}, lock, "sqlite"), { reason: "NO_TRANSACTION" });
  assert.throws(() => claim(assert.fail, lock, "oracle"), /no fence for oracle/);
  assert.throws(() => claim(assert.fail, lock), { field: "store" });
  assert.throws(() => claim(database, lock, "postgresql"), /do not pass a store name/);
  for (const wrong of [undefined, lock, Promise.resolve(database)]) assert.throws(() => claim(wrong, lock), /takes a transaction/);
  await assert.rejects(async () => claim(database, lock), { reason: "NO_TRANSACTION" });
  await assert.rejects(fenced(Promise.resolve(database), lock, assert.fail), /not Promise/);
}

function asynchronousWorkIsRefused(database, lock) {
  const pay = () => database.exec("INSERT INTO payment VALUES (1)");
  assert.throws(() => fenced(database, lock, async () => pay()), /synchronous/);
  assert.throws(() => fenced(database, lock, () => Promise.resolve(pay())), /synchronous/);
  assert.deepEqual(fenced(database, lock, () => database.prepare("SELECT * FROM payment").all()), []);
}

async function concurrentCallsNeedAPool(database, lock, isPool) {
  const outcomes = await Promise.allSettled([1, 2].map((result) => fenced(database, lock, () => result)));
  assert.deepEqual(outcomes.map(({ value, reason }) => value ?? reason.reason), [1, isPool ? 2 : "IN_TRANSACTION"]);
}

async function theIsolationLevelApplies(database, lock, isPostgres) {
  const sql = isPostgres ? "SHOW transaction_isolation" : "SHOW ENGINE INNODB STATUS";
  const status = (isolation) => fenced(database, lock, { isolation }, async (connection) => {
    await connection.query("SELECT * FROM invoice");
    return JSON.stringify(await connection.query(sql));
  });
  const keepsSnapshot = /repeatable read|Trx read view/;
  assert.match(await status("repeatable read"), keepsSnapshot);
  assert.doesNotMatch(await status("read uncommitted"), keepsSnapshot);
}

async function autocommitIsRestored(database, lock) {
  for (const autocommit of [0, 1]) {
    await database.query(`SET autocommit = ${autocommit}`);
    await fenced(database, lock, () => {});
    await assert.rejects(fenced(database, lock, () => assert.fail("of the work")), /of the work/);
    assert.deepEqual((await database.query("SELECT @@autocommit AS autocommit"))[0], [{ autocommit }]);
  }
}

async function codeThatOutlivesTheWorkCannotWrite(database, lock) {
  const sql = "INSERT INTO payment VALUES (1)", ended = { reason: "TRANSACTION_ENDED" };
  let branch;
  await assert.rejects(fenced(database, lock, (connection) => {
    branch = connection.query("SELECT 1").then(() => connection.query(sql));
    return Promise.all([branch, Promise.reject(new Error("of the work"))]);
  }), /of the work/);
  await assert.rejects(branch, ended);
  const [kept, prepared] = await fenced(database, lock, async (connection) => [connection, await connection.prepare?.(sql)]);
  await assert.rejects(kept.query(sql), ended);
  await assert.rejects(prepared ? prepared.execute([]) : promisify(kept.query)(sql), ended);
}

async function noStatementFollowsTheEndOfTheTransaction(database, lock) {
  for (const end of ["COMMIT", "ROLLBACK"]) {
    await assert.rejects(fenced(database, lock, async (connection) => {
      await connection.query(end);
      await connection.query("INSERT INTO payment VALUES (1)");
    }), /was not sent/);
  }
  await fenced(database, lock, async (connection) => {
    await connection.query("SAVEPOINT own; ROLLBACK TO own");
    assert.deepEqual((await connection.query("SELECT * FROM payment")).rows, []);
  });
}

async function workThatUsesThePoolInsteadOfItsConnectionFails(driver, database, lock) {
  const { host, port, user, database: name } = database.options ?? (database.pool ?? database).config.connectionConfig;
  const server = { host, port, user, database: name };
  const pool = driver === "pg-pool" ? new pg.Pool({ ...server, max: 2 })
    : mysql.createPool({ ...server, connectionLimit: 2 }).promise();
  const query = (connection) => connection.query("SELECT 1");
  for (const given of [pool, pool, pool.pool ?? pool]) // with a new connection, an idle one, and mysql2's callback pool
    await assert.rejects(fenced(given, lock, () => query(pool)), { reason: "OTHER_CONNECTION", message: /tx.query/ });
  // If the pool is busy, the connection is handed over in the context of another request.
  const taken = await (pool.getConnection?.() ?? pool.connect()), asked = new EventEmitter();
  once(asked, "asked").then(() => taken.release());
  await assert.rejects(fenced(pool, lock, () => Promise.all([query(pool), asked.emit("asked")])), { reason: "OTHER_CONNECTION" });
  // An empty batch is correct, whatever else it waits for, and whether or not its source names the connection.
  const other = () => query(database.promise?.() ?? database), warnings = [], note = (warning) => warnings.push(warning);
  process.on("warning", note);
  for (const work of [() => {}, () => other(), async (tx) => { await other(); await Promise.all([].map(() => query(tx))); }])
    await fenced(pool, lock, work);
  await fenced(pool, lock, (tx) => Promise.all([query(tx), query(pool)]));
  // It is also correct while another request uses the pool.
  let began, finish;
  const otherRequest = new Promise((resolve) => { began = resolve; }).then(() => query(pool)).then(() => finish());
  await fenced(pool, lock, async (tx) => {
    await new Promise((resolve) => { finish = resolve; began(); });
    await Promise.all([].map(() => query(tx)));
  });
  await otherRequest;
  process.off("warning", note);
  assert.deepEqual(warnings, []);
  await pool.end();
}

const addressOf = ({ host, port, user, database }) => ({ host, port, user, database });

async function withOwnClient(database, options, use) {
  const own = await new pg.Client({ ...addressOf(database), ...options }).connect();
  await use(own).finally(() => own.end());
}

async function aConnectionThatCannotRollBackIsClosed(database, lock) {
  await withOwnClient(database, {}, async (own) => {
    await assert.rejects(fenced(own, lock, (connection) => {
      own.connectionParameters.query_timeout = 20; // the ROLLBACK times out in the driver's queue
      return connection.query("SELECT pg_sleep(1)");
    }), /timeout/);
    own.connectionParameters.query_timeout = 0;
    await assert.rejects(own.query("SELECT 1"), /not queryable/);
  });
}

async function aWrapperOfQueryGetsEachText(database, lock) {
  await withOwnClient(database, {}, async (own) => {
    const query = own.query.bind(own), commands = [];
    own.query = (text) => query(`/* traced */ ${text}`).finally(() => commands.push(text.split(" ")[0]));
    await fenced(own, lock, (tx) => tx.query("SHOW port"));
    assert.deepEqual(commands, ["BEGIN", "SELECT", "SAVEPOINT", "SHOW", "RELEASE", "COMMIT"]);
  });
}

async function pipelineModeKeepsTheRefusals(database) {
  await withOwnClient(database, { pipeline: true }, async (own) => {
    const name = "pipeline mode";
    await fenced(own, { name, token: 2 }, () => {});
    await assert.rejects(fenced(own, { name, token: 1 }, assert.fail), { name: "LockLost" });
    await assert.rejects(fenced(own, { name, token: 2 }, (tx) => tx.query("COMMIT")), { reason: "TRANSACTION_ENDED" });
  });
}

/** The last check travels with the COMMIT. The outcome is unknown only if the server may have received both. */
async function theOutcomeOfAFailedCommitIsKnownWherePossible(database) {
  const client = new Client(), ended = (own) => new Promise((resolve) => { own.once("end", resolve); });
  const idle = (tx, ms) => tx.query(`SET idle_in_transaction_session_timeout = ${ms}`);
  const failAtCommit = "CREATE TEMP TABLE t (a int UNIQUE INITIALLY DEFERRED); INSERT INTO t VALUES (1), (1)";
  const pauseUntilEnded = (own) => execFileSync(process.execPath, ["-e", `
    const other = new (require(${JSON.stringify(require.resolve("pg"))}).Client)(${JSON.stringify(addressOf(own))});
    other.connect().then(async () => {
      while ((await other.query("SELECT FROM pg_stat_activity WHERE pid = ${own.processID}")).rowCount > 0);
      await other.end();
    });`]);
  for (const [commit, message, work] of [
    ["not_committed", /not queryable/, (own) => Promise.all([ended(own), idle(own, 1)])],
    // After a short timeout, a busy process would read the error together with the answer, before the pause.
    ["unknown", /idle-in-transaction/, (own) => idle(own, 2000).then(() => pauseUntilEnded(own))],
    ["unknown", /duplicate key/, (own) => own.query(failAtCommit)],
  ]) {
    const lock = await client.acquire("failed commit");
    await withOwnClient(database, {}, (own) => assert.rejects(fenced(own, lock, () => work(own)), message));
    await client.forceRelease(lock.name, lock.token, "a test");
    await assert.rejects(lock.release(), { name: "LockLost", commit });
  }
  await client.close();
}

module.exports = async (driver, database, lock) => {
  await wrongArgumentsAreNamed(database, lock);
  if (driver === "better-sqlite3") return asynchronousWorkIsRefused(database, lock);
  if (["mysql2", "mysql2-pool"].includes(driver)) await autocommitIsRestored(database, lock);
  await concurrentCallsNeedAPool(database, lock, driver.endsWith("pool"));
  await codeThatOutlivesTheWorkCannotWrite(database, lock);
  if (driver.startsWith("pg")) await noStatementFollowsTheEndOfTheTransaction(database, lock);
  if (driver === "pg") {
    await aConnectionThatCannotRollBackIsClosed(database, lock);
    await aWrapperOfQueryGetsEachText(database, lock);
    await pipelineModeKeepsTheRefusals(database);
    await theOutcomeOfAFailedCommitIsKnownWherePossible(database);
  }
  if (driver.endsWith("pool")) await workThatUsesThePoolInsteadOfItsConnectionFails(driver, database, lock);
  return theIsolationLevelApplies(database, lock, driver.startsWith("pg"));
};
