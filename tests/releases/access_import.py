"""A secured cluster of the last release imports its files under load, is upgraded, and is rolled back."""
import subprocess
import threading
import unittest

from rig import DAEMON, PATIENCE, TOOL, Process, Production, run, wait_for
from rig.calls import error_of
from rolling_upgrade import released_daemon, restart

TEAMS = {"payments": "payout/", "reports": "report/"}


class Import(unittest.TestCase):
    def setUp(self):
        self.old = released_daemon()
        self.production = self.enterContext(Production(TEAMS))
        self.bed = self.production.start(program=self.old, client_holds="3")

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
        self.bed.options = [option for option in self.bed.options
                            if not option.startswith(("--rules", "--credentials", "--client-", "--identity-"))]
        self.bed.options.append("--rules=cluster")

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
