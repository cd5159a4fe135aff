// player.js ENDPOINTS: plays programs (../programs.py, ../stage.py) with the Node.js package.
"use strict";
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client, FencelockError } = require("fencelock");

class Own extends Error {}

const seconds = () => Number(process.hrtime.bigint()) / 1e9;
let lastNumber = 0;

function nameOf(error) {
  if (error instanceof Own) return "Own";
  return error.name === "AbortError" ? "Cancelled" : error.reason === "CLOSED" ? "Closed" : error.name;
}

function ignoreExpected(error) {
  if (!(error instanceof Own || error instanceof FencelockError || error.name === "AbortError")) throw error;
}

class Play {
  elections = new Map();

  constructor(prefix, { ttl, timeout, on_state: steps }) {
    this.prefix = prefix;
    const onState = steps.length > 0 ? this.listener("on_state", "", steps) : undefined;
    this.client = new Client(process.argv[2], { name: prefix, ttl, timeout, onState });
  }

  log(edge, key, fields = {}) {
    const pairs = Object.entries(fields).map(([name, value]) => `${name}=${typeof value === "boolean" ? +value : value}`);
    process.stdout.write(`${[seconds(), this.prefix, edge, key, ...pairs].join("\t")}\n`);
  }

  /** `body` gets the key, and the fields of the end. */
  async span(what, fields, body) {
    const key = what + ++lastNumber, last = { result: "ok" };
    this.log("begin", key, { what, ...fields });
    try {
      await body(key, last);
    } catch (error) {
      Object.assign(last, { result: nameOf(error), message: JSON.stringify(error.message) });
      throw error;
    } finally {
      this.log("end", key, last);
    }
  }

  async act(key, steps) {
    await this.run(steps, []).catch(ignoreExpected);
    this.log("end", key);
  }

  listener(what, of, steps, first) {
    return (argument) => this.span(what, { of }, async (key) => {
      await first?.(argument);
      await this.run(steps, [key]).catch((error) => {
        if (error instanceof Own) throw error;
        ignoreExpected(error);
      });
    });
  }

  async run(steps, inside, lock) {
    for (const step of steps) await this[step.do](step, inside, lock);
  }

  // ---- The steps ----

  sleep({ ms }) {
    return sleep(ms);
  }

  busy({ ms }) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  }

  async work({ ms }, _inside, lock) {
    const until = seconds() + ms / 1000;
    for (lock.check(); seconds() < until; lock.check()) await sleep(Math.min(ms, 25));
  }

  throw() {
    throw new Own();
  }

  abort() {
    this.isAborted = true;
  }

  /** The manual says not to await a close in withLock. */
  async close(_step, inside) {
    const mayAwait = !inside.some((key) => key.startsWith("lock"));
    const closed = this.span("close", { inside: mayAwait ? inside.join() : "" }, () => this.client.close());
    if (mayAwait) await closed;
  }

  async resign(step, inside) {
    const election = this.elections.get(step.name);
    if (!election) return;
    await this.span(step.do, { of: step.name, inside: inside.join() }, () =>
      (step.do === "resign" ? election.resign() : election.close()));
  }

  leave(step, inside) {
    return this.resign(step, inside);
  }

  lock(step, inside) {
    const { lease, fast, max_hold: maxHold, cancel, wait } = step, canceller = new AbortController();
    const names = step.names.map((name) => `${this.prefix}/${name}`);
    const request = [names.length > 1 ? names : names[0], { wait, fast, maxHold, lease: lease || undefined, signal: canceller.signal }];
    if (cancel >= 0) setTimeout(() => canceller.abort(), cancel);
    const call = this.span("lock", { inside: inside.join(), lease, fast, max_hold: maxHold, cancel }, async (key) => {
      const body = (lock) => this.underLock(step, [...inside, key], lock);
      if (step.is_block) return await this.client.withLock(...request, body);
      const lock = await this.client.acquire(...request);
      return await body(lock).finally(() => lock.release());
    });
    return step.swallows ? call.catch(ignoreExpected) : call;
  }

  underLock(step, inside, lock) {
    const of = inside.at(-1);
    let isNotified = false;
    const onLost = this.listener("on_lost", of, step.on_lost, () => { isNotified = true; });
    return this.span(step.is_block ? "block" : "hold", { of, token: lock.token, is_valid: lock.isValid() }, async (_, last) => {
      if (step.listens && lock.signal.aborted) onLost();
      else if (step.listens) lock.signal.addEventListener("abort", onLost);
      try {
        await this.run(step.body, inside, lock);
      } finally {
        await sleep(step.cleanup);
        Object.assign(last, { checked: seconds(), is_valid_at_end: lock.isValid() });
        if (step.listens && !last.is_valid_at_end) {
          await this.span("notice", { of }, async () => {
            while (!isNotified && !this.isAborted) await sleep(20);
          });
        }
      }
    });
  }

  force(_step, _inside, { name, token }) {
    return this.span("force", { token }, async (_, last) => {
      last.released = await this.client.forceRelease(name, token, "a test");
    });
  }

  lead(step) {
    const { name, cancel, max_hold: maxHold } = step, canceller = new AbortController(), { signal } = canceller;
    if (cancel >= 0) setTimeout(() => canceller.abort(), cancel);
    this.span("lead", { cancel, max_hold: maxHold }, () =>
      this.client.lead(`${this.prefix}/${name}`, { maxHold, signal }, (lock) => this.term(step, lock))).catch(ignoreExpected);
  }

  term(step, { token, signal }) {
    let until = seconds() + step.ms / 1000;
    return this.span("term", { token }, async (_, last) => {
      last.stops = 0;
      signal.addEventListener("abort", () => {
        last.stops++;
        until = seconds() + step.cleanup / 1000;
      });
      while (seconds() < until && !this.isAborted) await sleep(20);
      if (step.throws) throw new Own();
    });
  }

  elect({ name, max_hold: maxHold, on_error: steps }) {
    return this.span("elect", { of: name, max_hold: maxHold }, () => {
      const onError = this.listener("on_error", name, steps);
      this.elections.set(name, this.client.election(`${this.prefix}/${name}`, { maxHold, onError }));
    });
  }
}

process.on("uncaughtException", (error) => {
  if (error instanceof Own) return;
  console.error(error);
  process.exit(1);
});
const plays = new Map();
console.log("ready");
readline.createInterface({ input: process.stdin }).on("close", () => process.exit()).on("line", (line) => {
  const { id, client, actor, steps } = JSON.parse(line);
  if (client) plays.set(id, new Play(id, client));
  else plays.get(id).act(actor, steps);
});
