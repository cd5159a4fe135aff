// Opens, reads and operates pages of the dashboard. SCREENSHOTS=DIR saves screenshots.
import assert from "node:assert/strict";
import process from "node:process";

const PATIENCE = 60000; // as in the rig

export async function shoot(page, name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true });
}

export const text = (page, selector = "main") => page.locator(selector).innerText();
export const sees = (page, what, selector = "main") => page.locator(selector).getByText(what).first().waitFor();

// Not page.waitForFunction(): the page's Content-Security-Policy forbids eval().
export async function until(condition, what) {
  for (const end = Date.now() + PATIENCE; !(await condition()); await new Promise((go) => setTimeout(go, 50)))
    if (Date.now() > end) throw new Error(`waited for ${what}`);
}

export async function fits(page) {
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= page.viewportSize().width, "the page is wider than the screen");
}

// The texts of these elements that take more than one line.
export const wrapped = (page, selector) => page.locator(selector).evaluateAll((elements) => elements.filter((element) => {
  const range = document.createRange();
  range.selectNodeContents(element);
  return range.getClientRects().length > 1;
}).map((element) => element.textContent));

// Changes the node's answers to one call while the story runs.
export async function withAnswers(page, call, change, story) {
  const pattern = `**/v1/${call}*`;
  await page.route(pattern, async (route) => {
    const response = await route.fetch(), json = await response.json();
    change(json);
    await route.fulfill({ response, json });
  });
  await story();
  await page.unrouteAll({ behavior: "wait" });
}

export async function signIn(page, secret) {
  await page.getByLabel("Credential").fill(secret);
  await page.locator("dialog").getByRole("button", { name: "Sign in" }).click();
}

// The page hides data that is six seconds old, and gives a request eight. A starved browser misses both at every poll,
// however long a story waits. drill.py tests old data.
function stopAging() {
  const now = Date.now();
  Date.now = () => now;
  AbortSignal.timeout = () => new AbortController().signal;
}

export async function newPage(browser, look) {
  const context = await browser.newContext(look);
  context.setDefaultTimeout(PATIENCE);
  await context.addInitScript(stopAging);
  return context.newPage();
}
