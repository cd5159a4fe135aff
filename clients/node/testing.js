"use strict";
// Implements TestNode, a temporary node for an application's tests. testing.d.ts documents it.
const { spawn } = require("node:child_process");
const path = require("node:path");
const readline = require("node:readline");
const { text } = require("./arguments");
const { RunningNode } = require("./testing-running");

/**
 * Returns the path of the `fencelock` program. The package fencelock-server is also searched for from the working
 * directory, because pnpm lets only the application itself see its packages.
 */
function findTool() {
  if (process.env.FENCELOCK_BIN) return path.join(process.env.FENCELOCK_BIN, "fencelock");
  if (process.platform !== "linux") return "fencelock";
  try {
    return require.resolve("fencelock-server/bin/fencelock", { paths: [__dirname, process.cwd()] });
  } catch {
    return "fencelock";
  }
}

class TestNode {
  endpoints = "";
  #process;
  #lines;
  #ended;
  #errors = "";

  constructor() {
    this.#process = spawn(findTool(), ["test-node"]);
    this.#process.on("error", (error) => {
      this.#errors += `${error.message}: install the package fencelock-server from \`make dist\`, ` +
        "or set FENCELOCK_BIN to the directory of its programs. " +
        "On macOS, start Fencelock's compose.yaml, and set FENCELOCK_TEST_NODE=127.0.0.1:3362";
    });
    this.#process.stderr.on("data", (data) => { this.#errors += data; });
    this.#process.stdin.on("error", () => {}); // Ignore write errors, because #read() reports why the node has ended.
    this.#lines = readline.createInterface(this.#process.stdout)[Symbol.asyncIterator]();
    this.#ended = new Promise((resolve) => { this.#process.on("close", resolve); });
  }

  static async start() {
    if (process.env.FENCELOCK_TEST_NODE) return new RunningNode(process.env.FENCELOCK_TEST_NODE);
    if (process.platform === "win32")
      throw new Error("Fencelock has no server for Windows: start a node in WSL or with Fencelock's compose.yaml, and set " +
        "FENCELOCK_TEST_NODE=HOST:PORT");
    const node = new TestNode();
    node.endpoints = await node.#read();
    return node;
  }

  /** @param {string} name */
  hold(name) {
    return this.#send("hold", name);
  }

  /** @param {string} name */
  free(name) {
    return this.#send("free", name);
  }

  /** @param {string} name */
  lose(name) {
    return this.#send("lose", name);
  }

  reset() {
    return this.#sendLine("reset");
  }

  async close() {
    this.#process.stdin.end();
    await this.#ended;
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /** @param {string} verb @param {string} name */
  async #send(verb, name) {
    if (/[\r\n]/.test(text(name, "name"))) throw new TypeError("name must not contain a line break");
    await this.#sendLine(`${verb} ${name}`);
  }

  /** @param {string} line */
  async #sendLine(line) {
    this.#process.stdin.write(`${line}\n`);
    const answer = await this.#read();
    if (answer !== "ok") throw new Error(`cannot ${line}: ${answer.replace(/^error /, "")}`);
  }

  async #read() {
    const line = await this.#lines.next();
    if (!line.done) return line.value;
    await this.#ended;
    throw new Error(`the test node is not running: ${this.#errors.trim() || "it was stopped"}`);
  }
}

module.exports = { TestNode };
