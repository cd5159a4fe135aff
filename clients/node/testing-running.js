"use strict";
// The commands of `fencelock test-node`, for a node that already runs.
const { Client, LockLost } = require("./index");
const { asyncDispose } = require("./lock");

class RunningNode {
  #client;
  #http;
  /** @type {Map<string, import("./index").Lock>} */
  #holds = new Map();

  /** @param {string} endpoints */
  constructor(endpoints) {
    this.endpoints = endpoints;
    this.#client = new Client(endpoints, { name: "test-node", ttl: 60000, timeout: 60000 });
    this.#http = process.env.FENCELOCK_TEST_HTTP || endpoints.replace(/:\d+$/, ":3364");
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
    const tokens = async () => (await this.#client.describe(name)).holders.map(({ token }) => token);
    const held = await tokens();
    if (held.length === 0) throw new Error(`nobody holds ${name}`);
    for (const token of held) {
      const answer = await fetch(`http://${this.#http}/v1/AdminService/ForceRelease`, {
        method: "POST", headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ name, token, by: "test-node", reason: "lost for a test" }),
      }).then((response) => response.text(), (cause) => {
        throw new Error(`cannot lose ${name}: no HTTP answer from ${this.#http}; set FENCELOCK_TEST_HTTP to the node's HTTP port`,
          { cause });
      });
      if ((await tokens()).includes(token)) throw new Error(`cannot lose ${name}: ${answer}`);
    }
  }

  close() {
    return this.#client.close();
  }

  [asyncDispose]() {
    return this.close();
  }
}

module.exports = { RunningNode };
