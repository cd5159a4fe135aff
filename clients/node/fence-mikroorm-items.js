"use strict";
// Lets MikroORM's collections take either object of a row: the entity from before a claim, or its copy.
//
// A collection compares objects. Given the other one, remove() would do nothing, and set() would delete the row as an orphan.
// After the commit, a collection may be outdated, so only remove() takes the other object, and not if that has moved away.
const { isCopy } = require("./fence-mikroorm-copies");
const { collectionsOf, nameOf } = require("./fence-mikroorm-entities");

/**
 * Replaces entities by the objects that the collection has, or has loaded, for their rows.
 * @param {any} collection @param {string} method @param {any} argument @returns {any}
 */
function asItems(collection, method, argument) {
  const entity = argument?.__helper?.entity, { owner } = collection;
  if (!entity && typeof argument === "object" && argument?.[Symbol.iterator])
    return [...argument].map((each) => asItems(collection, method, each));
  if (!entity?.__helper.__managed || collection.contains(entity, false)) return argument;
  if ((isCopy(entity) || isCopy(owner)) && !(method === "remove" && mayBelongTo(collection, entity))) return argument;
  const other = owner.__helper.__em?.getUnitOfWork(false).getIdentityMap().getByEntity(entity) ?? entity;
  return other !== entity && (collection.contains(other, false) || collection.getSnapshot()?.includes(other)) ? other : argument;
}

/** Whether the entity's foreign key, if it has one, names the collection's owner. @param {any} collection @param {any} entity */
function mayBelongTo({ owner, property }, entity) {
  const parent = entity[property.mappedBy];
  return property.kind === "m:n" || (Boolean(parent?.__helper) && nameOf(parent) === nameOf(owner));
}

/** These replace the methods of one collection, and not those of MikroORM's class. @param {string[]} names @returns {PropertyDescriptorMap} */
function methodsByRow(...names) {
  return Object.fromEntries(names.map((name) => [name, {
    configurable: true,
    /** @this {any} @param {any[]} values */
    value(...values) {
      // MikroORM itself calls contains(item, false), and means that very object.
      const meant = values[1] === false ? values : values.map((value) => asItems(this, name, value));
      return Object.getPrototypeOf(this)[name].apply(this, meant);
    },
  }]));
}

const OF_COPIES = methodsByRow("add", "contains", "remove", "set");

/** An earlier collection may be outdated even during the transaction. A removal is then its change, which the flush refuses. */
const OF_EARLIER_ENTITIES = methodsByRow("remove");

/** @param {any} entity @param {PropertyDescriptorMap} methods */
function compareByRow(entity, methods) {
  for (const collection of collectionsOf(entity)) if (!Object.hasOwn(collection, "remove")) Object.defineProperties(collection, methods);
}

/**
 * Does that for all that the manager and its savepoints load from now on. It cannot use an event, because none tells of the
 * new collections that a join gives to a loaded entity.
 * @param {any} manager
 */
function compareLoadedByRow(manager) {
  const factory = manager.getEntityFactory(), { fork } = manager, { create } = factory;
  if (Object.hasOwn(factory, "create")) return;
  factory.create = (/** @type {any[]} */ ...values) => {
    const entity = create.apply(factory, values);
    compareByRow(entity, OF_COPIES);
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
  for (const entity of entities) compareByRow(entity, OF_EARLIER_ENTITIES);
  compareLoadedByRow(manager);
}

module.exports = { compareItemsByRow };
