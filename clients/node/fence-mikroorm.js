"use strict";
// Makes a claimed transaction of MikroORM read current rows, without losing a change.
//
// MikroORM answers queries from the entities that it has already loaded, so a claim clears the EntityManager. It must not
// reload those entities, because concurrent transactions of a request share them. MikroORM ignores the changes of an
// entity that clear() has detached, so each later flush of the manager looks for such changes, and fails if it finds one.
const { copiesIn, noteDeletions, watchCopies } = require("./fence-mikroorm-copies");
const { changedCollections, changedProperties, entitiesOf, isRelinked, nameOf, targetsOf } = require("./fence-mikroorm-entities");
const { checkItems } = require("./fence-mikroorm-items");
const { FenceError } = require("./fence-stores");

/**
 * The entities that claims have detached from each manager. `recent` has those of its last claimed transaction. With
 * em.begin(), a manager can run any number of transactions, so the `older` entities must not be kept alive.
 * @type {WeakMap<object, { transaction: object, recent: any[], older: WeakRef<any>[] }>}
 */
const detachedFrom = new WeakMap();

/** There is only one subscriber, because MikroORM cannot remove any, and ignores one that it already has. */
const SUBSCRIBER = {
  beforeFlush(/** @type {{ em: any }} */ { em }) {
    // Check before the flush too, because a cascade could write a value that was computed from an outdated one.
    refuseChanges(em, changedProperties);
  },
  onFlush(/** @type {{ em: any }} */ { em }) {
    if (detachedFrom.has(em)) noteDeletions(em);
  },
  // Collections are checked only now, because a new entity adds itself to its owner's collection, and the flush saves that.
  // The commit would be too late: by then, MikroORM has overwritten the changes with the values of the copies.
  afterFlush(/** @type {{ em: any }} */ { em }) {
    refuseChanges(em, changesOf);
  },
  afterTransactionCommit(/** @type {{ em: any, transaction: object }} */ { em, transaction }) {
    const detached = detachedFrom.get(em);
    if (!detached || detached.transaction !== transaction) return;
    watchCopies(em, detached.recent);
    // A copy keeps its manager alive, which must not keep the copies of the request's earlier transactions.
    detached.recent = detached.recent.filter(({ __helper }) => __helper.__em === em);
  },
};

/**
 * Returns the transaction of the EntityManager. It refuses unflushed changes, which clear() would drop.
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
  unit.computeChangeSets();
  // MikroORM has deleted the unique properties that need a second statement from their entities. A later flush needs them.
  for (const [entity, names, values] of unit.getExtraUpdates())
    if (Array.isArray(names)) names.forEach((name, i) => { entity[name] = values[i]; });
  // MikroORM reports the discriminator as changed once a query has loaded a reference to a subclass.
  const isChange = (/** @type {any} */ { type, payload, meta }) =>
    type !== "update" || Object.keys(payload).join() !== meta.root.discriminatorColumn;
  if (unit.getChangeSets().some(isChange) || !unit.getCollectionUpdates().every(isSavedByItems)) return true;
  for (const collection of unit.getCollectionUpdates()) collection.takeSnapshot();
  return false;
}

/** A flush writes nothing for such a collection, and leaves it dirty. @param {any} collection */
function isSavedByItems(collection) {
  const areLoaded = collection.getItems(false).every((/** @type {any} */ item) => item.__helper.__initialized);
  return collection.property.kind === "1:m" && collection.getSnapshot() !== undefined && areLoaded;
}

/** Clears the manager, and makes its flushes refuse changes of the entities that it had. @param {any} given */
function detachEntities(given) {
  const manager = given.getContext(false), transaction = manager.getTransactionContext();
  let detached = detachedFrom.get(manager);
  if (!detached || detached.transaction !== transaction)
    detached = { transaction, recent: [], older: detachedEntitiesOf(manager).map((entity) => new WeakRef(entity)) };
  // hasUnflushedChanges() has filled the persist stack, which also has the entities that only a cascade reaches.
  const entities = [...entitiesOf(manager), ...manager.getUnitOfWork().getPersistStack(), ...copiesIn(manager)];
  detached.recent = [...new Set([...detached.recent, ...entities])];
  detachedFrom.set(manager, detached);
  manager.getEventManager().registerSubscriber(SUBSCRIBER);
  checkItems(manager, entities);
  manager.clear();
}

/** @param {any} manager @param {(manager: any, entity: any) => string[]} findChanges */
function refuseChanges(manager, findChanges) {
  const detached = withRelated(detachedEntitiesOf(manager), manager);
  const culprit = detached.find((entity) => findChanges(manager, entity).length > 0);
  if (!culprit) return;
  const [property] = findChanges(manager, culprit);
  for (const entity of detached.filter((entity) => changesOf(manager, entity).length > 0)) {
    forbidSaving(entity);
    if (entity.__helper.__em) closeRequest(entity.__helper.__em, entity);
  }
  throw new FenceError(`${nameOf(culprit)} was loaded before a claim, which has detached it, so the change of ` +
    `'${property}' cannot be saved: load the entity again after the claim, and change that copy. ` +
    "Let this request fail, because its entities hold half of the work",
  { reason: "DETACHED_ENTITY" });
}

/**
 * Adds the entities that the application has loaded through a relation of these. MikroORM gives them to the owner's manager.
 * @param {any[]} entities @param {any} manager
 */
function withRelated(entities, manager) {
  const found = new Set(entities);
  for (const owner of found) {
    const request = owner.__helper.__em;
    if (request && request !== manager) for (const entity of targetsOf(owner)) if (entity.__helper.__em === request) found.add(entity);
  }
  return [...found];
}

/**
 * MikroORM keeps an entity's changes at a rollback. An outer transaction, or a cascade from any manager, would then save them
 * without the claim, and without the rest of their transaction. Each such flush reads the entity's snapshot.
 * @param {any} entity
 */
function forbidSaving(entity) {
  Object.defineProperty(entity.__helper, "__originalEntityData", { get() { throw rolledBackFor(entity); }, set() {} });
}

/**
 * Makes the later flushes and transactions of the request's manager fail, even after clear(). A job that continued with its
 * list would otherwise commit its statements without the changes of its entities. A subscriber cannot do this: it does not
 * know a transaction's request, and MikroORM never answers a flush that waits behind a failed one.
 * @param {any} request @param {any} entity
 */
function closeRequest(request, entity) {
  const { fork } = Object.getPrototypeOf(request);
  request.getUnitOfWork(false).commit = () => Promise.reject(rolledBackFor(entity));
  request.fork = (/** @type {{ clear?: boolean }} */ options = {}) => {
    if (options.clear === false) throw rolledBackFor(entity); // This is how transactional() forks.
    return fork.call(request, options);
  };
}

/** @param {any} entity */
function rolledBackFor(entity) {
  return new FenceError(`a claimed transaction was rolled back for a change of ${nameOf(entity)}, so the request's entities hold ` +
    "half of its work: correct that transaction. To save anything else, call em.fork(), and load the entities there",
  { reason: "DETACHED_ENTITY" });
}

/** Returns the names of the changed properties and collections. @param {any} manager @param {any} entity */
function changesOf(manager, entity) {
  return [...changedProperties(manager, entity), ...changedCollections(entity).filter((name) => !isOnlyRelinked(entity[name]))];
}

/** Whether only a query has changed the collection, as a refresh() of one of its items does. @param {any} collection */
function isOnlyRelinked(collection) {
  const before = collection.getSnapshot(), items = new Set(collection.getItems(false));
  return collection.property.kind === "1:m" && before !== undefined &&
    [...items.symmetricDifference(new Set(before))].every((item) => isRelinked(collection, item));
}

/** @param {any} manager */
function detachedEntitiesOf(manager) {
  const { recent = [], older = [] } = detachedFrom.get(manager) ?? {};
  return [...recent, ...older.flatMap((reference) => reference.deref() ?? [])];
}

module.exports = { detachEntities, transactionOf };
