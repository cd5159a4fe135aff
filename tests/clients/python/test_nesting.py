"""Requests inside a block on the same name, and threads that a holder starts."""
import asyncio
import contextlib
import math
import unittest
from concurrent.futures import ThreadPoolExecutor

import fencelock
from case import Case
from rig import PATIENCE, wait_for


class SameName(Case):
    def refused(self):
        return self.assertRaisesRegex(fencelock.LockTimeout, "would wait for itself")

    def test_an_exclusive_request_inside_its_own_block_is_a_timeout_at_once(self):
        for options in {}, {"fast": True}:
            with self.client.lock(self.name, **options) as hold:
                for inner in (self.client.lock(self.name, wait=math.inf, **options),
                              self.client.lock_all([self.name + "/free", self.name], wait=math.inf)):
                    with self.refused() as caught, inner:
                        pass
                    self.assertEqual(caught.exception.holder.token, hold.token)
                hold.check()
        self.assertEqual(self.waiters(), 0)

    def test_so_is_that_of_a_decorated_function(self):
        inner = self.client.locked(self.name, wait=math.inf)(lambda: None)
        with self.refused():
            self.client.locked(self.name)(inner)()

    def test_a_task_is_refused_unless_its_request_runs_as_another_task(self):
        async def main():
            client = self.connect(fencelock.aio.Client)
            async with client.lock(self.name):
                with self.refused():
                    await client.lock(self.name, wait=math.inf).acquire()
                later = asyncio.ensure_future(client.lock(self.name, wait=math.inf).acquire())
                await asyncio.to_thread(wait_for, self.waiters, "the waiter")
            await (await later).release()

        asyncio.run(main())

    def test_so_is_a_blocking_acquire(self):
        with self.client.lock(self.name), self.refused():
            self.client.lock(self.name, wait=math.inf).acquire()

    def test_a_request_waits_for_a_hold_that_another_thread_can_end(self):
        stack = contextlib.ExitStack()
        stack.enter_context(self.client.lock(self.name))
        self.thread()(lambda: wait_for(self.waiters, "the waiter") and stack.close())
        with self.client.lock(self.name, wait=PATIENCE):
            pass


class Pools(Case):
    """On free-threaded Python, a pool's thread inherits the context of the job that starts it."""

    def test_a_later_job_works_for_the_present_holder(self):
        lock, in_pool = self.client.lock(self.name), self.thread()

        def request():
            with lock as hold:
                self.assertEqual([in_pool(lambda: hold.token).result()], self.tokens())

        for _ in range(2):
            with ThreadPoolExecutor(1) as server:
                server.submit(request).result()

    def test_current_lock_reaches_to_thread_and_no_job_of_a_pool(self):
        @self.client.locked(self.name + "/{number}")
        async def pay(number):
            with self.assertRaisesRegex(RuntimeError, "only inside"):
                await asyncio.get_running_loop().run_in_executor(None, fencelock.current_lock)
            self.assertIs(await asyncio.to_thread(fencelock.current_lock), fencelock.current_lock())

        async def main():
            for number in range(2):
                await pay(number)

        asyncio.run(main())


if __name__ == "__main__":
    unittest.main()
