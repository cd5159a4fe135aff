"use strict";
// Refuses a change of a MikroORM collection that names an item by the wrong one of its row's two objects.
//
// A collection compares objects. Given the other one, remove() would do nothing, and set() would take the row out. This code must
// not pass the right object instead: MikroORM would then see one object leave, and the other arrive, and delete a row that moved.
const { AsyncLocalStorage } = require("node:async_hooks");
const { copiesOf } = require("./fence-mikroorm-copies");
const { collectionsOf, nameOf } = require("./fence-mikroorm-entities");
const { FenceError } = require("./fence-stores");

/** Inside a transaction, a request's manager would pass a call on to that of the transaction. */
const outsideTransactions = AsyncLocalStorage.snapshot();

/**
 * For each method, whether MikroORM gets it wrong if `other` is the collection's object for the entity's row. It compares the
 * links of a many-to-many collection by their keys, and deletes an orphan whichever object it gets.
 * @type {Record<string, (collection: any, entity: any, other: any) => boolean>}
 */
const GOES_WRONG = {
  add: (collection, _, other) => collection.property.kind === "1:m" && !collection.contains(other, false) &&
    Boolean(collection.getSnapshot()?.includes(other)),
  remove: (collection, entity, other) => !collection.property.orphanRemoval && collection.contains(other, false) &&
    mayBelongTo(collection, entity),
  set: (collection, _, other) => collection.property.kind === "1:m" && collection.contains(other, false),
};

/** Whether the entity's foreign key, if it has one, names the collection's owner. @param {any} collection @param {any} entity */
function mayBelongTo({ owner, property }, entity) {
  const parent = entity[property.mappedBy];
  return property.kind === "m:n" || (Boolean(parent?.__helper) && nameOf(parent) === nameOf(owner));
}

/** @param {any} collection @param {string} method @param {any} entity */
function refuseOtherObject(collection, method, entity) {
  if (!entity?.__helper.__managed || collection.contains(entity, false)) return;
  const { owner, property } = collection;
  const others = [owner.__helper.__em?.getUnitOfWork(false).getIdentityMap().getByEntity(entity), ...copiesOf(entity)];
  if (!others.some((other) => other && other !== entity && GOES_WRONG[method](collection, entity, other))) return;
  throw new FenceError(`a claim has left two objects for ${nameOf(entity)}, and '${property.name}' of ${nameOf(owner)} knows only ` +
    `the other one, so ${method}() would store a wrong result: load both entities again after the claim`, { reason: "DETACHED_ENTITY" });
}

/** These replace the methods of one collection, and not those of MikroORM's class. @type {PropertyDescriptorMap} */
const CHECKED_METHODS = Object.fromEntries(Object.keys(GOES_WRONG).map((name) => [name, {
  configurable: true,
  /** @this {any} @param {any} first @param {any[]} rest */
  value(first, ...rest) {
    const items = typeof first === "object" && first?.[Symbol.iterator] ? [...first] : first; // An iterator can be read only once.
    for (const item of [items, rest].flat()) refuseOtherObject(this, name, item?.__helper?.entity);
    return Object.getPrototypeOf(this)[name].call(this, items, ...rest);
  },
}]));

/** @param {any} entity */
function checkCollections(entity) {
  for (const collection of collectionsOf(entity)) if (!Object.hasOwn(collection, "add")) Object.defineProperties(collection, CHECKED_METHODS);
}

/**
 * Does that for all that the manager and its transactions load from now on. It cannot use an event, because none tells of the
 * new collections that a join gives to a loaded entity.
 * @param {any} manager
 */
function checkLoadedCollections(manager) {
  const factory = outsideTransactions(() => manager.getEntityFactory()), { fork } = manager, { create } = factory;
  if (Object.hasOwn(factory, "create")) return;
  factory.create = (/** @type {any[]} */ ...values) => {
    const entity = create.apply(factory, values);
    checkCollections(entity);
    return entity;
  };
  manager.fork = (/** @type {{ clear?: boolean } | undefined} */ options) => {
    const forked = fork.call(manager, options);
    if (options?.clear === false) checkLoadedCollections(forked); // This is how transactional() forks.
    return forked;
  };
}

/** @param {any} manager The manager of a claimed transaction. @param {any[]} entities Those that its claim detaches. */
function checkItems(manager, entities) {
  if (entities.length === 0) return;
  for (const entity of entities) checkCollections(entity);
  for (const owner of new Set([manager, ...entities.map(({ __helper }) => __helper.__em ?? manager)])) checkLoadedCollections(owner);
}

module.exports = { checkItems };
