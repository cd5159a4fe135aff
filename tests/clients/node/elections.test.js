// A leadership is never started once it is lost, and its work ends before the next one begins.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client, claim, fenced } = require("fencelock");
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

/** Runs `work` in each term, and returns a function that ends the candidacy. */
function startLead(name, work, options) {
  const stopper = new AbortController(), leading = client.lead(name, { ...options, signal: stopper.signal }, work);
  return () => {
    stopper.abort();
    return leading;
  };
}

test("an election refuses listeners, and names lead", () => {
  for (const listener of ["onElected", "onDeposed", "onLoss"])
    assert.throws(() => client.election("listeners", { [listener]() {} }), new RegExp(`"${listener}".*client.lead`));
});

test("a fence refuses an election, even while it leads", limit, async () => {
  const election = client.election("fenced"), refusal = { field: "lock", message: /client.lead/ };
  await until(() => election.isLeader());
  for (const grant of [election, [election]]) {
    assert.throws(() => claim(assert.fail, grant, "postgresql"), refusal);
    await assert.rejects(fenced({}, grant, assert.fail), refusal);
  }
  await election.close();
  assert.throws(() => claim(assert.fail, election, "postgresql"), refusal);
});

test("after a loss, the next leadership waits for the work", limit, async () => {
  let terms = 0, mayEnd = false;
  const stop = startLead("slow", async () => {
    terms++;
    await until(() => mayEnd);
  });
  await until(() => terms === 1);
  await node.lose("slow");
  await client.withLock("slow", { wait: PATIENCE / 2 }, () => {}); // a candidate would be ahead in the queue
  assert.equal(terms, 1);
  mayEnd = true;
  await until(() => terms >= 2);
  await stop();
});

test("work that is still setting up at the loss finds its signal aborted", limit, async () => {
  const calls = [];
  const stop = startLead("late", async (lock) => {
    calls.push("set-up");
    await until(() => lock.signal.aborted);
    calls.push("stop");
  });
  await until(() => calls.length > 0);
  await node.lose("late");
  await until(() => calls.length >= 3);
  await stop();
  assert.deepEqual(calls, ["set-up", "stop", "set-up", "stop"]);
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

test("a leader's work does not start if other work blocks until its leadership is lost", limit, async () => {
  const MAX_HOLD = 2000, starts = [];
  const stops = ["a", "b"].map((name) => startLead(name, (lock) => {
    starts.push(lock.isValid());
    // The other leadership may have begun a little later. Outlast it by far, or it could end just as its work starts.
    if (starts.length === 1) block(2 * MAX_HOLD);
  }, { maxHold: MAX_HOLD }));
  block(500); // both grants wait for the event loop
  await until(() => starts.length >= 2);
  await Promise.all(stops.map((stop) => stop()));
  assert(!starts.includes(false));
});

test("a lease's release after the close has the reason CLOSED", async () => {
  const closed = new Client(node.endpoints, { timeout: PATIENCE });
  const lease = await closed.acquire("closed", { lease: 600000 });
  await closed.close();
  await assert.rejects(lease.release(), { reason: "CLOSED" });
});
