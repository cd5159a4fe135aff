"""Compares this tree with a release under a load that the processors limit.

The speed of a virtual machine drifts within seconds, by more than two builds differ. So the servers of both builds run
at once, and get the load in short turns. A ratio is the median of the ratios within pairs of turns.

Each turn starts with empty queues, and is too short for a p99. Publish the figures of unbroken runs instead."""
import math
from collections.abc import Mapping
from contextlib import ExitStack

from .generator import ENDLESS, Figures
from .table import COLUMNS, Run, SetUp, cell, medians_of, play_runs, print_medians, print_row

TURN_S = 0.25
COMPARED = {column: COLUMNS[column] for column in ("operations/s", "p50 ms", "server cores")}

Pair = dict[str, Figures]  # one turn of "this tree", and one of "release"


def turns_of(run: Run) -> list[Run]:
    count = max(1, round(run.seconds / TURN_S))
    locks = ENDLESS if run.locks == ENDLESS else max(1, run.locks // count)
    return [run._replace(locks=locks, seconds=run.seconds / count)] * count


def play_round(programs: Mapping[str, str], set_up: SetUp) -> list[Pair]:
    with ExitStack() as stack:
        turns = {name: turns_of(stack.enter_context(set_up(program))) for name, program in programs.items()}
        order, pairs = list(programs), []
        while all(turns.values()):
            pairs.append({name: play_runs(turns[name].pop())[0] for name in order})
            order.reverse()
    return pairs


def ratios_of(pairs: list[Pair]) -> Figures:
    return medians_of([{column: pair["this tree"][column] / (pair["release"][column] or math.nan)
                        for column in COMPARED} for pair in pairs], COMPARED)


def compare_with_release(title: str, rounds: int, programs: Mapping[str, str], set_up: SetUp) -> None:
    """Each round has new servers. Does nothing without a release."""
    if "release" not in programs:
        return
    print(f"{title}, in short turns with the release")
    pairs: list[Pair] = []
    for _ in range(rounds):
        played = play_round(programs, set_up)
        print("  ratios: rate {operations/s:.2f}, p50 {p50 ms:.2f}".format(**ratios_of(played)))
        pairs += played
        programs = dict(reversed(list(programs.items())))  # neither always starts first
    print_medians({name: [pair[name] for pair in pairs] for name in ("this tree", "release")}, COMPARED)
    print_row("median ratio of a pair", [cell(ratio, ".2f") for ratio in ratios_of(pairs).values()], COMPARED)
