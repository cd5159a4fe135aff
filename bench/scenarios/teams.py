"""One team among 150 floods the cluster: the effect of its own rate limit, and the cost of counting each client."""
import math
import shutil
import signal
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


def certificate_of_flooder(certs: Any) -> str:
    directory = Path(certs.dir, "flood")
    directory.mkdir()
    shutil.copy(certs.ca, directory / "ca.crt")
    for suffix in ".crt", ".key":
        shutil.copy(certs.path(FLOODER, suffix), directory / f"{IDENTITIES[0]}{suffix}")
    return str(directory)


def reload(nodes: Nodes, config: str, setting: str) -> None:
    rig.replace_file(config, setting)
    for node in nodes.nodes.values():
        node.process.send_signal(signal.SIGHUP)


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
    """the other teams' median latency: calm, while one team floods at the peak rate, and after it is limited"""
    with certificates(True, [FLOODER, *IDENTITIES[:options.sessions]]) as certs, ExitStack() as stack:
        config = f"{certs.dir}/limits.conf"
        rig.replace_file(config, "")
        with running_on(NODE_PROCESSORS):
            nodes = stack.enter_context(Nodes(3, certs=certs, options=["--config", config]))
        with running_on(LOAD_PROCESSORS):
            others = Load(nodes, options.sessions, ttl_ms_of(options))
            flooder = Load(nodes, FLOOD_SESSIONS, ttl_ms_of(options), through=nodes.leader_first()[1:],
                           only_certificate=certificate_of_flooder(certs))
        peak = max(1000, round(measure(options, flooder, "closed", PEAK_IN_FLIGHT)["operations/s"] / 2))

        def median_ms() -> float:
            return float(measure(options, others, "open", options.rate)["p50 ms"]) or math.inf  # no grant at all

        for kind in options.parts.split(","):
            ratios = []
            for _ in range(options.rounds):
                reload(nodes, config, "")
                calm = median_ms()
                flooder.begin(kind, ENDLESS, peak)
                flooded = median_ms()
                rig.wait_for(lambda: busiest_client(nodes) == FLOODER, "`top` to name the team that floods")
                reload(nodes, config, f"identity_acquires = {FLOODER}={LIMIT}")
                rig.wait_for(lambda: is_slowed(flooder), "the limit to apply, and the flood's backlog to end")
                limited = median_ms()
                flooder.stop()
                ratios.append(share(limited, calm))
                print(f"{kind} of {peak:,}/s: p50 {calm:.2f} ms calm, {flooded:.2f} flooded, {limited:.2f} limited")
            print(f"{kind}: with the limit, {statistics.median(ratios):.2f} of the calm median")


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
