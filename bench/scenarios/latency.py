"""Latency and throughput of five nodes and of Redis."""
import math
import os
import subprocess
import sys
import tempfile
from argparse import Namespace
from pathlib import Path

import rig
from releases import released
from rig.machine import median_of_measured

from . import scenario
from .generator import Figures, Load
from .servers import IDENTITIES, Nodes, Redis, certificates

STRICT_RATE, FAST_RATE = 5400, 12600  # operations a second: half acquires, half releases
COLUMNS = {"operations/s": ",.0f", "p50 ms": ".2f", "p99 ms": ".2f", "server cores": ".2f", "generator cores": ".2f",
           "disk writes/s": ",.0f"}
WARM_UP_IN_FLIGHT = 16
RUNS = {"seconds": 10, "rounds": 3}
REGION = {**RUNS, "instances": 1200, "held": 2000000, "plain": False}

Run = tuple[Load, str, int, int]  # with the arguments of Load.begin()


def run_together(*runs: Run) -> list[Figures]:
    writes_before = [load.servers.disk_writes() for load, *_ in runs]
    for load, kind, locks, pace in runs:
        load.begin(kind, locks, pace)
    results = [load.finish() for load, *_ in runs]
    if why := next((figures["doubt"] for figures in results if figures["doubt"]), ""):
        print(f"a run has no p99: {why}")
    for (load, *_), figures, before in zip(runs, results, writes_before):
        figures["disk writes/s"] = (load.servers.disk_writes() - before) / figures["seconds"]
    return results


def print_row(title: str, cells: list[str]) -> None:
    print(f"{title:32}", *(cell.rjust(len(column) + 2) for cell, column in zip(cells, COLUMNS)))


def measure(options: Namespace, *turns: dict[str, Run]) -> list[Figures]:
    """Prints medians. The runs of a turn are simultaneous. Turns alternate, so that a busy minute harms all."""
    results: dict[str, list[Figures]] = {title: [] for turn in turns for title in turn}
    for turn in turns * options.rounds:
        for title, figures in zip(turn, run_together(*turn.values())):
            results[title].append(figures)
    return print_medians(results)


def cell(value: float, spec: str) -> str:
    return "-" if math.isnan(value) else format(value, spec)


def print_medians(results: dict[str, list[Figures]]) -> list[Figures]:
    medians = [{column: median_of_measured([figures[column] for figures in rounds]) for column in COLUMNS}
               for rounds in results.values()]
    print_row("", list(COLUMNS))
    for title, figures in zip(results, medians):
        print_row(title, [cell(figures[column], spec) for column, spec in COLUMNS.items()])
    return medians


def print_ratio(first: Figures, second: Figures) -> None:
    print_row("ratio", [cell(first[column] / (second[column] or math.nan), ".2f") for column in COLUMNS])


def compare(options: Namespace, runs: dict[str, Run]) -> None:
    print_ratio(*measure(options, *({title: run} for title, run in runs.items())))


def compare_apart(options: Namespace, rate: int, clusters: dict[str, tuple[str, int]]) -> None:
    """Starts each cluster (its program and connections) anew for each run: its heartbeats would slow the other one."""
    results: dict[str, list[Figures]] = {title: [] for title in clusters}
    for title, (program, instances) in [*clusters.items()] * options.rounds:
        with Nodes(program=program) as nodes:
            load = Load(nodes, instances)
            load.run("closed", options.instances, WARM_UP_IN_FLIGHT)
            results[title] += run_together(open_loop(options, load, rate))
    print_ratio(*print_medians(results))


def open_loop(options: Namespace, load: Load, rate: int) -> Run:
    return load, "open", max(1, round(rate / 2 * options.seconds)), rate // 2


def closed_loop(options: Namespace, load: Load, in_flight: int, kind: str = "closed") -> Run:
    trial = load.run(kind, 100 + 10 * in_flight, in_flight)  # finds the number of locks that fills the time
    return load, kind, max(1, round(trial["operations/s"] / 2 * options.seconds)), in_flight


def play_region(options: Namespace, instances: int, round_trip_us: int = 0) -> None:
    print(f"{instances:,} connections to each tier, {'no TLS' if options.plain else 'TLS, 150 identities with rules'}")
    with certificates(not options.plain, IDENTITIES) as certs, Redis(instances, certs) as redis:
        fast = open_loop(options, Load(redis, instances), FAST_RATE)
        measure(options, {"fast alone": fast})  # first, since sessions are never idle
        rules = ["--rules", f"{certs.dir}/rules"] if certs else []
        with Nodes(round_trip_us=round_trip_us, certs=certs, options=rules) as nodes:
            sessions = Load(nodes, instances)
            if options.held:
                sessions.run("hold", options.held, 4096)
            strict = open_loop(options, sessions, STRICT_RATE)
            measure(options, {"strict alone": strict}, {"together: strict": strict, "together: fast": fast})


@scenario("bench", **RUNS)
def saturation(options: Namespace) -> None:
    """closed loops over four connections; no TLS"""
    with Nodes() as nodes:
        load = Load(nodes, 4)
        lone, *_ = measure(options, *({f"{n:,} in flight": closed_loop(options, load, n)} for n in (1, 8, 64, 1024)))
    floor_us = int(rig.output(f"{rig.BUILD}/bench/load/floor", len(nodes.nodes), round(options.seconds * 1000),
                              cwd=tempfile.gettempdir()))
    print(f"the floor, a bare commit on a majority: p50 {floor_us / 1000:.2f} ms; "
          f"a lone acquire takes {lone['p50 ms'] * 1000 / floor_us:.1f} times that")


@scenario("bench", **REGION)
def region(options: Namespace) -> None:
    """the load of a region, in an open loop"""
    play_region(options, options.instances)


@scenario("bench", **REGION)
def distance(options: Namespace) -> None:
    """the region with a round trip of 1 ms between the nodes"""
    play_region(options, options.instances, round_trip_us=1000)


@scenario("bench", **REGION)
def crowd(options: Namespace) -> None:
    """the region with ten times the connections"""
    play_region(options, 10 * options.instances)


@scenario("bench", **RUNS, instances=1200)
def connections(options: Namespace) -> None:
    """18,000 strict operations a second, over many connections and over four; no TLS"""
    compare_apart(options, STRICT_RATE + FAST_RATE,
                  {f"{n:,} connections": (rig.DAEMON, n) for n in (options.instances, 4)})


@scenario("bench", **RUNS)
def sets(options: Namespace) -> None:
    """a set of 8 names against one lock, one at a time; no TLS"""
    with Nodes() as nodes:
        load = Load(nodes, 50)
        compare(options, {"set of 8": closed_loop(options, load, 1, "sets"), "one lock": closed_loop(options, load, 1)})


@scenario("bench", **RUNS)
def python(options: Namespace) -> None:
    """a fast lock and its release from Python, against redis-py's Lock"""
    with Redis(2) as redis:
        subprocess.run([sys.executable, Path(__file__).with_name("python_lock.py"), redis.address,
                        str(options.seconds * options.rounds)],
                       env={**os.environ, "PYTHONPATH": f"{rig.ROOT}/clients/python",
                            "LD_LIBRARY_PATH": f"{rig.BUILD}/src/client"}, check=True)


@scenario(None, **RUNS, instances=1200, against=released.commits()[-1])
def release(options: Namespace) -> None:
    """these nodes against those of a release: a lone acquire, saturation, and the region's strict load; no TLS"""
    build = options.against if os.path.isdir(options.against) else released.build(options.against)
    programs = {"this tree": rig.DAEMON, "release": os.path.abspath(f"{build}/bin/fencelockd")}
    with Nodes() as ours, Nodes(program=programs["release"]) as theirs:
        # Over many connections, since an acquire is faster at the leader's gateway than at the others.
        for in_flight in 1, 1024:
            compare(options, {f"{in_flight:,} in flight, {name}": closed_loop(options, Load(nodes, 50), in_flight)
                              for name, nodes in zip(programs, (ours, theirs))})
    compare_apart(options, STRICT_RATE, {f"{options.instances:,} connections, {name}": (program, options.instances)
                                         for name, program in programs.items()})
