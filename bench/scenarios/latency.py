"""Latency and throughput with everything on this machine: no distance, and one disk for all nodes."""
import sys
from argparse import Namespace
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

import rig
from rig.conditions import Conditions

from . import scenario, ttl_ms_of
from .generator import Figures, Load
from .library import AGAINST, THIS_TREE, medians, programs_of
from .package_load import ALONE, PYTHON_LOCKS, Result, started
from .pairs import compare_with_release
from .servers import Nodes, Redis
from .table import (FAST_RATE, STRICT_RATE, Run, SetUp, in_turns, open_loop, print_comparison, print_medians,
                    run_together, run_unbroken, timed)

WARM_UP_IN_FLIGHT = 16
RUNS = {"seconds": 10, "rounds": 3}


def closed_loop(options: Namespace, load: Load, in_flight: int, kind: str = "closed") -> Figures:
    return run_together(timed(load, in_flight, options.seconds, kind))[0]


def measure(options: Namespace, loads: dict[str, SetUp]) -> dict[str, Figures]:
    """Compares each load with the release. Then prints and returns the medians of this tree's unbroken runs."""
    programs = programs_of(options)
    for title, set_up in loads.items():
        compare_with_release(title, options.rounds, programs, set_up)
    print("this tree, in unbroken runs")
    runs = {title: partial(run_unbroken, set_up, programs["this tree"]) for title, set_up in loads.items()}
    return dict(zip(loads, print_medians(in_turns(options.rounds, runs))))


@scenario("bench", **RUNS, parts="1,8,64,1024", daemon=False, against=AGAINST)
def saturation(options: Namespace) -> None:
    """closed loops over four connections, against a release; a part is a number of locks in flight; no TLS"""
    @contextmanager
    def set_up(in_flight: int, program: str) -> Iterator[Run]:
        with Nodes(program=program) as nodes:
            yield timed(Load(nodes, 4, ttl_ms_of(options), through=nodes.leader_first()), in_flight, options.seconds)

    counts = [int(part) for part in options.parts.split(",")]
    results = measure(options, {f"{n:,} in flight": partial(set_up, n) for n in counts})
    print(f"most locks a second: {max(figures['operations/s'] for figures in results.values()) / 2:,.0f}")
    if 1 in counts:
        floor_ms, _ = Conditions().floor_ms(5, options.seconds)
        print(f"the floor, a bare commit on a majority: p50 {floor_ms:.2f} ms; a lone acquire takes "
              f"{results['1 in flight']['p50 ms'] / floor_ms:.1f} times that")


# Many rounds: this load nearly saturates two cores, and the medians of one program's runs then differ tenfold.
@scenario("bench", seconds=4, rounds=21, instances=1200, daemon=False, against=AGAINST)
def connections(options: Namespace) -> None:
    """18,000 strict operations a second, over many connections and over four, against a release; no TLS"""
    @contextmanager
    def set_up(instances: int, program: str) -> Iterator[Run]:
        with Nodes(program=program) as nodes:
            load = Load(nodes, instances, ttl_ms_of(options), through=nodes.leader_first())
            load.run("closed", options.instances, WARM_UP_IN_FLIGHT)
            yield open_loop(load, STRICT_RATE + FAST_RATE, options.seconds)

    measure(options, {f"{n:,} connections": partial(set_up, n) for n in (options.instances, 4)})


@scenario("bench", **RUNS)
def sets(options: Namespace) -> None:
    """a set of 8 names against one lock, one at a time; no TLS"""
    with Nodes() as nodes:
        run = partial(closed_loop, options, Load(nodes, 50, ttl_ms_of(options)), 1)
        print_comparison(in_turns(options.rounds, {"set of 8": partial(run, "sets"), "one lock": run}))


@scenario("bench", **RUNS)
def python(options: Namespace) -> None:
    """a fast lock and its release from Python, against redis-py's Lock"""
    with Redis(4) as redis, ExitStack() as stack:
        # With FENCELOCK_REDIS, a fast lock does not use the endpoint.
        command = ["env", f"PYTHONPATH={rig.ROOT}/clients/python", f"LD_LIBRARY_PATH={THIS_TREE}",
                   f"FENCELOCK_REDIS={redis.address}", sys.executable, PYTHON_LOCKS, "threads"]
        clients = [stack.enter_context(started(kind, [*command, kind, redis.address])) for kind in ("fast", "redis-py")]
        runs = [partial(client.run, ALONE, options.seconds / len(clients)) for client in clients]
        ours, theirs = (Result(*figures).median_s for figures in medians(options.rounds, runs))
    print(f"{'Fencelock, fast':32} {ours * 1000:.3f} ms")
    print(f"{'redis-py':32} {theirs * 1000:.3f} ms")
    print(f"{'ratio':32} {ours / theirs:.2f}")
