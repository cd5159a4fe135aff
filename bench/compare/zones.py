"""The replicated services with five servers each, and the distance and the disks of three zones."""
# mypy: allow-untyped-calls
import contextlib
from argparse import Namespace
from typing import Any

from rig.conditions import ZONES

from . import speed
from .report import milliseconds

RECIPES = ("etcd", "zookeeper", "strict")
SERVERS = 5
ALONE, CLOSED_LOOP = (1, 0), (64, 0)  # threads, and no rate
# From a follower to the leader and back, and from there to a majority's disks and back.
LEAST_MS = (2 * ZONES.round_trip_us + ZONES.sync_us[0]) / 1000


class Contender(speed.Contender):
    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        self.results = dict.fromkeys([*self.loads, speed.EQUAL_LOAD])

    def run(self, load: tuple[int, int], duration_ms: int) -> Any:
        self.address = self.servers.follower()
        return super().run(load, duration_ms)

    def row(self) -> list[str]:
        alone_ms, most = self.median(ALONE)[1], self.most()[0]
        if alone_ms < LEAST_MS:
            raise SystemExit(f"{self.title} took {alone_ms:.2f} ms, less than the {LEAST_MS:g} ms of the distance and "
                             "one sync: its disks or links are not slowed")
        at_rate = ["overloaded" if most < speed.EQUAL_LOAD[1] else milliseconds(ms, 1)
                   for ms in self.median(speed.EQUAL_LOAD)[1:3]]
        return [self.title, milliseconds(alone_ms, 1), *at_rate, f"{self.median(CLOSED_LOOP)[0]:,.0f}", f"{most:,.0f}"]


def measure(client: str, ways: dict[str, tuple[str, type]],
            options: Namespace) -> tuple[list[str], list[list[str]], list[str]]:
    """The head and the rows of the table, and the sentences below it. `ways`: title and servers, by recipe."""
    with contextlib.ExitStack() as stack:
        running = {kind: stack.enter_context(kind(SERVERS, ZONES))
                   for kind in dict.fromkeys(kind for _, kind in ways.values())}
        contenders = [Contender(client, title, recipe, running[kind]) for recipe, (title, kind) in ways.items()]
        speed.measure(contenders, options)
    floor_ms, _ = ZONES.floor_ms(SERVERS, options.seconds)
    head = ["in three zones", "acquire, alone", f"p50 at {speed.EQUAL_LOAD[1]} locks/s", "p99 then",
            f"locks/s of {CLOSED_LOOP[0]} threads", "most locks/s"]
    method = f"Five servers each; {ZONES}. The client is at a follower. A bare commit took {floor_ms:.1f} ms."
    return head, [contender.row() for contender in contenders], [method, *speed.doubts(contenders)]
