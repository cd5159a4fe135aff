"""The fast tier of this libfencelock against that of a release."""
import time
from argparse import Namespace
from functools import partial

from . import scenario
from .library import AGAINST, figures, libraries, medians, start
from .servers import Nodes, Redis

RENEWAL_S = 10 / 3  # bench/load/library.c has a TTL of 10 s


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
    return float(cores)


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
        load = "contend", options.clients, round(options.seconds * 1000)
        results = medians(options.rounds, [partial(figures, *way, *load) for way in ways.values()])
    for title, (hand_overs, longest_us) in zip(ways, results):
        print(f"{title:16}{hand_overs / options.seconds:8,.0f} hand-overs/s, longest wait {longest_us / 1000:,.0f} ms")
    fast, strict, release = results
    print(f"longest wait against strict: {fast[1] / strict[1]:.2f}; "
          f"hand-overs against the release: {fast[0] / release[0]:.2f}")
