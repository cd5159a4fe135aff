// Starts and stops a cluster of `fencelock dev`.
import { execFileSync, spawn } from "node:child_process";
import process from "node:process";
import { createInterface } from "node:readline";

export async function startCluster(environment = {}, nodes = 3, options = []) {
  const child = spawn(process.env.FENCELOCK_TOOL, ["dev", "--nodes", String(nodes), "--port", "0", "--json", ...options],
    { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, ...environment } });
  const [line] = await Promise.race([createInterface({ input: child.stdout })[Symbol.asyncIterator]().next().then((r) => [r.value]),
    new Promise((_, fail) => child.once("exit", (code) => fail(new Error(`the cluster did not come up: ${code}`))))]);
  return { child, ...JSON.parse(line) };
}

// Gives an open cluster these rules, and a secret to each identity. `ops` must be among them, with all rights.
export function secure(cluster, rules, identities) {
  const tool = (words, options) => execFileSync(process.env.FENCELOCK_TOOL, [...words, "--json"], { encoding: "utf8", ...options });
  const made = identities.map((who) => [who, JSON.parse(tool(["credential", who]))]);
  const secrets = Object.fromEntries(made.map(([who, { credential }]) => [who, credential]));
  const document = [rules, ...made.map(([, { line }]) => line), ""].join("\n");
  const apply = (input, variables) => tool(["access", "apply", "-", "--replaces=any", "--endpoints", cluster.endpoints],
    { input, env: { ...process.env, ...variables } });
  apply(`${document}anonymous all *\n`);
  apply(document, { FENCELOCK_CREDENTIAL: secrets.ops });
  return secrets;
}

export async function stopCluster(cluster) {
  cluster.child.kill("SIGTERM");
  await new Promise((done) => cluster.child.once("exit", done));
}
