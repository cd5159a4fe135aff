// Units of time, limits, and the codes of databases.
"use strict";
const assert = require("node:assert/strict");
const { createRequire } = require("node:module");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client, isRetryable } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const { lib } = createRequire(require.resolve("fencelock"))("./native");
const PAUSE = 200, PATIENCE = 60000, HOUR = 3600000;
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client(node.endpoints, { ttl: HOUR, timeout: PATIENCE });
});

after(async () => {
  await client.close();
  await node.close();
});

async function waitFor(condition) {
  for (const end = performance.now() + PATIENCE; !await condition(); await sleep(20))
    assert.ok(performance.now() < end, `waited in vain for ${condition}`);
}

test("each time is in milliseconds", async () => {
  await client.withLock("times", () => {});
  const lease = await client.acquire("times", { lease: HOUR });
  client.election("times");
  await waitFor(async () => (await client.describe("times")).waiterCount === 1);
  const refusal = await client.acquire("times", { wait: PAUSE }).catch((error) => error);
  const found = await client.describe("times"), history = await client.history("times");
  const listed = (await client.names("times").next()).value;
  const ages = [refusal.holder.heldFor, found.holders[0].heldFor, found.waiters[0].waitingFor, listed.heldFor,
    history.holds[0].heldFor, history.holds[1].endedAgo, history.completeFor, history.lossesCompleteFor];
  assert.ok(ages.every((age) => age > PAUSE / 2 && age < performance.now() + 10000), String(ages));
  assert.deepEqual([lease.remaining > HOUR / 2, lease.remaining > HOUR], [true, false]);
});

test("a time or count beyond 32 bits does not wrap", async () => {
  for (const option of ["wait", "maxHold", "minHold", "lease", "permits", "take"])
    await assert.rejects(client.acquire("wrapped", { [option]: 2 ** 32 }), RangeError, option);
});

test("a description lists no more waiters than requested", async () => {
  for (let i = 0; i < 3; i++) client.election("queue");
  await waitFor(async () => (await client.describe("queue")).waiters.length === 2);
  assert.equal((await client.describe("queue", { waiters: 1 })).waiters.length, 1);
});

test("a watch pauses and resumes each time that its reader is late", async (t) => {
  const { mock } = t.mock.method(lib, "pauseWatch");
  const isPaused = () => mock.calls.at(-1)?.arguments[2];
  const names = Array.from({ length: 50 }, (_, i) => `late/${i}`);
  const events = client.watch("late/", { prefix: true });
  await events.next();
  for (const backlog of [1000, 1200]) { // at the limit, and beyond it
    for (let i = 0; i < backlog; i += 2 * names.length) await client.withLock(names, () => {});
    await waitFor(isPaused);
    for (let i = 0; i < backlog;) {
      const { kind } = (await events.next()).value;
      if (kind === "caught_up") continue; // after a stall, the watch has connected again
      assert.equal(kind, i++ % (2 * names.length) < names.length ? "granted" : "ended");
      assert.equal(isPaused(), false);
    }
  }
  await events.return();
});

test("each code of an ended transaction is retryable", () => {
  const errorWith = (fields) => Object.assign(new Error("failed"), fields);
  for (const code of ["08006", "08P01", "25006", "25P03", "25P04", "40001", "40P01", "53300", "57P01", "57P02", "57P03",
    "57P05", "FL001", "ECONNABORTED", "ECONNREFUSED", "ECONNRESET", "EPIPE", "ETIMEDOUT", "EHOSTUNREACH", "ENETUNREACH"])
    assert.ok(isRetryable(errorWith({ code })), code);
  for (const errno of [1020, 1040, 1042, 1043, 1047, 1053, 1080, 1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159, 1160, 1161,
    1180, 1184, 1213, 1251, 1792, 1836, 1927, 2002, 2003, 2006, 2013, 2055, 3101, 4031, 32001, 32007])
    assert.ok(isRetryable(errorWith({ errno })), String(errno));
});
