"""The fast tier of this libfencelock against that of a release."""
import os
import statistics
import subprocess
import time
from argparse import Namespace
from collections.abc import Callable
from functools import partial
from pathlib import Path

import rig
from releases import released

from . import scenario
from .servers import ENDS_WITH_US, Nodes, Redis

RENEWAL_S = 10 / 3  # bench/load/library.c has a TTL of 10 s
AGAINST = released.commits()[-1]


def libraries(options: Namespace) -> dict[str, str]:
    build = options.against
    if not os.path.isdir(build):
        build = released.build(build, "src/client/libfencelock.so.1.0.0")
    if not Path(build, "src/client/libfencelock.so.1").exists():  # else this tree would be measured twice
        raise SystemExit(f"{build} has no src/client/libfencelock.so.1: build it")
    return {"this tree": f"{rig.BUILD}/src/client", "release": os.path.abspath(f"{build}/src/client")}


def start(library: str, servers: Nodes | Redis, *load: object) -> "subprocess.Popen[str]":
    command = [*ENDS_WITH_US, f"{rig.BUILD}/bench/load/library", servers.tier, servers.endpoints(), *map(str, load)]
    # Not LD_LIBRARY_PATH, which the program's RPATH would override.
    return subprocess.Popen(command, env={**os.environ, "LD_PRELOAD": f"{library}/libfencelock.so.1"}, text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def figures(library: str, servers: Nodes | Redis, *load: object) -> list[int]:
    with start(library, servers, *load) as process:
        output = process.communicate()[0]
    if process.returncode != 0:
        raise SystemExit(f"the client failed: exit code {process.returncode}")
    return [int(word) for word in output.split()]


def medians(rounds: int, runs: list[Callable[[], list[int]]]) -> list[list[float]]:
    """Of each figure of each run. The runs take turns, so that a busy minute harms all."""
    results = zip(*([run() for run in runs] for _ in range(rounds)))
    return [[statistics.median(column) for column in zip(*rows)] for rows in results]


@scenario(None, seconds=1, rounds=9, against=AGAINST)
def fast_alone(options: Namespace) -> None:
    """an uncontended direct acquire of a fast lock, against a release"""
    with Redis(2) as redis:
        runs = [partial(figures, library, redis, "alone", round(options.seconds * 1000))
                for library in libraries(options).values()]
        (ours,), (theirs,) = medians(options.rounds, runs)
    print(f"p50: this tree {ours / 1000:.1f} us, release {theirs / 1000:.1f} us; ratio {ours / theirs:.2f}")


def idle_cores(options: Namespace, library: str, clients: int) -> float:
    with Redis(clients) as redis, start(library, redis, "idle", clients, options.locks) as holder:
        if holder.stdout is None or not holder.stdout.readline():
            raise SystemExit("cannot acquire the locks")
        time.sleep(0 if options.brief else RENEWAL_S)
        before = redis.cpu_seconds()
        time.sleep(options.rounds * RENEWAL_S)
        cores = (redis.cpu_seconds() - before) / (options.rounds * RENEWAL_S)
        if holder.poll() is not None:
            raise SystemExit("a lock was lost")
    return cores


@scenario(None, locks=30000, rounds=2, instances=300, against=AGAINST)
def fast_idle(options: Namespace) -> None:
    """Redis's CPU time for held fast locks, of one client and of many, against a release; a round is one renewal"""
    for clients in 1, options.instances:
        ours, theirs = (idle_cores(options, library, clients) for library in libraries(options).values())
        print(f"{clients:,} client{'s' * (clients > 1)}: this tree {ours:.1%} of a core, release {theirs:.1%}; "
              f"ratio {ours / theirs if theirs else 0:.2f}")


@scenario(None, seconds=1.5, rounds=5, clients=64, against=AGAINST)
def fast_queue(options: Namespace) -> None:
    """processes wait for one name, as in `make compare`: fast locks against strict ones, and against a release"""
    ours, theirs = libraries(options).values()
    with Redis(2 * options.clients) as redis, Nodes(3) as nodes:
        ways = {"fast": (ours, redis), "strict": (ours, nodes), "fast, release": (theirs, redis)}
        results = medians(options.rounds, [partial(figures, *way, "contend", options.clients, round(options.seconds * 1000))
                                           for way in ways.values()])
    for title, (hand_overs, longest_us) in zip(ways, results):
        print(f"{title:16}{hand_overs / options.seconds:8,.0f} hand-overs/s, longest wait {longest_us / 1000:,.0f} ms")
    fast, strict, release = results
    print(f"longest wait against strict: {fast[1] / strict[1]:.2f}; hand-overs against the release: {fast[0] / release[0]:.2f}")
