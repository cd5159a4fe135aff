// A browser for drill.py: shows one address at desk and phone size. Answers each line of JSON with what both pages show.
import process from "node:process";
import { createInterface } from "node:readline";
import { launch } from "./launch.mjs";
import { signIn } from "./pages.mjs";

const PATIENCE_MS = 120000;
const SIZES = { desk: { width: 1280, height: 860 }, phone: { width: 390, height: 844 } };
const browser = await launch();
const pages = {}, errors = [];
for (const [size, viewport] of Object.entries(SIZES)) {
  pages[size] = await browser.newPage({ viewport });
  pages[size].setDefaultTimeout(PATIENCE_MS);
  pages[size].on("pageerror", (error) => errors.push(String(error)));
}

function look() {
  const part = (id) => document.getElementById(id);
  return {
    color: part("leader").className, head: document.querySelector("header").innerText, notices: part("notices").innerText,
    age: part("age").hidden ? "" : part("age").innerText, main: part("main").innerText,
    fits: document.documentElement.scrollWidth <= window.innerWidth,
  };
}

for await (const line of createInterface({ input: process.stdin })) {
  const { open, click, credential, shoot } = JSON.parse(line), looks = [];
  for (const [size, page] of Object.entries(pages)) {
    if (open) await page.goto(open);
    // Not click(): on a busy machine, a table is redrawn before it counts as stable.
    if (click) await page.locator("a, button").getByText(click, { exact: true }).first().dispatchEvent("click");
    if (credential) await signIn(page, credential);
    if (shoot && process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${shoot}-${size}.png` });
    looks.push({ ...await page.evaluate(look), errors });
  }
  console.log(JSON.stringify(looks));
}
await browser.close();
