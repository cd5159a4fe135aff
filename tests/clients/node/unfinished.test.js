// After a loss, only work that has finished gets LostAfterCommit. tests/fence has the cases on real databases.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { Client, fenced } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const HOUR = 3600000;
const UNFINISHED = { name: "LockLost", commit: "committed" }, FINISHED = { name: "LostAfterCommit" };
/** Has the methods of better-sqlite3, and accepts every statement. */
const database = { pragma() {}, exec() {}, transaction: (work) => work };
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client(node.endpoints, { ttl: 600000, timeout: 60000 });
});

after(async () => {
  await client.close();
  await node.close();
});

const commit = (lock) => fenced(database, lock, () => {});
const lose = (lock) => Promise.all([lock.leaseId || once(lock.signal, "abort"), node.lose(lock.name)]);

/** Runs `work` under a lease, which then commits and is lost. */
const underLease = (name, work) => client.withLock(name, { lease: HOUR }, async (lock) => {
  await work(lock);
  commit(lock);
  await lose(lock);
});

test("work that stops because its lease is too short has not finished", () =>
  assert.rejects(underLease("short", (lock) => lock.isValid(2 * HOUR)), UNFINISHED));

test("work that extends a lease which is too short has finished", () =>
  assert.rejects(underLease("extended", (lock) => lock.isValid(2 * HOUR) || lock.extend(3 * HOUR)), FINISHED));

test("an extension does not settle an answer that comes after its start", () =>
  assert.rejects(underLease("overlapping", (lock) => Promise.all([lock.extend(HOUR), lock.isValid(2 * HOUR)])), UNFINISHED));

test("work that stops for lack of time has not finished, even if its lock lasts", async () => {
  await assert.rejects(client.withLock("margin", (lock) => {
    commit(lock);
    assert.deepEqual([lock.isValid(HOUR), lock.isValid()], [false, true]);
  }), UNFINISHED);
  const lock = await client.acquire("margin", { wait: 60000 });
  assert.equal(lock.isValid(HOUR), false);
  await assert.rejects(lock.release(), /may have stopped early/);
  assert.deepEqual((await client.describe("margin")).holders, []);
});

test("work may find enough time later, or use up its lease", async () => {
  assert.equal(await client.withLock("later", (lock) => lock.isValid(HOUR) || lock.isValid(1)), true);
  assert.equal(await client.withLock("used up", { lease: HOUR }, (lock) => lock.isValid(2 * HOUR)), false);
});

test("a lack of time excuses no error of a leader's work", async () => {
  const stopper = new AbortController();
  let terms = 0;
  await assert.rejects(client.lead("short leader", { signal: stopper.signal }, (lock) => {
    if (++terms > 1) stopper.abort();
    if (!lock.isValid(HOUR)) throw new RangeError();
  }), RangeError);
});

test("the loss of an outer lock keeps what an inner block has committed", () =>
  assert.rejects(client.withLock("outer", (outer) => client.withLock("inner", async (inner) => {
    commit(inner);
    await lose(outer);
    outer.check();
  })), UNFINISHED));

test("`await using` cannot know that its block has finished", async () => {
  const lock = await client.acquire("disposed");
  commit(lock);
  await lose(lock);
  await assert.rejects(lock[Symbol.asyncDispose](), UNFINISHED);
});

test("the page's loop reports that it has stopped early, and so does a break at any sign of the loss", async () => {
  const page = fs.readFileSync(`${__dirname}/../../../clients/node/README.md`, "utf8");
  const [, loop] = /```js\n(for \(const id of.*?)```/s.exec(page);
  const pay = (lock) => { commit(lock); return lose(lock); };
  const run = (code) => client.withLock("loop", { wait: 60000 }, (lock) =>
    new Function("lock", "pay", "invoiceIds", `return (async () => { ${code} })()`)(lock, pay, [1, 2]));
  await assert.rejects(run(loop), UNFINISHED);
  const stoppingAt = (sign) => run(loop.replace("lock.signal.throwIfAborted()", `if (${sign}) break`));
  for (const sign of ["lock.signal.aborted", "lock.loss", "lock.remaining < 1"])
    await assert.rejects(stoppingAt(sign), UNFINISHED);
  await assert.rejects(stoppingAt("id === 1 ? lock.signal.aborted || lock.loss || !lock.remaining : true"), FINISHED);
});
