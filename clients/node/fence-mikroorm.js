"use strict";
// Makes a claimed transaction of MikroORM read current rows, without losing a change.
//
// MikroORM answers queries from the entities that it has already loaded, so a claim clears the EntityManager. It must not
// reload those entities, because concurrent transactions of a request share them. The transaction therefore loads copies.
//
// - Until the commit, MikroORM would ignore a change of an earlier entity. Each flush fails if it finds such a change.
// - At the commit, MikroORM would join both sets of objects, and leave two for one row. mergeInto() replaces that step. The
//   request keeps one object for each row, all relations lead to those objects, and a copy becomes a view of its row's object.
const { isDeepStrictEqual } = require("node:util");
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
 * For each of the request's entities, the functions that pass on what its views cannot forward: the changes of their private
 * fields, and of their own collections.
 * @type {WeakMap<object, (() => void)[]>}
 */
const viewWritesTo = new WeakMap();
/** What an application may call on a view that assign() has put into a relation with `ref: true`. */
const REFERENCE_MEMBERS = ["$", "get", "getEntity", "getProperty", "isInitialized", "load", "loadOrFail", "loadProperty"];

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

/** Calls such as persist() and remove() do not unwrap a view (see turnIntoView), so a flush would handle its row twice. */
const VIEW_UNWRAPPER = {
  beforeFlush(/** @type {{ uow: any }} */ { uow }) {
    const isView = (/** @type {any} */ entity) => entity.__helper.entity !== entity;
    for (const view of uow.getIdentityMap().values().filter(isView)) uow.getIdentityMap().store(view.unwrap());
    for (const entity of uow.getIdentityMap().values()) passOnViewWrites(entity);
    for (const [stack, add] of [[uow.getPersistStack(), uow.persist], [uow.getRemoveStack(), uow.remove]]) {
      for (const view of [...stack].filter(isView)) {
        stack.delete(view);
        add.call(uow, view.unwrap(), undefined, { cascade: false });
      }
    }
  },
};

/**
 * Makes the commit of em.transactional() call mergeInto(). MikroORM has no event for its merge, and does not tell a transaction
 * which manager has begun it. But only the merge iterates over the identity map of getUnitOfWork(false), and it assigns that
 * manager to each entity. So it gets a single placeholder, and merges nothing itself.
 * @param {any} manager
 */
function replaceMerge(manager) {
  const unit = manager.getUnitOfWork(false), { getUnitOfWork } = manager, { unsetIdentity } = unit;
  const meta = { root: { class: FenceError } }, placeholder = {
    __meta: meta,
    __helper: {
      __meta: meta, hasPrimaryKey: () => false, getSerializedPrimaryKey: () => "",
      set __em(/** @type {any} */ request) {
        request.getUnitOfWork(false).getIdentityMap().delete(placeholder);
        manager.getUnitOfWork = getUnitOfWork;
        mergeInto(request, manager);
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
  if (request.getTransactionContext()) watchTransaction(request); // An outer transaction hands the views on to its own request.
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
 * Lets a many-to-one relation lead to the view that it led to, so that it shows the collections that the transaction has read.
 * @param {any} entity @param {any} relation @param {any} value
 */
function keepParent(entity, relation, value) {
  const own = entity.__helper.entity, isSame = () => targetsOf(own, relation)[0] === value.__helper.entity;
  if (own !== entity) Object.defineProperty(entity, relation.name, { get: () => (isSame() ? value : own[relation.name]) });
  else if (isSame()) assign(entity, relation, value);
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

/**
 * The application may still have the copy, because a transaction can return it. From now on, it reads and writes the request's
 * object. MikroORM takes it for a Reference to that object, and so unwraps it in all relations and queries.
 * @param {any} copy @param {any} own
 */
function turnIntoView(copy, own) {
  watchPrivateFields(copy, own);
  for (const property of own.__helper.__meta.hydrateProps) {
    const { name } = property;
    if (differs(copy[name], own[name])) {
      watchCollection(copy[name], own, property);
      continue;
    }
    if (copy[name]?.getItems) {
      for (const key of Object.keys(copy[name])) delete copy[name][key];
      Object.setPrototypeOf(copy[name], forwardTo(own[name]));
    }
    Object.defineProperty(copy, name, {
      get: () => passOnViewWrites(own)[name], set: (value) => { passOnViewWrites(own)[name] = value; },
      enumerable: Object.hasOwn(own, name), configurable: true,
    });
  }
  Object.setPrototypeOf(copy, Object.getPrototypeOf(own));
  Object.defineProperties(copy, {
    // The commit of an outer transaction can turn `own` into a view too.
    __helper: { get: () => passOnViewWrites(own).__helper },
    unwrap: { value: () => own.__helper.entity },
    [Symbol.for("@mikro-orm/core/Reference")]: { value: true },
  });
  for (const name of REFERENCE_MEMBERS.filter((name) => !(name in copy))) {
    const set = (/** @type {unknown} */ value) => Object.defineProperty(copy, name, { value, writable: true, enumerable: true });
    Object.defineProperty(copy, name, { get: () => forwardTo(own.__helper.toReference())[name], set, configurable: true });
  }
}

/** Whether `value` is a loaded collection with other items than `other`, or another order. @param {any} value @param {any} other */
function differs(value, other) {
  if (!value?.getItems || !value.isInitialized()) return false;
  const items = value.getItems(false), others = other.getItems(false);
  return items.length !== others.length || items.some((/** @type {any} */ item, /** @type {number} */ at) => item !== others[at]);
}

/** A view keeps a collection that has its own filter or order. @param {any} collection @param {any} own @param {any} relation */
function watchCollection(collection, own, relation) {
  viewWritesTo.getOrInsert(own, []).push(() => {
    if (!collection.isDirty()) return;
    const before = new Set(collection.getSnapshot()), after = new Set(collection.getItems(false));
    collection.takeSnapshot();
    if (relation.fixedOrder && relation.owner) {
      setTargets(own, relation, [...before]);
      own[relation.name].set([...after]);
      return;
    }
    // The request's collection may already show the result, and would then ignore the call.
    for (const item of before.difference(after)) {
      link(own, relation, item);
      own[relation.name].remove(item);
    }
    for (const item of after.difference(before)) {
      unlink(own, relation, item);
      own[relation.name].add(item);
    }
  });
}

/** A method of a view can write the field behind an accessor, which no view can forward. @param {any} copy @param {any} own */
function watchPrivateFields(copy, own) {
  const prototype = Object.getPrototypeOf(copy);
  for (const { name, accessor } of copy.__helper.__meta.hydrateProps) {
    if (accessor !== name) continue;
    let last = Reflect.get(prototype, name, copy);
    viewWritesTo.getOrInsert(own, []).push(() => {
      const value = Reflect.get(prototype, name, copy), isWritten = !isDeepStrictEqual(value, last);
      last = value;
      if (isWritten) own[name] = value;
    });
  }
}

/** Returns the entity. @param {any} entity */
function passOnViewWrites(entity) {
  for (const passOn of viewWritesTo.get(entity) ?? []) passOn();
  return entity;
}

/** A plain Proxy would not do, because MikroORM's classes have private fields. @param {any} target @param {any} replaced */
function forwardTo(target, replaced = {}) {
  const isMethod = (/** @type {PropertyKey} */ key) => typeof target[key] === "function" && key !== "constructor";
  return new Proxy(target, {
    get: (_, key) => (Object.hasOwn(replaced, key) ? replaced[key] : isMethod(key) ? target[key].bind(target) : target[key]),
  });
}

// The next four functions change one side of a relation. MikroORM neither propagates nor saves what they do to a collection.

/** @param {any} entity @param {any} relation @param {any[]} targets */
function setTargets(entity, relation, targets) {
  const collection = isToMany(relation) && entity[relation.name];
  if (collection) {
    for (const item of collection.getItems(false)) collection.removeWithoutPropagation(item, false);
    for (const item of targets) collection.addWithoutPropagation(item);
    collection.takeSnapshot();
  } else if (targets.length > 0) link(entity, relation, targets[0]);
}

/** @param {any} entity @param {any} relation @param {any} target */
function link(entity, relation, target) {
  const value = entity[relation.name];
  if (!isToMany(relation)) {
    assign(entity, relation, relation.ref ? Object.assign(target.__helper.toReference(), { property: relation }) : target);
  } else if (value?.isInitialized() && !value.contains(target)) {
    const isDirty = value.isDirty();
    value.addWithoutPropagation(target);
    value.getSnapshot()?.push(target);
    value.setDirty(isDirty);
  }
}

/** @param {any} entity @param {any} relation @param {any} target */
function unlink(entity, relation, target) {
  const value = entity[relation.name];
  if (!isToMany(relation)) {
    if (targetsOf(entity, relation)[0] === target) assign(entity, relation, null);
  } else if (value) {
    const isDirty = value.isDirty(), snapshot = value.getSnapshot();
    value.removeWithoutPropagation(target);
    if (snapshot?.includes(target)) snapshot.splice(snapshot.indexOf(target), 1);
    value.setDirty(isDirty);
  }
}

/** @param {any} entity @param {any} property @param {unknown} value */
function assign(entity, { name, inversedBy, mappedBy, mapToPk }, value) {
  if (mapToPk || !(inversedBy || mappedBy)) {
    entity[name] = value;
  } else {
    if (!Object.hasOwn(entity, name)) entity[name] = undefined; // The prototype's setter defines the getter.
    entity.__helper.__data[name] = value;
  }
}

/** @param {any} entity @returns {any[]} */
function relationsOf(entity) {
  return entity.__helper.__meta.relations.filter((/** @type {any} */ { mapToPk, embedded }) => !mapToPk && !embedded);
}

/** @param {any} entity @param {{ name: string }} relation @returns {any[]} */
function targetsOf(entity, { name }) {
  const value = entity[name];
  return value?.getItems?.(false) ?? (value?.__helper ? [value.__helper.entity] : []);
}

/** @param {{ kind: string }} property */
function isToMany({ kind }) {
  return kind === "1:m" || kind === "m:n";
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

/** Hooks into the flushes and the end of the manager's transaction. @param {any} manager @returns {Detached} */
function watchTransaction(manager) {
  const transaction = manager.getTransactionContext(), last = detachedFrom.get(manager);
  if (last && last.transaction === transaction) return last;
  if (!last) replaceMerge(manager);
  const older = detachedEntitiesOf(manager).map((entity) => new WeakRef(entity));
  const deleted = new (manager.getUnitOfWork().getIdentityMap().constructor)(manager.getPlatform().getDefaultSchemaName());
  const detached = { transaction, recent: new Map(), deleted, older, since: merges };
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

/** @param {any} entity */
function nameOf({ __helper: helper }) {
  return `${helper.__meta.className} ${helper.getSerializedPrimaryKey()}`;
}

/**
 * Compares the entity with MikroORM's own snapshot, which it matched at the claim. A snapshot of ours would also show
 * what a concurrent transaction of the request has committed.
 * @param {any} manager @param {any} entity @param {object} snapshot @returns {string[]}
 */
function changedProperties(manager, entity, snapshot = entity.__helper.__originalEntityData) {
  const meta = entity.__helper.__meta, comparator = manager.getComparator();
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
function detachedEntitiesOf(manager) {
  const { recent = new Map(), older = [] } = detachedFrom.get(manager) ?? {};
  return [...recent.keys(), ...older.flatMap((reference) => reference.deref() ?? [])];
}

module.exports = { detachEntities, transactionOf };
