"""Work that may have stopped early, or that has dropped its fence, is never reported as finished."""
import asyncio
import contextlib
import sqlite3
import warnings

import fencelock
from case import Case
from rig import PATIENCE, wait_for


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
        wait_for(lambda: lock._hold.cause, "the loss")  # A public read would tell the work.


class EarlyStops(Fenced):
    @contextlib.contextmanager
    def cut_short(self):
        with self.assertRaises(fencelock.LockLost) as caught:
            yield
        self.assertEqual((caught.exception.commit, fencelock.is_retryable(caught.exception)), ("committed", True))

    def test_a_loop_that_stops_at_any_sign_of_the_loss_gets_lock_lost(self):
        for lasts in lambda: lock.is_valid(), lambda: not lock.lost_cause, lambda: lock.remaining >= 1:
            with self.cut_short(), self.client.lock(self.name) as lock:
                while lasts():
                    self.commit(lock)
                    self.lose(lock)

    def test_work_that_saw_no_sign_of_the_loss_has_finished(self):
        with self.assertRaises(fencelock.LostAfterCommit), self.client.lock(self.name) as lock:
            self.assertTrue(lock.is_valid() and lock.remaining and not lock.lost_cause)
            self.commit(lock)
            self.lose(lock)

    def test_so_does_one_that_stops_because_too_little_time_is_left(self):
        with self.cut_short(), self.client.lock(self.name) as lock:
            self.commit(lock)
            self.assertFalse(lock.is_valid(3600))
            self.lose(lock)

    def test_it_gets_lock_lost_even_if_the_lock_lasts_until_its_release(self):
        with self.cut_short(), self.client.lock(self.name) as lock:
            self.commit(lock)
            self.assertEqual((lock.is_valid(36000), lock.is_valid()), (False, True))
        lock = self.client.lock(self.name, wait=PATIENCE).acquire()
        self.assertFalse(lock.is_valid(36000))
        self.assertRaisesRegex(fencelock.LockLost, "may have stopped early", lock.release)
        self.assertEqual(self.tokens(), [])

    def test_work_that_found_enough_time_later_gets_no_error(self):
        with self.client.lock(self.name) as lock:
            self.assertEqual((lock.is_valid(36000), lock.is_valid(0.001)), (False, True))

    def test_work_may_use_up_its_lease(self):
        with self.client.lock(self.name, lease=600) as lease:
            self.assertFalse(lease.is_valid(3600))

    def test_work_that_asks_in_order_to_extend_its_lease_has_finished(self):
        with self.assertRaises(fencelock.LostAfterCommit), self.client.lock(self.name, lease=600) as lease:
            self.assertFalse(lease.is_valid(3600))
            lease.extend(7200)
            self.commit(lease)
            self.node.lose(self.name)

    def test_a_task_that_swallows_the_cancellation_gets_lock_lost(self):
        async def work():
            async with self.connect(fencelock.aio.Client).lock(self.name) as lock:
                self.commit(lock)
                self.node.lose(self.name)
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(PATIENCE)

        with self.cut_short():
            asyncio.run(work())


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
