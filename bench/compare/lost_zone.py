"""What the clients of each replicated service see when a zone goes dark."""
import statistics
import tempfile
from argparse import Namespace
from collections.abc import Iterator
from functools import cache
from typing import NamedTuple

import rig
from scenarios.library import DAEMON, release_build

from . import servers, versions
from .blackout import Outcome, Plan, play
from .languages import Command, Go, Java
from .machines import OWN_NETWORK
from .packages import builds
from .report import progress, table

SERVICES = {"etcd": servers.Etcd, "zookeeper": servers.ZooKeeper, "strict": servers.Fencelock}
CASES = {"two followers go dark": False, "the leader and a follower go dark": True}
CLIENTS, BRIEF_CLIENTS = 100, 10
BRIEF_WARM_UP_S, BRIEF_DARK_S = 2, 1
DARK_S_MIN = 12  # a lock is lost only after its TTL


class Contender(NamedTuple):
    title: str
    service: str
    command: Command
    warm_up_s: float = 4


def contenders(options: Namespace, scratch: str) -> Iterator[Contender]:
    go = cache(lambda: Go(scratch))
    for name in dict.fromkeys(options.lost_zone or SERVICES):
        servers.STARTED.add(SERVICES[name])
        if name == "etcd":
            version = go().versions()["etcd's client"]
            yield Contender(f"etcd, Go client {version}", name, [go().programs / "etcd-outage"])
        elif name == "zookeeper":
            java = Java(scratch)
            yield Contender(f"ZooKeeper, Curator {java.versions()['Curator']}", name,
                            [*java.with_peers, "CuratorOutage"], java.warm_up_s)
        else:
            yield from our_contenders(options, go())


def our_contenders(options: Namespace, go: Go) -> Iterator[Contender]:
    for tree, build in builds(options, "go").items():
        daemon = rig.DAEMON if tree == "ours" else f"{release_build(options, DAEMON)}/{DAEMON}"
        name = "Fencelock" if tree == "ours" else f"Fencelock {versions.printed_by(daemon, '--version')}"
        for style, command in go.built(go.module_with(build / "clients/go/package"), "fencelock-outage").items():
            yield Contender(f"{name}, {style}", daemon, command)


def row(title: str, outcomes: list[Outcome], clients: int) -> list[str]:
    lost, failed, longest_s, before_s = zip(*outcomes)
    return [title, f"{sum(lost)} of {clients * len(outcomes)}", str(sum(failed)),
            f"{statistics.median(longest_s):.2f} s", f"{max(longest_s):.2f} s", f"{max(before_s):.2f} s"]


def measure(options: Namespace) -> Iterator[str]:
    """A table for each case, and the method."""
    if (probe := rig.run(*OWN_NETWORK, "ip", "link", "add", "type", "bridge", code=None)).returncode != 0:
        yield f"A lost zone is not measured, because it needs user and network namespaces: {probe.stderr.strip()}"
        return
    clients = BRIEF_CLIENTS if options.brief else CLIENTS
    dark_s = BRIEF_DARK_S if options.brief else max(options.seconds, DARK_S_MIN)
    with tempfile.TemporaryDirectory(prefix="fl-compare-") as scratch:
        progress("installing the clients for a lost zone")
        chosen = list(contenders(options, scratch))
        for case, with_leader in CASES.items():
            outcomes: dict[str, list[Outcome]] = {contender.title: [] for contender in chosen}
            for title, service, command, warm_up_s in chosen * options.rounds:
                outcome = play(Plan(service, list(map(str, command)), clients, with_leader,
                                    BRIEF_WARM_UP_S if options.brief else warm_up_s, dark_s))
                progress(f"{case}: {title}: {outcome.lost} lost, {outcome.failed} failed, {outcome.longest_s:.2f} s")
                outcomes[title].append(outcome)
            yield table([case, "lost locks", "failed acquires", "longest wait", "in the worst run", "while all ran"],
                        [row(title, runs, clients) for title, runs in outcomes.items()])
    yield (f"{options.rounds} x {dark_s:g} s without two of five servers. {clients} clients each hold a lock "
           "with a TTL of 10 s, and half of them acquire a free lock every 250 ms. The counts are sums, and the "
           "longest wait is the median over the runs.")
