"use strict";
// Gives a request's MikroORM entities the result of a claimed transaction, so that the request keeps one object for each row.
const {
  assign, changedProperties, entitiesOf, isToMany, link, relationsOf, setTargets, targetsOf, unlink,
} = require("./fence-mikroorm-entities");
const { VIEW_UNWRAPPER, differs, forwardTo, keepParent, turnIntoView } = require("./fence-mikroorm-views");
const { FenceError } = require("./fence-stores");

/**
 * The entities that claims have detached from each manager. `recent` has those of its last claimed transaction, with their
 * snapshots at the claim, and `deleted` is an identity map of the rows that this transaction has deleted. With em.begin(), a
 * manager can run any number of transactions, so the `older` entities must not be kept alive. `since` is a value of `merges`.
 * @typedef {{ transaction: object, recent: Map<any, object>, deleted: any, older: WeakRef<any>[], since: number }} Detached
 * @type {WeakMap<object, Detached>}
 */
const detachedFrom = new WeakMap();

/**
 * The snapshot of each entity and collection before a flush first replaced it. It shows what the transaction has written.
 * @type {WeakMap<object, any>}
 */
const firstSnapshotOf = new WeakMap();

let merges = 0;

/**
 * The last merge that had a copy of the entity's row, and the first snapshot of that copy.
 * @type {WeakMap<object, { number: number, first: object }>}
 */
const lastMergeOf = new WeakMap();

/**
 * Makes the commit of em.transactional() call mergeInto(). MikroORM has no event for its merge, and does not tell a transaction
 * which manager has begun it. But only the merge iterates over the identity map of getUnitOfWork(false), and it assigns that
 * manager to each entity. So it gets a single placeholder, and merges nothing itself.
 * @param {any} manager @param {(request: any) => void} onMerged
 */
function replaceMerge(manager, onMerged) {
  const unit = manager.getUnitOfWork(false), { getUnitOfWork } = manager, { unsetIdentity } = unit;
  const meta = { root: { class: FenceError } }, placeholder = {
    __meta: meta,
    __helper: {
      __meta: meta, hasPrimaryKey: () => false, getSerializedPrimaryKey: () => "",
      set __em(/** @type {any} */ request) {
        request.getUnitOfWork(false).getIdentityMap().delete(placeholder);
        manager.getUnitOfWork = getUnitOfWork;
        mergeInto(request, manager);
        onMerged(request);
      },
    },
  };
  const map = forwardTo(unit.getIdentityMap(), { [Symbol.iterator]: () => [placeholder].values() });
  const merged = forwardTo(unit, { getIdentityMap: () => map });
  manager.getUnitOfWork = (useContext = true) => (useContext ? getUnitOfWork.call(manager) : merged);
  unit.unsetIdentity = (/** @type {any} */ entity) => { // This also sees the deletions of nested transactions.
    if (manager.getTransactionContext()) detachedFrom.get(manager)?.deleted.store(entity);
    unsetIdentity.call(unit, entity);
  };
}

/** Gives the request the result of a claimed transaction, which has just been flushed. @param {any} request @param {any} manager */
function mergeInto(request, manager) {
  const { recent, deleted, since } = /** @type {Detached} */ (detachedFrom.get(manager));
  const map = request.getUnitOfWork(false).getIdentityMap();
  const earlier = [...recent.keys()].filter(({ __helper }) => __helper.__em === manager && __helper.__managed);
  forgetDeleted(request, [...map.values(), ...recent.keys()], deleted);
  // The oldest come first. A manager can be cleared more than once, so a row can have several copies.
  const loaded = [...new Set([...earlier.filter(({ __helper }) => __helper.__managed), ...entitiesOf(manager)])];
  for (const entity of loaded) if (!map.getByEntity(entity)) map.store(entity);
  const ownOf = (/** @type {any} */ entity) => map.getByEntity(entity) ?? entity;
  const concurrent = new Set(loaded.map(ownOf).filter((own) => (lastMergeOf.get(own)?.number ?? 0) > since));
  merges++;
  const ofTransaction = new Set(loaded);
  const parents = loaded.flatMap((entity) => relationsOf(entity).filter(({ kind }) => kind === "m:1").map((relation) =>
    ({ entity, relation, value: entity[relation.name], target: entity[relation.name]?.unwrap?.() ?? entity[relation.name] })));

  for (const entity of loaded) {
    for (const relation of relationsOf(entity)) setTargets(entity, relation, targetsOf(entity, relation).map(ownOf));
  }
  for (const entity of loaded) {
    const own = ownOf(entity);
    if (own === entity) introduce(manager, own, ofTransaction);
    else mergeCopy(manager, own, entity, concurrent.has(own), ownOf);
    lastMergeOf.set(own, { number: merges, first: firstSnapshotOf.get(entity) });
    own.__helper.__em = request;
    map.store(own); // Its alternate keys may have changed.
  }
  const copies = loaded.filter((entity) => ownOf(entity) !== entity);
  const withOwnCollections = new Set(copies.filter((copy) => relationsOf(copy).some(({ name }) => differs(copy[name], ownOf(copy)[name]))));
  for (const copy of copies) {
    if (copy.__helper.__reference && !withOwnCollections.has(copy)) copy.__helper.__reference.entity = ownOf(copy);
    turnIntoView(copy, ownOf(copy));
  }
  for (const { entity, relation, value, target } of parents) if (withOwnCollections.has(target)) keepParent(entity, relation, value);
  for (const entity of [...loaded, ...recent.keys()]) unlinkFormerOwners(entity.__helper.entity);
  request.getEventManager().registerSubscriber(VIEW_UNWRAPPER);
}

/**
 * Adds an entity that the request lacked to the relations of those that it had. A query alone adds nothing to a collection,
 * which may have a filter.
 * @param {any} manager @param {any} entity @param {Set<any>} ofTransaction
 */
function introduce(manager, entity, ofTransaction) {
  const written = changedProperties(manager, entity, firstSnapshotOf.get(entity));
  for (const relation of relationsOf(entity)) {
    const value = entity[relation.name];
    const isNews = isToMany(relation) ? value?.isInitialized() && firstSnapshotOf.has(value) : written.includes(relation.name);
    if (isNews || relation.kind === "1:1")
      updateOtherSide(entity, relation, [], targetsOf(entity, relation).filter((target) => !ofTransaction.has(target)));
  }
}

/**
 * Clears the inverse side of a one-to-one relation if its owner has another target by now. A query that found it outdated would
 * clear the owner's foreign key.
 * @param {any} entity
 */
function unlinkFormerOwners(entity) {
  for (const relation of relationsOf(entity).filter(({ kind, mappedBy }) => kind === "1:1" && mappedBy)) {
    const [owner] = targetsOf(entity, relation), name = relation.mappedBy;
    if (owner && (owner[name] === null || targetsOf(owner, { name }).some((target) => target !== entity))) unlink(entity, relation, owner);
  }
}

/**
 * Removes the objects of deleted rows from all relations. MikroORM has done that only for the copies.
 * @param {any} request @param {any[]} entities @param {any} deleted
 */
function forgetDeleted(request, entities, deleted) {
  const isDeleted = (/** @type {any} */ entity) => deleted.getByEntity(entity), found = new Set(entities.filter(isDeleted));
  for (const entity of entities.filter((entity) => !found.has(entity))) {
    for (const relation of relationsOf(entity).filter(({ primary }) => !primary)) {
      for (const target of targetsOf(entity, relation).filter(isDeleted)) {
        found.add(target);
        unlink(entity, relation, target);
        const snapshot = entity.__helper.__originalEntityData;
        if (snapshot && relation.owner && !isToMany(relation)) snapshot[relation.name] = null;
      }
    }
  }
  for (const entity of found) request.getUnitOfWork(false).unsetIdentity(entity);
}

/**
 * Gives the request's object the values of its copy, except those that a concurrent task has replaced since the claim.
 * @param {any} manager @param {any} own @param {any} copy
 * @param {boolean} isConcurrent Whether another claimed transaction has committed a copy of this row meanwhile.
 * @param {(entity: any) => any} ownOf
 */
function mergeCopy(manager, own, copy, isConcurrent, ownOf) {
  const to = own.__helper, from = copy.__helper, meta = from.__meta, first = firstSnapshotOf.get(copy);
  /** @type {(name: string) => string} */
  const outermost = (name) => (meta.properties[name]?.embedded ? outermost(meta.properties[name].embedded[0]) : name);
  const unflushed = changedProperties(manager, own), kept = new Set(unflushed.map(outermost));
  const written = new Set(changedProperties(manager, copy, first).map(outermost));
  const known = detachedFrom.get(manager)?.recent.get(own), atClaim = isConcurrent ? { ...lastMergeOf.get(own)?.first, ...known } : known;
  const changedSinceClaim = (/** @type {any} */ entity) => new Set(atClaim && changedProperties(manager, entity, atClaim).map(outermost));
  const outdated = changedSinceClaim(own).difference(changedSinceClaim(copy));
  // An inverse side has no snapshot. If this transaction has changed it, the merge of the owner updates it.
  for (const { name, mappedBy } of isConcurrent ? relationsOf(own) : []) if (mappedBy && own[name] !== undefined) outdated.add(name);
  if (written.size > 0) written.add(meta.versionProperty);
  if (!(own instanceof meta.class) && copy instanceof own.constructor) Object.setPrototypeOf(own, meta.prototype);

  for (const property of meta.hydrateProps) {
    const { name } = property, isLazy = property.kind === "scalar" && property.ref && !copy[name]?.isInitialized();
    const isLoaded = !isLazy && (copy[name] !== undefined || from.__loadedProperties.has(name));
    if (isToMany(property)) {
      if (copy[name]) mergeCollection(own, copy[name], ownOf);
    } else if (!kept.has(name) && (written.has(name) || (isLoaded && !outdated.has(name)))) {
      if (property.kind === "embedded" && !property.object) fillUnloaded(copy[name], own[name]);
      if (property.inversedBy && !property.mapToPk) updateOtherSide(own, property, targetsOf(own, property), targetsOf(copy, property));
      assign(own, property, copy[name]);
    }
  }
  to.__initialized ||= from.__initialized;
  for (const name of from.__loadedProperties) to.__loadedProperties.add(name);
  const { populate, exclude, fields } = from.__serializationContext;
  if (populate) to.setSerializationContext({ populate, exclude, fields: fields && [...fields] });

  const snapshot = manager.getComparator().prepareEntity(own);
  if (!to.__initialized) delete snapshot[meta.root.discriminatorColumn]; // With it, a reference always counts as changed.
  for (const name of unflushed) snapshot[name] = to.__originalEntityData[name];
  to.__originalEntityData = snapshot;
}

/** A query can load only some fields of an embeddable. @param {any} embeddable @param {any} earlier */
function fillUnloaded(embeddable, earlier) {
  for (const key of Object.keys(embeddable && earlier ? earlier : {})) if (embeddable[key] === undefined) embeddable[key] = earlier[key];
}

/**
 * A collection that the request has loaded takes only the transaction's changes, as it would without a claim: each may have
 * its own filter and order. But a fixed order is stored, so a change replaces all of it.
 * @param {any} own @param {any} copy The copy's collection. @param {(entity: any) => any} ownOf
 */
function mergeCollection(own, copy, ownOf) {
  const { property } = copy, items = copy.getItems(false);
  const collection = own[property.name] ?? copy.constructor.create(own, property.name, undefined, false);
  const isReplaced = !collection.isInitialized() || (property.fixedOrder && firstSnapshotOf.has(copy));
  if (copy.isInitialized() && !collection.isDirty() && isReplaced) {
    updateOtherSide(own, property, collection.getItems(false), items);
    collection.hydrate([], false, copy.isPartial());
    setTargets(own, property, items);
    return;
  }
  // set() on an unloaded collection leaves no snapshot, and replaces all items.
  const first = firstSnapshotOf.has(copy) ? firstSnapshotOf.get(copy) ?? collection.getItems(false) : items;
  const before = new Set(first.map(ownOf)), after = new Set(items);
  const removed = [...before.difference(after)], added = [...after.difference(before)];
  for (const item of removed) unlink(own, property, item);
  for (const item of added) link(own, property, item);
  updateOtherSide(own, property, removed, added);
}

/**
 * Makes the other side of a relation agree with a change. A side with a foreign key is left alone: it has its own copy.
 * @param {any} entity @param {any} relation @param {any[]} before @param {any[]} after
 */
function updateOtherSide(entity, relation, before, after) {
  const name = relation.kind === "m:n" ? relation.inversedBy ?? relation.mappedBy : relation.inversedBy;
  const isKept = (/** @type {any} */ target) => target.__helper.__meta.properties[name] && !target[name]?.isPartial?.();
  // MikroORM leaves an unloaded many-to-many side as it is. If it lacked the entity, adding it again would write the row twice.
  const isUpdated = (/** @type {any} */ target) => relation.kind !== "m:n" || target[name]?.isInitialized();
  for (const target of [...new Set(before).difference(new Set(after))].filter(isUpdated))
    if (target.__helper.__meta.properties[name]) unlink(target, target.__helper.__meta.properties[name], entity);
  for (const target of after.filter(isKept)) link(target, target.__helper.__meta.properties[name], entity);
}

function countMerges() {
  return merges;
}

module.exports = { countMerges, detachedFrom, firstSnapshotOf, replaceMerge };
