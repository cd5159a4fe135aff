// The package for Node.js against a real cluster.
"use strict";
const assert = require("node:assert/strict");
const { execFile, spawn } = require("node:child_process");
const cluster = require("node:cluster");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const readline = require("node:readline");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const { Worker } = require("node:worker_threads");
const { Client, InvalidArgument, LockLost } = require("fencelock");

const run = promisify(execFile);
const installed = path.resolve(require.resolve("fencelock"), "../../..");
const tool = path.join(process.env.FENCELOCK_BIN, "fencelock");
let server, client;

async function until(condition) {
  while (!await condition()) await sleep(10);
}

const isAwaited = (name) => async () => (await client.describe(name)).waiters.length > 0;
const isFree = (name) => async () => (await client.describe(name)).holders.length === 0;

async function takeAway(name) {
  const [{ token }] = (await client.describe(name)).holders;
  await run(tool, ["force-release", name, "--token", token, "--by", "ops", "--reason", "test", "--timeout", "60"]);
}

/** Another process, with the client's classes in scope. */
function start(script) {
  const child = spawn(process.execPath, ["--input-type=module", "-e", `import { Client } from "fencelock";\n${script}`],
    { cwd: installed, stdio: ["ignore", "pipe", "inherit"] });
  child.ended = once(child, "close").then(([code]) => code);
  child.lines = readline.createInterface(child.stdout)[Symbol.asyncIterator]();
  return child;
}

before(async () => {
  server = spawn(tool, ["dev", "--nodes", "1", "--port", "0", "--json"], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(readline.createInterface(server.stdout), "line");
  process.env.FENCELOCK_ENDPOINTS = JSON.parse(line).endpoints;
  client = new Client(undefined, { name: "first", timeout: 60000 });
});

after(async () => {
  await client.close();
  server.kill();
  await once(server, "close");
});

test("the loss of a lock interrupts the work", async () => {
  const isOperator = (error) => error instanceof LockLost && /operator.*ops: test/.test(error.message);
  await assert.rejects(client.withLock("taken", async (lock) => {
    await takeAway("taken");
    await assert.rejects(sleep(1e9, null, { signal: lock.signal }), { name: "AbortError" });
    assert(isOperator(lock.signal.reason));
    assert.throws(() => lock.check(), isOperator);
    lock.signal.throwIfAborted();
  }), isOperator);
  await assert.rejects(client.withLock("taken", async (lock) => {
    await takeAway("taken");
    await sleep(1e9, null, { signal: lock.signal });
  }), isOperator);
  await client.withLock("taken", (lock) => assert.throws(() => lock.check(1e6), /but 16 min 40 s are needed/));
});

test("bad arguments are named", async () => {
  await assert.rejects(client.acquire(""), (error) => error instanceof InvalidArgument && error.field === "name");
  await assert.rejects(client.acquire("a\0b"), /null character/);
  await assert.rejects(client.acquire("a", { wait: -1 }), /wait must be/);
  assert.throws(() => client.election(), /name must be/);
  assert.throws(() => new Client("host:port"), InvalidArgument);
});

test("a client that closes releases its locks and cancels its waits", async () => {
  const other = new Client();
  const lock = await other.acquire("closed");
  const waiting = assert.rejects(other.acquire("closed", { wait: 3600000 }), /cancelled/);
  await until(isAwaited("closed"));
  await other.close();
  await waiting;
  assert(!lock.isValid());
  await lock.release();
  await client.withLock("closed", () => {});
  await assert.rejects(other.acquire("closed"), /closed/);
});

test("a wait keeps the process alive, an open client does not", async () => {
  const idle = start(`await new Client().acquire("idle");`);
  assert.equal(await idle.ended, 0);
  const lock = await client.acquire("awaited");
  const waiting = start(`await new Client().acquire("awaited", { wait: 3600000 }); console.log("granted");`);
  await until(isAwaited("awaited"));
  await lock.release();
  assert.equal((await waiting.lines.next()).value, "granted");
  assert.equal(await waiting.ended, 0);
});

test("process.exit() ends waits, queries and elections", async () => {
  const child = start(`const client = new Client();
    await client.acquire("left");
    client.acquire("left", { wait: 3600000 });
    client.election("left");
    client.describe("left").finally(() => { client.describe("left"); process.exit(3); });`);
  assert.equal(await child.ended, 3);
});

test("cluster workers exclude each other, and the lock of a killed one is granted to the next", async () => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "fencelock-node-"));
  const counter = path.join(directory, "counter");
  fs.writeFileSync(counter, "0");
  cluster.setupPrimary({ exec: path.join(__dirname, "cluster_worker.js"), args: [counter] });
  const workers = Array.from({ length: 3 }, () => cluster.fork());
  await Promise.all(workers.map((worker) => once(worker, "message")));
  assert.equal(fs.readFileSync(counter, "utf8"), "60");
  const [killed, ...others] = workers;
  killed.send("hold");
  await once(killed, "message");
  killed.process.kill("SIGKILL");
  await client.withLock("held", { wait: 3600000 }, () => {});
  others.forEach((worker) => worker.disconnect());
  await Promise.all(others.map((worker) => once(worker, "exit")));
  fs.rmSync(directory, { recursive: true });
});

test("the locks of a worker thread end with it", async () => {
  const thread = new Worker(`
    const { Client } = require("fencelock");
    new Client().acquire("thread").then(() => { throw new Error("a bug"); });`, { eval: true });
  await assert.rejects(once(thread, "exit"), /a bug/);
  await until(isFree("thread"));
});

test("the types fit", async () => {
  fs.copyFileSync(path.join(__dirname, "types.ts"), path.join(installed, "types.ts"));
  await run(process.execPath, ["node_modules/typescript7/bin/tsc", "--strict", "--noEmit", "--skipDefaultLibCheck",
    "--module", "nodenext", "--lib", "es2022,dom", "types.ts"], { cwd: installed }).catch((error) => assert.fail(error.stdout));
});

test("a leader's work does not start after other work has closed its client", async () => {
  const closed = new Client(undefined, { timeout: 60000 });
  await closed.acquire("closed-elections");
  let calls = 0;
  const leading = ["closed-elections/a", "closed-elections/b"].map((name) => closed.lead(name, () => {
    calls++;
    closed.close();
  }));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300); // both grants wait for the event loop
  await Promise.all(leading);
  await closed.close();
  assert.equal(calls, 1);
});
