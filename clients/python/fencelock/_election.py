"""Leader election."""
from __future__ import annotations

import contextlib
import functools
import queue
import sys
from collections.abc import Coroutine
from ctypes import byref
from typing import TYPE_CHECKING, Any, Callable, List, Optional, Set

from . import _native, _schedulers
from ._alarms import set_alarm
from ._arguments import Seconds, milliseconds, text
from ._call import Call
from ._connection import Connection
from ._errors import Error, error_from, forked, refuse_inner_finish
from ._listeners import Listener, Listeners, log
from ._native import ErrorInfo, Handle, lib
from ._process_local import ProcessLocal
from ._schedulers import Job
from ._signatures import awaiting, blocking
from ._subinterpreter import refuse_leader
from ._values import lost_cause
from ._waiting import AsyncClosable, Steps

if TYPE_CHECKING:
    from concurrent.futures import Future

    from ._client import Client

_PATIENCE = 0.5  # seconds after which a listener counts as one that blocks


class Election(AsyncClosable, ProcessLocal):
    """Represents this process in a leader election. Create one with Client.election().

    The process remains a candidate until you call close(), leave the `with` block or close the client. Dropping your
    reference to this object does not end the election."""

    def __init__(self, client: Client, name: str, on_elected: Listener, on_deposed: Listener, max_hold_ms: int,
                 on_error: Listener = None, value: Optional[bytes] = None, on_loss: Listener = None):
        if (on_elected, on_deposed, on_loss) != (None, None, None):  # is_leader() needs no callback
            refuse_leader(name)
        self.name = name
        self._candidate = _Candidate(client._connect(), name, on_elected, on_deposed, on_loss, on_error)
        self._candidate.join(text(name, "name"), max_hold_ms, value)

    def is_leader(self, need: Seconds = 0) -> bool:
        """Returns whether this process is the leader for at least another `need` seconds. It makes no network call."""
        return bool(lib.fl_election_is_leader(self._candidate.handle, milliseconds(need, "need")))

    @property
    def token(self) -> int:
        """The fencing token of the current leadership, or 0 if this process is not the leader."""
        return int(lib.fl_election_token(self._candidate.handle))

    def progress(self) -> None:
        """Tells the client that the leader is still working, which restarts the `max_hold` timer."""
        lib.fl_election_progress(self._candidate.handle)

    @blocking
    def resign(self) -> Steps[None]:
        """Passes the leadership to the next candidate, and joins the end of the queue."""
        return self._candidate.resign()

    @blocking
    def close(self) -> Steps[None]:
        """Leaves the election, and resigns if this process is the leader."""
        return self._candidate.close()

    aresign = awaiting(resign)
    aclose = awaiting(close)

    def __exit__(self, kind: object = None, error: object = None, *_: object) -> None:
        self.close()
        refuse_inner_finish(self.name, error)

    async def __aexit__(self, kind: object = None, error: object = None, *_: object) -> None:
        await self.aclose()
        refuse_inner_finish(self.name, error)


class _Leadership:
    """One term. on_deposed runs once, after on_elected, which may be about to start the work. Only a closing client
    cannot wait for that. on_loss also runs beside a slow on_elected, which may be the work."""

    def __init__(self, name: str, handle: Handle, listeners: Listeners, scheduler: _schedulers.Scheduler):
        self._name, self._handle, self._listeners, self._scheduler = name, handle, listeners, scheduler
        self._overtakers: List[Job] = []
        self.is_announcing = self._is_over = False
        self.unfinished: Set[str] = set()  # the listeners that a closing client waits for
        self.is_closing = False
        self.after_task: Job = lambda: None  # for an asynchronous on_elected that outlasts the loss

    def announce(self, on_elected: Job) -> None:
        self.is_announcing = True
        self._watch()
        try:
            on_elected()
        finally:
            self.is_announcing = False

    def end(self) -> None:
        if not self._is_over:
            self._is_over = True
            self._watch()

    def delay_next(self) -> Job:
        """The election does not ask for the next leadership until the result is called."""
        lib.fl_election_begin_work(self._handle)
        return lambda: lib.fl_election_end_work(self._handle)

    def call(self, job: Job, overtakes: bool = False) -> None:
        """In the order of the listeners. If it overtakes, then before end()."""
        def run() -> None:
            try:
                job()
            finally:
                allow_next()

        allow_next = self.delay_next()
        self._listeners.call(run)
        if overtakes:
            self._overtakers.append(job)

    def warn_if_slow(self) -> None:
        """Of the listeners that are queued from now on, and of those that run as tasks."""
        if self.unfinished and not self.is_closing:
            self._listeners.call(set_alarm, _PATIENCE, self._warn)

    def _watch(self) -> None:
        if self.is_announcing and self._is_over:
            self._scheduler.spawn_later(_PATIENCE, self._overtake)

    def _overtake(self) -> None:
        if not self.is_announcing:
            return
        allow_next = self.delay_next()  # or a late on_loss could stop the work of the next leadership
        try:
            if not (self.is_closing and self._overtakers):
                with contextlib.suppress(RuntimeError):  # no thread is available
                    self._listeners.call_beside(self._warn)  # the log may block
            while self._overtakers and (self.is_announcing or self.is_closing):
                self._overtakers.pop(0)()
        finally:
            allow_next()

    def _warn(self) -> None:
        if slow := [role for role in ("on_elected", "on_deposed", "on_loss") if role in self.unfinished]:
            advice = (". Stop the work from on_loss, check is_leader() inside on_elected, or do the work on another "
                      "thread") if slow[0] == "on_elected" else ""
            log.warning("the leadership of %s has ended, but %s still runs: this process cannot lead again until it "
                        "ends%s", self._name, slow[0], advice)


def _once(job: Job) -> Job:
    due = {"job": job}  # the thread that removes the entry calls it
    return lambda: due.pop("job", lambda: None)()


class _Candidate(Call):
    """The native election, as one call that is done when the election is closed."""

    def __init__(self, connection: Connection, name: str, on_elected: Listener, on_deposed: Listener,
                 on_loss: Listener, on_error: Listener):
        super().__init__(Handle())
        self._connection, self._name, self._listeners = connection, name, Listeners(name)
        self._on_elected, self._on_error, self._error_listeners = on_elected, on_error, Listeners(name)
        self._stoppers = {role: listener for role, listener in (("on_deposed", on_deposed), ("on_loss", on_loss))
                          if listener is not None}
        self._closers: List[object] = []  # the first one closes
        self._logged_code = self._resigned_token = 0
        self._has_repeated = False
        self._scheduler = _schedulers.current()
        self._latest = _Leadership(name, self.target, self._listeners, self._scheduler)

    def join(self, name: bytes, max_hold_ms: int, value: Optional[bytes]) -> None:
        if self._stoppers:
            self._connection.reserve_thread()
        options = _native.ElectionOptions(on_elected=_native.on_elected, on_deposed=_native.on_deposed,
                                          on_error=_native.on_error, ctx=self.number, max_hold_ms=max_hold_ms,
                                          value=value)
        made, info = byref(self.target.pointer), ErrorInfo()
        _native.handlers[self.number] = self
        if lib.fl_election_new(self._connection.handle, name, byref(options), made, byref(info)) < 0:
            self.finish()
            raise error_from(info)
        self._connection.after_close.add(self.start_close)

    @property
    def handle(self) -> Handle:
        if self._connection.is_forked:
            raise forked(f"the election {self._name}")
        return self.target

    def resign(self) -> Steps[None]:
        call = Call(self.handle)
        if not self._closers:
            self._resigned_token = lib.fl_election_token(self.target) or self._resigned_token
            self._latest.warn_if_slow()
            self._latest.end()
            call.start_plain(lib.fl_election_resign_async)
            yield call
            call.check()

    def close(self) -> Steps[None]:
        # Only the first closer waits: a second one can be a signal handler that interrupted it.
        if self.start_close() and not sys.is_finalizing():
            self._latest.end()
            yield self

    def start_close(self) -> bool:
        self._closers.append(closer := object())
        if self._closers[0] is closer:
            self.start_plain(lib.fl_election_close_async)
        return self._closers[0] is closer

    def _start_work(self, term: _Leadership, on_elected: Callable[..., object], token: int) -> None:
        """This may have waited behind a slow listener. Meanwhile, another process may have become the leader."""
        def call(token: int) -> object:
            result = on_elected(token)
            if isinstance(result, Coroutine) and self._listeners.is_loop_closed:
                self._leave_without_loop(result)
                return None
            return self._start_task(result, token) if isinstance(result, Coroutine) else result

        if self._is_wanted(token):
            term.announce(lambda: self._run(term, "on_elected", call, token))
        else:
            self._note_end(term, "on_elected")

    def _leave_without_loop(self, work: Coroutine[Any, Any, object]) -> None:
        work.close()
        self.start_close()
        log.warning("left the election %s, because on_elected cannot run: the event loop in which you created the "
                    "election is closed", self._name)

    async def _start_task(self, work: Coroutine[Any, Any, object], token: int) -> None:
        """This may have waited for a busy loop."""
        if self._is_wanted(token):
            follows_repetition, self._has_repeated = self._has_repeated, False
            await work
            if follows_repetition and self._is_wanted(token):  # the last on_elected was probably the work
                self._listeners.warn("this process leads %s, but on_elected has ended. If it does no work now, reset "
                                     "your stop signal at the start of on_elected: on_loss ran again after the "
                                     "previous on_elected", self._name)
        else:
            work.close()

    def _is_wanted(self, token: int) -> bool:
        is_given_up = self._closers or self._connection.closer_ids or token <= self._resigned_token
        return not is_given_up and bool(lib.fl_election_is_leader(self.target, 0))

    def _run(self, term: _Leadership, role: str, listener: Callable[..., object], argument: object,
             successor: Optional[Job] = None) -> None:
        def note_end() -> None:
            if role == "on_elected" and task is not None and task.done() and not task.cancelled():
                term.after_task()  # first, so that a closing client waits for it
            self._note_end(term, role)

        def after_task(_: object) -> None:
            try:
                note_end()  # run_then() does not wait for every task
            finally:
                allow_next()

        task: Optional[Future[None]] = None
        allow_next = term.delay_next()
        try:
            task = self._listeners.run_then(listener, argument, note_end, self._connection, successor)
        finally:
            if task is None:
                allow_next()
            else:
                task.add_done_callback(after_task)

    def _report_error(self, error: Error) -> None:
        """on_elected waits only a moment for on_error, because its leadership is unused meanwhile."""
        ended = self._scheduler.new_queue()
        self._error_listeners.call(self._on_error, error)
        self._error_listeners.call(ended.put_nowait, None)
        with contextlib.suppress(queue.Empty):
            ended.get(timeout=_PATIENCE)

    def _note_end(self, term: _Leadership, role: str) -> None:
        term.unfinished.discard(role)
        if term.is_closing and not term.unfinished:
            self.start_close()

    # ---- On the library's callback thread ----

    def finish(self) -> None:
        self.target.free_with(lib.fl_election_free)
        self._connection.after_close.discard(self.start_close)
        super().finish()

    def on_elected(self, _election: int, token: int) -> None:
        self._logged_code = 0
        term = self._latest = _Leadership(self._name, self.target, self._listeners, self._scheduler)
        if self._on_elected is not None:
            term.unfinished.add("on_elected")
            term.call(functools.partial(self._start_work, term, self._on_elected, token))

    def on_deposed(self, _election: int, number: int) -> None:
        def stop_work(role: str) -> None:
            is_followed = term.is_closing and role == "on_deposed" and "on_loss" in self._stoppers
            self._run(term, role, self._stoppers[role], cause, (lambda: stop_work("on_loss")) if is_followed else None)

        def repeat_on_loss() -> None:
            """on_elected may have started the work after on_loss has run."""
            if term.is_closing or not self._closers:  # after close(), it could stop the work of another election
                term.unfinished.add("repetition")
                self._has_repeated = True
                term.call(lambda: self._run(term, "repetition", self._stoppers["on_loss"], cause))

        term, cause = self._latest, lost_cause(number)
        term.unfinished.update(self._stoppers)  # first: on_elected may end at any moment
        term.is_closing = cause.name == "client_closed"
        if not term.is_announcing and self._listeners.is_loop_stuck(self._connection):
            term.unfinished.discard("on_elected")
        term.warn_if_slow()
        if "on_loss" in self._stoppers:
            term.after_task = _once(repeat_on_loss)
        if "on_deposed" in self._stoppers:
            term.call(_once(lambda: stop_work("on_deposed")), overtakes=term.is_closing)
        if "on_loss" in self._stoppers:
            term.call(lambda: stop_work("on_loss"), overtakes=True)
        term.end()
        if term.is_closing and term.unfinished and self._connection.awaits_listeners:
            lib.fl_election_delay_close(self.target)

    def on_error(self, _election: int, info: Any) -> None:
        error = error_from(info.contents)
        if self._on_error is not None:
            self._listeners.call(self._report_error, error)
        elif error.code != self._logged_code:
            self._logged_code = error.code
            self._listeners.warn("cannot become the leader of %s, retrying: %s", self._name, error)
