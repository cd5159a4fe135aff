"""Five nodes with the distance and the disks of a deployment, beside the floor and a release.

The cluster is light: it has the region's rate, but few connections and no held locks. So little waits for a processor,
as on five machines."""
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from rig.conditions import CLOUD, SSD, ZONES, Conditions

from . import scenario, ttl_ms_of
from .generator import Figures, Load
from .library import AGAINST, programs_of
from .pairs import compare_with_release
from .servers import IDENTITIES, Nodes, certificates
from .table import (STRICT_RATE, Run, cell, in_turns, medians_of, open_loop, print_medians, print_ratio, run_together,
                    run_unbroken, timed)

CONNECTIONS = 25
FLOOR_S_MAX = 30
WARM_UP_S = 0.2
PARTS = ("lone", "rate", "closed")
OPTIONS = {"seconds": 10, "rounds": 3, "parts": ",".join(PARTS), "clients": 64, "plain": False, "daemon": False,
           "against": AGAINST}


@contextmanager
def set_up(options: Namespace, conditions: Conditions, certs: Any, part: str, program: str) -> Iterator[Run]:
    in_flight = options.clients if part == "closed" else 1
    with Nodes(program=program, conditions=conditions, certs=certs, has_rules=True) as nodes:
        load = Load(nodes, options.clients if part == "closed" else CONNECTIONS, ttl_ms_of(options),
                    through=nodes.leader_first())
        run_together(timed(load, in_flight, WARM_UP_S))
        if part == "rate":
            yield open_loop(load, STRICT_RATE, options.seconds)
        else:
            yield timed(load, in_flight, options.seconds)
        nodes.require_slow_disks()


def floor(options: Namespace, conditions: Conditions) -> Figures:
    p50_ms, p99_ms = conditions.floor_ms(5, min(options.seconds, FLOOR_S_MAX))
    return {"p50 ms": p50_ms, "p99 ms": p99_ms}


def print_against(title: str, figures: Figures, base: Figures, base_title: str) -> None:
    p50, p99 = (cell(figures[column] / base["p50 ms"], ".2f") for column in ("p50 ms", "p99 ms"))
    print(f"{title}: p50 {p50} and p99 {p99} times the median of {base_title}")


def play(options: Namespace, conditions: Conditions) -> None:
    titles = {"lone": "lone acquire", "rate": f"{STRICT_RATE:,} a second", "closed": f"{options.clients} clients"}
    parts, programs = options.parts.split(","), programs_of(options)
    print(f"{conditions}; {'no TLS' if options.plain else 'TLS and rules'}")
    with certificates(not options.plain, IDENTITIES[:max(CONNECTIONS, options.clients)]) as certs:
        loads = {part: partial(set_up, options, conditions, certs, part) for part in parts}
        if "closed" in parts:
            compare_with_release(titles["closed"], options.rounds, programs, loads["closed"])
        print("in unbroken runs")
        results = in_turns(options.rounds, {"floor": lambda: floor(options, conditions)} | {
            f"{titles[part]}, {name}": partial(run_unbroken, loads[part], program)
            for part in parts for name, program in programs.items() if (part, name) != ("closed", "release")})
    print_medians(results)
    medians = {title: medians_of(runs) for title, runs in results.items()}
    for title in titles.values():
        if theirs := medians.get(f"{title}, release"):
            print_ratio(medians[f"{title}, this tree"], theirs, f"{title}, ratio")
    for name in programs:
        lone, rate = (f"{titles[part]}, {name}" for part in ("lone", "rate"))
        if lone in medians:
            print_against(lone, medians[lone], medians["floor"], "the floor")
        if lone in medians and rate in medians:
            print_against(rate, medians[rate], medians[lone], "a lone acquire")


@scenario("bench", **OPTIONS)
def zones(options: Namespace) -> None:
    """three zones: a lone acquire, the region's strict rate and a closed loop, against the floor and a release"""
    play(options, ZONES)


@scenario("bench", **OPTIONS)
def ssd(options: Namespace) -> None:
    """`zones` with less distance, and on good SSDs"""
    play(options, SSD)


@scenario("bench", **OPTIONS, stall_every=CLOUD.stall_every)
def cloud(options: Namespace) -> None:
    """`zones` with more distance, and on bad disks: their syncs are slow and uneven, and some stall"""
    play(options, CLOUD._replace(stall_every=options.stall_every))
