// However a call ends, nothing of it stays in a process that runs for months.
"use strict";
const assert = require("node:assert/strict");
const { getEventListeners, once } = require("node:events");
const fs = require("node:fs");
const { createRequire } = require("node:module");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");

const internal = createRequire(require.resolve("fencelock"));
const { lib, listeners } = internal("./native");
const sessions = new Set();

// Before the package's other modules copy this class.
internal("./session").Session = class extends internal("./session").Session {
  constructor(...args) {
    super(...args);
    sessions.add(this);
  }
};

const { Client, InvalidArgument, LockLost, LockTimeout } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const CYCLES = 5, PATIENCE = 60000, HOUR = 3600000;
const { signal } = new AbortController(); // as the one for the shutdown of an application
const connect = () => new Client(node.endpoints, { ttl: HOUR, timeout: PATIENCE });
let node, client;

before(async () => {
  node = await TestNode.start();
  client = connect();
});

after(async () => {
  await client.close();
  await node.close();
});

function census() {
  const entries = (table) => [...sessions].reduce((sum, session) => sum + [...session[table].values()].length, 0);
  return {
    nativeObjects: lib.countObjects(),
    listeners: listeners.values().length,
    abortListeners: getEventListeners(signal, "abort").length,
    elections: entries("elections"),
    leases: entries("leases"),
    working: entries("working"),
    timersAndHandles: process.getActiveResourcesInfo().length,
    descriptors: fs.existsSync("/dev/fd") ? fs.readdirSync("/dev/fd").length : 0,
  };
}

async function assertNothingGrows(cycle) {
  await cycle();
  const first = census();
  for (let i = 0; i < CYCLES; i++) await cycle();
  const grown = () => Object.entries(census()).filter(([name, count]) => count - first[name] >= CYCLES - 1);
  for (const end = performance.now() + PATIENCE; grown().length > 0 && performance.now() < end;) await sleep(20);
  assert.deepEqual(grown(), []);
}

test("released, refused, cancelled and lost locks leave nothing", () => assertNothingGrows(async () => {
  for (const options of [{ signal, wait: PATIENCE }, { signal, wait: PATIENCE, lease: HOUR }]) {
    await client.withLock(["a", "b"], options, async (lock) => {
      assert.equal(lock.signal.aborted, false);
      if (lock.leaseId) await lock.extend(HOUR);
      await assert.rejects(client.acquire("a", { ...options, wait: 0 }), LockTimeout);
      await assert.rejects(client.acquire("a", { ...options, signal: AbortSignal.timeout(5) }), { name: "TimeoutError" });
      await assert.rejects(client.acquire("a", { ...options, signal: AbortSignal.abort() }), { name: "AbortError" });
    });
    await assert.rejects(client.withLock("a", options, () => Promise.reject(new URIError())), URIError);
    await assert.rejects(client.acquire("", options), InvalidArgument);
  }
  const lose = (lock) => Promise.all([once(lock.signal, "abort"), node.lose(lock.name)]);
  await assert.rejects(client.withLock("lost", { wait: PATIENCE }, lose), LockLost);
}));

async function elected(candidate, name) {
  const election = candidate.election(name);
  while (!election.isLeader()) await sleep(1);
  return election;
}

test("queries, watches and elections leave nothing", () => assertNothingGrows(async () => {
  const election = await elected(client, "leader");
  await client.describe("leader", { signal });
  await client.history("leader", { signal });
  for (const method of ["names", "watch", "observe"]) {
    const items = client[method]("leader", { signal });
    await items.next();
    await items.return();
  }
  await election.resign();
  await election.close();
  await assert.rejects(client.describe("", { signal }), InvalidArgument);
  assert.throws(() => client.election(""), InvalidArgument);
}));

test("clients that are refused, or closed while in use, leave nothing", () => assertNothingGrows(async () => {
  assert.throws(() => new Client(node.endpoints, { ttl: 1 }), InvalidArgument);
  const other = connect();
  const lock = await other.acquire("closed", { wait: PATIENCE });
  await elected(other, "closed/leader");
  other.election("closed");
  await other.watch("closed", { signal }).next();
  await Promise.all([assert.rejects(other.acquire("closed", { wait: HOUR, signal })), other.close()]);
  await lock.release();
}));

test("`await using` ends a lock, an election and a client", async () => {
  const dispose = (object) => object[Symbol.asyncDispose]();
  const holders = async () => (await client.describe("disposed")).holders;
  const other = connect();
  try {
    await dispose(await other.acquire("disposed"));
    assert.deepEqual(await holders(), []);
    await dispose(await elected(other, "disposed"));
    assert.deepEqual(await holders(), []);
    await dispose(other);
    assert.equal(other.state, "closed");
  } finally {
    await other.close();
  }
});
