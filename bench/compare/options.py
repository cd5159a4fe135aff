"""The command line of bench/compare/run."""
import argparse
import os
import shutil

from scenarios.command import within
from scenarios.library import AGAINST, NO_RELEASE

from .databases import DATABASES
from .main_job_tables import CALLERS, NAMES
from .packages import TIERS

# Of each run, by part.
SECONDS = {"faults": 0, "speed": 1.5, "zones": 1.5, "main_job": 0.25, "lost_zone": 15, "packages": 0.4, "jobs": 0}
BRIEF_S = 0.1
WITH_PACKAGES = {"main_job", "lost_zone", "packages", "jobs"}  # the other parts use the client in C
NO_MICROMAMBA = ("micromamba is missing, which installs current runtimes. Put it on PATH: "
                 "https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
PARTS = {
    "faults": "pauses, crashes and clock jumps, for these ways or all",
    "speed": "the speed of these ways or all, from C, and the plot",
    "zones": "the speed of these services or all, as in three zones",
    "main_job": "lock, fenced transaction and release in these languages or all, beside an advisory lock and etcd",
    "lost_zone": "two of five servers go dark, for these services or all, with their usual clients",
    "packages": "the packages for these languages or all, beside the peers' own clients",
    "jobs": "a scheduled job under failures, with these locks or all; fails if the manual's table differs",
}


def flag(part: str) -> str:
    return "--" + part.replace("_", "-")


def release(text: str) -> str:
    if not os.path.isdir(text):
        return text
    for build in text, f"{text}/build":
        if os.path.isfile(f"{build}/bin/fencelockd"):
            return build
    raise argparse.ArgumentTypeError(f"{text} is not built: run `make build clients` there")


def read_options(description: str, choices: dict[str, list[str]]) -> dict[str, argparse.Namespace]:
    """The options of each chosen part."""
    parser = argparse.ArgumentParser(prog="bench/compare/run", description=description,
                                     epilog="The variable ETCD names the etcd server; default: etcd on PATH.")
    parts = parser.add_argument_group("parts (default: all)")
    for part, meaning in PARTS.items():
        parts.add_argument(flag(part), nargs="*", choices=choices[part], help=meaning)
    parser.add_argument("--databases", nargs="+", choices=list(DATABASES), help="the main job only on these")
    parser.add_argument("--callers", nargs="+", type=int, choices=CALLERS, help="the main job only with these")
    parser.add_argument("--names", nargs="+", choices=NAMES, help="the main job only with these names")
    parser.add_argument("--tier", choices=TIERS, help="only these locks of the packages")
    parser.add_argument("--against", nargs="?", type=release, const=AGAINST,
                        help="also the last release, or this commit, built tree or build directory; the main job "
                             f"includes the last release unless you give {NO_RELEASE}")
    parser.add_argument("--seconds", type=within(float, BRIEF_S, 30),  # nothing renews the leases of etcd.c
                        help=f"of each run ({SECONDS['speed']}; for packages {SECONDS['packages']}; "
                             f"for the main job {SECONDS['main_job']}; for a lost zone {SECONDS['lost_zone']})")
    parser.add_argument("--rounds", type=within(int, 1), help="the figures are medians of this many runs (3)")
    parser.add_argument("--brief", action="store_true", help="one short run without warm-up: shows only that it works")
    options = parser.parse_args()
    chosen = [part for part in PARTS if getattr(options, part) is not None] or list(PARTS)
    if "packages" not in chosen and options.tier:
        parser.error("--tier applies only to --packages")
    if "main_job" not in chosen and (options.databases or options.callers or options.names):
        parser.error("--databases, --callers and --names apply only to --main-job")
    if {"lost_zone", "main_job", "packages"}.isdisjoint(chosen) and options.against not in (None, NO_RELEASE):
        parser.error("--against applies only to --packages, --lost-zone and --main-job")
    for part in sorted(WITH_PACKAGES):
        if getattr(options, part) is not None and not shutil.which("micromamba"):
            parser.error(f"{flag(part)}: {NO_MICROMAMBA}")
    if (etcd := os.environ.get("ETCD")) and not shutil.which(etcd):
        parser.error(f"ETCD: {etcd} is not a program")
    return {part: with_defaults(options, part) for part in chosen}


def with_defaults(options: argparse.Namespace, part: str) -> argparse.Namespace:
    seconds, rounds = (BRIEF_S, 1) if options.brief else (SECONDS[part], 3)
    given = {"seconds": options.seconds or seconds, "rounds": options.rounds or rounds,
             "against": options.against or (AGAINST if part == "main_job" else NO_RELEASE)}
    return argparse.Namespace(**vars(options) | given)
