"""One statement makes all claims of a transaction, and its error says which of them has failed."""
import concurrent.futures
import itertools
import unittest

import pymysql

from fence.stores import mysql_servers
from fence.stores.store_mysql import KIT, MysqlSuite
from fence.stores.store_postgresql import PostgresSuite
from rig import wait_for

WAIT = "SELECT @@innodb_lock_wait_timeout"


class PostgreSQL(PostgresSuite, unittest.TestCase):
    SEVERAL = "SET LOCAL lock_timeout = 20; SET LOCAL fencelock.several = on;"

    def test_a_timeout_names_the_blocked_resource(self):
        paused, blocked = self.sides
        for level, has_row, (first, second) in itertools.product(
                ("READ COMMITTED", "SERIALIZABLE"), (False, True),
                (("claim", "claim"), ("claim", "check_shared"), ("check_shared", "claim"))):
            if level == "SERIALIZABLE" and not has_row and second == "check_shared":
                continue  # that reader does not wait, because its snapshot is consistent
            self.sql("DELETE FROM fencelock.fence")
            if has_row:
                self.claim("b", 1)
            self.sql(f"BEGIN; SELECT fencelock.{first}('b', 2)", on=paused)
            self.assertRaisesRegex(
                Exception, 'lock timeout at the fence of "b"', self.sql,
                f"BEGIN ISOLATION LEVEL {level}; {self.SEVERAL} "
                f"SELECT fencelock.claim('a', 3), fencelock.{second}('b', 3), fencelock.claim('c', 3)", on=blocked)
            for side in self.sides:
                self.roll_back(side)

    def test_the_setting_changes_no_result_and_a_free_row_needs_no_subtransaction(self):
        self.claim("a", 1)
        self.sql(f"BEGIN; {self.SEVERAL}")
        self.assertEqual(self.sql("SELECT fencelock.claim(name, 2) FROM unnest('{b, a}'::text[]) name"), [None, 1])
        self.assertEqual(self.sql("SELECT resource FROM fencelock.fence WHERE xmin::text = checked_in::text"), ["a"])
        self.assertEqual(self.sql("SELECT fencelock.is_claimed('b')"), [True])
        self.assertRaisesRegex(Exception, "stale", self.claim, "b", 1)

    def test_the_notes_of_many_counted_locks_stay_short_and_complete(self):
        each = "FROM generate_series(1, 1000) n"
        self.sql(f"BEGIN; SELECT fencelock.claim_slot('gpu/' || n, 0, 5) {each}")
        self.assertEqual(self.sql(f"SELECT bool_and(fencelock.is_claimed('gpu/' || n)) {each}"), [True])
        for kind in "slots", "delayed":
            lengths = self.sql(f"SELECT length(current_setting(fencelock.notes_of(%s, 'gpu/' || n))) {each}", kind)
            self.assertLess(max(lengths), 1000)

    def test_the_hint_of_a_bypass_is_no_bypass(self):
        self.sql("SELECT fencelock.add_guard('payment', 'INSERT', 'ledger')")
        self.assertRaisesRegex(Exception, "without a token check", self.sql,
                               "SET fencelock.may_bypass = on; INSERT INTO payment VALUES ('a', 0)")


class MariaDB(MysqlSuite, unittest.TestCase):
    def claim_all(self, step, *claims, wait_ms=None, on=None):
        """Each claim is like "x 5 name"."""
        listed = "".join(f"{kind} {token} {name.encode().hex()}," for kind, token, name in map(str.split, claims))
        self.sql("CALL fencelock_claim_all(%s, %s, %s)", listed, wait_ms, step, on=on)

    def assert_refused(self, pattern, *arguments, **options):
        self.assertRaisesRegex(pymysql.Error, pattern, self.claim_all, *arguments, **options)

    def test_each_entry_is_claimed_or_checked_and_a_stale_one_is_named(self):
        self.sql("BEGIN")
        self.claim_all("join", "x 5 a", "s 6 b", f"x {2**63 - 1} c")
        tokens = self.sql("SELECT token FROM fencelock_fence WHERE token > 1 ORDER BY resource")
        self.assertEqual(tokens, [5, 2**63 - 1])
        self.claim_all("join", "c 5 a")
        self.assert_refused("32002", "join", "c 6 a")
        for kind in "xsc":
            self.assert_refused(r"32001.* has been seen.*\(claim 2\)", "join", "x 5 a", f"{kind} 5 c", "x 5 d")

    def test_a_timeout_names_the_claim_and_the_sessions_limit_comes_back(self):
        paused, blocked = self.sides
        usual = self.sql(WAIT, on=blocked)
        for side in self.sides:
            self.sql("BEGIN", on=side)
        self.claim_all("join", "x 1 b", on=paused)
        self.assert_refused(r"1205.*\(claim 2\)", "join", "x 2 a", "x 2 b", wait_ms=0, on=blocked)
        self.assertEqual(self.sql(WAIT, on=blocked), usual)
        self.claim_all("join", "x 2 c", wait_ms=0, on=blocked)
        self.assertEqual(self.sql(WAIT, on=blocked), usual)

    def test_the_steps_refuse_a_missing_an_open_and_an_ended_transaction(self):
        for step in "join", "resumed", "begun", "first":
            self.assert_refused("32008", step, "x 5 a")
        self.assertEqual(self.sql("SELECT token FROM fencelock_fence"), [])
        self.sql("SET autocommit = 0")
        for statement in "BEGIN", "SELECT * FROM payment":
            self.sql(statement)
            self.assert_refused("32009", "first", "x 5 a")
            self.sql("ROLLBACK")
        for end in "COMMIT", "ROLLBACK":
            self.claim_all("first", "x 5 a")
            self.sql(end)
            self.assert_refused("32010", "last")
        self.claim_all("first", "s 5 new", "x 5 z")
        self.claim_all("join", "x 5 b")
        self.claim_all("last", "s 5 new")
        self.sql("COMMIT")

    def test_a_set_that_waits_for_its_second_name_reads_current_data(self):
        earlier, later = self.sides
        for first, second in itertools.product("xs", repeat=2):
            one, two = f"{first}{second}/1", f"{first}{second}/2"
            for name in one, two:
                self.claim(name, 1)
            for side in self.sides:
                self.sql("BEGIN", on=side)
            self.fence("claim", two, 2, on=earlier)
            self.sql("INSERT INTO payment VALUES (%s, 0)", two, on=earlier)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                call = pool.submit(self.claim_all, "begun", f"{first} 3 {one}", f"{second} 3 {two}", on=later)
                wait_for(self.has_waiter, "the call to wait")
                self.sql("COMMIT", on=earlier)
                call.result()
            self.assertEqual(self.payments(two, on=later), 1)
            self.roll_back(later)

    def test_the_start_of_a_transaction_takes_no_snapshot(self):
        side = self.sides[0]
        self.sql("SET autocommit = 0", on=side)
        for number, step in enumerate(("first", "begun", "first")):
            self.claim_all(step, "x 5 a", "s 5 a", "x 5 b", on=side)
            self.sql("INSERT INTO payment VALUES ('a', %s)", number)
            self.assertEqual(self.payments("a", on=side), number + 1)
            self.sql("COMMIT", on=side)

    def test_an_old_snapshot_is_refused(self):
        for step, kind, token in itertools.product(("join", "resumed"), "xs", (5, 7)):  # without a row, and with one
            self.sql("BEGIN", on=self.sides[0])
            self.payments("a", on=self.sides[0])
            self.claim(step + kind, token)
            self.assert_refused("32007", step, "x 9 a", f"{kind} 9 {step}{kind}", on=self.sides[0])
            self.roll_back(self.sides[0])

    def test_a_malformed_list_is_refused(self):
        self.sql("BEGIN")
        for listed in None, "x 5 61", "x 5 61,x", ",", "y 5 61,", "x 0 61,", "x 5a 61,", "x 5 zz,", "x 5,", \
                f"x {2**63} 61,", f"x 5 {'61' * 513},":
            self.assertRaisesRegex(pymysql.Error, "32004", self.sql, "CALL fencelock_claim_all(%s, 1, 'join')", listed)
        self.assert_refused("32004", "other", "x 5 a")

    def test_one_grant_is_enough_and_survives_a_reload(self):
        self.sql("CREATE USER several@localhost")
        self.sql("GRANT EXECUTE ON PROCEDURE fencelock_claim_all TO several@localhost")
        self.load(KIT)
        side = self.connection(user="several")
        self.sql("BEGIN", on=side)
        self.claim_all("join", "x 5 a", "s 5 b", on=side)

    def test_a_shared_check_refuses_a_read_only_server_with_or_without_the_quick_procedure(self):
        setting = "tx_read_only" if self.sql("SHOW VARIABLES LIKE 'tx_read_only'") else "transaction_read_only"
        self.addCleanup(self.server.sql, f"SET GLOBAL {setting} = 0")
        for _ in range(2):
            self.fence("check_shared", "a", 1)
            self.sql(f"SET GLOBAL {setting} = 1")
            self.assert_fails(32005, "check_shared", "a", 1)
            self.sql(f"SET GLOBAL {setting} = 0")
            self.sql("DROP PROCEDURE IF EXISTS fencelock_read_switches")


class MySQL(MariaDB):
    make_server = mysql_servers.MySQL

    def has_waiter(self):
        return self.sql("SELECT 1 FROM performance_schema.data_lock_waits")  # InnoDB's status omits readers


class CurrentMariaDB(MariaDB):
    make_server = mysql_servers.CurrentMariaDB
