"""Millions of held locks."""
import json
import os
import re
import resource
import subprocess
import time
from argparse import Namespace

import rig

from . import scenario
from .generator import Load, ToolLoad, summary
from .servers import Nodes

HOUR_MS = 3600000
RATE = 2000  # operations a second


def fill(options: Namespace, nodes: Nodes) -> None:
    seconds = Load(nodes, options.sessions, HOUR_MS).run("hold", options.locks, 4096)["seconds"]
    print(f"{options.locks:,} locks acquired in {seconds:.0f} s, {options.locks / seconds:,.0f} a second")


def last_line(nodes: Nodes, i: int, words: str) -> str:
    return str(re.findall(f"{words} .*", nodes.log(i))[-1])


def back_up_during(load: ToolLoad, nodes: Nodes, leader: int) -> None:
    """Back to back, each with its own snapshot, so that the latencies show their full cost."""
    backups = 0
    while backups == 0 or load.process.poll() is None:
        path, began = f"{nodes.dir}/backup{backups}", time.monotonic()
        nodes.tool("backup", path, ids=[leader])
        backups, seconds = backups + 1, time.monotonic() - began
    print(f"{backups} backups, the last in {seconds:.1f} s, {os.path.getsize(path) / 2**20:.0f} MiB; "
          f"{last_line(nodes, leader, 'took a snapshot')}; {last_line(nodes, leader, 'event loop blocked')}")
    print(f"during snapshots and backups: {summary(load.finish())}")


def add_voter_during(load: ToolLoad, nodes: Nodes, leader: int) -> int:
    new, began = int(nodes.new_node()), time.monotonic()
    nodes.start(new)
    nodes.tool("node", "add", f"{new}={nodes.peer(new)}", ids=[leader])
    print(f"a new node became a voter after {time.monotonic() - began:.1f} s",
          f"{nodes.log(new).count('sends the snapshot')} snapshots sent",
          *re.findall("installed the snapshot .*", nodes.log(new))[-1:], sep="; ")
    print(f"during that addition: {summary(load.finish())}")
    return new


def restart(nodes: Nodes, i: int, leader: int) -> None:
    index = rig.wait_for(lambda: nodes.statuses(leader).get(leader), "the status of a node")["applied_index"]
    nodes.kill(i)
    began = time.monotonic()
    nodes.start(i)
    print(f"a restarted node was ready after {time.monotonic() - began:.1f} s")
    rig.wait_for(lambda: any(status["applied_index"] >= index for status in nodes.statuses(leader, [i]).values()),
                 "the node to catch up", 120)
    print(f"it had caught up after {time.monotonic() - began:.1f} s; resident {nodes.resident_kb(i) / 1024:.0f} MiB")


@scenario("scale", locks=2000000, sessions=1000, nodes=5, seconds=10)
def large_state(options: Namespace) -> None:
    """memory, and 2,000 operations a second during backups and the addition of a voter; then a restart"""
    with Nodes(options.nodes) as nodes:
        fill(options, nodes)
        nodes.converged(300)
        leader = nodes.leader()
        for i, status in nodes.statuses(leader).items():
            print(f"node {i}: {status['memory_bytes'] / status['holds']:.0f} bytes per lock (as reported), "
                  f"resident {nodes.resident_kb(i) / 1024:.0f} MiB")
        print(f"normal work: {summary(ToolLoad(nodes, options.seconds, '--rate', RATE).finish())}")
        back_up_during(ToolLoad(nodes, 1.5 * options.seconds, "--rate", RATE), nodes, leader)
        restart(nodes, add_voter_during(ToolLoad(nodes, options.seconds, "--rate", RATE), nodes, leader), leader)


@scenario(None, locks=2000000, sessions=20)
def views(options: Namespace) -> None:
    """the time of each view of the tool and each request of the dashboard, on one node"""
    with Nodes(1) as nodes:
        fill(options, nodes)
        hold = json.loads(nodes.tool("holds", "--json").stdout)["requests"][0]
        name, session = hold["name"], hold["session_id"]
        admin = ["Status?all_nodes=true", "ListWaits", "ListSessions?search=none", "ListHolds?page_size=25",
                 f"ListHolds?session_id={session}"]
        locks = ["List", f"Describe?name={name}", f"History?name={name}"]
        for path in ("/metrics", "/v1/Monitor", *(f"/v1/LockService/{call}" for call in locks),
                     *(f"/v1/AdminService/{call}" for call in admin)):
            began = time.monotonic()
            if (status := rig.ask_http(nodes.http[1], path).status) != 200:
                raise SystemExit(f"{path} failed: status {status}")
            print(f"{time.monotonic() - began:.3f} s  {path}")
        for view in ("status", "ls", f"describe {name}", f"history {name}", "waits", "sessions", "holds",
                     f"holds {session}", "top --iterations 1"):
            began = time.monotonic()
            nodes.tool(*view.split())
            print(f"{time.monotonic() - began:.3f} s  fencelock {view}")
        for form in [], ["--json"]:
            nodes.tool("ls", "--max", options.locks, *form)
        peak_kib = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss  # of the ended ones, so not of the node
        print(f"fencelock ls of all locks, as text or JSON: at most {peak_kib * 1024 / 1e6:,.0f} MB of memory")


@scenario("scale")
def core(options: Namespace) -> None:
    """the state machine alone: the longest entry under bursts, and the memory of a lock"""
    commands = [["core_scale"], *(["core_bench", load] for load in ("1000000", "leases", "churn"))]
    for program, *arguments in [["core_scale", "crowd", "1000"], ["core_bench", "1000"]] if options.brief else commands:
        subprocess.run([f"{rig.BUILD}/bench/{program}", *arguments], check=True)
