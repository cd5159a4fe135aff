"""The fast tier: this libfencelock against that of a release, and on several Redis servers."""
import os
import signal
import subprocess
import time
from argparse import Namespace
from contextlib import ExitStack, suppress
from functools import partial

import rig
from rig.conditions import ENDS_WITH_US, ZONES
from rig.redis_deployments import replicate

from . import scenario
from .library import AGAINST, THIS_TREE, figures, finish, libraries, medians, start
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


def gateway_lock_us(options: Namespace, library: str, gateway: Nodes) -> list[float]:
    locks, _ = finish(start(library, gateway, "paced", 0, round(options.seconds * 1000), kind="gateway"))
    return [options.seconds * 1e6 / locks]


@scenario(None, seconds=1, rounds=5, against=AGAINST)
def gateway_alone(options: Namespace) -> None:
    """a fast lock and its release through a gateway, with Redis in another zone, against a release"""
    with ExitStack() as stack:
        runs = []
        for library in libraries(options).values():
            redis = stack.enter_context(Redis(2))
            port, = ZONES.distant({0: redis.port}, stack).values()
            gateway = Nodes(1, f"{library}/../../bin/fencelockd", options=["--redis", f"127.0.0.1:{port}"])
            runs.append(partial(gateway_lock_us, options, library, stack.enter_context(gateway)))
        (ours,), (theirs,) = medians(options.rounds, runs)
    print(f"mean: this tree {ours:,.0f} us, release {theirs:,.0f} us; ratio {ours / theirs:.2f}")


def idle_cores(options: Namespace, library: str, kind: str, clients: int) -> float:
    with Redis(clients) as redis, ExitStack() as stack:
        servers: Nodes | Redis = redis
        if kind == "gateway":
            daemon = f"{library}/../../bin/fencelockd"
            servers = stack.enter_context(Nodes(1, daemon, options=["--redis", redis.address]))
        holder = stack.enter_context(start(library, servers, "idle", clients, options.locks, kind=kind))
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


def compare_idle(options: Namespace, kind: str) -> None:
    for clients in 1, options.instances:
        ours, theirs = (idle_cores(options, library, kind, clients) for library in libraries(options).values())
        print(f"{clients:,} client{'s' * (clients > 1)}: this tree {ours:.2%} of a core, release {theirs:.2%}; "
              f"ratio {ours / theirs:.2f}")


@scenario(None, locks=30000, rounds=2, instances=300, against=AGAINST)
def fast_idle(options: Namespace) -> None:
    """Redis's CPU time for held fast locks, of one client and of many, against a release; a round is one renewal"""
    compare_idle(options, "fast")


@scenario(None, locks=30000, rounds=2, instances=300, against=AGAINST)
def gateway_idle(options: Namespace) -> None:
    """`fast-idle` through a gateway, against the gateway of a release"""
    compare_idle(options, "gateway")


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


@scenario(None, seconds=1, rounds=5)
def fast_cluster(options: Namespace) -> None:
    """an uncontended direct acquire on a Redis Cluster, against one primary"""
    with Redis(2) as redis, rig.RedisCluster(kind=partial(Redis, 10)) as cluster:
        runs = [partial(figures, THIS_TREE, server, "alone", round(options.seconds * 1000))
                for server in (cluster.primaries[0], redis)]
        (clustered,), (alone,) = medians(options.rounds, runs)
    print(f"p50: cluster {clustered / 1000:.1f} us, one primary {alone / 1000:.1f} us; ratio {clustered / alone:.2f}")


def time_next_grant(title: str, replica: rig.Redis, servers: str, settings: dict[str, str]) -> None:
    variables = {f"FENCELOCK_REDIS_{name.upper()}": value for name, value in settings.items()}
    variables |= {"FENCELOCK_REDIS": servers, "FENCELOCK_ENDPOINTS": rig.free_address()}
    with rig.Process(*ENDS_WITH_US, rig.TOOL, "run", "alone", "--tier=fast", "--wait=1m", "--", "echo",
                     env=os.environ | variables, stdout=subprocess.PIPE) as waiter:
        with suppress(EOFError, ConnectionError):  # Sentinel ends all connections with the promotion
            while replica("ROLE")[0] != "master" and waiter.poll() is None:
                time.sleep(0.005)
        promoted = time.monotonic()
        if not waiter.stdout.readline():
            raise SystemExit(f"{title}: no lock was granted")
        print(f"{title}: granted {time.monotonic() - promoted:.2f} s after the promotion")
        waiter.wait()


@scenario(None)
def fast_failover(_options: Namespace) -> None:
    """the time from the promotion of a Redis replica to the next fast lock"""
    for stop in signal.SIGKILL, signal.SIGSTOP:
        with rig.RedisCluster(has_replicas=True, node_timeout_ms=3000, kind=partial(Redis, 10)) as cluster:
            figures(THIS_TREE, cluster.primaries[0], "alone", 100)
            primary = next(node for node in cluster.primaries if node("DBSIZE"))  # it has the token of `alone`
            replicate(primary, cluster.replicas[primary])
            primary.signal(stop)
            time_next_grant(f"Redis Cluster, {stop.name}", cluster.replicas[primary], cluster.addresses, {})
    with rig.Monitored() as monitored:
        monitored.kill_primary()
        time_next_grant("Sentinel with passwords and TLS, SIGKILL", monitored.replica, "shard", monitored.settings)
