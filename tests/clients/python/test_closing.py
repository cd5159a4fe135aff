"""A close that meets a queued listener, or a task that has not taken its grant yet."""
import asyncio
import contextlib
import threading
import time
from unittest import mock

import fencelock
from case import Case
from fencelock._connection import Connection
from fencelock._hold import Hold
from rig import PATIENCE, wait_for


class Closing(Case):
    def depose(self, election):
        self.node.lose(self.name)
        wait_for(lambda: election.token == 0, "the loss")

    def tasks_started(self, end):
        """`end` is called while an asynchronous on_elected waits for its loop."""
        tokens, called = [], threading.Event()

        async def work(token):
            tokens.append(token)

        def on_elected(token):
            called.listener = threading.current_thread()
            called.set()
            return work(token)

        async def block_the_loop():
            with self.client.election(self.name, on_elected=on_elected, on_deposed=lambda _: None) as election:
                self.assertTrue(called.wait(PATIENCE))
                called.listener.join(PATIENCE)
                with self.connect().election(self.name):
                    wait_for(self.waiters, "the rival")
                    end(election)
                    for _ in range(2):  # one turn creates the task, and the next runs it
                        await asyncio.sleep(0)
                    election.close()
                    return len(tokens)

        return asyncio.run(block_the_loop())

    def test_an_asynchronous_on_elected_starts_late(self):
        self.assertEqual(self.tasks_started(lambda _: None), 1)

    def test_an_asynchronous_on_elected_does_not_start_after_a_close(self):
        self.assertEqual(self.tasks_started(lambda election: election.close()), 0)

    def test_an_asynchronous_on_elected_does_not_start_after_a_resignation(self):
        self.assertEqual(self.tasks_started(lambda election: election.resign()), 0)

    def test_an_asynchronous_on_elected_does_not_start_after_on_deposed(self):
        self.assertEqual(self.tasks_started(self.depose), 0)

    def test_an_asynchronous_on_elected_does_not_start_after_a_loss_that_is_not_reported_yet(self):
        """After a pause of the process, the event loop can run before the library's callback thread."""
        is_blocked, may_report = threading.Event(), threading.Event()
        self.addCleanup(may_report.set)

        def lose_unreported(election):
            with mock.patch("fencelock._hold.Hold.on_lost", lambda *_: (is_blocked.set(), may_report.wait())):
                self.blocker = self.client.lock(self.name + "/blocker", max_hold=1).acquire()
                self.assertTrue(is_blocked.wait(PATIENCE))
            self.node.lose(self.name)
            wait_for(lambda: not election.is_leader(), "the loss")
            self.assertNotEqual(election.token, 0)
            loop = asyncio.get_running_loop()
            loop.call_soon(loop.call_soon, may_report.set)  # after the start of the task

        self.assertEqual(self.tasks_started(lose_unreported), 0)

    def test_a_block_can_join_the_close_that_waits_for_it(self):
        client = fencelock.Client(self.node.endpoints, ttl=3600, timeout=3600)

        def work():
            with self.assertRaises(fencelock.LockLost), client.lock(self.name) as hold:
                threading.Thread(target=client.close, daemon=True).start()
                wait_for(lambda: hold.lost_cause, "the loss")
                client.close()

        self.thread()(work).result(PATIENCE)

    def test_on_loss_runs_while_on_deposed_joins_the_close(self):
        client = fencelock.Client(self.node.endpoints, ttl=3600, timeout=3600)
        started, stop = threading.Event(), threading.Event()
        client.election(self.name, on_elected=lambda _: (started.set(), stop.wait()),
                        on_deposed=lambda _: client.close(), on_loss=lambda _: stop.set())
        self.assertTrue(started.wait(PATIENCE))
        self.thread()(client.close).result(PATIENCE)
        self.assertTrue(stop.is_set())

    def test_a_close_waits_for_an_on_elected_that_no_listener_stops(self):
        client, started, holders = self.connect(), threading.Event(), []

        def work(_token):
            self.connect().close()  # only a close of its own client ends the wait
            started.set()
            wait_for(lambda: client.state == "closed", "the close")
            time.sleep(0.2)
            holders.extend(self.tokens())

        client.election(self.name, on_elected=work)
        self.assertTrue(started.wait(PATIENCE))
        client.close()
        self.assertEqual(len(holders), 1)

    def test_a_close_does_not_wait_for_an_on_elected_whose_loop_it_blocks(self):
        async def lead():
            started = asyncio.Event()

            async def work(_token):
                started.set()
                await asyncio.Event().wait()

            client = fencelock.Client(self.node.endpoints, ttl=3600, timeout=3600)
            client.election(self.name, on_elected=work)
            await started.wait()
            await asyncio.sleep(0.05)
            client.close()

        self.thread()(asyncio.run, lead()).result(PATIENCE)

    def test_a_close_waits_for_an_on_elected_unless_its_own_task_closes(self):
        async def holders_after(start):
            client = fencelock.aio.Client(self.node.endpoints, ttl=3600, timeout=3600)
            found = asyncio.get_running_loop().create_future()

            async def work(_token):
                await start(client.aclose())
                found.set_result(len(self.tokens()))

            client.election(self.name, on_elected=work)
            await asyncio.wait_for(found, PATIENCE)
            await client.aclose()
            return found.result()

        self.assertEqual(asyncio.run(holders_after(lambda close: close)), 0)
        self.assertEqual(asyncio.run(holders_after(lambda close: asyncio.sleep(0.3, asyncio.create_task(close)))), 1)

    def test_a_blocked_log_delays_no_listener(self):
        elected, may_log = threading.Event(), threading.Event()
        self.addCleanup(may_log.set)
        with mock.patch("fencelock._listeners.log.warning", side_effect=lambda *_: may_log.wait()) as warning:
            with self.client.lock(self.name, permits=2):
                self.connect().election(self.name, on_elected=lambda _: elected.set())
                wait_for(lambda: warning.called, "the warning of a conflict")
            self.assertTrue(elected.wait(PATIENCE))

    def test_a_lease_ends_if_its_task_is_cancelled_just_before_the_close(self):
        async def shut_down(pause):
            client, blocker = self.connect(fencelock.aio.Client), self.client.lock(self.name).acquire()
            task = asyncio.ensure_future(client.lock(self.name, lease=3600, wait=PATIENCE).acquire())
            while not self.waiters():
                await asyncio.sleep(0.01)
            blocker.release()
            wait_for(self.tokens, "the grant")  # blocks the loop, so the task cannot take it
            time.sleep(pause)
            task.cancel()
            await client.aclose()
            with contextlib.suppress(asyncio.CancelledError):
                await task

        for pause in 0, 0.3:  # the library offers the grant to the loop first, and then to its callback
            asyncio.run(shut_down(pause))
            self.assertEqual(self.tokens(), [])

    def test_a_lease_ends_if_its_grant_arrives_while_the_close_abandons_it(self):
        """The callback thread stores the grant during the cancellation, and then loses the processor."""
        arrived, cancelling, stored, closing = (threading.Event() for _ in range(4))
        on_done, finish, cancel, start_close = Hold.on_done, Hold.finish, Hold.cancel, Connection.start_close

        def late_on_done(hold, *arguments):
            arrived.set()
            cancelling.wait(PATIENCE)
            on_done(hold, *arguments)

        def late_finish(hold):
            stored.set()
            closing.wait(PATIENCE)
            finish(hold)

        def slow_cancel(hold):
            cancel(hold)
            cancelling.set()
            self.assertTrue(stored.wait(PATIENCE))

        def noted_start_close(connection):
            try:
                return start_close(connection)
            finally:
                closing.set()

        async def shut_down():
            client = self.connect(fencelock.aio.Client)
            task = asyncio.ensure_future(client.lock(self.name, lease=3600).acquire())
            while not (client._connection.untaken_leases or task.done()):
                await asyncio.sleep(0)
            self.assertTrue(arrived.wait(PATIENCE))  # blocks the loop, so the grant goes to the callback
            self.assertEqual(len(self.tokens()), 1)
            task.cancel()
            await client.aclose()
            with contextlib.suppress(asyncio.CancelledError):
                await task

        with mock.patch.multiple(Hold, on_done=late_on_done, finish=late_finish, cancel=slow_cancel), \
                mock.patch.object(Connection, "start_close", noted_start_close):
            asyncio.run(shut_down())
        self.assertEqual(self.tokens(), [])
