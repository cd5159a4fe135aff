"""Streams the changes of locks, or of an election's leader."""
import sys
from collections import deque
from collections.abc import Callable
from typing import Any, Generic

from . import _thread_state
from ._call import Call
from ._connection import Connection
from ._errors import forked
from ._native import lib
from ._process_local import ProcessLocal
from ._values import event_from, leader_from
from ._waiting import AsyncClosable, Flag, Steps, T, run, run_async

# When this many items are unread, the library stops reading from the server until the reader catches up.
_BACKLOG_MAX = 1000


class Watch(Generic[T], AsyncClosable, ProcessLocal):
    """A stream of events from Client.watch() or Client.observe(). Read it with `for` or `async for`.

    The watch resumes after a reconnect, but raises Unavailable if the client is disconnected for longer than its
    timeout. It stops when you call close() or drop your last reference to it."""

    def __init__(self, connection: Connection, function: Any, *arguments: object):
        self._stream = _Stream(connection)
        self._stream.start(function, *arguments)

    def close(self) -> None:
        """Stops the watch without waiting. If another thread or task is iterating over the watch, its loop ends."""
        self._stream.close()

    async def aclose(self) -> None:
        self.close()

    def __iter__(self) -> Watch[T]:
        return self

    def __next__(self) -> T:
        items: list[T] = run(self._stream.take())
        if not items:
            raise StopIteration
        return items[0]

    def __aiter__(self) -> Watch[T]:
        return self

    async def __anext__(self) -> T:
        items: list[T] = await run_async(self._stream.take())
        if not items:
            raise StopAsyncIteration
        return items[0]

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        if hasattr(self, "_stream") and not is_finalizing():
            self.close()


class _Stream(Call):
    def __init__(self, connection: Connection):
        super().__init__(connection.handle)
        self._connection, self._changed = connection, Flag()
        self._items: deque[object] = deque()
        self._is_paused = self._is_closed = False

    def take(self) -> Steps[list[Any]]:
        """Waits for the next item, and returns it in a list. The list is empty once the stream has ended."""
        if self._connection.is_forked:
            raise forked("the watch")
        while not self._is_closed:
            # Read these before the queue, so that an item that arrives in between is not missed.
            changed, has_ended = self._changed, self.is_set
            try:
                return [self._items.popleft()]
            except IndexError:
                pass
            if has_ended:
                if not self._is_closed:
                    self.check()
                break
            if self._is_paused:
                self._is_paused = False
                lib.fl_watch_pause(self.target, self.number, False)
            yield changed
        return []

    def close(self) -> None:
        self._is_closed = True
        self.cancel()

    # ---- The methods below run on the library's callback thread ----

    def finish(self) -> None:
        super().finish()
        self._changed.set()

    def on_event(self, event: Any) -> None:
        self._add(event_from(event.contents))

    def on_leader(self, leader: Any) -> None:
        self._add(leader_from(leader.contents) if leader else None)

    def _add(self, item: object) -> None:
        _thread_state.keep()
        self._items.append(item)
        if len(self._items) >= _BACKLOG_MAX and not self._is_paused:
            lib.fl_watch_pause(self.target, self.number, True)
            self._is_paused = True
        changed, self._changed = self._changed, Flag()
        changed.set()
