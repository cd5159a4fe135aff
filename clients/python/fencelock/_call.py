"""Wraps one asynchronous call to the C library."""
from ctypes import byref, c_void_p
from itertools import starmap
from typing import Any

from . import _native, _thread_state
from ._errors import CLOSED, error_from
from ._native import ErrorInfo, Handle, lib
from ._offers import OfferPipe
from ._waiting import Flag

_CLIENT_CLOSED = ErrorInfo(code=CLOSED, reason=b"CLOSED", message=b"the client is closed")


class Call(Flag):
    """A call to the C library, as a Flag that is set when the answer arrives.

    `target` is the native object on which the call operates. The Call keeps it alive until the answer.
    """

    info = ErrorInfo()  # The call's error. Its code stays 0 unless the call fails.
    pipe: OfferPipe | None = None  # The pipe that announces the answer to an event loop, while the call is pending.
    _may_follow_close = False

    def __init__(self, target: Handle):
        super().__init__()
        self.number, self.target = next(_native.numbers), target

    def start(self, function: Any, *arguments: object, callback: object = _native.on_done) -> None:
        """Calls a library function whose last parameters are `done, ctx, error`.

        Such a function invokes the callback only if it returns 0. Otherwise the call finishes immediately.
        """
        info = ErrorInfo()
        codes: list[int] = []
        call = [(self.target, *arguments, callback, self.number, byref(info))]
        try:
            _native.handlers[self.number] = self
            # This calls the function and stores its result in one step. With an assignment, a signal handler could
            # raise in between.
            codes.extend(starmap(function, call))
            self._end_unless_pending(codes, info)
        except BaseException:
            self._end_unless_pending(codes, info)
            raise

    def expect_offer(self, pipe: OfferPipe, client: Handle, lock: c_void_p) -> int:
        """Prepares to receive the answer through `pipe`, and returns the descriptor to which the library writes.

        Call it before start(). If a lock is granted, its pointer is stored in `lock`.
        """
        self.pipe, self._offer = pipe, (client, self.number, byref(lock))
        return pipe.writable

    def take_answer(self) -> None:
        """Fetches the answer from the library. The event loop calls it after reading this call's number from the pipe.
        """
        info = ErrorInfo()
        codes: list[int] = []
        try:
            codes.extend(starmap(lib.fl_take_offer, [(*self._offer, byref(info))]))
            self._end_unless_pending(codes, info)
        except BaseException:  # A signal handler has raised an exception.
            if codes:
                self._end_unless_pending(codes, info)
            raise

    def _end_unless_pending(self, codes: list[int], info: ErrorInfo) -> None:
        if codes == [0]:
            return
        if info.code < 0:
            # Copy the string, which the library keeps only until this thread's next call.
            info.holder.value = info.holder.value
            self.info = info
        self.finish()

    def start_plain(self, function: Any, callback: object = _native.on_done) -> None:
        """Calls a library function whose only parameters after the target are `done, ctx`.

        Some of these functions also work on a closed client.
        """
        self._may_follow_close = True
        _native.handlers[self.number] = self
        code = function(self.target, callback, self.number)
        if code < 0:
            self.info = _CLIENT_CLOSED if code == CLOSED else ErrorInfo(code=code, message=lib.fl_strerror(code))
            self.finish()

    def cancel(self) -> None:
        """Cancels the call if it is still pending. This works only if the call's target is the client."""
        if not self.is_set:
            lib.fl_cancel(self.target, self.number)

    def check(self) -> None:
        if self.info.code < 0:
            raise error_from(self.info)

    def finish(self) -> None:
        _native.handlers.pop(self.number, None)
        self.pipe = None
        self.set()

    def on_done(self, code: int, _result: int | None, error: Any) -> None:
        if not self._may_follow_close:
            _thread_state.keep()
        if code < 0:
            self.info = ErrorInfo.from_buffer_copy(error.contents)
            # Copy the string, which the library keeps only during the callback.
            self.info.holder.value = error.contents.holder.value
        self.finish()

    def on_released(self, _lock: int, code: int, error: Any) -> None:
        self.on_done(code, None, error)


class Query(Call):
    """A call whose result is allocated by the library. The function `free` frees that result later."""

    def __init__(self, target: Handle, free: Any):
        super().__init__(target)
        self.result = Handle()
        self.result.free_with(free)

    def on_done(self, code: int, result: int | None, error: Any) -> None:
        self.result.pointer.value = result
        super().on_done(code, result, error)
