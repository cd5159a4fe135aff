"use strict";
// Converts libfencelock's results into the values that index.d.ts declares.
/** @import * as api from "./index" */
const {
  FencelockError, InvalidArgument, LockLost, LockTimeout, PermissionDenied, Superseded, Unavailable,
} = require("./errors");
const { read, readArray, pointersOf, readNumbers } = require("./marshal");
const { lib, memory, structs } = require("./native");

const MODES = /** @type {api.Mode[]} */ (["", "exclusive", "shared", "counted"]);
/** @type {api.WatchEvent["kind"][]} */
const EVENT_KINDS = ["present", "granted", "ended", "caught_up", "restarted"];
/** @type {Record<number, typeof FencelockError>} */
const ERRORS = {
  [-2]: InvalidArgument, [-8]: Unavailable, [-15]: LockTimeout, [-16]: Unavailable, [-17]: PermissionDenied,
  [-19]: LockLost, [-20]: LockLost, [-21]: LockLost, [-25]: LockTimeout, [-26]: Unavailable, [-27]: Unavailable,
  [-30]: PermissionDenied, [-31]: PermissionDenied, [-32]: Superseded,
};

/** @param {any} item @returns {number} */
function tokenOf(item) {
  return item.token || item.fast_token.value;
}

/** @param {any} holder @returns {api.Holder} */
function holderFrom(holder) {
  return {
    client: holder.client, token: tokenOf(holder), heldFor: holder.held_for_ms, leaseLeft: holder.lease_left_ms,
    mode: MODES[holder.mode], value: holder.value ?? "", kind: lib.fl_hold_kind_name(holder.kind),
    waitsFor: holder.waits_for ?? "", ...(holder.slot >= 0 && { slot: holder.slot }),
  };
}

/** @param {bigint} description @param {bigint} pointer @returns {api.Holder} */
function describedHolder(description, pointer) {
  const slots = [];
  for (let i = 0; lib.fl_description_slots(description, pointer, i, memory.result, memory.result + 4n); i++) {
    const [first, last] = readNumbers(memory.result, 2);
    for (let slot = first; slot <= last; slot++) slots.push(slot);
  }
  return { ...holderFrom(read(pointer, structs.fl_holder)), ...(slots.length > 0 && { slots }) };
}

/** @param {bigint} lock @returns {api.Member[]} */
function membersOf(lock) {
  return pointersOf(lib.fl_lock_member, lock).map((pointer) => {
    const { name, mode, limit, slot, take, slots } = read(pointer, structs.fl_set_member);
    const member = { name, mode: MODES[mode], permits: limit, slot: undefined };
    return slot < 0 ? member : { ...member, slot, slots: readNumbers(slots, take) };
  });
}

/** @param {bigint | null} pointer @returns {api.Leader} */
function leaderAt(pointer) {
  return pointer ? read(pointer, structs.fl_leader) : { client: "", value: "", token: 0 };
}

/** @param {bigint} pointer */
function errorAt(pointer) {
  const info = read(pointer, structs.fl_error_info);
  const holder = tokenOf(info.holder) ? holderFrom(info.holder) : undefined;
  return new (ERRORS[info.code] ?? FencelockError)({ ...info, retryAfter: info.retry_after_ms, holder });
}

const CLOSED = -14;

/**
 * Builds the error for a native function that returns only an error code.
 * @param {number} code
 */
function errorOf(code) {
  if (code === CLOSED) return new FencelockError("the client is closed", { code, reason: "CLOSED" });
  return new (ERRORS[code] ?? FencelockError)(lib.fl_strerror(code), { code });
}

/** @param {number} cause @returns {api.Loss} */
function lossOf(cause, by = "", reason = "") {
  return { cause: lib.fl_lost_cause_name(cause), by, reason };
}

/** @param {bigint} pointer @returns {api.WatchEvent} */
function eventAt(pointer) {
  const { kind, name, client, cause, token, index, mode } = read(pointer, structs.fl_watch_event);
  return {
    kind: EVENT_KINDS[kind - 1], name: name ?? "", client: client ?? "", cause: cause ?? "", token, index,
    mode: MODES[mode], value: lib.fl_watch_event_value(pointer),
  };
}

/** @param {bigint} pointer @returns {api.Description} */
function descriptionAt(pointer) {
  const found = read(pointer, structs.fl_description);
  const holders = Array.from({ length: found.n_holders },
    (_, i) => describedHolder(pointer, found.holders + BigInt(i * structs.fl_holder.size)));
  const blockers = pointersOf(lib.fl_description_blocker, pointer).map((blocker) => describedHolder(pointer, blocker));
  const waiters = readArray(found.waiters, structs.fl_waiter, found.n_waiters).map((waiter) => (
    { client: waiter.client, waitingFor: waiter.waiting_for_ms, mode: MODES[waiter.mode] }));
  return {
    holders, waiters, waiterCount: found.waiter_count, limit: found.limit, lockDelayLeft: found.lock_delay_left_ms,
    blockers,
  };
}

/** @param {bigint} pointer @returns {{names: api.NameInfo[], nextPage: string}} */
function listingAt(pointer) {
  const found = read(pointer, structs.fl_listing);
  const names = readArray(found.items, structs.fl_list_item, found.n_items).map((item) => ({
    name: item.name, mode: MODES[item.mode], holders: item.holders, waiters: item.waiters, client: item.client,
    token: tokenOf(item), heldFor: item.held_for_ms, value: item.value ?? "", kind: lib.fl_hold_kind_name(item.kind),
  }));
  return { names, nextPage: found.next_page };
}

/** @param {bigint} pointer @returns {api.History} */
function historyAt(pointer) {
  const found = read(pointer, structs.fl_history);
  const holds = readArray(found.holds, structs.fl_past_hold, found.n_holds).map((hold) => ({
    client: hold.client, identity: hold.identity, token: hold.token, mode: MODES[hold.mode], heldFor: hold.held_for_ms,
    endedAgo: hold.ended_ago_ms, cause: hold.cause, by: hold.by, reason: hold.reason, value: hold.value,
  }));
  return {
    holds, more: found.more, completeFor: found.complete_for_ms, lossesCompleteFor: found.losses_complete_for_ms,
  };
}

module.exports = {
  MODES, membersOf, leaderAt, errorAt, errorOf, lossOf, eventAt, descriptionAt, listingAt, historyAt,
};
