// How the dashboard serves a team and its administrator. stage.mjs explains the arguments.
import assert from "node:assert/strict";
import process from "node:process";
import { sees, shoot, signIn, text, until, withAnswers } from "./pages.mjs";
import { IS_PRODUCTION, LONG_MS, RULES, enter, fitsEverywhere, go, headerButton, runStories, shows, watchFor, withError } from "./stage.mjs";

const HTML = "<img src=x>";
const button = (page, name) => page.locator("main").getByRole("button", { name, exact: true });
const matches = (page, selector, pattern) => until(async () => pattern.test(await text(page, selector)), `${pattern} in ${selector}`);
const column = (page, selector, title) => page.locator(`${selector} td[data-label="${title}"]`).allInnerTexts();

async function switchTo(page, stage, who) {
  await headerButton(page, "Sign out").click();
  await signIn(page, stage.secrets[who]);
  await sees(page, who, "#identity");
}

// --- Teams ---

async function teamsAreListedByTheirNearestLimit(page, stage) {
  await stage.start({ rules: `${RULES}billing limit holds=10 acquires=500\npayout limit sessions=4 holds=5\n` });
  await stage.administer("team", "add", "reports", "--days", "3");
  await stage.administer("team", "rotate", "payout", "--days", "90");
  await stage.holder("billing", "biller", "billing/1");
  const payer = await stage.holder("payout", "payer", `payout/${HTML}`);
  await payer.release();
  for (let i = 0; i < 4; i++) await payer.acquire(`payout/${i}`);
  await enter(page, stage, "ops");
  await page.getByRole("link", { name: "Teams" }).click();
  await sees(page, "80 % of holds", "#teams");
  assert.deepEqual(await column(page, "#teams", "Team"), ["payout", "billing", "ops", "reports", "worker"]);
  assert.match(await text(page), /payout\s+80 % of holds\s+1 \/\s4\s+4 \/\s5\s.*in 89 d 23 h \(first of 2\).*billing\s+10 % of holds.*reports.*in 2 d 23 h/s);
  assert.match((await column(page, "#teams", "Memory"))[0], /^\d+ KiB$/);
  const enlarge = (list) => list.teams.forEach((team) => Object.assign(team, { identity: `${team.identity}-production`, connections: 1200,
    memory_bytes: 123e6, uses: team.uses.map((use) => ({ ...use, used: 4321, limit: 5000 })) }));
  await withAnswers(page, "AdminService/ListTeams", enlarge, async () => {
    await sees(page, "4,321 / 5,000", "#teams");
    await fitsEverywhere(page, "teams");
  });

  await page.getByRole("link", { name: "payout", exact: true }).click();
  await sees(page, `payout/${HTML}`, "#sources");
  const [secret] = await column(page, "#sources", "Secret");
  assert.ok((await column(page, "#team", "Secret")).includes(secret));
  assert.deepEqual(await column(page, "#sources", "From"), ["127.0.0.1"]);
  await fitsEverywhere(page, "team");
  await shows(page, { [`teams?team=${encodeURIComponent(HTML)}`]: `There is no team ${HTML}.` });
}

async function aTeamSeesOnlyItself(page, stage) {
  await stage.start({ rules: `${RULES}billing limit holds=10\n` });
  for (const who of ["payout", "billing"]) await (await stage.holder(who, "job", `${who}/1`)).release();
  await stage.holder("billing", "job", "billing/2");
  await enter(page, stage, "billing", "teams");
  await sees(page, "billing/1", "#sources");
  assert.match(await text(page), /^billing.*Holds\s+1 \/\s10\s+10 %.*Secrets.*never/s);
  assert.doesNotMatch(await text(page), /payout/);
  await shows(page, { "teams?team=payout": "you see only your own team" });
  assert.deepEqual(await column(page, "#teams", "Team"), ["billing"]);
  await switchTo(page, stage, "worker");
  await sees(page, 'Not shown: no access rule gives "worker"', "#sources");
  await sees(page, "Secrets", "#team");
}

async function theOverviewSaysWhenATeamIsAtALimit(page, stage) {
  await stage.start({ rules: `${RULES}payout limit holds=1\n` });
  const payer = await stage.holder("payout", "payer", "payout/1");
  await enter(page, stage, "ops");
  await sees(page, "payout", "#refused");
  assert.doesNotMatch(await text(page, "#refused"), /(is|are)( being)? refused/, "nothing has been refused yet");
  await assert.rejects(payer.acquire("payout/2"), /OVER_QUOTA/);
  await matches(page, "#refused", /^A team is at a limit.*payout\s+It has reached its limit of 1 holds/s);
  await fitsEverywhere(page, "refused");
  const leak = (list) => Object.assign(list.teams.find((team) => team.identity === "worker"), { shortages: ["descriptors"], connections: 7000 });
  await withAnswers(page, "AdminService/ListTeams", leak, async () => {
    await matches(page, "#refused", /^2 teams.*worker\s+It has used up its share of the file descriptors.*payout/s);
    await page.getByRole("link", { name: "worker" }).click();
    await sees(page, "Connections: 7,000", "#team");
  });
  await switchTo(page, stage, "payout");
  await shows(page, { overview: "A team is at a limit" });
  await payer.release();
  await page.locator("#refused").waitFor({ state: "detached" });
  await page.route("**/v1/AdminService/ListTeams*", (route) => route.fulfill({ status: 429, json: { error: { reason: "RATE_LIMITED", message: "too many queries" } } }));
  await matches(page, "#refused", /^Your team is being refused.*queries per second/s);
}

// --- A team's own locks ---

// A gateway without a node has no list of the busiest names.
async function busierNamesOfOthersDoNotHideATeamsOwn(page, stage) {
  await stage.start({ rules: RULES });
  const biller = await stage.session("billing", "biller"), rival = await stage.session("billing", "rival");
  const others = Array.from({ length: 25 }, (_, i) => `billing/${i}`), payer = await stage.holder("payout", "payer", "payout/own");
  for (const name of others) await biller.acquire(name);
  for (const name of others) for (let i = 0; i < 2; i++) rival.wait(name);
  await until(async () => (await stage.call("ops", "AdminService/ListWaits", {})).names.length === others.length, "the other team's queues");
  (await stage.session("payout", "patient")).wait("payout/own");
  const traffic = () => Promise.all([payer.acquire("payout/own"), ...[...others, ...others, ...others].map((name) => rival.acquire(name))]);
  await traffic();
  await enter(page, { ...stage, origin: stage.nodeOrigin }, "payout");
  await until(async () => {
    await traffic();
    return /Busiest names.*payout\/own.*Most contended names.*payout\/own\s+0\.\d+\s+1$/s.test(await text(page, "#top"));
  }, "the team's own lock in both lists");
  assert.doesNotMatch(await text(page, "body"), /billing/);

  const asOperator = (path) => fetch(stage.nodeOrigin + path, { headers: { Authorization: `Bearer ${stage.secrets.ops}` } });
  await traffic();
  assert.equal((await (await asOperator("/v1/Monitor")).json()).node.busiest.length, 20);
  await until(async () => {
    await traffic();
    const samples = (await (await asOperator("/metrics")).text()).match(/^fencelock_top_acquires_per_second/gm)?.length ?? 0;
    assert.ok(samples <= 20, `${samples} samples`);
    return samples === 20;
  }, "the busiest names in the metrics");
}

async function aTeamSeesWhereItsHolderIs(page, stage) {
  await stage.start({ rules: `${RULES}billing read payout/\n` });
  await stage.holder("payout", "payer", "payout/1");
  await enter(page, stage, "payout", "names?name=payout/1");
  await sees(page, "payer", "#described");
  assert.match(await text(page, "#described"), /payer\s+payout\s+127\.0\.0\.1:\d+/);
  await switchTo(page, stage, "billing");
  await shows(page, { "names?name=payout/1": "Complete since" });
  assert.doesNotMatch(await page.content(), /127\.0\.0\.1|s_[0-9a-f]{16}/);
}

async function theHistoryHasRefusalsAndOrigins(page, stage) {
  await stage.start({ rules: `${RULES}billing read payout/\n` });
  const name = "payout/nightly", first = await stage.holder("payout", "host-a", name), late = await stage.session("payout", `host-b${HTML}`);
  assert.equal((await late.acquire(name)).granted, false);
  assert.equal((await late.acquire(name, { wait_ms: 50 })).granted, false);
  await first.release();
  await (await stage.holder("payout", "host-c", name)).end(HTML);
  await stage.holder("payout", "host-d", name);
  await enter(page, stage, "payout", `names?name=${name}`);
  await sees(page, /Complete since \d{4}-/, "#history");
  assert.deepEqual(await column(page, "#history", "Outcome"), ["still held", "lost", "released", "wait failed", "refused"]);
  assert.match(await text(page, "#history"), /refused\s+host-b<img src=x>\s+payout\s+127\.0\.0\.1\s+[0-9a-f]{8}\s.*held by host-a/);
  const lengthen = (record) => record.events.forEach((event) => Object.assign(event, { token: 1798851600123456, address: "192.168.100.200",
    client: "payments-7d9f8b6c5d-x2x7q:1", value: "release 4.2", duration_ms: 7500000, may_be_longer: true }));
  await withAnswers(page, "AdminService/ListRecord", lengthen, async () => {
    await sees(page, "192.168.100.200", "#history");
    await fitsEverywhere(page, "history");
  });

  const gaps = { complete_since_unix_ms: 0, busy_pattern: `payout/${HTML}*`, missing_nodes: [{ node_id: 2, error: "it is down" }] };
  await withAnswers(page, "AdminService/ListRecord", (record) => Object.assign(record, gaps),
    () => matches(page, "#history", /payout\/<img src=x>\* are too busy to list.*may be incomplete.*Node 2 did not answer/s));
  await withError(page, "AdminService/ListRecord", 429, { reason: "BUSY", message: "busy" }, async () => {
    await sees(page, "Not shown: the cluster has too many pending requests.", "#history");
    await sees(page, "host-d", "#described");
  });
  await shows(page, { lost: "This list is complete" });
  assert.match(await text(page, "#list"), /host-c\s+payout\s+127\.0\.0\.1\s+[0-9a-f]{8}\s/);
  await fitsEverywhere(page, "lost");
  await switchTo(page, stage, "billing");
  await shows(page, { [`names?name=${name}`]: "held by host-a" });
  assert.deepEqual([await column(page, "#history", "From"), await column(page, "#history", "Secret")], [[], []]);
}

// --- The next user of the browser ---

async function backShowsNothingOfThePreviousUser(page, stage) {
  await stage.start({ rules: RULES });
  await stage.holder("payout", "payer", "payout/secret-deal");
  await enter(page, stage, "payout", "names?prefix=payout/secret");
  await button(page, "payout/secret-deal").click();
  await sees(page, "payer", "#described");
  await shows(page, { waits: "No waiting requests" });
  await page.goBack();
  await sees(page, "payer", "#described");
  await page.goForward();
  await switchTo(page, stage, "billing");
  await page.reload();
  await watchFor(page, "payout");
  for (let i = 0; i < 2; i++) {
    await page.goBack();
    await sees(page, "locks that you may read.");
    assert.doesNotMatch(page.url() + await page.getByLabel("Prefix").inputValue(), /payout/);
  }
  assert.equal(await page.evaluate(() => window.hasLeaked), false);
  await shows(page, { "names?name=billing/1": "Not held." });
}

async function yourNameEndsWithItsTab(page, stage) {
  await stage.start({ rules: RULES });
  for (const client of ["one", "two"]) await stage.session("payout", client);
  const offeredName = async (tab) => {
    await button(tab, "End").first().click();
    return tab.getByLabel("Your name").inputValue();
  };
  await enter(page, stage, "ops", "sessions");
  await offeredName(page);
  await page.getByLabel("Your name").fill("ada");
  await page.getByLabel("Reason").fill("stuck");
  await page.keyboard.press("Enter");
  await page.locator("dialog").waitFor({ state: "hidden" });
  assert.equal(await offeredName(page), "ada");
  const next = await page.context().newPage();
  await enter(next, stage, "ops", "sessions");
  assert.equal(await offeredName(next), "");
}

// --- Finding the right lock and the right session ---

async function aPastedSpaceDoesNotHideAHeldLock(page, stage) {
  await stage.start();
  await stage.holder(null, "payer", "invoice/1");
  await stage.holder(null, "odd", "spaced ");
  await page.goto(`${stage.origin}/#names`);
  for (const [pasted, holder] of [["invoice/1 ", "payer"], ["spaced ", "odd"]]) {
    await page.getByLabel("Prefix").fill(pasted);
    await page.keyboard.press("Enter");
    await until(async () => `${await column(page, "#list", "Held by")}` === holder, `only the lock of ${holder}`);
    await page.locator("#list td button").click();
    await sees(page, holder, "#described");
  }
  await shows(page, { "names?name=invoice/1%20": "This name begins or ends with a space." });
  await page.locator("#described").getByRole("button", { name: "invoice/1" }).click();
  await sees(page, "payer", "#described");
}

async function aHoldersLinkLeadsToItsSessionAlone(page, stage) {
  await stage.start({ rules: RULES });
  await stage.holder("payout", "worker-1", "payout/1");
  await stage.holder("payout", "worker-10", "payout/10");
  await stage.holder("billing", "worker-1", "billing/1");
  const leadsTo = async (place, client) => {
    await go(page, place);
    await page.locator("#described").getByRole("button", { name: client, exact: true }).click();
    await button(page, "End").first().waitFor();
    return [await column(page, "#list", "Client"), await column(page, "#list", "Identity")];
  };
  await enter(page, stage, "ops");
  assert.deepEqual(await leadsTo("names?name=payout/1", "worker-1"), [["worker-1"], ["payout"]]);
  if (IS_PRODUCTION) { // a fast lock does not name its session
    await (await stage.session("payout", "worker")).acquire("payout/fast", { tier: "FAST" });
    assert.deepEqual(await leadsTo("names?name=payout/fast&tier=FAST", "worker"), [["worker"], ["payout"]]);
  }
  await shows(page, { "sessions?search=worker-1": "worker-10" });
}

// --- Actions ---

async function aSlowForceReleaseShowsProgressAndCannotBeCancelled(page, stage) {
  await stage.start();
  await stage.holder(null, "payer", "invoice/1");
  await page.goto(`${stage.origin}/#names?name=invoice/1`);
  const requests = [], dialog = page.locator("dialog");
  await page.route("**/ForceRelease", (route) => { requests.push(route); });
  await button(page, "Force release").click();
  await page.getByLabel("Your name").fill("ada");
  await page.getByLabel("Reason").fill("stuck");
  await page.keyboard.press("Enter");
  await until(() => requests.length === 1, "the request");
  assert.ok(await dialog.locator("progress").isVisible());
  assert.ok(await dialog.getByRole("button", { name: "Cancel" }).isDisabled());
  for (const key of ["Enter", "Escape", "Escape"]) await page.keyboard.press(key);
  await sees(page, "can no longer be cancelled", "dialog");
  await shoot(page, "sending");
  assert.equal(requests.length, 1);

  await requests[0].abort();
  await sees(page, "The action may still have taken effect.", "dialog");
  assert.deepEqual(await dialog.locator("button:enabled").allInnerTexts(), ["Close", "Force release"]);
  await page.keyboard.press("Enter");
  await until(() => requests.length === 2, "the second request");
  await requests[1].continue();
  await dialog.waitFor({ state: "hidden" });
  await sees(page, "Not held.", "#described");
}

async function onlyAllowedActionsAreOffered(page, stage) {
  await stage.start({ rules: `${RULES}payout force payout/own/\n` });
  const payer = await stage.session("payout", "payer");
  for (const folder of ["own", "other"]) {
    await payer.acquire(`payout/${folder}/held`);
    const name = `payout/${folder}/blocked`, { token } = await payer.acquire(name, { min_hold_ms: LONG_MS });
    await stage.call("payout", "LockService/Release", { name, token });
  }
  const actions = async (place, sign) => {
    await go(page, "waits");
    await sees(page, "No waiting requests");
    await shows(page, { [place]: sign });
    return page.locator("main button.danger").allInnerTexts();
  };
  await enter(page, stage, "payout");
  assert.deepEqual(await actions("names?name=payout/own/held", "History"), ["Force release"]);
  assert.deepEqual(await actions("names?name=payout/own/blocked", "1 blocking"), ["End"]);
  assert.deepEqual(await actions("names?name=payout/other/held", "History"), []);
  await sees(page, "you need the right “force”", "#described");
  assert.deepEqual(await actions("names?name=payout/other/blocked", "1 blocking"), []);
  assert.deepEqual(await actions("sessions", "payer"), []);
  await switchTo(page, stage, "ops");
  assert.deepEqual(await actions("sessions", "payer"), ["End"]);
}

// --- During an upgrade ---

async function everyPageWorksWithALeaderOfTheLastRelease(page, stage) {
  await stage.start({ rules: `${RULES}payout limit holds=2\n`, nodeTool: `${process.env.LAST_RELEASE}/bin/fencelock` });
  await (await stage.holder("payout", "earlier", "payout/1")).end();
  await stage.holder("payout", "worker-1", "payout/1");
  await stage.holder("payout", "worker-10", "payout/10");
  await enter(page, stage, "ops");
  await shows(page, { overview: "A team is at a limit", teams: "100 % of holds", "teams?team=payout": "upgrade all nodes first",
    oldest: "payout/10", waits: "No waiting requests", lost: "earlier", "names?name=payout/1": "This history may be incomplete" });
  assert.deepEqual(await column(page, "#history", "Client"), ["worker-1", "earlier"]);
  assert.equal(await button(page, "Force release").count(), 1);
  await page.locator("#described").getByRole("button", { name: "worker-1" }).click();
  await sees(page, "Only sessions with exactly the client name worker-1 and the identity payout.");
  assert.deepEqual(await column(page, "#list", "Client"), ["worker-1"]);
}

await runStories([teamsAreListedByTheirNearestLimit, aTeamSeesOnlyItself, theOverviewSaysWhenATeamIsAtALimit, busierNamesOfOthersDoNotHideATeamsOwn,
  aTeamSeesWhereItsHolderIs, theHistoryHasRefusalsAndOrigins, backShowsNothingOfThePreviousUser, yourNameEndsWithItsTab,
  aPastedSpaceDoesNotHideAHeldLock, aHoldersLinkLeadsToItsSessionAlone, aSlowForceReleaseShowsProgressAndCannotBeCancelled,
  onlyAllowedActionsAreOffered, everyPageWorksWithALeaderOfTheLastRelease]);
