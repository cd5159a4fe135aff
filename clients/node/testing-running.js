"use strict";
// Implements the commands of `fencelock test-node` for a node that is already running.
const { request } = require("node:http");
const { text } = require("node:stream/consumers");
const { Client, LockLost } = require("./index");
const { grantListeners } = require("./lock");
const { warn } = require("./notices");

/**
 * A lock that was granted in this process. It may belong to the test of any open RunningNode, so `helpers` counts them,
 * and only the last one releases the lock.
 * @typedef {{ names: string[], token: number, helpers: number }} Grant
 */
/**
 * The list of grants of each open RunningNode.
 * @type {Set<Grant[]>}
 */
const notes = new Set();

grantListeners.add(({ members = [], token }) => {
  const grant = { names: members.map(({ name }) => name), token, helpers: notes.size };
  for (const grants of notes) grants.push(grant);
});

/**
 * Posts JSON, and returns the response's text. It avoids fetch(), which an application's tests often replace, and which
 * fails under Wine.
 * @param {string} url @param {object} body @returns {Promise<string>}
 */
function post(url, body) {
  return new Promise((resolve, reject) => {
    const options = { method: "POST", headers: { "Content-Type": "application/json" }, agent: false, timeout: 60_000 };
    const call = request(url, options, (response) => resolve(text(response)));
    call.on("error", reject).on("timeout", () => call.destroy(new Error("timeout"))).end(JSON.stringify(body));
  });
}

class RunningNode {
  #client;
  #http;
  /** @type {Map<string, import("./index").Lock>} */
  #holds = new Map();
  /** @type {Grant[]} */
  #grants = [];

  /** @param {string} endpoints */
  constructor(endpoints) {
    this.endpoints = endpoints;
    this.#client = new Client(endpoints, { name: "test-node", ttl: 60000, timeout: 60000 });
    this.#http = process.env.FENCELOCK_TEST_HTTP || endpoints.replace(/:\d+$/, ":3364");
    notes.add(this.#grants);
  }

  /** @param {string} name */
  async hold(name) {
    this.#holds.set(name, await this.#client.acquire(name));
  }

  /** @param {string} name */
  async free(name) {
    const lock = this.#holds.get(name);
    if (!lock) throw new Error(`the test node does not hold ${name}`);
    this.#holds.delete(name);
    await lock.release().catch((error) => error instanceof LockLost || Promise.reject(error));
  }

  /** @param {string} name */
  async lose(name) {
    const tokens = await this.#tokens(name);
    if (tokens.length === 0) throw new Error(`nobody holds ${name}`);
    for (const token of tokens) await this.#forceRelease(name, token);
  }

  async reset() {
    for (const name of this.#holds.keys()) await this.free(name);
    const own = this.#grants.splice(0).filter((grant) => --grant.helpers === 0);
    for (const name of new Set(own.flatMap(({ names }) => names))) {
      for (const token of await this.#tokens(name))
        if (own.some((grant) => grant.token === token && grant.names.includes(name))) await this.#forceRelease(name, token);
    }
  }

  async close() {
    notes.delete(this.#grants);
    await this.reset().catch((error) => warn("cannot release this test's locks, so the next test may inherit them: " +
      error.message));
    await this.#client.close();
  }

  /** @param {string} name */
  async #tokens(name) {
    const { holders, blockers = [] } = await this.#client.describe(name);
    return [...holders, ...blockers].filter(({ kind }) => kind !== "reserved").map(({ token }) => token);
  }

  /** @param {string} name @param {number} token */
  async #forceRelease(name, token) {
    const body = { name, token, by: "test-node", reason: "lost for a test" };
    const answer = await post(`http://${this.#http}/v1/AdminService/ForceRelease`, body).catch((cause) => {
      throw new Error(`cannot simulate the loss of ${name}: no HTTP answer from ${this.#http}; set FENCELOCK_TEST_HTTP to ` +
        "the node's HTTP port",
        { cause });
    });
    if ((await this.#tokens(name)).includes(token)) throw new Error(`cannot simulate the loss of ${name}: ${answer}`);
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }
}

module.exports = { RunningNode };
