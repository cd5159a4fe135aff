// The conformance suite's interpreter for Node.js: ../conformance/README.md has the protocol. Needs --expose-gc.
"use strict";
const readline = require("node:readline");
const { setImmediate: nextTurn } = require("node:timers/promises");
const { Client, idempotencyKey, newLeaseId } = require("fencelock");
const { TestNode } = require("fencelock/testing");

const NUMBERS = [
  "ttl", "lock_delay", "timeout", "wait", "permits", "take", "max_hold", "min_hold", "need", "ago", "max", "for", "lease",
];
const FLAGS = ["shared", "fast", "cancelled", "listen", "newest_only"];
const TYPES = {
  AbortError: "Cancelled", FencelockError: "Error", TypeError: "InvalidArgument", RangeError: "InvalidArgument",
};
const objects = new Map();
const controllers = new Map();

function parse(field) {
  const [, key, text] = /^(\w+)=(.*)$/s.exec(field);
  const number = text === "forever" ? Infinity : Number(text);
  const value = NUMBERS.includes(key) ? number : FLAGS.includes(key) ? text === "1" : text;
  return [key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()), value];
}

function memberFrom(text) {
  const [, mode, name] = /^(\w+):(.*)$/s.exec(text);
  return { name, shared: mode === "shared", permits: mode === "0" ? 0 : Number(mode) || undefined };
}

const withSlot = (item) => ({ ...item, slot: item.slot ?? -1, slots: item.slots?.join(" ") });

function say(id, word, fields = {}) {
  const format = ([key, value]) =>
    `${key.replace(/[A-Z]/g, "_$&").toLowerCase()}=${typeof value === "boolean" ? Number(value) : value ?? ""}`;
  console.log([id, word, ...Object.entries(fields).map(format)].join("\t"));
}

function fieldsOf(error) {
  return {
    type: TYPES[error.name] ?? error.name, message: error.message.replace(/\s/g, " "), cause: error.loss?.cause,
    field: error.field ?? /^(\w+) must/.exec(error.message)?.[1], holder: error.holder?.client,
    holderToken: error.holder?.token ?? 0, holderValue: error.holder?.value, retryAfter: error.retryAfter,
  };
}

function signalOf(id) {
  controllers.set(id, new AbortController());
  return controllers.get(id).signal;
}

async function sayEach(id, word, items) {
  for await (const item of items) say(id, word, item);
}

const verbs = {
  client(_none, { endpoints, ...options }, id) {
    objects.set(id, new Client(endpoints, { ...options, onState: (state) => say(id, "state", { state }) }));
  },
  state: ({ state }) => ({ state }),
  close: (object) => object.close(),
  async acquire(client, { name, names, cancelled, ...options }, id) {
    const signal = cancelled ? AbortSignal.abort() : signalOf(id);
    const members = names?.split(",").filter(Boolean).map(memberFrom);
    const lock = await client.acquire(members ?? name, { ...options, signal, onWaiter: () => say(id, "waiter") });
    lock.signal.addEventListener("abort", ({ target }) => say(id, "lost", target.reason.loss));
    objects.set(id, lock);
    const { token, fastToken, slot, slots, leaseId } = lock;
    for (const member of lock.members) say(id, "member", withSlot(member));
    return withSlot({ name: lock.name, token, fastToken, slot, slots, leaseId });
  },
  extend: (lock, { lease }) => lock.extend(lease),
  release_lease: (client, { name, leaseId }) => client.releaseLease(name, leaseId),
  force_release: async (client, { name, token, reason }) => ({ released: await client.forceRelease(name, Number(token), reason) }),
  lease_id: () => ({ leaseId: newLeaseId() }),
  cancel: (_object, _options, _id, of) => controllers.get(of).abort(),
  check(lock, { need }) {
    lock.check(need);
    return { remaining: lock.remaining };
  },
  progress: (object) => object.progress(),
  release: (lock) => lock.release(),
  drop(_lock, _options, _id, of) {
    objects.delete(of);
    return nextTurn().then(() => globalThis.gc());
  },
  async describe(client, { name, ...options }, id) {
    const { holders, blockers, waiters, ...counts } = await client.describe(name, options);
    await sayEach(id, "holder", holders.map(withSlot));
    await sayEach(id, "blocker", blockers.map(withSlot));
    await sayEach(id, "waiter", waiters);
    return counts;
  },
  names: (client, { prefix, ...options }, id) => sayEach(id, "name", client.names(prefix, options)),
  async history(client, { name, ...options }, id) {
    const { holds, more } = await client.history(name, options);
    await sayEach(id, "hold", holds);
    return { more };
  },
  watch: (client, { name, prefix }, id) =>
    sayEach(id, "event", client.watch(name, { prefix: prefix === "1", signal: signalOf(id) })),
  observe: (client, { name }, id) => sayEach(id, "leader", client.observe(name, { signal: signalOf(id) })),
  lead: (client, { name, ...options }, id) => client.lead(name, { ...options, signal: signalOf(id) }, async (lock) => {
    const tell = () => say(id, "stopping");
    say(id, "began", { token: lock.token });
    lock.signal.addEventListener("abort", tell);
    const how = await new Promise((finish) => { objects.set(id, finish); });
    lock.signal.removeEventListener("abort", tell);
    if (how === "fail") throw new Error("a bug");
    if (how === "check") lock.check(3600000);
  }),
  finish: (finish, { how }) => finish(how),
  elect(client, { name, listen, ...options }, id) {
    objects.set(id, client.election(name, { ...options, onError: listen && ((error) => say(id, "failed", fieldsOf(error))) }));
  },
  leads: (election, { need }) => ({ leads: election.isLeader(need), token: election.token }),
  resign: (election) => election.resign(),
  key: (_none, { name, item }) => ({ key: idempotencyKey(name, item) }),
  block(_none, options) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, options.for);
  },
  async node(_none, _options, id) {
    objects.set(id, await TestNode.start());
    return { endpoints: objects.get(id).endpoints };
  },
  hold: (node, { name }) => node.hold(name),
  free: (node, { name }) => node.free(name),
  lose: (node, { name }) => node.lose(name),
  reset: (node) => node.reset(),
};

readline.createInterface(process.stdin).on("close", () => process.exit()).on("line", async (line) => {
  const [id, verb, ...fields] = line.split("\t");
  const { of, ...options } = Object.fromEntries(fields.map(parse));
  try {
    say(id, "ok", await verbs[verb](objects.get(of), options, id, of));
  } catch (error) {
    say(id, "error", fieldsOf(error));
  }
});
