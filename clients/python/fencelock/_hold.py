"""Tracks one request for a lock, from the wait until the release."""
import asyncio
import contextlib
import functools
import sys
from ctypes import byref
from typing import Any

from . import _native
from ._arguments import native_members, text
from ._call import Call, Query
from ._connection import Connection
from ._duration import format_duration
from ._errors import ClientClosed, FenceError, LockLost, LockTimeout, error_from
from ._listeners import Listener, Listeners
from ._native import lib
from ._offers import pipe_of_running_loop
from ._schedulers import Job
from ._values import LostCause, Member, decode, lost_cause
from ._waiting import Steps, may_block, running_loop
from ._work_record import WorkRecord


class Hold(Query):
    """One request for a lock and, once granted, the held lock. `result` is the C library's lock object.

    The hold stays in _native.handlers until it is released or lost, so garbage collection never releases a lock.
    """

    def __init__(self, connection: Connection, name: str, options: _native.AcquireOptions, on_lost: Listener,
                 on_waiter: Listener):
        super().__init__(connection.handle, lib.fl_lock_free)
        self.connection, self.name = connection, name
        self.has_waiter = False
        # Whether to release the lock at interpreter exit. It stays false for a lease, and for a daemon thread, which
        # can still be writing at that time.
        self.is_released_at_exit = False
        # The id() of the task and of the thread that are inside the `with` block.
        self.worker_ids: tuple[int, ...] = ()
        # What a closing client still waits for after the loss: "block", "listener", or both.
        self._delays_close: set[str] = set()
        self.interrupt: Job | None = None
        self.lost_listener, self._waiter_listener = on_lost, on_waiter
        self._listeners = Listeners(name)
        self._cause: LostCause | None = None
        self._is_abandoned = False
        self._loop: asyncio.AbstractEventLoop | None = None  # The event loop of the task that awaits the grant.
        self.is_given_up = False  # Whether the program has released or abandoned the lock, even if it was already lost.
        self.is_lease, self.asked_tier = options.is_lease, options.tier
        # Whether the caller passed a lease ID. If so, another process may be working under the same lease.
        self.has_lease_id = bool(options.lease_id)
        self.record = WorkRecord()
        self.was_released_in_time = False  # Whether the program has released the lock before any loss.
        self.unused_fence = ""  # The mistake, if the work has dropped a fence without running it.

    def claim_lease_id(self, requests: list[Hold]) -> None:
        """Adds this request to `requests`, or raises LockTimeout if an earlier one is still using the lease ID.

        The cluster gives the same lease to all requests with the same ID, so the LockRequest has to exclude them from
        each other. Waiting would not help, because the ID cannot be used again after the release.
        """
        requests.append(self)
        while (first := requests[0]) is not self:
            if not first._is_abandoned and (not first.is_set or first.remaining):
                requests.remove(self)
                raise LockTimeout(f"{self.name}: another thread or task uses this lease, through the same request")
            with contextlib.suppress(ValueError):
                requests.remove(first)

    def acquire(self, members: tuple[Member, ...], options: _native.AcquireOptions, blocks: bool) -> Steps[None]:
        """Requests the lock, and waits for the answer.

        `members` is empty for a single name. `blocks` is true for a blocking caller, and false for a coroutine.
        """
        if self.lost_listener is not None:
            self.connection.reserve_thread()
        options.ctx = self.number
        self._loop = None if blocks else running_loop()
        if members:
            self.start(lib.fl_acquire_all_async, native_members(members), len(members), byref(options))
        elif not blocks and (pipe := pipe_of_running_loop()):
            self.start(lib.fl_acquire_offered, text(self.name, "name"), byref(options),
                       self.expect_offer(pipe, self.target, self.result.pointer))
        elif may_block():
            self.start(lib.fl_acquire_eagerly, text(self.name, "name"), byref(options), byref(self.result.pointer))
            if self.is_set and self.info.code == 0:
                return
        else:
            self.start(lib.fl_acquire_async, text(self.name, "name"), byref(options))
        if draws_lease_id := self.is_lease and not self.has_lease_id:
            self.connection.untaken_leases[self.number] = self
        yield self
        if draws_lease_id and self.connection.untaken_leases.pop(self.number, None) is None:
            raise ClientClosed("cancelled, because the client is closed")
        self.check()

    def extend(self, lease_ms: int) -> Steps[None]:
        call = Call(self.result)
        call.start(lib.fl_extend_async, lease_ms)
        yield call
        if call.info.code < 0 and self.cause is not None:
            raise self.lost()
        call.check()

    def release(self, blocks: bool) -> Steps[None]:
        self.is_given_up = True
        # A destructor is running during interpreter shutdown. Callbacks have stopped, so release synchronously.
        if sys.is_finalizing():
            lib.fl_release(self.result, None)
            return
        cause = self.cause
        self.was_released_in_time = cause is None
        is_eager = cause is None and may_block()
        call = self._start_release(is_eager, is_awaited=not blocks and cause is None)
        is_released = is_eager and call.is_set and call.info.code == 0
        # Wait for the answer only if the cluster may still hold a name for us. After other losses, waiting would not
        # free a name sooner.
        if not is_released and (cause is None or cause.name == "no_progress" or self._outlasts_loss):
            yield call
        if cause is not None or call.info.code < 0 and isinstance(error_from(call.info), LockLost):
            self.was_released_in_time = False
            raise self.lost(cause, otherwise="the lock was lost before its release")
        if self.is_lease:  # Report a failure, because the release of a lease is not retried in the background.
            call.check()

    @property
    def _outlasts_loss(self) -> bool:
        return self.is_lease or bool(lib.fl_lock_member(self.result, 1))

    def abandon(self) -> None:
        """Ends the wait or releases the lock, without waiting. Safe to repeat."""
        self._is_abandoned = self.is_given_up = True
        if not self.result.pointer:
            self.cancel()
        elif self.has_lease_id:
            self.forget()
        elif self.number in _native.handlers:
            self._start_release()

    def forget(self) -> None:
        """Unregisters the hold, so that it receives no more callbacks from the library."""
        _native.handlers.pop(self.number, None)
        self.connection.leases.pop(self.number, None)

    def exempt_closing_block(self) -> None:
        """Stops this hold's `with` block from delaying the close, if that block is itself waiting for the close."""
        if not self.connection.closer_ids.isdisjoint(self.worker_ids):
            self._stop_delaying_close("block")

    def _stop_delaying_close(self, reason: str) -> None:
        self._delays_close.discard(reason)
        if not self._delays_close:
            self._start_release()

    def _start_release(self, is_eager: bool = False, is_awaited: bool = False) -> Call:
        call = Call(self.result)
        if is_eager:
            call.start(lib.fl_release_eagerly, callback=_native.on_released)
        elif is_awaited and (pipe := pipe_of_running_loop()):
            call.start(lib.fl_release_offered, call.expect_offer(pipe, self.target, self.result.pointer),
                       callback=_native.on_released)
        else:
            call.start_plain(lib.fl_release_async, _native.on_released)
        self.forget()
        return call

    @property
    def remaining(self) -> float:
        return int(lib.fl_lock_remaining_ms(self.result)) / 1000

    @property
    def cause(self) -> LostCause | None:
        number = lib.fl_lock_lost_cause(self.result)
        return self._cause or (lost_cause(number) if number else None)

    @property
    def has_met_loss(self) -> bool:
        """Whether the lock was lost or its work has ended with LockLost. The work may then have stopped halfway."""
        return self.record.was_interrupted or self.cause is not None

    def lost(self, cause: LostCause | None = None, otherwise: str = "the lease expired") -> LockLost:
        cause = cause or self.cause
        return self.record.add_to(LockLost(f"{self.name}: {cause or otherwise}", cause=cause, commit="not_committed"))

    def used_after_release(self) -> LockLost:
        if not self.was_released_in_time:
            return self.lost(otherwise="the lock was lost before its release")
        return self.record.add_to(LockLost(f"{self.name}: your program has already released this lock. Do this "
                                           "work inside its `with` block, or before release()", "never"))

    def refuse_unused_fence(self) -> None:
        if self.unused_fence:
            raise FenceError(f"{self.name}: {self.unused_fence}, so the work was not fenced", reason="NOT_CLAIMED")

    def require(self, need: float) -> None:
        remaining = self.remaining
        if remaining == 0:
            raise self.lost()
        if not remaining > need:
            raise self.lost(otherwise=f"the lock is valid for only {format_duration(remaining)} more, "
                                      f"but {format_duration(need)} are needed")

    # ---- The methods below run on the library's callback thread ----

    def finish(self) -> None:
        if not self.result.pointer:
            self.forget()
        elif self._is_abandoned or (self._loop and self._loop.is_closed()):
            self.abandon()
        elif self.is_lease:
            self.connection.leases[self.number] = self
        self.pipe = self._loop = None
        self.set()

    def on_lost(self, _lock: int, cause: int, by: bytes, reason: bytes) -> None:
        self._cause = lost_cause(cause, decode(by), decode(reason))
        keeps_names = self._cause.name in ("force_release", "session_unknown") and lib.fl_lock_member(self.result, 1)
        # Otherwise the hold stays registered, or garbage collection would release the other names of the set.
        if not keeps_names:
            self.forget()
        if self.interrupt is not None:
            self.interrupt()
        if self.worker_ids and not self.is_lease:
            self._delays_close.add("block")
        if self._cause.name == "client_closed" and self.connection.awaits_listeners and self.lost_listener is not None:
            self._delays_close.add("listener")
            self._listeners.call_beside(self._listeners.run_then, self.lost_listener, self._cause,
                                        functools.partial(self._stop_delaying_close, "listener"), self.connection)
        else:
            self._listeners.call_beside(self.lost_listener, self._cause)
        if self._delays_close:
            lib.fl_lock_delay_close(self.result)
        if "block" in self._delays_close:
            self.connection.lost_blocks[self.number] = self
            self.exempt_closing_block()  # The block may already be waiting for the close.

    def on_deadline(self) -> None:
        # Otherwise the loss was already reported, or the lease was released.
        if self._cause is None and (cause := lib.fl_lock_lost_cause(self.result)):
            self.on_lost(0, cause, b"", b"")

    def on_waiter(self, _lock: int) -> None:
        self.has_waiter = True
        self._listeners.call(self._waiter_listener)

    def on_wait_error(self, error: Any) -> None:
        self._listeners.warn("still waiting for %s: %s", self.name, error_from(error.contents))
