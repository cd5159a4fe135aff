"""What only Python has, with asyncio: shared requests, cancellation and generators."""
import asyncio
import contextlib
import os
import socket
import unittest

from case import Case
from rig import PATIENCE

import fencelock


async def until(condition):
    async def poll():
        while not condition():
            await asyncio.sleep(0.01)

    await asyncio.wait_for(poll(), PATIENCE)


class Tasks(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.aio = self.connect(fencelock.aio.Client)
        self.lock = self.aio.lock(self.name, wait=PATIENCE)

    async def lose(self):
        self.node.lose(self.name)
        await asyncio.sleep(PATIENCE)
        self.fail("the work was not cancelled")

    async def test_tasks_take_turns(self):
        for decorator in self.lock, self.client.locked(self.name, wait=PATIENCE):
            @decorator
            async def work():
                holders = (await self.aio.describe(self.name)).holders
                self.assertEqual([holder.token for holder in holders], [fencelock.current_lock().token])
                return holders[0].token

            self.assertEqual(len(set(await asyncio.gather(*(work() for _ in range(10))))), 10)

    async def test_a_lock_from_wait_for_belongs_to_the_caller(self):
        hold = await asyncio.wait_for(self.lock.acquire(), PATIENCE)
        rival = asyncio.create_task(self.lock(asyncio.sleep)(0))
        await until(self.waiters)
        self.assertEqual((self.tokens(), rival.done()), ([hold.token], False))
        await hold.release()
        await rival

    async def test_helpers_see_the_token_of_their_task(self):
        lock = self.aio.lock(self.name, permits=2)

        @lock
        async def work():
            self.assertEqual(await asyncio.to_thread(fencelock.current_lock), fencelock.current_lock())
            return fencelock.current_lock().token

        async with lock as outer:
            self.assertGreater(await asyncio.create_task(work()), outer.token)

    async def test_a_helper_that_outlives_its_hold_gets_no_other(self):
        go = asyncio.Event()

        async def helper(hold):
            await go.wait()
            return await asyncio.to_thread(hold.is_valid)

        async def start(then):
            with contextlib.suppress(fencelock.LockLost, asyncio.TimeoutError):
                async with self.lock as hold:
                    task = asyncio.create_task(helper(hold))
                    await then
            return task

        helpers = [await start(self.lose()), await start(asyncio.wait_for(go.wait(), 0.001)),
                   await asyncio.create_task(start(asyncio.sleep(0))), await start(asyncio.sleep(0))]
        async with self.lock as current:
            go.set()
            self.assertEqual(await asyncio.gather(*helpers, helper(current)), [False] * 4 + [True])

    async def test_a_future_that_would_run_after_the_release_is_refused(self):
        self.assertRaisesRegex(TypeError, "after the release", self.client.locked(self.name)(asyncio.ensure_future),
                               asyncio.sleep(0))

    async def test_a_loss_cancels_the_body_also_through_wrappers(self):
        @contextlib.asynccontextmanager
        async def wrapped():
            async with contextlib.AsyncExitStack() as stack:
                yield await stack.enter_async_context(self.lock)

        for manager in self.lock, wrapped():
            with self.assertRaisesRegex(fencelock.LockLost, "operator"):
                async with manager:
                    await self.lose()

    async def test_a_loss_hides_no_error_of_the_work(self):
        with self.assertRaises(KeyError):
            async with self.lock:
                try:
                    await self.lose()
                finally:
                    raise KeyError

    async def test_a_block_speaks_for_the_losses_in_a_group(self):
        lost, wrapped = (fencelock.LockLost("inner", commit="not_committed") for _ in range(2))
        with self.assertRaises(ExceptionGroup):
            async with self.lock:
                raise ExceptionGroup("tasks", [KeyError(), lost, ExceptionGroup("their tasks", [KeyError(wrapped)])])
        self.assertEqual((lost.commit, wrapped.commit), ("unknown", "unknown"))

    async def test_closing_waits_for_the_clean_up_of_cancelled_work(self):
        rival = self.connect(fencelock.aio.Client).lock(self.name, wait=0.3)
        with self.assertRaises(fencelock.LockLost):
            async with self.lock:
                closing = asyncio.create_task(self.aio.aclose())
                try:
                    await asyncio.sleep(PATIENCE)
                finally:
                    with self.assertRaises(fencelock.LockTimeout):
                        await rival.acquire()
        await closing
        self.assertEqual(self.tokens(), [])

    async def test_closing_the_client_ends_nested_work(self):
        with self.assertRaises(fencelock.LockLost):
            async with self.lock, self.aio.lock("inner"):
                closing = asyncio.create_task(self.aio.aclose())
                await asyncio.sleep(PATIENCE)
                self.fail("the work was not cancelled")
        await closing

    async def test_the_reader_of_a_generator_gets_lock_lost(self):
        async def rows():
            async with self.lock:
                yield
                await asyncio.sleep(PATIENCE)
                self.fail("the generator was not cancelled")

        with self.assertRaises(fencelock.LockLost), self.assertLogs("fencelock") as logs:
            async for _ in rows():
                self.node.lose(self.name)
                await until(lambda: logs.output)

    async def test_a_generator_is_cancelled_through_whatever_awaits_it(self):
        async def rows():
            async with self.lock:
                self.node.lose(self.name)
                await asyncio.sleep(PATIENCE)
                self.fail("the generator was not cancelled")
                yield

        async def read():
            await rows().__anext__()

        class Returning:
            def __await__(self):
                return read().__await__()

        class Delegating:
            def __await__(self):
                yield from read().__await__()

        readers = [Returning, Delegating, lambda: asyncio.create_task(read()), lambda: anext(rows(), None)]
        for reader in readers:
            with self.assertRaises(fencelock.LockLost):
                await reader()

    async def test_a_cancellation_at_any_moment_leaves_no_lock(self):
        for turns in range(100):
            task = asyncio.create_task(self.lock(asyncio.sleep)(0))
            for _ in range(turns):
                await asyncio.sleep(0)
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task
        await until(lambda: not self.tokens() and not self.waiters())

    async def test_a_listener_can_be_a_coroutine(self):
        causes = asyncio.Queue()
        lock = await self.aio.lock(self.name, on_lost=causes.put).acquire()
        self.node.lose(self.name)
        self.assertEqual(await asyncio.wait_for(causes.get(), PATIENCE), lock.lost_cause)

    async def test_a_closing_client_awaits_its_listeners_before_it_releases(self):
        async def stop_work(cause):
            with self.assertRaises(fencelock.LockTimeout):
                await self.lock.acquire(wait=0.3)
            causes.append(cause.name)

        causes = []
        async with self.connect(fencelock.aio.Client) as client:
            lock = await client.lock(self.name, on_lost=stop_work).acquire()
        self.assertEqual((causes, self.tokens()), (["client_closed"], []))
        await lock.release()

    async def test_a_close_that_blocks_the_loop_does_not_wait_for_a_task(self):
        client, causes = fencelock.aio.Client(self.node.endpoints, ttl=3600, timeout=3600), asyncio.Queue()
        lock = await client.lock(self.name, on_lost=causes.put).acquire()
        client.close()
        await lock.release()
        self.assertEqual((await asyncio.wait_for(causes.get(), PATIENCE)).name, "client_closed")

    async def test_the_deadline_of_a_lease_stops_work_after_the_client_has_closed(self):
        with self.assertRaises(fencelock.LockLost):
            async with self.aio.lock(self.name, lease=2):
                await self.aio.aclose()
                await asyncio.sleep(PATIENCE)
                self.fail("the work was not cancelled")

    async def test_unanswered_calls_need_no_threads(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            async with fencelock.aio.Client("127.0.0.1:%d" % silent.getsockname()[1], timeout=3600) as client:
                before = len(os.listdir("/proc/self/task"))
                calls = [asyncio.create_task(ask("a")) for ask in [client.describe, client.names, client.history] * 40]
                await asyncio.sleep(0)
                self.assertLess(len(await asyncio.to_thread(os.listdir, "/proc/self/task")), before + 5)
            errors = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual({type(error) for error in errors}, {fencelock.ClientClosed})
