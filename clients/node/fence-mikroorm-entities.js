"use strict";
// Reads the state that MikroORM keeps for an entity.

/** @param {any} entity */
function nameOf({ __helper: helper }) {
  return `${helper.__meta.className} ${helper.getSerializedPrimaryKey()}`;
}

/** @param {any} entity @returns {any[]} */
function collectionsOf(entity) {
  /** @type {{ name: string }[]} */
  const relations = entity.__helper?.__meta.relations ?? []; // An embeddable may have no helper.
  return relations.map(({ name }) => entity[name]).filter((value) => value?.getItems);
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

/** @param {any} entity */
function changedCollections(entity) {
  /** @type {{ name: string }[]} */
  const relations = entity.__helper.__managed ? entity.__helper.__meta.relations : [];
  return relations.map(({ name }) => name).filter((name) => entity[name]?.getItems && entity[name].isDirty());
}

/**
 * Whether a query has linked the item to another object of the row that owns the collection. MikroORM then changes the collection.
 * @param {any} collection @param {any} item
 */
function isRelinked({ owner, property }, item) {
  const linked = property.kind === "1:m" && item[property.mappedBy]?.__helper?.entity;
  return Boolean(linked) && linked !== owner && nameOf(linked) === nameOf(owner);
}

/** Returns the objects to which the entity's relations lead. @param {any} entity @returns {any[]} */
function targetsOf(entity) {
  /** @type {{ name: string }[]} */
  const relations = entity.__helper.__meta.relations;
  const values = relations.flatMap(({ name }) => entity[name]?.getItems?.(false) ?? [entity[name]?.unwrap?.() ?? entity[name]]);
  return values.filter((value) => value?.__helper);
}

/** @param {any} manager @returns {any[]} */
function entitiesOf(manager) {
  return manager.getUnitOfWork().getIdentityMap().values();
}

module.exports = { changedCollections, changedProperties, collectionsOf, entitiesOf, isRelinked, nameOf, targetsOf };
