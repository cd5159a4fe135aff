// Polls the node every two seconds, draws the page named in the URL, and runs the actions that the operator confirms.
import { DeadlockWatch } from "./deadlocks.js";
import { Feed } from "./feed.js";
import { credential, duration, get, getPages, h, post, section, show } from "./page.js";
import { SPAN_S } from "./plot.js";
import * as views from "./views.js";

const EVERY_MS = 2000;
const WAITS_EVERY_MS = 2 * EVERY_MS;
const LOSSES_EVERY_MS = 30000; // each request makes every node search its records
const TICK_MS = 250;
const PAGE_SIZE = 100;
const OLDEST = 25;
// `refusal`: why the user must sign in. Until then the page does not poll: each refused request is a line in the audit log.
const state = { history: [], refusal: null };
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

const act = {
  open: (name) => go("names", { prefix: place().query.get("prefix"), tier: place().query.get("tier"), name }),
  prefix: (prefix) => go("names", { prefix, tier: place().query.get("tier") }),
  sessions: (search) => go("sessions", { search }),
  page: (page) => go(place().page, { ...Object.fromEntries(place().query), page }),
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
    session.is_lease ? h("p", {}, "This is a lease: its holder is not told.") : null,
  ], "End session", (by, reason) => post("AdminService/EndSession", { session_id: session.session_id, by, reason })),
};

// --- Operator actions ---

function confirm(title, explanation, verb, run) {
  const by = h("input", { id: "by", maxlength: 128, value: localStorage.getItem("by") || "", autocomplete: "off" });
  const reason = h("input", { id: "reason", maxlength: 256, autocomplete: "off" });
  const result = h("p", { class: "soft", role: "alert" });
  const close = () => dialog.close();
  const submit = async (event) => {
    event.preventDefault();
    if (!by.value.trim() || !reason.value.trim()) {
      result.textContent = "Enter your name and a reason. The client is shown both.";
      return;
    }
    try {
      await run(by.value.trim(), reason.value.trim());
      localStorage.setItem("by", by.value.trim());
      close();
      refresh();
    } catch (error) {
      result.textContent = `Failed: ${error.message}`;
    }
  };
  dialog.replaceChildren(h("form", { submit, novalidate: true },
    h("h2", { id: "dialog-title" }, title), ...explanation,
    h("label", { for: "by" }, "Your name"), by, h("label", { for: "reason" }, "Reason"), reason, result,
    h("div", { class: "row" }, h("button", { type: "button", click: close }, "Cancel"), h("button", { class: "main" }, verb))));
  dialog.showModal();
  (by.value ? reason : by).focus();
}

// --- Signing in ---

function signIn() {
  const secret = h("input", { id: "credential", type: "password", autocomplete: "off" });
  const answer = h("p", { class: "soft", role: "alert" }, "The output of “fencelock credential”. It is kept until you close this tab.");
  const submit = async (event) => {
    event.preventDefault();
    try {
      if (!/^[!-~]+$/.test(secret.value.trim())) throw new Error("a credential is one word, as printed by “fencelock credential”");
      credential.set(secret.value.trim());
      await get("Monitor");
      dialog.close();
      state.refusal = null;
      refresh();
    } catch (error) {
      credential.forget();
      answer.textContent = `Sign-in failed: ${error.message}.`;
    }
  };
  dialog.replaceChildren(h("form", { submit },
    h("h2", { id: "dialog-title" }, "Sign in"), h("label", { for: "credential" }, "Credential"), secret, answer,
    h("div", { class: "row" }, h("button", { type: "button", click: () => dialog.close() }, "Cancel"), h("button", { class: "main" }, "Sign in"))));
  dialog.showModal();
  secret.focus();
}

function signInOrOut() {
  if (!credential.isSet()) return signIn();
  credential.forget();
  location.reload(); // clears the data on the page
}

function drawAccount() {
  const identity = state.refusal ? "" : health.value?.monitor.identity || "";
  document.getElementById("identity").textContent = identity;
  document.getElementById("sign").textContent = credential.isSet() ? "Sign out" : "Sign in";
  document.getElementById("sign").hidden = !credential.isSet() && !state.refusal;
  document.getElementById("account").hidden = !identity && !credential.isSet() && !state.refusal;
}

// --- Pages: each fetches its data, and returns a function that draws it ---

// The part of a page that stays while its data is updated: a form for the query in the URL.
function frame(title, verb, ...fields) {
  if (main.querySelector("form")) return;
  const submit = (event) => {
    event.preventDefault();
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
  const list = await get("AdminService/ListWaits", { max: 1000 });
  const unheld = views.longestFirst(list.names.filter((queue) => queue.holders.length === 0));
  await Promise.all(unheld.slice(0, BLOCKS_FETCHED).map(async (queue) => {
    const page = await get("LockService/List", { prefix: queue.name, tier: "STRICT", page_size: 1 }).catch(() => null);
    queue.block = page?.items.find((item) => item.name === queue.name)?.block;
  }));
  return list;
}

const pages = {
  async overview() {
    // Without a leader, this call waits until it fails.
    const isLeaderless = health.value?.status.verdict.leader_id === 0;
    const placement = isLeaderless ? null : await get("LockService/GetPlacement").catch(() => null);
    return () => {
      const width = Math.max(280, Math.min(main.clientWidth - 40, main.clientWidth >= 900 ? main.clientWidth / 2 - 60 : Infinity));
      if (health.value) show(main, ...views.overview({ ...health.value, history: state.history, placement, waits: deadlocks.current, clients: busyClients, losses: recentLosses }, act, Math.round(width)));
    };
  },
  async names(query) {
    const prefix = query.get("prefix") || "", name = query.get("name"), tier = query.get("tier") || "STRICT";
    frame("Names", "Show", textField("prefix", "Prefix", "Prefix, e.g. invoice/"),
      h("select", { name: "tier", "aria-label": "Tier", change: (event) => event.target.form.requestSubmit() },
        h("option", { value: "" }, "Strict locks"), h("option", { value: "FAST" }, "Fast locks")));
    const listNames = (more) => getPages("LockService/List", { prefix, tier, ...pageOf(query), ...more }, "items", PAGE_SIZE);
    // During a move, show what this node has. The page names the clusters that the list lacks.
    const list = await listNames().catch((error) => (error.reason === "NAME_MOVING" ? listNames({ stale_ok: true }) : Promise.reject(error)));
    // The history first: a hold that has ended there cannot be in the description. Without Redis, each lock is strict.
    const isStrict = tier === "STRICT" || health.value?.monitor.gateway.redis?.length === 0;
    const past = name && isStrict ? await get("LockService/History", { name, max: 20 }) : null;
    const lock = name ? await get("LockService/Describe", { name, tier }) : null;
    return () => fillFrame([lock && views.described(lock, act), past && views.pastHolds(past, lock)],
      views.names(lock ? views.withDescribed(list, lock) : list, prefix, act));
  },
  async waits() {
    const list = await listWaits();
    return () => show(main, ...views.waits(list, act));
  },
  async oldest() {
    const list = await getPages("AdminService/ListHolds", { page_size: OLDEST }, "items", Infinity);
    list.items = list.items.sort((a, b) => a.token - b.token).slice(0, OLDEST);
    return () => show(main, views.oldest(list, OLDEST, act));
  },
  async lost(query) {
    frame("Lost locks", "Show", textField("prefix", "Prefix", "Prefix, e.g. invoice/"));
    const list = await get("AdminService/ListLosses", { prefix: query.get("prefix") || "", ...pageOf(query) });
    return () => fillFrame([], views.losses(list, health.value, act));
  },
  async sessions(query) {
    const search = (query.get("search") || "").trim(), isId = /^s_[0-9a-f]{32}$/.test(search);
    frame("Sessions", "Search", textField("search", "Search", "Client, identity or session ID"));
    const list = await getPages("AdminService/ListSessions", { search, ...(isId ? {} : pageOf(query)) }, "sessions", isId ? 1 : PAGE_SIZE);
    if (isId) list.next_page_token = "";
    const isOnly = search && list.sessions.length === 1 && !query.has("page");
    const session_id = isId ? search : isOnly ? list.sessions[0].session_id : null;
    const locks = session_id && await get("AdminService/ListHolds", { session_id, ...pageOf(query) }).catch((error) => {
      if (error.reason !== "SESSION_NOT_FOUND") throw error;
      return null;
    });
    const nextLocks = (page) => go("sessions", { search: session_id, page });
    return () => fillFrame([], [...views.sessions(list, search, act), ...(locks ? views.sessionLocks(locks, { ...act, page: nextLocks }) : [])]);
  },
};

// --- Polling. The verdict has its own requests, so that a page that waits for a leader does not delay it ---

function addSample(monitor) {
  const before = state.history.at(-1);
  if (before && monitor.node && before.node && monitor.node.grants < before.node.grants) state.history = []; // another cluster
  // The node updates its figures five times a second: rates between two close samples would be noise.
  if (before && monitor.now_ms - before.now_ms < EVERY_MS * 0.75) state.history.pop();
  state.history.push(monitor);
  state.history = state.history.filter((m) => monitor.now_ms - m.now_ms <= SPAN_S * 1000);
}

async function loadHealth() {
  const status = await get("AdminService/Status", { all_nodes: true }), monitor = await get("Monitor");
  addSample({ ...monitor, leader: status.nodes.find((node) => node.node_id === status.verdict.leader_id) });
  return { status, monitor };
}

// Only for administrators: each refused request is a line in the audit log.
async function loadBusyClients() {
  return place().page === "overview" && health.current?.monitor.is_admin ? get("AdminService/ListBusyClients") : null;
}

// By the node's clock, because the browser's may be wrong.
async function loadRecentLosses() {
  const asked_unix_ms = health.current.monitor.now_ms;
  return { ...await get("AdminService/ListLosses", { since_unix_ms: asked_unix_ms - views.RECENT_MS, page_size: PAGE_SIZE }), asked_unix_ms };
}

function onAnswer(error) {
  if (error?.reason?.startsWith("CREDENTIAL_") && !state.refusal) {
    credential.forget();
    state.refusal = `Not signed in: ${error.message}.`;
    main.replaceChildren();
    content.value = null;
    recentLosses = newRecentLosses(); // the next user may have other rights
    if (!dialog.open) signIn();
  }
  isDrawn = false;
  draw();
}

const deadlockWatch = new DeadlockWatch(WAITS_EVERY_MS);

async function loadDeadlocks() {
  const list = await listWaits();
  return { ...list, lastingCycles: deadlockWatch.lasting(list, performance.now()) };
}

const health = new Feed(EVERY_MS, loadHealth, onAnswer);
const deadlocks = new Feed(WAITS_EVERY_MS, loadDeadlocks, onAnswer);
const busyClients = new Feed(EVERY_MS, loadBusyClients, onAnswer);
const newRecentLosses = () => new Feed(LOSSES_EVERY_MS, loadRecentLosses, onAnswer);
let content, recentLosses = newRecentLosses(), isDrawn = false;

function tick() {
  if (!document.hidden && !state.refusal) {
    for (const feed of [health, content, deadlocks, busyClients]) feed.poll();
    if (place().page === "overview" && health.current) recentLosses.poll();
  }
  draw();
}

function refresh() {
  for (const feed of [health, content, deadlocks, busyClients]) feed.expire();
  tick();
}

function openPage() {
  const { page, query } = place();
  content = new Feed(EVERY_MS, () => pages[page](query), onAnswer);
  main.replaceChildren();
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === "#" + page) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  tick();
}

// --- Drawing ---

function causeOf(error) {
  if (!error || error instanceof TypeError || error.name === "TimeoutError") return "this node does not answer";
  return error.message.split(": retry ")[0]; // that advice is for programs
}

const isFailing = (feed) => !state.refusal && !feed.current && Boolean(feed.error || feed.value);

// The class and the text.
function headline() {
  const verdict = health.current?.status.verdict;
  if (state.refusal) return ["", "not signed in"];
  if (!verdict) return isFailing(health) ? ["bad", "no answer: state unknown"] : ["", "…"];
  return [{ ok: "good", warning: "warn" }[verdict.level] || "bad", verdict.summary + (verdict.level === "ok" ? ` · leader: node ${verdict.leader_id}` : "")];
}

function drawHead() {
  const [kind, text] = headline(), status = health.value?.status;
  const where = status ? `cluster ${status.cluster}, ${status.node_id ? `node ${status.node_id}` : "a gateway"}` : "";
  document.getElementById("leader").className = kind;
  show(document.getElementById("leader"), text);
  show(document.getElementById("where"), where);
  document.title = where ? `Fencelock: ${where}` : "Fencelock";
}

function notices() {
  if (state.refusal) return [h("p", { class: "notice" }, state.refusal)];
  if (isFailing(health))
    return [views.problem({ level: "critical", text: causeOf(health.error), next_step: "Open the dashboard of another node, or run `fencelock status`." })];
  return views.problems(health.current?.status.verdict.problems || [], deadlocks.current);
}

function drawAge() {
  const feed = place().page === "overview" ? health : content, note = document.getElementById("age");
  const isOld = isFailing(feed), cause = feed.error ? causeOf(feed.error) : "no newer answer has arrived";
  main.classList.toggle("old", isOld && feed.value !== null);
  note.hidden = !isOld;
  if (isOld) show(note, feed.value ? `The data below is ${duration(1000 * Math.ceil(feed.ageMs / 1000))} old: ${cause}.` : `No data: ${cause}.`);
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
  if (!isDrawn && !state.refusal) content.value?.();
  isDrawn = true;
}

dialog.addEventListener("close", draw);
document.getElementById("sign").addEventListener("click", signInOrOut);
document.addEventListener("visibilitychange", tick);
window.addEventListener("hashchange", openPage);
window.addEventListener("resize", () => { isDrawn = false; });
setInterval(tick, TICK_MS);
openPage();
