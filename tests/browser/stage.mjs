// Runs stories, each with a new page and a cluster of its own. The arguments select stories. With --production, the cluster has TLS and
// Redis, and the page and the clients use a gateway that is no node.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setDefaultCACertificates } from "node:tls";
import { promisify } from "node:util";
import { secure, startCluster, startGateway, stopCluster } from "./cluster.mjs";
import { launch } from "./launch.mjs";
import { fits, newPage, sees, shoot, signIn, text, wrapped } from "./pages.mjs";

export const LONG_MS = 600000;
export const DESKTOP = { width: 1360, height: 900 };
export const RULES = "ops all *\npayout acquire,read payout/\nbilling acquire,read billing/\nworker acquire jobs/\n";
export const IS_PRODUCTION = process.argv.includes("--production");

// A cluster of one node. With rules, the cluster has an access document, and `secrets` has each team's secret.
class Stage {
  secrets = {};
  #dir = mkdtempSync(join(tmpdir(), "fencelock-browser-"));
  #ending = new AbortController();

  // `nodeTool` is the `fencelock` of another release, whose node then runs behind a gateway of this release.
  async start({ rules, options = [], nodeTool } = {}) {
    const protections = IS_PRODUCTION ? ["--tls", "--redis", "--dir", this.#dir] : [], scheme = IS_PRODUCTION ? "https" : "http";
    this.cluster = await startCluster({}, 1, [...options, ...protections], nodeTool);
    this.origin = this.nodeOrigin = `${scheme}://${this.cluster.nodes[0].http}`;
    if (IS_PRODUCTION) setDefaultCACertificates([readFileSync(this.cluster.ca, "utf8")]);
    if (nodeTool) await this.administer("access", "import"); // 0.13.0 cannot apply a first document
    if (rules) this.secrets = secure(this.cluster, rules, ["ops", "payout", "billing", "worker"]);
    if (!IS_PRODUCTION && !nodeTool) return;
    this.gateway = await startGateway(this.cluster);
    this.origin = `${scheme}://${this.gateway.http}`;
    await this.gateway.untilReady(this.origin);
  }

  async stop() {
    this.#ending.abort();
    if (this.gateway) await stopCluster(this.gateway);
    if (this.cluster) await stopCluster(this.cluster);
    rmSync(this.#dir, { recursive: true });
  }

  async administer(...options) {
    const env = { ...process.env, FENCELOCK_ENDPOINTS: this.cluster.endpoints, FENCELOCK_CA: this.cluster.ca, FENCELOCK_CREDENTIAL: this.secrets.ops };
    return (await promisify(execFile)(process.env.FENCELOCK_TOOL, options, { env })).stdout.trim();
  }

  async call(who, name, body, origin = this.origin) {
    const headers = { "Content-Type": "application/json", ...(this.secrets[who] && { Authorization: `Bearer ${this.secrets[who]}` }) };
    const response = await fetch(`${origin}/v1/${name}`, { method: "POST", headers, body: JSON.stringify(body), signal: this.#ending.signal });
    const document = await response.json();
    assert.equal(response.status, document.granted === false ? 409 : 200, JSON.stringify(document));
    return document;
  }

  async session(who, client, origin) {
    const { session_id } = await this.call(who, "LockService/OpenSession", { client, ttl_ms: LONG_MS }, origin);
    const acquire = (name, more) => this.call(who, "LockService/Acquire", { session_id, name, ...more }, origin);
    return {
      acquire,
      wait: (name) => { acquire(name, { wait_ms: LONG_MS }).catch((error) => { if (!this.#ending.signal.aborted) throw error; }); },
      end: (reason = "drained") => this.call("ops", "AdminService/EndSession", { session_id, by: "ada", reason }),
    };
  }

  async holder(who, client, name, more) {
    const session = await this.session(who, client), { token } = await session.acquire(name, more);
    return { ...session, token, release: () => this.call(who, "LockService/Release", { name, token }) };
  }
}

export const go = (page, place) => page.evaluate((hash) => { location.hash = hash; }, place);
export const headerButton = (page, name) => page.locator("header").getByRole("button", { name });

export async function enter(page, stage, who, place = "overview") {
  await page.goto(`${stage.origin}/#${place}`);
  await signIn(page, stage.secrets[who]);
  await sees(page, who, "#identity");
}

export async function shows(page, expected) {
  for (const [place, what] of Object.entries(expected)) {
    await go(page, place);
    await sees(page, what);
  }
}

// Answers the requests to one call with an error while the story runs.
export async function withError(page, call, status, error, story) {
  await page.route(`**/v1/${call}*`, (route) => route.fulfill({ status, json: { error } }));
  await story();
  await page.unrouteAll({ behavior: "wait" });
}

// Records whether the document ever contains the text from now on, however briefly.
export const watchFor = (page, forbidden) => page.evaluate((word) => {
  const look = () => { window.hasLeaked ||= document.body.textContent.includes(word); };
  new MutationObserver(look).observe(document.body, { subtree: true, childList: true, characterData: true });
  look();
}, forbidden);

// Scrolling is not the only symptom: a dialog or a card can also cut off its content.
export async function fitsEverywhere(page, label) {
  for (const width of [390, 700, 1000, 1200, DESKTOP.width]) {
    await page.setViewportSize({ ...DESKTOP, width });
    await shoot(page, `long-${label}-${width}`);
    assert.deepEqual(await page.evaluate(() => [...document.querySelectorAll("header, .notice, section, dialog[open]")]
      .filter((box) => box.scrollWidth > box.clientWidth || box.getBoundingClientRect().right > window.innerWidth)
      .map((box) => box.textContent.slice(0, 40))), [], `${label} at ${width} pixels`);
    await fits(page);
  }
  assert.deepEqual(await wrapped(page, 'td[data-label="Mode"]'), []);
  assert.equal(await page.locator("main img, dialog img, #notices img").count(), 0);
}

export async function runStories(stories) {
  const wanted = process.argv.slice(2).filter((word) => word !== "--production");
  for (const name of wanted) assert.ok(stories.some((story) => story.name === name), `unknown story ${name}`);
  const browser = await launch();
  for (const story of stories.filter(({ name }) => wanted.length === 0 || wanted.includes(name))) {
    const page = await newPage(browser, { viewport: DESKTOP, ignoreHTTPSErrors: true }), stage = new Stage(), errors = [];
    page.on("pageerror", (error) => errors.push(String(error)));
    try {
      await story(page, stage);
      assert.deepEqual(errors, []);
      console.log(`ok ${story.name}`);
    } catch (error) {
      console.log(`FAILED ${story.name}:`, error, errors, `\nThe page shows:\n${(await text(page, "body")).slice(0, 2000)}`);
      process.exitCode = 1;
    }
    await page.context().close();
    await stage.stop();
  }
  await browser.close();
}
