"""Runs a program of bench/compare/clients, which locks with one library in one language.

For each line `SECONDS NAME...` of its input, the program starts a worker for each name. A worker acquires and releases
its lock until the time is over, and at least once. The answer is `LOCKS HAND_OVERS SECONDS MEDIAN LONGEST_WAIT`.
A hand-over is a grant to another worker than the last one. The median is that of the first worker's locks, each with
its release. Times are in seconds. Any error ends the program."""
import ctypes
import select
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import rig
from rig.conditions import ENDS_WITH_US

CLIENTS = Path(rig.ROOT, "bench/compare/clients")
PYTHON_LOCKS = CLIENTS / "python/python_locks.py"
PATIENCE_S = 120


class Workload(NamedTuple):
    workers: int
    names: int


ALONE, MANY, CONTENDED = WORKLOADS = Workload(1, 1), Workload(64, 64), Workload(16, 1)


class Result(NamedTuple):
    locks_per_s: float
    hand_overs_per_s: float
    median_s: float
    longest_wait_s: float
    cpu_s: float  # of the client, for each lock


def process_cpu_seconds(pid: int) -> float | None:
    """None if the process has ended. Exact: /proc counts in steps of 10 ms."""
    clock = ctypes.c_int()
    with suppress(OSError):
        if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0:
            return time.clock_gettime(clock.value)
    return None


class Client:
    def __init__(self, title: str, process: rig.Server) -> None:
        self.title, self.process = title, process

    def compiler_seconds(self) -> float:
        """The CPU time of a JVM's compilers, which a service no longer pays after its first minutes."""
        total_ns = 0
        for thread in Path(f"/proc/{self.process.pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
                if (thread / "comm").read_text().startswith(("C1 Compiler", "C2 Compiler")):
                    total_ns += int((thread / "schedstat").read_text().split()[0])
        return total_ns / 1e9

    def cpu_seconds(self) -> float:
        if (used := process_cpu_seconds(self.process.pid)) is None:
            raise self.failure("has ended")
        return used - self.compiler_seconds()

    def failure(self, what: str) -> SystemExit:
        return SystemExit(f"{self.title}: the client {what}\n{self.process.log()[-3000:]}")

    def ask(self, seconds: float, names: list[str]) -> str:
        with suppress(BrokenPipeError):
            print(seconds, *names, file=self.process.stdin, flush=True)
        answers = select.poll()  # after many scenarios, the descriptor is too high for select()
        answers.register(self.process.stdout, select.POLLIN)
        if not answers.poll(1000 * (seconds + PATIENCE_S)):
            raise self.failure("does not answer")
        if not (answer := self.process.stdout.readline()):
            raise self.failure("has ended")
        return str(answer)

    def figures(self, seconds: float, names: list[str]) -> tuple[float, float, float, float, float]:
        answer = self.ask(seconds, names)
        try:
            locks, hand_overs, elapsed, median, longest_wait = map(float, answer.split())
        except ValueError:
            raise self.failure(f"printed {answer!r} in place of figures") from None
        return locks, hand_overs, elapsed, median, longest_wait

    def run(self, workload: Workload, seconds: float) -> Result:
        names = [f"lock-{self.process.pid}-{worker % workload.names}" for worker in range(workload.workers)]
        cpu_before = self.cpu_seconds()
        locks, hand_overs, elapsed, median, longest_wait = self.figures(seconds, names)
        cpu_s = (self.cpu_seconds() - cpu_before) / locks
        if workload == CONTENDED:
            # Each worker's last lock ends after the time. Clients that poll mostly sleep then, which must not count.
            locks, hand_overs, elapsed = locks - workload.workers, hand_overs - (workload.workers - 1), seconds
        return Result(locks / elapsed, hand_overs / elapsed, median, longest_wait, cpu_s)


@contextmanager
def spawned(title: str, command: Sequence[object]) -> Iterator[Client]:
    with rig.Server(*ENDS_WITH_US, *command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield Client(title, process)


@contextmanager
def started(title: str, command: Sequence[object]) -> Iterator[Client]:
    with spawned(title, command) as client:
        client.run(ALONE, 0)  # connects
        yield client
