// Loads the package in sandboxes, as Jest does for each test file, and prints which of them are collected.
// Needs --expose-gc.
"use strict";
const fs = require("node:fs");
const { createRequire, isBuiltin } = require("node:module");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const vm = require("node:vm");

function load(file, context, modules) {
  if (!modules.has(file)) {
    const module = { exports: {} }, { resolve } = createRequire(file);
    const inner = (name) => isBuiltin(name) ? require(name) : load(resolve(name), context, modules);
    modules.set(file, module);
    vm.compileFunction(fs.readFileSync(file, "utf8"), ["module", "exports", "require", "__dirname"],
      { parsingContext: context })(module, module.exports, inner, path.dirname(file));
  }
  return modules.get(file).exports;
}

async function collect() {
  for (let i = 0; i < 5; i++) {
    await sleep(20);
    globalThis.gc();
  }
}

/** Returns a weak reference to something that lives as long as the sandbox. */
async function sandbox(use) {
  const context = vm.createContext({ process, performance, AbortController, AbortSignal, EventTarget, Event,
    setTimeout, clearTimeout, setImmediate, queueMicrotask, marker: {} });
  const { Client } = load(require.resolve("fencelock"), context, new Map());
  await collect();
  await use(() => new Client({ timeout: 30000 }));
  return new WeakRef(context.marker);
}

async function main() {
  const markers = {
    unused: await sandbox(() => {}),
    closed: await sandbox(async (connect) => {
      const client = connect();
      await client.withLock("sandbox", () => {});
      await client.close();
    }),
    open: await sandbox((connect) => connect().acquire("sandbox")),
  };
  await collect();
  const states = Object.entries(markers).map(([name, marker]) => [name, marker.deref() ? "alive" : "collected"]);
  console.log(JSON.stringify(Object.fromEntries(states)));
}

main();
