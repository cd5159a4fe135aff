"""pip, npm and Go install the last commit from a git URL, outside the checkout."""
import os
import sys
import unittest

from rig import Dev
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
GO = """
package main
import ("context"; "fmt"; "time"; fencelock "github.com/fencelock/fencelock/clients/go")
func main() {
    client, err := fencelock.NewClient(fencelock.Options{})
    if err != nil { panic(err) }
    defer client.Close()
    lock, err := client.Acquire(context.Background(), "first", fencelock.Wait(time.Minute))
    if err != nil { panic(err) }
    fmt.Println(lock.Token())
}
"""


class FromGit(Case):
    def setUp(self):
        self.app = self.directory()
        (self.app / "package.json").write_text("{}")
        self.env = {**os.environ, "PKG_CONFIG_LIBDIR": self.libraries_without("raft", "jansson", "cmocka")}
        commit = output("git", "-C", TOP, "rev-parse", "HEAD")
        self.pip = [sys.executable, "-m", "pip", "install", "--no-cache-dir", "--target", self.app,
                    f"git+file://{TOP}@{commit}#subdirectory=clients/python"]
        self.npm = ["npm", "install", "--allow-git=root", "--prefer-offline", "--no-audit", "--no-fund",
                    f"git+file://{TOP}#{commit}"]

    def install_and_lock(self, install, *program):
        output(*install, cwd=self.app, env=self.env)
        with Dev(nodes=1, tls=True) as cluster:
            self.assertGreater(int(output(*program, cwd=self.app, env=cluster.env)), 0)

    def test_pip(self):
        self.install_and_lock(self.pip, sys.executable, "-c", PYTHON)
        self.assertNotIn("libuv", output("ldd", self.app / "fencelock/libfencelock.so"))

    def hide_static_libraries(self):
        compiler = f'case $1 in -print-file-name=*.a) exit ;; esac; exec {os.environ.get("CC", "cc")} "$@"'
        self.env["CC"] = write_script(self.directory() / "cc", compiler)

    def test_pip_without_static_libraries(self):
        self.hide_static_libraries()
        self.install_and_lock(self.pip, sys.executable, "-c", PYTHON)
        self.assertIn("libuv", output("ldd", self.app / "fencelock/libfencelock.so"))

    def test_npm(self):
        self.install_and_lock(self.npm, "node", "--input-type=module", "-e", NODE)

    def test_npm_without_static_libraries(self):
        self.hide_static_libraries()
        self.test_npm()
        self.assertIn("libuv", output("ldd", self.app / "node_modules/fencelock/build-npm/fencelock-unbundled.node"))

    def test_npm_12(self):
        tools = self.directory()
        self.env["PATH"] = f"{tools}/node_modules/.bin:{self.env['PATH']}"
        output("npm", "install", "--prefix", tools, "--no-audit", "--no-fund", "npm@12", env=self.env)
        self.assertRegex(output("npm", "--version", env=self.env), r"^12\.")
        self.test_npm()

    def test_go(self):
        module = "github.com/fencelock/fencelock"
        origin = self.directory()
        output("git", "init", "--quiet", "--bare", origin)
        output("git", "-C", origin, "fetch", "--quiet", "--depth=1", f"file://{TOP}", "HEAD:refs/heads/release")
        (self.app / "main.go").write_text(GO)
        self.env |= {"CGO_ENABLED": "0", "GOPROXY": "direct", "GOSUMDB": "off", "GOFLAGS": "-modcacherw",
                     "GOMODCACHE": self.directory(), "GOTOOLCHAIN": "local", "GIT_ALLOW_PROTOCOL": "file",
                     "GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": f"url.file://{origin}.insteadOf",
                     "GIT_CONFIG_VALUE_0": f"https://{module}"}
        output("go", "mod", "init", "app", cwd=self.app, env=self.env)
        commit = output("git", "-C", TOP, "rev-parse", "HEAD")
        output("go", "get", f"{module}/clients/go@{commit}", cwd=self.app, env=self.env)
        self.assertIn(commit[:12], (self.app / "go.mod").read_text())
        output("git", "-C", origin, "tag", "clients/go/v0.99.0", "release")
        self.env["GOMODCACHE"] = self.directory()  # the first one has the repository without the tag
        (self.app / "go.mod").write_text("module app\n")
        output("go", "get", f"{module}/clients/go", cwd=self.app, env=self.env)
        self.assertIn("clients/go v0.99.0", (self.app / "go.mod").read_text())
        self.install_and_lock(["go", "build"], self.app / "app")

    def test_both_name_what_is_missing(self):
        self.env["PKG_CONFIG_LIBDIR"] = self.libraries_without("libuv", "hiredis")
        for install in self.pip, self.npm:
            done = run(*install, cwd=self.app, env=self.env)
            self.assertNotEqual(done.returncode, 0)
            self.assertRegex(done.stderr, "(?s)libuv1-dev.*libhiredis-dev")


if __name__ == "__main__":
    unittest.main(verbosity=2)
