"""A crowd of clients that each hold a lock, and take another when they lose it (bench/load/holders.c)."""
import subprocess
from collections.abc import Mapping
from typing import NamedTuple

from .conditions import ENDS_WITH_US, PROGRAMS
from .processes import Process
from .waiting import wait_for


class Count(NamedTuple):
    held: int  # now
    lost: int  # so far


class Holders(Process):
    def __init__(self, endpoints: str, size: int, env: Mapping[str, str], *more: str) -> None:
        super().__init__(*ENDS_WITH_US, f"{PROGRAMS}/holders", endpoints, size, *more, env=env,
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.size = size

    def count(self, order: str = "count") -> Count:
        print(order, file=self.stdin, flush=True)
        if not (line := self.stdout.readline()):
            raise AssertionError(f"the holders failed: exit code {self.wait()}")
        return Count(*map(int, line.split()))

    def start(self, gap_ms: int = 0) -> "Holders":
        self.count(f"start {gap_ms}")
        return self

    def await_locks(self, patience: float = 120) -> "Holders":
        wait_for(lambda: self.count().held == self.size, f"a lock for each of {self.size} clients", patience)
        return self
