"""What the whole load of a region costs one node and one Redis, against a release."""
import math
import statistics
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from rig.conditions import ZONES, Conditions
from rig.machine import usable_cores

from . import TTL_MS, scenario, ttl_ms_of
from .generator import Figures, Load
from .library import AGAINST, DAEMON, GENERATOR, programs_of
from .pairs import compare_with_release
from .servers import IDENTITIES, Nodes, Redis, certificates
from .table import (FAST_RATE, STRICT_RATE, Run, in_turns, open_loop, play_runs, print_comparison, print_medians,
                    print_run, run_together)

BOTH_TIERS_CORES = 2.5  # five nodes, Redis, and both generators
HOLD_IN_FLIGHT = 4096
SETTLING_S = 10
REDIS_S = 10  # Redis has no snapshots to wait for
COSTS = {"operations/s": ",.0f", "p50 ms": ".2f", "p99 ms": ".2f", "CPU us/lock": ".1f", "server cores": ".2f"}
# A follower's figures are means. "snapshot cores" is what each node's children take beside its own share.
# "wait/work" is the time that the nodes' event loops wait for a processor, divided by the time that they run.
NODE_COSTS = COSTS | {"longest ms": ".1f", "snapshots": ".0f", "longest fork ms": ".1f", "wait/work": ".2f",
                      "leader cores": ".2f", "follower cores": ".2f", "snapshot cores": ".3f", "leader MiB": ",.0f",
                      "follower MiB": ",.0f"}
REDIS_COSTS = COSTS | {"Redis MiB": ",.0f"}


def conditions_of(options: Namespace) -> Conditions:
    if options.local:
        return Conditions()
    return Conditions(ZONES.round_trip_us * options.slow_motion,
                      tuple(us * options.slow_motion for us in ZONES.sync_us))


def settle(nodes: Nodes, run: Run) -> None:
    """Plays the load unmeasured, until the snapshots that the fill has caused are written."""
    play_runs(run)
    while any(map(nodes.is_saving, nodes.nodes)):
        play_runs(run)


@contextmanager
def strict_run(options: Namespace, certs: Any, daemon: str) -> Iterator[tuple[Nodes, Run]]:
    with Nodes(program=daemon, conditions=conditions_of(options), certs=certs, has_rules=True) as nodes:
        load = Load(nodes, options.instances, ttl_ms_of(options, TTL_MS * options.slow_motion),
                    through=nodes.leader_first())
        if options.held:
            load.run("hold", options.held, HOLD_IN_FLIGHT)
        rate = max(2, STRICT_RATE // options.slow_motion)
        settle(nodes, open_loop(load, rate, min(options.seconds, SETTLING_S)))
        yield nodes, open_loop(load, rate, options.seconds)
        nodes.require_slow_disks()


@contextmanager
def fast_run(options: Namespace, certs: Any, generator: str) -> Iterator[tuple[Redis, Run]]:
    with Redis(options.instances, certs) as redis:
        load = Load(redis, options.instances, ttl_ms_of(options), program=generator)
        yield redis, open_loop(load, FAST_RATE, options.seconds)


def with_cpu_per_lock(figures: Figures) -> Figures:
    return figures | {"CPU us/lock": 1e6 * figures["server cores"] * figures["seconds"] / figures["grants"]}


def measure_nodes(options: Namespace, certs: Any, daemon: str) -> Figures:
    with strict_run(options, certs, daemon) as (nodes, run):
        leader, *followers = nodes.leader_first()
        before = {i: nodes.cpu_seconds_of(i) for i in nodes.nodes}
        earlier_forks = {i: len(nodes.forks_ms(i)) for i in nodes.nodes}
        loops_before = nodes.loop_seconds()
        figures, = run_together(run)
        work, wait = (now - then for now, then in zip(nodes.loop_seconds(), loops_before))
        forks_ms = [ms for i, earlier in earlier_forks.items() for ms in nodes.forks_ms(i)[earlier:]]
        own, children = ({i: nodes.cpu_seconds_of(i)[part] - before[i][part] for i in nodes.nodes} for part in (0, 1))
        if nodes.leader() != leader and not options.brief:
            raise SystemExit("the leader changed during the run: the machine is too busy")
        # These times include the pauses around the run, so only their shares count.
        cores = {i: figures["server cores"] * own[i] / (sum(own.values()) or 1) for i in own}
        return with_cpu_per_lock(figures) | {
            "longest ms": figures["grants max ms"], "snapshots": len(forks_ms),
            "longest fork ms": max(forks_ms, default=math.nan), "wait/work": wait / (work or math.nan),
            "leader cores": cores[leader], "follower cores": statistics.mean(cores[i] for i in followers),
            "snapshot cores": statistics.mean(children.values()) / figures["seconds"],
            "leader MiB": nodes.resident_kb(leader) / 1024,
            "follower MiB": statistics.mean(map(nodes.resident_kb, followers)) / 1024}


def measure_redis(options: Namespace, certs: Any, generator: str) -> Figures:
    with fast_run(options, certs, generator) as (redis, run):
        figures, = run_together(run)
        return with_cpu_per_lock(figures) | {"Redis MiB": int(redis.info("used_memory_rss")) / 2**20}


def play_strict(options: Namespace, certs: Any) -> None:
    print(f"five nodes, {options.held:,} held locks; {conditions_of(options)}")
    if options.slow_motion > 1:
        print(f"slow motion: divide the latencies by {options.slow_motion}")
    runs = {f"strict, {name}": partial(measure_nodes, options, certs, daemon)
            for name, daemon in programs_of(options).items()}
    print_comparison(in_turns(options.rounds, runs), NODE_COSTS)


def play_fast(options: Namespace, certs: Any) -> None:
    """The scripts that Redis runs are part of the generator, as they are of each client."""
    options = Namespace(**vars(options) | {"seconds": min(options.seconds, REDIS_S)})

    @contextmanager
    def set_up(generator: str) -> Iterator[Run]:
        with fast_run(options, certs, generator) as (_, run):
            yield run

    generators = programs_of(options, GENERATOR)
    compare_with_release("one Redis", options.rounds, generators, set_up)
    print("one Redis, in unbroken runs")
    runs = {"fast, this tree": partial(measure_redis, options, certs, generators["this tree"])}
    print_medians(in_turns(options.rounds, runs), REDIS_COSTS)


def play_together(options: Namespace, certs: Any) -> None:
    if usable_cores() < BOTH_TIERS_CORES and not options.brief:
        print(f"both tiers together are not measured: with their generators they need {BOTH_TIERS_CORES} cores, "
              f"and this machine has {usable_cores():g}")
        return
    daemon, generator = (programs_of(options, program)["this tree"] for program in (DAEMON, GENERATOR))
    results: dict[str, list[Figures]] = {"together: strict": [], "together: fast": []}
    with strict_run(options, certs, daemon) as (_, strict), fast_run(options, certs, generator) as (_, fast):
        for _ in range(options.rounds):
            for title, figures in zip(results, run_together(strict, fast)):
                results[title].append(with_cpu_per_lock(figures))
                print_run(title, figures)
    print_medians(results, COSTS)


PARTS = {"strict": play_strict, "fast": play_fast, "together": play_together}


@scenario("bench", seconds=180, rounds=1, parts=",".join(PARTS), instances=1200, held=2000000, slow_motion=1,
          plain=False, local=False, daemon=False, against=AGAINST)
def region(options: Namespace) -> None:
    """the steady load of a region: latency, CPU time and memory of the nodes and of one Redis, against a release"""
    print(f"{options.instances:,} connections to each tier, "
          f"{'no TLS' if options.plain else 'TLS, 150 identities with rules'}")
    with certificates(not options.plain, IDENTITIES) as certs:
        for part in options.parts.split(","):
            PARTS[part](options, certs)
