"""The Python package against a real cluster."""
import asyncio
import gc
import multiprocessing
import os
import signal
import sys
import threading
import unittest

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(ROOT, "tests", "cluster"), os.path.join(ROOT, "tests", "fence")]
import psycopg2  # noqa: E402
from cluster import Cluster, wait_for  # noqa: E402
from postgres import Postgres  # noqa: E402

import fencelock  # noqa: E402


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(nodes=1)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__()

    def connect(self, kind=fencelock.Client, **options):
        return kind(self.cluster.endpoints, **{"timeout": 60, **options})

    def take_away(self, name):
        token = self.cluster.json("describe", name)["holders"][0]["token"]
        self.cluster.tool("force-release", name, "--token", str(token), "--by", "ops", "--reason", "test", check=True)


class Locks(Case):
    def test_one_holder_and_a_timeout_that_names_it(self):
        with self.connect(name="first") as first, self.connect() as second:
            with first.lock("invoice/1") as lock:
                with self.assertRaisesRegex(fencelock.LockTimeout, "held by first") as caught:
                    second.lock("invoice/1", wait=0.05).acquire()
                self.assertEqual((caught.exception.holder.client, caught.exception.holder.token), ("first", lock.token))
            with second.lock("invoice/1") as later:
                self.assertGreater(later.token, 0)
            with self.assertRaises(fencelock.LockLost):
                lock.token

    def test_shared_and_counted(self):
        with self.connect() as client:
            with client.lock("report", shared=True), client.lock("report", shared=True):
                self.assertEqual([holder.mode for holder in client.describe("report").holders], ["shared"] * 2)
            with client.lock("gpu", permits=2), client.lock("gpu", permits=2):
                self.assertEqual(client.describe("gpu").limit, 2)
                with self.assertRaises(fencelock.LockTimeout):
                    client.lock("gpu", permits=2).acquire()

    def test_a_lock_that_was_taken_away(self):
        causes = []
        with self.connect() as client:
            with self.assertRaisesRegex(fencelock.LockLost, "operator"):
                with client.lock("taken", on_lost=causes.append) as lock:
                    self.take_away("taken")
                    wait_for(lambda: causes, "on_lost")
                    self.assertIn("ops: test", causes[0])
                    self.assertFalse(lock.is_valid())
                    with self.assertRaisesRegex(fencelock.LockLost, "operator"):
                        lock.check()
            with client.lock("taken") as lock, self.assertRaisesRegex(fencelock.LockLost, "are needed"):
                lock.check(need=1000)

    def test_a_forgotten_lock_is_kept(self):
        with self.connect() as client:
            client.lock("forgotten").acquire()
            self.assertRaises(fencelock.LockTimeout, client.lock("forgotten", wait=0.1).acquire)

    def test_an_interrupt_cancels_the_wait(self):
        with self.connect() as client, client.lock("busy"):
            def interrupt():
                wait_for(lambda: client.describe("busy").waiters, "the wait")
                signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

            thread = threading.Thread(target=interrupt)
            thread.start()
            with self.assertRaises(KeyboardInterrupt):
                client.lock("busy", wait=60).acquire()
            thread.join()
            wait_for(lambda: not client.describe("busy").waiters, "the end of the wait")

    def test_bad_arguments_are_named(self):
        with self.connect() as client:
            with self.assertRaisesRegex(fencelock.InvalidArgument, "name is empty") as caught:
                client.lock("").acquire()
            self.assertEqual(caught.exception.field, "name")
            with self.assertRaisesRegex(ValueError, "null character"):
                client.lock("a\0b").acquire()
            with self.assertRaisesRegex(ValueError, "wait must be"):
                client.lock("a", wait=-1).acquire()

    def test_names_come_in_pages(self):
        with self.connect() as client:
            locks = [client.lock(f"many/{i:04}").acquire() for i in range(1005)]
            self.assertEqual([name.name for name in client.names("many/")], [lock.name for lock in locks])

    def test_a_fork_has_a_session_of_its_own(self):
        """As the workers of gunicorn --preload, or of multiprocessing."""
        with self.connect() as client, client.lock("parent") as lock:
            child = multiprocessing.get_context("fork").Process(target=use_after_fork, args=(client, lock))
            child.start()
            child.join(60)
            self.assertEqual(child.exitcode, 0)
            lock.check()

    def test_leaders_follow_each_other(self):
        elected, deposed = [], []
        with self.connect(name="a") as a, self.connect(name="b") as b:
            with b.election("leader", on_elected=elected.append, on_deposed=deposed.append) as second:
                wait_for(second.is_leader, "the first leader")
                with a.election("leader") as first:
                    wait_for(lambda: a.describe("leader").waiters, "a candidate")
                    second.resign()
                    wait_for(first.is_leader, "the next leader")
                    self.assertGreater(first.token, elected[0])
                    self.assertFalse(second.is_leader())
                wait_for(second.is_leader, "the first leader again")
                self.take_away("leader")
                wait_for(lambda: len(elected) == 3, "the next term")
                self.assertIn("operator", deposed[0])

    def test_a_callback_can_acquire_a_lock(self):
        locks, go_on = [], threading.Event()

        def lead(_):
            locks.append(client.lock("task").acquire())
            go_on.wait(60)

        with self.connect() as client:
            client.election("term", on_elected=lead)  # ends with the client
            gc.collect()
            wait_for(lambda: locks, "the lock")
            client.lock("other").acquire()  # the callback still runs
            go_on.set()

    def test_idempotency_keys(self):
        self.assertEqual(fencelock.idempotency_key("invoice/1", "mail 2"), "invoice/1#mail%202")


class Fence(Case):
    def test_the_database_refuses_a_lower_token(self):
        with Postgres() as server, self.connect() as client:
            server.load(os.path.join(ROOT, "fence", "postgresql.sql"))
            database = psycopg2.connect(host=server.dir, user="fencelock", dbname="postgres")
            with client.lock("invoice/1") as lock:
                with database, database.cursor() as cursor:
                    fencelock.postgresql.claim(cursor, lock)
                    fencelock.postgresql.check(cursor, lock)
                with database, database.cursor() as cursor:
                    cursor.execute("SELECT fencelock.claim(%s, %s)", (lock.name, lock.token + 1))
                with self.assertRaisesRegex(fencelock.LockLost, "higher token"), database, database.cursor() as cursor:
                    fencelock.postgresql.claim(cursor, lock)
            database.close()


def use_after_fork(client, parents_lock):
    assert not parents_lock.is_valid()
    try:
        with parents_lock:
            raise AssertionError("the child has its parent's lock")
    except fencelock.LockLost:
        pass
    with client, client.lock("child") as lock:
        lock.check()


class Asyncio(Case, unittest.IsolatedAsyncioTestCase):
    async def describes(self, client, name, condition):
        """Waits until the description of the name meets the condition."""
        async def poll():
            while not condition(await client.describe(name)):
                await asyncio.sleep(0.01)

        await asyncio.wait_for(poll(), 60)

    async def test_a_lost_lock_ends_the_work(self):
        async with self.connect(fencelock.aio.Client) as client:
            with self.assertRaisesRegex(fencelock.LockLost, "operator"):
                async with client.lock("work"):
                    await asyncio.get_running_loop().run_in_executor(None, self.take_away, "work")
                    await asyncio.sleep(3600)
            async with client.lock("work") as lock:
                lock.check()

    async def test_a_cancelled_task_leaves_the_queue(self):
        async with self.connect(fencelock.aio.Client) as client:
            async with client.lock("queue"):
                waiting = asyncio.create_task(client.lock("queue", wait=3600).acquire())
                await self.describes(client, "queue", lambda queue: queue.waiters)
                waiting.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await waiting
                await self.describes(client, "queue", lambda queue: not queue.waiters)
            self.assertEqual(await client.names("queue"), [])

    async def test_a_grant_for_a_cancelled_task_is_released(self):
        async with self.connect(fencelock.aio.Client) as client:
            for _ in range(100):  # some of them are cancelled while the grant is on its way
                task = asyncio.create_task(client.lock("timed").acquire())
                for _ in range(3):
                    await asyncio.sleep(0)
                if not task.cancel() and not task.exception():
                    await task.result().release()
                await asyncio.gather(task, return_exceptions=True)
                del task
            await self.describes(client, "timed", lambda timed: not timed.holders)

    async def test_a_refused_lock_does_not_end_the_outer_one(self):
        async with self.connect(fencelock.aio.Client) as client:
            with self.assertRaises(fencelock.LockTimeout):
                async with client.lock("a"):
                    await client.lock("a").acquire()


if __name__ == "__main__":
    unittest.main(verbosity=2)
