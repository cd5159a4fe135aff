// What a client keeps of a lease, and how a lease ends.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { inspect } = require("node:util");
const v8 = require("node:v8");
const vm = require("node:vm");
const { Client, LockLost, Unavailable } = require("fencelock");
const { TestNode } = require("fencelock/testing");

v8.setFlagsFromString("--expose-gc");
const collectGarbage = vm.runInNewContext("gc");
const HOUR = 3600000;
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client(node.endpoints, { timeout: 60000 });
});

after(async () => {
  await client.close();
  await node.close();
});

async function collectUntil(condition) {
  for (const began = Date.now(); !condition(); collectGarbage()) {
    assert(Date.now() - began < 60000, `still false: ${condition}`);
    await sleep(100);
  }
}

/** A stall can use up a short lease before its grant arrives. The acquire then rightly fails, and needs a longer one. */
function shortLease(owner, name, lease = 3000) {
  return owner.acquire(`${name}/${lease}`, { lease })
    .catch((error) => (error instanceof LockLost ? shortLease(owner, name, 2 * lease) : Promise.reject(error)));
}

test("a dropped lease stays held, and leaves nothing in the client", async () => {
  const [lock, leaseId] = await client.acquire("dropped", { lease: HOUR }).then((held) => [new WeakRef(held), held.leaseId]);
  await collectUntil(() => !lock.deref());
  await client.withLock("dropped", { leaseId }, (found) => found.check());
});

test("the end of a lease reaches early and late listeners", async () => {
  const own = new Client(node.endpoints, { timeout: 60000 });
  const late = await shortLease(client, "late");
  const early = await shortLease(client, "early").then((lock) => lock.signal);
  const orphan = await shortLease(own, "orphan");
  await own.close();
  const afterClose = orphan.signal;
  // They can end in any order: the client does not trust the time that a slow request has taken.
  await collectUntil(() => early.aborted && afterClose.aborted && late.remaining === 0);
  for (const signal of [early, afterClose, late.signal]) assert.equal(signal.reason.loss.cause, "lease_ended");
});

test("a refused extension fires the signal", async () => {
  const lock = await client.acquire("ended", { lease: HOUR }), { signal } = lock;
  await client.releaseLease("ended", lock.leaseId);
  await assert.rejects(lock.extend(HOUR), LockLost);
  assert(signal.aborted);
});

test("a lease ends if its acquire is aborted just before the close", async () => {
  const closed = new Client(node.endpoints, { timeout: 60000 }), abort = new AbortController();
  await closed.describe("aborted");
  const refusal = assert.rejects(closed.acquire("aborted", { lease: HOUR, minHold: HOUR, signal: abort.signal }));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300); // the grant waits for the event loop
  abort.abort();
  await Promise.all([closed.close(), refusal]);
  await client.acquire("aborted");
});

test("a lease's release that has failed is sent again by the next call", async (t) => {
  const [host, port] = node.endpoints.split(":"), sockets = new Set();
  let isCut = false;
  const proxy = net.createServer((near) => {
    if (isCut) return near.destroy();
    const far = net.connect(Number(port), host);
    for (const socket of [near, far]) sockets.add(socket.on("error", () => {}));
    near.pipe(far).pipe(near);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const own = new Client(`127.0.0.1:${proxy.address().port}`, { timeout: 1000 });
  t.after(() => own.close().then(() => proxy.close()));
  /** The short timeout is for the cut. A busy machine can exceed it, too. */
  const answered = (call) => call().catch((error) => (error instanceof Unavailable ? answered(call) : Promise.reject(error)));
  const { leaseId } = await client.acquire("unreleased", { lease: HOUR });
  const lock = await answered(() => own.acquire("unreleased", { leaseId }));

  isCut = true;
  for (const socket of sockets) socket.destroy();
  const failure = await lock.release().catch((error) => error);
  assert(failure instanceof Unavailable);
  assert.equal((await client.describe("unreleased")).holders.length, 1);
  isCut = false;
  await answered(() => lock.release().catch((error) => {
    assert.notEqual(error, failure, "the release was not sent again");
    throw error;
  }));
  assert.deepEqual((await client.describe("unreleased")).holders, []);
});

test("a printed lease has its name and token, but not its ID", async () => {
  const lease = await client.acquire("printed", { lease: 600000 });
  for (const text of [inspect(lease), `${lease}`]) assert.equal(text, `Lock(printed, token ${lease.token})`);
  assert.match(inspect(new Proxy(lease, {})), /Lock\(printed/);
  await lease.release();
  assert.equal(inspect(lease), "Lock(printed)");
});
