"""Plays fates.py with a recipe of docs/guide/scheduled-jobs.md on three replicas.

    class Gocron(replicas.Cases, unittest.TestCase):
        def command(self):
            return [...]                    # recipe() or example(), changed by replaced()

        def control_command(self):
            return [...]                    # control("gocron", "go")

A replica obeys director.py. It has the environment of shop.py and `variables`, and its name in REPLICA. Its clock
starts at DUE, in a time zone that still has the day before. Go does not ask libc for the time, and must add
CLOCK_AHEAD_MS itself.
"""
import contextlib
import datetime
import os
import pathlib
import signal
import subprocess
import time

from fence.stores import texts
from frameworks import fates
from frameworks.director import REPORT, Director
from frameworks.shop import Shop
from releases import released
from rig import BUILD, PATIENCE, ROOT, Proxy, Server, wait_for
from rig.processes import started_with

PAGE = "docs/guide/scheduled-jobs.md"
REFERENCE = "docs/reference/scheduled-jobs.md"
LOCK = "nightly-report"
FIRES = 12  # in the guide's window
DUE = datetime.datetime.combine(datetime.date.today() + datetime.timedelta(days=3), datetime.time(3), datetime.UTC)
LIMIT_SECONDS = 30  # in place of the 30 minutes of lockAtMostFor
GRACE_SECONDS = 2  # between SIGTERM and SIGKILL
# The key would hide a recipe that inserts twice. The controls write no body.
NO_CONSTRAINTS = "ALTER TABLE report DROP CONSTRAINT report_pkey, ALTER body DROP NOT NULL"


def recipe(heading, language, number=0, page=PAGE):
    return texts.examples(heading, language, page)[number]


def example(name):
    """A recipe that the page links to."""
    return pathlib.Path(ROOT, "examples/scheduled-jobs", name).read_text()


def control(heading, language, number=0, page=PAGE):
    """The recipe of 0.5.0, which fires once and has a minimum hold."""
    return recipe(heading, language, number, f"{released.source('ee478d10')}/{page}")


def replaced(code, replacements):
    """Fails if the page no longer has one of the texts."""
    for old, new in replacements.items():
        assert old in code, f"the recipe has no {old!r}:\n{code}"
        code = code.replace(old, new)
    return code


def kill_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


class Replica(Server):
    def __init__(self, command, environment):
        self.director, self.link = Director(), Proxy(environment["FENCELOCK_ENDPOINTS"])
        super().__init__(*command, process_group=0,
                         env=environment | {"DIRECTOR": self.director.url, "FENCELOCK_ENDPOINTS": self.link.endpoint})

    def close(self):
        self.signal_all(signal.SIGKILL)
        super().close()
        self.link.close()
        self.director.close()

    @contextlib.contextmanager
    def paused(self):
        """Like a frozen machine. SIGSTOP is not enough: `fencelock run` wakes itself to send heartbeats."""
        self.signal_all(signal.SIGSTOP)
        self.link.is_cut = True
        yield
        self.link.is_cut = False
        self.signal_all(signal.SIGCONT)

    def signal_all(self, number):
        """Cron's jobs leave the process group."""
        for pid in started_with(f"DIRECTOR={self.director.url}"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def await_state(self, *states):
        self.wait_for(lambda: self.director.state in states, f"a replica to be {' or '.join(states)}")

    def finish(self, status=200):
        self.director.end_work(status)
        self.await_state("idle")


class FencelockLocks:
    """The lock service of a Deployment. job_comparison.py has others."""

    def __init__(self, shop):
        self.bed = shop.bed

    @contextlib.contextmanager
    def outage(self):
        self.bed.kill(1)
        yield
        self.bed.start(1)
        self.bed.leader()

    def await_free(self):
        """A holder must expire by itself. Only the five minutes of a minimum hold are cut short."""
        wait_for(lambda: not self.bed.lock(1).Describe(name=LOCK).holders, "the lock to expire")
        for block in self.bed.json("describe", LOCK)["blockers"]:
            self.bed.tool("force-release", LOCK, "--token", block["token"], "--reason", "five minutes have passed")


class LongLeases(FencelockLocks):
    def await_free(self):
        """A lease of ten minutes is cut short too."""
        for holder in self.bed.json("describe", LOCK)["holders"]:
            self.bed.tool("force-release", LOCK, "--token", holder["token"], "--reason", "ten minutes have passed")
        super().await_free()


class Deployment(contextlib.ExitStack):
    def start(self, command, variables, fires=FIRES, locks=FencelockLocks):
        self.fires = fires
        self.shop = self.enter_context(Shop(recipe("Set up the database", "sql") + NO_CONSTRAINTS))
        self.locks = locks(self.shop)
        clock = {"CLOCK_AHEAD_MS": str(int(1000 * (DUE.timestamp() - time.time()))), "TZ": "America/Los_Angeles",
                 "LD_PRELOAD": f"{BUILD}/tests/frameworks/libskewed-clock.so"}
        environment = self.shop.environment | clock | variables
        self.replicas = [self.enter_context(Replica(command, environment | {"REPLICA": name})) for name in "abc"]
        self.directors = [replica.director for replica in self.replicas]
        self.push(self.show_logs_after_failure)
        return self

    def show_logs_after_failure(self, _, error, __):
        if error:
            error.add_note(self.logs())

    def logs(self):
        return "".join(f"\n--- a replica's log:\n{replica.log()[-2000:]}" for replica in self.replicas)

    def play(self, fate):
        """One night. Returns how many reports were committed, and how often the slow work began."""
        for replica in self.replicas:
            wait_for(lambda: replica.director.has_fired or replica.poll() is not None, "a scheduler", 4 * PATIENCE)
            replica.director.builds = 0
        self.shop.sql("DELETE FROM report")
        fate(self, *self.replicas)
        self.run_rest_of_window(*self.replicas)
        return len(self.reports()), sum(director.builds for director in self.directors)

    def reports(self):
        return self.shop.sql("SELECT day, body FROM report")

    def begin(self, *replicas):
        for replica in replicas:
            replica.director.make_due()
        for replica in replicas:
            replica.await_state("working", "idle")

    def run(self, *replicas):
        self.begin(*replicas)
        for replica in replicas:
            replica.finish()

    def let_win(self, winner):
        """The others fire while the winner works."""
        self.begin(winner)
        assert winner.director.state == "working", "the first replica has skipped the job"
        self.run(*(replica for replica in self.replicas if replica is not winner))

    @contextlib.contextmanager
    def slow_commit(self):
        """A former holder has inserted the report, and its commit arrives at the end of the block."""
        token = self.shop.bed.tool("run", LOCK, "--", "printenv", "FENCELOCK_TOKEN").stdout
        self.shop.sql(f"""BEGIN; SELECT fencelock.claim('{LOCK}', {token});
            INSERT INTO report VALUES ('{DUE.date()}', $${REPORT}$$);
            SET LOCAL idle_in_transaction_session_timeout = 0""")
        yield
        self.shop.sql("COMMIT")

    def waits_at_the_fence(self):
        return bool(self.shop.sql("SELECT 1 FROM pg_locks WHERE NOT granted"))

    def let_minutes_pass(self):
        self.locks.await_free()

    def run_rest_of_window(self, *replicas):
        """Ends early, when each replica has fired alone after the report was written."""
        self.let_minutes_pass()
        for _ in range(self.fires - 1):
            was_done = bool(self.reports())
            for replica in replicas:
                self.run(replica)
            self.let_minutes_pass()
            if was_done:
                return

    def terminate(self, replica):
        replica.signal_all(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            replica.wait(GRACE_SECONDS)
        replica.signal_all(signal.SIGKILL)
        self.replicas.remove(replica)


class Cases:
    variables = {}
    control_locks = FencelockLocks
    control_reports = {fates.the_clocks_differ: 1, fates.a_replica_is_late: 2, fates.the_winner_throws: 0,
                       fates.the_winner_pauses: 0, fates.the_lock_service_is_down: 0, fates.the_database_is_down: 0,
                       fates.the_winner_is_terminated: 0}

    def test_one_report_is_committed_in_every_fate(self):
        with Deployment() as job:
            job.start(self.command(), self.variables)
            for fate in fates.ALL:
                _, builds = job.play(fate)
                self.assertEqual(job.reports(), [(DUE.date(), REPORT)], fate.__name__)
                if fate in fates.WITHOUT_A_FAULT:
                    self.assertEqual(builds, 1, fate.__name__)

    def test_control_a_minimum_hold_loses_or_repeats_the_report(self):
        with Deployment() as job:
            job.start(self.control_command(), self.variables, fires=1, locks=self.control_locks)
            for fate in sorted(self.control_reports, key=fates.ALL.index):
                reports, _ = job.play(fate)
                self.assertEqual(reports, self.control_reports[fate], fate.__name__)
