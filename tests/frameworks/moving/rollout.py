"""The steps of "Move without a gap": replicas of adjacent steps run together, as in a rollout and in a rollback."""
import functools
import itertools
import textwrap
import unittest

import fencelock

from frameworks.moving import page
from frameworks.moving.system import ENDED, LOCK, NAME, System, redis
from frameworks.replicas import replaced
from rig import wait_for

BOTH, UNLOCK_BOTH = (page.recipe("Both locks for a throttle or a job", index=index) for index in (0, 1))
NESTED = page.recipe("Both locks for a block")
BUSY = fencelock.LockTimeout, redis.exceptions.LockError


def neighbours(versions):
    """Each version with the next one, in both orders."""
    return [*itertools.pairwise(versions), *itertools.pairwise(reversed(versions))]


def indented(code):
    return textwrap.indent(code, "    ")


def versions_of_block(new):
    return page.OLD_LONG_WORK, replaced(page.OLD_LONG_WORK, {'    build_export("export/42")': indented(new)}), new


class Blocks(System):
    SHORT = page.OLD_BLOCK, NESTED, page.BLOCK
    LONG = versions_of_block(page.LONG_WORK)
    OPTIONAL = [page.OPTIONAL_LOCK + code
                for code in versions_of_block(f'with optional_lock("{NAME}"): build_export()')]

    def test_neighbours_exclude_each_other(self):
        for held, wanted in neighbours(self.SHORT) + neighbours(self.LONG) + neighbours(self.OPTIONAL):
            first, second = self.replica(held), self.replica(wanted.replace("=5)", "=0.2)"))
            first.during_work = functools.partial(self.assertRaises, BUSY, second.run)
            first.run()
            second.run()
            self.assertEqual((first.runs, second.runs), (1, 1))

    def test_control_a_skipped_step_gives_two_holders(self):
        first, second = self.replica(page.OLD_BLOCK), self.replica(page.BLOCK)
        first.during_work = second.run
        first.run()
        self.assertEqual(second.runs, 1)

    def test_a_replica_without_the_cluster_does_no_work_and_frees_the_old_lock(self):
        replica = self.replica(NESTED).cut_off()
        self.assertRaises(fencelock.Unavailable, replica.run)
        self.assertEqual((replica.runs, self.held("invoice/INV-55102")), (0, set()))

    def test_with_an_optional_lock_it_works_under_the_old_lock(self):
        replica = self.replica(self.OPTIONAL[1]).cut_off()
        replica.during_work = lambda: self.assertEqual(self.held(), {"old"})
        replica.run()
        self.assertEqual((replica.runs, len(replica.warnings)), (1, 1))


class Throttles(System):
    STEP_2 = BOTH + replaced(page.THROTTLE, {
        'client.lock("billing/reminder/42", lease=600).acquire()': 'lock_both("reminder/42")'})

    def reminders(self, *versions, user=42):
        replicas = [self.replica(code.replace("/42", f"/{user}")) for code in versions]
        for replica in replicas:
            replica.run()
            replica.client.close()
        return sum(replica.runs for replica in replicas)

    def test_neighbours_send_one_reminder(self):
        for user, versions in enumerate(neighbours((page.OLD_THROTTLE, self.STEP_2, page.THROTTLE))):
            self.assertEqual(self.reminders(*versions, user=user), 1)

    def test_control_a_step_before_the_expiry_sends_two(self):
        self.assertEqual(self.reminders(page.OLD_THROTTLE, self.STEP_2, page.THROTTLE), 2)
        self.assertEqual(self.reminders(page.THROTTLE, self.STEP_2, page.OLD_THROTTLE, user=43), 2)

    def test_a_replica_without_the_cluster_suppresses_no_reminder(self):
        self.assertRaises(fencelock.Unavailable, self.replica(self.STEP_2).cut_off().run)
        self.assertEqual(self.reminders(page.OLD_THROTTLE), 1)

    def test_control_it_does_if_it_keeps_the_old_lock(self):
        keeping = replaced(self.STEP_2, {"old.release()": ""})
        self.assertRaises(fencelock.Unavailable, self.replica(keeping).cut_off().run)
        self.assertEqual(self.reminders(page.OLD_THROTTLE), 0)


class JobCases:
    """STEPS has the program before the rollout, and after each step. A later definition replaces an earlier one."""

    def queued_job(self, step):
        self.assertTrue(self.replica(self.STEPS[step]).submit())
        return self.next_job()

    def assert_refused(self, replicas):
        held = self.held()
        self.assertEqual([replica.submit() for replica in replicas], [False, False])
        self.assertEqual(self.held(), held)

    def test_neighbours_exclude_each_other_and_finish_each_others_jobs(self):
        for replicas in itertools.pairwise(map(self.replica, self.STEPS)):
            for producer, worker in itertools.product(replicas, repeat=2):
                self.assertTrue(producer.submit())
                self.assert_refused(replicas)
                worker.runs, worker.during_work = 0, functools.partial(self.assert_refused, replicas)
                worker.work(self.next_job())
                self.assertEqual((worker.runs, self.held()), (1, set()))

    def test_control_without_step_1_a_worker_leaves_the_lease(self):
        self.replica(self.STEPS[0]).work(self.queued_job(2))
        self.assertFalse(self.replica(self.STEPS[2]).submit())

    def test_control_step_3_with_an_old_job_in_the_queue_gives_two_jobs(self):
        self.queued_job(1)
        self.assertTrue(self.replica(self.STEPS[3]).submit())

    def test_a_producer_without_the_cluster_leaves_no_lock_and_no_job(self):
        self.assertRaises(fencelock.Unavailable, self.replica(self.STEPS[2]).cut_off().submit)
        self.assertEqual((self.held(), self.redis("LLEN", "jobs")), (set(), 0))

    def test_a_reader_has_to_ask_for_both_locks(self):
        readers = self.replica(page.OLD_IS_LOCKED), self.replica(page.IS_LOCKED)
        for step, answers in (1, [True, False]), (2, [True, True]), (3, [False, True]):
            job = self.queued_job(step)
            self.assertEqual([reader.run().is_locked for reader in readers], answers)
            self.replica(self.STEPS[step]).work(job)


class JobsByToken(JobCases, System):
    SUBMIT = "def submit(name): enqueue(name, **lock_both(name))"
    STEPS = page.OLD_JOBS, page.OLD_JOBS + BOTH, BOTH + SUBMIT, page.JOBS + BOTH, page.JOBS

    def test_a_worker_without_the_cluster_leaves_both_locks_for_the_retry(self):
        job, first, second = self.queued_job(2), self.replica(BOTH).cut_off(), self.replica(BOTH)
        self.assertRaises(fencelock.Unavailable, first.work, job)
        self.assertEqual(self.held(), {"old", "new"})
        second.work(job)
        self.assertEqual((first.runs, second.runs, self.held()), (0, 1, set()))

    def test_any_other_error_before_the_work_leaves_both_locks_too(self):
        job, stopping = self.queued_job(2), self.replica(BOTH)
        stopping.client.close()
        self.assertRaises(fencelock.ClientClosed, stopping.work, job)
        self.assertEqual(self.held(), {"old", "new"})

    def test_a_job_that_has_lost_one_lock_says_so_and_frees_the_other(self):
        losses = (lambda job: self.redis("DEL", NAME)), (lambda job: self.client.release_lease(LOCK, job["lease_id"]))
        for lose, is_running in itertools.product(losses, (False, True)):
            job, worker = self.queued_job(2), self.replica(BOTH)
            worker.during_work = functools.partial(lose, job)
            if not is_running:
                lose(job)
            self.assertRaises(ENDED, worker.work, job)
            self.assertEqual((worker.runs, self.held()), (is_running, set()))

    def test_a_repeated_job_neither_runs_nor_releases_the_next_locks(self):
        for earlier, later in itertools.product((1, 2, 3), repeat=2):
            worker = self.replica(BOTH)
            worker.work(repeated := self.queued_job(earlier))
            current = self.queued_job(later)
            self.assertRaises(ENDED, worker.work, repeated)
            worker.work(current)
            self.assertEqual(worker.runs, 2)


class JobsByName(JobCases, System):
    OLD, NEW = page.OLD_JOBS_BY_NAME, page.JOBS_BY_NAME
    SUBMIT = (replaced(BOTH, {'client.lock(f"billing/{name}", lease=600).acquire()': "lock_by_name(name)"})
              + "def submit(name): lock_both(name); enqueue(name)\n")
    WORK = "def work(name):\n" + indented("build_export(name)\n" + UNLOCK_BOTH)
    STEPS = OLD, NEW + OLD + WORK, NEW + SUBMIT + WORK, NEW + WORK, NEW

    def test_a_worker_without_the_cluster_still_deletes_the_key(self):
        self.assertRaises(fencelock.Unavailable, self.replica(self.STEPS[1]).cut_off().work, self.queued_job(0))
        self.assertEqual(self.held(), set())


class Leaders(System):
    STEP_2, STEP_3 = (page.recipe("Both locks for a leader", index=index) for index in (0, 1))

    def await_rounds(self, leader, count=1):
        wanted = leader.runs + count
        wait_for(lambda: leader.runs >= wanted, "the leader's work")
        return leader

    def test_neighbours_have_one_leader_and_take_over(self):
        for leading, waiting in neighbours((page.OLD_LEADER, self.STEP_2, page.LEADER)):
            first = self.await_rounds(self.replica(leading).start())
            second = self.replica(waiting).start()
            self.await_rounds(first, 3)
            self.assertEqual(second.runs, 0)
            first.stop()
            self.await_rounds(second).stop()

    def lead_beside_step_2(self, call):
        """Returns whether the replica of step 3 has worked, instead of joining the queue."""
        self.await_rounds(self.replica(self.STEP_2).start())
        second = self.replica(f"{page.LEAD_WORK}with contextlib.suppress(fencelock.Error): {call}").start()
        self.addCleanup(second.client.close)
        wait_for(lambda: second.runs or self.client.describe(page.PREFIX + "scheduler/leader").waiters,
                 "the second replica to work or wait")
        return second.runs > 0

    def test_the_call_of_step_3_waits_for_a_leader_of_step_2(self):
        self.assertFalse(self.lead_beside_step_2(self.STEP_3))

    def test_control_without_the_prefix_both_lead(self):
        self.assertTrue(self.lead_beside_step_2(page.UNPREFIXED_LEAD))

    def test_a_leader_that_loses_the_cluster_stops_and_is_replaced(self):
        for leading, waiting in (self.STEP_2, page.OLD_LEADER), (self.STEP_2, page.LEADER), (page.LEADER, self.STEP_2):
            first = self.await_rounds(self.replica(leading).start()).cut_off()
            second = self.await_rounds(self.replica(waiting).start())
            runs = first.runs
            self.await_rounds(second, 2)
            self.assertEqual(first.runs, runs)
            second.stop()
            first.stop()

    def frees_the_old_lock_without_the_cluster(self, code):
        replica = self.replica(code).cut_off().start()
        wait_for(lambda: self.held("scheduler/leader"), "the new replica to take the old lock")
        old = replica.r.lock("scheduler/leader")
        if is_free := old.acquire(blocking_timeout=20):
            old.release()
        self.assertEqual(replica.runs, 0)
        return is_free

    def test_a_replica_without_the_cluster_lets_an_old_one_lead(self):
        self.assertTrue(self.frees_the_old_lock_without_the_cluster(self.STEP_2))

    def test_control_with_an_election_inside_the_old_lock_nobody_leads(self):
        election = replaced(page.LEADER, {"while True": "while old.reacquire()"})
        nested = 'with r.lock("scheduler/leader", timeout=30) as old:\n' + indented(election)
        self.assertFalse(self.frees_the_old_lock_without_the_cluster(nested))


if __name__ == "__main__":
    unittest.main(verbosity=2)
