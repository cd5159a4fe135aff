// The package in worker threads and in a bundle.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { after, before, test } = require("node:test");
const { Worker } = require("node:worker_threads");
const { Client } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const installed = path.resolve(require.resolve("fencelock"), "../../..");
let node, client;

before(async () => {
  node = await TestNode.start();
  process.env.FENCELOCK_ENDPOINTS = node.endpoints;
  client = new Client({ timeout: 60000 });
});

after(async () => {
  await client.close();
  await node.close();
});

/** Its locks would outlast the test, unless they are released. */
function startThread(script, workerData) {
  return new Worker(`
    const { parentPort, workerData } = require("node:worker_threads");
    const client = new (require("fencelock").Client)({ ttl: 3600000, timeout: 60000 });
    (async () => { ${script} })();`, { eval: true, workerData });
}

test("worker threads exclude each other", async () => {
  const counter = new Int32Array(new SharedArrayBuffer(4));
  const script = `for (let i = 0; i < 20; i++) await client.withLock("counter", { wait: Infinity }, async () => {
    workerData[0] = await require("node:timers/promises").setTimeout(1, workerData[0] + 1);
  });`;
  await Promise.all([1, 2, 3].map(() => once(startThread(script, counter), "exit")));
  assert.equal(counter[0], 60);
});

const ACTIVITIES = {
  "waits": "",
  "exits": "process.exit();",
  "closes its client": "client.close();",
  // Node.js can miss terminate() while a promise is rejected, even without our package. The thread then ends only when
  // it returns to its event loop.
  "starts calls": `for (;;) {
    for (let i = 0; i < 100; i++) await client.acquire("", { wait: 1 }).catch(() => {});
    await new Promise(setImmediate);
  }`,
  "reads answers": `for (let i = 0; i < 50; i++) (async () => { for (;;) await client.history("counter"); })();
    await client.describe("counter");`,
};
for (const [activity, script] of Object.entries(ACTIVITIES)) {
  test(`terminate() releases the locks of a thread that ${activity}`, async () => {
    const thread = startThread(`
      await client.acquire("thread");
      client.acquire("thread", { wait: Infinity }).catch(() => {});
      client.election("thread");
      await client.watch("thread").next();
      parentPort.postMessage("holds");
      ${script}`);
    await once(thread, "message");
    await client.describe("thread");
    await thread.terminate();
    await client.withLock("thread", { wait: 60000 }, async () => {
      assert.equal((await client.describe("thread")).waiterCount, 0);
    });
  });
}

test("a thread that has ended leaves no thread, descriptor or native memory of the package", () => {
  const program = [path.join(__dirname, "ended_workers.js"), path.join(installed, "heap.node")];
  const output = execFileSync(process.execPath, ["--expose-gc", ...program], { timeout: 200000 });
  const [first, ...later] = output.toString().trim().split("\n").map((line) => JSON.parse(line));
  assert.equal(later.length, 5);
  later.reduce((before, after) => {
    assert.deepEqual({ ...after, bytes: first.bytes }, first);
    assert.ok(after.bytes - before.bytes < 250000, output.toString());
    return after;
  }, first);
});

test("a sandbox is collected once it has no client, and not before", () => {
  const output = execFileSync(process.execPath, ["--expose-gc", path.join(__dirname, "sandboxes.js")], { timeout: 60000 });
  assert.deepEqual(JSON.parse(output), { unused: "collected", closed: "collected", open: "alive" });
});

test("the package for all platforms loads in a program that may read only its own files", (t) => {
  const app = fs.mkdtempSync(path.join(os.tmpdir(), "fencelock-")), copy = path.join(app, "fencelock");
  t.after(() => fs.rmSync(app, { recursive: true }));
  fs.cpSync(path.dirname(require.resolve("fencelock")), copy, { recursive: true });
  const platform = path.join(copy, "platforms", `${process.platform}-${process.arch}`);
  fs.mkdirSync(platform, { recursive: true });
  fs.renameSync(path.join(copy, "fencelock.node"), path.join(platform, "fencelock.node"));
  const flags = ["--permission", "--allow-addons", `--allow-fs-read=${app}`, "--no-warnings"];
  const said = execFileSync(process.execPath, [...flags, "-p", "typeof require('./fencelock').Client"], { cwd: app });
  assert.equal(said.toString(), "function\n");
});

test("answers that keep arriving do not starve the event loop", async () => {
  const pause = new Int32Array(new SharedArrayBuffer(4));
  let answersInTurn = 0, mostInTurn = 0, next;
  (function beginTurn() {
    answersInTurn = 0;
    next = setImmediate(beginTurn);
  })();
  try {
    for (let i = 0; i < 50; i++) {
      const answer = client.describe("turns");
      Atomics.wait(pause, 0, 0, 30); // The answer arrives while the previous one is still being handled.
      await answer;
      mostInTurn = Math.max(mostInTurn, ++answersInTurn);
    }
  } finally {
    clearImmediate(next);
  }
  assert.ok(mostInTurn <= 4, `${mostInTurn} answers in one turn of the event loop`);
});

test("the addon treats a freed, foreign or invented handle as no object", async () => {
  const { lib } = require(path.join(path.dirname(require.resolve("fencelock")), "native.js"));
  const { lockToken: tokenOf, lockRemaining: remainingOf } = lib, handles = [];
  const handleOf = (lock) => {
    lib.lockRemaining = (handle) => handles.push(handle);
    void lock.remaining;
    lib.lockRemaining = remainingOf;
    return handles.at(-1);
  };
  const freed = await client.withLock("handle", handleOf);
  await client.withLock("handle", (lock) => {
    const held = handleOf(lock);
    assert.deepEqual([held, freed, -1, 2 ** 53, null].map((handle) => tokenOf(handle)), [lock.token, 0, 0, 0, 0]);
    assert.equal(lib.electionToken(held), 0);
    assert.throws(() => tokenOf({}), TypeError);
  });
});

test("a released lock leaves no garbage for a full collection", () => {
  const output = execFileSync(process.execPath, ["--expose-gc", "--jitless", path.join(__dirname, "garbage.js")]);
  assert.ok(JSON.parse(output) < 150, `bytes for each lock: ${output}`);
});

/** What the bundled application prints. */
function runBundle(file, ...flags) {
  execFileSync("esbuild", ["--bundle", "--minify", "--platform=node", "--log-level=error", `--outfile=${file}`, ...flags], {
    cwd: installed,
    input: `import { Client } from "fencelock";
      const client = new Client({ timeout: 60000 });
      client.withLock("bundle", () => client.acquire("bundle")).catch((error) => console.log(error.name));`,
  });
  return execFileSync(process.execPath, [file], { env: { ...process.env, NODE_PATH: "" }, stdio: "pipe" }).toString();
}

test("a bundle works with the package inside or outside", () => {
  assert.equal(runBundle(path.join(installed, "dist/inside.cjs")), "LockTimeout\n");
  assert.equal(runBundle(path.join(installed, "dist/outside.mjs"), "--format=esm", "--external:fencelock"), "LockTimeout\n");
});

test("the name LostAfterCommit shows the new loop, and disturbs no other use of the module", () => {
  const fencelock = require("fencelock"), newLoop = /LostAfterCommit was removed.*isRetryable\(error\).*afterCommit: true/s;
  const run = (type, code) => execFileSync(process.execPath, [`--input-type=${type}`, "-e", code], { cwd: installed, stdio: "pipe" });
  assert.throws(() => fencelock.LostAfterCommit, newLoop);
  assert.throws(() => run("module", 'import { LostAfterCommit } from "fencelock"'), /SyntaxError: .*'LostAfterCommit'/);
  assert.throws(() => run("module", 'import all from "fencelock"; const { LostAfterCommit } = all'), newLoop);
  // This is how automatic mocks find the exports.
  for (const name of Object.getOwnPropertyNames(fencelock)) assert.equal(typeof fencelock[name], "function");
  const program = `import * as all from "fencelock"; import { Client } from "fencelock";
    console.dir([all, { ...all }, { ...all.default }], { showHidden: true });
    console.log(all.Client === Client);`;
  const ts = require("typescript"), compilerOptions = { module: "commonjs" };
  for (const [type, code] of [
    ["module", program],
    ["commonjs", ts.transpileModule(program, { compilerOptions }).outputText],
    ["commonjs", execFileSync("esbuild", ["--format=cjs"], { input: program }).toString()],
  ]) assert.match(run(type, code).toString(), /\ntrue\n$/);
});

test("a bundle without the native files says what to do", (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "fencelock-bundle-"));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  assert.throws(() => runBundle(path.join(directory, "alone.cjs")), /^Error: cannot find .* install the package/m);
});
