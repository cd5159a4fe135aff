"""The same client for asyncio.

    async with fencelock.aio.Client("10.0.0.1:3362") as client:
        async with client.lock("invoice/INV-55102", wait=5) as lock:
            async with fencelock.fenced(connection, lock):
                await settle(connection, "INV-55102")

If the lock is lost, the body of `async with` is cancelled, and LockLost is raised. A blocked event loop does not lose
the lock. Cancelling a task that waits for a lock cancels the wait. """
from __future__ import annotations

import asyncio
import inspect
import sys
from typing import Any, Coroutine, Iterable, List, NoReturn, Optional, Union, cast

from . import _client, _lock
from ._arguments import Seconds, milliseconds
from ._decorator import F
from ._origin import Origin
from ._signatures import names_and_options_of, parameters_of
from ._users import User
from ._values import Description, History, Member, NameInfo
from ._waiting import run_async

__all__ = ["Client", "Lock"]


class Client(_client.Client):
    """Takes the arguments of fencelock.Client."""

    async def aclose(self) -> None:
        """As close(), without blocking the event loop."""
        await run_async(self._close(blocks=False))

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    @parameters_of(_client.Client.lock)
    def lock(self, name: str, **options: Any) -> Lock:
        """Takes the arguments of fencelock.Client.lock()."""
        made = super().lock(name, **options)
        return Lock(self, name, made._wait, made._options, made._on_lost, made._on_waiter)

    @names_and_options_of(lock)
    def lock_all(self, names: Iterable[Union[str, Member]], **options: Any) -> Lock:
        return cast(Lock, super().lock_all(names, **options))

    async def release_lease(self, name: str, lease_id: str) -> None:  # type: ignore[override]
        await run_async(self._release_lease(name, lease_id))

    async def describe(self, name: str, *, waiters: int = 100,  # type: ignore[override]
                       fast: bool = False) -> Description:
        return await run_async(self._describe(name, waiters, fast))

    async def names(self, prefix: str = "", *, fast: bool = False) -> List[NameInfo]:  # type: ignore[override]
        names: List[NameInfo] = []
        page: Optional[bytes] = b""
        while page is not None:
            more, page = await run_async(self._list(prefix, page, fast))
            names += more
        return names

    async def history(self, name: str, *, ago: Seconds = 0, limit: int = 100) -> History:  # type: ignore[override]
        return await run_async(self._history(name, ago, limit))


def _mark_as_coroutine_function(function: F) -> F:
    """For unittest.mock, among others. Before Python 3.12, only asyncio has such a mark."""
    if hasattr(inspect, "markcoroutinefunction"):
        inspect.markcoroutinefunction(function)
    else:
        vars(function)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return function


class Lock(_lock.Lock):
    """Made by Client.lock()."""

    def __enter__(self) -> NoReturn:
        raise TypeError(f"{self.name} is a lock for asyncio: use `async with`, or decorate an `async def`")

    @_mark_as_coroutine_function
    def acquire(self, wait: Optional[Seconds] = None) -> Coroutine[Any, Any, Lock]:  # type: ignore[override]
        # The lock is for the task that calls: wait_for() and gather() run the coroutine in another one.
        return self._acquire_for(self._used_by(User(self._users, Origin(sys._getframe(1)))), wait)

    async def release(self) -> None:  # type: ignore[override]
        await run_async(self._release())

    async def extend(self, lease: Seconds) -> None:  # type: ignore[override]
        await run_async(self._own_hold().extend(milliseconds(lease, "lease")))

    async def _acquire_for(self, user: User, wait: Optional[Seconds]) -> Lock:
        try:
            await asyncio.sleep(0)  # a task that is already cancelled sends no request
            return await run_async(self._acquire(user, wait, blocks=False))
        except BaseException:
            self._dismiss(user)
            raise
