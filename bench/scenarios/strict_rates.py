"""The highest rate at which the nodes of `region` keep the p99 of the design on this machine."""
from argparse import Namespace
from functools import partial

import rig

from . import scenario
from .generator import Figures
from .region import changed, describe_nodes, strict_run
from .servers import IDENTITIES, certificates
from .table import STRICT_RATE, Run, in_turns, open_loop, print_medians, run_together

TARGET_MS = 15
SHARES_OF_A_REGION = (0.4, 0.55, 0.7, 0.85, 1)


def measure(run: Run) -> Figures:
    return run_together(run)[0]


def highest_rate(p99_ms: dict[int, float]) -> int | None:
    """Up to which every rate keeps the target. A rate without a p99 does not."""
    highest = None
    for rate in sorted(p99_ms):
        if not p99_ms[rate] <= TARGET_MS:
            break
        highest = rate
    return highest


@scenario(None, seconds=10, rounds=5, instances=1200, held=2000000)
def strict_rates(options: Namespace) -> None:
    """the strict tier of `region` at several rates, in real time; the highest that keeps a p99 of 15 ms"""
    options = changed(options, slow_motion=1, local=False)
    rates = [round(STRICT_RATE * share) for share in SHARES_OF_A_REGION]
    print(describe_nodes(options))
    with certificates(True, IDENTITIES) as certs, strict_run(options, certs, rig.DAEMON) as (_, full):
        runs = {f"{rate:,} operations/s": partial(measure, open_loop(full.load, rate, options.seconds))
                for rate in rates}
        medians = print_medians(in_turns(options.rounds, runs), has_ranges=True)
    highest = highest_rate({rate: figures["p99 ms"] for rate, figures in zip(rates, medians)})
    print(f"the median p99 is within {TARGET_MS} ms up to {highest:,} operations/s" if highest else
          f"even the lowest rate has not shown a median p99 within {TARGET_MS} ms")
