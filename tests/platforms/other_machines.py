"""Tool and daemon on an old kernel, and on distributions that keep their CAs elsewhere."""
import json
import shutil
import subprocess
import unittest
from pathlib import Path

from rig import DAEMON, TOOL, Bed, Dev, wait_for
from machine import BUILD, HERE, Case, output, run, write_script

OLD_KERNEL = HERE / "old_kernel"


class OldKernel(Case):
    def setUp(self):
        self.work = self.directory()
        self.bed = Bed(nodes=1, options=["--snapshot-every", "20"])
        self.bed.programs[1] = write_script(self.work / "daemon", f'exec "{OLD_KERNEL}" "{DAEMON}" "$@"')
        self.env = self.enterContext(self.bed).environment()

    def tool(self, *arguments):
        return run(OLD_KERNEL, TOOL, *arguments, env=self.env)

    def test_run_waits_for_an_orphan(self):
        done = self.tool("run", "L", "--", "sh", "-c", '(sleep 0.5; touch "$0") >/dev/null 2>&1 &', self.work / "end")
        self.assertTrue((self.work / "end").exists(), done)
        self.assertNotIn("warning", done.stderr)

    def test_run_refuses_if_it_cannot_see_orphans_unless_they_may_be_left(self):
        for leftovers, code, printed in ("wait", 70, ""), ("stop", 70, ""), ("leave", 0, "ran\n"):
            done = run(OLD_KERNEL, "--no-subreaper", TOOL, "run", "L", "--leftovers", leftovers, "--", "echo", "ran",
                       env=self.env, code=code)
            self.assertEqual(done.stdout, printed)
            self.assertRegex(done.stderr, "without the lock L.* add --leftovers leave" if code else "^$")

    def test_while_pid_sees_the_end_of_a_process(self):
        for name in "reaped", "zombie":
            with self.subTest(name), subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
                file = self.work / name
                done = self.tool("acquire", name, "--hold-session", file, "--while-pid", str(process.pid))
                self.assertEqual(done.returncode, 0, done)
                self.assertEqual(self.tool("run", name, "--wait", "3s", "--", "true").returncode, 75)
                self.assertNotIn("has ended", file.read_text())
                process.stdin.close()
                if name == "reaped":
                    process.wait()
                wait_for(lambda: f"process {process.pid} has ended" in file.read_text(), "the keeper to notice")

    def test_while_pid_refuses_an_unknown_process(self):
        done = self.tool("acquire", "L", "--hold-session", self.work / "L", "--while-pid", str(2**31 - 1))
        self.assertIn("--while-pid: No such process", done.stderr)

    def test_bench_gets_answers_and_the_node_writes_a_snapshot(self):
        done = self.tool("bench", "--rate", "200", "--seconds", "1", "--json")
        self.assertGreater(json.loads(done.stdout)["acquire"]["n"], 0, done)
        wait_for(lambda: list(Path(self.bed.dir).rglob("snapshot-*")), "a snapshot")

    def test_a_forked_child_closes_its_descriptors(self):
        output(OLD_KERNEL, BUILD / "tests/unit/test_base_process")


class SystemCas(Case):
    @classmethod
    def setUpClass(cls):
        cls.env = cls.enterClassContext(Dev(nodes=1, tls=True)).env
        cls.ca, cls.other = cls.env["FENCELOCK_CA"], cls.env["FENCELOCK_CERT"]

    def lock(self, bundles, **variables):
        root = self.directory()
        for path, source in bundles.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, root / path)
        env = {name: value for name, value in self.env.items() if not name.startswith("SSL_CERT_")}
        env.update(variables, FENCELOCK_CA="system", OTHER_ROOT=root, LD_PRELOAD=HERE / "libother_root.so")
        return run(TOOL, "run", "L", "--", "true", env=env)

    def assert_untrusted(self, done):
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("certificate", done.stderr)

    def test_the_bundle_of_each_distribution_is_found(self):
        for path in ("usr/lib/ssl/cert.pem", "etc/ssl/certs/ca-certificates.crt", "etc/pki/tls/certs/ca-bundle.crt",
                     "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "etc/ssl/ca-bundle.pem", "etc/ssl/cert.pem"):
            done = self.lock({path: self.ca})
            self.assertEqual(done.returncode, 0, f"{path}: {done.stderr}")

    def test_only_the_first_bundle_counts(self):
        self.assert_untrusted(self.lock({"usr/lib/ssl/cert.pem": self.other, "etc/ssl/cert.pem": self.ca}))

    def test_ssl_cert_file_replaces_the_bundle(self):
        self.assertEqual(self.lock({}, SSL_CERT_FILE=self.ca).returncode, 0)
        self.assert_untrusted(self.lock({"etc/ssl/cert.pem": self.ca}, SSL_CERT_FILE=self.other))


if __name__ == "__main__":
    unittest.main(verbosity=2)
