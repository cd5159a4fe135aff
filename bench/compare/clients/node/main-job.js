"use strict";
// main-job.js OURS OTHERS FENCELOCK ETCD PREVIOUS. Our package is installed in the directory OURS, and the other
// libraries in OTHERS. bench/compare/main_job.py describes the rest.
const { createRequire } = require("node:module");
const { serve } = require("./load.js");

const LEASE_S = 3600;
const WAIT_MS = 60_000;
const [ours, others, fencelockAddress, etcdAddress, previousAddress] = process.argv.slice(2);
const { Client, claim, fenced } = createRequire(`${ours}/`)("fencelock");
const [pg, mysql, { Etcd3 }] = ["pg", "mysql2/promise", "etcd3"].map((name) => createRequire(`${others}/`)(name));

const client = new Client(fencelockAddress);
const previousClient = new Client(previousAddress);
const etcd = new Etcd3({ hosts: etcdAddress });
const lease = etcd.leaseClient.leaseGrant({ TTL: LEASE_S });
const connections = new Map();

/**
 * @param {string} database
 * @param {number} port
 */
async function connect(database, port) {
  const host = "127.0.0.1";
  if (database === "mariadb") return mysql.createConnection({ host, port, user: "root", database: "payouts" });
  const connection = new pg.Client({ host, port, user: "fencelock", database: "postgres" });
  await connection.connect();
  return connection;
}

/** Each way is a method. */
class Worker {
  /**
   * @param {string} database
   * @param {any} connection
   * @param {string[]} names
   */
  constructor(database, connection, names) {
    this.database = database;
    this.connection = connection;
    this.names = names;
    this.account = names[0];
    this.sql = Object.fromEntries(["read", "write", "advisory", "fence"].map((purpose) =>
      [purpose, process.env[`${database}_${purpose}_${names.length}`]]));
  }

  /**
   * Runs a prepared statement, and returns its rows.
   * @param {string} purpose
   * @param {unknown[]} values
   */
  async execute(purpose, values, connection = this.connection) {
    const text = this.sql[purpose];
    if (this.database === "mariadb") return (await connection.execute(text, values))[0];
    return (await connection.query({ name: `${purpose}${this.names.length}`, text, values })).rows;
  }

  async work(connection = this.connection) {
    const [{ balance }] = await this.execute("read", [this.account], connection);
    await this.execute("write", [balance + 1, this.account], connection);
  }

  /** @param {() => Promise<unknown>} [first] */
  async bare(first) {
    await this.connection.query("BEGIN");
    await first?.();
    await this.work();
    await this.connection.query("COMMIT");
  }

  async advisory() {
    await this.bare(() => this.execute("advisory", this.names));
    if (this.database === "mariadb") await this.connection.query("DO RELEASE_ALL_LOCKS()");
  }

  async etcd() {
    const { ID } = await lease;
    const keys = this.names.map((name) => Buffer.from(name));
    const { succeeded, header } = await etcd.kv.txn({
      compare: keys.map((key) => ({ key, target: "Create", result: "Equal", create_revision: 0 })),
      success: keys.map((key) => ({ request_put: { key, lease: ID } })),
    });
    if (!succeeded) throw new Error("etcd's lock is held");
    await this.bare(() => this.execute("fence", this.names.flatMap((name) => [name, Number(header.revision)])));
    await etcd.kv.txn({ success: keys.map((key) => ({ request_delete_range: { key } })) });
  }

  /**
   * @param {any} holder
   * @param {(lock: unknown) => Promise<void>} block
   */
  withLock(holder, block) {
    return holder.withLock(this.names.length === 1 ? this.names[0] : this.names, { wait: WAIT_MS }, block);
  }

  fenced(holder = client) {
    return this.withLock(holder, (lock) => fenced(this.connection, lock, (/** @type {any} */ tx) => this.work(tx)));
  }

  previous() {
    return this.fenced(previousClient);
  }

  claim() {
    return this.withLock(client, (lock) => this.bare(() => claim(this.connection, lock)));
  }
}

serve((word) => {
  const [database, port, way, list, turn] = word.split(":");
  const names = list.split(",");
  const key = `${port}:${names[0]}`;
  if (!connections.has(key)) connections.set(key, connect(database, Number(port)));
  const worker = connections.get(key).then((/** @type {any} */ connection) => new Worker(database, connection, names));
  let jobs = 0;
  return async () => {
    const ready = await worker, suffix = `/${turn}/${++jobs}`;
    if (turn) ready.names = names.map((name) => name + suffix);
    await ready[way]();
  };
});
