"""The Python recipes of coming-from.md beside redis-py: late and repeated jobs, lost answers, and optional locks."""
import concurrent.futures
import contextlib
import time
import unittest
from unittest import mock

import fencelock

from frameworks.moving import page
from frameworks.moving.system import ENDED, LOCK, NAME, System
from frameworks.replicas import replaced
from rig import PATIENCE, wait_for


class Jobs(System):
    def queued_job(self, code):
        producer = self.replica(code)
        self.assertTrue(producer.submit())
        producer.client.close()
        return self.next_job()

    def late_job(self, code):
        job = self.queued_job(replaced(code, {"600": "3"}))
        wait_for(lambda: not self.held(), "the lock to expire")
        return job

    def test_the_lock_lasts_until_the_worker_has_finished(self):
        for code in page.OLD_JOBS, page.JOBS, page.OLD_JOBS_BY_NAME, page.JOBS_BY_NAME:
            worker = self.replica(code)
            worker.during_work = lambda code=code: self.assertFalse(self.replica(code).submit())
            worker.work(self.queued_job(code))
            self.assertEqual((worker.runs, self.held()), (1, set()))

    def test_the_worker_gets_the_full_duration(self):
        worker = self.replica(page.JOBS)
        worker.during_work = lambda: self.assertGreater(self.client.describe(LOCK).holders[0].lease_left, 500)
        worker.work(self.queued_job(replaced(page.JOBS, {"600": "100"})))

    def test_a_late_finished_or_failed_job_neither_runs_nor_releases_the_next_lock(self):
        for code in page.OLD_JOBS, page.JOBS:
            late, first, worker = self.late_job(code), self.replica(code), self.replica(code)
            first.work(finished := self.queued_job(code))
            first.during_work = lambda: 1 / 0
            self.assertRaises(ZeroDivisionError, first.work, failed := self.queued_job(code))
            current = self.queued_job(code)
            for job in late, finished, failed:
                self.assertRaises(ENDED, worker.work, job)
            worker.work(current)
            self.assertEqual(worker.runs, 1)

    def test_a_late_job_that_knows_only_the_name_releases_the_next_lock(self):
        for code in page.OLD_JOBS_BY_NAME, page.JOBS_BY_NAME:
            late, current = self.late_job(code), self.queued_job(code)
            self.replica(code).work(late)
            self.assertEqual(self.held(), set())
            self.replica(code).work(current)

    def test_two_workers_run_one_job_at_once_unless_they_take_another_lock(self):
        guarded = replaced(page.JOBS, {"with client": 'with client.lock(name + "/running", lease=600), client'})
        for code, runs in (page.OLD_JOBS, 1), (page.JOBS, 1), (guarded, 0):
            job, first, second = self.queued_job(code), self.replica(code), self.replica(code)
            first.during_work = lambda second=second, job=job: second.work(job)
            with contextlib.suppress(*ENDED, fencelock.LockTimeout):
                first.work(job)
            self.assertEqual((first.runs, second.runs), (1, runs))

    def test_the_slower_of_two_workers_learns_that_it_had_lost_the_lock(self):
        control = replaced(page.JOBS, {"lease.extend(0)": ""})
        for code in page.OLD_JOBS, page.JOBS, control:
            job, first, second = self.queued_job(code), self.replica(code), self.replica(code)
            first.during_work = lambda second=second, job=job: second.work(job)
            with contextlib.nullcontext() if code is control else self.assertRaises(ENDED):
                first.work(job)
            self.assertEqual(second.runs, 1)

    def test_two_requests_with_one_id_both_get_the_lock_but_not_with_one_value(self):
        owner, other = fencelock.new_lease_id(), self.replica("").client
        self.assertEqual(*(each.lock(LOCK, lease=600, lease_id=owner).acquire().token for each in (self.client, other)))
        other.release_lease(LOCK, owner)
        self.client.lock(LOCK, lease=600, value=owner).acquire()
        self.assertRaises(fencelock.LockTimeout, other.lock(LOCK, lease=600, value=owner).acquire)

    def test_a_job_can_be_retried_after_an_outage(self):
        job, worker = self.queued_job(page.JOBS), self.replica(page.JOBS).cut_off()
        self.assertRaises(fencelock.Unavailable, worker.work, job)
        worker.reconnect()
        worker.work(job)
        self.assertEqual((worker.runs, self.held()), (1, set()))

    def lose_the_grant(self, code):
        """The connection breaks after the grant, so no cancellation arrives. It returns when the acquire has failed."""
        producer, acquire = self.replica(code), fencelock.LockRequest.acquire
        producer.client.lock("connected", lease=600).acquire().release()

        def unanswered(lock):
            producer.proxy.holds_answers = True
            try:
                return acquire(lock)
            finally:
                producer.proxy.holds_answers = False
                producer.reconnect()

        with mock.patch.object(fencelock.LockRequest, "acquire", unanswered), \
                concurrent.futures.ThreadPoolExecutor() as pool:
            submitted = pool.submit(producer.submit)
            wait_for(self.held, "the grant")
            producer.cut_off()
            self.assertRaises(fencelock.Unavailable, submitted.result)

    def test_a_grant_whose_answer_is_lost_is_released(self):
        for code in page.JOBS, page.JOBS_BY_NAME:
            self.lose_the_grant(code)
            wait_for(lambda: not self.held(), "the release")

    def test_control_a_lost_grant_with_an_own_id_stays_without_that_release(self):
        release = 'client.release_lease(f"billing/{name}", lease_id)'
        self.lose_the_grant(replaced(page.JOBS_BY_NAME, {release: "pass"}))
        self.assertRaises(fencelock.LockTimeout, self.client.lock(LOCK, wait=15).acquire)

    def test_is_it_locked(self):
        for question, code in (page.OLD_IS_LOCKED, page.OLD_JOBS), (page.IS_LOCKED, page.JOBS):
            reader, job = self.replica(question), self.queued_job(code)
            self.assertIs(reader.run().is_locked, True)
            self.replica(code).work(job)
            self.assertIs(reader.run().is_locked, False)
        self.assertRaises(fencelock.Unavailable, reader.cut_off().run)


class Throttle(System):
    def test_it_opens_again_when_it_has_expired(self):
        for code in page.OLD_THROTTLE, page.THROTTLE:
            replica = self.replica(replaced(code, {"600": "3"}))
            replica.run()
            wait_for(lambda: not self.held("reminder/42"), "the throttle to expire")
            replica.run()
            self.assertEqual(replica.runs, 2)


class Prefixes(System):
    """Billing is at work when shipping, which began as its copy, wants a lock of the same name."""

    RECIPES = (page.BLOCK, page.LONG_WORK, page.THROTTLE, page.JOBS + "enqueue = settle; submit('job')",
               page.JOBS_BY_NAME + "enqueue = settle; submit('named')",
               page.OPTIONAL_LOCK + "with optional_lock('optional'): settle()")

    def runs_of_shipping(self, code, billings_prefix, shippings_prefix):
        billing, shipping = (self.replica(replaced(code, {page.PREFIX: prefix}).replace("wait=5", "wait=0"))
                             for prefix in (billings_prefix, shippings_prefix))
        billing.during_work = shipping.run
        with contextlib.suppress(fencelock.LockTimeout):
            billing.run()
        self.assertEqual(billing.runs, 1)
        return shipping.runs

    def test_each_service_has_its_own_locks(self):
        for code in self.RECIPES:
            self.assertEqual(self.runs_of_shipping(code, "billing/", "shipping/"), 1, code)

    def test_control_without_a_prefix_one_service_blocks_the_other(self):
        for code in self.RECIPES:
            self.assertEqual(self.runs_of_shipping(code, "", ""), 0, code)


class Methods(System):
    """The table of redis-py's methods."""

    def setUp(self):
        super().setUp()
        self.old = self.replica("").r.lock(NAME, timeout=600)
        self.old.acquire()
        self.lease = self.client.lock(LOCK, lease=300).acquire()
        self.redis("EXPIRE", NAME, 300)

    def translated(self, method, **names):
        return eval(page.cell("redis-py", method), {"client": self.client, "lease": self.lease, "name": LOCK}, names)

    def test_extensions_give_the_same_time(self):
        deadline = None
        for method in ["reacquire()"] + 10 * ["extend(60)"]:
            deadline = deadline + 60 if method == "extend(60)" else time.monotonic() + 600
            eval(f"self.old.{method}")
            self.translated(method, time=time, deadline=deadline)
            self.assertAlmostEqual(self.client.describe(LOCK).holders[0].lease_left, self.redis("TTL", NAME), delta=25)

    def test_a_release_by_another_process_shows_in_the_question_but_not_in_our_release(self):
        self.assertTrue(self.old.owned())
        self.translated("owned()")
        asking = self.client.lock(LOCK, lease_id=self.lease.lease_id).acquire()
        self.redis("DEL", NAME)
        self.replica("").client.release_lease(LOCK, self.lease.lease_id)
        self.assertFalse(self.old.owned())
        self.assertRaises(ENDED, self.old.release)
        self.translated("release()")
        self.lease = asking
        self.assertRaises(fencelock.LockLost, self.translated, "owned()")

    def test_only_a_request_with_a_wait_waits(self):
        self.assertRaises(fencelock.LockTimeout, self.client.lock(LOCK).acquire)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(self.translated("blocking_timeout").acquire)
            wait_for(lambda: self.client.describe(LOCK).waiters, "the waiter")
            self.lease.release()
            waiter.result(PATIENCE).release()


class OptionalLock(System):
    """Each warning stands for one call that has stalled."""

    def load(self, code=page.OPTIONAL_LOCK):
        self.app = self.replica(code)
        self.optional_lock = self.app.run().optional_lock
        self.assertTrue(self.has_lock())

    def has_lock(self, name=NAME):
        with self.optional_lock(name):
            return bool(self.held(name))

    def stalls_of_three_calls(self):
        self.app.cut_off()
        self.assertEqual([self.has_lock() for _ in range(3)], [False] * 3)
        return len(self.app.warnings)

    def test_only_one_call_stalls_in_each_period_and_the_lock_returns(self):
        self.load()
        self.assertEqual(self.stalls_of_three_calls(), 1)
        self.app.now += 10
        with concurrent.futures.ThreadPoolExecutor() as pool:
            probe = pool.submit(self.has_lock)
            wait_for(lambda: self.app.names["retry_at"] > self.app.now, "the next attempt")
            self.assertEqual((self.has_lock(), len(self.app.warnings)), (False, 1))
            self.assertEqual((probe.result(), len(self.app.warnings)), (False, 2))
        self.app.reconnect()
        self.app.now += 10
        self.assertEqual([self.has_lock(), self.has_lock(), self.held()], [True, True, set()])

    def test_control_each_call_stalls_if_it_only_catches_the_error(self):
        self.load(replaced(page.OPTIONAL_LOCK, {"time.monotonic() >= retry_at": "True"}))
        self.assertEqual(self.stalls_of_three_calls(), 3)

    def test_a_busy_lock_is_respected_after_a_silent_outage(self):
        self.load()
        self.client.lock(LOCK, lease=600).acquire()
        self.app.proxy.is_cut = True
        self.assertFalse(self.has_lock("other"))
        self.app.proxy.is_cut = False
        self.app.now += 10
        for _ in range(2):
            self.assertRaises(fencelock.LockTimeout, self.has_lock)

    def test_a_loss_is_ignored_but_an_error_of_the_work_is_not(self):
        self.load()
        with self.assertRaises(fencelock.Unavailable), self.optional_lock(NAME):
            raise fencelock.Unavailable("from the work")
        self.assertEqual((self.held(), self.app.warnings), (set(), []))
        with self.optional_lock(NAME):
            self.app.cut_off()
            wait_for(lambda: not self.held(), "the loss")


if __name__ == "__main__":
    unittest.main(verbosity=2)
