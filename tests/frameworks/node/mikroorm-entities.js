"use strict";
// mikroorm-entities.js URL: programs that load entities, and use them after a claim. A rival is another lock holder.
const assert = require("node:assert/strict");
const { after, before, beforeEach, describe, test } = require("node:test");
const { setImmediate } = require("node:timers/promises");
const { queryObjects } = require("node:v8");
const { EntitySchema, MikroORM, RequestContext } = require("@mikro-orm/postgresql");
const { claim } = require("fencelock");

const LOCK = { name: "purchase/1", token: 7 };
const number = { type: "integer" }, id = { ...number, primary: true }, text = { type: "text", nullable: true };
const Account = new EntitySchema({ name: "Account", properties: { id: { type: "bigint", primary: true }, balance: number } });
const Member = new EntitySchema({
  name: "Member",
  properties: {
    id, email: { ...text, unique: true }, log: { type: "json" }, version: { ...number, version: true },
    edits: { ...number, default: 0, onUpdate: (member) => member.edits + 1 },
  },
});
const Tag = new EntitySchema({ name: "Tag", properties: { id } });
const Stock = new EntitySchema({ name: "Stock", properties: { shop: id, article: id, count: number } });
const Card = new EntitySchema({
  name: "Card", discriminatorColumn: "kind", discriminatorValue: "plain", properties: { id, kind: text, cents: number },
});
const GiftCard = new EntitySchema({ name: "GiftCard", extends: Card, discriminatorValue: "gift", properties: {} });
const Order = new EntitySchema({
  name: "Order", tableName: "orders",
  properties: { id, parcel: { kind: "1:1", entity: () => Parcel, owner: true, inversedBy: "order", nullable: true, orphanRemoval: true } },
});
const Parcel = new EntitySchema({
  name: "Parcel", properties: { id, weight: { ...number, default: 5 }, order: { kind: "1:1", entity: () => Order, mappedBy: "parcel" } },
});
const Prize = new EntitySchema({ name: "Prize", discriminatorColumn: "kind", discriminatorValue: "plain", properties: { id, cents: number } });
const Medal = new EntitySchema({ name: "Medal", extends: Prize, discriminatorValue: "medal", properties: {} });
const Shelf = new EntitySchema({ name: "Shelf", properties: { id, books: { kind: "1:m", entity: () => Book, mappedBy: "shelf" } } });
const Book = new EntitySchema({
  name: "Book",
  properties: {
    id, shelf: { kind: "m:1", entity: () => Shelf, nullable: true, deleteRule: "set null" },
    prize: { kind: "m:1", entity: () => Prize, nullable: true },
  },
});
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
const ROWS = `TRUNCATE account, member, tag, stock, card, line, purchase, purchase_tags; INSERT INTO card VALUES (1, 'gift', 50);
  INSERT INTO member (id, email, log) VALUES (1, 'a', '[]'), (2, 'b', '[]');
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
    clientUrl: process.argv[2],
    entities: [Account, Member, Tag, Stock, Card, GiftCard, Order, Parcel, Prize, Medal, Shelf, Book, Line, Purchase],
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
const refusalOfCopy = (property) => ({ reason: "DETACHED_ENTITY", message: new RegExp(`copy.*'${property}'.*query the entity again`) });
const unsafeTo = (write) => ({ reason: "DETACHED_ENTITY", message: new RegExp(`would ${write}.*call em.clear\\(\\)`) });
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

  // The request's entity would keep its account, so that change of a copy is refused (see below).
  for (const changed of property === "account" ? ["earlier entity"] : ["earlier entity", "returned copy"]) {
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
    program(`the ${name} the ${changed}'s collection after the transaction is saved or refused`, async (request) => {
      const purchase = await request.findOneOrFail(Purchase, 1, EVERYTHING);
      const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, EVERYTHING));
      const isRefused = name === "removal from", refusal = changed === "returned copy" ? refusalOfCopy("lines") : unsafeTo("delete Line 1");
      change(changed === "returned copy" ? copy : purchase, request);
      await (isRefused ? assert.rejects(request.flush(), refusal) : request.flush());
      assert.deepEqual(await storedLines(), isRefused ? ["1", "2"] : lines);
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

// Above, a cascade reaches the copy through the lines that the request has loaded. Here, the request has only the purchase.
for (const property of ["state", "account", "tags"]) {
  program(`a change of a returned copy's ${property} that nothing would save is refused`, async (request) => {
    await request.findOneOrFail(Purchase, 1);
    const earlier = await everything();
    const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["tags"] }));
    CHANGES[property](copy, request);
    await assert.rejects(request.flush(), refusalOfCopy(property));
    assert.deepEqual(await everything(), earlier);
  });
}

program("an edit of a JSON value after the commit is saved once, and the copy does not overwrite it", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  purchase.details.b = 2;
  purchase.details = { ...purchase.details, c: 3 };
  await request.flush();
  assert.deepEqual(await stored("SELECT details::text FROM purchase"), ['{"a": 1, "b": 2, "c": 3}']);
});

program("reading a row again after the commit does not clear its one-to-one relation", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  const order = await request.findOneOrFail(Order, 1, { populate: ["parcel"] });
  await claimed(request, (em) => em.findOneOrFail(Order, 1, { populate: ["parcel"] }));
  await request.refresh(order);
  request.create(Tag, { id: 3 });
  await assert.rejects(request.flush(), { reason: "DETACHED_ENTITY", message: /call em.clear/ });
  assert.deepEqual(await stored("SELECT parcel_id, (SELECT count(*) FROM parcel) FROM orders"), ["1 1"]);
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

program("an outer transaction refuses a change of a copy that a savepoint has returned", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  await assert.rejects(request.transactional(async (outer) => {
    (await claimed(outer, (em) => em.findOneOrFail(Purchase, 1))).state = "paid";
  }), refusalOfCopy("state"));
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

program("the events of a copy can be published after the commit", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const transaction = await claimed(request, async (em) => {
    Object.assign(await em.findOneOrFail(Purchase, 1), { state: "paid", events: ["paid"] });
    return em;
  });
  assert.deepEqual(transaction.getUnitOfWork().getIdentityMap().values().flatMap(({ events = [] }) => events), ["paid"]);
});

program("a returned copy lacks an item that a rival has deleted", async (request) => {
  await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await rival("DELETE FROM line WHERE id = 2; INSERT INTO line VALUES (3, 30, 1)");
  const [copy, ...lines] = await claimed(request, async (em) => [
    await em.findOneOrFail(Purchase, 1, { populate: ["lines"] }), ...await em.find(Line, {}),
  ]);
  for (const purchase of [copy, ...lines.map((line) => line.purchase)]) assert.deepEqual(idsOf(purchase.lines).toSorted(), [1, 3]);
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

program("an item that the transaction only reads does not join the request's collection", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await rival("INSERT INTO line VALUES (3, 30, 1)");
  await claimed(request, (em) => em.find(Line, {}));
  assert.deepEqual(idsOf(purchase.lines), [1, 2]);
});

program("after clear(), the request continues with a one-to-one relation that the transaction has replaced", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  await request.findOneOrFail(Parcel, 1, { populate: ["order"] });
  await claimed(request, async (em) => {
    (await em.findOneOrFail(Order, 1, { populate: ["parcel"] })).parcel = em.create(Parcel, { id: 2 });
  });
  request.clear();
  (await request.findOneOrFail(Order, 1, { populate: ["parcel"] })).parcel = request.create(Parcel, { id: 3 });
  await request.flush();
  assert.deepEqual(await stored("SELECT parcel_id, (SELECT sum(id) FROM parcel) FROM orders"), ["3 3"]);
});

for (const readsAgain of [false, true]) {
  const title = "a change of an entity that the transaction has loaded before its claim is refused";
  program(`${title} ${readsAgain ? "beside" : "without"} a newer object`, async (request) => {
    const account = await request.transactional(async (em) => {
      const loaded = await em.findOneOrFail(Account, 1n);
      await claim(em, LOCK);
      await em.findOneOrFail(Tag, 1);
      await em.execute("UPDATE account SET balance = 70 WHERE id = 1");
      return loaded;
    });
    if (readsAgain) assert.equal((await request.findOneOrFail(Account, 1n)).balance, 70);
    account.balance = 0;
    await assert.rejects(request.flush(), refusalOfCopy("balance"));
    request.clear();
    await request.flush();
  });
}

program("a transaction can create a row again that it has loaded before its claim, and that a rival has deleted", async (request) => {
  await request.transactional(async (em) => {
    await em.findOneOrFail(Tag, 2);
    await rival("DELETE FROM tag WHERE id = 2");
    await claim(em, LOCK);
    await em.flush();
    em.create(Tag, { id: 2 });
  });
  assert.deepEqual(await stored("SELECT id FROM tag ORDER BY id"), ["1", "2"]);
});

program("a job can read a collection between its claimed transactions", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  for (let round = 0; round < 3; round++) {
    await claimed(request, async (em) => {
      for (const line of (await em.findOneOrFail(Purchase, 1, { populate: ["lines"] })).lines) line.cents++;
    });
    await purchase.lines.load();
    await request.flush();
  }
  assert.deepEqual(await stored("SELECT sum(cents) FROM line"), ["36"]);
});

program("a row that the transaction has loaded before its claim, and then deleted, can be created again", async (request) => {
  await request.transactional(async (em) => {
    await em.findOneOrFail(Tag, 2);
    await claim(em, LOCK);
    em.remove(await em.findOneOrFail(Tag, 2));
  });
  request.create(Tag, { id: 2 });
  await request.flush();
  assert.deepEqual(await stored("SELECT id FROM tag ORDER BY id"), ["1", "2"]);
});

program("the request's collection is serialized with its items after the transaction has written one", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await claimed(request, async (em) => { (await em.findOneOrFail(Line, 1)).cents = 0; });
  assert.deepEqual(JSON.parse(JSON.stringify(purchase.lines)).map(({ cents }) => cents), [0, 20]);
});

program("a query shows the change that was saved through a copy, and the copy cannot overwrite a later one", async (request) => {
  await request.findOneOrFail(Account, 1n);
  const copy = await claimed(request, (em) => em.findOneOrFail(Account, 1n));
  copy.balance -= 10;
  await request.persist(copy).flush();
  (await request.findOneOrFail(Account, 1n)).balance -= 10;
  await request.flush();
  copy.balance -= 10;
  await assert.rejects(request.persist(copy).flush(), refusalOfCopy("balance"));
  assert.deepEqual(await stored("SELECT balance FROM account WHERE id = 1"), ["80"]);
});

program("a reference with a one-to-one relation that a commit has filled is no pending change", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  await request.findOneOrFail(Order, 1);
  await claimed(request, (em) => em.findOneOrFail(Parcel, 1));
  await claimed(request);
  await request.flush();
  assert.deepEqual(await stored("SELECT weight FROM parcel"), ["5"]);
});

for (const [write, change, expected] of [
  ["delete Order 1", (em, order) => em.remove(order), []],
  ["change 'parcel' of Order 1", (em, order) => { order.parcel = em.getReference(Parcel, 2); }, ["2"]],
]) {
  program(`a flush refuses to ${write} while it has two objects, and does that after clear()`, async (request) => {
    await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1), (2); INSERT INTO orders VALUES (1, 1)");
    const order = await request.findOneOrFail(Order, 1);
    await claimed(request, (em) => em.findOneOrFail(Order, 1));
    change(request, order);
    await assert.rejects(request.flush(), { reason: "DETACHED_ENTITY", message: /two objects.*em.clear/ });
    assert.deepEqual(await stored("SELECT parcel_id FROM orders"), ["1"]);
    request.clear();
    change(request, await request.findOneOrFail(Order, 1));
    await request.flush();
    assert.deepEqual(await stored("SELECT parcel_id FROM orders"), expected);
  });
}

program("the request can delete a row that has one object, and create entities that refer to a copy", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const line = await request.findOneOrFail(Line, 1), purchase = await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  request.remove(line);
  request.create(Line, { id: 3, cents: 30, purchase });
  await request.flush();
  assert.deepEqual(await stored("SELECT id FROM line ORDER BY id"), ["2", "3"]);
});

program("a job can edit a JSON value between its claimed transactions", async (request) => {
  for (const member of await request.findAll(Member)) {
    request.persist(await claimed(request, (em) => em.findOneOrFail(Member, member.id))); // Like a cascade, this reaches the copy.
    member.log.push("mailed");
    await request.flush();
  }
  assert.deepEqual(await stored("SELECT log::text, version, edits FROM member"), Array(2).fill('["mailed"] 2 1'));
});

program("a refused claim leaves the changes of unique columns for the next flush", async (request) => {
  for (const member of await request.findAll(Member)) member.email += "2";
  await assert.rejects(claimed(request), { reason: "PENDING_CHANGES" });
  await request.flush();
  assert.deepEqual(await stored("SELECT email FROM member ORDER BY id"), ["a2", "b2"]);
});

program("a refused claim leaves the change of a copy for the next flush", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, { populate: ["lines"] }));
  copy.note = "sent";
  await assert.rejects(claimed(request), { reason: "PENDING_CHANGES" });
  await request.flush();
  assert.deepEqual(await stored("SELECT note FROM purchase"), ["sent"]);
});

program("an item that a flush has moved to another owner is no pending change", async (request) => {
  await rival(`INSERT INTO purchase (id, state, details, account_id, payer_id) VALUES (2, 'open', '{}', 1, 1)`);
  const purchase = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  purchase.lines.find(({ id }) => id === 1).purchase = await request.findOneOrFail(Purchase, 2);
  await request.flush();
  await claimed(request);
  assert.deepEqual(await stored("SELECT purchase_id FROM line ORDER BY id"), ["2", "1"]);
});

program("an outer transaction refuses a change of a copy of its own entity", async (request) => {
  await request.findOneOrFail(Tag, 1);
  await assert.rejects(request.transactional(async (outer) => {
    await outer.findOneOrFail(Account, 1n);
    (await claimed(outer, (em) => em.findOneOrFail(Account, 1n))).balance = 0;
  }), refusalOfCopy("balance"));
});

program("a claim after begin() refuses nothing in a request that does not claim", async (request) => {
  const other = orm.em.fork();
  await other.begin();
  await claim(other, LOCK);
  await other.commit();
  const tag = await request.findOneOrFail(Tag, 2);
  await request.transactional(async (em) => [await em.findOneOrFail(Tag, 2), await em.findOneOrFail(Card, 1)], { clear: true });
  await request.remove(tag).flush();
  assert.deepEqual(await stored("SELECT id FROM tag"), ["1"]);
});

program("a returned entity keeps the one-to-one relation that the transaction has populated", async (request) => {
  await rival("TRUNCATE orders, parcel; INSERT INTO parcel VALUES (1); INSERT INTO orders VALUES (1, 1)");
  request.getReference(Parcel, 1);
  const order = await claimed(request, (em) => em.findOneOrFail(Order, 1, { populate: ["parcel"] }));
  assert.equal(JSON.parse(JSON.stringify(order)).parcel.weight, 5);
});

program("a change that is saved through the copy of a reference raises its version once", async (request) => {
  request.getReference(Member, 1);
  const copy = await claimed(request, (em) => em.findOneOrFail(Member, 1));
  copy.email = "c";
  await request.persist(copy).flush();
  await claimed(request);
  await request.flush();
  assert.deepEqual(await stored("SELECT email, version FROM member WHERE id = 1"), ["c 2"]);
});

program("refresh() of an earlier item is no change of its collection", async (request) => {
  const { lines } = await request.findOneOrFail(Purchase, 1, { populate: ["lines"] });
  await claimed(request, async (em) => {
    await em.refresh(lines.find(({ id }) => id === 1));
    (await em.findOneOrFail(Line, 1)).cents = 0;
  });
  assert.deepEqual(await stored("SELECT sum(cents) FROM line"), ["20"]);
});

program("a column that is cleared through a copy is written only once", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  copy.note = undefined;
  await request.persist(copy).flush();
  await rival("UPDATE purchase SET note = 'rival'");
  await request.flush();
  assert.deepEqual(await stored("SELECT note FROM purchase"), ["rival"]);
});

const SECOND_PURCHASE = "INSERT INTO purchase (id, state, details, account_id, payer_id) VALUES (2, 'open', '{}', 1, 1)";
const lineOf = (em, id) => em.findOneOrFail(Line, id);

program("a move of an item that the transaction has saved is no change of the copy's collection", async (request) => {
  await rival(SECOND_PURCHASE);
  await request.findOneOrFail(Purchase, 1, EVERYTHING);
  await claimed(request, async (em) => {
    const { lines } = await em.findOneOrFail(Purchase, 1, EVERYTHING);
    lines.find(({ id }) => id === 1).purchase = em.getReference(Purchase, 2);
  });
  await request.flush();
  assert.deepEqual(await stored("SELECT purchase_id FROM line ORDER BY id"), ["2", "1"]);
});

// No library can tell which condition has loaded a collection, so a commit must not add to it.
program("a collection that a join has filtered gets no item from the transaction", async (request) => {
  const [{ lines }] = await request.createQueryBuilder(Purchase, "p").leftJoinAndSelect("p.lines", "l", { cents: 10 }).getResult();
  await claimed(request, (em) => em.create(Line, { id: 3, cents: 5, purchase: 1 }));
  assert.deepEqual(idsOf(lines), [1]);
});

program("a change that was saved through a copy, and rolled back, can be made again", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  await assert.rejects(request.transactional(async (em) => {
    copy.state = "paid";
    await em.persist(copy).flush();
    throw new RangeError("rolled back");
  }), RangeError);
  await request.transactional(async (em) => { (await em.findOneOrFail(Purchase, 1)).state = "paid"; });
  assert.deepEqual(await stored("SELECT state FROM purchase"), ["paid"]);
});

program("a reference to a subclass that a query has loaded is no pending change", async (request) => {
  await rival(`TRUNCATE book, prize; INSERT INTO prize (id, kind, cents) VALUES (1, 'medal', 50);
    INSERT INTO book (id, prize_id) VALUES (1, 1)`);
  await request.findOneOrFail(Book, 1);
  await request.findOneOrFail(Book, 1, { populate: ["prize"] });
  await claimed(request, async (em) => { (await em.findOneOrFail(Prize, 1)).cents = 0; });
  assert.deepEqual(await stored("SELECT kind, cents FROM prize"), ["medal 0"]);
});

program("the request does not insert a row again that the transaction has deleted", async (request) => {
  await rival("TRUNCATE shelf, book; INSERT INTO shelf VALUES (1); INSERT INTO book (id, shelf_id) VALUES (1, 1)");
  await request.findOneOrFail(Book, 1, { populate: ["shelf"] });
  await claimed(request, async (em) => em.remove(await em.findOneOrFail(Shelf, 1, { populate: ["books"] })));
  await assert.rejects(request.flush(), unsafeTo("insert the deleted Shelf 1 again"));
  assert.deepEqual(await stored("SELECT id FROM shelf"), []);
});

program("a job does not keep the copies of all its claimed transactions", async (request) => {
  class Marker {}
  await request.findOneOrFail(Purchase, 1, EVERYTHING);
  for (let round = 0; round < 10; round++)
    await claimed(request, async (em) => { (await em.findOneOrFail(Purchase, 1, EVERYTHING)).marker = new Marker(); });
  await setImmediate(); // Until then, a WeakRef keeps its target.
  assert.ok(queryObjects(Marker) <= 2, "collects the garbage, and counts what is left");
  await request.flush();
});

for (const property of ["state", "tags"]) {
  program(`a claimed transaction refuses a change of the ${property} of an older copy`, async (request) => {
    await request.findOneOrFail(Purchase, 1);
    const copies = [];
    for (let round = 0; round < 3; round++) copies.push(await claimed(request, (em) => em.findOneOrFail(Purchase, 1, EVERYTHING)));
    await assert.rejects(claimed(request, (em) => CHANGES[property](copies[0], em)), refusalOf(property));
  });
}

program("after the commit, an outdated collection takes no moved item for its own", async (request) => {
  await rival(SECOND_PURCHASE);
  const { lines } = await request.findOneOrFail(Purchase, 1, EVERYTHING);
  const moved = await claimed(request, async (em) => Object.assign(await lineOf(em, 1), { purchase: em.getReference(Purchase, 2) }));
  assert.equal(lines.contains(moved), false);
  lines.add(moved);
  await assert.rejects(request.flush(), refusalOfCopy("purchase"));
});

program("a change of an earlier entity is still refused after a savepoint from begin()", async (request) => {
  const purchase = await request.findOneOrFail(Purchase, 1);
  await assert.rejects(claimed(request, async (em) => {
    await em.begin();
    await em.commit();
    purchase.state = "paid";
  }), refusalOf("state"));
});

program("the next claimed transaction refuses an addition to a returned copy's collection", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const { lines } = await claimed(request, (em) => em.findOneOrFail(Purchase, 1, EVERYTHING));
  await assert.rejects(claimed(request, (em) => lines.add(em.create(Line, { id: 3, cents: 5 }, { persist: false }))), refusalOf("lines"));
});

for (const [name, save, refusal] of [
  ["a claimed transaction", (request, change) => claimed(request, change), refusalOf("details")],
  ["the request", async (request, change) => { change(); await request.flush(); }, refusalOfCopy("details")],
]) {
  program(`${name} refuses an edit in an entity that an older transaction has loaded before its claim`, async (request) => {
    await rival(SECOND_PURCHASE);
    const loaded = [];
    for (const id of [1, 2]) {
      await request.transactional(async (em) => {
        loaded.push(await em.findOneOrFail(Purchase, id));
        await claim(em, LOCK);
        await em.findOneOrFail(Tag, 1);
      });
    }
    await assert.rejects(save(request, () => CHANGES.details(loaded[0])), refusal);
  });
}

program("an edit of a copy's JSON value is saved or refused after a query has given the entity a new one", async (request) => {
  await request.findOneOrFail(Purchase, 1);
  const copy = await claimed(request, (em) => em.findOneOrFail(Purchase, 1));
  await request.findOneOrFail(Purchase, 1, { refresh: true });
  copy.details.a = 2;
  await assert.rejects(request.flush(), refusalOfCopy("details"));
  await request.persist(copy).flush();
  assert.deepEqual(await stored("SELECT details::text FROM purchase"), ['{"a": 2}']);
});

const purchaseOf = (em, more) => em.findOneOrFail(Purchase, 1, { ...EVERYTHING, ...more });
const tagOf = (em) => em.findOneOrFail(Tag, 1);

for (const [name, method, run] of [
  ["a copy's collection", "remove", (request, { tag }) => claimed(request, async (em) => (await purchaseOf(em)).tags.remove(tag))],
  ["a copy's collection", "set", (request, { line }) => claimed(request, async (em) => (await purchaseOf(em)).lines.set([line]))],
  ["an emptied collection", "add", (request, { line }) => claimed(request, async (em) => {
    const { lines } = await purchaseOf(em);
    lines.removeAll();
    lines.add(line);
  })],
  ["a collection from a second, joined query", "remove", (request, { tag }) => claimed(request, async (em) => {
    await em.findOneOrFail(Purchase, 1);
    (await purchaseOf(em, { strategy: "joined" })).tags.remove(tag);
  })],
  ["a savepoint's collection", "remove", (request, { tag }) =>
    claimed(request, (em) => em.transactional(async (inner) => (await purchaseOf(inner)).tags.remove(tag)))],
  ["an earlier collection", "remove", async (request) => {
    const { tags } = await purchaseOf(request);
    await claimed(request, (em) => tagOf(em).then((copy) => tags.remove(copy)));
  }],
  ["a second transaction's collection", "set", async (request) => {
    const copy = await claimed(request, (em) => lineOf(em, 1));
    await claimed(request, async (em) => (await purchaseOf(em)).lines.set([copy]));
  }],
  ["a returned entity's collection", "remove", async (request, { tag }) => (await claimed(request, purchaseOf)).tags.remove(tag)],
  ["a collection that is loaded after the commit", "remove", async (request) => {
    const copy = await claimed(request, tagOf);
    (await purchaseOf(request)).tags.remove(copy);
  }],
]) {
  program(`${method}() of ${name} refuses the other object of an item`, async (request) => {
    const earlier = await everything(), entities = { tag: await tagOf(request), line: await lineOf(request, 1) };
    await assert.rejects(run(request, entities), { reason: "DETACHED_ENTITY", message: new RegExp(`two objects.*so ${method}\\(\\)`) });
    assert.deepEqual(await everything(), earlier);
  });
}

program("a copy's collections take the earlier entities with which MikroORM stores the right rows", async (request) => {
  const tags = await request.findAll(Tag), line = await lineOf(request, 1);
  await claimed(request, async (em) => {
    const purchase = await purchaseOf(em);
    purchase.tags.set(tags.values());
    purchase.lines.remove(line);
  });
  assert.deepEqual([await stored("SELECT tag_id FROM purchase_tags ORDER BY 1"), await stored("SELECT id FROM line")], [["1", "2"], ["2"]]);
});
