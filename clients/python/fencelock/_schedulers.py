"""Adapts to the caller's kind of concurrency: system threads, gevent or eventlet.

The library's callbacks arrive on a system thread, where patched locks and threads do not work. A scheduler passes them
on to the caller's thread or greenlet. The scheduler is chosen at each call, since servers patch and fork after they
have imported the application.
"""
import contextlib
import functools
import os
import queue
import sys
import threading
from collections import deque
from collections.abc import Callable
from importlib import import_module
from typing import Any

from . import _threads

Job = Callable[[], object]


class Scheduler:
    """The scheduler for system threads, and the base class of the others. Any thread can call call_soon() and spawn().
    """

    def new_queue(self) -> queue.SimpleQueue[None]:
        """Returns a queue on which the caller can wait. Add items to it only through call_soon()."""
        made: queue.SimpleQueue[None] = _threads.SystemQueue()
        return made

    def call_soon(self, job: Job) -> None:
        """Runs a job that does not block."""
        job()

    def spawn(self, job: Job) -> None:
        """Runs a job that may block."""
        _threads.spawn(job)

    def spawn_later(self, seconds: float, job: Job) -> None:
        def sleep_and_run() -> None:
            with contextlib.suppress(queue.Empty):
                # Waiting on an empty queue is a way to sleep that also works in green threads.
                self.new_queue().get(timeout=seconds)
            job()

        if not sys.is_finalizing():
            with contextlib.suppress(RuntimeError):  # No thread can be started while the interpreter is exiting.
                self.spawn(sleep_and_run)


class _Green(Scheduler):
    def __init__(self, library: str, hub: Any):
        self._spawn, self._queue = import_module(library).spawn, import_module(library + ".queue").Queue
        self._hub = hub

    def new_queue(self) -> Any:
        return self._queue()

    def spawn(self, job: Job) -> None:
        self.call_soon(functools.partial(self._spawn, job))


class _Gevent(_Green):
    def call_soon(self, job: Job) -> None:
        self._hub.loop.run_callback_threadsafe(job)


class _Eventlet(_Green):
    """The scheduler for eventlet. It uses a pipe, because another thread can wake eventlet's hub only through a file
    descriptor.
    """

    def __init__(self, hub: Any):
        super().__init__("eventlet", hub)
        self._jobs: deque[Job] = deque()
        self._os = import_module("eventlet.patcher").original("os")
        self._readable, self._writable = os.pipe()  # This avoids pipe2(), which macOS lacks.
        os.set_blocking(self._readable, False)
        os.set_blocking(self._writable, False)
        self._pid = os.getpid()
        self._listener = hub.add(hub.READ, self._readable, self._run_jobs, lambda *_: None, lambda: None)

    def call_soon(self, job: Job) -> None:
        self._jobs.append(job)
        with contextlib.suppress(BlockingIOError):  # If the pipe is full, the hub wakes up anyway.
            self._os.write(self._writable, b"\0")

    def _run_jobs(self, _descriptor: int) -> None:
        if self._pid != os.getpid():
            return  # This is a forked child, and the bytes in the pipe are meant for the parent.
        with contextlib.suppress(BlockingIOError):
            self._os.read(self._readable, 65536)
        while self._jobs:
            self._jobs.popleft()()


_THREADS = Scheduler()
_eventlets: dict[tuple[int, object], _Eventlet] = {}


def green_thread() -> Any:
    """Returns the running greenlet, or None if the caller runs in the main greenlet of its system thread."""
    getcurrent = getattr(sys.modules.get("greenlet"), "getcurrent", None)
    running = getcurrent and getcurrent()
    return running if running is not None and running.parent is not None else None


def current() -> Scheduler:
    """Returns the scheduler that suits the caller.

    Code that runs in the hub itself, such as a signal handler, cannot switch greenlets. It gets the scheduler for
    system threads.
    """
    if "greenlet" not in sys.modules:
        return _THREADS
    if _runs_in("gevent", _threads.is_patched("gevent.monkey", "is_module_patched", "socket")):
        hub = import_module("gevent").get_hub()
        return _THREADS if green_thread() is hub else _Gevent("gevent", hub)
    if _runs_in("eventlet", _threads.is_patched("eventlet.patcher", "is_monkey_patched", "socket")):
        hub = import_module("eventlet.hubs").get_hub()
        if green_thread() is not hub.greenlet:
            key = os.getpid(), hub
            return _eventlets.get(key) or _eventlets.setdefault(key, _Eventlet(hub))
    return _THREADS


def blocks_hub() -> bool:
    """Returns whether all green threads would stop if the caller waited."""
    green = green_thread()
    return green is not None and current() is _THREADS and ("gevent" in sys.modules or "eventlet" in sys.modules)


def _runs_in(library: str, is_patched: bool) -> bool:
    """Returns whether the caller runs under the hub of `library`.

    Even in a patched program, other system threads, such as those of its thread pool, have no running hub.
    """
    green = green_thread()
    if green is None:
        # Test for the main thread in two ways: its ID equals the process ID only on Linux, and main_thread() can be
        # outdated after a fork.
        return is_patched and threading.get_native_id() in (os.getpid(), threading.main_thread().native_id)
    return is_patched or any(kind.__module__.startswith(library) for kind in type(green).__mro__)
