"""Measures what a fast lock through a gateway costs while its client holds many others.

    ninja -C build bench && tests/python bench/held_locks.py [BUILD...]    the default is this tree's build

Each build supplies the node and libfencelock. The CPU times of a lock are without the renewals of the held locks.
"""
# mypy: allow-untyped-calls
import sys
import time
from pathlib import Path

import rig
from scenarios import library
from scenarios.servers import Nodes, Redis

HELD = 1, 2000, 20_000
HEARTBEAT_MS = 3333  # of bench/load/library.c: each phase includes one renewal of all locks


def exact_cpu_seconds(pid: int) -> float:
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{pid}").glob("task/*/schedstat")) / 1e9


def measure(build: Path, held: int) -> str:
    with (Redis(1) as redis, Nodes(1, str(build / library.DAEMON), options=["--redis", redis.address]) as node,
          library.start(f"{build}/src/client", node, "beside", held, HEARTBEAT_MS, kind="gateway") as client):
        def cpu_seconds() -> list[float]:
            return [rig.cpu_seconds(client.pid), exact_cpu_seconds(node.nodes[1].process.pid), redis.cpu_seconds()]

        assert client.stdin and client.stdout
        client.stdout.readline()
        time.sleep(HEARTBEAT_MS / 2000)  # the first renewals load their script
        before = cpu_seconds()
        time.sleep(HEARTBEAT_MS / 1000)
        between = cpu_seconds()
        client.stdin.close()
        words = client.stdout.read().split()
        after = cpu_seconds()
    if client.returncode != 0:
        raise SystemExit(f"the client failed: exit code {client.returncode}")
    locks, longest_us = map(int, words[-2:])
    idle = [end - start for start, end in zip(before, between)]
    busy = [(end - start - renewals) / locks for start, end, renewals in zip(between, after, idle)]
    return " | ".join([f"{1000 * HEARTBEAT_MS / locks:.0f} µs", f"{longest_us / 1000:.1f} ms",
                       ", ".join(f"{1e6 * seconds:.0f}" for seconds in busy) + " µs",
                       ", ".join(f"{1e3 * seconds:.0f}" for seconds in idle[1:]) + " ms"])


def main() -> None:
    builds = [Path(argument).resolve() for argument in sys.argv[1:] or [rig.BUILD]]
    for build in builds:
        if not all((build / file).exists() for file in (library.DAEMON, "src/client/libfencelock.so.1")):
            raise SystemExit(f"{build} is not a build directory with fencelockd and libfencelock")
    print("| build | held | mean lock | longest lock | CPU per lock: client, gateway, Redis "
          "| CPU per heartbeat: gateway, Redis |")
    print("| --- " * 6 + "|")
    for held in HELD:
        for build in builds:
            print(f"| {build} | {held:,} | {measure(build, held)} |", flush=True)


if __name__ == "__main__":
    main()
