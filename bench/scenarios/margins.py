"""How much load this machine carries within the latency targets, in real time."""
import math
from argparse import Namespace
from collections.abc import Callable
from functools import cache, partial
from typing import Any, NamedTuple

import rig

from . import scenario
from .fast_tier import OUR_CLIENTS, PRIMARIES, design_run
from .region import changed, describe_nodes, strict_run
from .servers import IDENTITIES, certificates
from .speed import with_speed
from .table import (FAST_RATE, FAST_TARGET_MS, STRICT_RATE, STRICT_TARGET_MS, Run, cell, medians_of, open_loop,
                    play_runs, print_run)

STEPS = 15  # that a search chooses from, which takes four trials
TARGETS_MS = {"strict": STRICT_TARGET_MS, "fast": FAST_TARGET_MS}
KEEPS, MISSES, DISCARDED = "keeps the target", "misses the target", "lost most runs to the guards"
OPTIONS = {"seconds": 10, "rounds": 3, "instances": 1200, "held": 2000000}


class Search(NamedTuple):
    step: float  # as a multiple of the design's load
    design_rate: int  # in operations a second, on the servers that the search starts
    where: str = ""


SEARCHES = {"fast": Search(0.5, FAST_RATE // PRIMARIES, " on one of two primaries"),
            "strict": Search(0.25, STRICT_RATE),
            "together": Search(0.1, STRICT_RATE + FAST_RATE)}


def highest_step(keeps_targets: Callable[[int], bool]) -> int:
    """Bisects the steps from 1 to STEPS. 0: even the first step does not keep them."""
    kept, missed = 0, STEPS + 1
    while missed - kept > 1:
        step = (kept + missed) // 2
        kept, missed = (step, missed) if keeps_targets(step) else (kept, step)
    return kept


def scaled(run: Run, multiple: float) -> Run:
    return open_loop(run.load, max(2, round(2 * run.pace * multiple)), run.seconds, run.kind)


def try_load(options: Namespace, design: dict[str, Run], multiple: float) -> str:
    """Plays a multiple of each tier's load at once, and returns the verdict."""
    play = partial(play_runs, *(scaled(run, multiple) for run in design.values()))
    rounds = [with_speed(options.seconds, play) for _ in range(options.rounds)]
    verdicts = []
    for tier, runs in zip(design, zip(*rounds)):
        for figures in runs:
            print_run(f"{tier} at {multiple:g}", figures)
        p99_ms, speed = medians_of(list(runs), {"p99 ms": "", "speed": ""}).values()
        verdicts.append(DISCARDED if math.isnan(p99_ms) else KEEPS if p99_ms <= TARGETS_MS[tier] else MISSES)
        print(f"{tier} at {multiple:g} times the design's load {verdicts[-1]}: "
              f"median p99 {cell(p99_ms, '.2f')} ms, speed {speed:.0f}")
    return next(verdict for verdict in (MISSES, DISCARDED, KEEPS) if verdict in verdicts)


def find_margin(options: Namespace, part: str, design: dict[str, Run]) -> str:
    """`design` has the design's load for each tier. Returns the result as a sentence."""
    size, design_rate, where = SEARCHES[part]
    verdict_of = cache(lambda step: try_load(options, design, step * size))
    step = highest_step(lambda step: verdict_of(step) == KEEPS)
    above = "the search goes no higher" if step == STEPS else f"{(step + 1) * size:g} times {verdict_of(step + 1)}"
    if step == 0:
        return f"{part}: no multiple of the design's load is within target; {above}"
    return (f"{part}: within target at {step * size:g} times the design's load, "
            f"or {step * size * design_rate:,.0f} operations/s{where}; {above}")


def find_margins(options: Namespace, certs: Any, parts: list[str]) -> list[str]:
    """Two searches share the nodes, which take long to fill."""
    results = []
    if "fast" in parts:
        print(f"one of {PRIMARIES} primaries, with its share of the rate")
        with design_run(options, certs, OUR_CLIENTS) as (_, fast):
            results.append(find_margin(options, "fast", {"fast": fast}))
    if "strict" in parts or "together" in parts:
        print(describe_nodes(options))
        with strict_run(options, certs, rig.DAEMON, has_document=True) as (_, strict):
            if "strict" in parts:
                results.append(find_margin(options, "strict", {"strict": strict}))
            if "together" in parts:
                print(f"the same nodes, and {PRIMARIES} primaries")
                with design_run(options, certs, OUR_CLIENTS, PRIMARIES) as (_, fast):
                    results.append(find_margin(options, "together", {"strict": strict, "fast": fast}))
    return results


@scenario(None, **OPTIONS, parts=",".join(SEARCHES))
def margins(options: Namespace) -> None:
    """the highest multiple of the design's load that keeps the latency targets: for each tier, and for both together"""
    with certificates(True, IDENTITIES) as certs:
        results = find_margins(changed(options, slow_motion=1, local=False), certs, options.parts.split(","))
    print("", *results, sep="\n")


@scenario(None, **OPTIONS)
def strict_rates(options: Namespace) -> None:
    """the same as `margins --parts strict`"""
    margins(changed(options, parts="strict"))
