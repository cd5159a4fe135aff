"""What a restart, a stall and a crowd cost the TLS clients of three nodes that have a small CPU quota."""
import contextlib
import http.client
import math
import signal
import ssl
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import rig
from rig.holders import Holders
from rig.quotas import CpuQuota, can_limit_cpu

from . import scenario, ttl_ms_of
from .generator import Figures
from .handshakes import HandshakeCounter
from .library import AGAINST, NO_RELEASE, THIS_TREE, libraries, programs_of
from .servers import Nodes, certificates
from .storm import IDENTITY, bare_handshake
from .table import print_medians

IDS = 1, 2, 3
TTL_S = 10  # the default, and the manual's wait between two restarts
STALL_S = 12
GIVE_UP_S = 90
CALM_GAP_MS_AT_100M = 30  # between two new clients, where their arrival is not measured
COLUMNS = {"lost locks": ",.0f", "all hold a lock, s": ".1f", "handshakes per client": ".2f"}


def is_ready(address: str, path: str, certs: Any) -> bool:
    context = ssl.create_default_context(cafile=certs.ca)
    context.load_cert_chain(certs.path(IDENTITY, ".crt"), certs.path(IDENTITY, ".key"))
    try:
        with contextlib.closing(http.client.HTTPSConnection(address, timeout=5, context=context)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False


def await_ready(address: str, path: str, certs: Any) -> None:
    give_up = time.monotonic() + GIVE_UP_S
    while not is_ready(address, path, certs):
        if time.monotonic() > give_up:
            print(f"  the node at {address} is not ready after {GIVE_UP_S} s")
            return
        time.sleep(1)  # as in the manual


class SmallNodes(Nodes):
    def __init__(self, certs: Any, daemon: str, library: str, ttl_ms: int, entries: dict[int, list[str]]) -> None:
        super().__init__(len(IDS), daemon, has_rules=True, certs=certs)
        self.library, self.ttl_ms, self.entries = library, ttl_ms, entries

    def client_ports(self) -> list[int]:
        return list(self.grpc_ports.values())

    def new_holders(self, size: int) -> Holders:
        environment = rig.environment() | self.certs.environment(IDENTITY)
        return Holders(self.endpoints(), size, environment | {"LD_PRELOAD": f"{self.library}/libfencelock.so.1"},
                       "strict", str(self.ttl_ms))

    def signal_all(self, number: int) -> None:
        for node in self.nodes.values():
            node.process.send_signal(number)

    def restart(self, i: int) -> None:
        self.terminate(i)
        self.start(i)
        await_ready(self.http[i], "/readyz", self.certs)


Start = Callable[[dict[int, list[str]]], SmallNodes]  # gets the entries of the quotas


def seconds_until_all_hold(holders: Holders, began: float) -> float:
    while holders.count().held < holders.size:
        if time.monotonic() > began + GIVE_UP_S:
            print(f"  only {holders.count().held} clients hold a lock after {GIVE_UP_S} s")
            return math.inf
        time.sleep(0.05)
    return time.monotonic() - began


def restart_in_turn(cluster: SmallNodes, _: Holders) -> float:
    for i in IDS:
        cluster.restart(i)
        time.sleep(TTL_S if i != IDS[-1] else 0)
    return time.monotonic()


def stall(cluster: SmallNodes, _: Holders) -> float:
    """Longer than the TTL, so that a correct client gives up its lock."""
    cluster.signal_all(signal.SIGSTOP)
    time.sleep(STALL_S)
    cluster.signal_all(signal.SIGCONT)
    return time.monotonic()


def arrive_at_once(_: SmallNodes, holders: Holders) -> float:
    """Starting the clients can take seconds, in which the first ones already get their locks."""
    began = time.monotonic()
    holders.start()
    return began


# Each returns the moment from which the wait for the locks counts.
PARTS: dict[str, Callable[[SmallNodes, Holders], float]] = {
    "restart": restart_in_turn, "stall": stall, "crowd": arrive_at_once}


@contextlib.contextmanager
def under_quotas(start: Start, millicores: int) -> Iterator[SmallNodes]:
    with contextlib.ExitStack() as stack:
        yield stack.enter_context(start({i: stack.enter_context(CpuQuota(millicores)).entry for i in IDS}))


def play(options: Namespace, start: Start, part: str) -> Figures:
    with (under_quotas(start, options.millicores) as cluster, cluster.new_holders(options.instances) as holders,
          HandshakeCounter(cluster.client_ports()) as handshakes):
        holders.count()  # the clients exist
        if part != "crowd":
            holders.start(max(1, CALM_GAP_MS_AT_100M * 100 // options.millicores))
            seconds_until_all_hold(holders, time.monotonic())
        lost_before = holders.count().lost
        handshakes.take_count()
        began = PARTS[part](cluster, holders)
        seconds = seconds_until_all_hold(holders, began)
        lost_by_then = holders.count().lost
        time.sleep(TTL_S)  # a lock that the fault has cost may expire only now
        if (lost := holders.count().lost) != lost_by_then and seconds != math.inf:
            print(f"  {lost - lost_by_then} locks were lost after all clients held one")
        return dict(zip(COLUMNS, (lost - lost_before, seconds, handshakes.take_count() / options.instances)))


@scenario("scale", instances=500, millicores=100, parts=",".join(PARTS), against=AGAINST, daemon=False)
def small_nodes(options: Namespace) -> None:
    """three nodes with a CPU quota and mutual TLS: a rolling restart, a stall of 12 s, and new clients; needs root"""
    if not can_limit_cpu():
        print("not measured: a CPU quota needs root and cgroups")
        return
    library = {"this tree": THIS_TREE} if options.against == NO_RELEASE else libraries(options)
    with certificates(True, [IDENTITY]) as certs:
        starts: dict[str, Start] = {title: partial(SmallNodes, certs, daemon, library[title], ttl_ms_of(options))
                                    for title, daemon in programs_of(options).items()}
        results = {f"{part}: {title}": [play(options, start, part)]
                   for part in options.parts.split(",") for title, start in starts.items()}
        _, server_ms, group = bare_handshake(certs)
    print_medians(results, COLUMNS)
    bare_s = options.instances * server_ms / len(IDS) / options.millicores
    print(f"One bare handshake for each client takes the nodes {bare_s:.1f} s "
          f"at this quota ({server_ms:.2f} ms each, with {group}).")
    if results.get("restart: this tree", [{}])[0].get("lost locks"):
        raise SystemExit("a rolling restart cost clients their locks")
