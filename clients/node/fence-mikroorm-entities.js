"use strict";
// Reads and edits MikroORM's entities without its knowledge: it neither propagates nor saves what this file does to a collection.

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

module.exports = {
  assign, changedCollections, changedProperties, changesOf, entitiesOf, isToMany, link, nameOf, relationsOf, setTargets, targetsOf, unlink,
};
