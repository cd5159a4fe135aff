"""On MariaDB and MySQL, no claim or check succeeds in a transaction that cannot see what the last holder committed."""
import concurrent.futures
import itertools
import unittest

import pymysql

from fence.stores.store_mysql import LEVELS, MysqlSuite
from rig import wait_for

CALLS = {"claim": "claim('{}', {})", "shared": "check_shared('{}', {})", "permit": "claim_slot('{}', 0, {})"}


class MariaDB(MysqlSuite, unittest.TestCase):
    def enter(self, how, name, token, on):
        self.sql("CALL fencelock_" + CALLS[how].format(name, token), on=on)

    def begin_and_read(self, side):
        self.sql("BEGIN", on=side)
        self.payments("a", on=side)

    def test_a_call_after_a_read_fails_only_if_a_holder_has_committed_since(self):
        side = self.sides[0]
        for how, token in itertools.product(CALLS, (5, 7)):  # without a row, and with one
            self.begin_and_read(side)
            self.claim(how, token)
            self.assertRaisesRegex(pymysql.Error, "32007", self.enter, how, how, token + 1, side)
            self.roll_back(side)
            self.begin_and_read(side)
            self.claim(f"not {how}", token)
            for _ in range(2):
                self.enter(how, how, token + 1, side)
            self.sql("COMMIT", on=side)

    def test_a_check_needs_a_snapshot_that_has_its_claim(self):
        self.begin_and_read(self.sides[0])
        self.claim("a", 5)
        self.assert_fails(32007, "check", "a", 5, on=self.sides[0])
        self.roll_back(self.sides[0])
        self.begin_and_read(self.sides[0])
        self.fence("check", "a", 5, on=self.sides[0])

    def test_a_set_that_waits_for_its_second_name_never_reads_old_data(self):
        earlier, later = self.sides
        for first, second in itertools.product(CALLS, repeat=2):
            one, two = f"{first}/{second}/1", f"{first}/{second}/2"
            for name in one, two:
                self.claim(name, 1)
            self.sql("BEGIN", on=earlier)
            self.fence("claim", two, 2, on=earlier)
            self.sql("INSERT INTO payment VALUES (%s, 0)", two, on=earlier)
            self.sql("BEGIN", on=later)
            self.enter(first, one, 3, later)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                call = pool.submit(self.enter, second, two, 3, later)
                wait_for(self.has_waiter, "the second call to wait")
                self.sql("COMMIT", on=earlier)
                self.assertRaisesRegex(pymysql.Error, "32007", call.result)
            self.roll_back(later)

    def test_a_permit_locks_its_slot_before_it_takes_its_snapshot(self):
        earlier, later = self.sides
        self.claim("a", 1)
        for side in self.sides:
            self.sql("BEGIN", on=side)
        self.enter("permit", "a", 2, earlier)
        self.sql("INSERT INTO payment VALUES ('a', 0)", on=earlier)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            call = pool.submit(self.enter, "permit", "a", 3, later)
            wait_for(self.has_waiter, "the permit to wait")
            self.sql("COMMIT", on=earlier)
            call.result()
        self.assertEqual(self.payments("a", on=later), 1)

    def test_a_permit_fences_out_an_earlier_exclusive_holder(self):
        self.enter("permit", "gpu", 3, None)
        self.assert_fails(32001, "claim", "gpu", 2)
        self.claim("gpu", 4)
        self.sql("CALL fencelock_claim_slot('gpu', 12, 5)")
        for how in "claim", "check":
            self.assert_fails(32001, how, "gpu", 4)
        self.claim("gp", 1)

    def test_the_search_for_permits_blocks_no_other_name(self):
        self.sql("SET innodb_lock_wait_timeout = 1")
        self.sql("CREATE TRIGGER fenced BEFORE UPDATE ON invoice FOR EACH ROW CALL fencelock_claim('b', 1)")
        for name in "abc":
            self.claim(name, 1)
        for level, claim in itertools.product(LEVELS, ("CALL fencelock_claim('b', 1)", "UPDATE invoice SET paid = 1")):
            self.isolate(level)
            self.sql("BEGIN", on=self.sides[0])
            self.sql(claim, on=self.sides[0])
            for name in ["a", "c"] + [f"b/{level}/{claim}"] * (level != "SERIALIZABLE"):
                self.claim(name, 1)
            self.roll_back(self.sides[0])
