"""A leadership is either started or given up, and its listeners end before the next one begins."""
import asyncio
import contextlib
import queue
import threading

import fencelock.aio
from case import Case
from rig import PATIENCE, wait_for


class Elections(Case):
    @contextlib.contextmanager
    def warning_of(self, words):
        with self.assertLogs("fencelock") as logs:
            yield
            wait_for(lambda: words in str(logs.output), "the warning")

    def assert_no_candidate(self, election):
        """A candidate would be ahead in the queue."""
        self.client.lock(self.name, wait=PATIENCE).acquire().release()
        self.assertFalse(election.is_leader())

    def run_on_loop(self, coroutine):
        """Its loop continues to run on another thread."""
        loop = asyncio.new_event_loop()
        self.addCleanup(loop.close)
        self.addCleanup(self.thread()(loop.run_forever).result)
        self.addCleanup(loop.call_soon_threadsafe, loop.stop)
        return asyncio.run_coroutine_threadsafe(coroutine, loop).result(PATIENCE)

    def test_a_leader_that_a_repeated_on_loss_has_left_idle_is_warned(self):
        stop, started = threading.Event(), threading.Event()

        async def work(_token):
            started.set()
            while not stop.is_set():
                await asyncio.sleep(0.02)
            stop.clear()

        async def join():
            return self.client.election(self.name, on_elected=work, on_loss=lambda _: stop.set())

        with self.run_on_loop(join()), self.warning_of("reset your stop signal"):
            self.assertTrue(started.wait(PATIENCE))
            self.node.lose(self.name)

    def check_slow_listener(self, slow, is_async, end):
        calls, may_end = queue.Queue(), threading.Event()
        self.addCleanup(may_end.set)

        def listener(role):
            def block(_):
                calls.put(role)
                may_end.wait(PATIENCE * (role == slow))

            async def wait(_):
                calls.put(role)
                while role == slow and not may_end.is_set():
                    await asyncio.sleep(0.02)

            return wait if is_async else block

        async def join():
            return self.client.election(self.name, **{role: listener(role) for role in {"on_elected", slow}})

        with self.run_on_loop(join()) as election:
            self.assertEqual(calls.get(timeout=PATIENCE), "on_elected")
            with self.warning_of(f"but {slow} still runs: this process cannot lead again"):
                end(election)
            self.assert_no_candidate(election)
            may_end.set()
            expected = ["on_elected"] if slow == "on_elected" else [slow, "on_elected"]
            self.assertEqual([calls.get(timeout=PATIENCE) for _ in expected], expected)

    def lose(self, _election):
        self.node.lose(self.name)

    def join_with_slow_set_up(self, client):
        calls, may_start = queue.Queue(), threading.Event()

        async def on_elected(_):
            calls.put("set-up")
            while not may_start.is_set():
                await asyncio.sleep(0.02)
            calls.put("start")

        async def join():
            return client.election(self.name, on_elected=on_elected, on_loss=lambda _: calls.put("stop"))

        election = self.run_on_loop(join())
        self.addCleanup(may_start.set)
        self.assertEqual(calls.get(timeout=PATIENCE), "set-up")
        return election, calls, may_start

    def test_a_close_waits_until_on_loss_has_stopped_work_that_started_late(self):
        client = fencelock.Client(self.node.endpoints, ttl=10 * PATIENCE, timeout=PATIENCE)
        _, calls, may_start = self.join_with_slow_set_up(client)
        closing = self.thread()(client.close)
        self.assertEqual(calls.get(timeout=PATIENCE), "stop")
        may_start.set()
        closing.result(2 * PATIENCE)
        self.assertEqual(list(calls.queue)[-2:], ["start", "stop"])

    def test_on_loss_stops_work_that_an_asynchronous_on_elected_starts_late(self):
        election, calls, may_start = self.join_with_slow_set_up(self.client)
        with election:
            self.lose(election)
            self.assertEqual(calls.get(timeout=PATIENCE), "stop")
            may_start.set()
            seen = [calls.get(timeout=PATIENCE)]
            while seen[-1] != "set-up":
                seen.append(calls.get(timeout=PATIENCE))
            self.assertEqual(seen[-3:], ["start", "stop", "set-up"])

    def test_the_next_leadership_waits_for_an_asynchronous_on_elected(self):
        self.check_slow_listener("on_elected", True, self.lose)

    def test_the_next_leadership_waits_for_an_asynchronous_on_elected_after_a_resignation(self):
        self.check_slow_listener("on_elected", True, fencelock.Election.resign)

    def test_the_next_leadership_waits_for_an_on_elected_that_blocks(self):
        self.check_slow_listener("on_elected", False, self.lose)

    def test_the_next_leadership_waits_for_an_asynchronous_on_deposed(self):
        self.check_slow_listener("on_deposed", True, self.lose)

    def test_the_next_leadership_waits_for_an_on_loss_that_blocks(self):
        self.check_slow_listener("on_loss", False, self.lose)

    def test_a_blocked_on_error_keeps_no_leadership_unused(self):
        failed, elected, may_return = threading.Event(), threading.Event(), threading.Event()
        self.addCleanup(may_return.set)
        with self.client.lock(self.name, permits=2):
            self.client.election(self.name, on_elected=lambda _: elected.set(),
                                 on_error=lambda _: (failed.set(), may_return.wait()))
            self.assertTrue(failed.wait(PATIENCE))
        self.assertTrue(elected.wait(PATIENCE))

    def test_an_election_whose_loop_is_closed_gives_up(self):
        async def lead(_token):
            pass

        async def join():
            return self.client.election(self.name, on_elected=lead)

        with self.warning_of("left the election"), self.client.lock(self.name):
            election = asyncio.run(join())
        self.assert_no_candidate(election)
