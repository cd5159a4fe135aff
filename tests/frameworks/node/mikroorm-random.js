"use strict";
// mikroorm-random.js URL [COUNT [FIRST_SEED]]: runs random programs with and without their claims, and compares the results.
//
// In a program, a request loads entities, runs one or two transactions, and continues with its manager. With its claims, it
// must store the same rows, or fail. A program is skipped if it fails without claims. Over thousands of seeds a few differ,
// partly because MikroORM itself clears foreign keys in the control.
const { EntitySchema, MikroORM, RequestContext, wrap } = require("@mikro-orm/postgresql");
const { claim } = require("fencelock");

const [url, count = 80, firstSeed = 1] = process.argv.slice(2);
const common = () => ({ id: { type: "integer", primary: true, autoincrement: false }, value: { type: "integer" } });
const optional = { nullable: true, deleteRule: "set null" };
const Buyer = new EntitySchema({
  name: "Buyer", properties: { ...common(), sales: { kind: "1:m", entity: () => Sale, mappedBy: "buyer" } },
});
const Sale = new EntitySchema({
  name: "Sale",
  properties: {
    ...common(),
    buyer: { kind: "m:1", entity: () => Buyer, inversedBy: "sales", ref: true, ...optional },
    box: { kind: "1:1", entity: () => Box, owner: true, inversedBy: "sale", orphanRemoval: true, ...optional },
    bill: { kind: "1:1", entity: () => Bill, owner: true, inversedBy: "sale", ref: true, ...optional },
    coupon: { kind: "m:1", entity: () => Coupon, ...optional },
    items: { kind: "1:m", entity: () => Item, mappedBy: "sale", orphanRemoval: true },
    labels: { kind: "m:n", entity: () => Label, owner: true, inversedBy: "sales" },
  },
});
const Box = new EntitySchema({ name: "Box", properties: { ...common(), sale: { kind: "1:1", entity: () => Sale, mappedBy: "box" } } });
const Bill = new EntitySchema({
  name: "Bill",
  properties: { ...common(), version: { type: "integer", version: true }, sale: { kind: "1:1", entity: () => Sale, mappedBy: "bill" } },
});
const Item = new EntitySchema({
  name: "Item", properties: { ...common(), sale: { kind: "m:1", entity: () => Sale, inversedBy: "items" } },
});
const Label = new EntitySchema({
  name: "Label", properties: { ...common(), sales: { kind: "m:n", entity: () => Sale, mappedBy: "labels" } },
});
const Coupon = new EntitySchema({ name: "Coupon", discriminatorColumn: "kind", discriminatorValue: "plain", properties: common() });
const Voucher = new EntitySchema({ name: "Voucher", extends: Coupon, discriminatorValue: "voucher", properties: {} });

const TYPES = [Sale, Sale, Sale, Sale, Buyer, Box, Bill, Item, Label, Coupon];
const TABLES = ["sale_labels", "item", "sale", "buyer", "box", "bill", "label", "coupon"];
const ROWS = `${TABLES.map((table) => `DELETE FROM ${table};`).join(" ")}
  ${["buyer", "box", "bill", "label"].map((table) => `INSERT INTO ${table} (id, value) VALUES (1, 0), (2, 0);`).join(" ")}
  INSERT INTO coupon (id, value, kind) VALUES (1, 0, 'voucher'), (2, 0, 'plain');
  INSERT INTO sale (id, value, buyer_id, box_id, bill_id, coupon_id) VALUES (1, 0, 1, 1, 1, 1), (2, 0, 1, NULL, NULL, NULL);
  INSERT INTO item (id, value, sale_id) VALUES (1, 0, 1), (2, 0, 1); INSERT INTO sale_labels VALUES (1, 1)`;
// MikroORM raises a version without need, depending on the order of the loads, so the dump leaves it out.
const DUMP = `SELECT ${TABLES.map((table) => `(SELECT jsonb_agg(to_jsonb(t) - 'version' ORDER BY t::text) FROM ${table} t) AS ${table}`)}`;

const relationsOf = (entity) => wrap(entity, true).__meta.relations;
const nameOf = (entity) => `${wrap(entity, true).__meta.root.className} ${entity.id}`;
const targetsOf = (entity, { name }) => entity[name]?.getItems?.().toSorted((a, b) => a.id - b.id) ??
  (entity[name] ? [entity[name].unwrap?.() ?? entity[name]] : []);

/** Each choice takes one random number, so both runs of a seed make the same choices while they see the same data. */
class Program {
  steps = [];
  nextId = 10;
  deleted = new Set();

  constructor(seed, claims) {
    this.state = seed * 0x9e3779b9;
    this.claims = claims;
  }

  pick(choices) {
    this.state = (this.state + 0x6d2b79f5) | 0; // This is Mulberry32.
    let bits = Math.imul(this.state ^ (this.state >>> 15), this.state | 1);
    bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
    return choices[((bits ^ (bits >>> 14)) >>> 0) % choices.length];
  }

  async load(em, type = this.pick(TYPES)) {
    const id = this.pick([1, 1, 2]), populate = em.getMetadata(type).relations.map(({ name }) => name).filter(() => this.pick([0, 1]));
    this.steps.push(`load ${em.getMetadata(type).className} ${id} with [${populate}]`);
    return this.deleted.has(`${em.getMetadata(type).root.className} ${id}`) ? null : em.findOne(type, id, { populate });
  }

  /** Loads the entity with all its relations, on which MikroORM's cascades depend. */
  async complete(em, entity) {
    if (!wrap(entity).isInitialized()) await wrap(entity).init();
    await em.populate(entity, relationsOf(entity).map(({ name }) => name));
    return entity;
  }

  async change(em, entity, held) {
    const action = this.pick(["count", "count", "persist", "follow", "relink", "relink", "relink", "relink", "delete", "refresh"]);
    if (!entity || this.deleted.has(nameOf(entity))) return;
    const relation = this.pick(relationsOf(entity));
    this.steps.push(`${action} ${nameOf(entity)} ${relation?.name ?? ""}`);
    if (!wrap(entity).isInitialized()) await wrap(entity).init();
    if (action === "refresh") {
      await em.refresh(entity);
    } else if (action === "count" || action === "persist" || !relation) {
      entity.value++;
      if (action === "persist") em.persist(entity);
    } else if (action === "follow") {
      for (const target of targetsOf(await this.complete(em, entity), relation)) (await this.complete(em, target)).value += 10;
    } else if (action === "delete") {
      for (const each of relationsOf(await this.complete(em, entity)))
        for (const target of targetsOf(entity, each)) await this.complete(em, target);
      em.remove(entity);
    } else {
      await this.relink(em, await this.complete(em, entity), relation, held);
    }
    await em.flush();
  }

  async relink(em, entity, relation, held) {
    const { name, kind, targetMeta } = relation, old = targetsOf(entity, relation);
    for (const target of old) await this.complete(em, target);
    let how = this.pick(["remove", "create", "load", "held"]), target;
    if (how === "create" && targetMeta.className === "Item") target = em.create(Item, { id: this.nextId++, value: 0, sale: entity });
    else if (how === "create") target = em.create(targetMeta.class, { id: this.nextId++, value: 0 });
    else if (how === "load") target = await this.load(em, targetMeta.class);
    else if (how === "held") target = this.pick(held.filter((each) => each instanceof targetMeta.class && !this.deleted.has(nameOf(each))));
    if (target && how !== "create") await this.complete(em, target);
    if (!target) how = "remove";
    this.steps.push(`  ${how} ${target ? nameOf(target) : ""}`);
    if (kind === "1:1" || kind === "m:1") entity[name] = target && relation.ref ? wrap(target).toReference() : target ?? null;
    else if (target) entity[name].add(target);
    else if (old.length > 0) entity[name].remove(this.pick(old));
  }

  /** A failing transaction only reads, and the control gives it its own entities, because MikroORM does not undo a load. */
  transact(request, fails = false) {
    return request.transactional(async (em) => {
      this.steps.push("begin");
      const loaded = !fails && this.pick([0, 0, 0, 1]) ? [await this.load(em)] : [];
      if (this.claims) await claim(em, { name: "sale/1", token: 7 });
      for (let left = this.pick([1, 1, 2, 3]); left > 0; left--) {
        loaded.push(await this.load(em));
        if (!fails) await this.change(em, loaded.at(-1), []);
      }
      this.steps.push(fails ? "rollback" : "commit");
      if (fails) throw new RangeError("rolled back");
      return loaded;
    }, { clear: fails && !this.claims }).catch((error) => (error.message === "rolled back" ? [] : Promise.reject(error)));
  }

  async claimSometimes(em) {
    if (this.pick([0, 1])) return;
    if (this.claims) await claim(em, { name: "sale/2", token: 7 });
    await this.load(em);
  }

  async run(request) {
    const held = [];
    for (let left = this.pick([0, 1, 2, 3]); left > 0; left--) held.push(await this.load(request));
    if (this.pick([0, 0, 1])) held.push(request.getReference(this.pick(TYPES), 1));
    const transact = async (manager, fails) => { held.push(...await this.transact(manager, fails)); };
    const shape = this.pick(["one", "one", "two", "retry", "nested"]);
    this.steps.push(shape);
    if (shape === "two" || shape === "retry") await transact(request, shape === "retry");
    if (shape === "nested") await request.transactional((em) => this.claimSometimes(em).then(() => transact(em)));
    else await transact(request);
    for (let left = this.pick([1, 2, 3]); left > 0; left--)
      await this.change(request, this.pick([0, 1]) ? this.pick(held) : await this.load(request), held);
    await request.flush();
  }
}

async function outcomeOf(orm, seed, claims) {
  const program = new Program(seed, claims), request = orm.em.fork({ freshEventManager: true });
  request.getEventManager().registerSubscriber({ afterDelete: ({ entity }) => program.deleted.add(nameOf(entity)) });
  await request.execute(ROWS);
  const running = seed % 2 ? program.run(request) : RequestContext.create(request, () => program.run(orm.em));
  const error = await running.then(() => undefined, (error) => error);
  const [rows] = await orm.em.fork().execute(DUMP);
  return { steps: program.steps, error, rows: JSON.stringify(rows) };
}

async function main() {
  const orm = await MikroORM.init({ clientUrl: url, entities: [Buyer, Sale, Box, Bill, Item, Label, Coupon, Voucher] });
  await orm.em.fork().execute(await orm.schema.getCreateSchemaSQL());
  let same = 0, failed = 0, wrong = 0;
  for (let seed = Number(firstSeed); seed < Number(firstSeed) + Number(count); seed++) {
    const control = await outcomeOf(orm, seed, false);
    if (control.error) continue;
    const { steps, error, rows } = await outcomeOf(orm, seed, true);
    if (error) {
      failed++;
    } else if (rows === control.rows) {
      same++;
    } else {
      wrong++;
      console.log(`seed ${seed}: ${steps.join("; ")}\n  expected ${control.rows}\n  but got  ${rows}`);
      if (steps.join() !== control.steps.join()) console.log(`  The control ran: ${control.steps.join("; ")}`);
    }
  }
  await orm.em.fork().execute(`DROP TABLE ${TABLES}`);
  await orm.close();
  console.log(`with their claims, ${same} programs end the same, ${failed} fail, and ${wrong} silently store other rows`);
  process.exitCode = wrong === 0 && same > count / 2 ? 0 : 1;
}

main();
