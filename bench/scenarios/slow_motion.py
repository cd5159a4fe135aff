"""Slow motion: clients, renewals, network and disks are N times slower, which imitates processors N times as fast.

It lets one small machine carry the load of many. Its figures are a simulation, and never show that a target is met."""
from collections.abc import Callable
from typing import NamedTuple

from rig.machine import read_ticks

from .generator import Figures
from .table import COLUMNS, Run, play_runs, print_medians

FACTOR_MAX = 16
BUSY_SHARE_MAX = 0.85  # leaves room for snapshots and a slower minute: above 0.95, a run has no p99
RATE_SHARE_MIN = 0.99
SIMULATED = {column: COLUMNS[column] for column in ("operations/s", "p50 ms", "p99 ms")}


class Trial(NamedTuple):
    """It has no latency, so that the factor is not chosen by the result."""
    busy_share: float  # of all processors
    rate_share: float  # of its planned rate, for the load that fell furthest behind

    @property
    def fits(self) -> bool:
        return self.busy_share <= BUSY_SHARE_MAX and self.rate_share >= RATE_SHARE_MIN


def play_trial(*runs: Run) -> Trial:
    before, results, after = read_ticks(), play_runs(*runs), read_ticks()
    idle = sum(end.idle - start.idle for start, end in zip(before, after))
    total = sum(end.total - start.total for start, end in zip(before, after))
    return Trial(1 - idle / max(total, 1),
                 min(figures["grants"] / figures["seconds"] / run.pace for run, figures in zip(runs, results)))


def smallest_factor(least: int, try_factor: Callable[[int], Trial]) -> int:
    for factor in range(least, FACTOR_MAX + 1):
        trial = try_factor(factor)
        print(f"  slow motion by {factor} {'fits' if trial.fits else 'does not fit'}: "
              f"{trial.rate_share:.1%} of the rate, with the processors {trial.busy_share:.0%} busy")
        if trial.fits:
            return factor
    raise SystemExit(f"no slow motion up to {FACTOR_MAX} fits this machine: stop other programs, or give --slow-motion")


def simulated(figures: Figures, factor: int) -> Figures:
    return {"operations/s": figures["operations/s"] * factor, "p50 ms": figures["p50 ms"] / factor,
            "p99 ms": figures["p99 ms"] / factor}


def print_simulation(results: dict[str, list[Figures]], factor: int) -> None:
    print(f"a simulation of processors {factor} times as fast: the figures above, converted from slow motion")
    print_medians({title: [simulated(figures, factor) for figures in runs] for title, runs in results.items()},
                  SIMULATED, has_ranges=True)
