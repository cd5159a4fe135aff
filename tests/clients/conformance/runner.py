"""Runs scenarios against a node with TLS, access rules and Redis."""
import concurrent.futures
import contextlib
import json
import os
import re
import sys
import tempfile
import traceback
from pathlib import Path

from clients.conformance.protocol import Interpreter
from rig import BIN, Daemon, Proxy, Redis, environment, free_ports, tool, wait_for
from rig.access import apply_access

MINUTE = 60_000
SERVER_NAME = "locks.test"  # only in the certificate: no connection works without this option
RULES = "ops all *\nby-* acquire,read,watch app/\n"
ENVIRONMENT = environment(BIN=BIN)


class Service:
    def __init__(self, stack, *node_options):
        self.dir = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.redis = stack.enter_context(Redis())
        self.endpoints, peer, self.dead_endpoints = (f"127.0.0.1:{port}" for port in free_ports(3))
        self.ca = self.dir / "certs/ca.crt"
        self.trust = {"FENCELOCK_CA": str(self.ca), "FENCELOCK_SERVER_NAME": SERVER_NAME}
        self.certificate = {"cert": self.dir / "certs/by-cert.crt", "key": self.dir / "certs/by-cert.key"}
        self.tool("cert", "node", "--host", SERVER_NAME)
        self.tool("cert", "by-cert")
        for identity in "ops", "by-text", "by-file":
            (self.dir / identity).write_text(self.tool("credential", identity, "--add", "credentials"))
        self.credential = (self.dir / "by-text").read_text().strip()
        self.peer_port = ["--peer", f"1={peer}", "--peer-name", f"1={SERVER_NAME}", "--tls-cert", "certs/node.crt",
                          "--tls-key", "certs/node.key", "--tls-ca", self.ca]
        stack.enter_context(Daemon(
            "--node-id", "1", "--dir", "data", "--bootstrap", "--listen", self.endpoints, "--peer-listen", peer,
            *self.peer_port, "--log-level", "error", "--rules", "cluster", "--redis", self.redis.address,
            *node_options, cwd=self.dir, env=ENVIRONMENT, stderr=None)).await_ready()
        self.set_secrets(self.secrets())
        self.operator("sessions")

    def tool(self, *arguments, **environment):
        return tool(*arguments, cwd=self.dir, env=ENVIRONMENT | environment).stdout

    def secrets(self):
        """Their lines in the access document."""
        return (self.dir / "credentials").read_text()

    def set_secrets(self, lines):
        (self.dir / "credentials").write_text(lines)
        apply_access(self.peer_port, RULES, lines, cwd=self.dir)

    def add_secret(self, identity):
        secret = self.tool("credential", identity, "--add", "credentials").strip()
        self.set_secrets(self.secrets())
        return secret

    def operator(self, *arguments):
        """The service as the tool sees it, without the package."""
        return json.loads(self.tool(*arguments, "--json", "--timeout", "60s", **self.trust,
                                    FENCELOCK_ENDPOINTS=self.endpoints, FENCELOCK_CREDENTIAL_FILE="ops"))


class Scene(contextlib.ExitStack):
    """What one scenario works with. `name` is a lock name, and a prefix, that no other scenario uses."""

    wait_for = staticmethod(wait_for)

    def __init__(self, service, interpreter, title):
        super().__init__()
        self.service, self.interpreter, self.name = service, interpreter, f"app/{title}/größe-🔒"

    def use_own_interpreter(self, process_group=None, **environment):
        command = self.interpreter.process.args
        self.interpreter = self.enter_context(Interpreter(command, ENVIRONMENT | environment, process_group))

    def client(self, **options):
        defaults = {"endpoints": self.service.endpoints, "ttl": 2 * MINUTE, "timeout": MINUTE, "ca": self.service.ca,
                    "server_name": SERVER_NAME, "credential": self.service.credential}
        client = self.interpreter("client", **defaults | options).ok()
        self.callback(lambda: client("close").ok())
        return client

    def proxy(self):
        return self.enter_context(Proxy(self.service.endpoints))

    def acquire(self, client, **options):
        return client("acquire", **{"name": self.name, "wait": 0} | options)

    def await_waiters(self, client, count):
        wait_for(lambda: client("describe", name=self.name).ok().result.number("waiter_count") == count,
                 f"{count} waiters")

    def force_release(self, token):
        self.service.operator("force-release", self.name, "--token", token, "--by", "oncall", "--reason", "stuck")

    def session(self, client_name):
        [found] = [s for s in self.service.operator("sessions")["sessions"] if s["client"] == client_name]
        return found


def play(scenario, service, interpreter):
    """Returns the report of its failure, or None."""
    try:
        with Scene(service, interpreter, scenario.__name__) as scene:
            scenario(scene)
    except Exception:
        report = f"FAILED {scenario.__name__}\n{traceback.format_exc()}"
        print(report, flush=True)
        return report
    print(f"ok     {scenario.__name__}", flush=True)
    return None


def main(scenarios):
    chosen = [scenario for scenario in scenarios if re.search(os.environ.get("ONLY", ""), scenario.__name__)]
    if not chosen or not sys.argv[1:] or not __debug__:
        sys.exit("usage: [ONLY=SCENARIO] scenarios.py COMMAND..., with assertions enabled")
    with contextlib.ExitStack() as stack:
        service = Service(stack)
        interpreter = stack.enter_context(Interpreter(sys.argv[1:], ENVIRONMENT))
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            failures = list(filter(None, pool.map(lambda scenario: play(scenario, service, interpreter), chosen)))
    # Again, because scripts/run-tests shows only the last lines.
    print(*failures, f"{len(chosen) - len(failures)} of {len(chosen)} scenarios passed", sep="\n")
    sys.exit(bool(failures))
