"""Provides system threads for listeners, even in a process that has reached its limit of threads."""
import _thread
import contextlib
import functools
import os
import queue
import sys
import threading
import weakref
from collections.abc import Callable
from importlib import import_module

Job = Callable[[], object]
# The C implementation of SimpleQueue. Nothing patches it, and a signal handler can use it even while it interrupts
# another use.
SystemQueue = import_module("_queue").SimpleQueue


class Spare:
    """A reserved thread, which runs a job whenever no new thread can be started. It ends when nothing refers to this
    object.
    """

    def __init__(self) -> None:
        self.jobs: queue.SimpleQueue[Job | None] = SystemQueue()
        (_unpatched_start() or _thread.start_new_thread)(functools.partial(_run_jobs, self.jobs), ())

    def __del__(self) -> None:
        self.jobs.put(None)


# The spare thread of each process, by process ID.
_spares: weakref.WeakValueDictionary[int, Spare] = weakref.WeakValueDictionary()


def reserve() -> Spare:
    """Returns this process's spare thread, and starts it if necessary. Raises RuntimeError if it cannot be started."""
    return _spares.get(os.getpid()) or _spares.setdefault(os.getpid(), Spare())


def spawn(job: Job) -> None:
    try:
        _start(job)
    except RuntimeError:
        reserve().jobs.put(job)


def is_patched(patcher: str, question: str, module: str) -> bool:
    ask = getattr(sys.modules.get(patcher), question, None)
    return ask is not None and bool(ask(module))


def _unpatched_start() -> Callable[..., object] | None:
    start: Callable[..., object] | None = None
    if is_patched("gevent.monkey", "is_module_patched", "threading"):
        start = sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")
    elif is_patched("eventlet.patcher", "is_monkey_patched", "thread"):
        start = sys.modules["eventlet.patcher"].original("_thread").start_new_thread
    return start


def _start(job: Job) -> None:
    if start := _unpatched_start():
        start(job, ())
    else:
        threading.Thread(target=job, name="fencelock", daemon=True).start()


def _run_jobs(jobs: queue.SimpleQueue[Job | None]) -> None:
    while job := jobs.get():
        # If a listener calls sys.exit(), this thread must still run the later listeners.
        with contextlib.suppress(BaseException):
            job()
        del job  # The job may refer to the Spare, which would keep this thread running forever.
