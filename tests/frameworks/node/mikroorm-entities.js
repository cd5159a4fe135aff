"use strict";
// mikroorm-entities.js URL: programs that load entities, and use them after a claim. A rival is another lock holder.
const assert = require("node:assert/strict");
const { after, before, beforeEach, describe, test } = require("node:test");
const { setImmediate } = require("node:timers/promises");
const { EntitySchema, MikroORM, RequestContext, ref, serialize, wrap } = require("@mikro-orm/postgresql");
const { claim } = require("fencelock");

const LOCK = { name: "purchase/1", token: 7 };
const number = { type: "integer" }, id = { ...number, primary: true }, text = { type: "text", nullable: true };
const Account = new EntitySchema({ name: "Account", properties: { id: { type: "bigint", primary: true }, balance: number } });
const Tag = new EntitySchema({ name: "Tag", properties: { id } });
const Song = new EntitySchema({ name: "Song", properties: { id, albums: { kind: "m:n", entity: () => Album, mappedBy: "songs" } } });
const Album = new EntitySchema({
  name: "Album",
  properties: {
    id, notes: { ...text, lazy: true, ref: true },
    songs: { kind: "m:n", entity: () => Song, owner: true, inversedBy: "albums", fixedOrder: true },
  },
});
const Stock = new EntitySchema({ name: "Stock", properties: { shop: id, article: id, count: number } });
const Card = new EntitySchema({
  name: "Card", discriminatorColumn: "kind", discriminatorValue: "plain", properties: { id, kind: text, cents: number },
});
const GiftCard = new EntitySchema({ name: "GiftCard", extends: Card, discriminatorValue: "gift", properties: {} });
const Order = new EntitySchema({
  name: "Order", tableName: "orders",
  properties: { id, parcel: { kind: "1:1", entity: () => Parcel, owner: true, inversedBy: "order", nullable: true, orphanRemoval: true } },
});
const Parcel = new EntitySchema({ name: "Parcel", properties: { id, order: { kind: "1:1", entity: () => Order, mappedBy: "parcel" } } });
class Ticket {
  #state;
  get state() { return this.#state; }
  set state(state) { this.#state = state; }
  close() { this.#state = "closed"; }
}
const Tickets = new EntitySchema({ class: Ticket, forceConstructor: true, properties: { id, state: { ...text, accessor: true } } });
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
const ROWS = `TRUNCATE account, tag, stock, card, line, purchase, purchase_tags; INSERT INTO card VALUES (1, 'gift', 50);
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
    clientUrl: process.argv[2], entities: [Account, Tag, Stock, Card, GiftCard, Order, Parcel, Line, Purchase, Tickets, Song, Album],
    debug: ["query"], logger: (line) => queries.push(line),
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

const CHANGES = {
  state: (purchase) => { purchase.state = "paid"; },
  details: (purchase) => { purchase.details.a = 2; },
  terms: (purchase) => { purchase.terms = "new"; },
  balance: (purchase) => { purchase.account.balance -= 10; },
  account: (purchase, em) => { purchase.account = em.getReference(Account, 2n); },
  cents: (purchase) => { purchase.lines[0].cents++; },
  tags: (purchase, em) => { purchase.tags.add(em.getReference(Tag, 2)); },
};
const everything = () => stored(`SELECT state, details::text, terms, account_id, (SELECT sum(balance) FROM account) AS a,
  (SELECT sum(cents) FROM line) AS b, (SELECT count(*) FROM purchase_tags) FROM purchase`);
const refusalOf = (property) => ({
  name: "FenceError", reason: "DETACHED_ENTITY", message: new RegExp(`'${property}'.*load the entity again after the claim`),
});
const ROLLED_BACK = { reason: "DETACHED_ENTITY", message: /rolled back.*correct that transaction/ };

for (const [property, change] of Object.entries(CHANGES)) {
  for (const loadsCopy of [false, true]) {
    program(`a change of an earlier entity's ${property} is refused ${loadsCopy ? "with" : "without"} a copy`, async (request) => {
      const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING), earlier = await everything();
      await assert.rejects(claimed(request, async (em) => {
        if (loadsCopy) (await em.findOneOrFail(Purchase, 1, EVERYTHING)).account.balance = 1;
        change(purchase, em);
      }), refusalOf(property));
      assert.deepEqual(await everything(), earlier);
    });
  }

  program(`the request does not save a refused change of ${property} without its transaction`, async (request) => {
    const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING), earlier = await everything();
    await assert.rejects(claimed(request, (em) => change(purchase, em)), refusalOf(property));
    for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(request.flush(), ROLLED_BACK);
    await assert.rejects(request.transactional(() => {}), ROLLED_BACK);
    assert.deepEqual(await everything(), earlier);
    await claimed(orm.em.fork(), async (em) => change(await em.findOneOrFail(Purchase, 1, EVERYTHING), em));
    assert.notDeepEqual(await everything(), earlier);
  });

  for (const changed of ["earlier entity", "returned copy"]) {
    program(`a change of the ${changed}'s ${property} after the transaction is saved by the request`, async (request) => {
      const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING), earlier = await everything();
      const copy = await claimed(request, (em) => {
        em.create(Stock, { shop: 2, article: 1, count: 1 });
        return em.findOneOrFail(Purchase, 1, EVERYTHING);
      });
      change(changed === "returned copy" ? copy : purchase, request);
      await request.flush();
      assert.notDeepEqual(await everything(), earlier);
    });
  }
}

// In a request context, MikroORM gives these changes to the current transaction, whichever manager has loaded the owner.
for (const [name, change, lines] of [
  ["removal from", ({ lines }) => lines.remove(lines.find((line) => line.id === 1)), ["2"]],
  ["addition to", ({ lines }, em) => lines.add(em.create(Line, { id: 3, cents: 30 }, { persist: false })), ["1", "2", "3"]],
]) {
  const storedLines = () => stored("SELECT id FROM line ORDER BY id");

  program(`the ${name} an earlier one-to-many collection is saved or refused`, async (request) => {
    const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING), changing = claimed(request, (em) => change(purchase, em));
    await (request === orm.em ? changing : assert.rejects(changing, refusalOf("lines")));
    assert.deepEqual(await storedLines(), request === orm.em ? lines : ["1", "2"]);
  });

  for (const changed of ["earlier entity", "returned copy"]) {
    program(`the ${name} the ${changed}'s collection after the transaction is saved`, async (request) => {
      const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
      const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, EVERYTHING));
      change(changed === "returned copy" ? copy : purchase, request);
      await request.flush();
      assert.deepEqual(await storedLines(), lines);
    });
  }
}

for (const [property, change] of [["balance", ({ account }) => { account.balance = 5; }], ["tags", CHANGES.tags]]) {
  program(`a change of the ${property} of an unloaded reference or collection is refused`, async (request) => {
    const purchase = await request.findOneOrFail(Purchase, 1);
    await assert.rejects(claimed(request, (em) => change(purchase, em)), refusalOf(property));
  });
}

program("persist() does not write a value that was computed from an outdated one", async (request) => {
  const account = await request.findOneOrFail(Account, 1n);
  await rival("UPDATE account SET balance = 50");
  await assert.rejects(claimed(request, (em) => {
    account.balance -= 10;
    em.persist(account);
  }), refusalOf("balance"));
});

for (const [name, save] of Object.entries({
  "a cascade": (em, purchase) => em.create(Line, { id: 3, cents: 0, purchase }),
  "persist()": (em, purchase) => em.persist(purchase),
})) {
  program(`${name} does not save a refused change in a fork, or after clear()`, async (request) => {
    const purchase = await request.findOneOrFail(Purchase, 1);
    await assert.rejects(claimed(request, () => CHANGES.state(purchase)), refusalOf("state"));
    for (const forks of [true, false]) {
      request.clear();
      const em = forks ? request.fork() : request;
      save(em, purchase);
      await assert.rejects(em.flush(), ROLLED_BACK);
      assert.deepEqual(await stored("SELECT state FROM purchase"), ["open"]);
    }
  });
}

for (const claimsAll of [true, false]) {
  program(`a job that clears its manager after a refusal commits no half of ${claimsAll ? "a claimed" : "another"} item`, async (request) => {
    await rival("INSERT INTO line (id, cents, purchase_id) VALUES (3, 30, 1)");
    const reasons = [], pay = (line) => (em) => {
      line.cents = 0;
      return em.execute("INSERT INTO stock VALUES (2, ?, 1)", [line.id]);
    };
    const lines = await request.findAll(Line, { orderBy: { id: "asc" } });
    for (const line of [lines[0], ...lines]) { // The first item is retried.
      await (claimsAll || line.id === 1 ? claimed(request, pay(line)) : request.transactional(pay(line))).catch((error) => {
        reasons.push(error.reason);
        request.clear();
      });
    }
    assert.deepEqual(reasons, Array(4).fill("DETACHED_ENTITY"));
    assert.deepEqual(await stored("SELECT count(*) FROM stock WHERE shop = 2"), ["0"]);
    await claimed(request.fork(), async (em) => pay(await em.findOneOrFail(Line, 2))(em));
    assert.deepEqual(await stored("SELECT sum(cents), (SELECT count(*) FROM stock WHERE shop = 2) FROM line"), ["40 1"]);
  });
}

program("concurrent flushes of a request all fail after a refusal", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await assert.rejects(claimed(request, () => CHANGES.state(purchase)), refusalOf("state"));
  const [first, second] = [request.flush(), request.flush()].map((flush) => flush.catch((error) => error.reason));
  assert.equal(await first, "DETACHED_ENTITY");
  assert.equal(await Promise.race([second, setImmediate("no answer")]), "DETACHED_ENTITY");
});

program("refresh() of the refused entity does not let the request save the rest of the work", async (request) => {
  const [first, second] = await request.findAll(Line, { orderBy: { id: "asc" } });
  await assert.rejects(claimed(request, () => { first.cents = second.cents = 0; }), refusalOf("cents"));
  await assert.rejects(request.refresh(first), ROLLED_BACK);
  await assert.rejects(request.flush(), ROLLED_BACK);
  assert.deepEqual(await stored("SELECT cents FROM line ORDER BY id"), ["10", "20"]);
});

program("a new entity can refer to an earlier one", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  await claimed(request, (em) => { em.create(Line, { id: 3, cents: 30, purchase }); });
  assert.deepEqual(await stored("SELECT id FROM line ORDER BY id"), ["1", "2", "3"]);
});

program("a second claim still refuses a change from before the first, even if the error is caught", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await assert.rejects(claimed(request, async (em) => {
    await claim(em, LOCK);
    purchase.state = "paid";
    await assert.rejects(em.flush(), refusalOf("state"));
  }), ROLLED_BACK);
});

for (const property of ["state", "account", "tags"]) {
  program(`a change of a returned copy's ${property} is saved if the request has loaded only the purchase`, async (request) => {
    await request.findOneOrFail(Purchase, 1);
    const earlier = await everything();
    const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["tags"] }));
    CHANGES[property](copy, request);
    await request.flush();
    assert.notDeepEqual(await everything(), earlier);
  });
}

const USES = {
  "JSON.stringify()": (em, purchase) => JSON.stringify(purchase),
  "serialize()": (em, purchase) => serialize(purchase, { populate: ["lines"] }),
  "a spread": (em, purchase) => Object.keys({ ...purchase }).sort(),
  "assign()": (em, purchase) => em.assign(purchase, { state: "paid", tags: [2] }).state,
  "assign() of another entity": (em, purchase) => em.assign(purchase.lines[0], { purchase, cents: 1 }).cents,
  "an assignment": (em, purchase) => JSON.stringify(Object.assign(em.create(Line, { id: 3, cents: 1 }, { partial: true }), { purchase })),
  "a condition": async (em, purchase) => [await em.count(Line, { purchase }), await em.count(Line, { purchase: { $in: [purchase] } })],
  "a query builder": (em, purchase) => em.createQueryBuilder(Line).where({ purchase }).getCount(),
  "nativeUpdate()": (em, purchase) => em.nativeUpdate(Line, { id: 1 }, { purchase, cents: 1 }),
  "insert()": (em, purchase) => em.insert(Line, { id: 3, cents: 1, purchase }),
  "upsert() of another entity": async (em, purchase) => (await em.upsert(Line, { id: 3, cents: 1, purchase })).cents,
  "upsert()": async (em, purchase) => (await em.upsert(Object.assign(purchase, { state: "paid" }))).state,
  "merge()": (em, purchase) => em.fork().merge(purchase).state,
  "populate()": async (em, purchase) => (await em.populate(purchase, ["terms", "tags"])).terms,
  "refresh()": async (em, purchase) => (await em.refresh(Object.assign(purchase, { state: "paid" }))).state,
  "remove()": (em, purchase) => void em.remove(purchase),
  "ref()": async (em, purchase) => [(await ref(purchase).load()).state, (await purchase.payer.load()).balance],
  "wrap()": (em, purchase) => wrap(purchase).toObject(),
};
for (const [name, use] of Object.entries(USES)) {
  test(`a returned copy works in ${name} as it does without the claim`, async () => {
    const outcomes = [];
    for (const claims of [false, true]) {
      const request = orm.em.fork();
      await rival(ROWS);
      await request.findOneOrFail(Purchase, 1);
      const copy = await request.transactional(async (em) => {
        if (claims) await claim(em, LOCK);
        return em.findOneOrFail(Purchase, 1, { populate: ["lines"], orderBy: { lines: { id: "asc" } } });
      });
      outcomes.push([await use(request, copy), await request.flush(), await everything()]);
    }
    assert.deepEqual(outcomes[1], outcomes[0]);
  });
}

program("a change of a returned collection is saved", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  const { tags } = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["tags"] }));
  tags.add(request.getReference(Tag, 2));
  await request.flush();
  assert.deepEqual([tags[1].id, tags.length, idsOf(purchase.tags)], [2, 2, [1, 2]]);
  assert.deepEqual(await stored("SELECT count(*) FROM purchase_tags"), ["2"]);
});

program("a change of an entity is saved after its deletion was rolled back", async (request) => {
  const account = await request.findOneOrFail(Account, 2n);
  await assert.rejects(claimed(request, async (em) => {
    await em.remove(await em.findOneOrFail(Account, 2n)).flush();
    throw new Error("a deadlock");
  }), /a deadlock/);
  account.balance = 1;
  await request.flush();
  assert.deepEqual(await stored("SELECT balance FROM account WHERE id = 2"), ["1"]);
});

program("the request keeps the work of two concurrent transactions on one row", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  const loaded = Promise.withResolvers(), resumed = Promise.withResolvers();
  const slow = request.transactional(async (em) => {
    await claim(em, { name: "note/1", token: 7 });
    const copy = await em.findOneOrFail(Purchase, 1, EVERYTHING).finally(loaded.resolve);
    await resumed.promise;
    copy.note = "sent";
    copy.tags.remove(copy.tags[0]);
  });
  await loaded.promise;
  await claimed(request, async (em) => {
    const copy = await em.findOneOrFail(Purchase, 1, EVERYTHING);
    copy.state = "paid";
    copy.tags.add(em.getReference(Tag, 2));
  }).finally(resumed.resolve);
  await slow;
  assert.deepEqual([purchase.state, purchase.note, idsOf(purchase.tags)], ["paid", "sent", [2]]);
});

program("an edit of a JSON value after the commit is saved once, and the copy does not overwrite it", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  purchase.details.b = 2;
  purchase.details = { ...purchase.details, c: 3 };
  await request.flush();
  assert.deepEqual(await stored("SELECT details::text FROM purchase"), ['{"a": 1, "b": 2, "c": 3}']);
});

program("reading a row again after the commit keeps its one-to-one relation", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  const order = await request.findOneOrFail(Order, 1, { populate: ["parcel"] });
  await claimed(request, (em) => em.findOneOrFail(Order, 1, { populate: ["parcel"] }));
  await request.refresh(order);
  request.create(Tag, { id: 3 });
  await request.flush();
  assert.deepEqual(await stored("SELECT parcel_id, (SELECT count(*) FROM parcel) FROM orders"), ["1 1"]);
});

program("the request no longer links a one-to-one target that the transaction has replaced", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  const parcel = await request.findOneOrFail(Parcel, 1, { populate: ["order"] }), { order } = parcel;
  await claimed(request, async (em) => {
    (await em.findOneOrFail(Order, 1, { populate: ["parcel"] })).parcel = em.create(Parcel, { id: 2 });
  });
  assert.deepEqual([parcel.order, order.parcel.id], [null, 2]);
  await request.findAll(Parcel, { populate: ["order"] });
  await request.flush();
  assert.deepEqual(await stored("SELECT parcel_id, (SELECT sum(id) FROM parcel) FROM orders"), ["2 2"]);
});

program("reading a collection again after the commit is no change of the copy", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  await claimed(request, async (em) => { (await em.findOneOrFail(Purchase, 1, { populate: ["lines"] })).state = "paid"; });
  (await request.findOneOrFail(Purchase, 1, { populate: ["lines"] })).note = "sent";
  await request.flush();
  assert.deepEqual(await stored("SELECT state, note, (SELECT count(*) FROM line) FROM purchase"), ["paid sent 2"]);
});

program("a reference that a commit has filled writes back no outdated value", async (request) => {
  const purchase = request.getReference(Purchase, 1), card = request.getReference(Card, 1);
  await claimed(request, async (em) => [await em.findOneOrFail(Purchase, 1), await em.findOneOrFail(Card, 1)]);
  await rival("UPDATE purchase SET state = 'paid'; UPDATE card SET cents = 0");
  purchase.note = "sent";
  await request.flush();
  assert.deepEqual(await stored(`SELECT state, note, cents FROM purchase, card WHERE card.id = ${card.id}`), ["paid sent 0"]);
});

for (const [name, save] of Object.entries({
  "persist()": (em, purchase) => em.persist(purchase),
  "a cascade": (em, purchase) => em.create(Line, { id: 3, cents: 0, purchase }),
})) {
  program(`${name} in another manager saves a change of a returned copy`, async (request) => {
    await request.findOneOrFail(Purchase, 1);
    const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1)), other = request.fork();
    copy.state = "paid";
    save(other, copy);
    await other.flush();
    await request.flush();
    assert.deepEqual(await stored("SELECT state FROM purchase"), ["paid"]);
  });
}

program("an outer transaction saves a change of a copy that a savepoint has returned", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  await request.transactional(async (outer) => {
    (await claimed(outer, (em) => em.findOneOrFail(Purchase, 1))).state = "paid";
  });
  assert.deepEqual(await stored("SELECT state FROM purchase"), ["paid"]);
});

program("the request removes a copy that a savepoint has returned", async (request) => {
  const manager = request.fork({ freshEventManager: true }), purchase = await manager.findOneOrFail(Purchase, 1, EVERYTHING);
  const copy = await manager.transactional((outer) => claimed(outer, (em) => em.findOneOrFail(Line, 1)));
  await manager.remove(copy).flush();
  await manager.flush();
  assert.deepEqual([idsOf(purchase.lines), await stored("SELECT id FROM line")], [[2], ["2"]]);
});

program("an outer transaction does not save a change that a savepoint has refused", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await assert.rejects(request.fork({ clear: false, freshEventManager: true }).transactional(async (outer) => {
    await assert.rejects(claimed(outer, () => CHANGES.state(purchase)), refusalOf("state"));
  }), ROLLED_BACK);
  assert.deepEqual(await stored("SELECT state FROM purchase"), ["open"]);
});

program("a change of an item that an earlier collection loads after the claim is saved or refused", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  const changing = claimed(request, async () => { for (const line of await purchase.lines.loadItems()) line.cents = 0; });
  await (request === orm.em ? changing : assert.rejects(changing, refusalOf("cents")));
  assert.deepEqual(await stored("SELECT sum(cents) FROM line"), [request === orm.em ? "0" : "30"]);
});

program("the next claimed transaction refuses a change of a returned copy", async (request) => {
  await request.findOneOrFail(Account, 1n);
  const copy = await claimed(request, (em) => em.findOneOrFail(Account, 1n));
  await assert.rejects(claimed(request, () => { copy.balance = 1; }), refusalOf("balance"));
});

program("with begin() and commit(), a change after the transactions is refused", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  for (let i = 0; i < 2; i++) {
    await request.begin();
    await claim(request, LOCK);
    await request.commit();
  }
  purchase.state = "paid";
  await assert.rejects(request.flush(), refusalOf("state"));
});

program("the transaction reads current rows, and no outdated value is written back", async (request) => {
  await request.findOneOrFail(Purchase, 1, EVERYTHING);
  await rival("UPDATE account SET balance = 50; UPDATE purchase SET terms = 'new'; DELETE FROM line WHERE id = 1");
  await claimed(request, async (em) => {
    const purchase = await em.findOneOrFail(Purchase, 1, EVERYTHING);
    assert.deepEqual([purchase.terms, idsOf(purchase.lines), await em.findOne(Line, 1)], ["new", [2], null]);
    purchase.account.balance -= 10;
  });
  await request.flush();
  assert.deepEqual(await stored("SELECT balance, terms, (SELECT sum(id) FROM line) FROM account, purchase WHERE account.id = 1"),
    ["40 new 2"]);
});

for (const claims of [true, false]) {
  const title = (name) => (claims ? name : `control without a claim: ${name}`);
  const transact = (request, work) => (claims ? claimed(request, work) : request.transactional(work));

  program(title("concurrent transactions of a request keep each other's changes"), async (request) => {
    await request.findAll(Account);
    const begun = Promise.withResolvers(), secondHasClaimed = Promise.withResolvers(), firstHasEnded = Promise.withResolvers();
    // The second claim waits for this transaction, so it ends while the first transaction has an unflushed change.
    const blocker = orm.em.fork(), lock = { name: "account/2", token: 7 };
    await blocker.begin();
    await claim(blocker, lock);
    await Promise.all([
      transact(request, async (em) => {
        await begun.promise;
        (await em.findOneOrFail(Account, 1n)).balance = 0;
        await blocker.commit();
        await secondHasClaimed.promise;
      }).finally(firstHasEnded.resolve),
      request.transactional(async (em) => {
        begun.resolve();
        await Promise.resolve(claims && claim(em, lock)).finally(secondHasClaimed.resolve);
        await firstHasEnded.promise; // The first transaction is now merged into the entities that this one has detached.
        (await em.findOneOrFail(Account, 2n)).balance = 0;
      }, { flushMode: "commit" }), // Otherwise, a query could flush the first transaction's change, depending on timing.
    ]);
    assert.deepEqual(await stored("SELECT balance FROM account"), ["0", "0"]);
  });

  program(title("eight concurrent payments of a request's list are all marked"), async (request) => {
    await rival("INSERT INTO line (id, cents, purchase_id) SELECT generate_series(3, 8), 1, 1");
    const due = await request.findAll(Line, { populate: ["purchase"] });
    await Promise.all(due.map(({ id }) => request.transactional(async (em) => {
      if (claims) await claim(em, { name: `line/${id}`, token: 7 });
      (await em.findOneOrFail(Line, id)).cents = 0;
      await em.execute("INSERT INTO stock VALUES (2, ?, 1)", [id]);
    })));
    assert.deepEqual(await stored("SELECT sum(cents), (SELECT count(*) FROM stock WHERE shop = 2) FROM line"), ["0 8"]);
  });

  program(title("an entity from before the transaction can be compared with the current row"), async (request) => {
    const shown = await request.findOneOrFail(Line, 1);
    await rival("UPDATE line SET cents = 900");
    await request.transactional(async (em) => {
      if (claims) await claim(em, LOCK);
      assert.deepEqual([shown.cents, (await em.findOneOrFail(Line, 1)).cents], [10, 900]);
    }, { clear: !claims });
  });

  program(title("a job does not read its whole list again for each item"), async (request) => {
    const lines = await request.findAll(Line);
    queries = [];
    for (const { id } of lines) await transact(request, async (em) => { (await em.findOneOrFail(Line, id)).cents = 0; });
    assert.deepEqual(queries.filter((line) => /select .* from "line"/.test(line) && !line.includes("limit")), []);
    assert.deepEqual(await stored("SELECT sum(cents) FROM line"), ["0"]);
  });
}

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

program("a collection that the request has filtered keeps its items", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"], populateWhere: { lines: { cents: 20 } } });
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["lines"] }));
  assert.deepEqual(idsOf(purchase.lines), [2]);
});

program("a filter of the transaction takes no item from the request's collection", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["lines"], populateWhere: { lines: { cents: 20 } } }));
  assert.deepEqual(idsOf(purchase.lines), [1, 2]);
});

program("the request sees that the transaction has replaced a collection without loading it", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["tags"] });
  await claimed(request, async (em) => (await em.findOneOrFail(Purchase, 1)).tags.set([em.getReference(Tag, 2)]));
  assert.deepEqual(idsOf(purchase.tags), [2]);
});

program("the events of a copy can be published after the commit", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const transaction = await claimed(request, async (em) => {
    Object.assign(await em.findOneOrFail(Purchase, 1), { state: "paid", events: ["paid"] });
    return em;
  });
  assert.deepEqual(transaction.getUnitOfWork().getIdentityMap().values().flatMap(({ events = [] }) => events), ["paid"]);
});

program("a returned copy can be assigned to a relation with a Ref", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1), account = await request.findOneOrFail(Account, 2n);
  wrap(purchase).assign({ payer: await claimed(request, (em) => em.findOneOrFail(Account, 2n)) });
  await request.flush();
  assert.equal(await purchase.payer.load(), account);
  assert.deepEqual(await stored("SELECT payer_id FROM purchase"), ["2"]);
});

program("a method of a returned copy can change a private field", async (request) => {
  await rival("TRUNCATE ticket; INSERT INTO ticket VALUES (1, 'open')");
  await request.findOneOrFail(Ticket, 1);
  (await claimed(request, (em) => em.findOneOrFail(Ticket, 1))).close();
  await request.flush();
  assert.deepEqual(await stored("SELECT state FROM ticket"), ["closed"]);
});

program("a returned copy lacks an item that a rival has deleted", async (request) => {
  await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await rival("DELETE FROM line WHERE id = 2; INSERT INTO line VALUES (3, 30, 1)");
  const [copy, ...lines] = await claimed(request, async (em) => [
    await em.findOneOrFail(Purchase, 1, { populate: ["lines"] }), ...await em.find(Line, {}),
  ]);
  for (const purchase of [copy, ...lines.map((line) => line.purchase)]) assert.deepEqual(idsOf(purchase.lines).toSorted(), [1, 3]);
});

program("a returned copy keeps its own order, and the changes of that collection are saved", async (request) => {
  await rival("INSERT INTO purchase_tags VALUES (1, 2)");
  const sorted = (id) => ({ populate: ["lines", "tags"], populateOrderBy: { lines: { id }, tags: { id } } });
  const purchase = await request.findOneOrFail(Purchase, 1, sorted("asc"));
  const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, sorted("desc")));
  assert.deepEqual([idsOf(copy.lines), idsOf(copy.tags), idsOf(purchase.lines)], [[2, 1], [2, 1], [1, 2]]);
  copy.lines.remove(copy.lines[0]);
  copy.tags.remove(copy.tags[0]);
  request.create(Line, { id: 3, cents: 30, purchase: copy });
  await request.flush();
  assert.deepEqual(await stored("SELECT id FROM line ORDER BY id"), ["1", "3"]);
  assert.deepEqual(await stored("SELECT tag_id FROM purchase_tags"), ["1"]);
});

program("a transaction that begins empty gives the request what it has read", async (request) => {
  await request.findOneOrFail(Account, 1n);
  await rival("UPDATE account SET balance = 500");
  const account = await request.transactional(async (em) => {
    await claim(em, LOCK);
    return em.findOneOrFail(Account, 1n);
  }, { clear: true });
  assert.equal(account.balance, 500);
});

for (const isLoaded of [false, true]) {
  program(`concurrent transactions return their own atomic updates of ${isLoaded ? "a loaded" : "an unknown"} row`, async (request) => {
    if (isLoaded) await request.findOneOrFail(Account, 1n);
    const increment = async () => (await claimed(request, async (em) => {
      await em.execute("UPDATE account SET balance = balance + 1 WHERE id = 1");
      return em.findOneOrFail(Account, 1n);
    })).balance;
    assert.equal(Math.max(...await Promise.all([increment(), increment(), increment()])), 103);
  });
}

const ALBUM = `TRUNCATE album, song, album_songs; INSERT INTO album VALUES (1, 'live'); INSERT INTO song VALUES (1), (2), (3);
  INSERT INTO album_songs (album_id, song_id) VALUES (1, 1), (1, 2)`;
const changeSongs = (request, change) => claimed(request, async (em) => {
  const album = await em.findOneOrFail(Album, 1, { populate: ["songs"] });
  album.songs.set(change(album.songs.getItems()));
  return album;
});

program("an item that the transaction has removed from a two-way collection stays removed", async (request) => {
  await rival(ALBUM);
  assert.deepEqual(idsOf((await changeSongs(request, (songs) => songs.slice(1))).songs), [2]);
});

program("the request continues with the fixed order that the transaction has stored", async (request) => {
  await rival(ALBUM);
  await request.findOneOrFail(Album, 1, { populate: ["songs"] });
  (await changeSongs(request, (songs) => songs.toReversed())).songs.add(request.getReference(Song, 3));
  await request.flush();
  assert.deepEqual(await stored("SELECT song_id FROM album_songs ORDER BY id"), ["2", "1", "3"]);
});

program("a lazy value that only the request has loaded stays loaded", async (request) => {
  await rival(ALBUM);
  const album = await request.findOneOrFail(Album, 1, { populate: ["notes"] });
  await claimed(request, (em) => em.findOneOrFail(Album, 1));
  assert.equal(album.notes.$, "live");
});

program("an item that the transaction only reads does not join the request's collection", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await rival("INSERT INTO line VALUES (3, 30, 1)");
  await claimed(request, (em) => em.find(Line, {}));
  assert.deepEqual(idsOf(purchase.lines), [1, 2]);
});

program("an item that the transaction has removed is stored once when the request assigns it again", async (request) => {
  await rival(ALBUM);
  await request.findOneOrFail(Album, 1, { populate: ["songs"] });
  wrap(await changeSongs(request, (songs) => songs.slice(1))).assign({ songs: [1] });
  await request.flush();
  assert.deepEqual(await stored("SELECT song_id FROM album_songs"), ["1"]);
});
