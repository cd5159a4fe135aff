"""Many clients with the default TTL and timeout, which count what a fault costs them.

Its tests get the interpreters of the conformance suite for C and for pure Go as their arguments."""
import collections
import contextlib
import itertools
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from clients.conformance.protocol import Interpreter
from rig import Process
from rig.paths import TOOL

INTERPRETERS = dict(zip(("C", "Go"), sys.argv[1:3]))
HEARTBEAT_S = 10 / 3
RUN_MARGIN_MS = 3000  # `fencelock run` stops its command when only this much of the lease is left
OUTAGE_S = 12  # longer than a lease
CALL_PAUSE_S = 0.5
MINUTE_MS = 60_000

names = (f"job/{number}" for number in itertools.count())
naming = threading.Lock()


def new_name():
    with naming:
        return next(names)


def spread(count):
    """Gives the heartbeats of that many clients all phases."""
    for number in range(count):
        yield number
        time.sleep(HEARTBEAT_S / count)


class Jobs(contextlib.ExitStack):
    """Commands under `fencelock run`. `through` is a command that runs a program on the clients' host."""

    def __init__(self, count, environment, through=()):
        super().__init__()
        self.jobs = [self.enter_context(Process(*through, TOOL, "run", new_name(), "--", "sh", "-c", "echo; read line",
                                                env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                stderr=subprocess.DEVNULL)) for _ in spread(count)]
        assert all(job.stdout.readline() for job in self.jobs), "a job did not start"

    def stopped(self):
        return sum(job.poll() is not None for job in self.jobs)


class Crowd(contextlib.ExitStack):
    """The clients of one library. Each activity repeats its step in a thread of its own, until `harm()`."""

    def __init__(self, library, environment, through=()):
        super().__init__()
        self.send = self.enter_context(Interpreter([*through, INTERPRETERS[library]], environment))
        self.threads = self.enter_context(ThreadPoolExecutor(max_workers=1000))
        self.is_over = threading.Event()
        self.callback(self.is_over.set)
        self.activities, self.harms = [], []

    def client(self):
        return self.send("client").ok()

    def begin(self, activity, *arguments):
        self.activities.append(self.threads.submit(activity, *arguments))

    def harm(self):
        """Ends the activities, and counts what went wrong, by its kind."""
        self.is_over.set()
        for activity in self.activities:
            activity.result()
        return dict(collections.Counter(self.harms))

    def succeeds(self, what, command):
        if "type" in command.answer():
            print(f"{what}: {command.result}")
            self.harms.append(what)
        return "type" not in command.result

    def hold(self, count):
        for _ in spread(count):
            self.begin(self.guard, self.client()("acquire", name=new_name(), wait=MINUTE_MS).ok())

    def guard(self, lock, kind="lock"):
        margin_ms = RUN_MARGIN_MS
        while self.succeeds(f"{kind} lost", check := lock("check", need=0)):
            left_ms = check.result.number("remaining")
            if left_ms < margin_ms:
                self.harms.append(f"{kind} without margin")
                margin_ms = 0
            if self.is_over.wait((left_ms - margin_ms + 1) / 1000):
                return

    def call(self, count):
        """That many clients for each kind of call."""
        for _ in spread(count):
            for step in self.lock_in_session, self.take_lease, self.describe:
                self.begin(self.repeat, step, self.client())

    def arrive(self, count, **options):
        for _ in range(count):
            self.begin(self.repeat, self.lock_as_new_client, options)

    def repeat(self, step, argument):
        step(argument)
        while not self.is_over.wait(CALL_PAUSE_S):
            step(argument)

    def lock(self, what, client, **options):
        lock = client("acquire", **{"name": new_name(), "wait": 0} | options)
        if self.succeeds(f"{what} failed", lock):
            self.succeeds(f"release of {what} failed", lock("release"))

    def lock_in_session(self, client):
        self.lock("lock", client)

    def take_lease(self, client):
        self.lock("lease", client, lease=MINUTE_MS)

    def describe(self, client):
        self.succeeds("query failed", client("describe", name="job"))

    def lock_as_new_client(self, options):
        client = self.client()
        self.lock("first lock", client, **options)
        client("close").ok()


def harm_to(crowds):
    harms = {library: crowd.harm() for library, crowd in crowds.items()}
    return {library: harm for library, harm in harms.items() if harm}
