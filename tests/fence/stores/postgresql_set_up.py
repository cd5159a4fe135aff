"""What an administrator sets up in PostgreSQL: guards, the right to bypass them, and the idle timeout."""
import unittest

import psycopg2

from fence.postgres import Postgres
from fence.stores import texts
from rig import PATIENCE

KIT = texts.kit("postgresql.sql")
GUARD, BYPASS_RIGHT, CORRECTION, _ = texts.examples("Guards", "sql", texts.POSTGRESQL)
PAY = "UPDATE invoice SET paid = true WHERE id = '{}';"
LIMIT = "idle_in_transaction_session_timeout"


def setUpModule(server=Postgres):
    Case.server = unittest.enterModuleContext(server())
    Case.server.sql("CREATE ROLE payouts LOGIN; CREATE ROLE support LOGIN")


class Case(unittest.TestCase):
    def setUp(self):
        self.admin, self.worker = self.connect("fencelock"), self.connect("payouts")
        self.admin(f"""SET search_path = public; DROP SCHEMA IF EXISTS fencelock, public CASCADE; CREATE SCHEMA public;
            {KIT} CREATE TABLE invoice (id text PRIMARY KEY, state text, paid boolean, note text);
            INSERT INTO invoice VALUES ('1'), ('2'), ('INV-55102'); {GUARD}
            GRANT USAGE ON SCHEMA public TO PUBLIC; GRANT ALL ON invoice TO PUBLIC;
            GRANT USAGE ON SCHEMA fencelock TO payouts;
            GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencelock TO payouts""")

    def connect(self, user):
        """A function that runs its statements in one transaction, and returns the first value of the last one."""
        connection = psycopg2.connect(host=self.server.dir, user=user, dbname="postgres")
        connection.autocommit = True
        self.addCleanup(connection.close)

        def run(statements, *values):
            cursor = connection.cursor()
            cursor.execute(statements, values or None)
            return cursor.fetchone()[0] if cursor.description else None
        return run

    def assert_fails(self, state, run, *arguments):
        with self.assertRaises(psycopg2.Error, msg=arguments) as caught:
            run(*arguments)
        self.assertEqual(caught.exception.pgcode, state, caught.exception)


class Guards(Case):
    def test_only_the_named_writes_need_the_claim_of_their_row(self):
        self.worker("INSERT INTO invoice VALUES ('3'); UPDATE invoice SET note = 'urgent'")
        for write in PAY.format(1), "DELETE FROM invoice WHERE id = '1'":
            self.assert_fails("FL003", self.worker, write)
            self.assert_fails("FL003", self.worker, f"SELECT fencelock.claim('invoice/2', 7); {write}")
            self.worker(f"SELECT fencelock.claim('invoice/1', 7); {write}")

    def test_a_guard_without_a_key_needs_the_claim_of_its_one_resource(self):
        self.admin("SELECT fencelock.add_guard('invoice', 'INSERT', 'import')")
        write = "SELECT fencelock.claim(%s, 7); INSERT INTO invoice VALUES ('3')"
        self.assert_fails("FL003", self.worker, write, "invoice/3")
        self.worker(write, "import")

    def test_a_permit_passes_only_in_its_own_transaction(self):
        self.worker("SELECT fencelock.claim_slot('invoice/1', 3, 7);" + PAY.format(1))
        self.worker("SELECT fencelock.check('invoice/1\x1f3', 7);" + PAY.format(1))
        self.assert_fails("FL003", self.worker, PAY.format(1))
        self.assert_fails("FL003", self.worker, "SELECT fencelock.note_slot('invoice/1\x1f3');" + PAY.format(1))
        self.assert_fails("FL003", self.worker, "SELECT fencelock.claim_slot('invoice/1', 3, 7);" + PAY.format(2))

    def test_serializable_permits_do_not_conflict_at_the_guard(self):
        self.admin("""CREATE TABLE job (slot int); GRANT ALL ON job TO payouts;
            SELECT fencelock.add_guard('job', 'INSERT', 'gpu');
            SELECT fencelock.claim_slot('gpu', 0, 1), fencelock.claim_slot('gpu', 1, 2)""")
        for step in ("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT fencelock.claim_slot('gpu', {0}, 7 + {0})",
                     "INSERT INTO job VALUES ({0})", "COMMIT"):
            self.admin(step.format(0))
            self.worker(step.format(1))
        self.assertEqual(self.admin("SELECT count(*) FROM job"), 2)

    def test_a_set_writes_each_name_that_it_does_not_share(self):
        claims = """SELECT fencelock.claim('invoice/1', 7), fencelock.claim_slot('invoice/2', 0, 7),
            fencelock.check_shared('invoice/INV-55102', 7), fencelock.claim_slot('other', 1, 7);"""
        self.worker(claims + PAY.format(1) + PAY.format(2))
        self.assert_fails("FL003", self.worker, claims + PAY.format("INV-55102"))

    def test_a_rolled_back_savepoint_takes_its_claim_or_bypass_along(self):
        for call in "claim('invoice/1', 7)", "claim_slot('invoice/1', 0, 7)", "bypass_guards()":
            self.admin(f"BEGIN; SAVEPOINT s; SELECT fencelock.{call}; ROLLBACK TO s")
            self.assert_fails("FL003", self.admin, PAY.format(1))
            self.admin("ROLLBACK")

    def test_a_bypass_needs_its_right_and_covers_one_transaction(self):
        self.assert_fails("42501", self.worker, "SELECT fencelock.bypass_guards()")
        self.admin(BYPASS_RIGHT + KIT)
        migration = self.connect("support")
        migration(CORRECTION)
        self.assertEqual(self.admin("SELECT bypassed_by FROM fencelock.bypass"), "support")
        self.assert_fails("FL003", migration, PAY.format(1))
        migration("BEGIN; SELECT fencelock.bypass_guards(), fencelock.bypass_guards()")
        self.assert_fails("FL003", self.worker, PAY.format(1))

    def test_a_guard_is_dropped_and_added_again_with_another_prefix(self):
        self.admin(f"SELECT fencelock.drop_guard('invoice', '{self.admin(GUARD)}')")
        name = self.admin(GUARD.replace("'invoice/'", "'bill/'"))
        self.worker("SELECT fencelock.claim('bill/1', 7);" + PAY.format(1))
        self.assert_fails("FL003", self.worker, PAY.format(1))
        self.admin(f"SELECT fencelock.drop_guard('invoice', '{name}');" + PAY.format(1))

    def test_no_change_of_a_column_silently_removes_a_guard(self):
        for change in ("DROP state CASCADE", "DROP paid CASCADE, ADD paid boolean", "RENAME id TO number",
                       "RENAME state TO status"):
            for write in "UPDATE invoice SET paid = true", "DELETE FROM invoice":
                self.assert_fails("FL003", self.admin, f"ALTER TABLE invoice {change}; {write}")
        self.admin("ALTER TABLE invoice DROP paid CASCADE, ADD paid boolean")
        self.admin(CORRECTION + GUARD)
        self.worker("SELECT fencelock.claim('invoice/1', 7);" + PAY.format(1))

    def test_a_role_without_rights_on_the_kit_writes_other_columns(self):
        self.assertEqual(self.connect("support")("UPDATE invoice SET note = 'late' RETURNING note"), "late")

    def test_guards_with_long_and_quoted_names_reach_child_tables(self):
        columns = [f'"{"Long" * 15}{number}"' for number in (1, 2)]
        self.admin(f"""CREATE TABLE "A b" ("the Key" int, {columns[0]} int, {columns[1]} int);
            CREATE TABLE child () INHERITS ("A b"); INSERT INTO child VALUES (1)""")
        for column in columns:
            self.admin("SELECT fencelock.add_guard(%s, %s, %s, %s)", '"A b"', f"update of {column}", "'\\/", "the Key")
        for column in columns:
            self.assert_fails("FL003", self.admin, f"UPDATE child SET {column} = 1")
            self.admin(f"SELECT fencelock.claim(%s, 7); UPDATE child SET {column} = 1", "'\\/1")

    def test_wrong_arguments_are_refused(self):
        call = "SELECT fencelock.add_guard('invoice', %s, %s, %s)"
        for writes in None, "", "invoice/", "INSERT, UPDATE", "TRUNCATE", "INSERT ON invoice; DROP TABLE invoice; --":
            self.assert_fails("22023", self.admin, call, writes, "invoice/", "id")
        self.assert_fails("22023", self.admin, call, "INSERT", None, "id")
        self.assert_fails("42703", self.admin, call, "INSERT", "invoice/", "number")
        self.assert_fails("42703", self.admin, call, "UPDATE OF number", "invoice/", "id")


class IdleTimeout(Case):
    def limit_after(self, call="claim('a', 7)"):
        return self.worker(f"SELECT fencelock.{call}; SHOW {LIMIT}")

    def test_nobody_gets_a_limit_that_was_not_asked_for(self):
        self.assertEqual(self.limit_after(), "0")
        self.admin("SELECT fencelock.set_idle_timeout('10s'); SELECT fencelock.set_idle_timeout('0')")
        self.worker(f"SET {LIMIT} = '1h'")
        self.assertEqual(self.limit_after(), "1h")

    def test_each_call_that_locks_a_row_limits_only_its_own_transaction(self):
        self.admin(f"SELECT fencelock.set_idle_timeout('10s'); {KIT}")
        for call in "claim('a', 7)", "claim('a', 8)", "check('a', 8)", "check_shared('a', 8)", "claim_slot('a', 0, 9)":
            self.assertEqual(self.limit_after(call), "10s", call)
            self.assertEqual(self.worker(f"SHOW {LIMIT}"), "0")

    def test_a_dump_of_only_the_schema_keeps_the_limit(self):
        self.admin("SELECT fencelock.set_idle_timeout('10s')")
        dump = f"{self.server.dir}/dump"
        self.server.server("pg_dump", "-h", self.server.dir, "-U", "fencelock", "--schema-only", "--clean", "-f", dump,
                           "postgres")
        self.admin("SELECT fencelock.set_idle_timeout('0')")
        self.server.load(dump)
        self.assertEqual(self.limit_after(), "10s")

    def test_a_limit_is_never_lengthened(self):
        self.admin("SELECT fencelock.set_idle_timeout('10s')")
        for before, after in ("2500ms", "2500ms"), ("9s", "9s"), ("1min", "10s"), ("1d", "10s"):
            self.worker(f"SET {LIMIT} = '{before}'")
            self.assertEqual(self.limit_after(), after)

    def test_the_next_holder_gets_past_a_paused_transaction(self):
        self.admin("SELECT fencelock.set_idle_timeout('100ms')")
        self.worker("BEGIN; SELECT fencelock.claim('invoice/1', 7);" + PAY.format(1))
        self.admin(f"SET lock_timeout = '{PATIENCE}s'; SELECT fencelock.claim('invoice/1', 8)")
        self.assertRaises(psycopg2.Error, self.worker, "COMMIT")
        self.assertEqual(self.admin("SELECT count(*) FROM invoice WHERE paid"), 0)

    def test_only_an_administrator_sets_it_and_only_to_a_valid_time(self):
        self.assert_fails("42501", self.worker, "SELECT fencelock.set_idle_timeout('0')")
        for timeout in None, "-1s", "1us", "25 days":
            self.assert_fails("22023", self.admin, "SELECT fencelock.set_idle_timeout(%s)", timeout)
