"""A cluster of the last release without TLS and rules, on a network, is upgraded and rolled back."""
import subprocess
import sys
import unittest

from rig import DAEMON, PATIENCE, TOOL, Bed, Process, can_part_networks, wait_for
from rolling_upgrade import released_daemon, restart

CLIENTS = 4


class OpenCluster(unittest.TestCase):
    def setUp(self):
        self.old = released_daemon()
        bed = Bed(nodes=3, netbox=True)
        bed.programs = dict.fromkeys(bed.nodes, self.old)
        self.bed = self.enterContext(bed)

    def start_job(self, tool, name):
        """It holds the lock or waits for it, until its input ends. Its exit code says whether the lock was lost."""
        return self.enterContext(Process(*self.bed.host_command(CLIENTS, [tool, "run", name, "--wait=1h", "--", "cat"]),
                                         env=self.bed.environment(), stdin=subprocess.PIPE))

    def state(self):
        lock = self.bed.json("describe", "job", "--timeout=60s")
        return [holder["token"] for holder in lock["holders"]], len(lock["waiters"])

    def restart_all(self, program):
        for i in self.bed.nodes:
            restart(self.bed, i, program)
            wait_for(lambda: "3 of 3 voters" in self.bed.tool("status", check=False).stdout, "all voters")

    def test_it_loses_no_lock(self):
        bed = self.bed
        holder = self.start_job(self.old.removesuffix("d"), "job")
        wait_for(lambda: self.state()[0], "the holder")
        waiter = self.start_job(TOOL, "job")
        wait_for(lambda: self.state()[1], "the waiter")
        before = self.state()

        for program in DAEMON, self.old:
            self.restart_all(program)
            self.assertEqual(self.state(), before)
            bed.tool("run", "other", "--wait=1m", "--", "true")
        for job in holder, waiter:
            job.stdin.close()
            self.assertEqual(job.wait(PATIENCE), 0)


if __name__ == "__main__":
    if not can_part_networks():
        sys.exit(77)
    unittest.main(verbosity=2)
