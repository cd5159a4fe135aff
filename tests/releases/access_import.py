"""A secured cluster of the last release imports its files under load, is upgraded, and is rolled back. So does one
whose operator makes the likely mistakes first."""
import contextlib
import ssl
import subprocess
import threading
import unittest

from rig import DAEMON, PATIENCE, TOOL, Bed, Process, Production, ask_http, replace_file, run, wait_for
from rig.calls import Stub, error_of
from rolling_upgrade import released_daemon, restart

TEAMS = {"payments": "payout/", "reports": "report/"}


class Import(unittest.TestCase):
    def setUp(self):
        self.old = released_daemon()
        self.production = self.enterContext(Production(TEAMS))
        rules, credentials = (f"{self.production.dir}/{name}" for name in ("rules", "credentials"))
        replace_file(rules, "serial 7", *self.production.rules)
        self.old_settings = [f"--rules={rules}", f"--credentials={credentials}", "--client-acquires=1000",
                             "--identity-acquires=reports=50", "--client-queries=100", "--client-sessions=500",
                             "--client-holds=3", "--client-waits=10000"]
        self.bed = Bed(nodes=3, certs=self.production.certs, http=True,
                       options=[*self.production.options(), *self.old_settings])
        self.bed.programs = dict.fromkeys(self.bed.nodes, self.old)
        self.enterContext(self.bed)

    def start_holder(self, tool, name):
        job = self.enterContext(Process(tool, "run", name, "--ttl=20s", "--", "sh", "-c", "echo; cat",
                                        env=self.production.environment(self.bed, "payments"),
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertTrue(job.stdout.readline())
        return job

    def keep_working(self, has_ended, results):
        while not has_ended.is_set():
            results.append(run(self.old.removesuffix("d"), "run", "report/job", "--wait=1m", "--timeout=30s", "--",
                               "sleep", "0.1", env=self.production.environment(self.bed, "reports"), code=None))

    def restart_all(self, program):
        for node in self.bed.nodes:
            restart(self.bed, node, program)
            self.bed.converged()

    def what_payments_gets(self):
        stub = self.production.stub(self.bed, "payments")
        session = wait_for(lambda: error_of(stub.Status)[1] is None and stub.create_session(), "a session")
        reasons = [error_of(lambda name=name: stub.Acquire(session_id=session, name=name))[1]
                   for name in ("report/1", "payout/third", "payout/fourth")]
        stub.CloseSession(session_id=session)
        return reasons

    def import_files(self):
        """The upgrade step, with today's CLI and the release's nodes."""
        wait_for(lambda: self.bed.tool("access", "import", check=False).returncode == 0, "the import")
        self.bed.options = [*self.production.options(), "--rules=cluster"]

    def readiness(self, node):
        return ask_http(self.bed.http[node], "/readyz", tls=ssl.create_default_context(cafile=self.production.certs.ca))

    def test_an_upgrade_without_the_import_stops_at_the_first_node_and_loses_nothing(self):
        holder, usual = self.start_holder(TOOL, "payout/held"), self.bed.options
        self.bed.terminate(1)
        self.bed.programs[1] = DAEMON
        self.bed.spawn(1)
        self.assertEqual(self.bed.nodes[1].process.wait(PATIENCE), 64)
        for instead in [], ["--rules=cluster"]:
            self.bed.options = [*self.production.options(), *instead]
            self.bed.start(1)

            def says_why():
                answer = self.readiness(1)
                self.assertEqual(answer.status, 503)
                return "access import" in answer.body
            wait_for(says_why, "the cause")
            for secret in self.production.secrets["payments"], "unknown", None:
                stub = Stub(self.bed.endpoints([1]), secret, self.production.certs.credentials())
                with contextlib.closing(stub):
                    self.assertEqual(error_of(stub.create_session)[1], "NODE_STARTING")
            through_new_gateway = run(TOOL, "access", "import", *self.bed.peer_port_options(), code=64)
            self.assertIn("would drop the secrets and limits", through_new_gateway.stderr)
            self.bed.terminate(1)
        self.bed.start(1)
        wait_for(lambda: self.bed.tool("transfer-leader", "--to=1", ids=[2], check=False).returncode == 0,
                 "a new leader")
        self.assertIn("would drop the secrets and limits", self.bed.tool("access", "import", ids=[2], code=64).stderr)
        self.bed.options = usual
        restart(self.bed, 1, self.old)
        self.import_files()
        self.restart_all(DAEMON)
        wait_for(lambda: self.readiness(1).status == 200, "node 1 to be ready")
        holder.stdin.close()
        self.assertEqual(holder.wait(PATIENCE), 0)

    def test_every_lock_secret_right_and_limit_stays(self):
        holders = [self.start_holder(tool, f"payout/{i}") for i, tool in enumerate((self.old.removesuffix("d"), TOOL))]
        expected = ["PERMISSION_DENIED", None, "OVER_QUOTA"]
        self.assertEqual(self.what_payments_gets(), expected)
        has_ended, results = threading.Event(), []
        load = threading.Thread(target=self.keep_working, args=(has_ended, results))
        load.start()
        self.addCleanup(load.join)
        self.addCleanup(has_ended.set)

        self.import_files()
        document = self.bed.tool("access", "show").stdout
        self.assertIn("* limit sessions=500 holds=3 waits=10000 acquires=1000 queries=100\n", document)
        self.assertIn("reports limit acquires=50\n", document)
        for program in DAEMON, self.old:
            self.restart_all(program)
            wait_for(lambda: self.bed.tool("status", "--check", check=False).returncode == 0, "a clean status")
            self.assertEqual(self.bed.tool("access", "show").stdout, document)
            self.assertEqual(self.what_payments_gets(), expected)
        has_ended.set()
        load.join()
        self.assertEqual({(done.returncode, done.stderr) for done in results if done.returncode != 0}, set())
        self.assertGreater(len(results), 10)
        for holder in holders:
            holder.stdin.close()
            self.assertEqual(holder.wait(PATIENCE), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
