// Polls the node every two seconds, draws the page named in the URL, and runs the actions that the operator confirms.
import { DeadlockWatch } from "./deadlocks.js";
import { causeOf, detailsOf, isBadCredential, isDenied, isPassing, reasonOf } from "./failures.js";
import { Feed } from "./feed.js";
import { credential, duration, forgetDenials, get, getPages, h, post, section, show } from "./page.js";
import { SPAN_S } from "./plot.js";
import * as teams from "./teams.js";
import * as views from "./views.js";

const EVERY_MS = 2000;
const WAITS_EVERY_MS = 2 * EVERY_MS;
const SEARCH_EVERY_MS = 30000; // for losses and sources: each request makes every node search its record
const HISTORY_EVERY_MS = 2 * EVERY_MS; // a search for one name is short
const TEAMS_EVERY_MS = 2 * EVERY_MS;
const PLACEMENT_EVERY_MS = 30000; // for the links to other clusters
const TICK_MS = 250;
const PAGE_SIZE = 100;
const PAGE_SIZE_MAX = 1000;
const OLDEST = 25;
const EVENTS = 20;
const SOURCES_MAX = 5000;
// `mustSignIn`: nothing is shown without a credential. The page then does not poll: each refused request is a line in the audit log.
// `signedOut`: why the page has dropped the user's credential.
// `sending`: the form of an action whose answer has not arrived.
const state = { history: [], mustSignIn: false, signedOut: null, sending: null, by: "" };
const main = document.getElementById("main");
const dialog = document.getElementById("dialog");

// #names?prefix=a/&name=a/b
function place() {
  const [page, query] = location.hash.slice(1).split("?");
  return { page: Object.hasOwn(pages, page) ? page : "overview", query: new URLSearchParams(query || "") };
}

function go(page, query = {}) {
  const text = new URLSearchParams(Object.entries(query).filter(([, value]) => value)).toString();
  location.hash = page + (text ? "?" + text : "");
}

// A page cannot delete the entries of the browser's history, whose URLs have the names that a user has opened. So each entry is
// marked with the number of sign-outs before it, and loses its query when a later user goes back to it.
const signOuts = () => Number(sessionStorage.getItem("signOuts"));

function claimHistoryEntry() {
  const isOfEarlierUser = history.state !== null && history.state.signOuts !== signOuts();
  history.replaceState({ signOuts: signOuts() }, "", isOfEarlierUser ? `#${place().page}` : location.href);
}

const act = {
  open: (name) => go("names", { prefix: place().query.get("prefix"), tier: place().query.get("tier"), name }),
  prefix: (prefix) => go("names", { prefix, tier: place().query.get("tier") }),
  sessions: (query) => go("sessions", query),
  page: (page) => go(place().page, { ...Object.fromEntries(place().query), page }),
  signIn: () => signIn(),
  urlOf: (cluster) => views.clusterUrl(feeds.placement.value, cluster),
  force: (name, holder) => confirm("Force release", [
    h("p", {}, h("span", { class: "name" }, name), ` is held by ${holder.client || "(no name)"} with token ${holder.token}. `,
      "The next client in the queue gets the lock at once. The former holder may still be writing: " +
      "only a check of its fencing token stops that."),
    holder.is_lease ? h("p", {}, "This is a lease: its holder is not told.") : null,
  ], "Force release", (by, reason) => post("AdminService/ForceRelease", { name, token: holder.token, by, reason })),
  unblock: (name, block) => confirm("End the block", [
    h("p", {}, h("span", { class: "name" }, name), ` can be granted at once, although ${block.client || "(no name)"} asked for a pause.`),
  ], "End the block", (by, reason) => post("AdminService/ForceRelease", { name, token: block.token, by, reason })),
  end: (session) => confirm("End session", [
    h("p", {}, `${session.client || "(no name)"} loses its ${session.holds} locks and ${session.waits} waiting requests at once.`),
    views.sessionOrigin(session),
    session.is_lease ? h("p", {}, "This is a lease: its holder is not told.") : null,
  ], "End session", (by, reason) => post("AdminService/EndSession", { session_id: session.session_id, by, reason })),
};

// --- Operator actions ---

function whyNotDone(error, fields) {
  const label = fields.find((field) => field.id === error.field)?.labels[0].textContent;
  if (label) return `Correct the field “${label}”: ${error.message}.`;
  return isPassing(error) ? `Not confirmed: ${causeOf(error)}. The action may still have taken effect.` : `Failed: ${causeOf(error)}.`;
}

// A request that was sent cannot be taken back, so the dialog stays open until the answer arrives.
function setSending(form, isSending) {
  state.sending = isSending ? form : null;
  dialog.setAttribute("closedby", isSending ? "none" : "closerequest");
  for (const button of form.querySelectorAll("button")) button.disabled = isSending;
  for (const input of form.querySelectorAll("input")) input.readOnly = isSending;
}

function confirm(title, explanation, verb, run) {
  const by = h("input", { id: "by", maxlength: 128, value: state.by, autocomplete: "off" });
  const reason = h("input", { id: "reason", maxlength: 256, autocomplete: "off" });
  const result = h("p", { class: "soft", role: "alert" });
  const cancel = h("button", { type: "button", click: () => dialog.close() }, "Cancel");
  const submit = async (event) => {
    event.preventDefault();
    if (!by.value.trim() || !reason.value.trim()) {
      result.textContent = "Enter your name and a reason. The client is shown both.";
      return;
    }
    reason.focus(); // a disabled button would lose the focus
    setSending(form, true);
    result.replaceChildren(h("progress", { "aria-hidden": "true" }), "Waiting for the cluster. The request was sent, and can no longer be cancelled.");
    const error = await run(by.value.trim(), reason.value.trim()).then(() => null, (failure) => failure);
    if (state.sending !== form) return; // the user was signed out meanwhile
    setSending(form, false);
    if (error) {
      result.textContent = whyNotDone(error, [by, reason]);
      if (isPassing(error)) cancel.textContent = "Close";
    } else {
      state.by = by.value.trim();
      dialog.close();
    }
    refresh();
  };
  const form = h("form", { submit, novalidate: true },
    h("h2", { id: "dialog-title" }, title), ...explanation,
    h("label", { for: "by" }, "Your name"), by, h("label", { for: "reason" }, "Reason"), reason, result,
    h("div", { class: "row" }, cancel, h("button", { class: "main" }, verb)));
  dialog.replaceChildren(form);
  dialog.showModal();
  (by.value ? reason : by).focus();
}

function closeDialog() {
  if (state.sending) setSending(state.sending, false);
  dialog.close();
}

// --- Signing in ---

function signIn() {
  const secret = h("input", { id: "credential", type: "password", autocomplete: "off" });
  const answer = h("p", { class: "soft", role: "alert" }, "Your team's secret. This tab keeps it until you sign out.");
  const submit = async (event) => {
    event.preventDefault();
    const word = secret.value.trim();
    if (!/^[!-~]+$/.test(word)) {
      answer.textContent = "Sign-in failed: a credential is one word, as printed by “fencelock team add”.";
      return;
    }
    try {
      await credential.check(word);
      if (!secret.isConnected) return; // the user has cancelled meanwhile
      credential.set(word);
      dialog.close();
      startAfresh();
    } catch (error) {
      answer.textContent = isPassing(error) ? `The credential cannot be checked now: ${causeOf(error)}. Try again shortly. ${detailsOf(error)}`
        : `Sign-in failed: ${causeOf(error)}.`;
    }
  };
  dialog.replaceChildren(h("form", { submit },
    h("h2", { id: "dialog-title" }, "Sign in"), h("label", { for: "credential" }, "Credential"), secret, answer,
    h("div", { class: "row" }, h("button", { type: "button", click: () => dialog.close() }, "Cancel"), h("button", { class: "main" }, "Sign in"))));
  dialog.showModal();
  secret.focus();
}

// Also forgets the names that the user has typed or opened.
function signOut(why = null) {
  credential.forget();
  state.by = "";
  sessionStorage.setItem("signOuts", signOuts() + 1);
  closeDialog();
  startAfresh(why);
}

function drawAccount() {
  const monitor = feeds.health.value?.monitor, identity = monitor?.identity || "";
  const hasAccounts = credential.isSet() || (monitor ? monitor.has_rules : reasonOf(feeds.health.error) !== "");
  document.getElementById("identity").textContent = identity;
  document.getElementById("sign").textContent = credential.isSet() ? "Sign out" : "Sign in";
  document.getElementById("sign").hidden = !hasAccounts;
  document.getElementById("account").hidden = !identity && !hasAccounts;
}

// --- Pages: each fetches its data, and returns a function that draws it ---

// The part of a page that stays while its data is updated: a form for the query in the URL.
function frame(title, verb, ...fields) {
  if (main.querySelector("form")) return;
  const submit = (event) => {
    event.preventDefault();
    // A pasted name often comes with a space. A name that does end in one is still listed under the shorter prefix.
    for (const field of fields) field.value = field.value.trim();
    go(place().page, Object.fromEntries(new FormData(event.target)));
  };
  for (const field of fields) field.value = place().query.get(field.name) || "";
  main.replaceChildren(h("div", { id: "detail" }),
    section(title, h("form", { class: "row", submit }, ...fields, h("button", { class: "main" }, verb)), h("div", { id: "list" })));
}

function fillFrame(detail, list) {
  show(document.getElementById("detail"), ...detail);
  show(document.getElementById("list"), ...list);
}

const textField = (name, label, placeholder) => h("input", { name, "aria-label": label, placeholder, autocomplete: "off", spellcheck: "false" });
const pageOf = (query) => ({ page_size: PAGE_SIZE, page_token: query.get("page") || "" });

// Each takes a request at every poll. The overview shows ten queues.
const BLOCKS_FETCHED = 20;

// ListWaits omits minimum holds and lock delays, so a queue without a holder gets its `block` from List.
async function listWaits() {
  const list = await get("AdminService/ListWaits", { max: views.WAITS_LISTED_MAX });
  const unheld = views.longestFirst(list.names.filter((queue) => queue.holders.length === 0));
  await Promise.all(unheld.slice(0, BLOCKS_FETCHED).map(async (queue) => {
    const page = await get("LockService/List", { prefix: queue.name, tier: "STRICT", page_size: 1 }).catch(() => null);
    queue.block = page?.items.find((item) => item.name === queue.name)?.block;
  }));
  return list;
}

// Without a leader, this call waits until it fails.
const loadPlacement = async () => (feeds.health.value?.status.verdict.leader_id === 0 ? null : get("LockService/GetPlacement"));

// One part of a page: { value }, or { error } if it is not for this user or this cluster. The other parts are then still shown.
const part = (request) => request.then((value) => ({ value }),
  (error) => (isDenied(error) || reasonOf(error) === "WRONG_HOME" ? { error } : Promise.reject(error)));

// What a list leaves out, so that an empty one can say what it means.
function scopeOf(query) {
  const monitor = feeds.health.value?.monitor;
  return { prefix: query.get("prefix") || "", isLaterPage: query.has("page"), mayReadAll: monitor?.may_read_all,
    isAdmin: monitor?.is_admin, hasRedis: monitor?.gateway.redis?.length > 0 };
}

const listTeams = () => getPages("AdminService/ListTeams", { page_size: PAGE_SIZE_MAX }, "teams", Infinity);

// ListSessions searches for a part of a name, but a link means exactly one session, client or identity.
function sessionFilter(query) {
  const search = (query.get("search") || "").trim(), client = query.get("client"), identity = query.get("identity");
  if (/^s_[0-9a-f]{32}$/.test(search)) return { search, isId: true, keeps: (session) => session.session_id === search };
  return { search: client || identity || search, client, identity,
    keeps: (session) => (!client || session.client === client) && (!identity || session.identity === identity) };
}

// A page that shows a part of the record sets `record.query`. That feed has its own requests, because they wait for every node.
const pages = {
  async overview() {
    const placement = await loadPlacement().catch(() => null);
    return () => {
      const { health, deadlocks, busyClients, recentLosses } = feeds;
      const width = Math.max(280, Math.min(main.clientWidth - 40, main.clientWidth >= 900 ? main.clientWidth / 2 - 60 : Infinity));
      if (health.value) show(main, ...views.overview({ ...health.value, history: state.history, placement, waits: deadlocks, clients: busyClients, losses: recentLosses,
        refusals: teams.refusals(feeds.teams.current, feeds.teams.error) }, act, Math.round(width)));
    };
  },
  async names(query, record) {
    const prefix = query.get("prefix") || "", name = query.get("name"), tier = query.get("tier") || "STRICT";
    frame("Names", "Show", textField("prefix", "Prefix", "Prefix, e.g. invoice/"),
      h("select", { name: "tier", "aria-label": "Tier", change: (event) => event.target.form.requestSubmit() },
        h("option", { value: "" }, "Strict locks"), h("option", { value: "FAST" }, "Fast locks")));
    const listNames = (more) => getPages("LockService/List", { prefix, tier, ...pageOf(query), ...more }, "items", PAGE_SIZE);
    // During a move, show what this node has. The page names the clusters that the list lacks.
    const list = await part(listNames().catch((error) => (error.reason === "NAME_MOVING" ? listNames({ stale_ok: true }) : Promise.reject(error))));
    const { value: lock, error } = name ? await part(get("LockService/Describe", { name, tier })) : {};
    record.query = lock?.tier === "STRICT" ? { name, page_size: EVENTS } : null;
    return () => fillFrame([error ? views.unavailableLock(name, error, act) : lock && views.described(lock, act), record.query && views.history(record, lock, act)],
      list.error ? [views.unavailable(list.error, act)] : views.names(lock ? views.withDescribed(list.value, lock) : list.value, { ...scopeOf(query), tier }, act));
  },
  async waits(query) {
    const list = await listWaits();
    return () => show(main, ...views.waits(list, scopeOf(query), act));
  },
  async oldest(query) {
    const list = await getPages("AdminService/ListHolds", { page_size: OLDEST }, "items", Infinity);
    list.items = list.items.sort((a, b) => a.token - b.token).slice(0, OLDEST);
    return () => show(main, views.oldest(list, OLDEST, scopeOf(query), act));
  },
  async lost(query) {
    frame("Lost locks", "Show", textField("prefix", "Prefix", "Prefix, e.g. invoice/"));
    const list = await get("AdminService/ListLosses", { prefix: query.get("prefix") || "", ...pageOf(query) });
    return () => fillFrame([], views.losses(list, feeds.health.value?.status.cluster, scopeOf(query), act));
  },
  async sessions(query) {
    const filter = sessionFilter(query), { search, isId } = filter;
    frame("Sessions", "Search", textField("search", "Search", "Client, identity or session ID"));
    const list = await getPages("AdminService/ListSessions", { search, ...(isId ? {} : pageOf(query)) }, "sessions", isId ? 1 : PAGE_SIZE, filter.keeps);
    if (isId) list.next_page_token = "";
    const isOnly = search && list.sessions.length === 1 && !query.has("page");
    const session_id = isId ? search : isOnly ? list.sessions[0].session_id : null;
    const locks = session_id && await part(get("AdminService/ListHolds", { session_id, ...pageOf(query) })).catch((error) => {
      if (error.reason !== "SESSION_NOT_FOUND") throw error;
      return null;
    });
    const nextLocks = (page) => go("sessions", { search: session_id, page });
    return () => fillFrame([], [...views.sessions(list, filter, { ...scopeOf(query), isLaterPage: !isId && query.has("page") }, act),
      ...(locks ? views.sessionLocks(locks, scopeOf(query), { ...act, page: nextLocks }) : [])]);
  },
  async teams(query, record) {
    const list = await listTeams(), wanted = query.get("team");
    const team = wanted ? list.teams.find(({ identity }) => identity === wanted) : list.only_own ? list.teams[0] : null;
    record.query = team && { sources: true, identity: team.identity, page_size: PAGE_SIZE_MAX };
    return () => {
      const nowMs = feeds.health.value?.monitor.now_ms ?? Date.now();
      show(main, ...(team ? [teams.team(team, nowMs), teams.sources(record, act)] : [teams.all(list, wanted, nowMs)]));
    };
  },
};

// --- Polling. The verdict has its own requests, so that a page that waits for a leader does not delay it ---

function addSample({ status, monitor }) {
  const before = state.history.at(-1);
  if (before && before.cluster_id !== status.cluster_id) state.history = [];
  // The node updates its figures five times a second: rates between two close samples would be noise.
  if (before && monitor.now_ms - before.now_ms < EVERY_MS * 0.75) state.history.pop();
  state.history.push({ ...monitor, cluster_id: status.cluster_id, leader: status.nodes.find((node) => node.node_id === status.verdict.leader_id) });
  state.history = state.history.filter((m) => monitor.now_ms - m.now_ms <= SPAN_S * 1000);
}

async function loadHealth() {
  return { status: await get("AdminService/Status", { all_nodes: true }), monitor: await get("Monitor") };
}

// Only for administrators: each refused request is a line in the audit log.
async function loadBusyClients() {
  return place().page === "overview" && feeds.health.current?.monitor.is_admin ? get("AdminService/ListBusyClients") : null;
}

async function loadTeams() {
  return feeds.health.current.monitor.has_rules ? listTeams() : null;
}

function loadRecord({ query }) {
  return getPages("AdminService/ListRecord", query, ...(query.sources ? ["sources", SOURCES_MAX] : ["events", EVENTS]));
}

// By the node's clock, because the browser's may be wrong.
async function loadRecentLosses() {
  const asked_unix_ms = feeds.health.current.monitor.now_ms;
  return { ...await get("AdminService/ListLosses", { since_unix_ms: asked_unix_ms - views.RECENT_MS, page_size: PAGE_SIZE }), asked_unix_ms };
}

function onAnswer(feed) {
  if (!Object.values(feeds).includes(feed)) return; // it was for the previous user, or the previous page
  if (isBadCredential(feed.error) && credential.isSet()) {
    signOut(`You were signed out: ${feed.error.message}.`);
    return;
  }
  if (feed === feeds.health && !feed.error) addSample(feed.value);
  // Any right is enough for the status. Other pages may need more, and say so themselves.
  if (feed === feeds.health && reasonOf(feed.error) === "CREDENTIAL_MISSING") {
    state.mustSignIn = true;
    feed.value = null;
    main.replaceChildren();
    if (!dialog.open || !dialog.querySelector("#credential")) signIn();
  }
  isDrawn = false;
  draw();
}

async function loadDeadlocks(watch) {
  const list = await listWaits();
  return { ...list, lastingCycles: watch.lasting(list, performance.now()) };
}

// All that the page has fetched for the present user. openPage() adds `content` and `record`.
let feeds, isDrawn = false;

// The next user may have other rights, so nothing that was fetched or requested before may be shown.
function startAfresh(signedOut = null) {
  const watch = new DeadlockWatch(WAITS_EVERY_MS);
  Object.assign(state, { history: [], mustSignIn: false, signedOut });
  feeds = {
    health: new Feed(EVERY_MS, loadHealth, onAnswer),
    deadlocks: new Feed(WAITS_EVERY_MS, () => loadDeadlocks(watch), onAnswer),
    busyClients: new Feed(EVERY_MS, loadBusyClients, onAnswer),
    recentLosses: new Feed(SEARCH_EVERY_MS, loadRecentLosses, onAnswer),
    teams: new Feed(TEAMS_EVERY_MS, loadTeams, onAnswer),
    placement: new Feed(PLACEMENT_EVERY_MS, loadPlacement, onAnswer),
  };
  isPressed = false;
  forgetDenials();
  openPage();
}

const frequentFeeds = () => [feeds.health, feeds.content, feeds.deadlocks, feeds.busyClients];

function tick() {
  if (!document.hidden && !state.mustSignIn) {
    for (const feed of frequentFeeds()) feed.poll();
    if (feeds.record.query) feeds.record.poll();
    if (feeds.health.current) for (const feed of place().page === "overview" ? [feeds.recentLosses, feeds.teams] : [feeds.placement]) feed.poll();
  }
  draw();
}

function refresh() {
  for (const feed of [...frequentFeeds(), feeds.record]) feed.expire();
  tick();
}

function openPage() {
  claimHistoryEntry();
  const { page, query } = place();
  const record = new Feed(page === "teams" ? SEARCH_EVERY_MS : HISTORY_EVERY_MS, () => loadRecord(record), onAnswer);
  feeds.record = record;
  feeds.content = new Feed(EVERY_MS, () => pages[page](query, record), onAnswer);
  main.replaceChildren();
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === "#" + page) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  tick();
}

// --- Drawing ---

const isFailing = (feed) => !state.mustSignIn && !feed.current && Boolean(feed.error || feed.value);

// The class and the text.
function headline() {
  const { health } = feeds, verdict = health.current?.status.verdict;
  if (state.mustSignIn) return ["", "not signed in"];
  if (isDenied(health.error)) return ["bad", "no access: state unknown"];
  if (!verdict) return isFailing(health) ? ["bad", `${reasonOf(health.error) ? "no status" : "no answer"}: state unknown`] : ["", "…"];
  return [{ ok: "good", warning: "warn" }[verdict.level] || "bad", verdict.summary + (verdict.level === "ok" ? ` · leader: node ${verdict.leader_id}` : "")];
}

function drawHead() {
  const [kind, text] = headline(), status = feeds.health.value?.status;
  const where = status ? `cluster ${status.cluster}, ${status.node_id ? `node ${status.node_id}` : "a gateway"}` : "";
  document.getElementById("leader").className = kind;
  show(document.getElementById("leader"), text);
  show(document.getElementById("where"), where);
  document.title = where ? `Fencelock: ${where}` : "Fencelock";
}

function notices() {
  const { health, deadlocks } = feeds, account = state.signedOut ?? (state.mustSignIn ? "Sign in to see this cluster." : null);
  const ofAccount = account && h("p", { class: "notice" }, account);
  if (state.mustSignIn) return [ofAccount];
  if (!isFailing(health)) return [ofAccount, ...views.problems(health.current?.status.verdict.problems || [], deadlocks.current)];
  const next_step = isDenied(health.error) ? "Ask an administrator for a right, or sign in with another credential."
    : `${detailsOf(health.error)} Open the dashboard of another node, or run \`fencelock status\`.`;
  return [ofAccount, views.problem({ level: "critical", text: causeOf(health.error), next_step })];
}

function drawAge() {
  const feed = place().page === "overview" ? feeds.health : feeds.content, note = document.getElementById("age");
  const isOld = isFailing(feed), cause = feed.error ? causeOf(feed.error) : "no newer answer has arrived";
  main.classList.toggle("old", isOld && feed.value !== null);
  note.hidden = !isOld;
  if (isOld) show(note, feed.value ? `The data below is ${duration(1000 * Math.ceil(feed.ageMs / 1000))} old: ${cause}.` : `No data: ${cause}.`,
    views.remedy(feed.error, act));
}

// A button that is redrawn between press and release would lose the click.
let isPressed = false;
for (const [type, value] of [["pointerdown", true], ["pointerup", false], ["pointercancel", false], ["contextmenu", false], ["blur", false]])
  window.addEventListener(type, () => { isPressed = value; }, type !== "blur");

function draw() {
  drawHead();
  if (isPressed) return;
  drawAccount();
  show(document.getElementById("notices"), ...notices());
  drawAge();
  if (dialog.open) return; // the browser can return the focus only to a button that still exists
  if (!isDrawn && !state.mustSignIn) feeds.content.value?.();
  isDrawn = true;
}

dialog.addEventListener("close", () => {
  if (state.sending && !dialog.open) dialog.showModal(); // in a browser that does not know `closedby`
  if (!dialog.open) dialog.replaceChildren(); // it has a secret, or a lock's name
  draw();
});
document.getElementById("sign").addEventListener("click", () => (credential.isSet() ? signOut() : signIn()));
document.addEventListener("visibilitychange", tick);
window.addEventListener("hashchange", openPage);
window.addEventListener("popstate", claimHistoryEntry); // a new entry can have the same URL
// The browser may keep a page that is left, and show it again after Back, when another user has signed in.
window.addEventListener("pagehide", () => {
  closeDialog();
  for (const id of ["main", "notices", "age", "identity"]) document.getElementById(id).replaceChildren();
});
window.addEventListener("pageshow", (event) => event.persisted && startAfresh());
window.addEventListener("resize", () => { isDrawn = false; });
setInterval(tick, TICK_MS);
startAfresh();
