"use strict";
// The worker of ../payments.py. Usage: worker.js SHOP POOL RECIPE LOOP TRANSFER, where the last four are code of the pages.
const readline = require("node:readline");
const { inspect } = require("node:util");
const fencelock = require("fencelock");
const shops = require("./shops");

const [shopName, poolCode, recipe, loop, transferCode] = process.argv.slice(2);
const client = new fencelock.Client({ ttl: 5000, timeout: 60000 });
let pool, shop;

function evaluate(code, names) {
  return new Function(...Object.keys(names), `return (async () => { ${code} })()`)(...Object.values(names));
}

/** For the controls. */
const UNCLAIMED = {
  claim() {},
  async fenced(_pool, _lock, work) {
    const connection = await pool.connect();
    try {
      await connection.query("BEGIN");
      await work(connection);
      await connection.query("COMMIT");
    } finally {
      connection.release(true);
    }
  },
};

const reach = (key, step) => fetch(`${process.env.STEPS}/${key}/${step}`);
const payWith = (names) => evaluate(`${recipe}; return pay`, { ...fencelock, ...shop.names, pool, ...names });

/**
 * With the recipe's own queries, so that a cache of the framework would have these rows. It returns plain values, which
 * the controls can use without changing an entity from before the claim.
 */
async function loadAccount(id) {
  let loaded;
  const load = await payWith({ ...UNCLAIMED, debit(_transaction, _invoice, { id, balance }) { loaded = { id, balance }; } });
  await load(undefined, id);
  return loaded;
}

async function pay(id, mode) {
  const step = (name) => reach(id, name);
  const cached = await loadAccount(id), debits = [];
  async function debit(transaction, invoice, account) {
    await step("read");
    await debitFrom(mode === "cached" && cached, transaction, invoice, account);
  }
  const payOnce = await payWith({
    ...(mode === "unclaimed" && UNCLAIMED),
    debit(...values) {
      debits.push(debit(...values));
      return debits.at(-1);
    },
  });
  await step("loaded");
  await evaluate(loop, { ...fencelock, client, pay: (lock) => step("locked").then(() => payOnce(lock, id)) });
  // postgres.js ends an attempt while its callback still runs.
  for (const { reason } of await Promise.allSettled(debits)) if (reason) console.error(`a debit failed: ${reason}`);
}

/** A control takes the balance from `cached`, if that is the invoice's account. */
function debitFrom(cached, transaction, invoice, account) {
  const balance = Number((cached?.id === account.id ? cached : account).balance) - Number(invoice.cents);
  return shop.write(transaction, { invoice_id: invoice.id, account_id: account.id, cents: invoice.cents }, balance, invoice);
}

async function transfer(id, mode) {
  const loaded = await loadAccount(id);
  async function debit(transaction, invoice, account) {
    await debitFrom(mode === "cached" && loaded, transaction, invoice, account);
    await shop.credit(transaction, Number(invoice.cents));
  }
  await reach(id, "loaded");
  await evaluate(transferCode, { client, id, pay: await payWith({ debit }) });
}

const bill = (key, mode) => client.withLock("billing", { wait: 60000 }, async (job) => {
  const loaded = await loadAccount(key);
  const payOnce = await payWith({
    claim: (tx, lock, ...store) => fencelock.claim(tx, job, ...store).then(() => fencelock.claim(tx, lock, ...store)),
    fenced: (_pool, lock, work) => fencelock.fenced(pool, job, (tx) => fencelock.claim(tx, lock).then(() => work(tx))),
    debit: (...values) => debitFrom(mode === "cached" && loaded, ...values),
  });
  const { rows } = await pool.query("SELECT id, account_id FROM invoice WHERE NOT paid ORDER BY id");
  await reach(key, "loaded");
  for (const { id, account_id } of rows)
    await client.withLock(`account/${account_id}`, { wait: 30000 }, (lock) => payOnce(lock, id));
});

const busy = () => Promise.allSettled(Array.from({ length: 20 }, () => shop.query("SELECT 1 FROM pg_sleep(0.01)")));

async function main() {
  pool = await evaluate(`${poolCode}; return pool`, { pg: require("pg") });
  shop = await shops[shopName](pool);
  const { inRequest = (work) => work() } = shop;
  console.log("ready");
  for await (const line of readline.createInterface(process.stdin)) {
    const [command, key, mode] = line.split(" ");
    inRequest(() => ({ pay, transfer, bill, busy })[command](key, mode)).then(
      () => console.log(key, "ok"), (error) => console.log(key, "error", JSON.stringify(inspect(error))));
  }
  process.exit();
}

main();
