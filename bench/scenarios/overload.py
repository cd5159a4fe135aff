"""More load than five nodes can process, and its effect on other clients. The load runs on the last processor."""
import os
import statistics
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager

import rig

from . import scenario
from .generator import ENDLESS, Figures, Load, ToolLoad, p99, summary
from .servers import Nodes

LOUD, QUIET = 32, 8  # clients
QUIET_RATE = 4 * QUIET
PEAK_IN_FLIGHT = 4096
WARM_UP_S = 2  # until the cluster knows that it is overloaded
FLOODS = {"polite-flood": "clients that wait before a retry", "flood": "clients that do not"}
PROCESSORS = sorted(os.sched_getaffinity(0))
NODE_PROCESSORS, LOAD_PROCESSORS = PROCESSORS[:-1] or PROCESSORS, PROCESSORS[-1:]


def has_recovered(nodes: Nodes) -> bool:
    return not ToolLoad(nodes, 1, "--rate", 100, "--connections", 4).finish()["errors"]


@contextmanager
def running_on(processors: list[int]) -> Iterator[None]:
    """Processes that start in this block inherit these processors."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, processors)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


@contextmanager
def cluster(options: Namespace) -> Iterator[Nodes]:
    """Commands hold locks all the time."""
    with running_on(NODE_PROCESSORS), Nodes() as nodes:
        holders = [nodes.hold(f"held/{i}", "--ttl", f"{options.ttl_ms}ms") for i in range(options.holders)]
        yield nodes
        ended = time.monotonic()
        rig.wait_for(lambda: has_recovered(nodes), "the cluster to recover")
        print(f"recovered within {time.monotonic() - ended:.1f} s, including two seconds of measurement")
        for holder in holders:
            holder.communicate()
        if lost := sum(holder.returncode != 0 for holder in holders):
            raise SystemExit(f"{lost} of {len(holders)} commands lost their locks")
        print(f"{len(holders)} commands held locks, and none lost its lock")


def share(part: float, whole: float) -> float:
    """`whole` can be 0 on a busy machine."""
    return part / whole if whole else 0


def print_flood(title: str, loud: Figures, quiet: Figures) -> None:
    """If requests were sent late by more than a few milliseconds, the generator was the bottleneck."""
    rates = ", ".join(f"{what} {loud[what] / loud['seconds']:,.0f}/s" for what in ("in time", "sent", "refused"))
    print(f"{title}: {rates}, p50 {loud['p50 ms']:.0f} ms, {p99(loud)}; "
          f"quiet clients {min(1, share(quiet['in time'], quiet['due'])):.0%} in time, {p99(quiet)}; "
          f"heartbeats max {loud['heartbeats max ms']:.0f} ms; sent late by {loud['late ms']:.0f} ms at most; "
          f"cores: nodes {loud['server cores']:.2f}, generator {loud['generator cores']:.2f}")


def goodput(options: Namespace, nodes: Nodes, kind: str, pace: int) -> float:
    """Grants a second that came within a second of their planned time."""
    with running_on(LOAD_PROCESSORS):
        loud, quiet = (Load(nodes, sessions, options.ttl_ms) for sessions in (LOUD, QUIET))
    loud.begin(kind, ENDLESS, pace)
    quiet.begin(kind if kind in FLOODS else "flood", ENDLESS, QUIET_RATE)
    for seconds in 0 if options.brief else WARM_UP_S, options.seconds:
        time.sleep(seconds)
        figures = loud.report(), quiet.report()
    for load in loud, quiet:
        load.stop()  # its locks must not affect the next run
        load.process.kill()
    print_flood(f"{pace:,}/s, {FLOODS[kind]}" if kind in FLOODS else "peak", *figures)
    return share(figures[0]["in time"], figures[0]["seconds"])


@scenario("scale", times=10, seconds=5, rounds=3, holders=20, ttl_ms=10000)
def flood(options: Namespace) -> None:
    """many times the peak rate, beside eight quiet clients; "in time" is a grant within a second"""
    shares: dict[str, list[float]] = {kind: [] for kind in FLOODS}
    with cluster(options) as nodes:
        for _ in range(options.rounds):
            peak = goodput(options, nodes, "closed", PEAK_IN_FLIGHT)
            for kind in FLOODS:
                rate = goodput(options, nodes, kind, max(1000, round(options.times * peak)))
                shares[kind].append(share(rate, peak))
        for kind, rounds in shares.items():
            print(f"{options.times} times the peak, {FLOODS[kind]}: {statistics.median(rounds):.0%} of the peak "
                  f"in time, the median of {', '.join(f'{one:.0%}' for one in sorted(rounds))}")


@scenario(None, clients=300, seconds=10, holders=20, ttl_ms=10000)
def hot(options: Namespace) -> None:
    """many clients that compete for one lock, beside a hundred others"""
    with cluster(options) as nodes, running_on(LOAD_PROCESSORS):
        def others() -> str:
            return summary(ToolLoad(nodes, options.seconds, "--rate", 400, "--connections", 100).finish())

        print(f"100 clients: {others()}")
        contenders = ToolLoad(nodes, options.seconds + 2, "--clients", options.clients, "--names", 1,
                              "--connections", min(options.clients, 250))
        print(f"100 clients, under contention: {others()}")
        print(f"{options.clients} clients, one lock: {summary(contenders.finish())}")
