"""The scenarios of bench/run, and their table."""
import signal
from argparse import Namespace
from collections.abc import Callable
from typing import NamedTuple

# As under nohup. Read first, since the import of the rig resets these signals.
IGNORED_SIGNALS = [stop for stop in (signal.SIGHUP, signal.SIGINT) if signal.getsignal(stop) == signal.SIG_IGN]

BRIEF_S = 0.2  # of a run under --brief
TTL_MS = 10000  # the default of the clients
BRIEF_TTL_MS = 60000  # nothing is measured, so a busy machine must end no lease

Play = Callable[[Namespace], None]


class Scenario(NamedTuple):
    play: Play
    group: str | None  # "bench" or "scale": the make target that plays it
    defaults: dict[str, object]  # of the options that it reads


SCENARIOS: dict[str, Scenario] = {}


def ttl_ms_of(options: Namespace, measured_ms: int = TTL_MS) -> int:
    """For sessions that must stay alive."""
    return max(measured_ms, BRIEF_TTL_MS) if options.brief else measured_ms


def scenario(group: str | None, **defaults: object) -> Callable[[Play], Play]:
    def register(play: Play) -> Play:
        SCENARIOS[play.__name__.replace("_", "-")] = Scenario(play, group, defaults)
        return play
    return register
