"""Reports the deadlines of leases that outlast their client. The library calls nothing back after a close."""
from __future__ import annotations

import contextlib
import queue
from typing import TYPE_CHECKING, Dict

from ._schedulers import Scheduler

if TYPE_CHECKING:
    from ._hold import Hold

_SLEEP_MAX = 1  # seconds; unlike a lease, a sleep does not count the time in which the machine is suspended


class Deadlines:
    def __init__(self) -> None:
        self.leases: Dict[int, Hold] = {}  # the thread that removes an entry reports it

    def start(self) -> None:
        if any(hold.lost_listener or hold.interrupt for hold in self.leases.copy().values()):
            with contextlib.suppress(RuntimeError):  # no thread starts while the interpreter ends
                Scheduler().spawn(self._report)

    def _report(self) -> None:
        while holds := self.leases.copy().values():
            with contextlib.suppress(queue.Empty):
                Scheduler().new_queue().get(timeout=min(_SLEEP_MAX, *(hold.remaining for hold in holds)))
            for hold in holds:
                if not hold.remaining and self.leases.pop(hold.number, None) is hold:
                    hold.on_deadline()
