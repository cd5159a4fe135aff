"""Measures Fencelock on this machine, with nodes of its own (bench/README.md). Nothing else should run.

Fails if a request fails, a lock or a session is lost, or a waiter is not served. `storm` only counts its failed
requests. Only `static` also judges a figure."""
import argparse
import os
import sys

from rig import stolen_seconds

from . import BRIEF_S, SCENARIOS, TTL_MS
from . import (builds, crashes, deployment, latency, margins, overload, redis_size, region,  # noqa: F401
               region_turns, renewals, scale, small_nodes, split, stalls, state, storm, targets, teams)
from .command import prepare_process, within
from .library import NO_RELEASE

GROUPS = ("bench", "scale")
# Each option that is a count: its least value, its greatest default under --brief, and its meaning.
COUNTS = {
    "rounds": (1, 1, "the figures are medians of this many runs"),
    "instances": (5, 20, "sessions of the region, each with its connection"),
    "held": (0, 2000, "locks that the region's sessions hold"),
    "held-fast": (0, 200, "fast locks that stay held on each primary of a stress test; one client has 3 in 10"),
    "slow-motion": (1, 1, "the region's network, disks, clients and renewals are N times slower, as if the CPUs were "
                          "faster; default: 1, but for the part `together` the smallest N that fits this machine"),
    "nodes": (1, 5, "of the cluster"),
    "sessions": (1, 50, "of the load generator"),
    "connections": (1, 10, "that these sessions share"),
    "healthy": (1, 10, "other sessions, which must survive"),
    "waiters": (0, 200, "for one lock"),
    "locks": (1, 2000, "that are held"),
    "moves": (1, 2, "of the busy prefix"),
    "rate": (1, 100, "acquires a second by other clients"),
    "ttl-ms": (1000, TTL_MS, "of the sessions"),
    "times": (1, 2, "a flood has this many times the peak rate"),
    "clients": (1, 20, "in a closed loop, or that wait for one name"),
    "stall-every": (0, 1000, "one in this many syncs of `cloud` stalls; 0: none"),
    "millicores": (10, 1000, "the CPU quota of each node"),
    "holders": (0, 2, "clients that hold a lock during the overload or the storm, or until they crash"),
}


def scenario_list(group: str | None) -> str:
    return "\n".join(f"  {name:15} {one.play.__doc__}\n{'':20}{flags(one.defaults)}".rstrip()
                     for name, one in SCENARIOS.items() if one.group == group)


def flags(options: dict[str, object]) -> str:
    return " ".join(f"--{name.replace('_', '-')}" + f" {value}" * (value is not True)
                    for name, value in options.items() if value is not False)


def chosen(options: argparse.Namespace) -> list[str]:
    return [name for word in options.scenario for name, one in SCENARIOS.items() if word in (name, one.group)]


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="bench/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="\n\n".join(f"{f'the group {group}' if group else 'other scenarios'}:\n{scenario_list(group)}"
                           for group in (*GROUPS, None)))
    parser.add_argument("scenario", nargs="*", default=["bench"], help="scenarios or groups; default: bench")
    parser.add_argument("--brief", action="store_true", help="small defaults: shows only that the scenarios work")
    parser.add_argument("--seconds", type=within(float, 0.01, 86400), default=os.environ.get("SECONDS_EACH"),
                        help="of each run")
    for name, (least, _, meaning) in COUNTS.items():
        parser.add_argument(f"--{name}", type=within(int, least), metavar="N", help=meaning)
    parser.add_argument("--through", choices=["leader", "follower"], help="whose gateway the sessions use")
    parser.add_argument("--plain", action="store_true", default=None, help="without TLS and access rules")
    parser.add_argument("--local", action="store_true", default=None,
                        help="the region on this machine's disk and without distance, not as in `zones`")
    parser.add_argument("--tls", action="store_true", default=None, help="`static` with TLS")
    parser.add_argument("--against", help=f"a commit, a build directory, or `{NO_RELEASE}`")
    parser.add_argument("--daemon", metavar="FILE", help="is measured in place of this tree's fencelockd")
    parser.add_argument("--parts", metavar="LIST", help="only these of the scenario's parts, with commas")
    parser.add_argument("--results", metavar="DIR", help="has the sets of the scenario `targets`")
    parser.add_argument("--static", metavar="DIR", help="has the static fencelockd")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.scenario if name not in (*SCENARIOS, *GROUPS)]:
        parser.error(f"unknown scenario {unknown[0]}: choose from {', '.join((*SCENARIOS, *GROUPS))}")
    if os.path.isdir(options.against or "") and not os.path.exists(f"{options.against}/bin/fencelockd"):
        parser.error(f"--against: {options.against} is not a build directory: it has no bin/fencelockd")
    if options.daemon and not (os.path.isfile(options.daemon) and os.access(options.daemon, os.X_OK)):
        parser.error(f"--daemon: {options.daemon} is not a program")
    # Scripts pass the same options to several scenarios, so an option that none reads is not an error.
    read = {"scenario", "brief"}.union(*(SCENARIOS[name].defaults for name in chosen(options)))
    if ignored := {name: value for name, value in vars(options).items() if value is not None and name not in read}:
        print(f"bench/run: warning: these scenarios ignore {flags(ignored)}", file=sys.stderr)
    for name in chosen(options):
        parts = str(SCENARIOS[name].defaults.get("parts", ""))
        if parts and options.parts is not None and not set(options.parts.split(",")) <= set(parts.split(",")):
            parser.error(f"--parts: {name} has the parts {parts}")
    return options


def settings_of(name: str, options: argparse.Namespace) -> dict[str, object]:
    brief = {"seconds": BRIEF_S, **{option.replace("-", "_"): most for option, (_, most, _) in COUNTS.items()}}
    settings = dict(SCENARIOS[name].defaults)
    for option, default in settings.items():
        if getattr(options, option) is not None:
            settings[option] = getattr(options, option)
        elif options.brief and option in brief and isinstance(default, int):
            settings[option] = min(default, brief[option])
    return settings


def main() -> None:
    options = read_options()
    prepare_process()
    print(f"{os.cpu_count()} processors. Latencies are those of acquires.")
    for name in chosen(options):
        settings, stolen_before = settings_of(name, options), stolen_seconds()
        print(f"\n{name} {flags(settings)}".rstrip(), SCENARIOS[name].play.__doc__, sep="\n")
        SCENARIOS[name].play(argparse.Namespace(**settings, brief=options.brief))
        print(f"load average {os.getloadavg()[0]:.1f}; the hypervisor took {stolen_seconds() - stolen_before:.1f} s")


main()
