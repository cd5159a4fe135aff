"use strict";
// The player for Node.js: see ../play.py. It stays synchronous as long as the driver does.
const { createHash } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const { inspect } = require("node:util");
const mysql = require("mysql2");
const pg = require("pg");
const { Client, FenceError, InvalidArgument, LockLost, claim, fenced, isRetryable, kit } = require("fencelock");
const checkFailedRollback = require("./failed_rollback");
const connectFramework = require("./frameworks");
const checkHabits = require("./habits");
const checkResettingPool = require("./resetting_pool");

const MODES = {
  exclusive: {}, shared: { shared: true }, counted: { permits: 2 }, fast: { fast: true }, several: { permits: 4, take: 2 },
  lease: { lease: 600000 }, plain: {},
};
const THROWN = new Error("of the work");
const INPUT = fs.openSync("/dev/stdin"); // a module may make descriptor 0 non-blocking
const clients = {}, locks = {};
let driver, store, database, framework, form, latestLoss, latestLossAsCaught, latestRefusal, latestError;

function work(connection) {
  fs.writeSync(1, "working\n");
  return serve(connection);
}

/** postgres.js and Prisma 8 can end a transaction while its work still runs, but only one of the two may read lines. */
function transact(timeout) {
  if (framework.isSynchronous) return framework.transact((own) => work({ own }));
  const start = async (own) => work({ own });
  let working;
  return framework.transact((own) => (working = start(own)), timeout).finally(() => working?.catch(() => {}));
}

/** Makes the lazy query of a framework a plain promise. */
const started = (result) => (result?.then ? Promise.resolve(result) : result);

function connect(address, name) {
  const server = { host: "127.0.0.1", port: Number(address), database: name };
  const postgres = { ...server, user: "fencelock" }, maria = { ...server, user: "root" };
  return {
    "pg": () => new pg.Client(postgres).connect(),
    "pg-pool": () => new pg.Pool({ ...postgres, max: 1 }), // a connection that is not returned stops the next case
    "mysql2": () => mysql.createConnection({ ...maria, charset: "latin1" }).promise(),
    "mysql2-pool": () => mysql.createPool({ ...maria, connectionLimit: 1 }).promise(),
    "mysql2-callback-pool": () => mysql.createPool(maria),
    "better-sqlite3": () => new (require("better-sqlite3"))(`${address}/${name}`), // `make test-extra` lacks it
  }[driver]();
}

const waitOf = (text) => (text ? Number(text.replace("forever", "Infinity")) : undefined);

const commands = {
  async open(_, name, storeName, ...where) {
    await (database?.end ? database.end() : database?.close());
    await framework?.close();
    [driver, , form] = name.split("/");
    store = storeName;
    framework = await connectFramework(name.split("/")[1] ?? "knex", store, ...where);
    database = await connect(...where);
  },
  async lock(_, key, name, mode) {
    clients[key] ??= new Client(undefined, { ttl: mode === "lease" ? 1000 : 600000, timeout: 60000 });
    const names = mode === "set" ? [`${name}/written`, { name: `${name}/read`, shared: true }] : name;
    locks[key] = await clients[key].acquire(names, { wait: 60000, ...MODES[mode] });
    return String(locks[key].token);
  },
  block: (_, key, name) => clients.a.withLock(name, { wait: 60000 }, (lock) => {
    locks[key] = lock;
    return work();
  }),
  is_valid: (_, key) => String(Number(locks[key].isValid())),
  check: (_, key, need) => locks[key].check(waitOf(need)),
  log(_, key) {
    const lock = locks[key], { token, fastToken, remaining, loss, signal } = lock;
    inspect([lock, JSON.stringify(lock), token, fastToken, remaining, loss, lock.isValid(), signal.aborted, signal.reason]);
  },
  grant: (_, key, name, token) => { locks[key] = { name, token: BigInt(token) }; },
  release: (_, key) => locks[key].release(),
  token: (_, key) => String(locks[key].token),
  await_loss(_, key) {
    while (locks[key].remaining > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  },
  async await_signal(_, key) {
    const derived = AbortSignal.any([locks[key].signal]);
    if (!derived.aborted) await once(derived, "abort");
  },
  last_refusal: () => latestRefusal.message,
  last_loss: () => latestLoss.message,
  last_commit: () => latestLoss.commit,
  last_retry: () => [false, true].map((afterCommit) => Number(isRetryable(latestLossAsCaught, { afterCommit }))).join(""),
  is_retryable: () => String(isRetryable(latestError)),
  busy: () => Promise.allSettled(Array.from({ length: 4 }, () => framework.rows(framework.pool, "SELECT 1"))),
  transaction: (_, timeout) => transact(waitOf(timeout)),
  claim({ own = framework.pool }, keys, wait) {
    const held = keys.split(",").map((key) => locks[key]), options = { wait: waitOf(wait) };
    return form === "function" ? claim((sql) => framework.execute(own, sql), held, store, options) : claim(own, held, options);
  },
  claim_in_savepoint: ({ own }, ...fields) => started(framework.nest(own, async (inner) => {
    await commands.claim({ own: inner }, ...fields);
  })),
  claim_without_await({ own }, key) {
    const claiming = form === "function" ? claim((sql) => framework.execute(own, sql), locks[key], store) : claim(own, locks[key]);
    // Observe the rejection as a handler of unhandledRejection would, without awaiting the claim.
    return new Promise((resolve, reject) => { Promise.prototype.then.call(claiming, resolve, reject); });
  },
  fenced: (_, keys, resource, wait) => fenced(
    database, keys.split(",").map((key) => locks[key]), { resource: resource || undefined, wait: waitOf(wait) }, work),
  sql(connection, text) {
    if (connection.own) return started(framework.rows(connection.own, text));
    return connection.exec ? connection.exec(text) : connection.query(text);
  },
  read(connection, text) {
    const first = (rows) => String(Object.values(rows[0])[0]);
    if (connection.own) {
      const rows = commands.sql(connection, text);
      return framework.isSynchronous ? first(rows) : rows.then(first);
    }
    if (connection.exec) return first(connection.prepare(text).all());
    return connection.query(text).then((result) => first(result.rows ?? result[0]));
  },
  begin: (connection) => commands.sql(connection, "BEGIN"),
  commit: (connection) => commands.sql(connection, "COMMIT"),
  example(_, _number, key, text) {
    const code = JSON.parse(text);
    const names = {
      isRetryable, client: clients[key], setTimeout: setImmediate,
      async pay(lock) {
        locks.held = lock;
        await work();
        await fenced(database, lock, async (connection) => {
          if (await commands.read(connection, "SELECT count(*) FROM payment WHERE amount = 10") !== "0") return;
          await connection.query("INSERT INTO payment VALUES (10)");
          await work();
        });
        await work();
      },
    };
    return new Function(...Object.keys(names), `return (async () => { ${code} })()`)(...Object.values(names));
  },
  kit: () => createHash("sha256").update(kit(store)).digest("hex"),
  failed_rollback: (_, key) => checkFailedRollback(database, locks[key]),
  resetting_pool: (_, key) => checkResettingPool(database, locks[key]),
  habits: (_, key) => checkHabits(driver, database, locks[key]),
};

function answer(result) {
  fs.writeSync(1, `${typeof result === "string" ? result : "ok"}\n`);
}

const lossIn = (error) => (!error || error instanceof LockLost ? error : lossIn(error.cause));

function answerError(error) {
  latestError = error;
  if (lossIn(error)) [latestLoss, latestLossAsCaught] = [lossIn(error), error];
  if (error instanceof FenceError) latestRefusal = error;
  if (error === THROWN) answer("thrown");
  else if (lossIn(error)) answer("lost");
  else if (error instanceof InvalidArgument) answer(`invalid ${error.field}`);
  else if (error instanceof FenceError) answer(`fence ${error.reason}`);
  else answer(`error ${JSON.stringify(inspect(error, { depth: 5 }))}`);
}

function serve(connection) {
  const line = Buffer.alloc(4096); // the next line comes only after the answer
  for (;;) {
    const [command, ...fields] = line.toString("utf8", 0, fs.readSync(INPUT, line)).slice(0, -1).split("\t");
    if (command === "") process.exit();
    if (command === "return") return undefined;
    if (command === "throw") throw THROWN;
    if (command === "rethrow") throw fields[0] === "wrapped" ? new Error("of the application", { cause: latestLoss }) : latestError;
    try {
      const result = commands[command](connection ?? database, ...fields);
      if (result instanceof Promise) return result.then(answer, answerError).then(() => serve(connection));
      answer(result);
    } catch (error) {
      answerError(error);
    }
  }
}

serve();
