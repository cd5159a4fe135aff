"use strict";
// Protects a request after the commit of a claimed MikroORM transaction, which has loaded copies of the request's entities.
const { changedCollections, changedProperties, entitiesOf, nameOf } = require("./fence-mikroorm-entities");
const { FenceError } = require("./fence-stores");

/**
 * The copy of an entity that the last claimed transaction has loaded, and the copy's properties at the commit. MikroORM then
 * gives the copy's values to the request's entity, and forgets the copy. But the transaction may have returned it.
 * @type {WeakMap<object, { copy: any, values: Map<string, unknown> }>}
 */
const copyOf = new WeakMap();

const SUBSCRIBER = {
  beforeFlush(/** @type {{ em: any }} */ { em }) {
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
};

/** @param {any} em The manager of a transaction that has committed. @param {any[]} earlier The entities that its claims have detached. */
function watchCopies(em, earlier) {
  const requests = new Set();
  for (const entity of earlier) {
    const copy = em.getUnitOfWork(false).getIdentityMap().getByEntity(entity), request = entity.__helper.__em;
    if (copy?.__helper.__em !== em || !request || request === em) continue;
    const { __meta: meta, __initialized: isLoaded, __originalEntityData: snapshot } = entity.__helper;
    if (!isLoaded && snapshot) delete snapshot[meta.root.discriminatorColumn]; // With it, a reference always counts as changed.
    copyOf.set(entity, { copy, values: valuesOf(copy) });
    request.getEventManager().registerSubscriber(SUBSCRIBER);
    requests.add(request);
  }
  for (const request of requests) for (const entity of entitiesOf(em)) linkOneToOnes(request, entity);
}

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

/** Undoes what watchCopies() does to a reference, once that is loaded. @param {any} entity */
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

/** @param {any} manager */
function copiesIn(manager) {
  return entitiesOf(manager).flatMap((entity) => copyOf.get(entity)?.copy ?? []);
}

module.exports = { copiesIn, watchCopies };
