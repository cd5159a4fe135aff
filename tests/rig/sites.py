"""Clusters with one node that are created, lost and restored at fixed addresses."""
import tempfile

from .daemon import Daemon
from .paths import DAEMON
from .ports import free_address
from .processes import environment, tool
from .waiting import wait_for
from .web import ask_http


class Site:
    """The addresses of a cluster with one node."""

    def __init__(self, test, program=DAEMON):
        self.test, self.program = test, program
        self.grpc, self.peer, self.http = (free_address() for _ in range(3))
        self.root = test.enterContext(tempfile.TemporaryDirectory(prefix="fl-identity-"))

    def tool(self, *words, **more):
        return tool(*words, env=environment(ENDPOINTS=self.grpc), cwd=self.root, **more).stderr

    def start(self, *options):
        self.process = self.test.enterContext(Daemon(
            "--node-id", "1", "--dir", self.dir, "--listen", self.grpc, "--peer-listen", self.peer,
            "--http-listen", self.http, "--peer", f"1={self.peer}", *options, program=self.program, stderr=None))
        self.process.await_ready()
        self.id = wait_for(lambda: self.get("GetPlacement")[2].get("cluster_id"), "a leader")
        return self

    def create(self):
        self.dir = tempfile.mkdtemp(dir=self.root)
        return self.start("--bootstrap")

    def back_up(self):
        self.tool("run", "x", "--", "true")
        self.tool("backup", "backup")
        return f"{self.root}/backup"

    def restore(self, backup):
        self.dir = tempfile.mkdtemp(dir=self.root)
        self.tool("restore", backup, "--node-id", "1", "--dir", self.dir, "--peer", f"1={self.peer}", "--old-ttl", "0")
        return self.start()

    def kill(self):
        self.process.close()

    def get(self, call, expected="", service="LockService", **body):
        answer = ask_http(self.http, f"/v1/{service}/{call}", body or None,
                          headers={"Fencelock-Cluster": expected} if expected else {})
        return answer.status, answer.headers["Fencelock-Cluster"], answer.body
