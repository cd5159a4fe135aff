"""A cluster with TLS and an access document, made as docs/operations/security.md says."""
import contextlib
import hashlib
import json
import pathlib
import ssl
import tempfile
import unittest

from rig import PATIENCE, TOOL, Bed, Certs, ask_http, environment, run, wait_for
from rig.calls import Stub, error_of


def hash_of(secret):
    return hashlib.sha256(secret.encode()).hexdigest()


class Secured(unittest.TestCase):
    """`secrets` has the secret of each identity. Commands run as `ops`, unless `who` is given."""
    nodes = 3
    maxDiff = None

    def prepare(self, *options):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.certs = Certs(f"{self.dir}/certs")
        self.bed = Bed(nodes=self.nodes, certs=self.certs, http=True, options=["--disk-reserve=4M", *options])
        self.addCleanup(self.bed.__exit__)
        self.secrets = {}

    def start(self, *options):
        self.prepare("--rules=cluster", *options)
        for node in self.bed.nodes:
            self.bed.start(node)
        self.bed.credential = self.secrets["ops"] = self.through_peers("init", "--admin", "ops").stdout.strip()
        self.await_everywhere("ops")

    def through_peers(self, *arguments, **more):
        return run(TOOL, *arguments, *self.bed.peer_port_options(), env=environment(), **more)

    def variables(self, who="ops", nodes=None):
        return environment(ENDPOINTS=self.bed.endpoints(nodes), CA=self.certs.ca, CREDENTIAL=self.secrets[who])

    def tool(self, *arguments, who="ops", nodes=None, **more):
        return run(TOOL, *arguments, env=self.variables(who, nodes), cwd=self.dir, **more)

    def json(self, *arguments, **more):
        return json.loads(self.tool(*arguments, "--json", **more).stdout)

    def stub(self, who, node=1, address=None):
        stub = Stub(address or self.bed.endpoints([node]), self.secrets[who], self.certs.credentials())
        return self.enterContext(contextlib.closing(stub))

    def reason(self, who, node=1, name=None):
        """Why the identity cannot read one of its names at this node; None: it can."""
        with contextlib.closing(Stub(self.bed.endpoints([node]), self.secrets[who], self.certs.credentials())) as stub:
            code, reason, _ = error_of(lambda: stub.Describe(name=name or f"{who}/1"))
        return reason or (None if code.name == "OK" else code.name)

    def await_everywhere(self, who, reason=None, name=None):
        for node in self.bed.alive():
            wait_for(lambda node=node: self.reason(who, node, name) == reason, f"{reason} for {who} at node {node}")

    def add(self, who, *more):
        self.secrets[who] = self.tool("team", "add", who, *more).stdout.strip()
        if not any(word.startswith("--prefix") for word in more):
            self.await_everywhere(who)

    def document(self):
        return self.tool("access", "show").stdout

    def serial(self):
        return self.json("access", "show")["serial"]

    def apply(self, text, *more, **options):
        (self.dir / "access").write_bytes(text if isinstance(text, bytes) else text.encode())
        return self.tool("access", "apply", "access", *more, **options)

    def next_document(self, *lines):
        return "\n".join([f"serial {self.serial() + 1}", *self.document().splitlines()[1:], *lines, ""])

    def http(self, node, path, body=None, who="ops"):
        return ask_http(self.bed.http[node], path, body, headers={"Authorization": f"Bearer {self.secrets[who]}"},
                        tls=ssl.create_default_context(cafile=self.certs.ca))

    def await_problem(self, kind):
        def look():
            done = self.tool("status", "--check", "--json", f"--timeout={PATIENCE}s", code=None)
            return (done.returncode == 0) if kind is None else (done.returncode == 1 and kind in done.stdout)
        wait_for(look, f"status --check to report {kind}")
