// Ends busy worker threads in each way. Prints what the process has before and after them.
"use strict";
const fs = require("node:fs");
const { Worker, isMainThread, parentPort, workerData } = require("node:worker_threads");
const koffi = require("koffi");
const { Client } = require("fencelock");

function awaitTermination() {
  parentPort.postMessage("terminate");
  return new Promise(() => setInterval(() => {}, 1000));
}

const ENDS = {
  returns() {},
  exits: () => process.exit(),
  throws() { throw new Error("expected"); },
  terminated: awaitTermination,
  terminatedInClose: (client) => Promise.all([client.close(), awaitTermination()]),
};

/** It holds, leads, watches, waits and has unread answers. Its locks and its close would outlast the test. */
async function job(end) {
  const client = new Client({ ttl: 3600000, timeout: 3600000 });
  await client.acquire("job/held");
  await client.acquire("job/lease", { lease: 3600000, shared: true });
  await new Promise((resolve) => client.election("job/leader", { onElected: resolve }));
  await client.watch("job/held").next();
  client.acquire("job/held", { wait: Infinity }).catch(() => {});
  await client.withLock("job", () => {
    for (const query of [client.describe("job"), client.history("job"), client.names("job").next()]) query.catch(() => {});
    return ENDS[end](client);
  });
  await client.close();
}

function run(end) {
  const thread = new Worker(__filename, { workerData: end });
  thread.on("message", () => thread.terminate());
  return new Promise((resolve, reject) => {
    thread.on("exit", resolve).on("error", (error) => error.message === "expected" || reject(error));
  });
}

function resources() {
  const count = (directory) => fs.readdirSync(`/proc/self/${directory}`).length;
  return { callbacks: koffi.stats().callbacks, threads: count("task"), descriptors: count("fd") };
}

async function main() {
  await run("returns");
  const before = resources();
  for (const end of Object.keys(ENDS)) await run(end);
  console.log(JSON.stringify([before, resources()]));
}

if (isMainThread) main();
else job(workerData);
