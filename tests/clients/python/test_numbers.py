"""Units of time, limits, and the codes of databases."""
import asyncio
import time
from datetime import timedelta
from unittest import mock

import fencelock
from case import Case
from fencelock._native import lib

from rig import PATIENCE, wait_for, within

HOUR = 3600
PAUSE = 0.2


class Numbers(Case):
    @classmethod
    def setUpClass(cls):
        cls.start = time.monotonic()
        super().setUpClass()

    def test_each_time_is_in_seconds(self):
        start = time.monotonic()
        self.client.lock(self.name).acquire().release()
        lease = self.client.lock(self.name, lease=timedelta(days=1, hours=1)).acquire()
        self.addCleanup(self.client.election(self.name).close)
        wait_for(self.waiters, "the candidate")
        with self.assertRaises(fencelock.LockTimeout) as refusal:
            self.thread()(self.client.lock(self.name, wait=PAUSE).acquire).result(PATIENCE)
        found, history = self.client.describe(self.name), self.client.history(self.name)
        [listed] = self.client.names(self.name)
        ages = [refusal.exception.holder.held_for, found.holders[0].held_for, found.waiters[0].waiting_for,
                listed.held_for, history.holds[0].held_for, history.holds[1].ended_ago]
        self.assertTrue(all(PAUSE / 2 < age < time.monotonic() - start + 10 for age in ages), ages)
        for span in history.complete_for, history.losses_complete_for:
            self.assertTrue(PAUSE / 2 < span < time.monotonic() - self.start + 10, span)
        self.assertAlmostEqual(found.holders[0].lease_left, 25 * HOUR, delta=HOUR / 2)
        lease.check(20 * HOUR)
        self.assertRaises(fencelock.LockLost, lease.check, timedelta(hours=25))

    def test_a_time_or_count_beyond_32_bits_does_not_wrap(self):
        for option in "wait", "max_hold", "min_hold", "lease":
            with self.subTest(option), self.assertRaises(fencelock.InvalidArgument):
                self.client.lock(self.name, **{option: 2 ** 32 / 1000 + 60}).acquire()
        with self.assertRaises(fencelock.InvalidArgument):
            self.client.lock(self.name, permits=2 ** 32 + 1).acquire()

    def test_a_description_lists_no_more_waiters_than_requested(self):
        self.node.hold(self.name)
        for _ in range(2):
            self.connect().election(self.name)
        wait_for(lambda: self.waiters() == 2, "the candidates")
        awaited = asyncio.run(self.connect(fencelock.aio.Client).describe(self.name, waiters=1))
        for found in awaited, self.client.describe(self.name, waiters=1):
            self.assertEqual((len(found.waiters), found.waiter_count), (1, 2))

    def test_a_watch_pauses_and_resumes_each_time_that_its_reader_is_late(self):
        lock = self.client.lock_all([f"late/{i}" for i in range(50)])
        with self.client.watch("late/", prefix=True) as watch, \
                mock.patch.object(lib, "fl_watch_pause", wraps=lib.fl_watch_pause) as pause:
            next(watch)
            for _ in range(2):
                pause.reset_mock()
                for _ in range(11):
                    lock.acquire().release()
                wait_for(lambda: pause.called, "the pause")
                within(lambda: [next(watch) for _ in range(1100)], "all events")
                last = self.thread()(next, watch)
                wait_for(lambda: [call.args[2] for call in pause.call_args_list] == [True, False], "its end")
                hold = self.client.lock("late/last", shared=True, lease=HOUR).acquire()
                self.assertEqual(within(last.result, "a new event").token, hold.token)

    def test_each_code_of_an_ended_transaction_is_retryable(self):
        def of_postgresql(state):
            return type("Error", (Exception,), {"__module__": "psycopg", "sqlstate": state})()

        of_mysql = type("MySQLError", (Exception,), {"__module__": "pymysql"})
        for state in "08006 08P01 25006 25P03 25P04 40001 40P01 53300 57P01 57P02 57P03 57P05 FL001".split():
            self.assertTrue(fencelock.is_retryable(of_postgresql(state)), state)
        for number in (1020, 1040, 1042, 1043, 1047, 1053, 1080, *range(1152, 1162), 1180, 1184, 1213, 1251, 1792, 1836,
                       1927, 2002, 2003, 2006, 2013, 2055, 3101, 4031, 32001, 32007):
            self.assertTrue(fencelock.is_retryable(of_mysql(number, "failed")), number)
        self.assertTrue(fencelock.is_retryable(of_mysql(1290, "--read-only")))
        for error in of_postgresql("23505"), of_postgresql("0A000"), of_mysql(1290, "--secure-file-priv"), OSError():
            self.assertFalse(fencelock.is_retryable(error), error)
