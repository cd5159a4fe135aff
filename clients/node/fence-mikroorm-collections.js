"use strict";
// Keeps MikroORM's collections right while a row has two objects: the entity from before a claim, and its copy.
//
// MikroORM keeps a loaded collection in step only with the objects that it holds, and never loads it again. So the collections
// from before a claim miss what the transaction writes, and remove() ignores an item if it gets the row's other object.
const { copiesOf } = require("./fence-mikroorm-copies");
const { collectionsOf, rowOf } = require("./fence-mikroorm-entities");

/**
 * A write that changes which collections have a row: it is created, deleted, moved, linked or unlinked.
 * @typedef {(collections: EarlierCollections) => void} Write
 */

/**
 * What a transaction has written since its claim. A savepoint inside it has a journal of its own, which a rollback drops.
 * @typedef {{ writes: Write[], earlier?: any[], outer?: Journal }} Journal
 * @type {WeakMap<object, Journal>}
 */
const journals = new WeakMap();

/** The journal around the savepoint that a manager is starting. @type {WeakMap<object, Journal | undefined>} */
const outerJournalOf = new WeakMap();

const SUBSCRIBER = {
  // For a savepoint, this event names the outer transaction.
  beforeTransactionStart(/** @type {{ em: any, transaction: any }} */ { em, transaction }) {
    outerJournalOf.set(em, journals.get(transaction));
  },
  afterTransactionStart(/** @type {{ em: any, transaction: any }} */ { em, transaction }) {
    const outer = outerJournalOf.get(em);
    if (outer) journals.set(transaction, { writes: [], outer });
  },
  onFlush(/** @type {{ em: any, uow: any }} */ { em, uow }) {
    const journal = journals.get(em.getTransactionContext());
    if (journal) for (const write of writesOf(uow)) journal.writes.push(write);
  },
  afterTransactionCommit(/** @type {{ transaction: any }} */ { transaction }) {
    const { writes = [], earlier, outer } = journals.get(transaction) ?? {};
    journals.delete(transaction);
    if (outer) outer.writes = outer.writes.concat(writes);
    if (earlier && writes.length > 0) new EarlierCollections(earlier).repeat(writes);
  },
};

/** The loaded collections of the entities from before a claim, by their owners' rows and by their items' rows. */
class EarlierCollections {
  /** @param {any[]} entities */
  constructor(entities) {
    const loaded = entities.flatMap(collectionsOf).filter((collection) => collection.isInitialized());
    const members = loaded.flatMap((collection) => collection.getItems(false).map((/** @type {any} */ item) => ({ collection, item })));
    this.byOwner = Map.groupBy(loaded, ({ owner }) => rowOf(owner));
    this.byItem = Map.groupBy(members, ({ item }) => rowOf(item));
    this.changed = new Set();
  }

  /** @param {Write[]} writes */
  repeat(writes) {
    for (const write of writes) write(this);
    for (const collection of this.changed) collection.takeSnapshot();
  }

  /** @param {any} owner @param {(property: any) => boolean} isMeant */
  of(owner, isMeant) {
    return (this.byOwner.get(rowOf(owner)) ?? []).filter(({ property }) => isMeant(property));
  }

  /** Like MikroORM, this adds nothing to a collection that was loaded with a condition. @param {any} collection @param {any} entity */
  add(collection, entity) {
    const members = this.byItem.getOrInsert(rowOf(entity), []);
    if (collection.isPartial() || !(entity instanceof collection.property.targetMeta.class)) return;
    if (members.some((member) => member.collection === collection && collection.contains(member.item, false))) return;
    const item = objectBeside(collection.owner, entity) ?? entity;
    collection.addWithoutPropagation(item);
    members.push({ collection, item });
    this.changed.add(collection);
  }

  /** @param {any} entity @param {(collection: any) => boolean} isMeant */
  remove(entity, isMeant) {
    for (const { collection, item } of this.byItem.get(rowOf(entity)) ?? [])
      if (isMeant(collection) && collection.removeWithoutPropagation(item)) this.changed.add(collection);
  }
}

/**
 * Returns what the flush writes to collections. Rows are compared only later, because a new entity may have no key yet.
 * @param {any} unit A unit of work during onFlush. @returns {Write[]}
 */
function writesOf(unit) {
  const linking = unit.getCollectionUpdates().filter((/** @type {any} */ { property }) => property.kind === "m:n");
  return [...unit.getChangeSets().flatMap(writesOfChangeSet), ...linking.flatMap(writesOfLinks)];
}

/** @param {any} changeSet @returns {Write[]} */
function writesOfChangeSet({ entity, meta, type, payload }) {
  if (type.startsWith("delete")) return [(collections) => collections.remove(entity, () => true)];
  /** @type {{ name: string, kind: string }[]} */
  const relations = meta.relations;
  return relations.filter(({ name, kind }) => kind === "m:1" && name in payload).map(({ name }) => {
    const owner = entity[name]?.__helper?.entity;
    const isInverse = (/** @type {any} */ property) => property.kind === "1:m" && property.mappedBy === name;
    return (collections) => {
      const current = owner ? collections.of(owner, isInverse) : [];
      collections.remove(entity, (collection) => isInverse(collection.property) && !current.includes(collection));
      for (const collection of current) collections.add(collection, entity);
    };
  });
}

/** @param {any} written A changed many-to-many collection. @returns {Write[]} */
function writesOfLinks(written) {
  const { owner, property: { name, inversedBy, mappedBy } } = written;
  // There is no snapshot if the collection was replaced without being loaded.
  const snapshot = written.getSnapshot(), before = new Set(snapshot), after = new Set(written.getItems(false));
  const isThisSide = (/** @type {any} */ property) => property.name === name;
  const isOtherSide = (/** @type {any} */ property) => property.name === (inversedBy ?? mappedBy);
  return [(collections) => {
    const own = collections.of(owner, isThisSide);
    for (const item of snapshot ? before.difference(after) : own.flatMap((collection) => collection.getItems(false))) {
      const opposite = collections.of(item, isOtherSide);
      collections.remove(item, (collection) => own.includes(collection));
      collections.remove(owner, (collection) => opposite.includes(collection));
    }
    for (const item of after.difference(before)) {
      for (const collection of own) collections.add(collection, item);
      for (const collection of collections.of(item, isOtherSide)) collections.add(collection, owner);
    }
  }];
}

/** Returns the object that the owner's manager has for the entity's row, if any. @param {any} owner @param {any} entity */
function objectBeside(owner, entity) {
  return owner.__helper.__em?.getUnitOfWork(false).getIdentityMap().getByEntity(entity);
}

/** Replaces entities by the objects that the collection has for their rows. @param {any} collection @param {any} argument @returns {any} */
function asItems(collection, argument) {
  const entity = argument?.__helper?.entity;
  if (!entity) return typeof argument === "object" && argument?.[Symbol.iterator] ? [...argument].map((each) => asItems(collection, each)) : argument;
  if (!entity.__helper.__managed) return argument;
  const objects = [entity, objectBeside(collection.owner, entity), ...copiesOf(entity)];
  return objects.find((object) => object && Object.getPrototypeOf(collection).contains.call(collection, object, false)) ?? argument;
}

/** Replaces the methods of one collection, and not those of MikroORM's class. @type {PropertyDescriptorMap} */
const METHODS_BY_ROW = Object.fromEntries(["add", "contains", "remove", "set"].map((name) => [name, {
  configurable: true,
  /** @this {any} @param {any[]} values */
  value(...values) {
    // MikroORM itself calls contains(item, false), and means that very object.
    const meant = values[1] === false ? values : values.map((value) => asItems(this, value));
    return Object.getPrototypeOf(this)[name].apply(this, meant);
  },
}]));

/** Makes the entity's collections take either object of a row. @param {any} entity */
function compareByRow(entity) {
  for (const collection of collectionsOf(entity)) if (!Object.hasOwn(collection, "add")) Object.defineProperties(collection, METHODS_BY_ROW);
}

/** @param {any} manager The manager of a claimed transaction. @param {any[]} earlier The entities that its claims detach. */
function watchCollections(manager, earlier) {
  journals.getOrInsert(manager.getTransactionContext(), { writes: [] }).earlier = earlier;
  manager.getEventManager().registerSubscriber(SUBSCRIBER);
  for (const entity of earlier) compareByRow(entity);
  // No event tells of the new collections that a join gives to a loaded entity.
  const factory = manager.getEntityFactory(), { create } = Object.getPrototypeOf(factory);
  factory.create = (/** @type {any[]} */ ...values) => {
    const entity = create.apply(factory, values);
    compareByRow(entity);
    return entity;
  };
}

module.exports = { watchCollections };
