// What the listeners of a lock's signal may do, and the order of a loss and the results that come with it.
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client, LockTimeout } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const MANY = 80;
const PATIENCE = 60000;
const limit = { timeout: 2 * PATIENCE };
let node;

before(async () => { node = await TestNode.start(); });
after(() => node.close());

const newClient = () => new Client(node.endpoints, { ttl: 600000, timeout: PATIENCE });
const acquireMany = (client, prefix, options) =>
  Promise.all(Array.from({ length: MANY }, (_, i) => client.acquire(`${prefix}/${i}`, options)));
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const countLost = (locks) => locks.filter((lock) => lock.loss).length;

test("each listener can read the loss of all locks", limit, async () => {
  const client = newClient(), locks = await acquireMany(client, "shard"), counts = [];
  for (const { signal } of locks) signal.addEventListener("abort", () => counts.push(countLost(locks)));
  await client.close();
  assert.deepEqual([counts.length, counts.at(-1)], [MANY, MANY]);
});

test("a listener can read the loss of many expired leases", limit, async () => {
  const client = newClient(), leases = await acquireMany(client, "item", { lease: 5000 });
  const main = await client.acquire("main"), counts = [];
  main.signal.addEventListener("abort", () => counts.push(countLost(leases)));
  await sleep(5000);
  await client.close();
  assert.deepEqual(counts, [MANY]);
});

test("a wait under a lock's signal rejects with that loss, even if it has run out meanwhile", limit, async () => {
  const client = newClient(), END = 1000;
  await node.hold("inner");
  const outer = await client.acquire("outer", { maxHold: END });
  const inner = client.acquire("inner", { wait: 2 * END, signal: outer.signal });
  block(4 * END); // both events then come in one dispatch
  await assert.rejects(inner, (error) => error === outer.signal.reason);
  await client.close();
});

test("requests settle in the order of their answers", limit, async () => {
  const client = newClient();
  await node.hold("busy");
  await client.acquire("opens the session");
  const first = Promise.race([client.acquire("busy"), client.acquire("free")]);
  block(1000);
  await assert.rejects(first, LockTimeout);
  await client.close();
});

test("a listener can use a second copy of the package, as after a hot reload", limit, async () => {
  const folder = path.dirname(require.resolve("fencelock")) + path.sep;
  for (const file of Object.keys(require.cache)) if (file.startsWith(folder)) delete require.cache[file];
  const client = newClient(), reloaded = new (require("fencelock").Client)(node.endpoints, { timeout: PATIENCE });
  const lease = await reloaded.acquire("expires", { lease: 5000 }), lock = await client.acquire("old copy");
  await sleep(5000);
  let answer;
  lock.signal.addEventListener("abort", () => {
    answer = reloaded.describe("expires");
    block(1000);
    assert(lease.loss); // dispatches the answer
  });
  await client.close();
  assert(Array.isArray((await answer).holders));
  await reloaded.close();
});
