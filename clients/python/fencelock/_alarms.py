"""Alarms: jobs that run if a piece of code takes too long.

Few alarms ever fire, so all of them share one timer, which checks once a second for alarms that are due.
"""
import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from ._schedulers import Job

_TICK_SECONDS = 1
# For each job, the ID of the process that set the alarm, and the time at which it is due.
_alarms: dict[Job, tuple[int, float]] = {}
# Marks a running timer. The key is the process ID, because a forked child does not inherit the timer's thread.
_timers: dict[int, object] = {}


@contextmanager
def alarm(seconds: float, job: Job) -> Iterator[None]:
    try:
        set_alarm(seconds, job)
        yield
    finally:
        _alarms.pop(job, None)


def set_alarm(seconds: float, job: Job) -> None:
    _alarms[job] = os.getpid(), time.monotonic() + seconds
    _start_timer()


def _start_timer() -> None:
    if _timers.setdefault(os.getpid(), mine := object()) is mine:
        timer = threading.Timer(_TICK_SECONDS, _tick)
        timer.daemon = True
        try:
            timer.start()
        except RuntimeError:  # There are too many threads, or the interpreter is exiting. The next alarm tries again.
            del _timers[os.getpid()]


def _tick() -> None:
    del _timers[os.getpid()]  # Clear the mark first, so that an alarm that is set from now on starts a new timer.
    for job, (process, due) in _alarms.copy().items():
        if due <= time.monotonic() and _alarms.pop(job, None) is not None and process == os.getpid():
            job()
    if _alarms:
        _start_timer()
