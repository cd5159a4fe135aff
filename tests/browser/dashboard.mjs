// Tests the dashboard in a real browser with a real cluster. SCREENSHOTS=DIR saves screenshots.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { secure, startCluster, stopCluster } from "./cluster.mjs";
import { launch } from "./launch.mjs";
import { fits, newPage, sees, shoot, signIn, text, until, withAnswers, wrapped } from "./pages.mjs";

const TOOL = process.env.FENCELOCK_TOOL;
const HOSTILE = "hostile/<img src=x onerror=window.broken=1>&\"'";

let secret = ""; // the credential for call()

async function call(origin, name, body) {
  const headers = { "Content-Type": "application/json", ...(secret ? { Authorization: `Bearer ${secret}` } : {}) };
  const response = await fetch(`${origin}/v1/${name}`, { method: "POST", headers, body: JSON.stringify(body) });
  const document = await response.json();
  assert.equal(response.status, document.granted === false ? 409 : 200, JSON.stringify(document));
  return document;
}

const open = async (origin, client) => (await call(origin, "LockService/OpenSession", { client, ttl_ms: 600000 })).session_id;
const acquire = (origin, session_id, name, more = {}) => call(origin, "LockService/Acquire", { session_id, name, ...more });

// Creates holders in folders, a queue, a deadlock, and a lock name with HTML.
async function fill(origin) {
  const one = await open(origin, "settler-eu-1"), two = await open(origin, "settler-eu-2"), queue = await open(origin, "reporting");
  for (let i = 0; i < 12; i++) await acquire(origin, one, `invoice/eu/INV-${55100 + i}`);
  for (let i = 0; i < 4; i++) await acquire(origin, two, `invoice/us/INV-${8100 + i}`);
  await acquire(origin, two, HOSTILE);
  await acquire(origin, one, "ledger/a");
  await acquire(origin, two, "ledger/b");
  const waits = [acquire(origin, one, "ledger/b", { wait_ms: 600000 }), acquire(origin, two, "ledger/a", { wait_ms: 600000 }),
    acquire(origin, queue, "invoice/eu/INV-55100", { wait_ms: 600000 })];
  return { one, two, queue, waits: waits.map((w) => w.catch((error) => ({ granted: String(error) }))) };
}

// Four clients contend for one lock, and take one of their own, until the returned function is called.
function traffic(origin) {
  let going = true;
  const worker = async (i) => {
    const session = await open(origin, `payout-worker-${i}`);
    while (going) {
      for (const name of ["payout/hot", `payout/own-${i}`]) {
        const granted = await acquire(origin, session, name, { wait_ms: 2000 });
        if (granted.granted) await call(origin, "LockService/Release", { name, token: granted.token });
      }
    }
  };
  const workers = [0, 1, 2, 3].map((i) => worker(i).catch((error) => { if (going) console.log(`traffic: ${error}`); }));
  return async () => { going = false; await Promise.all(workers); };
}

// --- Stories ---

async function overviewShowsTheClusterAtAGlance(page) {
  await sees(page, /leader: node [123]/, "#leader");
  await sees(page, "Busiest names");
  await sees(page, "payout/hot");
  await until(() => page.evaluate(() => [...document.querySelectorAll(".plot .line0")].some((p) => p.getAttribute("d").split("L").length > 3)), "a line");
  const told = await text(page);
  assert.match(told, /Sessions\s+7/);
  assert.doesNotMatch(told, /Clusters/);
  assert.equal(await page.locator("section", { hasText: "Nodes" }).last().locator("tbody tr").count(), 3);
  await fits(page);
}

async function theFirstScreenShowsWhatIsStuck(page) {
  const check = async () => {
    await until(async () => /INV-55100\s+settler-eu-1\s+1\s+\d/.test(await text(page, "#queues")), "the queue with its holder");
    const names = await page.locator("#queues .name").allInnerTexts();
    assert.deepEqual(names.slice(0, 3).sort(), ["invoice/eu/INV-55100", "ledger/a", "ledger/b"]);
    assert.ok(await page.evaluate(() => ["leader", "queues"].every((id) =>
      document.getElementById(id).getBoundingClientRect().bottom + window.scrollY <= window.innerHeight)));
  };
  await withAnswers(page, "AdminService/ListWaits", (list) => { list.names = []; }, () =>
    until(async () => /INV-55100\s+unknown\s+1\s+\d/.test(await text(page, "#queues")), "a queue that is newer than the list"));
  await check();
  await withAnswers(page, "Monitor", (monitor) => { monitor.node = null; }, async () => { // as a gateway answers
    await until(async () => !(await text(page)).includes("Busiest names"), "the page of a gateway");
    await check();
  });
}

async function theBusiestClientsAreShownAsText(page) {
  await sees(page, "payout-worker-0", "#clients");
  const flooder = { client: HOSTILE, is_identity: true, acquires: 2500, refused: [{ limit: "client_acquires", count: 2430 }] };
  const change = (list) => Object.assign(list, { counted_for_ms: 5000, clients: [flooder, ...list.clients] });
  await withAnswers(page, "AdminService/ListBusyClients", change, async () => {
    await sees(page, HOSTILE, "#clients");
    assert.match(await text(page, "#clients"), /identity\s+500\s+486 by client_acquires.*directly from Redis are not counted/s);
    assert.equal(await page.locator("#clients img").count(), 0);
    await shoot(page, "busiest-clients");
  });
}

async function tilesAndPlotsAgree(page) {
  const change = (status) => status.nodes.forEach((node) => Object.assign(node, { waits: 77, memory_bytes: 3 * 2 ** 20 }));
  await withAnswers(page, "AdminService/Status", change, async () => {
    await until(async () => /Grants per second\s+\d.*Waiting requests\s+77/s.test(await text(page, ".tiles")), "the tiles");
    assert.match(await text(page), /Grants per second\s+([^\n]+)\n.*3\.0 MiB.*grants \(cluster\): \1\n.*waiting: 77/s);
  });
}

async function aP99AboveItsGoalStandsOut(page) {
  for (const [ms, marked] of [[15, 0], [17, 2]]) {
    await withAnswers(page, "AdminService/Status", (status) => status.nodes.forEach((node) => { node.acquire_p99_us = 1000 * ms; }), async () => {
      await sees(page, `≤ ${ms} ms`, ".tiles");
      assert.equal(await page.locator(".tile.slow, .plot.slow").filter({ hasText: "above its goal" }).count(), marked);
      if (marked) await shoot(page, "overview-slow");
    });
  }
}

async function latenciesAreShownAsBounds(page) {
  const legend = (title) => page.locator(".plot", { hasText: title }).locator(".legend").innerText();
  await until(async () => /p99: ≤ [\d.]+ .*goal: 15 ms/s.test(await legend("did not queue")), "the latency without the queue");
  await until(async () => /p99: ≤ [\d.]+ /.test(await legend("Time in the queue")), "the time in the queue");
  await withAnswers(page, "AdminService/Status", (status) => status.nodes.forEach((node) => { node.queued_p99_us = 300e6; }), async () => {
    await until(async () => (await legend("Time in the queue")).includes("p99: over 1 min"), "a percentile beyond the narrow buckets");
    assert.deepEqual(await page.evaluate(() => [...document.querySelectorAll(".plot text")].filter((label) => {
      const inner = label.getBoundingClientRect(), outer = label.closest("svg").getBoundingClientRect();
      return inner.left < outer.left || inner.right > outer.right || inner.top < outer.top || inner.bottom > outer.bottom + 1;
    }).map((label) => label.textContent)), [], "clipped labels");
  });
}

// The list is from another moment than the description.
async function aLockHasOneHolderOnItsPage(page) {
  const replace = (answer) => answer.items?.forEach((hold) => {
    if (hold.name === "ledger/a") Object.assign(hold, { client: "from-another-moment", token: 1 });
  });
  await withAnswers(page, "LockService/*", replace, async () => {
    await page.evaluate(() => { location.hash = "names?prefix=ledger/&name=ledger/a"; });
    await sees(page, "ledger/b", "#list");
    await sees(page, "settler-eu-1", "#described");
    assert.doesNotMatch(await text(page), /from-another-moment/);
  });
  await page.getByRole("link", { name: "Overview" }).click();
}

async function aLongNameLeavesRoomForOtherColumns(page) {
  const lengthen = (answer) => answer.items?.forEach((item) => { item.name += "/very-long-segment".repeat(25); });
  await withAnswers(page, "LockService/List", lengthen, async () => {
    await page.evaluate(() => { location.hash = "names?prefix=ledger/"; });
    await sees(page, "very-long-segment", "#list td");
    assert.deepEqual(await page.evaluate(() => [...document.querySelectorAll("#list td:not(:first-child)")].filter((cell) => {
      const range = document.createRange();
      range.selectNodeContents(cell);
      return range.getClientRects().length > 1;
    }).map((cell) => cell.textContent)), [], "wrapped cells");
  });
  await page.getByRole("link", { name: "Overview" }).click();
}

// The second cluster does not exist: its endpoint, which the nodes dial, closes each connection.
async function placeNames(origin, endpoints) {
  const absent = createServer((socket) => socket.destroy()).unref();
  await new Promise((done) => absent.listen(0, "127.0.0.1", done));
  const { cluster_id } = await call(origin, "LockService/GetPlacement", {});
  await call(origin, "AdminService/SetPlacement", { table: `table 00000000000000aa
version 1
coordinator eu
cluster eu ${endpoints} ${origin} id=${cluster_id}
cluster us 127.0.0.1:${absent.address().port} http://us-1:3364 id=00000000000000bb
prefix * eu
prefix "us/a b" us
prefix us/all/ eu*3 us
name us/all/old eu
next prefix * eu
` });
}

async function allClustersAreShown(page) {
  const clusters = page.locator("section", { hasText: "placement table version 1" });
  await clusters.waitFor();
  const told = await clusters.innerText();
  assert.match(told, /this is eu/);
  assert.match(told, /eu\s+\*, us\/all\/ \(shared\)\s+us\s+us\/a b, us\/all\/ \(shared\)/);
  assert.match(told, /Names are being moved/);
  assert.match(told, /still at their old cluster: 1\./);
  assert.equal(await clusters.getByRole("link", { name: "us" }).getAttribute("href"), "http://us-1:3364");
  await fits(page);
}

async function deadlocksAreShown(page) {
  await sees(page, /settler-eu-\d waits for ledger\/[ab], held by settler-eu-\d, who waits for ledger\/[ab]/, "#notices");
}

// Threads of two clients wait for each other's locks all the time. Only a cycle whose holds stay is worth a warning.
async function onlyALastingCycleRaisesTheWarning(page) {
  const warning = page.locator("#notices .notice", { hasText: "Possible deadlock" });
  await warning.waitFor();
  await withAnswers(page, "AdminService/ListWaits", (list) => { list.names.find((queue) => queue.name === "ledger/a").holders[0].for_ms = 100; },
    () => warning.waitFor({ state: "detached" }));
}

async function foldersCanBeOpened(page) {
  await page.getByRole("link", { name: "Names" }).click();
  await page.getByRole("button", { name: "invoice/", exact: true }).click();
  await page.getByRole("button", { name: "invoice/eu/", exact: true }).click();
  await sees(page, "invoice/eu/INV-55111");
  await until(async () => !(await text(page)).includes("invoice/us/"), "that folder alone");
  await page.getByRole("button", { name: "invoice/eu/INV-55100" }).click();
  await sees(page, "settler-eu-1", "#described");
  await sees(page, "reporting", "#described");
  assert.match(await text(page, "h1"), /^invoice\/eu\/INV-55100/);
  const [main, other] = await page.evaluate(() => ["h1 .name", "h2"].map((one) => parseFloat(getComputedStyle(document.querySelector(one)).fontSize)));
  assert.ok(main > other);
  await fits(page);
}

async function lockNamesAreNotHtml(page) {
  await page.getByLabel("Prefix").fill("hostile/");
  await page.getByRole("button", { name: "Show" }).click();
  await page.getByRole("button", { name: HOSTILE }).click();
  await sees(page, "settler-eu-2", "#described");
  assert.equal(await page.evaluate(() => window.broken), undefined);
}

async function forceReleaseNeedsAReason(page, sessions) {
  await page.getByLabel("Prefix").fill("invoice/eu/");
  await page.getByRole("button", { name: "Show" }).click();
  await page.getByRole("button", { name: "invoice/eu/INV-55100" }).click();
  await page.getByRole("button", { name: "Force release" }).press("Enter");
  for (let polls = 0; polls < 2; polls++) await page.waitForResponse(/Describe/);
  await page.keyboard.press("Escape");
  assert.equal(await text(page, "#described :focus"), "Force release");
  await page.keyboard.press("Enter");
  await page.getByLabel("Your name").fill("operator");
  await page.locator("dialog").getByRole("button", { name: "Force release" }).click();
  await sees(page, "and a reason", "dialog");
  await page.getByLabel("Reason").fill("its host is gone");
  await shoot(page, "dialog");
  await page.locator("dialog").getByRole("button", { name: "Force release" }).click();
  assert.equal((await sessions.waits[2]).granted, true);
  await until(async () => !(await text(page, "#described")).includes("settler-eu-1"), "the new holder");
  assert.equal(await page.locator("main:focus-within").count(), 1);
  assert.match(await text(page, "#described"), /reporting/);
}

async function waitsAreShown(page) {
  await page.getByRole("link", { name: "Waits" }).click();
  await sees(page, "Possible deadlocks");
  await sees(page, "ledger/a");
  await fits(page);
}

async function aSessionIsEnded(page, sessions) {
  await page.getByRole("link", { name: "Sessions" }).click();
  await page.locator("tr", { hasText: "settler-eu-2" }).getByRole("button", { name: "End" }).click();
  await page.getByLabel("Reason").fill("it waits in a circle");
  await page.getByRole("button", { name: "End session" }).click();
  await page.locator("tr", { hasText: "settler-eu-2" }).waitFor({ state: "detached" });
  assert.equal((await sessions.waits[0]).granted, true);
  await page.locator("#notices .notice", { hasText: "Possible deadlock" }).waitFor({ state: "detached" });
}

async function lostLocksAreListedAsText(page) {
  await page.getByRole("link", { name: "Lost" }).click();
  await sees(page, "force-released by operator: its host is gone");
  assert.match(await page.locator("tr", { hasText: HOSTILE }).innerText(), /settler-eu-2.*ended by operator: it waits in a circle/s);
  assert.equal(await page.locator("main img").count(), 0);
  await oneOfSeveralClustersIsNotCalledComplete(page);
  await fits(page);
  const gaps = { complete_since_unix_ms: 0, missing_nodes: [{ node_id: 2, error: "it is down" }] };
  await withAnswers(page, "AdminService/ListLosses", (list) => Object.assign(list, gaps, { losses: [...list.losses, ...list.losses] }), async () => {
    await sees(page, "Node 2 did not answer");
    assert.match(await text(page), /On this page: 6 session end, 1 force release.*may be incomplete/s);
  });
  await page.getByLabel("Prefix").fill("invoice/");
  await page.getByRole("button", { name: "Show" }).click();
  await until(async () => /^(?!.*ledger).*INV-8100/s.test(await text(page)), "that prefix alone");
}

// A cluster from `fencelock init` starts its tokens at the clock.
async function realTokensFitOnOneLine(page) {
  const token = 1798851600123456, size = page.viewportSize();
  const lengthen = (list) => list.losses.forEach((loss) => Object.assign(loss, { token, client: "payments-7d9f8b6c5d-x2x7q:1", identity: "payments",
    cause: "silent", details: "the cluster was up, but heartbeats stopped: check the client, its network and its gateway" }));
  await withAnswers(page, "AdminService/ListLosses", lengthen, async () => {
    await sees(page, `${token}`);
    for (const width of [390, 700, 1000, size.width]) {
      await page.setViewportSize({ ...size, width });
      assert.deepEqual(await wrapped(page, '[data-label="Token"] .id'), [], `at ${width} pixels`);
      await fits(page);
      await shoot(page, `lost-tokens-${width}`);
    }
  });
}

// `expected`: 01:00 UTC on a day in winter and on one in summer.
async function timesNameTheirZone(page, expected) {
  const times = [Date.UTC(2027, 0, 2, 1), Date.UTC(2027, 6, 2, 1)];
  const change = (list) => Object.assign(list, {
    losses: times.map((at_unix_ms) => ({ ...list.losses[0], at_unix_ms })), complete_since_unix_ms: times[0] - 999 });
  await withAnswers(page, "AdminService/ListLosses", change, async () => {
    await sees(page, `since ${expected[0]}.`);
    assert.deepEqual(await page.locator("td time").allInnerTexts(), expected);
  });
}

async function oneOfSeveralClustersIsNotCalledComplete(page) {
  await sees(page, "This list shows only cluster eu, and not us.");
  await sees(page, "The records of cluster eu have no gap for strict locks since");
  assert.doesNotMatch(await text(page), /complete/);
}

async function aFreeLockIsFoundByItsName(page) {
  await sees(page, "ledger/a");
  await page.getByLabel("Prefix").fill("invoice/us/INV-8100");
  await page.getByRole("button", { name: "Show" }).click();
  await sees(page, "No locks with this prefix.");
  await page.getByRole("button", { name: "invoice/us/INV-8100" }).click();
  await sees(page, "it waits in a circle", "#detail");
}

async function lostNodesAreReported(page, cluster, own) {
  await page.getByRole("link", { name: "Overview" }).click();
  await sees(page, "Grants per second");
  for (const node of cluster.nodes) if (node !== own) process.kill(node.pid, "SIGKILL");
  await sees(page, "No leader can be reached", "#notices");
  await shoot(page, "no-leader");
  process.kill(own.pid, "SIGKILL");
  await sees(page, "does not answer", "#notices");
}

// --- The tile of lost locks, on a cluster of its own ---

const DAY_MS = 24 * 3600 * 1000;
const TILE = "#recent-losses";

// Loads the page again, because the tile keeps its answer for 30 s.
async function tileShows(page, expected) {
  await page.reload();
  await until(async () => /^Lost in 24 hours\n[^…]/.test(await text(page, TILE)), "the tile's answer");
  assert.match((await text(page, TILE)).replace("Lost in 24 hours\n", ""), expected);
  await fits(page);
}

// The answers are those of a cluster that has run for two days, with these changes.
const afterTwoDays = (page, changes, story) => withAnswers(page, "AdminService/ListLosses",
  (list) => Object.assign(list, { complete_since_unix_ms: Date.now() - 2 * DAY_MS, is_complete_from_start: false, may_expire_until_unix_ms: 0 }, changes), story);
const recentGap = () => ({ complete_since_unix_ms: Date.now() - DAY_MS / 16 });

async function lose(origin, prefix, n) {
  const session_id = await open(origin, "worker");
  for (let i = 0; i < n; i++) await acquire(origin, session_id, `${prefix}${i}`);
  await call(origin, "AdminService/EndSession", { session_id, by: "ada", reason: "drained" });
}

async function theTileShowsNoZeroThatItDoesNotKnow(page) {
  await afterTwoDays(page, {}, () => tileShows(page, /^0$/));
  await afterTwoDays(page, { other_homes: ["us"] }, () => tileShows(page, /^0\nonly cluster dev$/));
  await afterTwoDays(page, recentGap(), () => tileShows(page, /^unknown\nnone in the last 1 h \d+ min$/));
  await afterTwoDays(page, { ...recentGap(), is_complete_from_start: true }, () => tileShows(page, /^0\nthe cluster is 1 h \d+ min old$/));
  await afterTwoDays(page, { may_expire_until_unix_ms: Date.now() + DAY_MS }, () => tileShows(page, /^unknown\nsessions may still expire$/));
  await afterTwoDays(page, { complete_since_unix_ms: 0 }, () => tileShows(page, /^unknown$/));
  await afterTwoDays(page, {}, () => withAnswers(page, "AdminService/Status", (status) => { status.verdict.leader_id = 0; },
    () => tileShows(page, /^unknown$/)));
  await page.route("**/ListLosses*", (route) => route.abort());
  await tileShows(page, /^unknown\nno answer$/);
  await page.unrouteAll({ behavior: "wait" });
}

async function theTileCountsOnePageAndLeadsToTheList(origin, pages) {
  for (const [more, withGap, withoutGap] of [[3, /^≥ 3$/, /^3$/], [97, /^≥ 100$/, /^100$/], [1, /^100\+$/, /^100\+$/]]) {
    await lose(origin, `batch-${more}/`, more);
    for (const page of pages) {
      await afterTwoDays(page, recentGap(), () => tileShows(page, withGap));
      await shoot(page, `tile-${more}-${page.viewportSize().width}`);
      await afterTwoDays(page, {}, () => tileShows(page, withoutGap));
    }
  }
  for (const page of pages) {
    await page.locator(TILE).dispatchEvent("click");
    await sees(page, "batch-1/0", "#list");
    await sees(page, "This list is complete for strict locks since");
  }
}

async function theListSaysWhatItLacks(page) {
  const at = Date.UTC(2027, 0, 2, 1);
  await afterTwoDays(page, { omitted_unix_ms: at, may_expire_until_unix_ms: at + 20000 }, async () => {
    await sees(page, "At 2027-01-02 02:00:00 +01:00, a session lost more than 2,000 locks.");
    assert.match(await text(page), /may still expire until 2027-01-02 02:00:20 \+01:00.*Earlier losses may be missing/s);
    await shoot(page, "lost-with-gaps");
  });
  await afterTwoDays(page, { is_complete_from_start: true }, () => until(async () => !/may (still|be)/.test(await text(page)), "a list without gaps"));
}

async function theTileAsksRarelyAndByTheClockOfTheNode(page) {
  const asked = [], began = performance.now();
  page.on("request", (request) => { if (request.url().includes("since_unix_ms")) asked.push(new URL(request.url()).searchParams); });
  await withAnswers(page, "Monitor", (monitor) => { monitor.now_ms = 10 * DAY_MS; }, async () => {
    await page.reload();
    for (const link of ["Overview", "Waits", "Overview"]) {
      await page.getByRole("link", { name: link }).click();
      for (let polls = 0; polls < 2; polls++) await page.waitForResponse(/Monitor/);
    }
    await sees(page, "100+", TILE);
  });
  assert.equal(`${asked[0]}`, `since_unix_ms=${9 * DAY_MS}&page_size=100`);
  assert.ok(asked.length <= 1 + (performance.now() - began) / 30000, `${asked.length} requests`);
}

async function countingLosses(desktop, phone) {
  const cluster = await startCluster(), origin = `http://${cluster.nodes[0].http}`;
  try {
    for (const page of [desktop, phone]) {
      await page.goto(origin);
      await theTileShowsNoZeroThatItDoesNotKnow(page);
    }
    console.log("ok theTileShowsNoZeroThatItDoesNotKnow");
    await theTileCountsOnePageAndLeadsToTheList(origin, [desktop, phone]);
    console.log("ok theTileCountsOnePageAndLeadsToTheList");
    await phone.close();
    await theListSaysWhatItLacks(desktop);
    console.log("ok theListSaysWhatItLacks");
    await theTileAsksRarelyAndByTheClockOfTheNode(desktop);
    console.log("ok theTileAsksRarelyAndByTheClockOfTheNode");
    await desktop.close();
  } finally {
    await stopCluster(cluster);
  }
}

// --- Signing in ---

// Starts a cluster with access rules and one held lock. Returns the credentials too.
async function startSecured(dir) {
  const file = (name) => join(dir, name);
  const cluster = await startCluster({ FENCELOCK_AUDIT_LOG: file("audit"), FENCELOCK_ZONE: "a" });
  const secrets = secure(cluster, "worker acquire *\nreader read *\nteam read team/*\nops all *", ["worker", "reader", "team", "ops"]);
  for (const who of Object.keys(secrets)) writeFileSync(file(`${who}.secret`), secrets[who]);
  const origin = `http://${cluster.nodes[0].http}`;
  secret = secrets.worker;
  await acquire(origin, await open(origin, "settler"), "invoice/1");
  return { cluster, origin, secrets, refusals: () => readFileSync(file("audit"), "utf8").split("CREDENTIAL_").length - 1 };
}

async function nothingIsShownBeforeSignIn(page, secured) {
  await page.goto(secured.origin);
  await sees(page, "Sign in", "dialog");
  await shoot(page, `sign-in-${page.viewportSize().width}`);
  await signIn(page, "made-up");
  await sees(page, "unknown credential", "dialog");
  await shoot(page, `sign-in-wrong-${page.viewportSize().width}`);
  await page.getByRole("button", { name: "Cancel" }).click();
  assert.equal((await text(page)).trim(), "");
  const before = secured.refusals();
  await page.waitForTimeout(5000); // polling would cause a refused request every two seconds
  assert.equal(secured.refusals(), before);
  assert.equal(await page.locator("dialog").isVisible(), false);
  await shoot(page, `signed-out-${page.viewportSize().width}`);
  await page.locator("header").getByRole("button", { name: "Sign in" }).click();
}

async function forceRelease(page) {
  await page.getByRole("link", { name: "Names" }).click();
  await page.getByRole("button", { name: "invoice/1" }).click();
  await page.getByRole("button", { name: "Force release" }).click();
  await page.getByLabel("Your name").fill("ada");
  await page.getByLabel("Reason").fill("its host is gone");
  await page.locator("dialog").getByRole("button", { name: "Force release" }).click();
}

async function aReaderCannotForceRelease(page, secured) {
  await signIn(page, secured.secrets.reader);
  await sees(page, "reader", "#identity");
  await sees(page, "needs the right “admin”", "#clients");
  await sees(page, "Grants per second");
  await sees(page, "zone a has 3 of 3 voters", "#notices");
  await shoot(page, `reader-${page.viewportSize().width}`);
  await fits(page);
  await page.getByRole("link", { name: "Names" }).click();
  await page.getByRole("button", { name: "invoice/1" }).click();
  await sees(page, "you need the right “force”", "#described");
  assert.equal(await page.getByRole("button", { name: "Force release" }).count(), 0);
  await shoot(page, `reader-refused-${page.viewportSize().width}`);
  await sees(page, "settler", "#described");
  await page.getByRole("button", { name: "Sign out" }).click();
  await sees(page, "Sign in", "dialog");
  assert.equal((await text(page)).trim(), "");
}

async function anOperatorCanForceRelease(page, secured) {
  await signIn(page, secured.secrets.ops);
  await forceRelease(page);
  await sees(page, "Not held", "#described");
}

// An operator has just taken invoice/1.
async function theTileFollowsTheAccessRules(page, secured) {
  const signInAs = async (who) => {
    await page.evaluate((credential) => sessionStorage.setItem("credential", credential), secured.secrets[who]);
    await page.goto(`${secured.origin}/#overview`);
  };
  await signInAs("worker");
  await tileShows(page, /^unknown\nneeds the right “read”$/);
  await signInAs("reader");
  await afterTwoDays(page, {}, async () => {
    await tileShows(page, /^1$/);
    await page.evaluate(() => sessionStorage.setItem("credential", "revoked"));
    await signIn(page, secured.secrets.team);
    await sees(page, "only locks that you may read", TILE);
    assert.equal(await text(page, `${TILE} b`), "0");
    await shoot(page, "tile-of-a-team");
    await page.locator(TILE).dispatchEvent("click");
    await sees(page, "This list is complete for the strict locks that you may read since");
  });
}

async function signingIn(desktop, phone) {
  const dir = mkdtempSync(join(tmpdir(), "fencelock-browser-")), secured = await startSecured(dir);
  try {
    for (const story of [nothingIsShownBeforeSignIn, aReaderCannotForceRelease]) {
      await story(desktop, secured);
      await story(phone, secured);
      console.log(`ok ${story.name}`);
    }
    await anOperatorCanForceRelease(phone, secured);
    console.log("ok anOperatorCanForceRelease");
    await theTileFollowsTheAccessRules(phone, secured);
    console.log("ok theTileFollowsTheAccessRules");
  } finally {
    secret = "";
    await stopCluster(secured.cluster);
    rmSync(dir, { recursive: true });
  }
}

// --- The run ---

async function main() {
  const cluster = await startCluster(), own = cluster.nodes[0], origin = `http://${own.http}`;
  const browser = await launch();
  const complaints = [];
  const newDesktop = () => newPage(browser, { viewport: { width: 1360, height: 1000 }, timezoneId: "Europe/Berlin" });
  const newPhone = () => newPage(browser, { viewport: { width: 390, height: 844 }, deviceScaleFactor: 2, isMobile: true, hasTouch: true, colorScheme: "dark",
    timezoneId: "America/St_Johns" });
  const desktop = await newDesktop(), phone = await newPhone();
  for (const page of [desktop, phone]) {
    page.on("console", (m) => { if (m.type() === "error" && page.isOurs !== false) complaints.push(m.text()); });
    page.on("pageerror", (e) => complaints.push(String(e)));
    page.on("request", (r) => { if (!r.url().startsWith(origin)) complaints.push(`asked elsewhere: ${r.url()}`); });
  }
  try {
    const sessions = await fill(origin), stop = traffic(origin);
    await desktop.goto(origin);
    await phone.goto(origin);
    for (const story of [overviewShowsTheClusterAtAGlance, deadlocksAreShown]) {
      await story(desktop);
      await story(phone);
      console.log(`ok ${story.name}`);
    }
    await placeNames(origin, cluster.endpoints);
    await allClustersAreShown(desktop);
    await allClustersAreShown(phone);
    console.log("ok allClustersAreShown");
    if (process.env.SCREENSHOTS) await desktop.waitForTimeout(14000); // to get some data in the plots
    for (const [page, name] of [[desktop, "desktop"], [phone, "phone-dark"]]) await shoot(page, `overview-${name}`);
    await desktop.emulateMedia({ colorScheme: "dark" });
    await shoot(desktop, "overview-desktop-dark");
    await desktop.emulateMedia({ colorScheme: "light" });
    for (const page of [desktop, phone]) await latenciesAreShownAsBounds(page);
    console.log("ok latenciesAreShownAsBounds");
    for (const story of [theFirstScreenShowsWhatIsStuck, theBusiestClientsAreShownAsText, tilesAndPlotsAgree, aP99AboveItsGoalStandsOut,
      onlyALastingCycleRaisesTheWarning]) {
      await story(desktop);
      console.log(`ok ${story.name}`);
    }
    await stop();
    await aLockHasOneHolderOnItsPage(desktop);
    console.log("ok aLockHasOneHolderOnItsPage");
    await aLongNameLeavesRoomForOtherColumns(desktop);
    console.log("ok aLongNameLeavesRoomForOtherColumns");
    await foldersCanBeOpened(phone);
    await shoot(phone, "names-phone-dark");
    await foldersCanBeOpened(desktop);
    await shoot(desktop, "names-desktop");
    await lockNamesAreNotHtml(desktop);
    await waitsAreShown(phone);
    await waitsAreShown(desktop);
    await shoot(desktop, "waits-desktop");
    await forceReleaseNeedsAReason(await back(desktop), sessions);
    await phone.getByRole("link", { name: "Sessions" }).click();
    await sees(phone, "settler-eu-1");
    await fits(phone);
    await shoot(phone, "sessions-phone-dark");
    await aSessionIsEnded(desktop, sessions);
    await shoot(desktop, "sessions-desktop");
    for (const [page, name] of [[desktop, "desktop"], [phone, "phone-dark"]]) {
      await lostLocksAreListedAsText(page);
      await shoot(page, `lost-${name}`);
    }
    await realTokensFitOnOneLine(desktop);
    await timesNameTheirZone(desktop, ["2027-01-02 02:00:00 +01:00", "2027-07-02 03:00:00 +02:00"]);
    await timesNameTheirZone(phone, ["2027-01-01 21:30:00 -03:30", "2027-07-01 22:30:00 -02:30"]);
    console.log("ok realTokensFitOnOneLine, timesNameTheirZone");
    await aFreeLockIsFoundByItsName(await back(desktop));
    assert.deepEqual(complaints, []);
    desktop.isOurs = phone.isOurs = false; // from here on, failed requests are expected in the console
    await phone.close();
    await lostNodesAreReported(desktop, cluster, own);
    await shoot(desktop, "no-answer");
    await countingLosses(await newDesktop(), await newPhone());
    await signingIn(await newDesktop(), await newPhone());
    console.log("ok all stories");
  } finally {
    await browser.close();
    await stopCluster(cluster);
  }
}

async function back(page) {
  await page.getByRole("link", { name: "Names" }).click();
  return page;
}

await main();
