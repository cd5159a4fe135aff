"""A whole cluster is upgraded, works for a while, and returns to the last release under load (docs/runbook.md)."""
import subprocess
import unittest

import stored
from rig import DAEMON, PATIENCE, TOOL, Process, output, wait_for
from rig.sessions import Session, contending_clients
from rolling_upgrade import make_leader, released_bed, restart
from upgrade_kinds import OPTIONS, ask


class RollBack(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        bed = released_bed()
        bed.options += ["--snapshot-every", "512"]
        self.bed, self.old = self.enterContext(bed), bed.programs[1]
        self.session = Session(bed, ttl_ms=600000)
        self.addCleanup(self.session.crash)
        self.names, self.jobs = [], []

    def call(self, name, /, **fields):
        return self.session.retry(lambda stub: getattr(stub, name)(**fields))

    def start_job(self, tool, name):
        """It holds the lock or waits for it, until its input ends. Its exit code says whether the lock was lost."""
        client = f"job-{len(self.jobs)}"
        self.jobs.append(self.enterContext(Process(
            tool, "run", name, "--ttl=60s", "--wait=1h", f"--client-name={client}", "--", "cat",
            env=self.bed.environment(), stdin=subprocess.PIPE)))
        wait_for(lambda: client in str(self.call("Describe", name=name)), f"the request of {client}")

    def add_state(self, prefix):
        """Locks of each kind, a queue with the clients of both releases, and a lost lock."""
        self.names += [self.session.retry(lambda stub: ask(stub, self.session, option))[0] for option in OPTIONS]
        self.names += [f"{prefix}/queue", f"{prefix}/pool"]
        for tool in TOOL, self.old.removesuffix("d"), TOOL:
            self.start_job(tool, f"{prefix}/queue")
        self.session.acquire(f"{prefix}/pool", mode="COUNTED", limit=4, take=3)
        token = self.session.acquire(f"{prefix}/lost").token
        self.call("ForceRelease", name=f"{prefix}/lost", token=token, reason="stuck")
        stored.await_saved_loss(self.bed, f"{prefix}/lost")

    def state(self):
        return self.session.retry(lambda stub: {
            "locks": stored.observe(stub, self.names)["locks"],
            "kinds": stored.observe_kinds(stub, self.names),
            "permits": stored.observe_permits(stub, self.names),
            "losses": [(loss["name"], loss["token"], loss["cause"]) for loss in stored.observe_losses(stub)]})

    def await_new_snapshots(self):
        """Two on each node, which keeps no more."""
        def counts():
            return [self.bed.log(i).count("took a snapshot") for i in self.bed.nodes]

        before = counts()
        wait_for(lambda: all(now >= then + 2 for then, now in zip(before, counts())), "snapshots", 300)

    def restart_in_turn(self, program):
        for i in self.bed.nodes:
            restart(self.bed, i, program)
            make_leader(self.bed, i)

    def restart_after_a_crash(self, program):
        stored.kill_together(self.bed)
        for i in self.bed.nodes:
            self.bed.programs[i] = program
            self.bed.start(i)

    def check(self, roll_back):
        with contending_clients(self.bed) as history:
            self.add_state("released")
            level = self.call("GetFeatures").format_level
            self.restart_in_turn(DAEMON)
            self.add_state("in-snapshot")
            self.await_new_snapshots()
            self.bed.tool("backup", f"{self.bed.dir}/backup.flb")
            self.add_state("in-log")
            self.assertEqual(self.call("GetFeatures").format_level, level, "a new format level prevents the roll-back")
            before = self.state()
            self.assertEqual(len(before["losses"]), 3)
            del before["losses"][:2]  # 0.13.0 does not read the newer record
            roll_back(self.old)
            goal = len(history.grants) + 200
            wait_for(lambda: len(history.grants) > goal, "grants after the roll-back")
            self.assertEqual(self.state(), before)
        self.bed.converged()
        self.assertEqual(self.bed.alive(), list(self.bed.nodes))
        for job in self.jobs:
            job.stdin.close()
            self.assertEqual(job.wait(PATIENCE), 0)
        self.assertIn("is valid", output(self.old, "--check-backup", f"{self.bed.dir}/backup.flb"))

    def test_node_by_node(self):
        self.check(self.restart_in_turn)

    def test_all_nodes_at_once_after_a_crash(self):
        self.check(self.restart_after_a_crash)


if __name__ == "__main__":
    unittest.main(verbosity=2)
