"""On MariaDB and MySQL, a claim or check refuses a snapshot that lacks the last holder's commit."""
import concurrent.futures
import itertools
import pathlib
import re
import unittest

import pymysql

from fence.stores import mysql_servers
from fence.stores.sql_suite import TABLES
from fence.stores.store_mysql import KIT, LEVELS, MysqlSuite
from rig import ROOT, wait_for

CHANGELOG = pathlib.Path(ROOT, "CHANGELOG.md")
CALLS = {"claim": "claim('{}', {})", "shared": "check_shared('{}', {})", "permit": "claim_slot('{}', 0, {})"}
JOINS = "join('{}', {}, FALSE)", "join('{}', {}, TRUE)"


class EveryServer(MysqlSuite):
    def enter(self, how, name, token, on):
        self.transact("CALL fencelock_" + CALLS[how].format(name, token), on=on)

    def begin_and_read(self, side):
        self.sql("BEGIN", on=side)
        self.payments("a", on=side)

    def assert_sees_a_later_commit(self, name, *calls):
        side = self.sides[0]
        self.sql("BEGIN", on=side)
        for call in calls:
            self.sql("CALL fencelock_" + call, on=side)
        self.sql("INSERT INTO payment VALUES (%s, 0)", name)
        self.assertEqual(self.payments(name, on=side), 1, calls)
        self.sql("COMMIT", on=side)

    def test_no_call_that_begins_a_transaction_takes_the_snapshot(self):
        for number, call in enumerate((*CALLS.values(), *JOINS)):
            for token in 5, 7:  # without a row, and with one
                self.assert_sees_a_later_commit(f"{number}/{token}", call.format(number, token))
                self.claim(str(number), token)
        self.assert_sees_a_later_commit("check", "check('0', 7)")

    def test_a_set_directly_after_begin_takes_no_snapshot(self):
        for name in "ab":
            self.claim(name, 1)
        for number, claims in enumerate(("x 2 61,x 2 62,", "s 2 61,x 2 62,", "x 2 60,x 2 61,", "s 2 64,s 2 65,")):
            self.assert_sees_a_later_commit(str(number), f"claim_all('{claims}', NULL, 'join')")

    def test_a_set_that_begins_the_transaction_takes_no_snapshot(self):
        side = self.sides[0]
        for name in "ab":
            self.claim(name, 1)
        self.sql("SET autocommit = 0", on=side)
        self.sql("CALL fencelock_claim_all('x 2 61,x 2 62,', NULL, 'join')", on=side)
        self.sql("INSERT INTO payment VALUES ('a', 0)")
        self.assertEqual(self.payments("a", on=side), 1)
        self.claim("c", 1)
        with self.assertRaisesRegex(pymysql.Error, "32007"):
            self.sql("CALL fencelock_claim_all('x 2 63,', NULL, 'join')", on=side)

    def test_a_list_refuses_a_snapshot_that_lacks_the_same_holders_first_transaction(self):
        for number, first in enumerate(("claim_all('x 2 30,s 2 39,', NULL, 'begun')",
                                        "claim_all('x 2 31,', NULL, 'begun')",
                                        "claim_all('x 2 32,x 2 33,', NULL, 'begun')")):
            self.begin_and_read(self.sides[0])
            self.transact("CALL fencelock_" + first)
            with self.assertRaisesRegex(pymysql.Error, "32007"):
                self.sql(f"CALL fencelock_claim_all('x 2 3{number},', NULL, 'join')", on=self.sides[0])
            self.roll_back(self.sides[0])

    def test_a_list_keeps_a_transaction_read_only(self):
        side = self.sides[0]
        self.claim("a", 1)
        self.sql("SET autocommit = 0", on=side)
        for step in "join", "first":
            self.sql("SET TRANSACTION READ ONLY", on=side)
            self.sql("CALL fencelock_claim_all('s 2 61,', NULL, %s)", step, on=side)
            self.assertRaisesRegex(pymysql.Error, "1792", self.sql, "INSERT INTO payment VALUES ('a', 0)", on=side)
            self.roll_back(side)

    def test_a_join_refuses_an_old_snapshot(self):
        side = self.sides[0]
        for (number, call), token in itertools.product(enumerate(JOINS), (5, 7)):
            self.begin_and_read(side)
            self.claim(str(number), token)
            with self.assertRaisesRegex(pymysql.Error, "32007"):
                self.sql("CALL fencelock_" + call.format(number, token), on=side)
            self.roll_back(side)
            self.begin_and_read(side)
            self.sql("CALL fencelock_" + call.format(number, token), on=side)
            self.sql("COMMIT", on=side)

    def test_a_refused_join_keeps_the_earlier_writes_and_savepoints(self):
        side = self.sides[0]
        if self.sql("SHOW VARIABLES WHERE variable_name = 'innodb_snapshot_isolation' AND value = 'ON'"):
            self.sql("SET innodb_snapshot_isolation = OFF", on=side)  # With it, each conflict ends a transaction.
        lists = "claim_all('x {1} 3{0},', NULL, 'join')", "claim_all('x {1} 3{0},x {1} 61,', NULL, 'resumed')"
        for number, call in enumerate((*JOINS, *lists)):
            self.begin_and_read(side)
            self.claim(str(number), 5)
            self.sql("INSERT INTO payment VALUES (%s, 0)", str(number), on=side)
            self.sql("SAVEPOINT item", on=side)
            with self.assertRaisesRegex(pymysql.Error, "32007"):
                self.sql("CALL fencelock_" + call.format(number, 7), on=side)
            self.sql("ROLLBACK TO SAVEPOINT item", on=side)
            self.sql("COMMIT", on=side)
            self.assertEqual(self.payments(str(number)), 1)

    def test_a_set_that_waits_for_its_second_name_reads_what_it_waited_for(self):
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
                call.result()
            self.assertEqual(self.payments(two, on=later), 1)
            self.roll_back(later)

    def test_a_permit_reads_what_the_last_holder_of_its_slot_committed(self):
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
        self.assert_fails(32001, "claim", "gpu\x1f1", 3)  # as if that claim had come after the permit's shared check
        self.transact("CALL fencelock_claim_slot('gpu', 12, 5)")
        for how in "claim", "check":
            self.assert_fails(32001, how, "gpu", 4)
        self.claim("gp", 1)
        self.assertEqual(self.sql("SELECT resource FROM fencelock_fence WHERE RIGHT(resource, 2) <> X'1F3A'"),
                         [b"gp", b"gpu", b"gpu\x1f0", b"gpu\x1f12"])

    def test_a_reader_of_a_new_name_blocks_no_claim_of_a_known_name(self):
        self.sql("SET innodb_lock_wait_timeout = 1")
        self.claim("billing", 1)
        self.sql("ALTER TABLE fencelock_fence FORCE")  # Deleted rows would end the gap until InnoDB purges them.
        self.begin_and_read(self.sides[0])
        self.enter("shared", "catalog", 2, self.sides[0])
        self.claim("billing", 3)
        self.assertRaisesRegex(pymysql.Error, "1205", self.claim, "cart", 4)

    def test_a_reader_of_a_name_that_was_claimed_once_blocks_no_new_name(self):
        self.sql("SET innodb_lock_wait_timeout = 1")
        for how in "shared", "permit":
            self.claim(how, 1)
            self.begin_and_read(self.sides[0])
            self.enter(how, how, 2, self.sides[0])
            for name in how[:-1], how + "/1":
                self.claim(name, 3)
            self.roll_back(self.sides[0])

    def test_a_names_first_claim_waits_for_a_permit_holder(self):
        self.sql("SET innodb_lock_wait_timeout = 1")
        self.sql("BEGIN", on=self.sides[0])
        self.enter("permit", "gpu", 2, self.sides[0])
        self.assertRaisesRegex(pymysql.Error, "1205", self.claim, "gpu", 3)

    def test_the_changelogs_step_keeps_readers_from_blocking_the_names_of_an_older_kit(self):
        step = re.search(r"(SET SESSION [^;]+);.*\n *(INSERT IGNORE [^;]+)", CHANGELOG.read_text()).groups()
        self.sql("SET innodb_lock_wait_timeout = 1")
        self.sql("INSERT INTO fencelock_fence (resource, token) VALUES ('billing', 1)")
        self.begin_and_read(self.sides[0])
        self.enter("shared", "catalog", 2, self.sides[0])
        self.assertRaisesRegex(pymysql.Error, "1205", self.claim, "billing", 3)
        self.roll_back(self.sides[0])
        self.sql("BEGIN", on=self.sides[0])
        self.fence("claim", "account", 1, on=self.sides[0])  # The step must not wait for it.
        for statement in step * 2:
            self.sql(statement)
        self.roll_back(self.sides[0])
        self.assertEqual(self.sql("SELECT resource FROM fencelock_fence"), [b"billing", b"billing\x1f:"])
        self.begin_and_read(self.sides[0])
        self.enter("shared", "catalog", 2, self.sides[0])
        self.claim("billing", 3)

    def test_the_search_for_permits_blocks_no_other_name(self):
        self.sql("SET innodb_lock_wait_timeout = 1")
        self.sql("CREATE TRIGGER fenced BEFORE UPDATE ON invoice FOR EACH ROW CALL fencelock_claim('b', 1)")
        for name in "abc":
            self.claim(name, 1)
        for level, claim in itertools.product(LEVELS, ("CALL fencelock_claim('b', 1)", "UPDATE invoice SET paid = 1")):
            self.isolate(level)
            self.sql("BEGIN", on=self.sides[0])
            self.sql(claim, on=self.sides[0])
            for name in "a", "c", f"a/{level}/{claim}", f"b/{level}/{claim}":
                self.claim(name, 1)
            self.roll_back(self.sides[0])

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

    def test_a_permit_needs_a_snapshot_that_has_the_last_holder_of_its_slot(self):
        self.claim("a", 1)
        self.begin_and_read(self.sides[0])
        self.enter("permit", "a", 2, None)
        self.assertRaisesRegex(pymysql.Error, "32007", self.enter, "permit", "a", 3, self.sides[0])

    def test_a_check_needs_a_snapshot_that_has_its_claim(self):
        self.begin_and_read(self.sides[0])
        self.claim("a", 5)
        self.assert_fails(32007, "check", "a", 5, on=self.sides[0])
        self.roll_back(self.sides[0])
        self.begin_and_read(self.sides[0])
        self.fence("check", "a", 5, on=self.sides[0])

    def test_a_trigger_refuses_an_old_snapshot(self):
        self.sql("INSERT INTO payment VALUES ('b', 0)")
        self.sql("CREATE TRIGGER paid BEFORE DELETE ON payment FOR EACH ROW CALL fencelock_claim('a', 2)")
        self.begin_and_read(self.sides[0])
        self.claim("a", 1)
        self.assertRaisesRegex(pymysql.Error, "32007|1020", self.sql, "DELETE FROM payment", on=self.sides[0])


class MariaDB(EveryServer, unittest.TestCase):
    def test_later_calls_take_no_snapshot_either(self):
        for name in "ab":
            self.claim(name, 7)
        self.assert_sees_a_later_commit("set", "check('a', 7)", *(call.format("b", 8) for call in CALLS.values()))


class WithoutSnapshotIsolation(EveryServer):
    def test_a_second_call_takes_the_snapshot_so_a_third_refuses_a_later_commit(self):
        for name in "abc":
            self.claim(name, 1)
        for how in CALLS:
            self.sql("BEGIN", on=self.sides[0])
            for name in "ab":
                self.enter("claim", name, 2, self.sides[0])
            self.claim("c", 1)
            self.assertRaisesRegex(pymysql.Error, "32007", self.enter, how, "c", 2, self.sides[0])
            self.roll_back(self.sides[0])


class OlderMariaDB(WithoutSnapshotIsolation, unittest.TestCase):
    def setUp(self):
        super().setUp(KIT.replace("'innodb_snapshot_isolation'", "'no_such_variable'") + TABLES)

    def test_a_function_under_autocommit_refuses_an_old_snapshot(self):
        self.sql("""CREATE FUNCTION read_and_claim() RETURNS INT BEGIN
            DECLARE n INT;
            SELECT COUNT(*) INTO n FROM payment;
            CALL fencelock_claim_all('x 2 61,', NULL, 'join');
            RETURN n;
        END""")
        self.sql("BEGIN", on=self.sides[0])
        self.fence("claim", "a", 1, on=self.sides[0])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            call = pool.submit(self.sql, "SELECT read_and_claim()", on=self.sides[1])
            wait_for(self.has_waiter, "the function to wait")
            self.sql("COMMIT", on=self.sides[0])
            self.assertRaisesRegex(pymysql.Error, "32007", call.result)


class MySQL(WithoutSnapshotIsolation, unittest.TestCase):
    make_server = mysql_servers.MySQL

    def has_waiter(self):  # MySQL's status of InnoDB omits a transaction that has only read
        with self.observer.cursor() as cursor:
            return cursor.execute("SELECT 1 FROM performance_schema.data_lock_waits") > 0
