"""The procedure for the published latencies (bench/README.md): one command measures a set, and one sums up the sets."""
import hashlib
import json
import os
import time
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import rig
from rig.conditions import PROGRAMS, REGION, RELAY

from . import scenario
from .fast_tier import OUR_CLIENTS, design_run
from .generator import Figures
from .region import changed, measure_primary, measure_strict, strict_run
from .servers import IDENTITIES, certificates
from .table import print_run
from .target_sets import FAST, FAST_DISTANT, PROCEDURE, STRICT, RunSet, print_summary, read_sets

RESULTS = os.path.relpath(f"{rig.BUILD}/bench-results")
FAST_SHARE_OF_SECONDS = 0.25  # a strict run must be long enough for a snapshot, but Redis writes none


def build_id() -> str:
    """Changes with any program whose speed the figures depend on."""
    programs = rig.DAEMON, f"{PROGRAMS}/load", RELAY, f"{PROGRAMS}/slow_sync"
    return hashlib.sha256(b"".join(Path(program).read_bytes() for program in programs)).hexdigest()[:12]


def runs_of_a_set(options: Namespace, certs: Any) -> Iterator[tuple[str, Figures]]:
    """The runs of a target follow each other on the same servers. No other servers run meanwhile."""
    options = changed(options, slow_motion=1, local=False)
    with strict_run(options, certs, rig.DAEMON, has_document=True) as (nodes, run):
        for _ in range(options.rounds):
            yield STRICT, measure_strict(options, nodes, run)
    options = changed(options, seconds=options.seconds * FAST_SHARE_OF_SECONDS)
    for target, round_trip_us in (FAST, 0), (FAST_DISTANT, REGION.round_trip_us):
        with design_run(options, certs, OUR_CLIENTS, round_trip_us=round_trip_us) as (primaries, run):
            for _ in range(options.rounds):
                yield target, measure_primary(primaries, run)


@scenario(None, **PROCEDURE, results=RESULTS)
def targets(options: Namespace) -> None:
    """one set of runs for the latency targets at the design's load; saves it in the directory of --results"""
    settings = {name: getattr(options, name) for name in PROCEDURE}
    this_set = RunSet(time.time(), build_id(), settings, {STRICT: [], FAST: [], FAST_DISTANT: []})
    path = Path(options.results, time.strftime("set-%Y%m%dT%H%M%SZ.json", time.gmtime(this_set.started)))
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(this_set._asdict()))
    except OSError as error:
        raise SystemExit(f"--results: cannot write {path}: {error.strerror}") from None
    with certificates(True, IDENTITIES) as certs:
        for target, figures in runs_of_a_set(options, certs):
            print_run(target, figures)
            this_set.runs[target].append(figures)
            path.write_text(json.dumps(this_set._asdict()))  # so a set that is interrupted still counts
    print(f"saved in {path}, after {time.time() - this_set.started:.0f} s")


@scenario(None, results=RESULTS)
def targets_summary(options: Namespace) -> None:
    """all sets of `targets` in the directory of --results: medians, ranges, and whether each target is met"""
    print_summary(read_sets(Path(options.results)))
