"""All clients of a region connect at once, as after a deployment or an outage."""
import math
import os
import subprocess
import time
from argparse import Namespace
from functools import partial
from typing import Any

import rig
from rig.conditions import ENDS_WITH_US, PROGRAMS, ZONES, Conditions

from . import scenario, ttl_ms_of
from .generator import Figures
from .library import AGAINST, NO_RELEASE, THIS_TREE, libraries, programs_of
from .servers import Nodes, certificates
from .table import in_turns, print_comparison

IDENTITY = "storm"
BARE_HANDSHAKES = 200  # before our connections, and as many after them
CALM_CLIENTS, CALM_AT_ONCE = 300, 32
OUTCOME = {"served in 20 s": ",.0f", "half, s": ".2f", "all, s": ".2f", "failed acquires": ",.0f", "lost locks": ",.0f"}
NODES = {"nodes, CPU ms": ".2f", "of that consensus": ".2f", "bare server": ".2f", "nodes / bare": ".2f"}
CLIENT = {"client, CPU ms": ".2f", "bare client": ".2f", "client / bare": ".2f", "creating a client": ".2f"}


class Clients:
    """The program bench/load/storm."""

    def __init__(self, nodes: Nodes, library: str, count: int, at_once: int, cores: list[str], ttl_ms: int) -> None:
        environment = rig.environment() | nodes.certs.environment(IDENTITY)
        self.process = nodes.helpers.enter_context(rig.Process(
            *cores, *ENDS_WITH_US, f"{PROGRAMS}/storm", nodes.endpoints(), count, at_once, ttl_ms,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=environment | {"LD_PRELOAD": f"{library}/libfencelock.so.1"}))
        self.creation_s, = self.read()

    def read(self) -> list[float]:
        if not (line := self.process.stdout.readline()):
            raise SystemExit(f"the clients failed: exit code {self.process.wait()}")
        return [float(word) for word in line.split()]

    def acquire(self) -> list[float]:
        print(file=self.process.stdin, flush=True)
        return self.read()

    def acquire_all(self) -> float:
        """Their CPU seconds."""
        cpu_s, *_, all_s = self.acquire()
        if math.isinf(all_s):
            raise SystemExit("some clients got no lock, even without a storm")
        return cpu_s

    def count_lost(self) -> float:
        self.process.stdin.close()
        return self.read()[0]


def halves_of_cores() -> list[list[str]]:
    """Commands that confine a program. On shared cores, the clients' many threads would starve the nodes."""
    cores = list(map(str, sorted(os.sched_getaffinity(0))))
    middle = len(cores) // 2
    return [["taskset", "-c", ",".join(half)] for half in (cores[:middle] or cores, cores[middle:])]


def bare_handshake(certs: Any) -> tuple[float, float, str]:
    """The CPU ms of the client and of the server, and the key exchange."""
    files = [certs.path(name, suffix) for name in ("node-1", IDENTITY) for suffix in (".crt", ".key")]
    client_s, server_s, group = rig.output(f"{PROGRAMS}/handshake", BARE_HANDSHAKES, certs.ca, *files).split()
    return 1000 * float(client_s), 1000 * float(server_s), group


def measure_costs(nodes: Nodes, library: str, count: int, cores: list[str], ttl_ms: int) -> Figures:
    """The CPU time of a connection with its session and first lock. Few connect at once, so that none has to retry."""
    clients = Clients(nodes, library, count, CALM_AT_ONCE, cores, ttl_ms)
    before = bare_handshake(nodes.certs)
    nodes_s, loops_s = nodes.cpu_seconds(), nodes.loop_seconds()[0]
    clients_s = clients.acquire_all()
    nodes_s, loops_s = nodes.cpu_seconds() - nodes_s, nodes.loop_seconds()[0] - loops_s
    after = bare_handshake(nodes.certs)
    clients.process.close()
    bare_client, bare_server = (before[0] + after[0]) / 2, (before[1] + after[1]) / 2
    node_ms, loop_ms, client_ms, creation_ms = (1000 * seconds / count
                                                for seconds in (nodes_s, loops_s, clients_s, clients.creation_s))
    return {**dict(zip(NODES, (node_ms, loop_ms, bare_server, node_ms / bare_server))),
            **dict(zip(CLIENT, (client_ms, bare_client, client_ms / bare_client, creation_ms)))}


def play(options: Namespace, certs: Any, daemon: str, library: str) -> Figures:
    node_cores, storm_cores = halves_of_cores()
    nodes = Nodes(options.nodes, daemon, Conditions(sync_us=ZONES.sync_us), has_rules=True, certs=certs)
    nodes.entries = dict.fromkeys(nodes.nodes, node_cores)
    with nodes:
        costs = measure_costs(nodes, library, min(options.instances, CALM_CLIENTS), storm_cores, ttl_ms_of(options))
        holders = Clients(nodes, library, options.holders, CALM_AT_ONCE, node_cores, ttl_ms_of(options))
        holders.acquire_all()
        clients = Clients(nodes, library, options.instances, options.instances, storm_cores, ttl_ms_of(options))
        _, served, failed, half_s, all_s = clients.acquire()
        time.sleep(options.seconds)  # a lock that the storm has cost may expire only now
        lost = holders.count_lost() + clients.count_lost()
    return {**costs, **dict(zip(OUTCOME, (served, half_s, all_s, failed, lost)))}


def print_storm(title: str, figures: Figures) -> None:
    print(f"  {title}:", "; ".join(f"{column} {figures[column]:{spec}}" for column, spec in OUTCOME.items()))


@scenario("bench", instances=1200, holders=100, nodes=5, rounds=3, seconds=10, against=AGAINST, daemon=False)
def storm(options: Namespace) -> None:
    """new TLS clients all ask for a lock at once, while others hold locks; the CPU time for each new client"""
    library = {"this tree": THIS_TREE} if options.against == NO_RELEASE else libraries(options)
    with certificates(True, [IDENTITY]) as certs:
        runs = {title: partial(play, options, certs, daemon, library[title])
                for title, daemon in programs_of(options).items()}
        results = in_turns(options.rounds, runs, print_storm)
        print(f"The key exchange is {bare_handshake(certs)[2]}.")
    for columns in OUTCOME, NODES, CLIENT:
        print_comparison(results, columns)
    if any(figures["lost locks"] for figures in results["this tree"]):
        raise SystemExit("clients lost their locks in the storm")
