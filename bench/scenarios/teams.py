"""Many teams on one cluster: what a flood does to the others, and what it costs to know and count each team."""
import hashlib
import math
import shutil
import ssl
import statistics
import time
from argparse import Namespace
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import rig

from . import scenario, ttl_ms_of
from .generator import ENDLESS, Figures, Load
from .library import AGAINST, programs_of
from .overload import LOAD_PROCESSORS, NODE_PROCESSORS, PEAK_IN_FLIGHT, WARM_UP_S, running_on, share
from .servers import IDENTITIES, Nodes, certificates

FLOODER = "flooder"
FLOOD_SESSIONS = 8
LIMIT = 20  # acquires a second
FEW_TEAMS = 3


def certificate_of_flooder(certs: Any) -> str:
    directory = Path(certs.dir, "flood")
    directory.mkdir()
    shutil.copy(certs.ca, directory / "ca.crt")
    for suffix in ".crt", ".key":
        shutil.copy(certs.path(FLOODER, suffix), directory / f"{IDENTITIES[0]}{suffix}")
    return str(directory)


def busiest_client(nodes: Nodes) -> str | None:
    return next((row["client"] for row in nodes.json("top", "--iterations=1")["clients"]), None)


def is_slowed(flooder: Load) -> bool:
    """Each of two gateways allows the limit, and a burst of twice as many."""
    flooder.report()
    time.sleep(1)
    return bool(0 < flooder.report()["grants"] <= 6 * LIMIT)


def measure(options: Namespace, load: Load, kind: str, pace: int) -> Figures:
    load.begin(kind, ENDLESS, pace)
    time.sleep(0 if options.brief else WARM_UP_S)
    load.report()
    time.sleep(options.seconds)
    figures = load.report()
    load.stop()
    return figures


@scenario(None, seconds=3, rounds=3, sessions=149, rate=1000, parts="polite-flood,flood")
def teams(options: Namespace) -> None:
    """the other teams' latency: calm, while one team floods at the peak rate, and after it is limited"""
    with certificates(True, [FLOODER, *IDENTITIES[:options.sessions]]) as certs, ExitStack() as stack:
        with running_on(NODE_PROCESSORS):
            nodes = stack.enter_context(Nodes(3, certs=certs))
        nodes.tool("access", "import")
        nodes.tool("team", "add", FLOODER, "--no-secret")
        with running_on(LOAD_PROCESSORS):
            others = Load(nodes, options.sessions, ttl_ms_of(options))
            flooder = Load(nodes, FLOOD_SESSIONS, ttl_ms_of(options), through=nodes.leader_first()[1:],
                           only_certificate=certificate_of_flooder(certs))
        peak = max(1000, round(measure(options, flooder, "closed", PEAK_IN_FLIGHT)["operations/s"] / 2))

        def latency() -> Figures:
            """The generator fails if one of these acquires does. A flood is meant to overload the machine, so the
            p99 counts even then."""
            figures = measure(options, others, "open", options.rate)
            return figures | {"p50 ms": figures["p50 ms"] or math.inf}  # no grant at all

        for kind in options.parts.split(","):
            ratios = []
            for _ in range(options.rounds):
                nodes.tool("team", "limit", FLOODER, "acquires=0")
                calm = latency()
                flooder.begin(kind, ENDLESS, peak)
                flooded = latency()
                rig.wait_for(lambda: busiest_client(nodes) == FLOODER, "`top` to name the team that floods")
                nodes.tool("team", "limit", FLOODER, f"acquires={LIMIT}")
                rig.wait_for(lambda: is_slowed(flooder), "the limit to apply, and the flood's backlog to end")
                limited = latency()
                flooder.stop()
                ratios.append(share(limited["p50 ms"], calm["p50 ms"]))
                print(f"{kind} of {peak:,}/s:")
                for title, figures in ("calm", calm), ("flooded", flooded), ("limited", limited):
                    print(f"    {title}: p50 {figures['p50 ms']:.2f} ms, p99 {figures['tail ms']:.2f} ms")
            print(f"{kind}: with the limit, {statistics.median(ratios):.2f} of the calm median")


def apply_teams(nodes: Nodes, count: int) -> None:
    """Each team has a rule, a secret and limits."""
    lines = ["tester all *"]
    for team in (f"service-{i:03}" for i in range(count)):
        lines += [f"{team} acquire,read,watch {team}/", f"{team} sha256:{hashlib.sha256(team.encode()).hexdigest()}",
                  f"{team} limit holds=1000000 sessions=1000"]
    document = Path(nodes.dir, "access")
    document.write_text("\n".join(lines) + "\n")
    nodes.tool("access", "apply", document, "--replaces", nodes.json("access", "show")["serial"])


def seconds_to_add(nodes: Nodes, team: str) -> float:
    """From the start of the command until each node admits the new secret."""
    tls = ssl.create_default_context(cafile=nodes.certs.ca)
    began = time.monotonic()
    headers = {"Authorization": f"Bearer {nodes.tool('team', 'add', team).stdout.strip()}"}
    for address in nodes.http.values():
        def admits(address: str = address) -> bool:
            answer = rig.ask_http(address, f"/v1/LockService/Describe?name={team}/1", headers=headers, tls=tls)
            return bool(answer.status == 200)

        rig.wait_for(admits, "the new secret")
    return time.monotonic() - began


@scenario(None, seconds=3, rounds=5, sessions=1500, rate=2000)
def teams_document(options: Namespace) -> None:
    """with 3 teams and with 1,500: the time until a new team is admitted everywhere, and the CPU time of a lock"""
    with certificates(True, IDENTITIES[:FEW_TEAMS]) as certs, Nodes(3, certs=certs) as nodes:
        nodes.tool("access", "import")
        apply_teams(nodes, FEW_TEAMS)
        load = Load(nodes, FEW_TEAMS, ttl_ms_of(options), through=nodes.leader_first())
        costs: dict[int, list[float]] = {FEW_TEAMS: [], options.sessions: []}
        for turn in range(options.rounds):
            for count in sorted(costs, reverse=turn % 2 == 1):
                apply_teams(nodes, count)
                seconds = seconds_to_add(nodes, "new")
                figures = measure(options, load, "open", options.rate)
                costs[count].append(1e6 * share(figures["server cores"], figures["operations/s"]))
                print(f"{count:,} teams: a new one after {1000 * seconds:.0f} ms, "
                      f"{costs[count][-1]:.0f} us of CPU time an operation")
    ratios = sorted(map(share, costs[options.sessions], costs[FEW_TEAMS]))
    print(f"ratio of CPU time: {statistics.median(ratios):.2f}, from {ratios[0]:.2f} to {ratios[-1]:.2f}")


@scenario(None, seconds=3, rounds=7, sessions=150, against=AGAINST, daemon=False)
def teams_peak(options: Namespace) -> None:
    """the peak rate of 150 identities against another build, such as one that does not count clients"""
    programs = programs_of(options)
    rates: dict[str, list[float]] = {title: [] for title in programs}
    with certificates(True, IDENTITIES[:options.sessions]) as certs:
        for turn in range(options.rounds):
            for title in sorted(programs, reverse=turn % 2 == 1):
                with Nodes(3, programs[title], certs=certs) as nodes:
                    load = Load(nodes, options.sessions, ttl_ms_of(options), through=nodes.leader_first())
                    rates[title].append(measure(options, load, "closed", PEAK_IN_FLIGHT)["operations/s"])
                print(f"{title}: {rates[title][-1]:,.0f} operations/s")
    ours, *others = rates.values()
    for theirs in others:
        ratios = sorted(map(share, ours, theirs))
        print(f"ratio: {statistics.median(ratios):.3f}, from {ratios[0]:.3f} to {ratios[-1]:.3f}")
