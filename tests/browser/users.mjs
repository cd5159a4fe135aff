// What the dashboard shows to users with few rights, long names or a keyboard. Arguments select stories.
import assert from "node:assert/strict";
import { sees, shoot, signIn, text, until, withAnswers } from "./pages.mjs";
import { LONG_MS, RULES, enter, fitsEverywhere, go, headerButton, runStories, shows, watchFor, withError } from "./stage.mjs";

const PAGES = ["overview", "names", "waits", "oldest", "lost", "sessions"];

// --- "None" means none ---

async function aTeamSeesItsBusyLockAndNoFalseNone(page, stage) {
  await stage.start({ rules: RULES });
  await enter(page, stage, "payout");
  await sees(page, "include none that you may read", "#top");
  await (await stage.holder("billing", "biller", "billing/lost")).end();
  await stage.holder("billing", "biller", "billing/hot");
  (await stage.session("billing", "biller")).wait("billing/hot");
  await sees(page, "No waiting requests for locks that you may read.", "#queues");
  assert.doesNotMatch(await text(page, "body"), /No acquires|No contention|billing/);
  await shows(page, {
    names: "No locks that you may read.", waits: "No waiting requests for locks that you may read.", oldest: "No locks that you may read are held.",
    lost: "No lost locks that you may read are recorded", sessions: "No open sessions of your identity." });

  await stage.holder("payout", "payer", "payout/hot");
  (await stage.session("payout", "payer")).wait("payout/hot");
  await go(page, "overview");
  await until(async () => /Busiest names.*payout\/hot.*Most contended names.*payout\/hot/s.test(await text(page)), "the team's own lock");
  await sees(page, "The search for deadlocks covers only these locks.", "#queues");
  assert.doesNotMatch(await text(page, "body"), /billing/);
  await shoot(page, "team-overview");
  await shows(page, { names: "You see only the locks that you may read.", waits: "covers only these locks", oldest: "You see only the locks" });
}

async function anEmptyListNamesItsFilter(page, stage) {
  await stage.start();
  await page.goto(stage.origin);
  await shows(page, { lost: "No lost locks are recorded in cluster dev.", names: "No locks.", waits: "No waiting requests." });
  assert.equal(await headerButton(page, "Sign in").isVisible(), false);
  await (await stage.holder(null, "settler", "invoice/1")).end();
  await shows(page, { "lost?prefix=other/": "No lost locks with this prefix are recorded", "sessions?search=x": "No open sessions match." });
  await withAnswers(page, "AdminService/ListLosses", (list) => Object.assign(list, { losses: [], next_page_token: "1" }),
    () => shows(page, { lost: "This page has no lost locks, but the next page may." }));
}

async function aSingleAcquireIsNotNone(page, stage) {
  await stage.start();
  await page.goto(stage.origin);
  await sees(page, "No acquires in the last", "#top");
  await stage.holder(null, "settler", "invoice/1");
  await sees(page, "invoice/1", "#top");
  await withAnswers(page, "Monitor", (monitor) => Object.assign(monitor.node, { rates_for_ms: 0, busiest: [] }),
    () => sees(page, "Unknown: this node is catching up", "#top"));
}

async function anIncompleteSearchForDeadlocksSaysSo(page, stage) {
  await stage.start();
  await stage.holder(null, "settler", "hot");
  const crowd = await stage.session(null, "crowd"), waits = async () => (await stage.call(null, "AdminService/Status", {})).nodes[0].waits;
  for (let n = 100; n <= 1000; n += 100) {
    for (let i = 0; i < 100; i++) crowd.wait("hot");
    await until(async () => await waits() === n, `${n} waits`);
  }
  await page.goto(stage.origin);
  await sees(page, "settler", "#queues");
  assert.doesNotMatch(await text(page, "#notices"), /incomplete/);
  crowd.wait("hot");
  await sees(page, "The search for deadlocks is incomplete", "#notices");
  await withError(page, "AdminService/ListWaits", 429, { reason: "BUSY", message: "busy" },
    () => sees(page, "The search for deadlocks has failed", "#queues"));
  await shows(page, { waits: "and at least 995 more" });
}

// --- Signing in ---

async function aVisitorCanReadAndSignIn(page, stage) {
  await stage.start({ rules: `${RULES}anonymous read *\n` });
  await stage.holder("payout", "payer", "payout/1");
  let refusals = 0;
  page.on("response", (response) => { refusals += response.status() === 401; });
  await page.goto(`${stage.origin}/#sessions`);
  await sees(page, "you must sign in for this", "#age");
  await shoot(page, "visitor");
  for (let polls = 0; polls < 3; polls++) await page.waitForResponse(/Monitor/);
  assert.equal(refusals, 1, "each is a line in the audit log");
  await shows(page, { names: "payout/1", overview: "Grants per second" });
  await go(page, "sessions");
  await headerButton(page, "Sign in").click();
  await signIn(page, stage.secrets.payout);
  await sees(page, "payer");

  await stage.administer("team", "remove", "payout");
  await sees(page, "You were signed out: unknown credential", "#notices");
  await shows(page, { names: "payout/1" });
}

async function aRefusedPartLeavesTheRestOfItsPage(page, stage) {
  await stage.start({ rules: RULES });
  await stage.holder("payout", "payer", "payout/1");
  await stage.holder("worker", "cron", "jobs/1");
  await enter(page, stage, "payout", "names?name=billing/1");
  await sees(page, 'no access rule gives "payout" the right "read"', "#described");
  await sees(page, "payout/1", "#list");
  await headerButton(page, "Sign out").click();
  await signIn(page, stage.secrets.worker);
  await shows(page, { "sessions?search=cron": 'Not shown: no access rule gives "worker"' });
  await sees(page, "cron", "#list td");
}

async function theNextUserSeesNothingOfThePreviousOne(page, stage) {
  await stage.start({ rules: `${RULES}payout force payout/\n` });
  for (const who of ["payout", "billing"]) {
    await stage.holder(who, `${who}-1`, `${who}/hot`);
    (await stage.session(who, `${who}-2`)).wait(`${who}/hot`);
  }
  await enter(page, stage, "payout");
  await sees(page, "payout-1", "#queues");
  await page.locator("#queues").getByRole("button", { name: "payout/hot" }).click();
  await page.getByRole("button", { name: "Force release" }).click();

  // One answer for the first user arrives only after the second has signed in.
  const late = await new Promise((hold) => { page.route("**/ListWaits*", async (route) => hold({ route, response: await route.fetch() }), { times: 1 }); });
  await stage.administer("team", "remove", "payout");
  await sees(page, "Sign in", "dialog");
  await watchFor(page, "payout");
  await go(page, "overview");
  await signIn(page, stage.secrets.billing);
  await sees(page, "billing", "#identity");
  await late.route.fulfill({ response: late.response });
  await sees(page, "billing-1", "#queues");
  assert.equal(await page.evaluate(() => window.hasLeaked), false);

  await shows(page, { "names?prefix=billing/&name=billing/hot": "billing-2" });
  await headerButton(page, "Sign out").click();
  await sees(page, "Sign in", "dialog");
  assert.doesNotMatch(await page.content() + page.url(), /billing/);
}

// --- Errors ---

async function errorsAreChosenByTheirReason(page, stage) {
  await stage.start({ rules: RULES });
  await stage.holder("payout", "payer", "payout/1");
  const starting = { reason: "NODE_STARTING", message: "in other words" };
  await page.goto(`${stage.origin}/#sessions`);
  await sees(page, "Sign in", "dialog");
  await withError(page, "Monitor", 503, starting, async () => {
    await signIn(page, stage.secrets.ops);
    await sees(page, /cannot be checked now.*in other words/, "dialog");
  });
  await signIn(page, stage.secrets.ops);
  await sees(page, "payer");
  for (const [status, error, shown] of [
    [503, starting, "does not know the current access rules."],
    [503, { reason: "NO_LEADER", message: "in other words" }, "cannot reach a working leader."],
    [400, { reason: "BAD_ARGUMENT", message: "job: retry later is no name" }, "job: retry later is no name."],
    [401, "of a proxy", "a proxy answers in place of this node, with HTTP status 401."]])
    await withError(page, "AdminService/ListSessions", status, error, () => sees(page, shown, "#age"));
  await page.locator("#age").waitFor({ state: "hidden" });
  assert.ok(await headerButton(page, "Sign out").isVisible());

  await page.getByRole("button", { name: "End" }).click();
  await page.getByLabel("Your name").fill("ä".repeat(100));
  await page.getByLabel("Reason").fill("stuck");
  await page.keyboard.press("Enter");
  await sees(page, "Correct the field “Your name”", "dialog");
  await withError(page, "AdminService/EndSession", 503, { reason: "NO_LEADER", message: "in other words" }, async () => {
    await page.keyboard.press("Enter");
    await sees(page, "The action may still have taken effect.", "dialog");
  });
}

async function aLockOfAnotherClusterHasALink(page, stage) {
  await stage.start({ options: ["--clusters", "2"] });
  const other = `http://${stage.cluster.nodes.at(-1).http}`;
  await (await stage.session(null, "abroad", other)).acquire("c2/a&b");
  await stage.holder(null, "local", "here");
  await page.goto(`${stage.origin}/#names?name=${encodeURIComponent("c2/a&b")}`);
  await sees(page, "local", "#list");
  await shoot(page, "other-cluster");
  await page.locator("#described").getByRole("link", { name: "cluster c2" }).click();
  await sees(page, "abroad", "#described");
  assert.equal(new URL(page.url()).origin, other);
  for (const place of ["names?prefix=c2%2F", ...PAGES.slice(1)]) {
    await page.goto(`${stage.origin}/#${place}`);
    await page.locator(`main a[href="${other}#${place}"]`).waitFor();
  }
  const unsafe = { reason: "WRONG_HOME", message: "", home: "c2", home_endpoints: "c2:3362", home_url: "javascript:alert(1)" };
  await withError(page, "LockService/List", 421, unsafe, async () => {
    await shows(page, { names: "whose endpoints are c2:3362" });
    assert.equal(await page.locator("main a").count(), 0);
  });
}

// --- Who is behind a client name ---

async function aSessionShowsItsIdentityAndAddress(page, stage) {
  await stage.start({ rules: RULES });
  await stage.holder("payout", "holding", "payout/1");
  (await stage.session("ops", "waiting")).wait("payout/1");
  const hasBoth = async () => /^(?=.*holding\s+payout\s+127\.0\.0\.1:\d+)(?=.*waiting\s+ops\s+127\.0\.0\.1:\d+)/s.test(await text(page));
  await enter(page, stage, "ops", "sessions");
  await until(hasBoth, "both sessions");
  await shoot(page, "sessions");
  await page.locator("tr", { hasText: "holding" }).getByRole("button", { name: "End" }).click();
  await sees(page, /Session s_\w+ of payout, from 127\.0\.0\.1:\d+/, "dialog");
  await page.keyboard.press("Escape");
  await shows(page, { "names?name=payout/1": "1 waiting" });
  assert.ok(await hasBoth());
  await headerButton(page, "Sign out").click();
  await signIn(page, stage.secrets.payout);
  await shows(page, { "names?name=payout/1": "1 waiting" });
  assert.match(await text(page, "#described"), /holding\s+payout\s+127\.0\.0\.1:\d+/);
  assert.doesNotMatch(await page.locator("#described tr", { hasText: "waiting" }).last().innerText(), /127\.0\.0\.1|ops/);
}

// --- The keyboard ---

// All rows have the same client name. `remove` takes the session ID or the token of a row.
async function focusFollowsItsRow(page, buttons, remove) {
  const focused = () => page.evaluate(() => document.activeElement.dataset.target ?? document.activeElement.tagName);
  const rows = (n) => until(async () => await buttons.count() === n, `${n} rows`);
  await rows(4);
  const targets = await buttons.evaluateAll((all) => all.map((button) => button.dataset.target));
  await until(async () => { await buttons.nth(1).focus(); return await focused() === targets[1]; }, "the focus");
  await remove(targets[0]);
  await rows(3);
  assert.equal(await focused(), targets[1]);
  await remove(targets[1]);
  await rows(2);
  assert.equal(await focused(), "MAIN");
}

async function theFocusNeverMovesToAnotherRowsButton(page, stage) {
  await stage.start();
  const release = (name) => (token) => stage.call(null, "AdminService/ForceRelease", { name, token: Number(token), reason: "test" });
  for (let i = 0; i < 4; i++) {
    const twin = await stage.holder(null, "twin", "shared", { mode: "SHARED" });
    const { token } = await twin.acquire("blocked", { mode: "COUNTED", limit: 4, min_hold_ms: LONG_MS });
    await stage.call(null, "LockService/Release", { name: "blocked", token });
  }
  await page.goto(`${stage.origin}/#names?name=shared`);
  await focusFollowsItsRow(page, page.getByRole("button", { name: "Force release" }), release("shared"));
  await go(page, "names?name=blocked");
  await focusFollowsItsRow(page, page.getByRole("button", { name: "End" }), release("blocked"));
  await go(page, "sessions");
  await focusFollowsItsRow(page, page.getByRole("button", { name: "End" }),
    (session_id) => stage.call(null, "AdminService/EndSession", { session_id, reason: "test" }));
}

// --- Long names ---

async function longNamesStayInTheWindow(page, stage) {
  await stage.start({ rules: RULES });
  const identity = "W".repeat(128);
  stage.secrets[identity] = await stage.administer("team", "add", identity, "--admin");
  const long = (start, length) => `${start}<img src=x>`.padEnd(length, "W");
  const [a, b, blocked, lost] = ["a", "b", "c", "d"].map((letter) => `${long(letter, 398)}/x`), client = long("client", 128);
  const one = await stage.holder(identity, client, a, { value: long("value", 1024) }), two = await stage.holder(identity, client, b);
  one.wait(b);
  two.wait(a);
  const { token } = await one.acquire(blocked, { min_hold_ms: LONG_MS });
  await stage.call(identity, "LockService/Release", { name: blocked, token });
  two.wait(blocked);
  await (await stage.holder(identity, client, lost)).end(long("reason", 256));
  await enter(page, stage, identity);
  await sees(page, "Possible deadlock", "#notices");

  const lock = (name) => `names?name=${encodeURIComponent(name)}`;
  const places = { ...Object.fromEntries(PAGES.map((name) => [name, name])), history: lock(lost), session: "sessions?search=client" };
  for (const [label, place] of [["teams", "teams"], ["team", `teams?team=${identity}`]]) {
    await shows(page, { [place]: label === "team" ? "First seen" : "WWWW" });
    await fitsEverywhere(page, label);
  }
  for (const [label, place] of Object.entries(places)) {
    await go(page, place);
    await sees(page, "WWWW", label === "history" ? "#history" : "main");
    await fitsEverywhere(page, label);
  }
  await page.locator("td").getByRole("button", { name: client }).first().click();
  await sees(page, "Locks of this session");
  await fitsEverywhere(page, "session-locks");
  for (const [label, place, verb] of [["lock", lock(a), "Force release"], ["block", lock(blocked), "End"], ["end", "sessions", "End"]]) {
    await go(page, place);
    await page.getByRole("button", { name: verb }).first().waitFor();
    await fitsEverywhere(page, label);
    await page.getByRole("button", { name: verb }).first().dispatchEvent("click");
    await fitsEverywhere(page, `${label}-dialog`);
    await page.keyboard.press("Escape");
  }
  await shows(page, { [`names?prefix=${"Z".repeat(400)}`]: "Show the history of" });
  await fitsEverywhere(page, "prefix");
}

// --- The run ---

const stories = [aTeamSeesItsBusyLockAndNoFalseNone, anEmptyListNamesItsFilter, aSingleAcquireIsNotNone, anIncompleteSearchForDeadlocksSaysSo,
  aVisitorCanReadAndSignIn, aRefusedPartLeavesTheRestOfItsPage, theNextUserSeesNothingOfThePreviousOne, errorsAreChosenByTheirReason,
  aLockOfAnotherClusterHasALink, aSessionShowsItsIdentityAndAddress, theFocusNeverMovesToAnotherRowsButton, longNamesStayInTheWindow];
await runStories(stories);
