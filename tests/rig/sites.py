"""A cluster that is created, lost and restored at one address."""
import os

from .bed import Bed
from .waiting import wait_for
from .web import ask_http


class Site:
    """A bed with one node, whose data is replaced. Its tool runs in the directory `root`."""

    def __init__(self, test):
        self.bed = Bed(nodes=1, http=True)
        test.addCleanup(self.bed.__exit__)
        self.grpc, self.peer, self.http = self.bed.endpoints(), self.bed.peer(1), self.bed.http[1]
        self.root = self.bed.dir
        self.dir = os.path.join(self.bed.nodes[1].dir, "data")

    def tool(self, *words, **more):
        return self.bed.tool(*words, cwd=self.root, **more).stderr

    def start(self, *options):
        self.bed.start(1, *options)
        self.id = wait_for(lambda: self.get("GetPlacement")[2].get("cluster_id"), "a leader")
        return self

    def kill(self):
        self.bed.kill(1)

    def create(self):
        self.bed.wipe(1)
        return self.start("--bootstrap")

    def back_up(self):
        self.tool("run", "x", "--", "true")
        self.tool("backup", "backup")
        return f"{self.root}/backup"

    def restore(self, backup):
        self.bed.wipe(1)
        self.tool("restore", backup, "--node-id", "1", "--dir", self.dir, *self.bed.cluster_options(), "--old-ttl", "0")
        return self.start()

    def get(self, call, expected="", service="LockService", **body):
        answer = ask_http(self.http, f"/v1/{service}/{call}", body or None,
                          headers={"Fencelock-Cluster": expected} if expected else {})
        return answer.status, answer.headers["Fencelock-Cluster"], answer.body
