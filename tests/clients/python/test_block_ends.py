"""How a block ends after a loss or with a dropped fence. tests/fence/transactions has the cases for all languages."""
import asyncio
import contextlib
import json
import pickle
import sqlite3
import types
import warnings

import celery
import fencelock
from case import Case
from rig import PATIENCE, wait_for


def through_celery(error):
    backend = celery.Celery(set_as_current=False).backend
    return backend.exception_to_python(json.loads(json.dumps(backend.prepare_exception(error, "json"))))


class Fenced(Case):
    def setUp(self):
        super().setUp()
        self.database = sqlite3.connect(":memory:")
        self.addCleanup(self.database.close)
        self.database.executescript(fencelock.kit("sqlite"))

    def commit(self, lock):
        with fencelock.fenced(self.database, lock):
            pass

    def lose(self, lock):
        self.node.lose(self.name)
        wait_for(lambda: lock.lost_cause, "the loss")


class Losses(Fenced):
    @contextlib.contextmanager
    def ends(self, commit, is_retryable):
        with self.assertRaises(fencelock.LockLost) as caught:
            yield
        for lost in caught.exception, pickle.loads(pickle.dumps(caught.exception)):
            self.assertEqual((lost.commit, fencelock.is_retryable(lost)), (commit, is_retryable))
            self.assertTrue(fencelock.is_retryable(lost, after_commit=True))
        rebuilt = through_celery(caught.exception)
        self.assertEqual((str(rebuilt), fencelock.is_retryable(rebuilt)), (str(caught.exception), is_retryable))
        self.assertTrue(fencelock.is_retryable(rebuilt, after_commit=True))

    def test_a_cancelled_task_is_repeated_unless_it_has_committed_or_swallowed_the_cancellation(self):
        async def work(commits, swallowed=()):
            async with self.connect(fencelock.aio.Client).lock(self.name) as lock:
                if commits:
                    self.commit(lock)
                self.node.lose(self.name)
                with contextlib.suppress(*swallowed):
                    await asyncio.sleep(PATIENCE)

        with self.ends("unknown", True):
            asyncio.run(work(commits=False))
        with self.ends("committed", False):
            asyncio.run(work(commits=True))
        with self.ends("unknown", False):
            asyncio.run(work(commits=False, swallowed=[asyncio.CancelledError]))

    def test_a_block_counts_the_fences_of_its_own_tasks_and_not_those_of_others(self):
        async def pay(may_begin):
            await may_begin.wait()
            self.commit(types.SimpleNamespace(name="other", token=1))

        async def work(is_inside):
            may_begin = asyncio.Event()
            task = None if is_inside else asyncio.create_task(pay(may_begin))
            async with self.connect(fencelock.aio.Client).lock(self.name) as lock:
                may_begin.set()
                await (task or asyncio.create_task(pay(may_begin)))
                lock.check(36000)

        with self.ends("committed", False):
            asyncio.run(work(is_inside=True))
        with self.ends("unknown", True):
            asyncio.run(work(is_inside=False))

    def test_a_release_in_finally_is_repeated_only_if_the_loss_has_interrupted_the_work(self):
        for step, is_retryable in (fencelock.Lock.check, True), (fencelock.Lock.is_valid, False):
            with self.ends("unknown", is_retryable):
                lock = self.client.lock(self.name).acquire()
                try:
                    self.lose(lock)
                    step(lock)
                finally:
                    lock.release()

    def test_a_release_in_finally_adds_its_commit_to_the_loss_of_another_lock(self):
        with self.ends("committed", False):
            outer = self.client.lock(self.name + "/outer").acquire()
            try:
                self.commit(outer)
                with self.client.lock(self.name) as lock:
                    self.lose(lock)
                    self.commit(lock)
            finally:
                outer.release()

    def test_a_lock_in_an_except_clause_leaves_the_handled_loss_alone(self):
        with self.ends("not_committed", True):
            try:
                with self.client.lock(self.name) as lock:
                    self.lose(lock)
                    self.commit(lock)
            except fencelock.LockLost:
                other = self.client.lock(self.name + "/failures").acquire()
                self.commit(other)
                other.release()
                raise

    def test_an_inner_blocks_commit_on_another_thread_counts_for_the_outer_block(self):
        def pay(inner):
            with contextlib.closing(sqlite3.connect(":memory:")) as database:
                database.executescript(fencelock.kit("sqlite"))
                with fencelock.fenced(database, inner):
                    pass

        with self.ends("committed", False), self.client.lock(self.name) as outer:
            with self.client.lock(self.name + "/inner") as inner:
                self.thread()(pay, inner).result(PATIENCE)
            self.lose(outer)
            self.commit(outer)

    def test_a_body_that_has_finished_is_not_repeated_if_the_inner_release_is_cancelled(self):
        async def work():
            client = self.connect(fencelock.aio.Client)
            async with client.lock(self.name) as outer, client.lock(self.name + "/inner"):
                self.lose(outer)
                wait_for(lambda: asyncio.get_running_loop()._ready, "the cancellation to be due")

        with self.ends("unknown", False):
            asyncio.run(work())

    def test_a_block_that_has_released_its_lost_lock_itself_ends_with_the_loss(self):
        with self.ends("unknown", False), self.client.lock(self.name) as lock:
            self.lose(lock)
            with contextlib.suppress(fencelock.LockLost):
                lock.release()

    def test_the_outermost_loss_of_a_chain_decides(self):
        def caused(error, cause):
            error.__cause__ = cause
            return error

        early, late = fencelock.LockLost(), fencelock.LockLost(commit="committed")
        aborted = type("Aborted", (Exception,), {"sqlstate": "40001"})
        self.assertTrue(fencelock.is_retryable(aborted()))
        self.assertTrue(fencelock.is_retryable(caused(fencelock.LockLost(), late)))
        for error in (caused(KeyError(), late), caused(aborted(), late), ExceptionGroup("tasks", [early, late]),
                      caused(fencelock.LockLost(commit="committed"), aborted())):
            self.assertFalse(fencelock.is_retryable(error), repr(error))
            self.assertTrue(fencelock.is_retryable(error, after_commit=True), repr(error))

    def test_a_grant_stays_readable_after_its_release(self):
        def read(lock):
            return lock.name, lock.token, lock.members, lock.mode, lock.slots, lock.lease_id, lock.tier

        for request in (self.client.lock(self.name, permits=3, take=2), self.client.lock(self.name, lease=600),
                        self.client.lock_all([self.name + "/b", self.name + "/a"])):
            with request as lock:
                held = read(lock)
            self.assertEqual(read(lock), held)
        self.client.close()
        self.assertEqual(read(lock), held)

    def test_an_error_with_odd_attributes_stays_itself(self):
        class Odd(Exception):
            def __getattr__(self, name):
                raise KeyError(name)

        with self.assertRaises(Odd), self.client.lock(self.name):
            raise Odd

    def test_is_valid_with_a_time_shows_the_new_form(self):
        with self.client.lock(self.name) as lock:
            self.assertRaisesRegex(TypeError, "check", lock.is_valid, 1)
            self.assertRaisesRegex(TypeError, "check", lock.is_valid, need=1)

    def test_the_name_lost_after_commit_shows_the_new_loop(self):
        for code in "import fencelock; fencelock.LostAfterCommit", "from fencelock import LostAfterCommit":
            self.assertRaisesRegex(ImportError, "(?s)is_retryable.*after_commit=True", exec, code)
        self.assertFalse(hasattr(fencelock, "anything_else"))


class DroppedFences(Fenced):
    def setUp(self):
        super().setUp()
        catcher = warnings.catch_warnings(record=True)
        self.warnings = catcher.__enter__()
        self.addCleanup(catcher.__exit__)
        warnings.simplefilter("always")

    def test_work_that_never_ends_is_warned_and_fails_at_the_next_use_of_its_lock(self):
        lock = self.client.lock(self.name).acquire()
        fencelock.fenced(self.database, lock)
        self.assertIn("without `with`", str(self.warnings[-1].message))
        for use in (lock.check, lock.is_valid, lock.progress, lambda: fencelock.fenced(self.database, lock),
                    lambda: fencelock.aio.claim(self.database, lock), lock.release):
            self.assertRaisesRegex(fencelock.FenceError, "without `with`", use)

    def test_fenced_without_with_fails_the_block_and_the_release(self):
        with self.assertRaisesRegex(fencelock.FenceError, "without `with`"), self.client.lock(self.name) as lock:
            fencelock.fenced(self.database, lock)
        lock = self.client.lock(self.name).acquire()
        fencelock.fenced(self.database, lock)
        self.assertRaisesRegex(fencelock.FenceError, "without `with`", lock.release)
        self.assertEqual(self.tokens(), [])

    def test_a_claim_without_await_fails_the_block(self):
        async def work():
            async with self.connect(fencelock.aio.Client).lock(self.name) as lock:
                fencelock.aio.claim(self.database, lock)

        with warnings.catch_warnings(), self.assertRaisesRegex(fencelock.FenceError, "without `await`"):
            warnings.simplefilter("ignore", RuntimeWarning)
            asyncio.run(work())

    def test_a_fence_that_is_entered_later_is_accepted(self):
        with self.client.lock(self.name) as lock:
            transaction = fencelock.fenced(self.database, lock)
            with transaction:
                pass
            del transaction

    def test_a_dropped_fence_hides_no_error_of_the_work(self):
        with self.assertRaises(KeyError), self.client.lock(self.name) as lock:
            fencelock.fenced(self.database, lock)
            raise KeyError
