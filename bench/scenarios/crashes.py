"""How long a crashed holder keeps its lock."""
# mypy: allow-untyped-calls
import os
import signal
import subprocess
import time
import uuid
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import rig

from . import TTL_MS, scenario
from .servers import Nodes
from .stalls import JOB, PIPES, await_start

HEARTBEAT_MAX_S = TTL_MS / 3 / 1000


def crash(host: str) -> float:
    """Returns the time. All processes stop before one dies: one that outlived another would release the lock."""
    processes = rig.started_with(host)
    began = time.monotonic()
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in sorted(processes, reverse=True):
            os.kill(pid, number)
    return began


def seconds_until_free(nodes: Nodes, name: str, crash_after_s: float) -> float:
    job = partial(rig.Process, rig.TOOL, "run", name, *JOB, stderr=subprocess.DEVNULL, **PIPES)
    host = uuid.uuid4().hex
    with job(env=nodes.environment() | {"SIMULATED_HOST": host}) as holder:
        await_start(holder)
        with job(env=nodes.environment()) as waiter:
            time.sleep(crash_after_s)
            crashed = crash(host)
            await_start(waiter)
            return time.monotonic() - crashed


@scenario(None, holders=40)
def crashes(options: Namespace) -> None:
    """holders under `fencelock run` are killed between their heartbeats: the time until a waiter has the lock"""
    if not options.holders:
        raise SystemExit("--holders: this scenario needs at least one")
    names = [f"job/{i}" for i in range(options.holders)]
    moments = [HEARTBEAT_MAX_S * (1 + i / options.holders) for i in range(options.holders)]
    with Nodes() as nodes, ThreadPoolExecutor(options.holders) as pool:
        seconds = list(pool.map(partial(seconds_until_free, nodes), names, moments))
    print(f"The locks were free after {min(seconds):.2f} to {max(seconds):.2f} s.")
