"""The figures that size a Redis server: its cost at several rates, its peak rate, and the renewals of held locks."""
import subprocess
import time
from argparse import Namespace
from functools import partial

from rig.conditions import ENDS_WITH_US, PROGRAMS

from . import scenario, ttl_ms_of
from .generator import Figures, Load
from .held_locks import LOCKS_PER_HOLDER
from .region import COSTS, with_cpu_per_lock
from .servers import IDENTITIES, Redis, certificates
from .table import FAST_RATE, Run, in_turns, open_loop, play_runs, print_medians, timed

SHARES_OF_A_REGION = (0.25, 0.5, 1, 1.5)
RENEWAL_S = 10 / 3  # bench/load/idle.c has a TTL of 10 s


def measure(run: Run) -> Figures:
    return with_cpu_per_lock(*play_runs(run))


def idle_cores(options: Namespace, clients: int) -> float:
    """Redis's CPU time for the renewals of held locks. A round is one renewal."""
    with Redis(clients) as redis:
        command = [*ENDS_WITH_US, f"{PROGRAMS}/idle", redis.endpoints(), str(clients), str(options.locks)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            if holder.stdout is None or not holder.stdout.readline():
                raise SystemExit("cannot acquire the locks")
            # Until the batches have formed, and then to a time between two of them.
            time.sleep(0 if options.brief else 1.75 * RENEWAL_S)
            before = redis.cpu_seconds()
            time.sleep(options.rounds * RENEWAL_S)
            cores = (redis.cpu_seconds() - before) / (options.rounds * RENEWAL_S)
            if holder.poll() is not None:
                raise SystemExit("a lock was lost")
    return float(cores)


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
    cores = idle_cores(options, max(1, options.locks // LOCKS_PER_HOLDER))
    print(f"renewals of {options.locks:,} held locks with a TTL of 10 s, without TLS: {cores:.2f} cores, "
          f"or {cores * 1e6 / options.locks:.2f} for a million")
