"""The clients of a scenario: the load generator (bench/load), and `fencelock bench` for loads through libfencelock."""
import json
import math
import resource
import subprocess
from typing import Any

import rig
from rig.conditions import ENDS_WITH_US
from rig.machine import Ticks, doubt, read_ticks

from .servers import IDENTITIES, Nodes, Primaries, Redis

CONNECTING_AT_ONCE = 256
CONNECTING_AT_ONCE_TLS = 6  # on a busy machine, more handshakes would time out
SPARE_DESCRIPTORS = 200
ENDLESS = 10**12  # locks
PATIENCE_S = 1800  # whatever happens, a scenario ends

Figures = dict[str, Any]  # numbers, and "doubt"


def judged(figures: Figures, since: list[Ticks]) -> Figures:
    """If the machine or a broken stream has disturbed the run, "doubt" says how, and each p99 and p99.9 is NaN."""
    why = "a stream broke" if figures.get("broken streams") else doubt(since, read_ticks())
    return {name: math.nan if why and "p99" in name else value for name, value in figures.items()} | {"doubt": why}


def p99(figures: Figures) -> str:
    return f"no p99 ({figures['doubt']})" if figures["doubt"] else f"p99 {figures['p99 ms']:.2f} ms"


class Load:
    """A generator whose sessions are all open. It ends with its servers. load.c lists its runs and figures."""

    def __init__(self, servers: Nodes | Redis | Primaries, sessions: int, ttl_ms: int, connections: int | None = None,
                 through: list[int] | None = None, program: str = f"{rig.BUILD}/bench/load/load",
                 only_certificate: str | None = None) -> None:
        """`only_certificate`: a directory whose certificate for the first identity serves all connections."""
        connections = min(connections or sessions, sessions)
        sockets = connections * (len(servers.servers) if isinstance(servers, Primaries) else 1)
        if resource.getrlimit(resource.RLIMIT_NOFILE)[0] < sockets + SPARE_DESCRIPTORS:
            raise SystemExit(f"{sockets:,} connections need more file descriptors: raise `ulimit -Hn`")
        self.servers, self.sessions = servers, sessions
        self.process = servers.helpers.enter_context(rig.Process(
            *ENDS_WITH_US, program, servers.tier, servers.endpoints(through), sessions, connections,
            1 if only_certificate else min(connections, len(IDENTITIES)), ttl_ms,
            *([only_certificate or servers.certs.dir] if servers.certs else []),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.run("closed", sessions, CONNECTING_AT_ONCE_TLS if servers.certs else CONNECTING_AT_ONCE)

    def begin(self, kind: str, count: int, pace: int) -> None:
        self.cpu_before, self.ticks_before = self.cpu_seconds(), read_ticks()
        self.send(f"{kind} {count} {pace}")

    def report(self) -> Figures:
        """About the time since the last report, or the start of the run."""
        return self.ask("report")

    def finish(self) -> Figures:
        """The same, at the end of the run."""
        return self.ask("finish")

    def stop(self) -> Figures:
        """The same, when the locks in flight have ended."""
        self.send("stop")
        return self.finish()

    def run(self, kind: str, count: int, pace: int) -> Figures:
        self.begin(kind, count, pace)
        return self.finish()

    def name(self, i: int) -> str:
        """Of lock i of the first run, if there is one session."""
        return f"{IDENTITIES[0]}/settlement/customer/{self.process.pid:08x}/invoice/{self.sessions + 1 + i:011}"

    def cpu_seconds(self) -> tuple[float, float]:
        return self.servers.cpu_seconds(), rig.cpu_seconds(self.process.pid)

    def send(self, command: str) -> None:
        try:
            print(command, file=self.process.stdin, flush=True)
        except BrokenPipeError:
            raise self.failure() from None

    def failure(self) -> BaseException:
        return SystemExit(f"the load generator failed: exit code {self.process.wait()}")

    def ask(self, command: str) -> Figures:
        self.send(command)
        line = rig.within(self.process.stdout.readline, f"the load generator to {command}", PATIENCE_S)
        if not line:
            raise self.failure()
        told = json.loads(line)
        figures = judged(told | {"tail ms": told["grants p99 ms"]}, self.ticks_before)
        cpu, seconds = self.cpu_seconds(), figures["seconds"]
        servers, generator = ((now - before) / seconds for now, before in zip(cpu, self.cpu_before))
        self.cpu_before, self.ticks_before = cpu, read_ticks()
        return figures | {"operations/s": 2 * figures["grants"] / seconds, "p50 ms": figures["grants p50 ms"],
                          "p99 ms": figures["grants p99 ms"], "server cores": servers, "generator cores": generator}


def latencies(figures: Figures, what: str = "grants") -> str:
    if figures["doubt"]:
        return f"p50 {figures[f'{what} p50 ms']:.2f} ms, {p99(figures)}, max {figures[f'{what} max ms']:.2f} ms"
    return ", ".join(f"{part} {figures[f'{what} {part} ms']:.2f} ms" for part in ("p50", "p99", "p99.9", "max"))


class ToolLoad:
    """A running `fencelock bench`."""

    def __init__(self, nodes: Nodes, seconds: float, *options: object) -> None:
        self.nodes, self.seconds, self.cpu_before = nodes, math.ceil(seconds), nodes.cpu_seconds()
        self.ticks_before = read_ticks()
        self.process = nodes.start_beside("bench", "--json", "--seconds", self.seconds, *options)

    def finish(self) -> Figures:
        result = json.loads(self.process.stdout.read() or "null")
        if result is None:
            raise SystemExit(f"fencelock bench failed: exit code {self.process.wait()}")
        rate = result["operations_per_second"]
        operations = max(1, rate * (self.seconds + 1))  # the rate excludes a second of warm-up
        figures = {"operations/s": rate, "errors": result["errors"], "not granted": result["not_granted"],
                   "CPU us": (self.nodes.cpu_seconds() - self.cpu_before) * 1e6 / operations,
                   **{f"{part} ms": result["acquire"][f"{part}_us"] / 1000 for part in ("p50", "p99", "max")}}
        return judged(figures, self.ticks_before)


def summary(figures: Figures) -> str:
    """Of a ToolLoad."""
    return ("{operations/s:,.0f} operations/s, p50 {p50 ms:.2f} ms, {p99}, max {max ms:.1f} ms, "
            "{errors} refused or late, {not granted} not granted").format(**figures, p99=p99(figures))
