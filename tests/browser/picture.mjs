// Renews the dashboard's picture in the manual, from a real cluster: tests/browser/run picture
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { launch } from "./launch.mjs";

const [path] = process.argv.slice(2);
const SCENE_MS = 300000; // for sessions and waits; fetch() gives up on a longer wait
const WIDTH = 1360, MARGIN = 14;
// Each lock has a holder, and then its waiters.
const LOCKS = [
  ["job/nightly-report", "scheduler-1", "scheduler-2", "scheduler-3"],
  ["invoice/INV-55102", "billing-1", "billing-2"],
  ["job/export-ledger", "exporter-1", "exporter-2"],
];
const PAYERS = 4;

async function call(origin, name, body) {
  const response = await fetch(`${origin}/v1/LockService/${name}`,
    { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  const answer = await response.json();
  assert.equal(response.status, 200, JSON.stringify(answer));
  return answer;
}

const open = async (origin, client) => (await call(origin, "OpenSession", { client, ttl_ms: SCENE_MS })).session_id;
const untilTheClusterStops = (work) => work.catch(() => {});

async function formQueues(origin) {
  for (const [name, holder, ...waiters] of LOCKS) {
    await call(origin, "Acquire", { session_id: await open(origin, holder), name });
    for (const waiter of waiters)
      untilTheClusterStops(call(origin, "Acquire", { session_id: await open(origin, waiter), name, wait_ms: SCENE_MS }));
    await sleep(7000); // so that the waits differ
  }
}

// Payers never contend. The overview reads waiters and holders at different times, so a brief queue can lack its holder.
async function payInvoices(origin, payer) {
  const session_id = await open(origin, `payer-${payer}`);
  for (let invoice = 56000 + payer; ; invoice += PAYERS) {
    const name = `invoice/INV-${invoice}`, { token } = await call(origin, "Acquire", { session_id, name });
    await sleep(80);
    await call(origin, "Release", { name, token });
  }
}

// On a busy machine, the latency tile is red. Each load of the page also renews the count of lost locks.
async function loadHealthyOverview(page, origin) {
  for (const end = Date.now() + SCENE_MS / 2; Date.now() < end;) {
    await page.goto(origin);
    for (const [, holder] of LOCKS) await page.locator("#queues").getByText(holder).waitFor();
    await sleep(3000); // a rate needs two samples
    if (!/above its goal|…/.test(await page.locator(".tiles").innerText())) return;
  }
  throw new Error("the acquire latency stayed above its goal: try again on an idle machine");
}

async function takePicture(browser, origin) {
  const page = await browser.newPage({ viewport: { width: WIDTH, height: 1000 } });
  await loadHealthyOverview(page, origin);
  assert.equal(await page.locator("#queues tbody tr").count(), LOCKS.length);
  // In one step, because each poll replaces the elements.
  const endOfNodes = await page.evaluate(() =>
    [...document.querySelectorAll("h2")].find((h2) => h2.textContent === "Nodes").closest("section").getBoundingClientRect().bottom);
  await page.screenshot({ path, clip: { x: 0, y: 0, width: WIDTH, height: endOfNodes + MARGIN } });
}

const browser = await launch();
const cluster = spawn(process.env.FENCELOCK_TOOL, ["dev", "--nodes", "3", "--port", "0", "--json"], { stdio: ["ignore", "pipe", "inherit"] });
const exited = once(cluster, "exit");
try {
  const { value: line } = await createInterface({ input: cluster.stdout })[Symbol.asyncIterator]().next();
  assert.ok(line, "the cluster did not start");
  const origin = `http://${JSON.parse(line).nodes[0].http}`;
  for (let payer = 1; payer <= PAYERS; payer++) untilTheClusterStops(payInvoices(origin, payer));
  await formQueues(origin);
  await takePicture(browser, origin);
} finally {
  await browser.close();
  cluster.kill("SIGTERM");
  await exited;
}
