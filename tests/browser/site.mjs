// The manual as a site, served below a path as on GitHub Pages. `tests/browser/run site` builds it first.
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { launch } from "./launch.mjs";

const { SITE_HTML, SITE_BASE, SITE_SOURCES, SCREENSHOTS } = process.env;
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };
const SCREENS = { laptop: { width: 1366, height: 768 }, phone: { width: 390, height: 844 } };
const CHECKLISTS = "docs/guide/production.html";
const SEARCHES = {
  "production": CHECKLISTS,
  "checklist": CHECKLISTS,
  "LockLost": "docs/reference/losses.html",
  "exit code 76": "docs/reference/cli.html#exit-codes",
  "read replica": "clients/transactions.html#with-a-read-replica",
  "zone": "docs/runbook.html#a-zone-is-lost",
  "how to choose a TTL": "docs/reference/failover.html#choose-a-ttl",
  "getting started": "docs/guide/tutorial.html",
  "postgres": "docs/reference/postgresql.html",
  "changelog": "CHANGELOG.html",
};
const PAGES = readdirSync(SITE_HTML, { recursive: true }).filter((file) => file.endsWith(".html") && file !== "404.html");

function fileAt({ pathname }) {
  const file = pathname.replace(/\/$/, "/index.html").slice(SITE_BASE.length);
  return pathname.startsWith(SITE_BASE) && statSync(join(SITE_HTML, file), { throwIfNoEntry: false })?.isFile() ? file : null;
}

describe("the site", () => {
  let browser, home;
  const server = createServer((request, response) => {
    const file = fileAt(new URL(request.url, home));
    if (!file) return response.writeHead(404).end();
    response.writeHead(200, { "content-type": TYPES[extname(file)] ?? "application/octet-stream" });
    response.end(readFileSync(join(SITE_HTML, file)));
  });

  before(async () => {
    await once(server.listen(0, "127.0.0.1"), "listening");
    home = `http://127.0.0.1:${server.address().port}${SITE_BASE}`;
    browser = await launch();
  });

  after(async () => {
    server.close();
    await browser?.close();
  });

  /** Fails if the browser reports an error, or requests anything from outside the site. */
  async function visit(options, steps) {
    const page = await browser.newPage(options), problems = [];
    page.setDefaultTimeout(60000);
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
    await page.route((url) => !url.href.startsWith(home), (route) => {
      problems.push(`requested ${route.request().url()}`);
      return route.abort();
    });
    await page.goto(home);
    if (options.javaScriptEnabled !== false) await page.waitForFunction(() => "__vue_app__" in document.querySelector("#app"));
    await steps(page);
    assert.deepEqual(problems, []);
    await page.close();
  }

  async function screenshot(page, name) {
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, `site-${name}.png`), animations: "disabled" });
  }

  test("each page fits a phone, and its links and anchors resolve", () => visit({ viewport: SCREENS.phone, javaScriptEnabled: false }, async (page) => {
    const found = new Map();
    for (const file of PAGES) {
      await page.goto(home + file);
      found.set(file, await page.evaluate(() => ({
        anchors: [...document.querySelectorAll("[id]")].map(({ id }) => `#${id}`),
        links: [...document.links].map(({ href }) => href),
        width: document.documentElement.scrollWidth,
      })));
    }
    const resolves = (url) => {
      if (url.href.startsWith(SITE_SOURCES)) return existsSync(`.${url.href.slice(SITE_SOURCES.length)}`);
      if (url.origin !== new URL(home).origin) return true;
      return fileAt(url) && (!url.hash || found.get(fileAt(url)).anchors.includes(url.hash));
    };
    assert.ok(found.get("docs/reference/api.html").links.includes(`${SITE_SOURCES}/proto/fencelock/v1/lock.proto`));
    assert.deepEqual([...found].flatMap(([file, { links, width }]) => [
      ...links.filter((link) => !resolves(new URL(link))).map((link) => `${file} links to ${link}`),
      ...(width > SCREENS.phone.width ? [`${file} is ${width} pixels wide`] : []),
    ]), []);
  }));

  test("the sidebar lists each page of the manual, beginning with the tutorial", () => visit({}, async (page) => {
    const links = await page.locator(".VPSidebar a").evaluateAll((all) => all.map(({ href }) => href));
    assert.equal(links[0], `${home}docs/guide/tutorial.html`);
    assert.deepEqual(PAGES.filter((file) => /^(docs\/\w+|clients)\//.test(file) && !links.includes(home + file)), []);
  }));

  test("on a laptop, the front page's code needs no scrolling", () => visit({ viewport: SCREENS.laptop }, async (page) => {
    const hidden = await page.locator("main pre").evaluateAll((all) => all.map((code) => code.scrollWidth - code.clientWidth));
    assert.deepEqual(new Set(hidden), new Set([0]));
  }));

  for (const [screen, viewport] of Object.entries(SCREENS)) {
    test(`on a ${screen}, a reader gets from the front page through the guide to the checklists`, () => visit({ viewport }, async (page) => {
      await page.getByText("Fencelock is a distributed lock service").waitFor();
      await screenshot(page, `${screen}-front`);
      if (screen === "phone") await page.getByRole("button", { name: "Menu" }).click();
      await page.locator(".VPSidebar").getByRole("link", { name: "Tutorial" }).click();
      await page.locator("h1", { hasText: "Tutorial" }).waitFor();
      await page.locator(".pager-link.next").click();
      await page.locator("h1", { hasText: "Concepts" }).waitFor();
      for (const [link, title] of [["Fences", "Fences"], ["Python", "for Python"], ["the checklist", "Before production"]]) {
        await page.locator("main").getByRole("link", { name: link, exact: true }).click();
        await page.locator("h1", { hasText: title }).waitFor();
      }
    }));

    for (const [query, expected] of Object.entries(SEARCHES)) {
      const worstRank = expected === CHECKLISTS ? 1 : 3;
      test(`on a ${screen}, "${query}" finds ${expected} in the top ${worstRank}`, () => visit({ viewport }, async (page) => {
        await page.getByRole("button", { name: "Search" }).click();
        await page.locator("#localsearch-input").fill(query);
        const results = page.locator("a.result");
        await results.locator(".excerpt").first().waitFor(); // they arrive later, and move the results
        await screenshot(page, `${screen}-search-${query}`);
        const links = await results.evaluateAll((all) => all.map(({ href }) => href));
        const rank = links.findIndex((link) => link.startsWith(home + expected));
        assert.ok(rank >= 0 && rank < worstRank, links.join("\n"));
        await results.nth(rank).click();
        await page.locator(`main [id="${new URL(links[rank]).hash.slice(1)}"]`).waitFor();
        await screenshot(page, `${screen}-found-${query}`);
      }));
    }
  }
});
