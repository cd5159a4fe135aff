"use strict";
// Lets MikroORM's collections take either object of a row: the entity from before a claim, or its copy.
//
// A collection compares objects. Given the other one, remove() would do nothing, and set() would delete the row as an orphan.
const { AsyncLocalStorage } = require("node:async_hooks");
const { copiesOf } = require("./fence-mikroorm-copies");
const { collectionsOf } = require("./fence-mikroorm-entities");

/** Inside a transaction, a request's manager would pass a call on to that of the transaction. */
const outsideTransactions = AsyncLocalStorage.snapshot();

/** Replaces entities by the objects that the collection has for their rows. @param {any} collection @param {any} argument @returns {any} */
function asItems(collection, argument) {
  const entity = argument?.__helper?.entity;
  if (!entity && typeof argument === "object" && argument?.[Symbol.iterator]) return [...argument].map((each) => asItems(collection, each));
  if (!entity?.__helper.__managed) return argument;
  const managed = collection.owner.__helper.__em?.getUnitOfWork(false).getIdentityMap().getByEntity(entity);
  const objects = [entity, managed, ...copiesOf(entity)];
  return objects.find((object) => object && collection.contains(object, false)) ?? argument;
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
  if (Object.hasOwn(manager, "fork")) return;
  const { fork } = manager, factory = outsideTransactions(() => manager.getEntityFactory()), { create } = factory;
  factory.create = (/** @type {any[]} */ ...values) => {
    const entity = create.apply(factory, values);
    compareByRow(entity);
    return entity;
  };
  manager.fork = (/** @type {{ clear?: boolean } | undefined} */ options) => {
    const forked = fork.call(manager, options);
    if (options?.clear === false) compareLoadedByRow(forked); // This is how transactional() forks.
    return forked;
  };
}

/** @param {any} manager The manager of a claimed transaction. @param {any[]} entities Those that its claim detaches. */
function compareItemsByRow(manager, entities) {
  if (entities.length === 0) return;
  for (const entity of entities) compareByRow(entity);
  for (const owner of new Set([manager, ...entities.map(({ __helper }) => __helper.__em ?? manager)])) compareLoadedByRow(owner);
}

module.exports = { compareItemsByRow };
