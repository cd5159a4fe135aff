"use strict";
// Makes a claimed transaction of MikroORM read current rows, without losing a change.
//
// MikroORM answers queries from the entities that it has already loaded, so a claim clears the EntityManager. It must not
// reload those entities, because concurrent transactions of a request share them. MikroORM ignores the changes of an
// entity that clear() has detached, so each later flush of the manager looks for such changes, and fails if it finds one.
const { FenceError } = require("./fence-stores");

/**
 * The entities that claims have detached from each manager. `recent` has those of its last claimed transaction. With
 * em.begin(), a manager can run any number of transactions, so the `older` entities must not be kept alive.
 * @type {WeakMap<object, { transaction: object, recent: any[], older: WeakRef<any>[] }>}
 */
const detachedFrom = new WeakMap();
/**
 * The copy of an entity that the last claimed transaction has loaded, and the copy's properties at the commit. MikroORM then
 * gives the copy's values to the request's entity, and forgets the copy. But the transaction may have returned it.
 * @type {WeakMap<object, { copy: any, values: Map<string, unknown> }>}
 */
const copyOf = new WeakMap();

/** There is only one subscriber, because MikroORM cannot remove any, and ignores one that it already has. */
const SUBSCRIBER = {
  beforeFlush(/** @type {{ em: any }} */ { em }) {
    // Check before the flush too, because a cascade could write a value that was computed from an outdated one.
    refuseChanges(em, changedProperties);
    for (const entity of entitiesOf(em)) if (copyOf.has(entity)) restoreDiscriminator(entity);
  },
  // Only now does the unit of work know which entities it saves.
  onFlush(/** @type {{ em: any, uow: any }} */ { em, uow }) {
    const changeSets = new Map(uow.getChangeSets().map((/** @type {any} */ changeSet) => [changeSet.entity, changeSet]));
    for (const entity of entitiesOf(em).filter((entity) => copyOf.has(entity))) {
      refuseChangedCopy(em, entity, changeSets);
      if (!entity.__helper.__initialized) writeOnlyChanges(em, changeSets.get(entity));
    }
  },
  // Collections are checked only now, because a new entity adds itself to its owner's collection, and the flush saves that.
  // The commit would be too late: by then, MikroORM has overwritten the changes with the values of the copies.
  afterFlush(/** @type {{ em: any }} */ { em }) {
    refuseChanges(em, changesOf);
  },
  afterTransactionCommit(/** @type {{ em: any }} */ { em }) {
    const requests = new Set();
    for (const entity of detachedFrom.get(em)?.recent ?? []) {
      const copy = em.getUnitOfWork(false).getIdentityMap().getByEntity(entity), request = entity.__helper.__em;
      if (copy?.__helper.__em !== em || !request || request === em) continue;
      const { __meta: meta, __initialized: isLoaded, __originalEntityData: snapshot } = entity.__helper;
      if (!isLoaded && snapshot) delete snapshot[meta.root.discriminatorColumn]; // With it, a reference always counts as changed.
      copyOf.set(entity, { copy, values: valuesOf(copy) });
      request.getEventManager().registerSubscriber(SUBSCRIBER);
      requests.add(request);
    }
    for (const request of requests) for (const entity of entitiesOf(em)) linkOneToOnes(request, entity);
  },
};

/**
 * The commit leaves the request's entities linked to copies. If a query then replaces a copy in a two-way one-to-one relation,
 * MikroORM regards that as a change, and clears the foreign key. So link the request's own objects.
 * @param {any} request @param {any} loaded An entity that the transaction has loaded.
 */
function linkOneToOnes(request, loaded) {
  const map = request.getUnitOfWork(false).getIdentityMap(), helper = map.getByEntity(loaded)?.__helper;
  for (const { name, kind, ref } of helper?.__meta.bidirectionalRelations ?? []) {
    const related = helper.__data[name]?.unwrap?.() ?? helper.__data[name];
    const own = kind === "1:1" && related?.__helper && map.getByEntity(related);
    if (own && own !== related) helper.__data[name] = ref ? own.__helper.toReference() : own;
  }
}

/**
 * Leaves out collections, and two-way one-to-one relations, which MikroORM itself changes when it loads their other side.
 * @param {any} entity @returns {Map<string, unknown>}
 */
function valuesOf(entity) {
  const /** @type {{ name: string, kind: string }[]} */ properties = entity.__helper.__meta.hydrateProps;
  const twoWay = new Set(entity.__helper.__meta.bidirectionalRelations);
  const kept = properties.filter((property) => !entity[property.name]?.getItems && !(property.kind === "1:1" && twoWay.has(property)));
  return new Map(kept.map(({ name }) => [name, entity[name]]));
}

/**
 * Refuses a flush that would ignore a change of the entity's copy. Saving both objects would let one overwrite the other.
 * An edit inside an object, such as a JSON value, is not lost, because the entity has the same object.
 * @param {any} manager @param {any} entity @param {Map<any, any>} changeSets
 */
function refuseChangedCopy(manager, entity, changeSets) {
  const { copy, values } = /** @type {{ copy: any, values: Map<string, unknown> }} */ (copyOf.get(entity));
  const isReached = manager.getUnitOfWork(false).getPersistStack().has(copy) || changeSets.has(copy);
  const isAssigned = (/** @type {string} */ name) => !Object.is(copy[name], values.get(name)) && copy[name] !== entity[name];
  const unsaved = !isReached && changedProperties(manager, copy).length > 0 ? [...values.keys()] : [];
  const property = unsaved.find(isAssigned) ??
    changedCollections(copy).find((name) => (copy[name].property.owner ? !isReached : isIgnored(copy[name], entity, changeSets)));
  if (!property) return;
  throw new FenceError(`${nameOf(copy)} is a copy that a claimed transaction has loaded, so the change of '${property}' would not ` +
    "be saved: query the entity again, and change that object", { reason: "DETACHED_ENTITY" });
}

/**
 * Whether the flush ignores a change of an inverse collection, which is saved through its items.
 * @param {any} collection @param {any} entity The request's entity, whose copy has the collection. @param {Map<any, any>} changeSets
 */
function isIgnored(collection, entity, changeSets) {
  const { kind, mappedBy } = collection.property;
  const items = new Set(collection.getItems(false)), before = new Set(collection.getSnapshot());
  // MikroORM itself removes an item that a query links to the request's entity. A deleted item has no snapshot.
  const isLeft = (/** @type {any} */ item) => item.__helper.__originalEntityData && (item[mappedBy]?.unwrap?.() ?? item[mappedBy]) !== entity;
  return kind === "1:m" && [...items.difference(before), ...[...before.difference(items)].filter(isLeft)].some((item) => !changeSets.has(item));
}

/** Undoes what afterTransactionCommit() does to a reference, once that is loaded. @param {any} entity */
function restoreDiscriminator({ __helper: { __meta: meta, __initialized: isLoaded, __originalEntityData: snapshot } }) {
  if (isLoaded && snapshot && meta.root.discriminatorColumn) snapshot[meta.root.discriminatorColumn] ??= meta.discriminatorValue;
}

/**
 * A commit fills an unloaded reference with its copy's values. MikroORM would write them all, although they may be outdated.
 * @param {any} manager @param {any} changeSet
 */
function writeOnlyChanges(manager, changeSet) {
  if (changeSet?.type !== "update") return;
  const changed = changedProperties(manager, changeSet.entity);
  if (changed.length === 0) return;
  for (const name of Object.keys(changeSet.payload)) if (!changed.includes(name)) delete changeSet.payload[name];
}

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
  return unit.getChangeSets().length > 0 || unit.getCollectionUpdates().length > 0;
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
    const { __em: request, __meta: meta } = owner.__helper;
    for (const { name } of request === manager ? [] : meta.relations) {
      const related = owner[name]?.getItems?.(false) ?? [owner[name]?.unwrap?.() ?? owner[name]];
      for (const entity of related) if (request && entity?.__helper?.__em === request) found.add(entity);
    }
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

/** @param {any} entity */
function nameOf({ __helper: helper }) {
  return `${helper.__meta.className} ${helper.getSerializedPrimaryKey()}`;
}

/**
 * Compares the entity with MikroORM's own snapshot, which it matched at the claim. A snapshot of ours would also show
 * what a concurrent transaction of the request has committed.
 * @param {any} manager @param {any} entity @returns {string[]}
 */
function changedProperties(manager, entity) {
  const { __meta: meta, __originalEntityData: snapshot } = entity.__helper, comparator = manager.getComparator();
  if (!snapshot || meta.readonly) return []; // A deleted entity has no snapshot.
  // The snapshot of an unloaded reference lacks the discriminator, and may have its key in another form.
  return Object.keys(comparator.diffEntities(meta.class, snapshot, comparator.prepareEntity(entity)))
    .filter((name) => name !== meta.root.discriminatorColumn && !meta.primaryKeys.includes(name));
}

/** Returns the names of the changed properties and collections. @param {any} manager @param {any} entity */
function changesOf(manager, entity) {
  return [...changedProperties(manager, entity), ...changedCollections(entity)];
}

/** @param {any} entity */
function changedCollections(entity) {
  /** @type {{ name: string }[]} */
  const relations = entity.__helper.__managed ? entity.__helper.__meta.relations : [];
  return relations.map(({ name }) => name).filter((name) => entity[name]?.getItems && entity[name].isDirty());
}

/** @param {any} manager @returns {any[]} */
function entitiesOf(manager) {
  return manager.getUnitOfWork().getIdentityMap().values();
}

/** @param {any} manager */
function copiesIn(manager) {
  return entitiesOf(manager).flatMap((entity) => copyOf.get(entity)?.copy ?? []);
}

/** @param {any} manager */
function detachedEntitiesOf(manager) {
  const { recent = [], older = [] } = detachedFrom.get(manager) ?? {};
  return [...recent, ...older.flatMap((reference) => reference.deref() ?? [])];
}

module.exports = { detachEntities, transactionOf };
