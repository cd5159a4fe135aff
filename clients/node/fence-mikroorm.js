"use strict";
// Brings MikroORM's entities up to date after a claim.
//
// A request loads its order, waits for the lock, and marks the order as paid in em.transactional(). That transaction
// shares the request's entity objects, and MikroORM answers queries from them, so they must not keep their values from
// before the claim. em.clear() would achieve that, but MikroORM would then ignore the change of the order. So the claim
// reloads the entities in place, with one query for each class and one for each loaded collection property.
const { FenceError } = require("./fence-stores");

/** @type {WeakMap<object, (() => void)[]>} The functions that restore the entities of a transaction that rolls back. */
const restorersOf = new WeakMap();
/** There is only one subscriber, because MikroORM cannot remove any, and ignores one that it already has. */
const ROLLBACK_SUBSCRIBER = {
  beforeTransactionRollback(/** @type {{ transaction: object }} */ { transaction }) {
    for (const restore of restorersOf.get(transaction)?.toReversed() ?? []) restore();
  },
};

/**
 * Returns the transaction of the EntityManager. It refuses unflushed changes, which reloading would overwrite.
 * @param {any} manager
 */
function transactionOf(manager) {
  const transaction = manager.getTransactionContext();
  if (!transaction) {
    throw new FenceError("a claim outside a transaction protects nothing: call claim(em, lock) inside em.transactional()",
      { reason: "NO_TRANSACTION" });
  }
  if (hasUnflushedChanges(manager)) {
    throw new FenceError("the EntityManager has unflushed changes, which the claim would drop: make them after the claim, or " +
      "call `await em.flush()` first if they do not depend on this lock", { reason: "PENDING_CHANGES" });
  }
  return transaction;
}

/** @param {any} manager */
function hasUnflushedChanges(manager) {
  const unit = manager.getUnitOfWork();
  const snapshots = new Map(entitiesOf(manager).map((entity) => [entity, entity.__helper.__originalEntityData]));
  unit.computeChangeSets();
  // MikroORM now regards these changes as saved. Undo that, or the next flush would omit them.
  for (const { entity } of unit.getChangeSets()) {
    if (unit.getRemoveStack().has(entity)) continue;
    entity.__helper.__originalEntityData = snapshots.get(entity);
    unit.getPersistStack().add(entity);
  }
  return unit.getChangeSets().length > 0 || unit.getCollectionUpdates().length > 0;
}

/**
 * Reloads the entities, with the relations and lazy properties that they have loaded. An entity whose row is deleted
 * keeps its values, as it would without the claim.
 * @param {any} manager
 */
async function reloadEntities(manager) {
  const entities = entitiesOf(manager).filter((entity) => entity.__helper.isInitialized());
  entitiesOf(manager).forEach((entity) => moveToTransaction(manager, entity));
  const contexts = entities.map((entity) => copyOfContext(entity.__helper.__serializationContext));
  entities.forEach(unloadIncompleteCollections);
  const groups = Map.groupBy(entities, ({ __helper: { __meta, __schema } }) => `${__meta.uniqueName} ${__schema}`);
  // Note what is loaded before the first query, which can already change the relations of other classes.
  const loaded = [...groups.values()].flatMap(loadedPropertiesOf);
  for (const group of groups.values()) await reloadRows(manager, group);
  for (const { property, owners } of loaded) await reloadProperty(manager, property, owners);
  entities.forEach((entity, i) => {
    // Our queries must not add to the entity's JSON, which may leave out fields on purpose.
    entity.__helper.__serializationContext = contexts[i];
    // This makes findOne() ask the database, so that it does not return a row that is now deleted or hidden by a filter.
    entity.__helper.__loadedProperties.clear();
  });
  // The request still has these entities after a rollback. If they kept the transaction's changes, a retry would be
  // refused, and a later flush would write them without a claim.
  for (const entity of entities) onRollback(manager, restorerOf(manager, entity));
}

/**
 * Makes the entity's lazy loads and orphan removals use the claimed transaction, and not the manager that has loaded it.
 * MikroORM moves the entity back at the commit.
 * @param {any} manager @param {any} entity
 */
function moveToTransaction(manager, { __helper: helper }) {
  const earlier = helper.__em;
  helper.__em = manager.getContext(false);
  onRollback(manager, () => { helper.__em = earlier; });
}

/** @param {any} manager @returns {any[]} */
function entitiesOf(manager) {
  return manager.getUnitOfWork().getIdentityMap().values();
}

/** @param {{ fields?: Set<string> }} context */
function copyOfContext(context) {
  return { ...context, fields: context.fields && new Set(context.fields) };
}

/** @param {any} entity @returns {any[]} */
function collectionsOf(entity) {
  return entity.__helper.__meta.relations.map((/** @type {any} */ { name }) => entity[name])
    .filter((/** @type {any} */ value) => value?.getItems);
}

/**
 * Replaces the collections that cannot be reloaded with unloaded ones. MikroORM does not remember the condition of a
 * partial collection, and an unloaded collection may have cached its count.
 * @param {any} entity
 */
function unloadIncompleteCollections(entity) {
  for (const collection of collectionsOf(entity))
    if (!collection.isInitialized() || collection.isPartial() && !collection.property.where) unload(collection);
}

/** @param {any} collection */
function unload(collection) {
  collection.constructor.create(collection.owner, collection.property.name, undefined, false);
}

/**
 * Returns each relation or lazy property, with the entities that have loaded it.
 * @param {any[]} group Entities of one class and schema. @returns {{ property: any, owners: any[] }[]}
 */
function loadedPropertiesOf(group) {
  /** @param {any} value */
  const isLoaded = (value) => value !== undefined && ((value?.__helper ?? value)?.isInitialized?.() ?? true);
  /** @type {any[]} */
  const properties = group[0].__helper.__meta.props;
  return properties.filter(({ kind, lazy, mapToPk }) => (kind === "scalar" ? lazy : kind !== "embedded" && !mapToPk))
    .map((property) => ({ property, owners: group.filter((entity) => isLoaded(entity[property.name])) }))
    .filter(({ owners }) => owners.length > 0);
}

/** @param {any} manager @param {any[]} group Entities of one class and schema. */
async function reloadRows(manager, group) {
  const { __meta, __schema } = group[0].__helper;
  for (const entity of group) entity.__helper.__onLoadFired = false;
  await manager.find(__meta.class, group.map((entity) => entity.__helper.getPrimaryKey()),
    { refresh: true, filters: false, schema: __schema });
}

/** @param {any} manager @param {any} property @param {any[]} owners */
async function reloadProperty(manager, property, owners) {
  const { name, kind } = property, { __meta, __schema: schema } = owners[0].__helper;
  if (kind === "scalar") {
    await manager.find(__meta.class, owners.map((entity) => entity.__helper.getPrimaryKey()),
      { refresh: true, filters: false, schema, populate: [name] });
  } else if (kind === "m:1" || kind === "1:1") { // This sends a query only if the relation has a new target.
    await manager.populate(owners, [name], { filters: false, schema });
  } else {
    const earlier = owners.map((owner) => owner[name].getItems());
    await manager.populate(owners, [name], { refresh: true, schema });
    if (!property.orderBy && !property.fixedOrder && !property.targetMeta.orderBy)
      owners.forEach((owner, i) => keepOrder(owner[name], earlier[i]));
  }
}

/**
 * Restores the order that the application's query has given to a collection. New items come last.
 * @param {any} collection @param {any[]} earlier
 */
function keepOrder(collection, earlier) {
  const current = new Set(collection.getItems());
  setItems(collection, [...new Set(earlier.filter((item) => current.has(item))).union(current)]);
}

/** Sets the items without marking the collection as changed. @param {any} collection @param {any[]} items */
function setItems(collection, items) {
  collection.hydrate(items, undefined, collection.isPartial());
}

/**
 * Calls `restore` if the manager's transaction rolls back. The function that was added first is called last.
 * @param {any} manager @param {() => void} restore
 */
function onRollback(manager, restore) {
  const transaction = manager.getTransactionContext(), restorers = restorersOf.get(transaction) ?? [];
  restorers.push(restore);
  restorersOf.set(transaction, restorers);
  manager.getEventManager().registerSubscriber(ROLLBACK_SUBSCRIBER);
}

/** Returns a function that gives the entity its present values again. @param {any} manager @param {any} entity */
function restorerOf(manager, entity) {
  const helper = entity.__helper;
  // MikroORM keeps a bidirectional relation in __data. Its setter would also change the other side.
  const relations = { ...helper.__data };
  /** @type {any[]} */
  const properties = helper.__meta.hydrateProps;
  const values = properties.filter(({ name, embedded, getter }) => !embedded && !getter && !(name in relations))
    .map(({ name }) => [name, entity[name]]);
  const collections = collectionsOf(entity).map((collection) => [collection, collection.isInitialized() && collection.getItems()]);
  return () => {
    if (!helper.__managed) return; // A flush has deleted it.
    Object.assign(helper.__data, relations);
    for (const [name, value] of values) if (entity[name] !== value) entity[name] = value;
    for (const [collection, items] of collections) {
      if (items) setItems(collection, items.filter((/** @type {any} */ item) => item.__helper.__managed));
      else unload(collection);
    }
    // A change inside a value, such as a JSON object, stays until the next query or claim, but is not written.
    helper.__originalEntityData = manager.getComparator().prepareEntity(entity);
  };
}

module.exports = { reloadEntities, transactionOf };
