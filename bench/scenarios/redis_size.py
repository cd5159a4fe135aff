"""The figures that size a Redis server: its cost at several rates, its peak rate, and the renewals of held locks."""
from argparse import Namespace
from functools import partial

from . import scenario, ttl_ms_of
from .fast_tier import idle_cores
from .generator import Figures, Load
from .library import THIS_TREE
from .region import COSTS, with_cpu_per_lock
from .servers import IDENTITIES, Redis, certificates
from .table import FAST_RATE, Run, in_turns, open_loop, play_runs, print_medians, timed

SHARES_OF_A_REGION = (0.25, 0.5, 1, 1.5)
LOCKS_PER_HOLDER = 1000


def measure(run: Run) -> Figures:
    return with_cpu_per_lock(*play_runs(run))


@scenario("bench", seconds=3, rounds=3, instances=1200, locks=100000, plain=False)
def redis_size(options: Namespace) -> None:
    """the CPU time of one Redis at several rates and at its peak, and for held fast locks"""
    with certificates(not options.plain, IDENTITIES) as certs, Redis(options.instances, certs) as redis:
        load = Load(redis, options.instances, ttl_ms_of(options))
        rates = (round(FAST_RATE * share) for share in SHARES_OF_A_REGION)
        runs = {f"{rate // 2:,} locks/s": open_loop(load, rate, options.seconds) for rate in rates}
        runs["peak"] = timed(load, max(1, options.instances // 4), options.seconds)
        results = in_turns(options.rounds, {title: partial(measure, run) for title, run in runs.items()})
    print_medians(results, COSTS | {"generator cores": ".2f"})
    cores = idle_cores(options, THIS_TREE, "fast", max(1, options.locks // LOCKS_PER_HOLDER))
    print(f"renewals of {options.locks:,} held locks with a TTL of 10 s, without TLS: {cores:.2f} cores, "
          f"or {cores * 1e6 / options.locks:.2f} for a million")
