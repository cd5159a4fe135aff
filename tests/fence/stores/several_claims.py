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

    def test_a_set_stores_each_token_and_names_a_stale_one(self):
        self.sql("SELECT fencelock.claim('b', 2), fencelock.claim_slot('gpu', 3, 8)")
        self.sql("BEGIN; SELECT fencelock.claim_all('{a,b,c}', '{5,6,7}')")
        self.assertEqual(self.sql("SELECT fencelock.is_claimed(name) FROM unnest('{a,b,c}'::text[]) name"), [True] * 3)
        self.sql("COMMIT; SELECT fencelock.claim_all('{a,b,gpu}', '{5,6,8}')")
        for names, stale in ("{a,b}", '5 for "b" is stale: 6'), ("{a,gpu}", '5 for "gpu" is stale: 8'):
            self.assertIn(stale, self.assert_fails("FL001", f"SELECT fencelock.claim_all('{names}', '{{5,5}}')"))
        self.sql("SELECT fencelock.claim_slot('cpu', 0, 8)")
        self.assert_fails("FL001", "SELECT fencelock.claim_all('{a,cpu}', '{9,7}')")
        for arguments in "'{a}', '{0}'", "'{a}', '{NULL}'", "'{NULL}', '{9}'", "'{a,b}', '{9}'", "NULL, NULL":
            self.assert_fails("22023", f"SELECT fencelock.claim_all({arguments})")

    def test_a_set_writes_the_fence_with_one_statement(self):
        self.sql("""CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
                AS $$ BEGIN RAISE NOTICE 'written'; RETURN NULL; END $$;
            CREATE TRIGGER noted BEFORE INSERT OR UPDATE ON fencelock.fence EXECUTE FUNCTION note()""")
        for _ in "new names", "known names":
            self.observer.notices.clear()
            self.sql("SELECT fencelock.claim_all(array_agg(n::text), array_agg(n::bigint), NULL, 9000) "
                     "FROM generate_series(1, 20) n")
            self.assertEqual(len(self.observer.notices), 2)  # An upsert fires both events.

    def test_a_set_waits_for_holders_and_readers_and_its_timeout_names_the_resource(self):
        paused, blocked = self.sides
        for has_row, call in itertools.product((False, True), ("claim('b', 2)", "check_shared('b', 2)")):
            self.sql("DELETE FROM fencelock.fence")
            if has_row:
                self.claim("b", 1)
            self.sql(f"BEGIN; SELECT fencelock.{call}", on=paused)
            self.assertIn('at the fence of "b"', self.assert_fails(
                "55P03", "SELECT fencelock.claim_all('{a,b,c}', '{3,3,3}', NULL, 20)", on=blocked))
            self.roll_back(paused)
        self.assertEqual(self.sql("SELECT fencelock.claim_all('{a}', '{3}', NULL, 20); SHOW lock_timeout"), ["0"])

    def test_a_reader_waits_for_the_first_claim_of_a_set(self):
        self.sql("BEGIN; SELECT fencelock.claim_all('{a,b}', '{3,3}')", on=self.sides[0])
        self.assert_fails("55P03", "SELECT fencelock.claim_all('{b}', '{2}', '{t}', 20)")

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
    procedure = "fencelock_claim_all"

    def claim_all(self, step, *claims, wait_ms=None, on=None):
        """Each claim is like "x 5 name"."""
        listed = "".join(f"{kind} {token} {name.encode().hex()},"
                         for kind, token, name in (each.split(" ") for each in claims))
        self.sql(f"CALL {self.procedure}(%s, %s, %s)", listed, wait_ms, step, on=on)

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

    def count_statements(self, step: str, claims: list[str]) -> int:
        def count() -> int:
            with self.observer.cursor() as cursor:
                cursor.execute("SHOW SESSION STATUS WHERE variable_name REGEXP '^Com_(insert|update|select|call)'")
                return sum(int(value) for _, value in cursor.fetchall())

        self.sql("BEGIN")
        before = count()
        self.claim_all(step, *claims)
        self.sql("COMMIT")
        return count() - before

    def test_the_number_of_statements_does_not_depend_on_that_of_names(self):
        for step, token_step in itertools.product(("begun", "join"), (0, 1)):
            sets = [[f"x {5 + n * token_step} {step}/{token_step}/{size}/é{n:02}" for n in range(size)]
                    for size in (2, 64)]
            for _ in "new names", "known names":
                self.assertEqual(*(self.count_statements(step, claims) for claims in sets))
            self.assert_fails(32001, "claim", f"{step}/{token_step}/64/é63", 4 + 63 * token_step)

    def test_a_permit_fences_out_an_earlier_exclusive_holder(self):
        self.claim("known", 1)
        for name, step in itertools.product(("known", "new"), ("begun", "join")):
            self.sql("BEGIN")
            self.claim_all(step, f"s 5 {name}", f"x 5 {name}\x1f12")
            self.sql("COMMIT")
            for others in [], ["x 4 z"]:
                self.sql("BEGIN")
                self.assert_refused(r"32001.*\(claim 1\)", step, f"x 4 {name}", *others)
                self.sql("ROLLBACK")

    def test_a_first_permit_refuses_a_snapshot_that_lacks_the_last_exclusive_holder(self):
        self.sql("BEGIN", on=self.sides[0])
        self.payments("a", on=self.sides[0])
        self.claim("gpu", 4)
        self.assert_refused("32007", "join", "s 5 gpu", "x 5 gpu\x1f0", on=self.sides[0])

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
            for before in "", "x 5 60,":
                self.assertRaisesRegex(pymysql.Error, "32004", self.sql, f"CALL {self.procedure}(%s, 1, 'join')",
                                       listed and before + listed)
        self.assert_refused("32004", "other", "x 5 a")

    def test_one_grant_is_enough_and_survives_a_reload(self):
        self.sql("CREATE USER IF NOT EXISTS several@localhost")
        self.sql(f"GRANT EXECUTE ON PROCEDURE {self.procedure} TO several@localhost")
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


class ForPackages(MariaDB):
    procedure = "fencelock_claim_locks"

    def test_the_first_permit_of_a_name_does_not_block_its_others(self):
        self.claim("known", 1)
        for name, step in itertools.product(("known", "new"), ("begun", "first")):
            for slot, side in enumerate(self.sides):
                self.sql("BEGIN" if step == "begun" else "SET autocommit = 0", on=side)
                self.claim_all(step, f"s 5 {name}", f"x 5 {name}\x1f{slot}", wait_ms=0, on=side)
            for side in self.sides:
                self.claim_all("last", on=side)
                self.roll_back(side)

    def test_the_mark_of_a_permit_commits_no_open_transaction(self):
        self.sql("BEGIN")
        self.sql("INSERT INTO payment VALUES ('a', 0)")
        self.assert_refused("32009", "first", "s 5 gpu", "x 5 gpu\x1f0")
        self.assertEqual(self.payments("a", on=self.sides[0]), 0)

    def test_a_caller_that_carries_on_after_a_refusal_commits_all_of_its_writes_or_none(self):
        side = self.sides[0]
        for autocommit, (token, error) in itertools.product((1, 0), ((9, "32007"), (4, "32001"))):
            name = f"{autocommit}/{token}"
            for statement in f"SET autocommit = {autocommit}", "BEGIN", "SELECT * FROM invoice":
                self.sql(statement, on=side)
            self.sql("INSERT INTO payment VALUES (%s, 0)", name, on=side)
            self.claim(name, 5)
            self.assert_refused(error, "join", f"x {token} {name}", on=side)
            try:
                self.sql("INSERT INTO payment VALUES (%s, 1)", name, on=side)
                expected = 2
            except pymysql.Error as refusal:
                self.assertIn("READ ONLY", str(refusal))
                expected = 0
            self.sql("COMMIT", on=side)
            self.assertEqual(self.payments(name), expected)

    def test_a_stale_token_alone_keeps_the_earlier_writes(self):
        self.claim("b", 5)
        self.sql("BEGIN")
        self.sql("INSERT INTO payment VALUES ('a', 0)")
        self.assert_refused("32001", "join", "x 4 a", "x 4 b")
        self.assertEqual(self.payments("a"), 1)


class MySQL(ForPackages):
    make_server = mysql_servers.MySQL

    def has_waiter(self):
        return self.sql("SELECT 1 FROM performance_schema.data_lock_waits")  # InnoDB's status omits readers


class CurrentMariaDB(ForPackages):
    make_server = mysql_servers.CurrentMariaDB
