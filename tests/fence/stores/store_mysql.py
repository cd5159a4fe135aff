"""The suite on MariaDB and MySQL: one server, and two that both take writes."""
import concurrent.futures
import decimal
import itertools
import subprocess
import unittest

import pymysql
from pymysql.constants import CLIENT, SERVER_STATUS

from fence import fence_mysql, mariadb
from fence.stores import mysql_servers, texts
from fence.stores.sql_suite import TABLES, SqlSuite
from fence.stores.suite import NEW, OLD, invoices, lock

KIT = texts.kit("mysql.sql")
LEVELS = ("READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")


class MysqlSuite(SqlSuite):
    call = "CALL fencelock_{}(%s, %s)"
    number_types = (int, float, str, decimal.Decimal)
    make_server = mariadb.MariaDB

    @classmethod
    def setUpClass(cls):
        cls.servers = [cls.enterClassContext(cls.make_server())] * 2

    def setUp(self, script=KIT + TABLES):
        self.server = self.servers[0]
        self.load(f"DROP DATABASE payouts; CREATE DATABASE payouts CHARACTER SET utf8mb4; USE payouts;\n{script}")
        super().setUp()

    def load(self, script):
        done = self.server.sql(script, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)

    def connect(self, side, user="root", **options):
        return pymysql.connect(unix_socket=self.servers[side].socket, user=user, database="payouts", autocommit=True,
                               **options)

    def transact(self, statement: str, *parameters: object, on: pymysql.Connection | None = None) -> None:
        """Runs the statement in the open transaction, or else in one of its own."""
        side = on or self.observer
        if not side.get_autocommit() or side.server_status & SERVER_STATUS.SERVER_STATUS_IN_TRANS:
            self.sql(statement, *parameters, on=side)
            return
        side.begin()
        try:
            self.sql(statement, *parameters, on=side)
        except pymysql.Error:
            side.rollback()
            raise
        side.commit()

    def fence(self, how, resource, token, on=None):
        self.transact(self.call.format(how), resource, token, on=on)

    def is_stale(self, error):
        return error.args[:1] == (32001,)

    def is_conflict(self, error):
        return isinstance(error, pymysql.Error) and error.args[0] in (1020, 1180, 1213, 3101, 32007)

    def has_waiter(self):
        with self.observer.cursor() as cursor:  # information_schema.innodb_trx is cached
            cursor.execute("SHOW ENGINE INNODB STATUS")
            return "LOCK WAIT" in cursor.fetchone()[2].partition("LIST OF TRANSACTIONS")[2]

    def isolate(self, level):
        for side in self.sides:
            self.sql(f"SET SESSION TRANSACTION ISOLATION LEVEL {level}", on=side)

    def assert_fails(self, code, *call, on=None):
        self.assertRaisesRegex(pymysql.Error, rf"^\({code},", self.fence, *call, on=on)


class Kit(MysqlSuite, unittest.TestCase):
    def test_the_examples(self):
        self.setUp(TABLES)
        texts.load_as_documented("MariaDB and MySQL", "mysql", self.server.command()[:-1])
        (example,) = texts.examples("MariaDB and MySQL", "sql")
        self.assert_example_is_fenced(lambda: self.server.sql(example, check=False).stderr, "fencelock_fence")

    def test_a_driver_loads_the_kit_without_delimiter(self):
        def migrate(client_flag=CLIENT.MULTI_STATEMENTS):
            with self.connection(client_flag=client_flag).cursor() as cursor:
                cursor.execute(texts.shell("fencelock fence mysql --no-delimiter").stdout)

        self.setUp(TABLES)
        self.assertRaisesRegex(pymysql.ProgrammingError, "SQL syntax", migrate, client_flag=0)
        migrate()
        self.assert_tokens_survive(migrate)

    def test_a_migration_user_loads_the_kit_concurrently_and_after_a_failed_load(self):
        def migrate(kit):
            return self.server.sql(f"SET @fencelock_drop_grants = 1;\n{kit}", user="migrations", check=False)

        self.setUp("""CREATE USER migrations@localhost, payer@localhost;
            GRANT ALL ON payouts.* TO migrations@localhost; GRANT EXECUTE ON payouts.* TO payer@localhost""")
        self.assertEqual(migrate(KIT.replace("CALL fencelock_upgrade()", "CALL missing()")).returncode, 1)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.assertEqual([done.stderr for done in pool.map(migrate, [KIT] * 4)], [""] * 4)
        payer = self.connection(user="payer")
        self.fence("claim", "a", NEW, on=payer)
        self.assert_fails(32001, "claim", "a", OLD, on=payer)

    def test_a_resource_is_the_same_in_each_character_set(self):
        for name, charset in ("reçu", "latin1"), ("счёт", "cp1251"), ("发票", "gbk"), ("🔒", "utf8mb4"):
            self.claim(name, NEW)
            self.assert_fails(32001, "claim", name, OLD, on=self.connection(charset=charset))
            without_locale = self.server.sql(f"SET NAMES latin1; BEGIN; CALL fencelock_claim('{name}', {OLD})",
                                             check=False)
            self.assertIn("32001", without_locale.stderr)
            self.assertIn(name.encode(), self.sql("SELECT resource FROM fencelock_fence"))
        self.sql("BEGIN")
        self.claim("счёт", NEW)
        self.assertEqual(self.sql("SHOW WARNINGS"), [])

    def test_holders_in_two_character_sets_take_turns(self):
        for name, charset in ("reçu?", "latin1"), ("счёт", "koi8r"), ("請求", "sjis"), ("小", "gbk"):  # 小 looks like UTF-8
            sides = self.connection(charset=charset), self.connection()
            for token in range(2, 6):
                self.fence("claim", name, token, on=sides[token % 2])
                self.assert_fails(32001, "claim", name, token - 1, on=sides[1 - token % 2])
                for side, how in itertools.product(sides, ("check", "check_shared")):
                    self.assert_fails(32001, how, name, token - 1, on=side)
                    side.begin()
                    self.fence(how, name, token, on=side)
                    self.assertEqual(self.sql("SHOW WARNINGS", on=side), [])
                    side.commit()

    def test_a_claim_or_check_fails_only_outside_a_transaction(self):
        self.claim("a", NEW)
        for number, how in enumerate(("claim('a', {})", "check('a', {})", "check_shared('a', {})",
                                      "claim_slot('a', 0, {})", "join('a', {}, FALSE)", "join('a', {}, TRUE)")):
            self.assertRaisesRegex(pymysql.Error, "32008.*START TRANSACTION", self.sql,
                                   "CALL fencelock_" + how.format(NEW + 1))
            call = "CALL fencelock_" + how.format(NEW)
            self.sql(f"CREATE TRIGGER fenced BEFORE UPDATE ON invoice FOR EACH ROW {call}")
            for protected in (f"BEGIN; {call}", f"SET autocommit = 0; {call}", f"XA START '{number}'; {call}",
                              "UPDATE invoice SET paid = NOT paid"):
                self.assertEqual(self.server.sql(f"{protected}; SHOW WARNINGS").stdout, "", protected)
            self.sql("DROP TRIGGER fenced")

    def test_a_trigger_claims_columns_of_bytes_and_of_latin1(self):
        self.setUp(f"ALTER DATABASE payouts CHARACTER SET latin1;\n{KIT}")
        self.sql("CREATE TABLE bill (id BINARY(2), name VARCHAR(9), token INT)")
        self.sql("""CREATE TRIGGER fenced BEFORE INSERT ON bill FOR EACH ROW BEGIN
            CALL fencelock_claim(NEW.id, NEW.token); CALL fencelock_claim(NEW.name, NEW.token); END""")
        self.sql(f"INSERT INTO bill VALUES (X'ff00', 'café', {NEW})")
        for resource in b"\xff\0", "café":
            self.assert_fails(32001, "claim", resource, OLD, on=self.connection(binary_prefix=True))

    def test_each_resource_of_a_release_keeps_its_own_token(self):
        resources = [("utf8mb4", "X'11ff80e900aa4bcd8f00112233445566'"), ("utf8mb4", "X'ff'"), ("utf8mb4", "X'fe'"),
                     ("sjis", "X'61ff'"), ("sjis", "X'61fe'"), ("cp1250", "X'81'"), ("cp1250", "X'83'"),
                     ("utf8mb4", "'é'"), ("utf8mb4", "'Ã©'"), ("utf8", "'🔒'"), ("cp1251", "'счёт'"), ("gbk", "'小'"),
                     ("latin1", "REPEAT('é', 400)"), ("latin1", "REPEAT('é', 401)"),
                     ("utf8mb4", "CONVERT('ab' USING utf16)")]
        too_long = [("utf8mb4", "REPEAT('x', 513)")]
        for earlier, mode in itertools.product(set(texts.released_kits("mysql.sql")), ("", "TRADITIONAL")):
            self.doCleanups()  # closes the connections of the last round
            self.setUp(earlier)
            holders = [(self.connection(charset=charset, sql_mode=mode), resource, 100 - number)
                       for number, (charset, resource) in enumerate(resources if mode else resources + too_long)]
            warnings = {}
            for side, resource, token in holders:
                side.begin()
                self.sql(f"CALL fencelock_claim({resource}, {token})", on=side)
                warnings[side] = self.sql("SHOW WARNINGS", on=side)
                side.commit()
            self.load(KIT)
            for (side, resource, token), how in itertools.product(holders, ("check_shared", "check", "claim")):
                with self.subTest(resource=resource, how=how, mode=mode):
                    with self.assertRaisesRegex(pymysql.Error, f"stale: {token} has"):
                        self.transact(f"CALL fencelock_{how}({resource}, {token - 1})", on=side)
                    side.begin()
                    self.sql(f"CALL fencelock_{how}({resource}, {token})", on=side)
                    self.assertEqual(self.sql("SHOW WARNINGS", on=side), warnings[side])
                    side.commit()

    def test_a_long_resource_is_refused_in_a_strict_mode(self):
        self.claim("x" * 512, 1)
        self.assert_fails(1406, "claim", "x" * 513, 1)

    def test_a_reader_blocks_no_other_resource_and_no_reader(self):
        self.claim("claimed", 5)
        self.sql("SET innodb_lock_wait_timeout = 1")
        for level, access, resource in itertools.product(LEVELS, ("ONLY", "WRITE"), ("claimed", "unclaimed")):
            self.isolate(level)
            for reader in self.sides:
                self.sql(f"START TRANSACTION READ {access}", on=reader)
                self.fence("check_shared", resource, 6, on=reader)
            self.claim(f"unclaimed {1000 - len(self.sql('SELECT 1 FROM fencelock_fence'))}", 1)  # in the same gap
            self.claim(next(invoices), 1)
            for reader in self.sides:
                self.assert_fails(32001, "check_shared", "claimed", 4, on=reader)
                self.roll_back(reader)

    def test_a_reader_keeps_its_locks_and_writes_when_a_resource_has_no_row(self):
        self.claim("claimed", 5)
        self.sql("BEGIN")
        self.fence("check_shared", "claimed", 6)
        self.sql("INSERT INTO payment VALUES ('report', 0)")
        self.fence("check_shared", "unclaimed", 6)
        self.assertEqual(self.payments("report"), 1)
        unlocked = self.sql("SELECT 1 FROM fencelock_fence WHERE token = 5 FOR UPDATE SKIP LOCKED", on=self.sides[0])
        self.assertEqual(unlocked, [])

    def test_a_shared_check_protects_a_read_only_transaction_and_refuses_a_replica(self):
        self.claim("a", 5)
        self.sql("START TRANSACTION READ ONLY", on=self.sides[0])
        self.fence("check_shared", "a", 6, on=self.sides[0])
        self.assertEqual(self.sql("SELECT 1 FROM fencelock_fence WHERE token = 5 FOR UPDATE SKIP LOCKED"), [])
        self.sql("SET GLOBAL read_only = ON")
        self.addCleanup(self.sql, "SET GLOBAL read_only = OFF")
        self.assert_fails(32005, "check_shared", "a", 6)

    def test_a_join_refuses_only_a_snapshot_that_lacks_the_last_holder(self):
        for resource, is_shared in ("a", False), ("b", True):
            for token in 5, 7:  # without a row, and with one
                self.sql("BEGIN", on=self.sides[0])
                self.sql("SELECT * FROM payment", on=self.sides[0])
                self.claim(resource, token)
                join = f"CALL fencelock_join('{resource}', {token + 1}, {is_shared})"
                with self.assertRaisesRegex(Exception, "32007"):
                    self.sql(join, on=self.sides[0])
                visible = self.sql("SELECT token FROM fencelock_fence WHERE resource = %s", resource, on=self.sides[0])
                if visible != [token]:  # else the server has rolled back by itself
                    with self.assertRaisesRegex(Exception, "32007"):
                        self.sql(join, on=self.sides[0])
                for statement in "ROLLBACK", "BEGIN", "SELECT * FROM payment", join, join, "COMMIT":
                    self.sql(statement, on=self.sides[0])

    def test_a_stale_token_is_stale_also_if_the_snapshot_lacks_the_later_claim(self):
        calls = "claim('a', {})", "check('a', {})", "check_shared('a', {})", "join('a', {}, 0)", "join('a', {}, 1)"
        self.claim("a", 1)
        for token, call in enumerate(calls, start=1):
            self.sql("BEGIN", on=self.sides[0])
            self.sql("SELECT * FROM payment", on=self.sides[0])
            self.claim("a", token + 1)
            with self.assertRaisesRegex(pymysql.Error, "32001", msg=call):
                self.sql("CALL fencelock_" + call.format(token), on=self.sides[0])
            self.roll_back(self.sides[0])

    def test_the_kit_loads_over_each_release(self):
        self.sql("""CREATE USER "o'app"@localhost""")
        for earlier in (*texts.released_kits("mysql.sql"), KIT):
            self.setUp(earlier + TABLES)
            for right in ("ALL ON payment", *(f"EXECUTE ON PROCEDURE fencelock_{how}"
                                              for how in ("claim", "check", "check_shared"))):
                self.sql(f"""GRANT {right} TO "o'app"@localhost""")
            self.sides = [self.connection(user="o'app")] * 2
            self.fence("claim", "café", NEW, on=self.connection(charset="latin1"))
            self.assert_tokens_survive(lambda: self.load("SET sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES';\n" + KIT))
            self.assert_fails(32001, "check_shared", "café", OLD, on=self.sides[0])
            self.assertRaisesRegex(pymysql.Error, "denied", self.sql, "DELETE FROM fencelock_fence", on=self.sides[0])

    def test_an_account_or_role_that_may_claim_lists_may_call_the_packages_procedure_after_an_upgrade(self):
        self.setUp(texts.released_kits("mysql.sql")[-1])
        self.load("""CREATE USER lister@localhost, member@localhost, outsider@localhost; CREATE ROLE listers;
            GRANT EXECUTE ON PROCEDURE fencelock_claim_all TO lister@localhost, listers;
            GRANT listers TO member@localhost; GRANT SELECT ON payouts.* TO member@localhost, outsider@localhost""")
        self.load(KIT)
        call = "BEGIN; CALL fencelock_claim_locks('x 5 61,', NULL, 'join')"
        self.server.sql(call, user="lister")
        self.server.sql(f"SET ROLE listers; {call}", user="member")
        self.assertIn("ERROR 1370", self.server.sql(call, user="outsider", check=False).stderr)

    def test_a_reload_keeps_the_grants_on_each_procedure_for_applications(self):
        self.sql("CREATE USER reloaded@localhost")
        for how in "claim", "claim_slot", "check", "check_shared", "join", "require_transaction", "claim_locks":
            self.sql(f"GRANT EXECUTE ON PROCEDURE fencelock_{how} TO reloaded@localhost")
        grants = sorted(self.sql("SHOW GRANTS FOR reloaded@localhost"))
        self.load(KIT)
        self.assertEqual(sorted(self.sql("SHOW GRANTS FOR reloaded@localhost")), grants)


class SetUps(MysqlSuite, unittest.TestCase):
    def test_the_limit_of_a_packages_claim_applies_and_is_undone(self):
        import fencelock  # the other classes run without the package

        paused, blocked = self.sides[:2]
        for side in paused, blocked:
            self.sql("BEGIN", on=side)
        before = self.sql("SELECT @@innodb_lock_wait_timeout", on=blocked)
        fencelock.claim(paused.cursor().execute, lock(5), "mysql")
        with self.assertRaisesRegex(fencelock.FenceError, "the claim timed out"):
            fencelock.claim(blocked.cursor().execute, lock(6), "mysql", wait=0)
        self.assertEqual(self.sql("SELECT @@innodb_lock_wait_timeout", on=blocked), before)

    idle_limit = "idle_transaction_timeout"

    def test_the_documented_limit_ends_a_paused_transaction(self):
        self.assertIn(f"{self.idle_limit} = 10", texts.section("A paused transaction"))
        paused, following = self.sides
        self.sql(f"SET SESSION {self.idle_limit} = 2", on=paused)
        self.sql("BEGIN", on=paused)
        self.fence("claim", "a", OLD, on=paused)
        self.sql("INSERT INTO payment VALUES ('a', 0)", on=paused)
        self.fence("claim", "a", NEW, on=following)
        self.assertRaises(pymysql.OperationalError, self.sql, "COMMIT", on=paused)
        self.assertEqual(self.payments("a"), 0)

    dump_options = ()

    def test_it_holds_at_each_isolation_level(self):
        for level in LEVELS:
            self.isolate(level)
            self.assert_paid_once_in_each_shape()

    def test_it_holds_between_connections_with_different_settings(self):
        self.sides[0] = self.connection(charset="latin1", sql_mode="ANSI", client_flag=CLIENT.FOUND_ROWS)
        self.sql("SET time_zone = '+09:00', sql_safe_updates = 1, unique_checks = 0", on=self.sides[0])
        self.sql("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", on=self.sides[0])
        self.assert_paid_once()
        self.sides.reverse()
        self.assert_paid_once()

    def test_it_holds_with_partitions_after_a_dump_and_restore(self):
        self.sql("ALTER TABLE payment PARTITION BY HASH (side) PARTITIONS 2")
        dump = [self.server.dumper, *self.server.command()[1:4], "--routines", *self.dump_options, "payouts"]
        self.assert_tokens_survive(lambda: self.setUp(subprocess.check_output(dump, text=True)))
        self.assert_paid_once()
        self.fence("check_shared", "a", 1)

    def test_a_default_dump_keeps_the_tokens_and_needs_the_kit_again(self):
        def restore():
            dump = [self.server.dumper, *self.server.command()[1:4], *self.dump_options, "payouts"]
            self.setUp(subprocess.check_output(dump, text=True))
            self.assert_fails(1305, "claim", "a", NEW)
            self.load(KIT)

        self.assert_tokens_survive(restore)

    def test_claims_fail_without_the_kits_definer_until_another_account_loads_it(self):
        def drop_definer():
            self.load("DROP USER leaver@localhost")
            self.assert_fails(1449, "claim", "a", NEW)
            self.load(KIT)

        self.setUp(TABLES + "CREATE USER leaver@localhost; GRANT ALL ON payouts.* TO leaver@localhost;")
        self.server.sql(KIT, user="leaver")
        self.assert_tokens_survive(drop_definer)


class DumpWithRoutines(unittest.TestCase):
    def test_claims_can_fail_after_the_restore_until_the_kit_is_loaded(self):
        server = self.enterContext(mariadb.MariaDB())
        server.sql("""CREATE USER migrations@localhost, backup@localhost;
            GRANT ALL ON payouts.* TO migrations@localhost;
            GRANT SELECT, LOCK TABLES ON payouts.* TO backup@localhost""")
        server.sql(KIT + "BEGIN; CALL fencelock_claim('a', 6); COMMIT", user="migrations")
        stale_claim = "USE restored; BEGIN; CALL fencelock_claim('a', 5)"
        for user, error in ("backup", 1305), ("root", 1370):
            dump = [server.dumper, *server.command()[1:4], f"--user={user}", "--routines", "payouts"]
            server.sql("CREATE OR REPLACE DATABASE restored")
            server.sql("USE restored;\n" + subprocess.check_output(dump, text=True))
            self.assertIn(f"ERROR {error}", server.sql(stale_claim, check=False).stderr)
            server.sql("USE restored;\n" + KIT)
            self.assertIn("ERROR 32001", server.sql(stale_claim, check=False).stderr)


class Replica(unittest.TestCase):
    def test_a_shared_check_is_refused_however_the_server_is_read_only(self):
        replica = self.enterContext(mariadb.MariaDB())
        replica.sql(KIT)
        for option in "--innodb-read-only", "--transaction-read-only":
            replica.sql("SHUTDOWN")
            replica.process.wait()
            replica.start(option)
            replica.await_start()
            self.assertIn("ERROR 32005", replica.sql("BEGIN; CALL fencelock_check_shared('a', 6)", check=False).stderr)


class MySQL(Kit, SetUps):
    make_server, dump_options = mysql_servers.MySQL, ["--set-gtid-purged=OFF"]
    idle_limit = "wait_timeout"

    def test_a_load_that_would_lose_grants_is_refused(self):
        self.setUp(TABLES + "CREATE USER owner@localhost; GRANT ALL ON payouts.* TO owner@localhost;")
        self.server.sql(KIT, user="owner")
        self.assert_tokens_survive(
            lambda: self.assertIn("cannot keep grants", self.server.sql(KIT, user="owner", check=False).stderr))
        self.assert_tokens_survive(lambda: self.server.sql("SET @fencelock_drop_grants = 1;\n" + KIT, user="owner"))
        self.fence("check_shared", "a", 1)


class CurrentMariaDB(Kit, SetUps):
    make_server = mysql_servers.CurrentMariaDB


class MySQLCalls(fence_mysql.FenceTest):
    make_server = mysql_servers.MySQL


class Galera(MysqlSuite, unittest.TestCase):
    make_servers, read_latest = mysql_servers.galera, "SET wsrep_sync_wait = 15"

    @classmethod
    def setUpClass(cls):
        cls.servers = cls.enterClassContext(cls.make_servers())

    def setUp(self, *script):
        super().setUp(*script)
        self.sql(self.read_latest)

    def load(self, script):
        # A member leaves its group if it drops a table before it has applied the other member's writes to that table.
        self.catch_up(self.servers[0])
        super().load(script)
        self.catch_up(self.servers[1])

    def catch_up(self, server):
        server.sql(f"{self.read_latest}; SELECT COUNT(*) FROM user", database="mysql")

    def has_waiter(self):
        return False  # each holder has its own server

    def test_it_holds_at_each_isolation_level(self):
        for level in LEVELS:
            self.isolate(level)
            self.assert_paid_once_in_each_shape()

    def test_a_check_and_an_equal_claim_must_change_their_row(self):
        without_scan = KIT.replace("LENGTH(the_key) <= 510", "FALSE")  # whose own row also conflicts
        self.setUp(without_scan.replace("checks + ", "checks + 0 * ") + TABLES)
        for self.later_call in ("check", "claim"):
            self.assertRaisesRegex(AssertionError, "paid twice", self.assert_paid_once)

    def test_the_kit_loads_over_each_release(self):
        for earlier in texts.released_kits("mysql.sql"):
            self.setUp(earlier + TABLES)
            self.assert_tokens_survive(lambda: self.load(KIT))
        self.assert_paid_once()

    def test_a_shared_check_refuses_unless_all_holders_use_one_server(self):
        self.claim("a", 5)
        self.assert_fails(32005, "check_shared", "a", 6)
        self.sql("SET @fencelock_one_server = 1")
        self.sql("BEGIN")
        for resource in ("unclaimed", "a"):
            self.fence("check_shared", resource, 6)
        self.sql("INSERT INTO payment VALUES ('report', 0)")
        self.sql("COMMIT")
        self.assertEqual(self.payments("report"), 1)
        self.assert_fails(32001, "check_shared", "a", 4)


class GroupReplication(Galera):
    make_servers, read_latest = mysql_servers.group_replication, "SET group_replication_consistency = 'BEFORE'"
