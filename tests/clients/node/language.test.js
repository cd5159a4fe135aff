// The rules of the contract that take a form of their own in JavaScript.
"use strict";
const assert = require("node:assert/strict");
const { AsyncLocalStorage } = require("node:async_hooks");
const { execFile } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs/promises");
const net = require("node:net");
const { after, before, test } = require("node:test");
const { setImmediate: nextTurn, setTimeout: sleep } = require("node:timers/promises");
const { inspect, promisify } = require("node:util");
const v8 = require("node:v8");
const fencelock = require("fencelock");
const { TestNode } = require("fencelock/testing");

const { Client, LockLost } = fencelock;
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client({ endpoints: [node.endpoints], ttl: 600000, timeout: "60000" });
});

after(async () => {
  await client.close();
  await node.close();
});

test("no work starts under a lock that was lost after acquire() had checked it", async () => {
  const grantListeners = globalThis[Symbol.for("fencelock.grantListeners")];
  const blockUntilLost = (lock) => queueMicrotask(() => { // as the work of a lock that was granted at the same time
    while (lock.isValid()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  });
  grantListeners.add(blockUntilLost);
  try {
    await assert.rejects(client.withLock("overdue", { maxHold: 300 }, () => assert.fail("the work has run")), LockLost);
  } finally {
    grantListeners.delete(blockUntilLost);
  }
});

test("every option names a value of the wrong type", async () => {
  const calls = {
    "wait shared permits fast maxHold minHold signal onWaiter": (options) => client.acquire("wrong", options),
    "value lease leaseId newestOnly": (options) => client.acquire(["wrong"], options),
    "name shared permits": (options) => client.acquire([{ name: "wrong", ...options }]),
    "onError maxHold value": (options) => client.election("wrong", options),
    "waiters fast signal": (options) => client.describe("wrong", options),
    "fast signal": (options) => client.names("wrong", options).next(),
    "ago max signal": (options) => client.history("wrong", options),
    "prefix signal": (options) => client.watch("wrong", options),
    "endpoints name ttl lockDelay timeout ca cert key serverName credential credentialFile onState":
      (options) => new Client({ endpoints: node.endpoints, ...options }),
  };
  for (const [names, call] of Object.entries(calls)) {
    for (const name of names.split(" ")) {
      for (const value of [Symbol("x"), {}, Object.create(null), [1], -1, "a\0b", Buffer.from("x")])
        await assert.rejects(async () => call({ [name]: value }), new RegExp(`${name} must be`));
    }
  }
  await assert.rejects(client.acquire("wrong", { permits: "4" }), /permits must be a number/);
  await assert.rejects(client.acquire("wrong", { permits: 0 }), /permits must be at least 1/);
  await assert.rejects(client.acquire("wrong", { shared: "false" }), /shared must be true or false/);
  assert.throws(() => new Client([]), /endpoints must not be an empty list/);
  assert.equal(await client.withLock("wrong", { permits: null, wait: 5n }, (lock) => lock.mode), "exclusive");
});

test("misplaced arguments work or are refused", async () => {
  assert.equal(await client.withLock("misplaced", (lock) => lock.mode, { shared: true }), "shared");
  await assert.rejects(client.withLock("misplaced", 5000, assert.fail), /must be an object/);
  await assert.rejects(client.withLock("misplaced", {}), /work must be a function/);
  await assert.rejects(client.acquire("misplaced", {}, assert.fail), /use withLock/);
  async function* rows() { yield 1; }
  for (const work of [rows, () => rows()]) await assert.rejects(client.withLock("misplaced", work), /generator/);
  assert.deepEqual((await client.describe("misplaced")).holders, []);
});

test("a set is an array or a Set, and its strings have the mode of the options", async () => {
  const modes = ({ members }) => members.map(({ mode }) => mode);
  assert.deepEqual(await client.withLock(new Set(["set/b", { name: "set/a" }]), { shared: true }, modes),
    ["exclusive", "shared"]);
  for (const wrong of [null, undefined, 7, {}, ["set/b"]]) await assert.rejects(client.acquire(["set/a", wrong]), /names/);
});

test("a lease of no time is refused", () => assert.rejects(client.acquire("zero", { lease: 0 }), { field: "lease_ms" }));

test("a lease that is cancelled at its grant ends, unless the caller gave its ID", async () => {
  for (const leaseId of [undefined, fencelock.newLeaseId()]) {
    const controller = new AbortController(), { signal } = controller;
    signal.removeEventListener = () => controller.abort(); // called when the answer arrives
    await assert.rejects(client.acquire("cancelled", { lease: 3600000, leaseId, signal }), { name: "AbortError" });
    assert.equal((await client.describe("cancelled")).holders.length, leaseId ? 1 : 0);
  }
});

test("a lock that is cancelled at its grant is released", async () => {
  const controller = new AbortController(), { signal } = controller;
  signal.removeEventListener = () => controller.abort();
  await assert.rejects(client.withLock("granted", { signal }, assert.fail), { name: "AbortError" });
  await client.withLock("granted", { wait: 60000 }, () => {});
});

test("a release that nobody awaits still releases, and a promise is no lock", async () => {
  const acquiring = client.acquire("unawaited");
  assert.throws(() => fencelock.claim(assert.fail, acquiring, "postgresql"), /await/);
  (await acquiring).release();
  await client.withLock("unawaited", { wait: 60000 }, () => {});
});

test("a loss that interrupts the work does not look like a cancellation", async (t) => {
  const silent = net.createServer((socket) => socket.on("error", () => {}).unref()).listen(0, "127.0.0.1");
  t.after(() => silent.close());
  await once(silent, "listening");
  for (const interruptible of [
    (signal) => sleep(1e9, null, { signal }),
    (signal) => once(silent, "never", { signal }),
    (signal) => fetch(`http://127.0.0.1:${silent.address().port}`, { signal }),
    (signal) => promisify(execFile)("cat", { signal }),
  ]) {
    await assert.rejects(client.withLock("interrupted", { wait: 60000 }, async ({ signal }) => {
      const losing = node.lose("interrupted");
      await interruptible(AbortSignal.any?.([signal, new AbortController().signal]) ?? signal).finally(() => losing);
    }), { name: "LockLost" });
  }
});

test("a lock creates its signal at the first use, and a copy of the lock has it", async (t) => {
  const created = t.mock.getter(AbortController.prototype, "signal");
  const lock = await client.withLock("unused signal", (held) => held);
  assert.equal(created.mock.callCount(), 0);
  assert.equal({ ...lock }.signal, lock.signal);
  assert.notEqual(created.mock.callCount(), 0);
  assert.equal(lock.signal.aborted, false);
});

test("the signal can be read through a proxy, and replaced", () => client.withLock("plain signal", (lock) => {
  assert.equal(new Proxy(lock, {}).signal, lock.signal);
  const { signal } = new AbortController();
  lock.signal = signal;
  assert.equal({ ...lock }.signal, signal);
}));

test("a signal that is first used after the loss is aborted", async () => {
  const lock = await client.acquire("late signal");
  await node.lose("late signal");
  while (!lock.loss) await sleep(10);
  await assert.rejects(lock.release(), LockLost);
  assert.equal(lock.signal.reason.loss, lock.loss);
});

test("no copy or description of a client has its credential", async () => {
  const own = new Client(node.endpoints, { credential: "top-secret" });
  for (const text of [JSON.stringify(own), v8.serialize(own), inspect(own, { showHidden: true, depth: null, getters: true })])
    assert.doesNotMatch(String(text), /top-secret/);
  await own.close();
});

test("the package needs no temporary directory", async () => {
  const script = `new (require("fencelock").Client)("${node.endpoints}", { timeout: 60000 })
    .withLock("temporary", () => "the block's value").then(console.log)`;
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", script], { env: { ...process.env, TMPDIR: __filename } });
  assert.equal(stdout, "the block's value\n");
});

test("only errors that another attempt can overcome are retryable", () => {
  const { FenceError, LockTimeout, Superseded, isRetryable } = fencelock;
  const circular = new Error("circular");
  circular.cause = circular;
  for (const error of [new LockLost(), new Error("wrapped", { cause: new LockLost() }), new FenceError("", { reason: "BLOCKED" })])
    assert(isRetryable(error), error);
  for (const code of ["08P01", "53300", "57P03", "ECONNREFUSED", "ECONNABORTED", "ENETDOWN", "EHOSTDOWN"])
    assert(isRetryable({ cause: { code } }), code);
  for (const error of [
    undefined, null, "text", circular, new Superseded(), new LockTimeout(), { code: "FL003" },
    { code: "28P01" }, new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }),
    { isAxiosError: true, code: "ECONNABORTED" },
    new FenceError("", { reason: "TRANSACTION_ENDED", cause: { code: "40001" } }),
  ]) assert(!isRetryable(error), inspect(error));
});

test("the signal of a lease fires at its deadline, also after close()", async () => {
  const own = new Client(node.endpoints, { timeout: 60000 });
  const { signal } = await own.acquire("outlasting", { lease: 5000 });
  await own.close();
  await client.withLock("outlasting", { wait: 60000 }, () => sleep(1));
  assert.equal(signal.reason?.loss.cause, "lease_ended");
});

test("a lease can be released during its extension", async () => {
  const lock = await client.acquire("extended", { lease: 3600000 });
  const extension = lock.extend(7200000).catch((error) => assert(error instanceof LockLost));
  await Promise.all([extension, lock.release()]);
  await assert.rejects(lock.extend(7200000), LockLost);
  assert.deepEqual((await client.describe("extended")).holders, []);
});

test("an option without effect, or a lock delay under a second, warns once", async () => {
  const warnings = [];
  process.on("warning", ({ message }) => warnings.push(message));
  for (let i = 0; i < 2; i++) {
    await client.withLock("no effect", { shared: true, permits: 2 }, () => nextTurn());
    await new Client(node.endpoints, { lockDelay: 500 }).close();
  }
  for (const warning of [/"shared" has no effect/, /lockDelay is less than a second/])
    assert.equal(warnings.filter((message) => warning.test(message)).length, 1);
});

test("every call refuses an unknown option, and lists the valid ones", async () => {
  for (const call of [
    (options) => client.withLock("unknown", options, assert.fail), (options) => client.lead("unknown", options, assert.fail),
    (options) => client.acquire([{ name: "unknown", ...options }]), (options) => client.election("unknown", options),
    (options) => client.describe("unknown", options), (options) => client.names("unknown", options).next(),
    (options) => client.history("unknown", options), (options) => client.watch("unknown", options),
    (options) => client.observe("unknown", options), (options) => new Client(options),
  ]) await assert.rejects(async () => call({ min_hold: 300000 }), /no option "min_hold": remove it, or use one of \w+/);
  assert.deepEqual((await client.describe("unknown")).holders, []);
});

test("a minimum hold that was probably meant as seconds is refused, and its remedy works", async () => {
  for (const minHold of [0.5, 300, "300", 999]) {
    await assert.rejects(client.withLock("unit", { minHold }, assert.fail), /milliseconds.*Math.max\(time, 1000\)/);
    await client.withLock(`unit/${inspect(minHold)}`, { minHold: Math.max(minHold, 1000) }, () => {});
  }
  await client.withLock("unit", { minHold: 0 }, () => {});
});

test("a set accepts the members of another set, and keeps their modes", async () => {
  const names = ["plain", { name: "counted", permits: 2 }, { name: "read", shared: true }];
  const members = await client.withLock(names, {}, (lock) => lock.members);
  await client.withLock(members, {}, (lock) => assert.deepEqual(lock.members, members));
  for (const mode of ["counted", "sharde"])
    await assert.rejects(client.acquire([{ name: "plain", mode }]), /does not fit plain/);
});

test("a lease refuses progress(), and keeps its ID out of logs", async () => {
  const lease = await client.acquire("secret", { lease: 600000 });
  assert.throws(() => lease.progress(), /call extend\(\), or skip this call if lock.leaseId/);
  for (const text of [JSON.stringify(lease), inspect({ ...lease }), inspect(lease), String(lease)])
    assert(!text.includes(lease.leaseId), text);
  const { leaseId, name } = JSON.parse(JSON.stringify(lease));
  assert.equal(name, "secret");
  await assert.rejects(client.acquire("secret", { leaseId }), /copy lock.leaseId by name/);
  await assert.rejects(client.releaseLease("secret", leaseId), /copy lock.leaseId by name/);
  await client.releaseLease("secret", lease.leaseId);
  await client.withLock("secret", (lock) => lock.leaseId || lock.progress());
});

test("a listener runs in the async context of the call that set it", async () => {
  const request = new AsyncLocalStorage(), seen = {};
  const note = (name) => () => { seen[name] ??= request.getStore() ?? "none"; };
  const own = request.run("creator", () => new Client(node.endpoints, { timeout: 60000, onState: note("state") }));
  const lock = await request.run("holder", () => own.acquire("context", { onWaiter: note("waiter") }));
  request.run("worker", () => lock.signal.addEventListener("abort", note("abort")));
  const waiting = client.withLock("context", { wait: 60000 }, () => {});
  while (!seen.waiter) await sleep(10);
  await Promise.all([once(lock.signal, "abort"), client.forceRelease("context", lock.token, "a test"), waiting]);
  const refused = request.run("creator", () => new Client(node.endpoints, { ca: "system", timeout: 100 }));
  request.run("candidate", () => refused.election("context", { onError: note("error") }));
  while (!seen.error) await sleep(10);
  await Promise.all([own.close(), refused.close()]);
  assert.deepEqual(seen, { state: "creator", waiter: "holder", abort: "worker", error: "candidate" });
});

test("errors can be constructed, copied and serialized", async () => {
  await node.hold("busy");
  const errors = await Promise.all([
    client.acquire("busy"), client.acquire(""), client.withLock("lost", () => node.lose("lost")),
  ].map((call) => call.then(assert.fail, (error) => error)));
  assert.deepEqual(errors.map(({ name }) => name), ["LockTimeout", "InvalidArgument", "LockLost"]);
  for (const error of [...errors, new fencelock.Unavailable("later", { retryAfter: 5 }), new fencelock.LockTimeout()]) {
    const json = JSON.parse(JSON.stringify(error));
    assert.deepEqual(new fencelock[json.name](json), error);
    assert.deepEqual(new error.constructor(error), error);
    assert.equal(structuredClone(error).message, error.message);
  }
});

test("a loss does not hide the error of the work", async () => {
  for (const own of [new Error("a bug"), AbortSignal.abort().reason]) {
    await assert.rejects(client.withLock("failing", async (lock) => {
      await Promise.all([once(lock.signal, "abort"), node.lose("failing")]);
      assert(!lock.isValid());
      throw own;
    }), (error) => error === own);
  }
});

test("work fails if its client is closed, also when it ignores the signal", async () => {
  const other = new Client(node.endpoints, { ttl: 3600000, timeout: 3600000 });
  await assert.rejects(other.withLock("closing", async () => {
    await assert.rejects(other.withLock("closing/inner", ({ signal }) => {
      other.close();
      return once(signal, "abort");
    }), LockLost);
    await assert.rejects(client.acquire("closing", { wait: 300 }), fencelock.LockTimeout);
  }), (error) => error instanceof LockLost && error.loss.cause === "client_closed");
  assert.deepEqual((await client.describe("closing")).holders, []);
});

test("closing waits only for a while for work that does not end", async () => {
  const other = new Client(node.endpoints, { ttl: 3600000, timeout: 500 });
  await assert.rejects(other.withLock("stubborn", { wait: Infinity }, () => other.close()), LockLost);
});

/** Returns a client that leads, and calls `stop` when its work must end. */
async function lead(name, timeout, stop) {
  const other = new Client(node.endpoints, { ttl: 3600000, timeout });
  await new Promise((began) => other.lead(name, ({ signal }) => {
    began();
    return once(signal, "abort").then(stop);
  }));
  return other;
}

test("closing keeps a leadership until its work has ended", async () => {
  let rival;
  const other = await lead("stopping", 3600000, async () => {
    await lock.release();
    rival = await client.acquire("stopping", { wait: 300 }).catch((error) => error);
  });
  const lock = await other.acquire("stopping/job");
  await other.close();
  assert(rival instanceof fencelock.LockTimeout);
  assert.deepEqual((await client.describe("stopping")).holders, []);
});

test("closing ends although a leader's work awaits it, or outlasts the timeout", async () => {
  const awaited = await lead("awaited", 2000, () => awaited.close());
  const endless = await lead("endless", 2000, () => sleep(3000));
  await Promise.all([awaited.close(), endless.close()]);
  await client.withLock(["awaited", "endless"], { wait: 60000 }, () => {});
});

test("closing waits for a leader whose timer has begun the close", async () => {
  const other = new Client(node.endpoints, { ttl: 3600000, timeout: 3600000 });
  let found;
  await other.lead("timed", async () => {
    setTimeout(() => other.close());
    await sleep(300);
    found = await client.describe("timed");
  });
  assert.equal(found.holders.length, 1);
  await other.close();
});

test("queries without an answer leave the thread pool free, and a signal ends them", async () => {
  const silent = net.createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1");
  await once(silent, "listening");
  const other = new Client(`127.0.0.1:${silent.address().port}`, { timeout: 3600000 });
  const controllers = Array.from({ length: 100 }, () => new AbortController());
  const queries = controllers.flatMap(({ signal }) =>
    [other.describe("a", { signal }), other.history("a", { signal }), other.names("a", { signal }).next()]);
  await fs.readFile(__filename);
  controllers.forEach((controller) => controller.abort());
  await Promise.all(queries.map((query) => assert.rejects(query, { name: "AbortError" })));
  await other.close();
  silent.close();
});

test("a watch that is read late has every event", async () => {
  const events = client.watch("late/", { prefix: true });
  assert.equal((await events.next()).value.kind, "caught_up");
  await Promise.all(Array.from({ length: 600 }, (_, i) => client.withLock(`late/${i}`, () => sleep(0))));
  await node.hold("late/last");
  let count = 0;
  for await (const { name } of events) {
    if (name === "late/last") break;
    count++;
  }
  assert.equal(count, 1200);
});

test("a test node says why it cannot start", async () => {
  const { FENCELOCK_BIN } = process.env;
  process.env.FENCELOCK_BIN = __dirname;
  const starting = TestNode.start();
  process.env.FENCELOCK_BIN = FENCELOCK_BIN;
  await assert.rejects(starting, /ENOENT.*FENCELOCK_BIN/);
});
