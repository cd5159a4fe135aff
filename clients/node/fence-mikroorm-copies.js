"use strict";
// Protects a request after the commit of a claimed MikroORM transaction that has loaded copies of the request's entities.
//
// MikroORM gives each copy's values to the request's entity, and forgets the copy. But the transaction may have returned the
// copy, and relations still lead to it, so the row has two objects until em.clear(). MikroORM keeps both sides of a relation
// in step for only one of them. With two, a flush can clear a foreign key, keep an orphan, or insert a deleted row again.
// So the request may change its own entities and create new ones, but its flush refuses what depends on both objects.
const { changedCollections, changedProperties, entitiesOf, isRelinked, nameOf, targetsOf } = require("./fence-mikroorm-entities");
const { FenceError } = require("./fence-stores");

/**
 * The copies of each entity of a request. A manager can run any number of transactions, so only the last copy is kept alive.
 * @type {WeakMap<object, { last: any, older: WeakRef<any>[] }>}
 */
const copiesFrom = new WeakMap();

/** The properties of each copy at its commit. @type {WeakMap<object, Map<string, unknown>>} */
const valuesAtCommit = new WeakMap();

/**
 * What claimed transactions have loaded before their claims, and the request lacks. The key is any entity of the request,
 * so that the watch ends with em.clear(). Only the last transaction's are kept alive.
 * @type {WeakMap<object, { last: any[], older: WeakRef<any>[] }>}
 */
const droppedBeside = new WeakMap();

/** The entities that were deleted after a claim. @type {WeakSet<object>} */
const deleted = new WeakSet();

/** The steps that undo takeColumns(), for each open transaction. @type {WeakMap<object, (() => void)[]>} */
const undoIn = new WeakMap();

/** It listens on requests. They usually share one event manager, so it must do nothing for a request that has no copies. */
const SUBSCRIBER = {
  beforeFlush(/** @type {{ em: any, uow: any }} */ { em, uow }) {
    const map = uow.getIdentityMap();
    for (const dropped of droppedIn(em)) if ((map.getByEntity(dropped) ?? dropped) !== dropped) addCopy(map.getByEntity(dropped), dropped);
    const doubled = doubledIn(em);
    for (const entity of doubled) {
      restoreDiscriminator(entity);
      leaveSharedEditsTo(em, entity);
    }
    // A cascade from a copy can cancel a removal, which then has no change set.
    refuseRemovals(doubled, uow.getRemoveStack());
  },
  // Only now does the unit of work know which entities it saves.
  onFlush(/** @type {{ em: any, uow: any }} */ { em, uow }) {
    const doubled = doubledIn(em), dropped = droppedIn(em).filter((entity) => !uow.getIdentityMap().getByEntity(entity));
    if (doubled.length + dropped.length === 0) return;
    const changeSets = new Map(uow.getChangeSets().map((/** @type {any} */ changeSet) => [changeSet.entity, changeSet]));
    for (const entity of dropped) if (!isReached(em, entity, changeSets)) refuseChangedCopy(em, {}, entity, changeSets);
    for (const entity of doubled) {
      for (const copy of copiesOf(entity)) refuseChangedCopy(em, entity, copy, changeSets);
      if (!entity.__helper.__initialized) writeOnlyChanges(em, changeSets.get(entity));
    }
    refuseRemovals(doubled, new Set(changeSets.keys().filter((entity) => changeSets.get(entity).type.startsWith("delete"))));
    refuseBrokenLinks(doubled, changeSets);
  },
  afterFlush(/** @type {{ em: any, uow: any }} */ { em, uow }) {
    const map = em.getUnitOfWork(false).getIdentityMap();
    const undo = em.isInTransaction() ? undoIn.getOrInsert(em.getTransactionContext(), []) : [];
    for (const { entity: saved } of uow.getChangeSets())
      if (valuesAtCommit.has(saved) && map.getByEntity(saved)) takeColumns(map.getByEntity(saved), saved, undo);
  },
  // Otherwise the entity would count as saved, and a retry would write nothing.
  afterTransactionRollback(/** @type {{ transaction: any }} */ { transaction }) {
    for (const step of undoIn.get(transaction)?.toReversed() ?? []) step();
  },
  // An outer transaction passes such entities on to its own request.
  afterTransactionCommit(/** @type {{ em: any }} */ { em }) {
    for (const entity of entitiesOf(em).filter((entity) => copiesFrom.has(entity) || droppedBeside.has(entity)))
      entity.__helper.__em?.getEventManager().registerSubscriber(SUBSCRIBER);
  },
};

/** @param {any} manager The manager of a claimed transaction, during a flush. */
function noteDeletions(manager) {
  for (const { entity, type } of manager.getUnitOfWork(false).getChangeSets()) if (type.startsWith("delete")) deleted.add(entity);
}

/** @param {any} manager The manager of a claimed transaction that has committed. @param {any[]} detached */
function watchCopies(manager, detached) {
  // MikroORM shows the request, and any outer transaction, only as the owners of entities. A copy's owner has ended.
  const owners = new Set([...entitiesOf(manager), ...detached].filter((entity) => !isCopy(entity)).map(({ __helper }) => __helper.__em));
  for (const request of owners) if (request && request !== manager) watchCopiesFor(request, manager, detached);
}

/** @param {any} request @param {any} manager @param {any[]} detached */
function watchCopiesFor(request, manager, detached) {
  const map = request.getUnitOfWork(false).getIdentityMap();
  const dropped = detached.filter(({ __helper: helper }) => helper.__em === manager && helper.__managed && helper.__initialized);
  const copies = [...dropped, ...entitiesOf(manager)].filter((copy) => (map.getByEntity(copy) ?? copy) !== copy);
  if (copies.length + dropped.length === 0) return;
  for (const entity of [...dropped, ...copies]) {
    valuesAtCommit.set(entity, valuesOf(entity));
    // The flush has saved these through their items, and left them dirty.
    for (const name of changedCollections(entity)) if (entity[name].property.kind === "1:m") entity[name].takeSnapshot();
  }
  for (const copy of copies) {
    const entity = map.getByEntity(copy);
    if (!entity.__helper.__initialized) trimSnapshot(manager, entity);
    addCopy(entity, copy);
  }
  const [witness] = map;
  const lacked = dropped.filter((entity) => !map.getByEntity(entity));
  if (witness && lacked.length > 0) droppedBeside.set(witness, { last: lacked, older: droppedAt(witness).map((older) => new WeakRef(older)) });
  request.getEventManager().registerSubscriber(SUBSCRIBER);
}

/** @param {any} entity @param {any} copy */
function addCopy(entity, copy) {
  const known = copiesOf(entity);
  if (!known.includes(copy)) copiesFrom.set(entity, { last: copy, older: known.map((older) => new WeakRef(older)) });
}

/**
 * Leaves out collections, and the inverse sides of one-to-one relations, which are saved through their owners.
 * @param {any} entity @returns {Map<string, unknown>}
 */
function valuesOf(entity) {
  const /** @type {{ name: string, mappedBy?: string }[]} */ properties = entity.__helper.__meta.hydrateProps;
  const kept = properties.filter(({ name, mappedBy }) => !entity[name]?.getItems && !mappedBy);
  return new Map(kept.map(({ name }) => [name, entity[name]]));
}

/**
 * The commit gives the entity the very objects of its last copy, such as JSON values and embeddables. An edit inside one is saved
 * through the entity, or overwritten by its new value, so it must not count as a change of the copy too.
 * @param {any} manager @param {any} entity
 */
function leaveSharedEditsTo(manager, entity) {
  const [copy] = copiesOf(entity), { __meta: { properties }, __originalEntityData: snapshot } = copy.__helper;
  const values = /** @type {Map<string, unknown>} */ (valuesAtCommit.get(copy));
  const isReplaced = (/** @type {string} */ name) => changedProperties(manager, entity).some((each) => outermostOf(properties, each) === name);
  const isShared = (/** @type {string} */ name) => copy[name] === values.get(name) && (copy[name] === entity[name] || isReplaced(name));
  const edited = changedProperties(manager, copy).filter((name) => isShared(outermostOf(properties, name)));
  if (edited.length === 0) return;
  const current = manager.getComparator().prepareEntity(copy);
  for (const name of edited) snapshot[name] = current[name];
}

/**
 * MikroORM saves a change of a copy only if persist() or a cascade reaches the copy. Refuses the change otherwise, and also if it
 * would overwrite a change of the entity.
 * @param {any} manager @param {any} entity @param {any} copy @param {Map<any, any>} changeSets
 */
function refuseChangedCopy(manager, entity, copy, changeSets) {
  const values = /** @type {Map<string, unknown>} */ (valuesAtCommit.get(copy));
  const isInFlush = isReached(manager, copy, changeSets);
  const isAssigned = (/** @type {any} */ object, /** @type {string} */ name) => !Object.is(object[name], values.get(name));
  const isLinked = (/** @type {string} */ name) => copy[name]?.__helper && copy[name] === entity[name]; // A query does that.
  const isSaved = (/** @type {string} */ name) =>
    isInFlush && isColumn(copy, name) && (!isAssigned(entity, name) || copy.__helper.__meta.properties[name].onUpdate);
  const lost = [...values.keys()].find((name) => isAssigned(copy, name) && !isLinked(name) && !isSaved(name));
  const isDirty = lost && (changeSets.has(copy) || changedProperties(manager, copy).length > 0);
  const property = (isDirty ? lost : undefined) ?? (isInFlush ? undefined : editedValueOf(manager, entity, copy)) ??
    changedCollections(copy).find((name) => (copy[name].property.owner ? !isInFlush : isIgnored(copy[name], changeSets)));
  if (!property) return;
  throw new FenceError(`${nameOf(copy)} is a copy that a claimed transaction has loaded, so the change of '${property}' cannot ` +
    "be saved: call em.clear(), query the entity again, and change that object", { reason: "DETACHED_ENTITY" });
}

/**
 * Returns the name of a JSON value or an embeddable that was edited in place, and that the entity does not share.
 * @param {any} manager @param {any} entity @param {any} copy
 */
function editedValueOf(manager, entity, copy) {
  const { properties } = copy.__helper.__meta;
  const isOwnObject = (/** @type {string} */ name) => ["scalar", "embedded"].includes(properties[name].kind) &&
    copy[name] instanceof Object && !(copy[name] instanceof Date) && copy[name] !== entity[name];
  if (!valuesAtCommit.get(copy)?.keys().some(isOwnObject)) return undefined;
  return changedProperties(manager, copy).map((name) => outermostOf(properties, name)).find(isOwnObject);
}

/** Returns the embeddable that has this property, or else its name. @param {any} properties @param {string} name @returns {string} */
function outermostOf(properties, name) {
  return properties[name]?.embedded ? outermostOf(properties, properties[name].embedded[0]) : name;
}

/** @param {any} manager @param {any} entity @param {Map<any, any>} changeSets */
function isReached(manager, entity, changeSets) {
  return manager.getUnitOfWork(false).getPersistStack().has(entity) || changeSets.has(entity);
}

/** @param {any} entity @param {string} name */
function isColumn(entity, name) {
  return entity.__helper.__meta.properties[name].kind === "scalar";
}

/**
 * Gives the entity what a flush has saved through its copy, because queries return the entity.
 * @param {any} entity @param {any} copy @param {(() => void)[]} undo
 */
function takeColumns(entity, copy, undo) {
  const values = /** @type {Map<string, unknown>} */ (valuesAtCommit.get(copy));
  const snapshot = entity.__helper.__originalEntityData, saved = copy.__helper.__originalEntityData;
  for (const [name, value] of values) {
    if (!snapshot || !isColumn(copy, name) || Object.is(copy[name], value)) continue;
    const before = entity[name], stored = snapshot[name];
    undo.push(() => {
      entity[name] = before;
      if (entity.__helper.__originalEntityData) entity.__helper.__originalEntityData[name] = stored;
      values.set(name, value);
    });
    entity[name] = copy[name];
    // A snapshot after a flush lacks the version, and a column that is undefined.
    if (name in saved) snapshot[name] = saved[name];
    else if (copy[name] === undefined) delete snapshot[name];
    values.set(name, copy[name]);
  }
}

/**
 * Whether the flush ignores a change of an inverse collection, which is saved through its items.
 * @param {any} collection A copy's collection. @param {Map<any, any>} changeSets
 */
function isIgnored(collection, changeSets) {
  const items = new Set(collection.getItems(false)), before = new Set(collection.getSnapshot());
  // A deleted item has no snapshot.
  const isLeft = (/** @type {any} */ item) => item.__helper.__originalEntityData && !isRelinked(collection, item);
  const changed = [...items.difference(before), ...[...before.difference(items)].filter(isLeft)];
  return collection.property.kind === "1:m" && changed.some((item) => !changeSets.has(item));
}

/**
 * Refuses to delete a row that has two objects, or to which a copy leads. A cascade from the object that remains would insert it again.
 * @param {any[]} doubled @param {Set<any>} removed
 */
function refuseRemovals(doubled, removed) {
  if (removed.size === 0) return;
  const copies = doubled.flatMap(copiesOf);
  const culprit = [...doubled, ...copies, ...copies.flatMap(targetsOf)].find((entity) => removed.has(entity));
  if (culprit) throw unsafeWrite(`delete ${nameOf(culprit)}`);
}

/**
 * Refuses the writes that MikroORM itself derives from a link to the wrong object. If a query replaces such a link in a two-way
 * one-to-one relation, it clears the foreign key. Nothing tells that from a change by the application.
 * @param {any[]} doubled @param {Map<any, any>} changeSets
 */
function refuseBrokenLinks(doubled, changeSets) {
  const objects = [...doubled, ...doubled.flatMap(copiesOf)], involved = new Set([...objects, ...objects.flatMap(targetsOf)]);
  for (const [entity, { type, payload }] of changeSets) {
    const isWritten = (/** @type {any} */ { name, kind, owner }) => kind === "1:1" && owner && name in payload;
    const oneToOne = type.startsWith("update") && involved.has(entity) && entity.__helper.__meta.bidirectionalRelations.find(isWritten);
    if (oneToOne) throw unsafeWrite(`change '${oneToOne.name}' of ${nameOf(entity)}`);
    if (type === "create" && deleted.has(entity)) throw unsafeWrite(`insert the deleted ${nameOf(entity)} again`);
  }
}

/** @param {string} write */
function unsafeWrite(write) {
  return new FenceError(`this flush would ${write}, which is unsafe because a claimed transaction has left two objects for one ` +
    "row: call em.clear() after that transaction, and query the entities again", { reason: "DETACHED_ENTITY" });
}

/**
 * A commit gives an unloaded reference its copy's snapshot. If that has a key that MikroORM does not compare, such as the
 * version, the reference always counts as changed, and each flush writes its values back.
 * @param {any} manager @param {any} reference
 */
function trimSnapshot(manager, reference) {
  const { __meta: meta, __originalEntityData: snapshot = {} } = reference.__helper;
  const compared = manager.getComparator().prepareEntity(reference);
  for (const key of Object.keys(snapshot)) if (!(key in compared) || key === meta.root.discriminatorColumn) delete snapshot[key];
}

/** Undoes what trimSnapshot() does to a reference, once that is loaded. @param {any} entity */
function restoreDiscriminator({ __helper: { __meta: meta, __initialized: isLoaded, __originalEntityData: snapshot } }) {
  if (isLoaded && snapshot && meta.root.discriminatorColumn) snapshot[meta.root.discriminatorColumn] ??= meta.discriminatorValue;
}

/**
 * A commit fills an unloaded reference with its copy's values. MikroORM would write them all, although they may be outdated.
 * @param {any} manager @param {any} changeSet
 */
function writeOnlyChanges(manager, changeSet) {
  if (changeSet?.type !== "update") return;
  const { entity, meta, payload } = changeSet;
  if (changedProperties(manager, entity).length === 0) return;
  // Compare the payload, and not the entity, because a subscriber may have added a column.
  const changes = manager.getComparator().diffEntities(meta.class, entity.__helper.__originalEntityData, payload);
  for (const name of Object.keys(payload)) if (!(name in changes)) delete payload[name];
}

/** @param {any} entity @returns {any[]} */
function copiesOf(entity) {
  const copies = copiesFrom.get(entity);
  return copies ? [copies.last, ...copies.older.flatMap((reference) => reference.deref() ?? [])] : [];
}

/** Returns the manager's entities that have a copy. @param {any} manager */
function doubledIn(manager) {
  return entitiesOf(manager).filter((entity) => copiesFrom.has(entity));
}

/** @param {any} manager */
function droppedIn(manager) {
  return entitiesOf(manager).flatMap(droppedAt);
}

/** @param {any} witness @returns {any[]} */
function droppedAt(witness) {
  const { last = [], older = [] } = droppedBeside.get(witness) ?? {};
  return [...last, ...older.flatMap((reference) => reference.deref() ?? [])];
}

/** @param {any} entity */
function isCopy(entity) {
  return valuesAtCommit.has(entity);
}

/** Returns the objects that earlier claims have left outside the manager. @param {any} manager */
function copiesIn(manager) {
  return [...doubledIn(manager).flatMap(copiesOf), ...droppedIn(manager)];
}

module.exports = { copiesIn, copiesOf, isCopy, noteDeletions, watchCopies };
