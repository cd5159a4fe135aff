// Starts and stops a cluster of `fencelock dev`.
import { spawn } from "node:child_process";
import process from "node:process";
import { createInterface } from "node:readline";

export async function startCluster(environment = {}, nodes = 3, options = []) {
  const child = spawn(process.env.FENCELOCK_TOOL, ["dev", "--nodes", String(nodes), "--port", "0", "--json", ...options],
    { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, ...environment } });
  const [line] = await Promise.race([createInterface({ input: child.stdout })[Symbol.asyncIterator]().next().then((r) => [r.value]),
    new Promise((_, fail) => child.once("exit", (code) => fail(new Error(`the cluster did not come up: ${code}`))))]);
  return { child, ...JSON.parse(line) };
}

export async function stopCluster(cluster) {
  cluster.child.kill("SIGTERM");
  await new Promise((done) => cluster.child.once("exit", done));
}
