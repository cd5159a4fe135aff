"""A benchmark, not a test: a Redis Cluster against one primary, and the time from a promotion to the next grant.

    tests/python tests/fast/measure.py    # FENCELOCK_REDIS_SERVER=valkey-server for Valkey
"""
import contextlib
import json
import os
import signal
import statistics
import subprocess
import time

from fast.actor import Actor
from rig import TOOL, Bed, Monitored, Redis, RedisCluster
from rig.redis_deployments import replicate


def acquire_p50(bed, address):
    command = [TOOL, "bench", "--tier", "fast", "--clients", "1", "--connections", "1", "--seconds", "2", "--json"]
    environment = {**os.environ, "FENCELOCK_ENDPOINTS": bed.endpoints(), "FENCELOCK_REDIS": address}
    return json.loads(subprocess.check_output(command, env=environment))["acquire"]["p50_us"] / 1000


def compare_latency():
    with Bed(nodes=1) as bed, Redis() as one, RedisCluster() as cluster:
        rounds = [(acquire_p50(bed, one.address), acquire_p50(bed, cluster.address)) for _ in range(5)]
    alone, clustered = map(statistics.median, zip(*rounds))
    print(f"acquire p50: {alone:.3f} ms on one primary, {clustered:.3f} ms on a cluster: {clustered / alone:.2f} times")


def time_next_grant(what, actor, replica):
    actor.tell("acquire L 60000")
    give_up = time.monotonic() + 60
    with contextlib.suppress(EOFError, ConnectionError):  # Sentinel ends all connections with the promotion
        while replica("ROLE")[0] != "master" and time.monotonic() < give_up:
            time.sleep(0.005)
    promoted = time.monotonic()
    actor.hear("L", "granted")
    print(f"{what}: granted {time.monotonic() - promoted:.2f} s after the promotion")


def fail_cluster(number):
    with RedisCluster(has_replicas=True, node_timeout_ms=3000) as cluster, Actor(cluster.address, 10000) as actor:
        actor.acquire("L")
        primary = cluster.find("L")[0]
        actor.release("L")
        replicate(primary, cluster.replicas[primary])
        primary.signal(number)
        time_next_grant(f"cluster, {number.name}", actor, cluster.replicas[primary])


def fail_monitored():
    with Monitored() as servers, Actor("shard", 10000, **servers.settings) as actor:
        actor.acquire("other")
        servers.kill_primary()
        time_next_grant("Sentinel with passwords and TLS, SIGKILL", actor, servers.replica)


if __name__ == "__main__":
    compare_latency()
    fail_cluster(signal.SIGKILL)
    fail_cluster(signal.SIGSTOP)
    fail_monitored()
