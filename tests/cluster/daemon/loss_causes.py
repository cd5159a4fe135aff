"""Provokes each cause of a lost lock, and compares it with `fencelock history --lost`."""
import contextlib
import itertools
import subprocess
import sys
import time
import unittest

from rig import BUILD, TOOL, Bed, Daemon, Process, Server, can_part_networks, wait_for

TTL_S = 20  # long enough that a busy machine does not look like an outage


class Causes:
    """A subclass sets `bed` and `environment`, and defines outage()."""

    def command(self, *words):
        return self.bed.host_command(len(self.bed.nodes) + 1, list(words))

    def json(self, *words):
        return self.bed.json(*words, "--timeout", "1m", env=self.environment)

    def job(self, name):
        script = "echo $FENCELOCK_TOKEN $FENCELOCK_SESSION; exec cat"
        command = self.command(TOOL, "run", name, "--ttl", f"{2 * TTL_S}s", "--grace", "12s", "--timeout", "1m",
                               "--", "sh", "-c", script)
        job = self.enterContext(Server(*command, env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        job.token, job.session = job.stdout.readline().split()
        return job

    def holder(self, name, max_hold_ms=0):
        command = self.command(f"{BUILD}/tests/cluster/plain_holder", name, 1000 * TTL_S, max_hold_ms)
        holder = self.enterContext(Process(*command, env=self.environment,
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertEqual(holder.stdout.readline(), "held\n")
        return holder

    def job_finishes(self, name):
        job = self.job(name)
        job.stdin.close()
        self.assertEqual(job.wait(60), 0)

    def lease_runs_out(self, name):
        self.json("acquire", name, "--lease", "5s", "--hold-session", f"{self.bed.dir}/lease")

    def operator_releases(self, name):
        self.json("force-release", name, "--token", self.job(name).token, "--by", "ann", "--reason", "stuck")

    def operator_ends_session(self, name):
        self.json("end-session", self.job(name).session, "--by", "bob", "--reason", "drained")

    def work_hangs(self, name):
        self.holder(name, max_hold_ms=1000)

    def client_crashes(self, name):
        self.holder(name).kill()

    def stall_stops_job(self, name):
        job = self.job(name)
        with self.outage():
            wait_for(lambda: "stopping the command" in job.log(), "the job to be stopped")
        self.assertEqual(job.wait(120), 76)

    def outage_outlasts_ttl(self, name):
        self.holder(name)
        with self.outage():
            time.sleep(1.5 * TTL_S)

    def everything_crashes(self, name):
        self.holder(name).kill()
        self.bed.kill(*self.bed.nodes)
        for i in self.bed.nodes:
            self.bed.start(i)

    STORIES = [
        (job_finishes, None, ""),
        (lease_runs_out, None, ""),
        (operator_releases, "force_release", "by ann: stuck"),
        (operator_ends_session, "session_end", "by bob: drained"),
        (work_hangs, "no_progress", "max_hold"),
        (stall_stops_job, "gave_up", "could not renew"),
        (outage_outlasts_ttl, "outage", "the cluster had no working leader"),
        (client_crashes, "silent", "check the client"),
        (everything_crashes, "unknown", "the nodes had just started"),
    ]

    def await_health(self):
        wait_for(lambda: self.bed.tool("status", "--check", env=self.environment, check=False).returncode == 0,
                 "a healthy cluster")
        self.bed.converged()

    def check_story(self, story, cause, details):
        name = story.__name__
        self.await_health()
        story(self, name)
        self.await_health()
        wait_for(lambda: not self.json("describe", name)["holders"], "the lock to be free", 120)
        self.bed.converged()
        losses = self.json("history", "--lost", name)["losses"]
        self.assertEqual([loss["cause"] for loss in losses], [cause] if cause else [], losses)
        self.assertIn(details, str(losses))
        logged = [line for i in self.bed.nodes for line in self.bed.log(i).splitlines() if f"lock {name} " in line]
        self.assertEqual("check the client" in str(logged), cause == "silent", logged)

    def test_each_loss_has_its_cause_and_outlasts_a_rolling_restart(self):
        for row in self.STORIES:
            with self.subTest(row[0].__name__):
                self.check_story(*row)
        before = self.json("history", "--lost")
        for i in self.bed.nodes:
            self.bed.terminate(i)
            self.job_finishes("meanwhile")
            self.assertIn(f"Node {i} did not answer", self.bed.tool("history", "--lost", env=self.environment).stdout)
            self.bed.start(i)
            self.await_health()
        after = self.json("history", "--lost")
        self.assertEqual((after["losses"], after["complete_since"]), (before["losses"], before["complete_since"]))


class FrozenMajority(Causes, unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=3))
        self.environment = self.bed.environment()

    @contextlib.contextmanager
    def outage(self):
        followers = set(self.bed.nodes) - {self.bed.leader()}
        for i in followers:
            self.bed.stop(i)
        yield
        for i in followers:
            self.bed.cont(i)


class PartitionBehindGateway(Causes, unittest.TestCase):
    """Five nodes, and a separate gateway on the clients' host."""

    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=5, netbox=True))
        gateway = self.enterContext(Daemon("--gateway", "--listen", "10.99.0.6:3362", *self.bed.cluster_options(),
                                           through=self.command()))
        self.environment = self.bed.environment() | {"FENCELOCK_ENDPOINTS": gateway.await_ready().grpc}

    @contextlib.contextmanager
    def outage(self):
        for a, b in itertools.combinations(range(1, 7), 2):
            if (a, b) not in ((1, 2), (3, 4)):
                self.bed.cut(a, b)
        self.assertIn("may be incomplete", wait_for(self.list_without_leader, "the minority to notice"))
        self.assertIn("no node sent its list", self.bed.tool("history", "--lost", env=self.environment, code=69).stderr)
        yield
        self.bed.heal()

    def list_without_leader(self):
        text = self.bed.tool("history", "--lost", host=1, ids=[1]).stdout
        return "is complete" not in text and text


if __name__ == "__main__":
    if sys.argv[1:] != ["FrozenMajority"] and not can_part_networks():
        sys.exit(77)
    unittest.main()
