// Starts and stops a cluster of `fencelock dev`.
import { execFileSync, spawn } from "node:child_process";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { until } from "./pages.mjs";

export async function startCluster(environment = {}, nodes = 3, options = [], tool = process.env.FENCELOCK_TOOL) {
  const child = spawn(tool, ["dev", "--nodes", String(nodes), "--port", "0", "--json", ...options],
    { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, ...environment } });
  const [line] = await Promise.race([createInterface({ input: child.stdout })[Symbol.asyncIterator]().next().then((r) => [r.value]),
    new Promise((_, fail) => child.once("exit", (code) => fail(new Error(`the cluster did not come up: ${code}`))))]);
  return { child, ...JSON.parse(line) };
}

async function freeAddress() {
  const server = createServer();
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  const { port } = server.address();
  await new Promise((done) => server.close(done));
  return `127.0.0.1:${port}`;
}

// Starts a gateway for a cluster of one node. With TLS, it shares that node's certificate. stopCluster() stops it.
export async function startGateway({ nodes: [node], ca, redis }) {
  const http = await freeAddress(), file = (name) => join(dirname(ca), name);
  const child = spawn(`${process.env.FENCELOCK_TOOL}d`, ["--gateway", "--cluster", node.cluster, "--peer", `1=${node.peer}`,
    "--listen", await freeAddress(), "--http-listen", http, "--log-level", "error",
    ...(ca ? ["--tls-ca", ca, "--tls-cert", file("node-1.crt"), "--tls-key", file("node-1.key"), "--peer-name", "1=node-1"] : []),
    ...(redis ? ["--redis", `${node.cluster}=${redis.address}`] : [])], { stdio: ["ignore", "ignore", "inherit"] });
  const untilReady = (origin) => until(() => fetch(`${origin}/readyz`).then((response) => response.ok, () => false), "the gateway");
  return { child, http, untilReady };
}

// Gives an open cluster these rules, and a secret to each identity. `ops` must be among them, with all rights.
export function secure(cluster, rules, identities) {
  const tool = (words, options) => execFileSync(process.env.FENCELOCK_TOOL, [...words, "--json"], { encoding: "utf8", ...options });
  const made = identities.map((who) => [who, JSON.parse(tool(["credential", who]))]);
  const secrets = Object.fromEntries(made.map(([who, { credential }]) => [who, credential]));
  const document = [rules, ...made.map(([, { line }]) => line), ""].join("\n");
  const apply = (input, variables) => tool(["access", "apply", "-", "--replaces=any", "--endpoints", cluster.endpoints],
    { input, env: { ...process.env, FENCELOCK_CA: cluster.ca, ...variables } });
  apply(`${document}anonymous all *\n`);
  apply(document, { FENCELOCK_CREDENTIAL: secrets.ops });
  return secrets;
}

export async function stopCluster(cluster) {
  if (cluster.child.exitCode !== null) return;
  cluster.child.kill("SIGTERM");
  await new Promise((done) => cluster.child.once("exit", done));
}
