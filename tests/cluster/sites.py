"""Clusters with one node that are created, lost and restored at fixed addresses."""
import json
import os
import subprocess
import tempfile
import urllib.error
import urllib.request

from cluster import BIN, PATIENCE, TOOL, free_ports, wait_for


class Site:
    """The addresses of a cluster with one node."""

    def __init__(self, test):
        self.test, self.process = test, None
        self.grpc, self.peer, self.http = (f"127.0.0.1:{port}" for port in free_ports(3))
        self.root = test.enterContext(tempfile.TemporaryDirectory(prefix="fl-identity-"))
        test.addCleanup(self.kill)

    def tool(self, *words, code=0, **more):
        done = subprocess.run([TOOL, *words], env=dict(os.environ, FENCELOCK_ENDPOINTS=self.grpc), cwd=self.root,
                              capture_output=True, text=True, timeout=2 * PATIENCE, **more)
        self.test.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def start(self, *options):
        self.process = subprocess.Popen(
            [os.path.join(BIN, "fencelockd"), "--node-id", "1", "--dir", self.dir, "--listen", self.grpc,
             "--peer-listen", self.peer, "--http-listen", self.http, "--peer", f"1={self.peer}", *options],
            stdout=subprocess.DEVNULL)
        self.id = wait_for(self.read_id, "a leader")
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
        if self.process:
            self.process.kill()
            self.process.wait()

    def get(self, call, expected="", service="LockService", **body):
        request = urllib.request.Request(f"http://{self.http}/v1/{service}/{call}",
                                         headers={"Fencelock-Cluster": expected} if expected else {})
        if body:
            request.data = json.dumps(body).encode()
            request.add_header("Content-Type", "application/json")
        try:
            response = urllib.request.urlopen(request, timeout=PATIENCE)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.headers["Fencelock-Cluster"], json.load(response)

    def read_id(self):
        try:
            return self.get("GetPlacement")[2].get("cluster_id")
        except OSError:
            return None
