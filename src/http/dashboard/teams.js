// The page Teams, and the overview's list of the teams that are at a limit.
import { CallError } from "./failures.js";
import { count, duration, h, table } from "./page.js";
import { id, missingNodes, name, note, otherHomes, time, unavailableRecord } from "./views.js";

/** @typedef {{ name: string, used: number, limit: number }} Use */
/** @typedef {{ id: string, expires_unix_s: number, was_used: boolean, unused_for_ms: number, address: string }} Secret */
/** @typedef {{ identity: string, uses: Use[], secrets: Secret[], connections?: number, memory_bytes?: number, shortages?: string[] }} Team */
/** @typedef {{ teams: Team[], only_own: boolean, serial: number }} Teams */
/** @typedef {{ secret_id: string, address: string, first_seen_unix_ms: number, last_seen_unix_ms: number, first_name: string }} Source */
/** @typedef {{ sources: Source[], next_page_token: string }} Sources */
/**
 * @template T
 * @typedef {[string, (row: T) => unknown, string?][]} Columns
 */

// The same thresholds as in the alerts FencelockTeamNearLimit and FencelockTeamSecretExpires.
const NEAR_SHARE = 0.8;
const EXPIRES_SOON_MS = 14 * 24 * 3600 * 1000;
const AT_LIMIT_SHOWN = 5;
const SOURCES_SHOWN = 100;

const LIMITS = new Map([["sessions", "Sessions"], ["holds", "Holds"], ["waits", "Waits"], ["watches", "Watches"],
  ["acquires", "Acquires/s"], ["queries", "Queries/s"]]);
const SHORTAGES = new Map([["descriptors", "file descriptors"], ["connection_memory", "memory for connections"]]);

// --- Uses and limits ---

/** @type {(use: Use) => boolean} */
const isRate = (use) => ["acquires", "queries"].includes(use.name);
/** @type {(use: Use) => number} */
const shareOf = (use) => (use.limit > 0 ? use.used / use.limit : 0);
/** @type {(team: Team) => Use[]} */
const nearestFirst = (team) => team.uses.toSorted((a, b) => shareOf(b) - shareOf(a) || Number(b.limit > 0) - Number(a.limit > 0));
/** @type {(team: Team) => number} */
const urgencyOf = (team) => (team.shortages?.length ? Number.MAX_VALUE : Math.max(0, ...team.uses.map(shareOf)));
/** @type {(list: Teams) => Team[]} */
const mostUrgentFirst = (list) => list.teams.toSorted((a, b) => urgencyOf(b) - urgencyOf(a));
/** @type {(use: Use) => string} */
const emphasisOf = (use) => (shareOf(use) >= 1 ? "use over" : shareOf(use) >= NEAR_SHARE ? "use near" : "use");
/** @type {(bytes?: number) => string | null} */
const size = (bytes) => (!bytes ? null : bytes < 2 ** 20 ? `${Math.ceil(bytes / 1024)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`);
/** @type {(team: Team) => Element} */
const link = ({ identity }) => h("a", { class: "name", href: `#teams?${new URLSearchParams({ team: identity })}` }, identity);

/**
 * @param {Use | undefined} use
 * @returns {Element | null} null for a rate without a limit, which is not measured
 */
function usedOfLimit(use) {
  if (!use || (isRate(use) && use.limit === 0)) return null;
  return h("span", { class: emphasisOf(use) }, count(use.used) + (use.limit > 0 ? ` /\u00a0${count(use.limit)}` : ""));
}

/**
 * @param {Use} use
 * @param {string} [suffix]
 * @returns {Element | string}
 */
function gauge(use, suffix = "") {
  if (use.limit === 0) return "no limit";
  return h("span", { class: emphasisOf(use) }, h("meter", { value: shareOf(use), low: NEAR_SHARE - 0.001, high: 0.999, optimum: 0, "aria-hidden": "true" }),
    `${Math.floor(100 * use.used / use.limit)} %${suffix}`);
}

/**
 * The figures do not tell whether a request has been refused, so the sentences do not claim it.
 * @param {Team} team
 * @returns {string[]} a sentence for each limit or share that the team has reached
 */
function reachedLimits(team) {
  return [
    ...(team.shortages ?? []).map((resource) => `It has used up its share of the ${SHORTAGES.get(resource) ?? resource}.`),
    ...team.uses.filter((use) => shareOf(use) >= 1)
      .map((use) => `It has reached its limit of ${count(use.limit)} ${use.name}${isRate(use) ? " per second" : ""}. Requests that exceed this limit will be refused.`)];
}

/**
 * @param {Teams | null} list
 * @param {unknown} error why the list is missing, or null
 * @returns {Element | null} null if no team is known to be at a limit or refused
 */
export function refusals(list, error) {
  if (error instanceof CallError && error.reason === "RATE_LIMITED") {
    return h("section", { id: "refused" }, h("h2", {}, "Your team is being refused"),
      h("p", {}, "It has reached its limit of queries per second, which also applies to this page."));
  }
  const atLimit = list ? mostUrgentFirst(list).filter((one) => reachedLimits(one).length > 0) : [];
  /** @type {Columns<Team>} */
  const columns = [["Team", link], ["Why", (one) => reachedLimits(one).join(" ")]];
  if (atLimit.length === 0) return null;
  return h("section", { id: "refused" }, h("h2", {}, atLimit.length === 1 ? "A team is at a limit" : `${atLimit.length} teams are at a limit`),
    table(columns, atLimit.slice(0, AT_LIMIT_SHOWN), ""), atLimit.length > AT_LIMIT_SHOWN ? h("a", { href: "#teams" }, "More teams") : null);
}

// --- Secrets ---

/**
 * @param {Secret} secret
 * @param {number} nowMs
 * @returns {Element | string}
 */
function expiry({ expires_unix_s: seconds }, nowMs) {
  const leftMs = 1000 * seconds - nowMs;
  if (seconds === 0) return "never";
  if (leftMs <= 0) return h("span", { class: "use over" }, "expired");
  return h("span", { class: leftMs < EXPIRES_SOON_MS ? "use near" : "use" }, `in ${duration(leftMs)}`);
}

/**
 * The expiry of the secret that ends first, which some of the team's programs may still use.
 * @param {Team} team
 * @param {number} nowMs
 * @returns {Element | null}
 */
function firstExpiry({ secrets }, nowMs) {
  const [first] = secrets.toSorted((a, b) => (a.expires_unix_s || Number.MAX_VALUE) - (b.expires_unix_s || Number.MAX_VALUE));
  return first ? h("span", {}, expiry(first, nowMs), secrets.length > 1 ? ` (first of ${secrets.length})` : null) : null;
}

// --- The page ---

const NOT_COUNTED = "Holds include waits, and fast locks are not counted. A rate is measured at the busiest gateway, and only if it has a limit.";

/**
 * @param {Teams} list
 * @param {string | null} missing the team that the user has asked for in vain
 * @param {number} nowMs
 * @returns {Element}
 */
export function all(list, missing, nowMs) {
  /** @type {Columns<Team>} */
  const uses = [...LIMITS].map(([key, title]) => [title, (one) => usedOfLimit(one.uses.find((use) => use.name === key)), "number"]);
  /** @type {Columns<Team>} */
  const columns = [["Team", link],
    ["Nearest limit", (one) => {
      const [use] = nearestFirst(one);
      return one.shortages?.length ? h("span", { class: "over" }, "its share is used up") : gauge(use, ` of ${use.name}`);
    }],
    ...uses, ["Connections", (one) => (one.connections ? count(one.connections) : null), "number"],
    ["Memory", (one) => size(one.memory_bytes), "number"], ["Secret expires", (one) => firstExpiry(one, nowMs)]];
  const empty = list.serial === 0 ? "This cluster has no access document, and so no teams."
    : list.only_own ? "Sign in to see your team." : "No teams. “fencelock team add” adds one.";
  return h("section", { id: "teams" }, h("h2", {}, "Teams", h("small", {}, "the nearest to a limit first")),
    list.only_own ? note("Without the right “admin”, you see only your own team.") : missing ? h("p", {}, "There is no team ", id(missing), ".") : null,
    table(columns, mostUrgentFirst(list), empty), list.teams.length > 0 ? note(NOT_COUNTED) : null);
}

/**
 * @param {Team} one
 * @param {number} nowMs
 * @returns {Element}
 */
export function team(one, nowMs) {
  /** @type {Columns<Use>} */
  const uses = [["Limit", (use) => LIMITS.get(use.name) ?? use.name], ["Used", usedOfLimit, "number"], ["Share", (use) => gauge(use)]];
  /** @type {Columns<Secret>} */
  const secrets = [["Secret", (secret) => id(secret.id)], ["Expires", (secret) => expiry(secret, nowMs)],
    ["Last use", (secret) => (secret.was_used ? `${duration(secret.unused_for_ms)} ago` : `not in the last ${duration(secret.unused_for_ms)}`)],
    ["From", (secret) => (secret.address ? id(secret.address) : null)]];
  const sizes = [one.connections && `Connections: ${count(one.connections)}`, one.memory_bytes && `Memory: ${size(one.memory_bytes)}`];
  return h("section", { id: "team" }, h("h1", {}, id(one.identity), h("small", {}, sizes.filter(Boolean).join(" · "))),
    reachedLimits(one).map((text) => h("p", { class: "over" }, text)), table(uses, nearestFirst(one), ""), note(NOT_COUNTED),
    h("h2", {}, "Secrets"), table(secrets, one.secrets, "No secrets: the team can sign in only with a certificate."));
}

/**
 * @param {import("./feed.js").Feed<Sources>} feed
 * @param {object} act
 * @returns {Element}
 */
export function sources({ current: list, error }, act) {
  const title = h("h2", {}, "Sources", h("small", {}, "where its requests for strict locks came from, the newest source first"));
  /** @type {Columns<Source>} */
  const columns = [["From", (source) => id(source.address)], ["Secret", (source) => (source.secret_id ? id(source.secret_id) : "none")],
    ["First seen", (source) => time(source.first_seen_unix_ms)], ["Last seen", (source) => time(source.last_seen_unix_ms)],
    ["First name", (source) => (source.first_name ? name(source.first_name, act) : null)]];
  if (!list) return h("section", { id: "sources" }, title, error ? unavailableRecord(error, act) : note("…"));
  const rows = list.sources.toSorted((a, b) => b.first_seen_unix_ms - a.first_seen_unix_ms);
  return h("section", { id: "sources" }, title, table(columns, rows.slice(0, SOURCES_SHOWN), "No sources are recorded."),
    list.next_page_token ? note("The team has too many sources for this page, so even new ones may be missing. “fencelock history --team” lists all.")
      : rows.length > SOURCES_SHOWN ? note(`Showing ${SOURCES_SHOWN} of ${count(rows.length)} sources. “fencelock history --team” lists all.`) : null,
    note("A source is recorded when one of its holds ends, its request is refused, or it gets a lease. Hosts that are connected now are on the page Sessions."),
    missingNodes(list), otherHomes(list, act));
}
