"""Two kinds of nodes under the same load from `fencelock bench`."""
import os
import platform
import statistics
from argparse import Namespace

import rig

from . import scenario
from .generator import Figures, ToolLoad, summary
from .servers import Nodes, certificates

STATIC_RATIO_MIN = 0.85


def measure(title: str, nodes: Nodes, seconds: float, load: str) -> Figures:
    figures = ToolLoad(nodes, seconds, load).finish()
    print(f"{title}: {summary(figures)}; the nodes take {figures['CPU us']:.1f} us of CPU time for each")
    return figures


@scenario(None, seconds=10)
def tls(options: Namespace) -> None:
    """five nodes with TLS everywhere against five without"""
    with certificates(True) as certs, Nodes() as plain, Nodes(certs=certs) as secured:
        for load in "--clients=1", "--clients=64", "--clients=1024", "--rate=5400":
            measure(f"{load} without TLS", plain, options.seconds, load)
            measure(f"{load} with TLS", secured, options.seconds, load)


@scenario(None, rounds=5, seconds=5, clients=256, tls=False,
          static=os.path.relpath(f"{rig.BUILD}/dist-objects/musl-{platform.machine()}/bin"))
def static(options: Namespace) -> None:
    """three static nodes of `make dist` against ordinary ones; fails below 0.85 of their throughput"""
    def measure_new(title: str, program: str) -> Figures:
        with certificates(options.tls) as certs, Nodes(3, program, certs=certs) as nodes:
            return measure(title, nodes, options.seconds, f"--clients={options.clients}")

    if not os.path.exists(f"{options.static}/fencelockd"):
        raise SystemExit(f"{options.static} has no fencelockd: run make dist")
    rounds = [(measure_new("ordinary", rig.DAEMON), measure_new("static", f"{options.static}/fencelockd"))
              for _ in range(options.rounds)]
    throughput = statistics.median(other["operations/s"] / ordinary["operations/s"] for ordinary, other in rounds)
    efficiency = statistics.median(ordinary["CPU us"] / other["CPU us"] for ordinary, other in rounds)
    print(f"static/ordinary: {throughput:.2f} of the throughput, {efficiency:.2f} of the operations per CPU second")
    if throughput < STATIC_RATIO_MIN:
        raise SystemExit(f"the static nodes must have at least {STATIC_RATIO_MIN} of the throughput")
