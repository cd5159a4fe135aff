"""Runs the examples of the page for Node.js. Usage: page.py DIRECTORY, where the package is installed."""
import os
import subprocess
import sys

from clients.conformance import pages
from rig import throw_away_node

# For examples that are no whole programs. They succeed by reaching a function of the application.
APPLICATION = """
import { once } from "node:events";
import { createServer } from "node:http";
import { Client } from "fencelock";
const client = new Client({ timeout: 60000 });
const lock = await client.acquire(`page/${process.pid}`);
const server = createServer(() => process.exit(0)).listen(0, "127.0.0.1").unref();
await once(server, "listening");
const url = `http://127.0.0.1:${server.address().port}`;
process.exitCode = 1;
const report = (isLeader) => isLeader && client.close().then(() => process.exit(0));
const schedule = (token) => client.close().then(() => process.exit(token > 0 ? 0 : 1));
const transfer = ({ members }) => { process.exitCode = members.length === 3 ? 0 : 1; };
const invoiceIds = [1], pay = () => { process.exitCode = 0; };
const show = (kind) => kind === "caught_up" && process.exit(0);
"""

OPTIONS = """import { Client, newLeaseId } from "fencelock";
process.on("warning", () => process.exit(1)); // an option without effect
const client = new Client({ timeout: 60000 }), start = () => {};
%s
await client.close();
""" % "\n".join([
    *(f'await client.withLock("option/{i}", {{ {example} }}, start);'
      for i, example in enumerate(pages.option_examples("node", "Lock options"))),
    *(f'await client.election("option", {{ {example} }}).close();'
      for example in pages.option_examples("node", "Leader election"))])

with throw_away_node() as endpoints:
    examples = [one for one in pages.examples("node", "js", endpoints) if one.title not in pages.NEED_A_DATABASE]
    for example in *examples, pages.Example("The tables of options", OPTIONS):
        if "claim(" in example.code or "Next.js" in example.title:  # tests/frameworks runs these
            continue
        print(example.title, flush=True)
        program = example.code if example.code.startswith("import") else APPLICATION + example.code
        subprocess.run(["node", "--input-type=module", "-e", program], cwd=sys.argv[1], check=True, timeout=120,
                       env={**os.environ, "FENCELOCK_ENDPOINTS": endpoints})
