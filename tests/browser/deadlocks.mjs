// Which cycles `fencelock waits` names, and which of them the dashboard warns of. Each row has its own node and browser page.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { startCluster, stopCluster } from "./cluster.mjs";
import { launch } from "./launch.mjs";

const PATIENCE = 60000; // as in the rig
const LONG_MS = 600000;
const QUIET_LOOKS = 5; // the dashboard lists the waits every 4 s, and warns after 5 s

class Client {
  constructor(origin, session_id, signal) {
    Object.assign(this, { origin, session_id, signal });
  }

  async call(method, body) {
    const response = await fetch(`${this.origin}/v1/LockService/${method}`,
      { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), signal: this.signal });
    const document = await response.json();
    assert.equal(response.status, document.granted === false ? 409 : 200);
    return document;
  }

  acquire(name, wait_ms = 0) {
    return this.call("Acquire", { session_id: this.session_id, name, wait_ms });
  }

  // Repeats the step until the row ends.
  thread(step) {
    (async () => { for (;;) await step(); })().catch((error) => { if (!this.signal.aborted) throw error; });
  }

  retry(name, waitMs, pauseMs = 0) {
    this.thread(async () => { await this.acquire(name, waitMs); await sleep(pauseMs); });
  }

  async standBy() {
    this.retry("leader", LONG_MS);
    while ((await this.call("Describe", { name: "leader" })).waiters.length === 0) await sleep(10);
    await sleep(50); // its later holds are younger than this wait
  }

  workOn(name) {
    this.thread(async () => {
      const { token } = await this.acquire(name, LONG_MS);
      await sleep(50);
      await this.call("Release", { name, token });
    });
  }
}

async function deadlock(one, two, waitMs, pauseMs) {
  await one.acquire("a");
  await two.acquire("b");
  one.retry("b", waitMs, pauseMs);
  two.retry("a", waitMs, pauseMs);
}

// `named`: the cycles that `waits` names at some time, each as the names that its steps wait for.
const rows = [
  { title: "retried waits", named: ["a b"], warns: true, play: (one, two) => deadlock(one, two, 2000) },
  { title: "retried waits with pauses", named: ["a b"], warns: true, play: (one, two) => deadlock(one, two, 5000, 5000) },
  {
    title: "an election beside a deadlock", named: ["a b"], warns: true,
    async play(one, two) {
      await one.acquire("leader");
      await two.standBy();
      await deadlock(one, two, LONG_MS);
    },
  },
  {
    title: "two deadlocks that share a client", named: ["a b", "c d"], warns: true,
    async play(one, two, three) {
      await deadlock(one, two, LONG_MS);
      await one.acquire("c");
      await three.acquire("d");
      one.retry("d", LONG_MS);
      three.retry("c", LONG_MS);
    },
  },
  {
    title: "healthy threads", named: ["a b"], warns: false,
    play(one, two) {
      for (const client of [one, two]) for (const name of ["a", "b"]) client.workOn(name);
    },
  },
  {
    title: "a leader that briefly waits for a standby's long job", named: ["job leader"], warns: false,
    async play(one, two) {
      await one.acquire("leader");
      await two.standBy();
      await two.acquire("job");
      one.retry("job", 2000, 100);
    },
  },
];

async function eventually(look, expected) {
  for (const end = Date.now() + PATIENCE; Date.now() < end; await sleep(130))
    if (JSON.stringify(await look()) === JSON.stringify(expected)) return;
  assert.deepEqual(await look(), expected);
}

async function namedByTheTool(cluster) {
  const { stdout } = await promisify(execFile)(process.env.FENCELOCK_TOOL, ["waits", "--json", "--endpoints", cluster.endpoints]);
  return JSON.parse(stdout).deadlocks.map((steps) => steps.map((step) => step.waits_for).sort().join(" ")).sort();
}

async function namedByWarnings(page) {
  const texts = await page.locator("#notices .notice", { hasText: "Possible deadlock" }).allInnerTexts();
  return texts.map((text) => [...text.matchAll(/waits for (\w+)/g)].map((match) => match[1]).sort().join(" ")).sort();
}

async function check(browser, row) {
  const cluster = await startCluster({}, 1), origin = `http://${cluster.nodes[0].http}`, ending = new AbortController();
  const page = await browser.newPage(), clients = [];
  try {
    for (const client of ["one", "two", "three"]) {
      const { session_id } = await new Client(origin).call("OpenSession", { client, ttl_ms: LONG_MS });
      clients.push(new Client(origin, session_id, ending.signal));
    }
    await row.play(...clients);
    await page.goto(`${origin}/#sessions`);
    await eventually(() => namedByTheTool(cluster), row.named);
    if (row.warns) return await eventually(() => namedByWarnings(page), row.named);
    for (let looks = 0; looks < QUIET_LOOKS; looks++) {
      await page.waitForRequest(/ListWaits/, { timeout: PATIENCE }); // so the previous list has been drawn
      assert.deepEqual(await namedByWarnings(page), []);
    }
  } finally {
    ending.abort();
    await page.close();
    await stopCluster(cluster);
  }
}

const browser = await launch();
const results = await Promise.allSettled(rows.map((row) => check(browser, row)));
await browser.close();
results.forEach((result, i) => console.log(result.status === "fulfilled" ? `ok ${rows[i].title}` : `FAILED ${rows[i].title}: ${result.reason}`));
process.exitCode = results.some((result) => result.status === "rejected") ? 1 : 0;
