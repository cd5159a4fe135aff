// A leadership is never started once it is lost, and its listeners end before the next one begins.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { on } = require("node:events");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const PATIENCE = 60000;
const limit = { timeout: 2 * PATIENCE };
let node, client;

before(async () => {
  node = await TestNode.start();
  client = new Client(node.endpoints, { ttl: 600000, timeout: PATIENCE });
});

after(async () => {
  await client.close();
  await node.close();
});

async function until(condition) {
  for (const began = Date.now(); !condition(); await sleep(10)) assert(Date.now() - began < PATIENCE, `still false: ${condition}`);
}

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function warningOf(words) {
  for await (const [warning] of on(process, "warning")) if (warning.message.includes(words)) return;
}

for (const [slow, end] of [["onElected", "loss"], ["onElected", "resignation"], ["onDeposed", "loss"], ["onLoss", "loss"]]) {
  test(`after a ${end}, the next leadership waits for ${slow}`, limit, async () => {
    const name = `${slow}/${end}`;
    let terms = 0, mayEnd = false;
    const listener = (role) => async () => {
      terms += role === "onElected" ? 1 : 0;
      await until(() => mayEnd || role !== slow);
    };
    const election = client.election(name, { onElected: listener("onElected"), [slow]: listener(slow) });
    await until(() => terms === 1);
    const warning = warningOf(`${name} has ended, but ${slow} still runs: this process cannot lead again`);
    await (end === "loss" ? node.lose(name) : election.resign());
    await client.withLock(name, { wait: PATIENCE / 2 }, () => warning); // a candidate would be ahead in the queue
    assert.deepEqual([terms, election.isLeader()], [1, false]);
    mayEnd = true;
    await until(() => terms === 2);
    await election.close();
  });
}

test("onLoss stops work that onElected starts late", limit, async () => {
  const calls = [];
  const election = client.election("late", {
    async onElected() {
      calls.push("set-up");
      await until(() => calls.includes("stop"));
      calls.push("start");
    },
    onLoss: () => calls.push("stop"),
  });
  await until(() => calls.length > 0);
  await node.lose("late");
  await until(() => calls.length >= 5);
  assert.deepEqual(calls.slice(0, 5), ["set-up", "stop", "start", "stop", "set-up"]);
  await election.close();
});

test("a repeated onLoss that fails, or leaves the leader idle, causes a warning", limit, async () => {
  let mustStop = false, connection;
  const election = client.election("idle", {
    async onElected() {
      connection = { close() {} };
      await until(() => mustStop);
      [mustStop, connection] = [false, null];
    },
    onLoss() {
      mustStop = true;
      connection.close();
    },
  });
  await until(() => connection);
  await Promise.all([warningOf("failed when it ran again"), warningOf("reset your stop signal"), node.lose("idle")]);
  await election.close();
});

test("lead keeps the process alive while its work only waits for the signal", limit, () => {
  const program = `
    const stopper = new AbortController(), client = new (require("fencelock").Client)(process.argv[1], { timeout: 60000 });
    client.lead("alive", { signal: stopper.signal }, ({ signal }) => {
      setTimeout(() => stopper.abort(), 200).unref();
      return require("node:events").once(signal, "abort");
    }).then(() => console.log("stopped"));`;
  assert.equal(String(execFileSync(process.execPath, ["-e", program, node.endpoints])), "stopped\n");
});

test("a standby refuses work that could never run", limit, async () => {
  await node.hold("standby");
  for (const work of [undefined, function* generate() {}]) await assert.rejects(client.lead("standby", {}, work), /work must be/);
});

for (const closed of ["client", "election"]) {
  test(`onLoss is repeated unless the election is closed: ${closed}`, limit, async () => {
    const own = new Client(node.endpoints, { ttl: 600000, timeout: PATIENCE }), calls = [];
    let mayStart = false;
    const election = own.election(`late/${closed}`, {
      async onElected() {
        calls.push("set-up");
        await until(() => mayStart);
        calls.push("start");
      },
      onLoss: () => calls.push("stop"),
    });
    await until(() => calls.length > 0);
    const ending = closed === "client" ? own.close() : node.lose(`late/${closed}`);
    await until(() => calls.includes("stop"));
    if (closed === "election") await election.close();
    mayStart = true;
    await ending;
    await until(() => calls.includes("start"));
    await own.close();
    assert.deepEqual(calls, ["set-up", "stop", "start", ...(closed === "client" ? ["stop"] : [])]);
  });
}

test("onElected does not start if another listener blocks until its leadership is lost", limit, async () => {
  const starts = [];
  const join = (name) => client.election(name, {
    maxHold: 3000,
    onElected() {
      starts.push(elections[name].isLeader());
      while (starts.length === 1 && Object.values(elections).some((each) => each.isLeader())) block(10);
    },
  });
  const elections = { a: join("a"), b: join("b") };
  block(500); // both grants wait for the event loop
  await until(() => starts.length >= 2);
  await Promise.all(Object.values(elections).map((each) => each.close()));
  assert(!starts.includes(false));
});

test("a lease's release after the close has the reason CLOSED", async () => {
  const closed = new Client(node.endpoints, { timeout: PATIENCE });
  const lease = await closed.acquire("closed", { lease: 600000 });
  await closed.close();
  await assert.rejects(lease.release(), { reason: "CLOSED" });
});
