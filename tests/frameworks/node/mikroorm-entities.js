"use strict";
// mikroorm-entities.js URL: programs that load entities, and use them after a claim. A rival is another lock holder.
const assert = require("node:assert/strict");
const { after, before, beforeEach, describe, test } = require("node:test");
const { EntitySchema, MikroORM, RequestContext, wrap } = require("@mikro-orm/postgresql");
const { claim } = require("fencelock");

const LOCK = { name: "purchase/1", token: 7 };
const number = { type: "integer" }, id = { ...number, primary: true }, text = { type: "text", nullable: true };
const Account = new EntitySchema({ name: "Account", properties: { id: { type: "bigint", primary: true }, balance: number } });
const Tag = new EntitySchema({ name: "Tag", properties: { id } });
const Stock = new EntitySchema({ name: "Stock", properties: { shop: id, article: id, count: number } });
const Line = new EntitySchema({
  name: "Line", properties: { id, cents: number, purchase: { kind: "m:1", entity: () => Purchase } },
});
const Purchase = new EntitySchema({
  name: "Purchase",
  filters: { visible: { cond: { state: { $ne: "cancelled" } }, default: true } },
  properties: {
    id, state: text, note: text, terms: { ...text, lazy: true }, details: { type: "json" },
    account: { kind: "m:1", entity: () => Account },
    payer: { kind: "m:1", entity: () => Account, ref: true },
    lines: { kind: "1:m", entity: () => Line, mappedBy: "purchase", orphanRemoval: true },
    tags: { kind: "m:n", entity: () => Tag },
  },
});
const ROWS = `TRUNCATE account, tag, stock, line, purchase, purchase_tags;
  INSERT INTO account VALUES (1, 100), (2, 200); INSERT INTO tag VALUES (1), (2); INSERT INTO stock VALUES (1, 1, 5), (1, 2, 5);
  INSERT INTO purchase (id, state, note, terms, details, account_id, payer_id) VALUES (1, 'open', 'secret', 'old', '{"a": 1}', 1, 1);
  INSERT INTO line (id, cents, purchase_id) VALUES (1, 10, 1), (2, 20, 1); INSERT INTO purchase_tags VALUES (1, 1)`;
const EVERYTHING = { populate: ["account", "payer", "lines", "tags", "terms"] };

let orm, queries = [];
const rival = (sql) => orm.em.getConnection().execute(sql);
const stored = async (sql) => (await rival(sql)).map((row) => Object.values(row).join(" "));
const idsOf = (collection) => collection.getItems().map((item) => item.id);
const claimed = (request, work) => request.transactional(async (em) => {
  await claim(em, LOCK);
  return work?.(em);
});

before(async () => {
  orm = await MikroORM.init({
    clientUrl: process.argv[2], entities: [Account, Tag, Stock, Line, Purchase], debug: ["query"], logger: (line) => queries.push(line),
  });
  await rival(await orm.schema.getCreateSchemaSQL());
});
beforeEach(() => rival(ROWS));
after(() => orm.close());

/** Runs the program with an EntityManager of its own, and with the global one in a request context. */
function program(name, run) {
  describe(name, () => {
    test("in a fork", () => run(orm.em.fork()));
    test("in a request context", () => RequestContext.create(orm.em, () => run(orm.em)));
  });
}

program("changes of an earlier entity, its references and its collections are saved", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  await claimed(request, (em) => {
    purchase.state = "paid";
    purchase.details.a = 2;
    purchase.account.balance -= 10;
    purchase.lines[1].cents = 21;
    purchase.lines.remove(purchase.lines[0]);
    purchase.lines.add(em.create(Line, { id: 3, cents: 30 }, { persist: false }));
    purchase.tags.set([em.getReference(Tag, 2)]);
  });
  assert.deepEqual(await stored("SELECT state, details->>'a' FROM purchase"), ["paid 2"]);
  assert.deepEqual(await stored("SELECT balance FROM account ORDER BY id"), ["90", "200"]);
  assert.deepEqual(await stored("SELECT id, cents FROM line ORDER BY id"), ["2 21", "3 30"]);
  assert.deepEqual(await stored("SELECT tag_id FROM purchase_tags"), ["2"]);
});

program("an unloaded reference and an unloaded collection can be changed", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await claimed(request, (em) => {
    purchase.account.balance = 5;
    purchase.tags.add(em.getReference(Tag, 2));
  });
  assert.deepEqual(await stored("SELECT balance FROM account WHERE id = 1"), ["5"]);
  assert.deepEqual(await stored("SELECT tag_id FROM purchase_tags ORDER BY 1"), ["1", "2"]);
});

program("a lazy load runs in the transaction, and afterwards in the request", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await claimed(request, async (em) => {
    await em.execute("UPDATE account SET balance = 1");
    assert.equal((await purchase.payer.load()).balance, 1);
  });
  assert.deepEqual(idsOf(await purchase.tags.load()), [1]);
  await assert.rejects(claimed(request, () => assert.fail("a rollback")), /a rollback/);
  assert.deepEqual(idsOf(await purchase.lines.load({ orderBy: { id: "asc" } })), [1, 2]);
});

program("a change after the transaction is saved by the request", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await claimed(request);
  purchase.state = "paid";
  await request.flush();
  assert.deepEqual(await stored("SELECT state FROM purchase"), ["paid"]);
});

program("entities that are created and removed before a second claim stay so", async (request) => {
  const line = await request.findOneOrFail(Line, 1);
  await claimed(request, async (em) => {
    const account = em.create(Account, { id: 3n, balance: 1 });
    await em.remove(line).flush();
    await claim(em, LOCK);
    account.balance = 2;
  });
  assert.deepEqual(await stored("SELECT balance FROM account WHERE id = 3"), ["2"]);
  assert.deepEqual(await stored("SELECT id FROM line"), ["2"]);
});

program("outdated values are replaced, and are not written back", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING), stocks = await request.findAll(Stock);
  await rival(`UPDATE account SET balance = 50 WHERE id = 1; UPDATE stock SET count = 4;
    UPDATE purchase SET note = NULL, terms = 'new', details = '{"b": 1}'`);
  await claimed(request, async (em) => {
    assert.deepEqual([purchase.note, purchase.terms, purchase.details], [null, "new", { b: 1 }]);
    assert.deepEqual(stocks.map(({ count }) => count), [4, 4]);
    assert.equal(await em.findOneOrFail(Account, 1n), purchase.account);
    queries = [];
    purchase.account.balance -= 10;
  });
  assert.deepEqual(await stored("SELECT balance FROM account WHERE id = 1"), ["40"]);
  assert.equal(queries.filter((line) => /update|insert|delete/i.test(line)).length, 1);
});

program("loaded relations get their new targets and items", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  await rival(`UPDATE purchase SET account_id = 2, payer_id = 2; UPDATE purchase_tags SET tag_id = 2;
    DELETE FROM line WHERE id = 1; INSERT INTO line (id, cents, purchase_id) VALUES (3, 30, 1)`);
  await claimed(request, () => {
    assert.deepEqual([purchase.account.balance, purchase.payer.getEntity().balance], [200, 200]);
    assert.deepEqual([idsOf(purchase.lines), idsOf(purchase.tags)], [[2, 3], [2]]);
  });
  assert.deepEqual(await stored("SELECT id FROM line ORDER BY id"), ["2", "3"]);
});

program("a collection keeps its order, and forgets its count", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await purchase.lines.load({ orderBy: { id: "desc" } });
  assert.equal(await purchase.tags.loadCount(), 1);
  await rival("INSERT INTO purchase_tags VALUES (1, 2)");
  await claimed(request, async () => assert.deepEqual([idsOf(purchase.lines), await purchase.tags.loadCount()], [[2, 1], 2]));
});

program("a collection that was loaded with a condition does not gain the other items", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await purchase.lines.load({ where: { cents: 10 } });
  await claimed(request, async () => {
    assert.throws(() => purchase.lines.getItems(), /not initialized/);
    assert.deepEqual(idsOf(await purchase.lines.load({ where: { cents: 20 } })), [2]);
  });
});

program("a row that is deleted or filtered out is not found, and does not return", async (request) => {
  const line = await request.findOneOrFail(Line, 1);
  await request.findOneOrFail(Purchase, 1);
  await rival("DELETE FROM line WHERE id = 1; UPDATE purchase SET state = 'cancelled'");
  await claimed(request, async (em) => {
    assert.deepEqual([await em.findOne(Line, 1), await em.findOne(Purchase, 1)], [null, null]);
    line.cents = 11;
    em.persist(line);
  });
  assert.deepEqual(await stored("SELECT id FROM line"), ["2"]);
});

program("an entity that was loaded without its filter can be changed", async (request) => {
  await rival("UPDATE purchase SET state = 'cancelled'");
  const purchase = await request.findOneOrFail(Purchase, 1, { filters: false });
  await claimed(request, () => { purchase.state = "open"; });
  assert.deepEqual(await stored("SELECT state FROM purchase"), ["open"]);
});

program("the JSON of an entity gains no field", async (request) => {
  for (const options of [{ fields: ["state"] }, { exclude: ["note"] }, { populate: ["lines"] }]) {
    request.clear();
    const purchase = await request.findOneOrFail(Purchase, 1, options), json = wrap(purchase).toObject();
    await claimed(request);
    assert.deepEqual(wrap(purchase).toObject(), json);
  }
});

program("a refused claim leaves the changes for the next flush", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  purchase.state = "paid";
  purchase.tags.add(request.getReference(Tag, 2));
  request.create(Account, { id: 3n, balance: 1 });
  for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(claimed(request), { reason: "PENDING_CHANGES" });
  await request.flush();
  assert.deepEqual(await stored("SELECT state, (SELECT count(*) FROM account) AS a, (SELECT count(*) FROM purchase_tags) FROM purchase"),
    ["paid 3 2"]);
});

program("an unflushed removal is refused, and happens at the next flush", async (request) => {
  await request.transactional(async (em) => {
    em.remove(await em.findOneOrFail(Line, 1));
    assert.throws(() => claim(em, LOCK), { reason: "PENDING_CHANGES" });
  });
  assert.deepEqual(await stored("SELECT id FROM line"), ["2"]);
});

for (const flushes of [false, true]) {
  program(`an attempt that fails ${flushes ? "after" : "before"} its flush leaves nothing for the retry`, async (request) => {
    await request.findOneOrFail(Purchase, 1, { populate: ["account", "lines"] });
    const attempt = (fails) => claimed(request, async (em) => {
      const purchase = await em.findOneOrFail(Purchase, 1, EVERYTHING);
      purchase.state += " paid";
      purchase.details.a++;
      purchase.account.balance -= 10;
      purchase.lines.remove(purchase.lines.find((line) => line.id === 1));
      em.create(Line, { id: 3, cents: 30, purchase });
      purchase.tags.add(em.getReference(Tag, 2));
      if (flushes) await em.flush();
      if (fails) throw new Error("a deadlock");
    });
    const state = () => stored(`SELECT state, details->>'a' AS a, balance, (SELECT sum(id) FROM line),
      (SELECT count(*) FROM purchase_tags) FROM purchase JOIN account ON account.id = account_id`);
    await assert.rejects(attempt(true), /a deadlock/);
    await request.flush();
    assert.deepEqual(await state(), ["open 1 100 3 1"]);
    await attempt(false);
    assert.deepEqual(await state(), ["open paid 2 90 5 2"]);
  });
}

program("the number of queries does not grow with the entities", async (request) => {
  await rival("INSERT INTO line (id, cents, purchase_id) SELECT generate_series(3, 100), 1, 1");
  await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  queries = [];
  await claimed(request);
  assert.equal(queries.filter((line) => /from "(purchase|line)"/.test(line)).length, 3);
});
