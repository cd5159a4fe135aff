"""pip and npm install the last commit from a git URL, outside the checkout."""
import os
import sys
import unittest

from cluster import Cluster
from machine import TOP, Case, output, run, write_script

PYTHON = """
import fencelock, os
with fencelock.Client(os.environ["FENCELOCK_ENDPOINTS"]) as client, client.lock("first") as lock:
    print(lock.token)
"""
NODE = """
import { Client } from "fencelock";
import "fencelock/testing";
const client = new Client(process.env.FENCELOCK_ENDPOINTS);
await client.withLock("first", {}, async (lock) => console.log(`${lock.token}`));
await client.close();
"""


class FromGit(Case):
    def setUp(self):
        self.app = self.directory()
        (self.app / "package.json").write_text("{}")
        self.env = {**os.environ, "PKG_CONFIG_LIBDIR": self.libraries_without("raft", "jansson", "cmocka")}
        commit = output("git", "-C", TOP, "rev-parse", "HEAD")
        # Debian's wheels of setuptools let pip isolate the build as usual, without an index.
        self.pip = [sys.executable, "-m", "pip", "install", "--no-index", "--find-links", "/usr/share/python-wheels",
                    "--no-cache-dir", "--target", self.app, f"git+file://{TOP}@{commit}#subdirectory=clients/python"]
        self.npm = ["npm", "install", "--prefer-offline", "--no-audit", "--no-fund", f"git+file://{TOP}#{commit}"]

    def install_and_lock(self, install, *program):
        output(*install, cwd=self.app, env=self.env)
        with Cluster(nodes=1, tls=True) as cluster:
            self.assertGreater(int(output(*program, cwd=self.app, env=cluster.env)), 0)

    def test_pip(self):
        self.install_and_lock(self.pip, sys.executable, "-c", PYTHON)
        self.assertNotIn("libuv", output("ldd", self.app / "fencelock/libfencelock.so"))

    def test_pip_without_static_libraries(self):
        compiler = f'case $1 in -print-file-name=*.a) exit ;; esac; exec {os.environ.get("CC", "cc")} "$@"'
        self.env["CC"] = write_script(self.directory() / "cc", compiler)
        self.install_and_lock(self.pip, sys.executable, "-c", PYTHON)
        self.assertIn("libuv", output("ldd", self.app / "fencelock/libfencelock.so"))

    def test_npm(self):
        self.install_and_lock(self.npm, "node", "--input-type=module", "-e", NODE)

    def test_both_name_what_is_missing(self):
        self.env["PKG_CONFIG_LIBDIR"] = self.libraries_without("libuv", "hiredis")
        for install in self.pip, self.npm:
            done = run(*install, cwd=self.app, env=self.env)
            self.assertNotEqual(done.returncode, 0)
            self.assertRegex(done.stderr, "(?s)libuv1-dev.*libhiredis-dev")


if __name__ == "__main__":
    unittest.main(verbosity=2)
