"""The commands with which the tool starts nodes for developers: `fencelock dev` and `fencelock test-node`."""
import contextlib
import json
import os
import signal
import subprocess

from .paths import TOOL
from .processes import Process, tool
from .waiting import PATIENCE, wait_for


@contextlib.contextmanager
def throw_away_node():
    """The endpoints of `fencelock test-node`."""
    with subprocess.Popen([TOOL, "test-node"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        endpoints = process.stdout.readline().strip()
        assert endpoints, "the node did not start"
        yield endpoints


class Dev:
    """`fencelock dev` on free ports. With several clusters, `nodes` has keys like ("c2", 1), and `endpoints` and `env`
    are those of c1."""

    def __init__(self, nodes=5, dir=None, tls=False, clusters=1, options=(), program=TOOL, port=0):
        command = [program, "dev", "--nodes", str(nodes), "--json", *options] + (["--tls"] if tls else [])
        command += ["--clusters", str(clusters)] if clusters > 1 else []
        command += ["--dir", dir] if dir else []
        if not (dir and os.path.exists(os.path.join(dir, "dev.json"))):
            command += ["--port", str(port)]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        line = self.process.stdout.readline()
        if not line:
            raise AssertionError(f"the cluster did not come up: code {self.process.wait()}")
        self.told = told = json.loads(line)
        self.endpoints, self.dir = told["endpoints"], told["dir"]
        self.clusters = {cluster["name"]: cluster["endpoints"] for cluster in told["clusters"]}
        self.nodes = {node["id"] if clusters == 1 else (node["cluster"], node["id"]): node for node in told["nodes"]}
        self.env = dict(os.environ, FENCELOCK_ENDPOINTS=self.endpoints)
        if tls:
            self.env.update(FENCELOCK_CA=told["ca"], FENCELOCK_CERT=told["cert"], FENCELOCK_KEY=told["key"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node_id in self.nodes:
            self.signal(node_id, signal.SIGCONT)
        self.process.terminate()
        self.process.wait(PATIENCE)
        self.process.stdout.close()

    def tool(self, *args, check=False, **more):
        return tool(*args, **{"env": self.env, "code": 0 if check else None} | more)

    def start(self, *args, **more):
        return Process(TOOL, *args, env=self.env, **more)

    def json(self, *args):
        return json.loads(self.tool(*args, "--json", check=True).stdout)

    def leader(self):
        """The id of the node that leads."""
        def look():
            done = self.tool("status", "--json")
            nodes = json.loads(done.stdout)["nodes"] if done.returncode == 0 else []
            return [node["node_id"] for node in nodes if node["role"] == "leader"]
        return wait_for(look, "a leader")[-1]

    def signal(self, node_id, number):
        try:
            os.kill(self.nodes[node_id]["pid"], number)
        except ProcessLookupError:
            pass

    def kill(self, node_id):
        self.signal(node_id, signal.SIGKILL)
