"use strict";
// Lets MikroORM's collections take either object of a row: the entity from before a claim, or its copy.
//
// A collection compares objects. Given the other one, remove() would do nothing, and set() would delete the row as an orphan.
// Only a collection that the running transaction has loaded is current. In any other, just remove() takes the other object,
// and not if that has moved away.
const { AsyncLocalStorage } = require("node:async_hooks");
const { copiesOf, isCopy } = require("./fence-mikroorm-copies");
const { collectionsOf, nameOf } = require("./fence-mikroorm-entities");

/** Inside a transaction, a request's manager would pass a call on to that of the transaction. */
const outsideTransactions = AsyncLocalStorage.snapshot();

/** The managers of claimed transactions, and of their savepoints. @type {WeakSet<object>} */
const claimed = new WeakSet();

/**
 * Replaces entities by the objects that the collection has, or has loaded, for their rows.
 * @param {any} collection @param {string} method @param {any} argument @returns {any}
 */
function asItems(collection, method, argument) {
  const entity = argument?.__helper?.entity, manager = collection.owner.__helper.__em;
  if (!entity && typeof argument === "object" && argument?.[Symbol.iterator])
    return [...argument].map((each) => asItems(collection, method, each));
  if (!entity?.__helper.__managed || collection.contains(entity, false)) return argument;
  const isCurrent = claimed.has(manager) && !isCopy(collection.owner);
  if (!isCurrent && !(method === "remove" && mayBelongTo(collection, entity))) return argument;
  const others = [manager?.getUnitOfWork(false).getIdentityMap().getByEntity(entity), ...copiesOf(entity)];
  const isItem = (/** @type {any} */ other) => collection.contains(other, false) || collection.getSnapshot()?.includes(other);
  return others.find((other) => other && other !== entity && isItem(other)) ?? argument;
}

/** Whether the entity's foreign key, if it has one, names the collection's owner. @param {any} collection @param {any} entity */
function mayBelongTo({ owner, property }, entity) {
  const parent = entity[property.mappedBy];
  return property.kind === "m:n" || (Boolean(parent?.__helper) && nameOf(parent) === nameOf(owner));
}

/** These replace the methods of one collection, and not those of MikroORM's class. @type {PropertyDescriptorMap} */
const METHODS_BY_ROW = Object.fromEntries(["add", "contains", "remove", "set"].map((name) => [name, {
  configurable: true,
  /** @this {any} @param {any[]} values */
  value(...values) {
    // MikroORM itself calls contains(item, false), and means that very object.
    const meant = values[1] === false ? values : values.map((value) => asItems(this, name, value));
    return Object.getPrototypeOf(this)[name].apply(this, meant);
  },
}]));

/** @param {any} entity */
function compareByRow(entity) {
  for (const collection of collectionsOf(entity)) if (!Object.hasOwn(collection, "add")) Object.defineProperties(collection, METHODS_BY_ROW);
}

/**
 * Does that for all that the manager and its transactions load from now on. It cannot use an event, because none tells of the
 * new collections that a join gives to a loaded entity.
 * @param {any} manager
 */
function compareLoadedByRow(manager) {
  const factory = outsideTransactions(() => manager.getEntityFactory()), { fork } = manager, { create } = factory;
  if (Object.hasOwn(factory, "create")) return;
  factory.create = (/** @type {any[]} */ ...values) => {
    const entity = create.apply(factory, values);
    compareByRow(entity);
    return entity;
  };
  manager.fork = (/** @type {{ clear?: boolean } | undefined} */ options) => {
    const forked = fork.call(manager, options);
    if (options?.clear !== false) return forked; // Only transactional() forks with the entities.
    if (claimed.has(manager)) claimed.add(forked);
    compareLoadedByRow(forked);
    return forked;
  };
}

/** @param {any} manager The manager of a claimed transaction. @param {any[]} entities Those that its claim detaches. */
function compareItemsByRow(manager, entities) {
  if (entities.length === 0) return;
  for (const entity of entities) compareByRow(entity);
  claimed.add(manager);
  for (const owner of new Set([manager, ...entities.map(({ __helper }) => __helper.__em ?? manager)])) compareLoadedByRow(owner);
}

module.exports = { compareItemsByRow };
