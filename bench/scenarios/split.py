"""A busy prefix moves between a cluster with millions of held locks and a second cluster."""
import json
import subprocess
import time
from argparse import Namespace
from typing import Any

import rig
from rig.conditions import ENDS_WITH_US, Conditions

from . import scenario, ttl_ms_of
from .servers import Nodes
from .state import fill

WAIT_MS = 10000
ROUND_TRIPS_MS = {"near": 0, "far": 80}  # from the first cluster, the clients and the CLI to the second cluster

Figures = dict[str, dict[str, int]]  # by kind of job; see bench/load/jobs.c


def join(first: Nodes, second: Nodes, round_trip_ms: int) -> None:
    ports = Conditions(round_trip_us=1000 * round_trip_ms).distant(second.grpc_ports, second.helpers)
    endpoints = ",".join(f"127.0.0.1:{port}" for port in ports.values())
    first.tool("placement", "apply", "-", input=f"version 0\ncoordinator first\ncluster first {first.endpoints()}\n"
                                                f"cluster second {endpoints}\nprefix * first\n")


def report(jobs: Any) -> Figures:
    """About the time since the last report."""
    print(file=jobs.stdin, flush=True)
    if not (line := rig.within(jobs.stdout.readline, "the report of the jobs")):
        raise SystemExit(f"the jobs have ended: exit code {jobs.wait()}")
    return dict(json.loads(line))


def print_figures(at_rest: list[Figures], in_moves: list[Figures]) -> None:
    for kind in at_rest[0]:
        rest_ms, moves_ms = (max(figures[kind]["longest ms"] for figures in part) for part in (at_rest, in_moves))
        jobs, failures = (sum(figures[kind][key] for figures in at_rest + in_moves) for key in ("jobs", "failures"))
        print(f"  {kind}: {failures:,} of {jobs:,} jobs failed; the longest acquire took {moves_ms} ms in a move, "
              f"and {rest_ms} ms between moves")


def move_back_and_forth(options: Namespace, first: Nodes) -> None:
    wait_ms = ttl_ms_of(options, WAIT_MS)  # under --brief, a busy machine must fail no job
    patience = [f"--wait={wait_ms}ms"] * options.brief
    jobs = first.helpers.enter_context(rig.Process(
        *ENDS_WITH_US, f"{rig.BUILD}/bench/load/jobs", first.endpoints(), wait_ms, ttl_ms_of(options),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    time.sleep(options.seconds)
    report(jobs)  # they have connected
    at_rest, in_moves, durations, stayed = [], [], [], 0
    for i in range(options.moves):
        time.sleep(options.seconds)
        at_rest.append(report(jobs))
        began = time.monotonic()
        result = first.json("placement", "move", "busy/", "first" if i % 2 else "second", *patience)
        durations.append(time.monotonic() - began)
        stayed += result.get("stayed", {}).get("count", 0)
        time.sleep(options.seconds)  # the last clients follow
        in_moves.append(report(jobs))
    print(f"  {options.moves} moves took up to {max(durations):.1f} s each, and left {stayed} names behind")
    print_figures(at_rest, in_moves)
    if stayed or any(kind["failures"] for figures in at_rest + in_moves for kind in figures.values()):
        raise SystemExit("a job has failed, or a name has not moved")


@scenario("scale", locks=2000000, sessions=1000, nodes=3, moves=10, seconds=3, parts=",".join(ROUND_TRIPS_MS))
def split(options: Namespace) -> None:
    """a prefix with single locks, sets and a contended name moves to a second cluster and back"""
    for part in options.parts.split(","):
        with Nodes(options.nodes) as second, Nodes(options.nodes) as first:
            fill(options, first)
            first.converged(300)
            join(first, second, ROUND_TRIPS_MS[part])
            print(f"with a round trip of {ROUND_TRIPS_MS[part]} ms to the second cluster:")
            move_back_and_forth(options, first)
