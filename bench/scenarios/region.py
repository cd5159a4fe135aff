"""What the whole load of a region costs its nodes and its Redis primaries, against a release."""
import math
import statistics
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Any

from rig.conditions import REGION, RELAY, Conditions
from rig.machine import usable_cores

from . import TTL_MS, scenario, ttl_ms_of
from .fast_tier import OUR_CLIENTS, PRIMARIES, Clients, clients_of, design_run, fast_run
from .generator import Figures, Load
from .held_locks import LARGE_HOLDER_SHARE
from .library import AGAINST, GENERATOR, programs_of
from .pairs import compare_with_release
from .servers import IDENTITIES, Nodes, Primaries, certificates
from .slow_motion import Trial, play_trial, print_simulation, smallest_factor
from .speed import with_speed
from .table import (FAST_RATE, STRICT_RATE, Run, in_turns, open_loop, play_runs, print_medians, print_ratio, print_run,
                    run_together)

BOTH_TIERS_CORES = 2.5  # at least, in real time: five nodes, Redis, and both generators
TIERS = ("strict", "fast")
TRIAL_S = 5  # is slowed too: the wait for the last lock must stay too short to lower the rate
HOLD_IN_FLIGHT = 4096
SETTLING_S = 10
FLOOR_S = 2
RENEWALS_PER_TTL = 3
REDIS_S = 10  # Redis has no snapshots to wait for, and renews each held lock three times
COSTS = {"operations/s": ",.0f", "p50 ms": ".2f", "p99 ms": ".2f", "CPU us/lock": ".1f", "server cores": ".2f"}
SPEED = {"speed": ".0f"}
# "floor ms" is the median of a bare commit, measured right after the run.
# A follower's figures are means. "snapshot cores" is what each node's children take beside its own share.
# "wait/work" is the time that the nodes' event loops wait for a processor, divided by the time that they run.
NODE_COSTS = COSTS | {"longest ms": ".1f", "snapshots": ".0f", "longest fork ms": ".1f", "wait/work": ".2f",
                      "leader cores": ".2f", "follower cores": ".2f", "snapshot cores": ".3f", "leader MiB": ",.0f",
                      "follower MiB": ",.0f", "floor ms": ".2f", "p99/floor": ".2f"} | SPEED
REDIS_COSTS = COSTS | {"Redis MiB": ",.0f"} | SPEED

RedisSetUp = Callable[..., AbstractContextManager[tuple[Primaries, Run]]]  # design_run() or fast_run()


def changed(options: Namespace, **changes: object) -> Namespace:
    return Namespace(**vars(options) | changes)


def conditions_of(options: Namespace) -> Conditions:
    return Conditions() if options.local else REGION.slowed(options.slow_motion)


def settle(nodes: Nodes, run: Run) -> None:
    """Plays the load unmeasured, until the snapshots that the fill has caused are written."""
    play_runs(run)
    while any(map(nodes.is_saving, nodes.nodes)):
        play_runs(run)


@contextmanager
def strict_run(options: Namespace, certs: Any, daemon: str, relay: str = RELAY,
               has_document: bool = False) -> Iterator[tuple[Nodes, Run]]:
    """`has_document`: the rules move into the access document, which also gives each team quotas."""
    conditions = conditions_of(options)._replace(relay=relay)
    with Nodes(program=daemon, conditions=conditions, certs=certs, has_rules=True) as nodes:
        if has_document:
            nodes.tool("access", "import")
            nodes.tool("team", "limit", "*", "holds=1000000", "sessions=1000")
        load = Load(nodes, options.instances, ttl_ms_of(options, TTL_MS * options.slow_motion),
                    through=nodes.leader_first())
        if options.held:
            load.run("hold", options.held, HOLD_IN_FLIGHT)
        rate = max(2, STRICT_RATE // options.slow_motion)
        settle(nodes, open_loop(load, rate, min(options.seconds, SETTLING_S)))
        yield nodes, open_loop(load, rate, options.seconds)
        nodes.require_slow_disks()


@contextmanager
def both_runs(options: Namespace, certs: Any, daemon: str, clients: Clients) -> Iterator[tuple[Run, Run]]:
    """The nodes are filled first: that takes all processors, and would bunch the renewals of fast locks."""
    with strict_run(options, certs, daemon) as (_, strict), fast_run(options, certs, clients, PRIMARIES) as (_, fast):
        yield strict, fast


def with_cpu_per_lock(figures: Figures) -> Figures:
    return figures | {"CPU us/lock": 1e6 * figures["server cores"] * figures["seconds"] / figures["grants"]}


def measure_costs(options: Namespace, nodes: Nodes, run: Run) -> Figures:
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


def measure_strict(options: Namespace, nodes: Nodes, run: Run) -> Figures:
    figures, = with_speed(run.seconds, lambda: [measure_costs(options, nodes, run)])
    floor_ms, _ = nodes.conditions.floor_ms(len(nodes.nodes), min(run.seconds, FLOOR_S))
    return figures | {"floor ms": floor_ms, "p99/floor": figures["p99 ms"] / floor_ms}


def measure_nodes(options: Namespace, certs: Any, daemon: str) -> Figures:
    with strict_run(options, certs, daemon) as (nodes, run):
        return measure_strict(options, nodes, run)


def measure_primary(primaries: Primaries, run: Run) -> Figures:
    figures, = with_speed(run.seconds, partial(run_together, run))
    return with_cpu_per_lock(figures) | {"Redis MiB": int(primaries.servers[0].info("used_memory_rss")) / 2**20}


def measure_redis(set_up: RedisSetUp, options: Namespace, certs: Any, clients: Clients, round_trip_us: int) -> Figures:
    with set_up(options, certs, clients, round_trip_us=round_trip_us) as (primaries, run):
        return measure_primary(primaries, run)


def measure_both(options: Namespace, certs: Any, daemon: str, clients: Clients) -> dict[str, Figures]:
    with both_runs(options, certs, daemon, clients) as runs:
        return dict(zip(TIERS, map(with_cpu_per_lock, with_speed(options.seconds, partial(run_together, *runs)))))


def fitting_factor(options: Namespace, certs: Any, daemon: str, clients: Clients) -> int:
    """The trials hold no strict locks, which take long to acquire and need no renewals of their own."""
    def try_factor(factor: int) -> Trial:
        trial = changed(options, slow_motion=factor, held=0, seconds=TRIAL_S * factor)
        with both_runs(trial, certs, daemon, clients) as runs:
            return play_trial(*runs)

    least: int = math.ceil(BOTH_TIERS_CORES / usable_cores())
    return least if options.brief else smallest_factor(least, try_factor)


def describe_nodes(options: Namespace) -> str:
    return f"five nodes, {options.held:,} held locks; {conditions_of(options)}"


def stress_multiple(held_fast: int) -> float:
    """The operations of a primary that also renews this many locks, as a multiple of the design's load."""
    return 1 + (held_fast * RENEWALS_PER_TTL * 1000 / TTL_MS) / (FAST_RATE / PRIMARIES)


def describe_primary(options: Namespace) -> str:
    return (f"all connections, its share of the rate, and {options.held_fast:,} held locks, "
            f"of which one client has {options.held_fast * LARGE_HOLDER_SHARE:,.0f}; "
            f"with their renewals, that is {stress_multiple(options.held_fast):.1f} times the design's load")


def print_results(options: Namespace, results: dict[str, list[Figures]], columns: dict[str, str]) -> None:
    medians = dict(zip(results, print_medians(results, columns, has_ranges=True)))
    for title, theirs in medians.items():
        if title.endswith("release"):
            print_ratio(medians[title.replace("release", "this tree")], theirs, title.replace("release", "ratio"))
    if options.slow_motion > 1:
        print_simulation(results, options.slow_motion)
        if options.local:
            print(f"--local does not slow the disk, so the simulated disk is {options.slow_motion} times as fast too")


def play_strict(options: Namespace, certs: Any) -> None:
    options = changed(options, slow_motion=options.slow_motion or 1)
    print(describe_nodes(options))
    runs = {f"strict, {name}": partial(measure_nodes, options, certs, daemon)
            for name, daemon in programs_of(options).items()}
    print_results(options, in_turns(options.rounds, runs), NODE_COSTS)


def redis_options(options: Namespace) -> Namespace:
    factor = options.slow_motion or 1
    return changed(options, slow_motion=factor, seconds=min(options.seconds, REDIS_S * factor))


def play_primary(set_up: RedisSetUp, part: str, options: Namespace, certs: Any, builds: dict[str, Clients]) -> None:
    """Primaries share nothing in a deployment, not even a core, so one stands for all."""
    print("the floor is a bare SET NX lock, without held locks")
    builds = builds | {"floor": OUR_CLIENTS._replace(tier="bare")}
    distant = {} if options.local else {f"{part}, {REGION.round_trip_us / 1000:g} ms away": REGION.round_trip_us}
    runs = {f"{place}, {name}": partial(measure_redis, set_up, options, certs, clients, round_trip_us)
            for place, round_trip_us in ({part: 0} | distant).items() for name, clients in builds.items()}
    print_results(options, in_turns(options.rounds, runs), REDIS_COSTS)


def play_fast(options: Namespace, certs: Any) -> None:
    options = redis_options(options)

    @contextmanager
    def set_up(generator: str) -> Iterator[Run]:
        """The arrivals are even, because the generators of older releases have no random ones."""
        with design_run(options, certs, Clients(generator)) as (_, run):
            yield run._replace(kind="open")

    title = f"one of {PRIMARIES} primaries at the design's load"
    compare_with_release(title, options.rounds, programs_of(options, GENERATOR), set_up)
    print(f"{title}, in unbroken runs: random arrivals, an append-only file and ACL rules")
    play_primary(design_run, "fast", options, certs, {"this tree": OUR_CLIENTS})


def play_stress(options: Namespace, certs: Any) -> None:
    options = redis_options(options)
    print(f"a stress test of one of {PRIMARIES} primaries: it has {describe_primary(options)}")
    play_primary(fast_run, "stress", options, certs, clients_of(options))


def play_together(options: Namespace, certs: Any) -> None:
    def print_tiers(name: str, both: dict[str, Figures]) -> None:
        for tier, figures in both.items():
            print_run(f"together: {tier}, {name}", figures)

    daemons, clients = programs_of(options), clients_of(options)
    factor = options.slow_motion or fitting_factor(options, certs, daemons["this tree"], clients["this tree"])
    options = changed(options, slow_motion=factor)
    print(f"both tiers together, in {f'slow motion by {factor}' if factor > 1 else 'real time'}",
          describe_nodes(options), f"{PRIMARIES} primaries without distance: each has {describe_primary(options)}",
          sep="\n")
    runs = {name: partial(measure_both, options, certs, daemons[name], clients[name]) for name in daemons}
    results = in_turns(options.rounds, runs, print_tiers)
    print_results(options, {f"together: {tier}, {name}": [both[tier] for both in rounds]
                            for tier in TIERS for name, rounds in results.items()}, COSTS | SPEED)


PARTS = {"strict": play_strict, "fast": play_fast, "stress": play_stress, "together": play_together}


@scenario("bench", seconds=180, rounds=1, parts=",".join(PARTS), instances=1200, held=2000000, held_fast=100000,
          slow_motion=False, plain=False, local=False, daemon=False, against=AGAINST)
def region(options: Namespace) -> None:
    """the steady load of a region: latency, CPU time and memory of the nodes and of Redis, against a release"""
    print(f"{options.instances:,} connections to each tier, "
          f"{'no TLS' if options.plain else 'TLS, 150 identities with rules'}")
    with certificates(not options.plain, IDENTITIES) as certs:
        for part in options.parts.split(","):
            PARTS[part](options, certs)
