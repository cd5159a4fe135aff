"use strict";
// Makes a claimed transaction of MikroORM read current rows, without losing a change.
//
// MikroORM answers queries from the entities that it has already loaded, so a claim clears the EntityManager. It must not
// reload those entities, because concurrent transactions of a request share them. The transaction therefore loads copies.
//
// - Until the commit, MikroORM would ignore a change of an earlier entity. Each flush fails if it finds such a change.
// - At the commit, MikroORM would join both sets of objects, and leave two for one row. mergeInto() replaces that step. The
//   request keeps one object for each row, all relations lead to those objects, and a copy becomes a view of its row's object.
const {
  changedCollections, changedProperties, changesOf, entitiesOf, isToMany, nameOf, relationsOf, targetsOf,
} = require("./fence-mikroorm-entities");
const { countMerges, detachedFrom, firstSnapshotOf, replaceMerge } = require("./fence-mikroorm-merge");
const { FenceError } = require("./fence-stores");

/** All managers share this subscriber, because MikroORM cannot remove any, and ignores one that it already has. */
const SUBSCRIBER = {
  beforeFlush(/** @type {{ em: any }} */ { em }) {
    // Check before the flush too, because a cascade could write a value that was computed from an outdated one.
    refuseChanges(em, changedProperties);
    for (const entity of entitiesOf(em)) {
      const snapshot = entity.__helper.__originalEntityData, first = firstSnapshotOf.get(entity);
      firstSnapshotOf.set(entity, { ...snapshot, ...first }); // A later query may have loaded more properties.
      for (const collection of changedCollections(entity).map((name) => entity[name]))
        if (!firstSnapshotOf.has(collection)) firstSnapshotOf.set(collection, collection.getSnapshot()?.slice());
    }
  },
  // Only now does the unit of work know the new entities that a cascade reaches.
  onFlush(/** @type {{ uow: any }} */ { uow }) {
    for (const { entity } of uow.getChangeSets().filter((/** @type {any} */ { type }) => type === "create")) {
      const { hydrateProps } = entity.__helper.__meta;
      firstSnapshotOf.set(entity, Object.fromEntries(hydrateProps.map((/** @type {any} */ { name }) => [name, undefined])));
      for (const { name } of relationsOf(entity).filter(isToMany)) if (entity[name]) firstSnapshotOf.set(entity[name], []);
    }
  },
  // Collections are checked only now, because a new entity adds itself to its owner's collection, and the flush saves that.
  afterFlush(/** @type {{ em: any }} */ { em }) {
    refuseChanges(em, changesOf);
  },
  // The flush of a deletion has already removed the row's object from the request's manager.
  afterTransactionRollback(/** @type {{ em: any }} */ { em }) {
    const detached = detachedFrom.get(em);
    for (const entity of detached?.recent.keys() ?? []) {
      const { __em: request, __managed: isManaged } = entity.__helper;
      if (!isManaged || request === em || !detached?.deleted.getByEntity(entity)) continue;
      const map = request.getUnitOfWork(false).getIdentityMap();
      if (!map.getByEntity(entity)) map.store(entity);
    }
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
  const snapshots = new Map(entitiesOf(manager).map((entity) => [entity, entity.__helper.__originalEntityData]));
  unit.computeChangeSets();
  // MikroORM now regards these changes as saved. Undo that, or the next flush would omit them.
  for (const { entity } of unit.getChangeSets()) {
    if (unit.getRemoveStack().has(entity)) continue;
    entity.__helper.__originalEntityData = snapshots.get(entity);
    unit.getPersistStack().add(entity);
  }
  // MikroORM reports the discriminator as changed once a query has loaded a reference to a subclass.
  const isChange = (/** @type {any} */ { type, payload, meta }) =>
    type !== "update" || Object.keys(payload).join() !== meta.root.discriminatorColumn;
  return unit.getChangeSets().some(isChange) || unit.getCollectionUpdates().length > 0;
}

/** Clears the manager, and makes its flushes refuse changes of the entities that it had. @param {any} given */
function detachEntities(given) {
  const manager = given.getContext(false), { recent } = watchTransaction(manager);
  // hasUnflushedChanges() has filled the persist stack, which also has the entities that only a cascade reaches.
  for (const entity of [...entitiesOf(manager), ...manager.getUnitOfWork().getPersistStack()])
    recent.set(entity, entity.__helper.__originalEntityData);
  manager.clear();
}

/** Hooks into the flushes and the end of the manager's transaction. @param {any} manager @returns {import("./fence-mikroorm-merge").Detached} */
function watchTransaction(manager) {
  const transaction = manager.getTransactionContext(), last = detachedFrom.get(manager);
  if (last && last.transaction === transaction) return last;
  // An outer transaction hands the views on to its own request.
  if (!last) replaceMerge(manager, (request) => request.getTransactionContext() && watchTransaction(request));
  const older = detachedEntitiesOf(manager).map((entity) => new WeakRef(entity));
  const deleted = new (manager.getUnitOfWork().getIdentityMap().constructor)(manager.getPlatform().getDefaultSchemaName());
  const detached = { transaction, recent: new Map(), deleted, older, since: countMerges() };
  detachedFrom.set(manager, detached);
  manager.getEventManager().registerSubscriber(SUBSCRIBER);
  return detached;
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
    for (const relation of !request || request === manager ? [] : relationsOf(owner))
      for (const entity of targetsOf(owner, relation)) if (entity.__helper.__em === request) found.add(entity);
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

/** @param {any} manager */
function detachedEntitiesOf(manager) {
  const { recent = new Map(), older = [] } = detachedFrom.get(manager) ?? {};
  return [...recent.keys(), ...older.flatMap((reference) => reference.deref() ?? [])];
}

module.exports = { detachEntities, transactionOf };
