"""Sets up the fast tier of `region`: its primaries, their clients, and the locks that stay held."""
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from rig.conditions import Conditions

from . import TTL_MS, ttl_ms_of
from .generator import CONNECTING_AT_ONCE_TLS, Load
from .held_locks import LOCKS_PER_HOLDER, held_locks
from .library import GENERATOR, NO_RELEASE, THIS_TREE, libraries, programs_of
from .servers import Primaries
from .table import FAST_RATE, Run, open_loop, play_runs

PRIMARIES = 2  # of a region
WARM_UP_S = 1  # Redis has shrunk the buffers of the connections that were idle during the set-up
CONNECTING_PASSES_MAX = 64


class Clients(NamedTuple):
    """Both programs contain src/fast, with the scripts that Redis runs."""
    generator: str
    library: str | None = None  # the directory of the libfencelock that renews the held locks; None: none are held
    tier: str = "fast"  # or "bare"


def clients_of(options: Namespace) -> dict[str, Clients]:
    """Of this tree, and of the release if there is one."""
    directories = {"this tree": THIS_TREE} if options.against == NO_RELEASE else libraries(options)
    return {name: Clients(generator, directories[name]) for name, generator in programs_of(options, GENERATOR).items()}


def connect_to_all(load: Load, primaries: Primaries) -> None:
    """A client connects to a primary when one of its names first hashes there. No handshake may fall into the run."""
    for _ in range(CONNECTING_PASSES_MAX):
        if min(primaries.connections()) >= load.sessions:
            return
        load.run("closed", load.sessions, CONNECTING_AT_ONCE_TLS)
    raise SystemExit(f"each primary needs {load.sessions} connections, but they have {primaries.connections()}")


@contextmanager
def fast_run(options: Namespace, certs: Any, clients: Clients, count: int = 1,
             round_trip_us: int = 0) -> Iterator[tuple[Primaries, Run]]:
    """`count` of the region's primaries. Each has all connections, and its share of the rate."""
    ttl_ms = ttl_ms_of(options, TTL_MS * options.slow_motion)
    rate = max(2, FAST_RATE * count // PRIMARIES // options.slow_motion)
    locks = options.held_fast if clients.library else 0
    distance = Conditions(round_trip_us).slowed(options.slow_motion)
    with Primaries(count, options.instances + locks // LOCKS_PER_HOLDER, certs, distance, clients.tier) as primaries:
        load = Load(primaries, options.instances, ttl_ms, program=clients.generator)
        connect_to_all(load, primaries)
        with held_locks(primaries, clients.library or THIS_TREE, locks, ttl_ms, is_paced=not options.brief):
            play_runs(open_loop(load, rate, min(options.seconds, WARM_UP_S * options.slow_motion)))
            yield primaries, open_loop(load, rate, options.seconds)
