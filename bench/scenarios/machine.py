"""Whether the machine let a run measure a p99."""
from pathlib import Path
from typing import NamedTuple

STOLEN_SHARE_MAX = 0.01  # more is enough to delay one request in a hundred
IDLE_SHARE_MIN = 0.05


class Ticks(NamedTuple):
    """Of all processors, since the start of the machine."""
    total: int
    idle: int
    stolen: int


def read_ticks(stat: str | None = None) -> Ticks:
    """`stat`: the content of /proc/stat. Its later columns, for guests, are part of the first ones."""
    columns = [int(word) for word in (stat or Path("/proc/stat").read_text()).split()[1:9]]
    *_, idle, io_wait, _, _, stolen = columns
    return Ticks(sum(columns), idle + io_wait, stolen)


def doubt(before: Ticks, after: Ticks) -> str:
    """Why a p99 of this time says more about the machine than about Fencelock; empty: it does not."""
    total, idle, stolen = (end - start for start, end in zip(before, after))
    if stolen > STOLEN_SHARE_MAX * total:
        return f"the hypervisor took {stolen / total:.0%} of the time"
    if idle < IDLE_SHARE_MIN * total:
        return f"the machine was overloaded: {1 - idle / total:.0%} busy"
    return ""
