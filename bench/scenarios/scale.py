"""Very many sessions, waiters and locks, through one gateway."""
import json
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import rig

from . import BRIEF_S, TTL_MS, scenario, ttl_ms_of
from .generator import ENDLESS, PATIENCE_S, Load, latencies
from .servers import Nodes

CLUSTER = {"nodes": 5, "ttl_ms": TTL_MS, "through": "follower"}
SETTLE_S = 3
MEASURED_S_MAX = 20
WAITS_PER_SECOND = 10000
IN_FLIGHT = 2000
QUEUE_REPORT_S = 5

NewLoad = Callable[[int, int, int], Load]  # of sessions, their TTL and connections


@contextmanager
def cluster(options: Namespace) -> Iterator[tuple[Nodes, NewLoad, dict[int, str]]]:
    """The nodes, what starts a generator at the chosen gateway, and the role of each node."""
    with Nodes(options.nodes) as nodes:
        leader = nodes.leader()
        roles = {i: "leader" if i == leader else "follower" for i in nodes.nodes}
        gateway = next((i for i, role in roles.items() if role == options.through), leader)
        roles[gateway] += " with the clients"
        yield nodes, partial(Load, nodes, through=[gateway]), roles
        if nodes.leader() != leader:
            print("the leader changed during the run")


def cpu_of(nodes: Nodes) -> dict[int, float]:
    return {i: rig.cpu_seconds(node.process.pid) for i, node in nodes.nodes.items()}


def print_heartbeats(load: Load) -> None:
    """The generator answers only if it has lost no session."""
    figures = load.report()
    print(f"{load.sessions:,} sessions, none lost: {figures['heartbeats']:,} heartbeats, "
          f"{latencies(figures, 'heartbeats')}")


def count_waiters(nodes: Nodes) -> int:
    return int(json.loads(nodes.tool("describe", "queue", "--json").stdout)["waiter_count"])


def fill_queue(nodes: Nodes, load: Load, waiters: int) -> Any:
    """Returns the holder."""
    holder = nodes.hold("queue", "--ttl", "1m")
    load.begin("queue", waiters, WAITS_PER_SECOND)
    rig.wait_for(lambda: load.report() and count_waiters(nodes) == waiters, f"{waiters} waiters", PATIENCE_S)
    print(f"{waiters:,} wait")
    return holder


def stay_idle(options: Namespace) -> None:
    with cluster(options) as (nodes, new_load, roles):
        empty_kb = {i: nodes.resident_kb(i) for i in roles}
        load = new_load(options.sessions, ttl_ms_of(options, options.ttl_ms), options.connections)
        holder = fill_queue(nodes, load, options.waiters) if options.waiters else None
        measured_s = min(options.seconds / 2, MEASURED_S_MAX)
        time.sleep(options.seconds - measured_s)
        before = cpu_of(nodes)
        time.sleep(measured_s)
        for i, cpu in cpu_of(nodes).items():
            kb = nodes.resident_kb(i)
            each = "" if options.waiters else f", {(kb - empty_kb[i]) / options.sessions:.1f} kB more per session"
            print(f"node {i}, {roles[i]}: {(cpu - before[i]) / measured_s:.1%} of a core over {measured_s:g} s, "
                  f"{kb / 1024:.0f} MB resident{each}")
        print_heartbeats(load)
        if count_waiters(nodes) != options.waiters:
            raise SystemExit("a waiter has left the queue")
        if holder:
            holder.communicate()


@scenario("scale", sessions=20000, connections=10000, waiters=0, seconds=180, **CLUSTER)
def sessions(options: Namespace) -> None:
    """the cost of heartbeats"""
    stay_idle(options)


@scenario("scale", sessions=100, connections=100, waiters=10000, seconds=30, **CLUSTER)
def waiters(options: Namespace) -> None:
    """the cost of idle waiters"""
    stay_idle(options)


@scenario("scale", sessions=500, connections=50, waiters=50000, **CLUSTER)
def queue(options: Namespace) -> None:
    """one lock, granted to each waiter in turn; latency counts from the last release"""
    with cluster(options) as (nodes, new_load, _):
        load = new_load(options.sessions, ttl_ms_of(options, options.ttl_ms), options.connections)
        holder = fill_queue(nodes, load, max(1, options.waiters))
        left, end = load.report()["in flight"], time.monotonic() + PATIENCE_S
        holder.communicate()
        while left and time.monotonic() < end:
            time.sleep(BRIEF_S if options.brief else QUEUE_REPORT_S)
            figures = load.report()
            left = figures["in flight"]
            rate = f"{figures['grants'] / figures['seconds']:,.0f} grants a second, " if left else ""
            print(f"to {left:,} waiters: {rate}{latencies(figures)}")
        if left:
            raise SystemExit(f"{left:,} waiters were not served")


def expire(options: Namespace, sessions: int, locks: int) -> None:
    """The sessions fall silent, while others send heartbeats, and acquire and release."""
    settle_s = BRIEF_S if options.brief else SETTLE_S
    with cluster(options) as (nodes, new_load, roles):
        healthy, others = new_load(options.healthy, options.ttl_ms, options.connections), new_load(1, options.ttl_ms, 1)
        owners = new_load(sessions, options.ttl_ms, options.connections)
        owners.run("hold", locks, IN_FLIGHT)
        places = {"first": 0, "middle": locks // 2, "last": locks - 1} if sessions == 1 else {}
        waiters = {place: nodes.start_beside("run", owners.name(i), "--wait", "30m", "--", "true")
                   for place, i in places.items()}
        others.begin("open", ENDLESS, options.rate)
        time.sleep(settle_s)
        print(f"others' acquires before: {latencies(others.report())}")
        if any(waiter.poll() is not None for waiter in waiters.values()):
            raise SystemExit("a waiter has ended while its lock was held")
        before, began = cpu_of(nodes), time.monotonic()
        owners.run("silence", sessions, 1)
        print(f"all silent sessions, with {locks:,} locks, have ended after {time.monotonic() - began:.2f} s")
        for place, waiter in waiters.items():
            if waiter.wait(PATIENCE_S) != 0:
                raise SystemExit(f"the waiter for the {place} lock was not served")
            print(f"the {place} lock was granted within {time.monotonic() - began:.2f} s")
        time.sleep(settle_s)
        figures = others.report()
        print(f"others' acquires from the silence on: {latencies(figures)}; {figures['in flight']} unanswered")
        print("CPU time:", ", ".join(f"{roles[i]} {cpu - before[i]:.1f} s" for i, cpu in cpu_of(nodes).items()))
        print_heartbeats(healthy)


@scenario("scale", locks=200000, healthy=100, connections=10, rate=200, **CLUSTER)
def session(options: Namespace) -> None:
    """one session with very many locks expires"""
    expire(options, 1, options.locks)


@scenario("scale", sessions=50000, healthy=1000, connections=500, rate=200, **CLUSTER)
def mass_expiry(options: Namespace) -> None:
    """very many sessions, with a lock each, expire together"""
    expire(options, options.sessions, options.sessions)
