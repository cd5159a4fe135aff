"""How long an outage may last before holders lose their locks, and what their heartbeats and reconnects cost."""
import math
import subprocess
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

import rig
from rig.conditions import ENDS_WITH_US, PROGRAMS

from . import scenario, ttl_ms_of
from .generator import Figures
from .library import AGAINST, NO_RELEASE, THIS_TREE, libraries, programs_of
from .servers import Nodes, certificates
from .storm import CALM_AT_ONCE, IDENTITY, Clients, halves_of_cores
from .table import in_turns, print_comparison, print_medians

TTL_S = 10  # the default
STEP_S = 0.5
SETTLE_S = 2  # a lock that has not been renewed is lost by a TTL and this time after the start of an outage
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
JOB = ["--wait", "1m", "--", "sh", "-c", "echo; exec cat"]  # ends with its input
RESTART = {"lost locks": ",.0f", "node, CPU s": ".2f", "clients, CPU s": ".2f"}
JOBS = {"gateway, CPU ms/s": ".1f", "nodes, CPU ms/s": ".1f", "stopped jobs": ",.0f"}


class Hosts(rig.Bed):  # type: ignore[misc]
    """Each node has a network namespace, and the clients share another one."""

    def make_cert(self, name: str) -> None:
        self.certs.make(name, hosts=list(self.hosts.values()))

    def host_command(self, host: int, command: list[str]) -> list[str]:
        return list(super().host_command(host, [*ENDS_WITH_US, *command]))

    def drop_packets(self, seconds: float, host: int | str) -> None:
        self.cut(host, "*")
        time.sleep(seconds)
        self.heal()

    def freeze(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        for i in self.nodes:
            self.stop(i)
        time.sleep(max(0, until - time.monotonic()))
        for i in self.nodes:
            self.cont(i)

    def restart(self, seconds: float) -> None:
        self.kill(1)
        time.sleep(seconds)
        self.start(1)


Fault = Callable[[Hosts, float], None]
# With the number of nodes.
FAULTS: dict[str, tuple[int, Fault]] = {
    "packets": (3, partial(Hosts.drop_packets, host=4)),
    "frozen": (3, Hosts.freeze),
    "restart": (1, Hosts.restart),
    "network": (3, partial(Hosts.drop_packets, host="*")),
}


def await_start(job: Any) -> None:
    if not job.stdout.readline():
        raise SystemExit(f"a job did not start: exit code {job.wait()}")


def count_survivors(options: Namespace, hosts: Hosts, fault: Fault, seconds: float) -> dict[str, int]:
    """Each client starts after the last one has its lock. On a busy machine, a crowd's handshakes would time out."""
    holder_command = hosts.host_command(
        len(hosts.nodes) + 1, [f"{PROGRAMS}/storm", hosts.endpoints(), "1", "1", str(ttl_ms_of(options))])
    with ExitStack() as stack:
        jobs, holders = [], []
        for i in range(options.clients):
            next_start = time.monotonic() + TTL_S / 3 / options.clients  # gives the heartbeats all phases
            jobs.append(stack.enter_context(
                hosts.start_tool("run", f"job/{seconds}/{i}", *JOB, stderr=subprocess.DEVNULL, **PIPES)))
            holders.append(stack.enter_context(rig.Process(*holder_command, env=hosts.environment(), **PIPES)))
            print(file=holders[-1].stdin, flush=True)
            await_start(jobs[-1])
            holders[-1].stdout.readline()
            if holders[-1].stdout.readline().split()[1:2] != ["1"]:
                raise SystemExit("a holder got no lock")
            time.sleep(max(0, next_start - time.monotonic()))
        fault(hosts, seconds)
        time.sleep(max(0, TTL_S - seconds) + SETTLE_S)
        for job in jobs:
            job.communicate()
        kept = sum(holder.communicate()[0] == "0\n" for holder in holders)
    return {"jobs": sum(job.returncode == 0 for job in jobs), "library holders": kept}


def find_longest_stalls(options: Namespace, part: str) -> Figures:
    """A stall counts only if all shorter ones were survived, too."""
    nodes, fault = FAULTS[part]
    longest = {"jobs": math.nan, "library holders": math.nan}
    unharmed, seconds = list(longest), options.seconds
    with certificates(True) as certs, Hosts(nodes, netbox=True, certs=certs) as hosts:
        while unharmed:
            survivors = count_survivors(options, hosts, fault, seconds)
            counts = " and ".join(f"{n} {kind}" for kind, n in survivors.items())
            print(f"  {part}, {seconds:.1f} s: {counts} survived")
            unharmed = [kind for kind in unharmed if survivors[kind] == options.clients]
            longest |= dict.fromkeys(unharmed, seconds)
            if options.brief:
                break
            seconds += STEP_S
    return longest


@scenario(None, clients=20, seconds=2, parts=",".join(FAULTS))
def stalls(options: Namespace) -> None:
    """the longest stall, from --seconds upwards, that all jobs and all holders of the library survive; needs root"""
    if rig.can_part_networks():
        results = {part: [find_longest_stalls(options, part)] for part in options.parts.split(",")}
        print_medians(results, {"jobs": ".1f", "library holders": ".1f"})


def print_figures(title: str, figures: Figures) -> None:
    print(f"  {title}:", "; ".join(f"{column} {value:.4g}" for column, value in figures.items()))


def play_restart(options: Namespace, certs: Any, daemon: str, library: str) -> Figures:
    node_cores, client_cores = halves_of_cores()
    node = Nodes(1, daemon, has_rules=True, certs=certs)
    node.entries = {1: node_cores}
    with node:
        holders = Clients(node, library, options.instances, CALM_AT_ONCE, client_cores, ttl_ms_of(options))
        holders.acquire_all()
        before_s = rig.cpu_seconds(holders.process.pid)
        node.kill(1)
        time.sleep(options.seconds)
        node.start(1)
        time.sleep(TTL_S)
        node_s, clients_s = node.cpu_seconds(), rig.cpu_seconds(holders.process.pid) - before_s
        return dict(zip(RESTART, (holders.count_lost(), node_s, clients_s)))


@scenario(None, instances=1200, rounds=3, seconds=2, against=AGAINST, daemon=False)
def restart(options: Namespace) -> None:
    """the only node is down for --seconds, while TLS clients hold locks"""
    library = {"this tree": THIS_TREE} if options.against == NO_RELEASE else libraries(options)
    with certificates(True, [IDENTITY]) as certs:
        runs = {title: partial(play_restart, options, certs, daemon, library[title])
                for title, daemon in programs_of(options).items()}
        print_comparison(in_turns(options.rounds, runs, print_figures), RESTART)


def play_jobs(options: Namespace, tool: str) -> Figures:
    with Nodes(3) as nodes:
        address = rig.free_address()
        gateway = nodes.helpers.enter_context(
            rig.Daemon("--gateway", "--listen", address, *nodes.cluster_options(), through=ENDS_WITH_US)).await_ready()
        running = []
        for i in range(options.instances):
            running.append(nodes.helpers.enter_context(
                rig.Process(tool, "run", f"job/{i}", *JOB, env=rig.environment(ENDPOINTS=address), **PIPES)))
            await_start(running[-1])
        before = rig.cpu_seconds(gateway.pid), nodes.cpu_seconds()
        time.sleep(options.seconds)
        after = rig.cpu_seconds(gateway.pid), nodes.cpu_seconds()
        for job in running:
            job.communicate()
    shares = [1000 * (end - start) / options.seconds for start, end in zip(before, after)]
    return dict(zip(JOBS, (*shares, sum(job.returncode != 0 for job in running))))


@scenario(None, instances=1200, rounds=1, seconds=20, against=AGAINST)
def jobs(options: Namespace) -> None:
    """the CPU time of one gateway and three nodes, without TLS, for the heartbeats of `fencelock run`"""
    runs = {title: partial(play_jobs, options, tool) for title, tool in programs_of(options, "bin/fencelock").items()}
    print_comparison(in_turns(options.rounds, runs, print_figures), JOBS)
