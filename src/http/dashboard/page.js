// Shared by all views: elements, API calls, number formats. Strings from the cluster become text nodes only: a lock name
// may contain HTML.
import { CallError, isDenied } from "./failures.js";

export function h(tag, attributes = {}, ...children) {
  const svg = ["svg", "path", "line", "text"].includes(tag);
  const element = svg ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== undefined && value !== false && value !== null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined));
  return element;
}

async function readResponse(response) {
  const document = (response.headers.get("Content-Type") || "").includes("json") ? await response.json() : null;
  if (response.ok && document) return document;
  // A reverse proxy answers with its own page, or its own JSON, when the node is down.
  throw new CallError(document?.error?.reason ? document.error
    : { message: `a proxy answers in place of this node, with HTTP status ${response.status}` });
}

const authorization = (secret) => (secret ? { Authorization: `Bearer ${secret}` } : {});

// Needed when the cluster has access rules. Only this tab has it. A restored tab still has it.
export const credential = {
  set: (value) => sessionStorage.setItem("credential", value),
  forget: () => sessionStorage.removeItem("credential"),
  isSet: () => sessionStorage.getItem("credential") !== null,
  headers: () => authorization(sessionStorage.getItem("credential")),
  // Fails unless the node accepts this secret.
  check: (secret) => fetchJson("/v1/Monitor", authorization(secret)),
};

const fetchJson = async (url, headers) => readResponse(await fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(8000) }));

// Each denied request is a line in the audit log, so the page repeats it only after this time.
const DENIAL_KEPT_MS = 30000;
let denials = new Map();

export function forgetDenials() {
  denials = new Map();
}

export async function get(path, query = {}) {
  const text = new URLSearchParams(query).toString(), url = `/v1/${path}${text ? "?" + text : ""}`;
  const ofThisUser = denials; // another user may have signed in when the answer arrives
  if (ofThisUser.has(url)) throw ofThisUser.get(url);
  return fetchJson(url, credential.headers()).catch((error) => {
    if (isDenied(error)) {
      ofThisUser.set(url, error);
      setTimeout(() => ofThisUser.delete(url), DENIAL_KEPT_MS);
    }
    throw error;
  });
}

// A page of a list can be empty without being the last. Joins pages until the field `key` has `wanted` items that `keeps` accepts.
export async function getPages(path, query, key, wanted, keeps = () => true) {
  const items = [];
  for (let page = await get(path, query); ; page = await get(path, { ...query, page_token: page.next_page_token })) {
    items.push(...page[key].filter(keeps));
    if (!page.next_page_token || items.length >= wanted) return { ...page, [key]: items };
  }
}

export async function post(path, body) {
  return readResponse(await fetch(`/v1/${path}`, {
    method: "POST", headers: { "Content-Type": "application/json", ...credential.headers() }, body: JSON.stringify(body),
    signal: AbortSignal.timeout(8000),
  }));
}

export function count(n) {
  if (n >= 1e6) return (n / 1e6).toFixed(n >= 1e7 ? 0 : 1) + " M";
  if (n >= 1e4) return (n / 1e3).toFixed(n >= 1e5 ? 0 : 1) + " k";
  return n >= 100 || Number.isInteger(n) ? Math.round(n).toLocaleString("en") : n.toFixed(n >= 10 ? 1 : 2);
}

export function duration(ms) {
  if (ms === 0) return "0 s";
  if (ms < 1) return `${Math.round(ms * 1000)} µs`;
  if (ms < 1000) return `${ms < 10 ? +ms.toFixed(1) : Math.round(ms)} ms`;
  const s = ms / 1000;
  if (s < 60) return `${s < 10 ? +s.toFixed(1) : Math.round(s)} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min` + (s % 60 >= 1 ? ` ${Math.floor(s % 60)} s` : "");
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`;
}

// In the browser's time zone, and in a form that `fencelock history --since` takes: 2027-01-02 02:00:00 +01:00.
export function timestamp(unixMs) {
  const minutes = -new Date(unixMs).getTimezoneOffset(), iso = (ms) => new Date(ms).toISOString();
  const local = iso(unixMs + 60000 * minutes).slice(0, 19).replace("T", " ");
  return `${local} ${minutes < 0 ? "-" : "+"}${iso(60000 * Math.abs(minutes)).slice(11, 16)}`;
}

// Rows are shown as cards if they have more than three columns on a phone, or more than seven on a tablet.
// A column: [title, function from row to cell, "number"?].
// A column is left out if all its cells are null.
export function table(allColumns, rows, empty) {
  const columns = allColumns.filter(([, cell]) => rows.some((row) => cell(row) !== null));
  if (rows.length === 0) return h("p", { class: "empty" }, empty);
  return h("table", { class: columns.length > 7 ? "cards wide" : columns.length > 3 ? "cards" : undefined },
    h("thead", {}, h("tr", {}, columns.map(([title, , kind]) => h("th", { class: kind }, title)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, columns.map(([title, cell, kind]) =>
      tableCell(title, kind, cell(row) ?? (title ? "–" : "")))))));
}

// A cell with a long word may break it anywhere, so that the other columns keep their words whole.
function tableCell(title, kind, content) {
  const cell = h("td", { class: kind, "data-label": title }, content);
  if (!kind && /\S{13}/.test(cell.textContent)) cell.className = "long";
  return cell;
}

export function section(title, ...children) {
  return h("section", {}, h("h2", {}, title), ...children);
}

// What a control does, wherever its row has moved to. A button that destroys something names its target in `data-target`.
function purposeOf(control) {
  const firstCell = control.closest("tr")?.firstElementChild.textContent;
  return JSON.stringify([control.textContent, control.title, control.dataset.target ?? [firstCell, control.closest("td")?.dataset.label]]);
}

// Replaces the element's content only if it changed, so that the user's text selection and focus stay. If the focused control
// is gone, no other control gets the focus: the user may be about to press Enter.
export function show(element, ...children) {
  const next = h("div", {}, ...children), controls = () => [...element.querySelectorAll("a, button, input")];
  if (element.innerHTML === next.innerHTML) return;
  const purpose = controls().includes(document.activeElement) ? purposeOf(document.activeElement) : null;
  const twins = () => controls().filter((control) => purposeOf(control) === purpose);
  const place = purpose && twins().indexOf(document.activeElement); // a name can be in several tables
  const ids = () => [...element.querySelectorAll(".id")];
  const selected = getSelection().isCollapsed ? null : ids().find((id) => getSelection().containsNode(id, true));
  element.replaceChildren(...next.childNodes);
  const same = selected && ids().find((id) => id.textContent === selected.textContent);
  if (same) getSelection().selectAllChildren(same); // the user is about to copy it
  if (purpose) (twins()[place] || twins()[0] || element.closest("main"))?.focus({ preventScroll: true });
}
