"""A close that meets a running block or listener, or a task that has not taken its grant yet."""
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
    def test_a_block_can_join_the_close_that_waits_for_it(self):
        client = fencelock.Client(self.node.endpoints, ttl=3600, timeout=3600)

        def work():
            with self.assertRaises(fencelock.LockLost), client.lock(self.name) as hold:
                threading.Thread(target=client.close, daemon=True).start()
                wait_for(lambda: hold.lost_cause, "the loss")
                client.close()

        self.thread()(work).result(PATIENCE)

    def test_a_handler_that_closes_the_client_ends_the_block_that_it_interrupted(self):
        self.assertEqual(self.output("""
            import contextlib
            @contextlib.contextmanager
            def wrapped(request):
                with request:
                    yield
            def work():
                signal.raise_signal(signal.SIGTERM)
                print("continues")
            def in_block(manager):
                with manager:
                    work()
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            for run in in_block, lambda request: in_block(wrapped(request)), lambda request: request(work)():
                client = fencelock.Client(ttl=600, timeout=60)
                try:
                    run(client.lock(name))
                except fencelock.LockLost as lost:
                    print(lost.cause.name, "sys.exit()" in str(lost))
            """).splitlines(), ["client_closed True"] * 3)

    def test_a_close_outside_a_running_block_raises_nothing(self):
        def rows(client):
            with client.lock(self.name):
                yield

        with self.connect() as client:
            next(suspended := rows(client))
        suspended.close()
        client = self.connect()
        with client.lock(self.name) as released:
            released.release()
            client.close()

    def test_a_close_waits_for_a_slow_loss_listener(self):
        client, holders = self.connect(), []

        def on_lost(_cause):
            self.connect().close()  # only a close of its own client ends the wait
            time.sleep(0.2)
            holders.extend(self.tokens())

        lock = client.lock(self.name, on_lost=on_lost).acquire()
        client.close()
        self.assertEqual(holders, [lock.token])

    def test_a_close_waits_for_a_loss_listener_unless_its_own_task_closes(self):
        async def holders_after(start):
            client = fencelock.aio.Client(self.node.endpoints, ttl=3600, timeout=3600)
            found = asyncio.get_running_loop().create_future()

            async def on_lost(_cause):
                await start(client.aclose())
                found.set_result(len(self.tokens()))

            lock = await client.lock(self.name, on_lost=on_lost).acquire()
            await asyncio.wait_for(asyncio.gather(client.aclose(), found), PATIENCE)
            self.assertEqual(lock.lost_cause.name, "client_closed")
            return found.result()

        self.assertEqual(asyncio.run(holders_after(lambda close: close)), 0)
        self.assertEqual(asyncio.run(holders_after(lambda close: asyncio.sleep(0.3, asyncio.create_task(close)))), 1)

    def test_a_blocked_log_delays_no_leadership(self):
        may_log = threading.Event()
        self.addCleanup(may_log.set)
        with mock.patch("fencelock._listeners.log.warning", side_effect=lambda *_: may_log.wait()) as warning:
            with self.client.lock(self.name, permits=2):
                election = self.connect().election(self.name)
                wait_for(lambda: warning.called, "the warning of a conflict")
            wait_for(election.is_leader, "the leadership")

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
