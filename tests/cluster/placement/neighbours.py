"""Under the settings of production, a move, a hot lock or a mass loss costs other names nothing."""
import concurrent.futures
import contextlib
import itertools
import os
import signal
import subprocess
import threading
import time
import unittest
from collections.abc import Callable, Iterator, Sequence

import grpc

from releases import released
from rig import PATIENCE, Process, Production, run, tool, wait_for
from rig.calls import Stub, error_of, lock_pb2

LONG_MS = 600000
PATIENT = f"--timeout={PATIENCE}s"
JOB_PAUSE_S = 0.1  # keeps a team that runs one job after the other far below its rates


@contextlib.contextmanager
def repeating(steps: Sequence[Callable[[], object]], pause_s: float) -> Iterator[None]:
    """Repeats each step in a thread of its own while the block runs, and then raises the first error of any."""
    stopping = threading.Event()

    def repeat(step: Callable[[], object]) -> None:
        while not stopping.wait(pause_s):
            step()

    with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
        loops = [pool.submit(repeat, step) for step in steps]
        try:
            yield
        finally:
            stopping.set()
    for loop in loops:
        loop.result()


class TwoClusters(unittest.TestCase):
    """All names begin at eu."""

    def start(self, nodes: int = 1, more_lines: str = "", **limits: str) -> None:
        self.production = self.enterContext(Production({"payments": "storm/", "reports": "report/"}))
        self.eu, self.us = self.production.start(nodes, **limits), self.production.start(1, **limits)
        self.payments, self.reports = (self.production.stub(self.eu, team) for team in ("payments", "reports"))
        table = f"version 0\ncoordinator eu\ncluster eu {self.eu.endpoints()}\ncluster us {self.us.endpoints()}\n"
        self.placement("apply", "-", input=f"{table}prefix * eu\n{more_lines}")

    def placement(self, *arguments: str, **more: str) -> str:
        return self.eu.tool("placement", *arguments, PATIENT, **more).stdout

    def begin_move(self, prefix: str) -> Process:
        return self.enterContext(self.eu.start_tool("placement", "move", prefix, "us", "--wait", "10m", PATIENT,
                                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE))

    def await_version(self, version: int, move: Process) -> int:
        """By a call that has no rate limit. Returns the table's version."""
        def look() -> int:
            self.assertIsNone(move.poll(), move.poll() is not None and move.stderr.read())
            found = self.eu.lock(1).ListPlacedNames().version
            return found if found >= version else 0
        return wait_for(look, f"version {version} of the table")

    def move_busy_prefix(self, n_jobs: int) -> None:
        """Each job ends while the command waits, and so changes the table again."""
        session = self.payments.create_session()
        jobs = [(name, self.payments.Acquire(session_id=session, name=name).token)
                for name in (f"storm/job/{i}" for i in range(n_jobs))]
        move, version = self.begin_move("storm/job/"), 1
        for name, token in jobs:
            version = self.await_version(version + 2, move)
            self.payments.Release(session_id=session, name=name, token=token)
        errors = move.communicate(timeout=PATIENCE)[1]
        self.assertEqual(move.returncode, 0, errors)


class QueryRate(TwoClusters):
    def test_a_command_waits_for_the_rate_of_each_of_its_queries(self) -> None:
        self.start(queries="4", more_lines="".join(f"prefix team/{i}/ eu\n" for i in range(1000)))
        self.payments.Acquire(locks=[{"name": f"storm/{i}"} for i in range(4)], lease_ms=LONG_MS, client="alice")
        said = self.placement("move", "storm/", "us", "--wait", "0")
        self.assertRegex(said, r"(?s)(\nstorm/\d +eu [^\n]* alice){4}.*clusters: eu, us\n$")


class BusyQueryRate(TwoClusters):
    def test_a_busy_move_ends_although_it_needs_more_than_its_rate(self) -> None:
        self.start(queries="15")
        self.move_busy_prefix(20)
        self.assertNotRegex(self.placement("show"), "\n(name|next) ")

    def test_a_signal_closes_the_move_of_a_command_that_has_used_up_its_rate(self) -> None:
        self.start(queries="2")
        for _ in range(2):
            self.payments.Acquire(name="storm/pool", mode="SHARED", lease_ms=LONG_MS)
        move = self.begin_move("storm/")
        self.await_version(4, move)  # the move that waits for the pool
        move.send_signal(signal.SIGTERM)
        self.assertIn("no move is open", move.communicate(timeout=PATIENCE)[1])
        self.assertEqual(move.returncode, -signal.SIGTERM)
        self.assertNotIn("\nnext ", self.placement("show"))


class WaitingSets(TwoClusters):
    """report/account/0 stays behind, and eight sets of the last release's library wait for it."""

    def check_other_locks(self, command: Callable[[int], list[str]]) -> None:
        program = os.path.join(released.build(released.last()), "bin/fencelock")
        self.start()
        team = self.production.environment(self.eu, "reports")
        self.reports.Acquire(name="report/account/0", lease_ms=LONG_MS)
        self.placement("move", "report/account/", "us", "--wait", "0")
        sets = [self.enterContext(Process(program, *command(i), env=team, stderr=subprocess.DEVNULL))
                for i in range(1, 9)]
        for i in range(60):
            run(program, "run", f"report/{i}", "--wait", "0", "--ttl=1m", PATIENT, "--", "true", env=team)
            self.assertFalse(self.reports.Acquire(name="report/account/0", lease_ms=LONG_MS).granted)
            time.sleep(JOB_PAUSE_S)
        self.assertEqual([each.poll() for each in sets], [None] * len(sets))

    def test_on_streams_they_use_up_no_rate(self) -> None:
        self.check_other_locks(lambda i: ["run", "report/account/0", "--also", f"report/account/{i}", "--wait", "10m",
                                          "--", "true"])

    def test_as_leases_they_use_up_no_rate(self) -> None:
        self.check_other_locks(lambda i: ["acquire", "report/account/0", "--also", f"report/account/{i}", "--wait",
                                          "10m", "--lease", "1m", "--hold-session", f"{self.production.dir}/{i}"])


class HotLock(TwoClusters):
    def test_its_refusals_leave_a_team_the_rate_for_its_other_locks(self) -> None:
        self.start(name_acquires="1", reports_acquires="10")
        for i in range(5):
            reasons = [error_of(lambda: self.reports.Acquire(name="report/hot", lease_ms=LONG_MS))[1]
                       for _ in range(40)]
            self.assertIn("RATE_LIMITED", reasons)
            self.assertTrue(self.reports.Acquire(name=f"report/{i}", lease_ms=LONG_MS).granted)


class Contender:
    """A client of the hot lock."""

    def __init__(self, stub: Stub) -> None:
        self.stub, self.session, self.n_grants, self.n_refusals = stub, "", 0, 0

    def take_turn(self) -> None:
        try:
            self.session = self.session or self.stub.create_session()
            answer = self.stub.Acquire(session_id=self.session, name="storm/hot", wait_ms=LONG_MS, timeout=2 * PATIENCE)
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.RESOURCE_EXHAUSTED:
                raise
            self.n_refusals += self.session != ""
            return
        self.stub.Release(session_id=self.session, name="storm/hot", token=answer.token, timeout=PATIENCE)
        self.n_grants += 1


class Bystander(TwoClusters):
    """`reports` runs its jobs while `payments` has every kind of trouble. Its watch resumes from one index throughout,
    which the ring of changes still has: the rate of the hot lock allows 40 changes a second."""

    def run_job(self) -> None:
        done = tool("run", "report/daily", "--wait", "0", "--ttl=1m", PATIENT, "--", "printenv", "FENCELOCK_TOKEN",
                    env=self.production.environment(self.eu, "reports"))
        self.tokens.append(int(done.stdout))

    def grants_of(self, events: Iterator) -> list[int]:
        granted = (event.token for event in events if event.kind == lock_pb2.WatchResponse.GRANTED)
        return list(itertools.islice(granted, len(self.tokens)))

    def work(self) -> None:
        self.run_job()
        for name, is_prefix in ("report/daily", False), ("report/", True):
            resumed = self.reports.watch(name=name, is_prefix=is_prefix, from_index=self.first_index)
            self.assertEqual(self.grants_of(resumed), self.tokens)
            resumed.cancel()
        history = self.reports.History(name="report/daily", max=1000, timeout=PATIENCE)
        self.assertEqual([hold.token for hold in reversed(history.holds)], self.tokens)
        self.assertGreaterEqual(history.complete_for_ms, history.holds[-1].ended_ago_ms)

    def lose_many_locks(self) -> None:
        for i in range(20):
            self.payments.Acquire(session_id=self.payments.create_session(ttl_ms=10000),
                                  locks=[{"name": f"storm/lost/{i}/{k}"} for k in range(50)])
        wait_for(lambda: time.sleep(JOB_PAUSE_S) or not self.eu.lock(1).List(prefix="storm/lost/").items,
                 "the sessions to expire")

    def test_another_teams_busy_move_hot_lock_and_mass_loss_cause_no_error(self) -> None:
        self.start(nodes=3)
        self.tokens: list[int] = []
        lasting = self.reports.watch(name="report/", is_prefix=True, timeout=10 * PATIENCE)
        self.first_index = next(lasting).index
        crowd = [Contender(self.payments) for _ in range(300)]
        self.work()
        with repeating([self.work], JOB_PAUSE_S), repeating([each.take_turn for each in crowd], 0.5):
            wait_for(lambda: all(each.session for each in crowd), "the sessions of all contenders")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                loss = pool.submit(self.lose_many_locks)
                self.move_busy_prefix(40)
            loss.result()
        self.work()
        self.assertEqual(self.grants_of(lasting), self.tokens)
        self.assertTrue(any(each.n_grants for each in crowd) and any(each.n_refusals for each in crowd))


if __name__ == "__main__":
    unittest.main()
