"""What the renewals of one client's fast locks cost that client, Redis and the other clients."""
import subprocess
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import rig
from rig.conditions import ENDS_WITH_US, PROGRAMS

from . import TTL_MS, scenario, ttl_ms_of
from .fast_tier import clients_of
from .generator import Figures, Load, ToolLoad
from .held_locks import await_locks, environment_of, fill_ms_of
from .library import AGAINST, THIS_TREE, programs_of
from .servers import Nodes, Redis
from .table import Run, in_turns, open_loop, play_runs, print_medians

THROUGH_GATEWAY = "gateway"  # in place of Redis's address
OTHER_CLIENTS = 20
COLUMNS = {"p50 ms": ".2f", "p99 ms": ".2f", "p99 ms through the gateway": ".2f", "server cores": ".3f",
           "holder cores": ".3f"}


@contextmanager
def one_holder(options: Namespace, library: str, servers: str, fill_ms: int = 0,
               endpoints: str = "") -> Iterator[rig.Process]:
    with rig.Process(*ENDS_WITH_US, f"{PROGRAMS}/idle", f"--ttl-ms={ttl_ms_of(options)}", f"--fill-ms={fill_ms}",
                     servers, 1, options.locks, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                     env=environment_of(library, None) | {"FENCELOCK_ENDPOINTS": endpoints}) as holder:
        await_locks(holder, library)
        yield holder
        if holder.poll() is not None:
            raise SystemExit("a held fast lock was lost")


def play_beside(holder: rig.Process, others: Run) -> Figures:
    before_s, began = rig.cpu_seconds(holder.pid), time.monotonic()
    [figures] = play_runs(others)
    return figures | {"holder cores": (rig.cpu_seconds(holder.pid) - before_s) / (time.monotonic() - began)}


def measure(options: Namespace, part: str, library: str, daemon: str) -> Figures:
    """Begins right after the fill, so that the first renewals count."""
    with Redis(OTHER_CLIENTS) as redis:
        others = open_loop(Load(redis, OTHER_CLIENTS, ttl_ms_of(options)), 2 * options.rate, options.seconds)
        if part != "gateway":
            fill_ms = fill_ms_of(options.locks, TTL_MS) if part == "all-ages" and not options.brief else 0
            with one_holder(options, library, redis.endpoints(), fill_ms) as holder:
                return play_beside(holder, others)
        with Nodes(1, program=daemon, options=["--redis", redis.endpoints()]) as node:
            node.client_settings["FENCELOCK_REDIS"] = THROUGH_GATEWAY
            with one_holder(options, library, THROUGH_GATEWAY, endpoints=node.endpoints()) as holder:
                neighbours = ToolLoad(node, options.seconds, "--tier=fast", "--rate", 2 * options.rate)
                return play_beside(holder, others) | {"p99 ms through the gateway": neighbours.finish()["p99 ms"]}


@scenario(None, seconds=10, rounds=3, parts="all-ages,at-once,gateway", locks=30000, rate=500, daemon=False,
          against=AGAINST)
def renewals(options: Namespace) -> None:
    """the latency of other clients while one renews many fast locks, against a release; no TLS"""
    daemons = programs_of(options)
    runs = {f"{part}, {name}": partial(measure, options, part, clients.library or THIS_TREE, daemons[name])
            for part in options.parts.split(",") for name, clients in clients_of(options).items()}
    print_medians(in_turns(options.rounds, runs), COLUMNS, has_ranges=True)
