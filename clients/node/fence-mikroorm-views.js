"use strict";
// After the commit, a claimed transaction's copy of a MikroORM entity becomes a view of the request's object for that row.
const { isDeepStrictEqual } = require("node:util");
const { assign, link, setTargets, targetsOf, unlink } = require("./fence-mikroorm-entities");

/**
 * For each of the request's entities, the functions that pass on what its views cannot forward: the changes of their private
 * fields, and of their own collections.
 * @type {WeakMap<object, (() => void)[]>}
 */
const viewWritesTo = new WeakMap();

/** What an application may call on a view that assign() has put into a relation with `ref: true`. */
const REFERENCE_MEMBERS = ["$", "get", "getEntity", "getProperty", "isInitialized", "load", "loadOrFail", "loadProperty"];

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
 * Lets a many-to-one relation lead to the view that it led to, so that it shows the collections that the transaction has read.
 * @param {any} entity @param {any} relation @param {any} value
 */
function keepParent(entity, relation, value) {
  const own = entity.__helper.entity, isSame = () => targetsOf(own, relation)[0] === value.__helper.entity;
  if (own !== entity) Object.defineProperty(entity, relation.name, { get: () => (isSame() ? value : own[relation.name]) });
  else if (isSame()) assign(entity, relation, value);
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

module.exports = { VIEW_UNWRAPPER, differs, forwardTo, keepParent, turnIntoView };
