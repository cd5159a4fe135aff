"""On PostgreSQL, readers and permits of a name that was never claimed run in parallel, and delay its first claim."""
import concurrent.futures
import unittest

from fence.stores.store_postgresql import PostgresSuite
from rig import wait_for

LEVELS = "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"
LOCK_TIMEOUT = "55P03"


class PostgreSQL(PostgresSuite, unittest.TestCase):
    def open_transaction(self, level="READ COMMITTED"):
        side = self.connection()
        self.sql(f"BEGIN ISOLATION LEVEL {level}", on=side)
        return side

    def open_without_waiting(self, level="READ COMMITTED"):
        side = self.open_transaction(level)
        self.sql("SET LOCAL lock_timeout = 20", on=side)
        return side

    def test_a_first_claim_waits_for_a_reader_or_a_permit(self):
        for level in LEVELS:
            for call in "check_shared('{}', 2)", "claim_slot('{}', 0, 2)":
                name, holder = level + call[:7], self.open_transaction(level)
                self.sql("SELECT fencelock." + call.format(name), on=holder)
                writer = self.open_without_waiting()
                self.assert_fails(LOCK_TIMEOUT, f"SELECT fencelock.claim('{name}', 3)", on=writer)
                self.roll_back(writer)
                self.sql("COMMIT", on=holder)
                self.claim(name, 3)

    def test_a_long_first_reader_delays_no_reader_no_permit_and_no_other_name(self):
        for level in LEVELS:
            holders = [self.open_without_waiting(level) for _ in range(3)]
            for token, holder in enumerate(holders, 5):
                self.fence("check_shared", level, token, on=holder)
            self.claim(level + " of another name", 1)
            for holder in holders:
                self.sql("COMMIT", on=holder)
            self.assertEqual(self.sql("SELECT token FROM fencelock.fence WHERE resource = %s", level), [])
        for slot in range(3):
            self.sql("SELECT fencelock.claim_slot('gpu', %s, 9)", slot, on=self.open_without_waiting())

    def test_a_reader_of_a_name_without_a_claim_writes_nothing(self):
        reader = self.open_transaction()
        self.fence("check_shared", "a", 2, on=reader)
        self.assertEqual(self.sql("SELECT txid_current_if_assigned()", on=reader), [None])

    def test_a_reader_checks_again_while_the_first_claim_waits_for_it(self):
        reader = self.open_transaction()
        self.fence("check_shared", "a", 2, on=reader)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            claim = pool.submit(self.fence, "claim", "a", 3, on=self.sides[0])
            wait_for(lambda: claim.done() or self.has_waiter(), "the claim to wait")
            try:
                self.fence("check_shared", "a", 2, on=reader)
            finally:
                self.sql("COMMIT", on=reader)
            claim.result()
        self.assert_fails("FL001", "SELECT fencelock.check_shared('a', 2)")

    def test_a_reader_waits_for_a_first_claim_that_is_not_committed(self):
        writer = self.open_transaction()
        self.fence("claim", "a", 3, on=writer)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            check = pool.submit(self.assert_fails, "FL001", "SELECT fencelock.check_shared('a', 2)", on=self.sides[0])
            wait_for(lambda: check.done() or self.has_waiter(), "the reader to wait")
            self.sql("COMMIT", on=writer)
            check.result()

    def test_a_snapshot_that_lacks_the_first_claim_is_refused(self):
        reader = self.open_transaction("REPEATABLE READ")
        self.payments("a", on=reader)
        self.claim("a", 3)
        self.assert_fails("40001", "SELECT fencelock.check_shared('a', 4)", on=reader)

    def test_first_claims_keep_a_bounded_number_of_advisory_locks(self):
        self.sql("SELECT fencelock.claim(n::text, 1) FROM generate_series(1, 1000) n", on=self.open_transaction())
        self.assertLessEqual(len(self.sql("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'")), 32)
