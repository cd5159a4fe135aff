"""Runs the SQL blocks of the manual and the packages' pages with Drizzle, Knex, psql and goose."""
import itertools
import pathlib
import re
import unittest

from fence.stores import postgresql_shop as shop, texts
from fence.stores.postgresql_shop import CLAIM, DEBIT, GUARDS, KIT, LIST, LISTED, RETYPE, TABLES, USAGE
from frameworks.migrations import case, projects
from rig import ROOT, wait_for

# An administrator, an application or a test runs the blocks under these headings.
NO_MIGRATIONS = {"Load the fence", "Claim and check in SQL", "Check your database", "MariaDB and MySQL", "SQLite",
                 "Fixtures on guarded tables", "Tests that commit", "Tests that roll back", "If your store has no kit",
                 "Roles", "Load the kit in Spring Boot", "Files"}
BATCH = texts.examples("Batches", "sql", texts.POSTGRESQL)[0]
MORE_TABLES = """CREATE TABLE invoice (id text, state text, paid bool, account_id int);
    INSERT INTO invoice VALUES ('INV-55102', 'paid', true, 7);
    CREATE TABLE payout (id bigint, reference uuid);
    CREATE TABLE ledger (year int) PARTITION BY LIST (year); CREATE TABLE rest PARTITION OF ledger DEFAULT;"""
# Fails the change of the schema at which the sequence reaches 0.
FAULT = """CREATE SCHEMA fault; GRANT USAGE ON SCHEMA fault TO PUBLIC; CREATE SEQUENCE fault.step MINVALUE -99 START 1;
    CREATE FUNCTION fault.strike() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
        AS $$ BEGIN IF nextval('fault.step') = 0 THEN RAISE 'injected fault'; END IF; END $$;
    CREATE EVENT TRIGGER fault ON ddl_command_start EXECUTE FUNCTION fault.strike()"""
TRIGGERS_BY_TABLE = """SELECT relname, tgname FROM pg_class c LEFT JOIN pg_trigger ON tgrelid = c.oid
    WHERE relnamespace = 'public'::regnamespace ORDER BY 1, 2"""


def blocks_of(page):
    for section in re.split("(?m)^##+ ", page.read_text()):
        if section.partition("\n")[0] not in NO_MIGRATIONS:
            yield from re.findall(r"(?ms)^```sql\n(.*?)^```", section)


def as_separate_statements(block):
    return "\n".join(block.splitlines()[1:-1]).replace("PERFORM", "SELECT")


PAGES = sorted(page for pattern in ("README.md", "CHANGELOG.md", "clients/*.md", "clients/*/README.md", "docs/*/*.md")
               for page in pathlib.Path(ROOT).glob(pattern))
BLOCKS = list(dict.fromkeys(block for page in PAGES for block in blocks_of(page)))
GUARDING = [block for block in BLOCKS if "guard(" in block]


def setUpModule():
    case.start()
    shop.Case.server.sql("CREATE ROLE support")


class Blocks(case.WithProject):
    schema = KIT + USAGE + TABLES + MORE_TABLES

    def add(self, *blocks):
        for block in blocks:
            self.project.add(self.project.sql(block))

    def test_every_block_runs(self):
        self.add(*BLOCKS)
        self.run_tool()
        self.assertEqual([(row[0], row[-1]) for row in self.app(LIST)], [
            (table, None) for table in ("account", "invoice", "invoice", "ledger", "ledger", "payment", "report")])
        self.assertEqual(self.app("SELECT DISTINCT balance, paid FROM account, invoice"), [(1, False)])

    def test_a_block_that_fails_at_any_step_changes_no_table_or_guard(self):
        self.add("SELECT 1;")
        self.run_tool()  # creates the tool's own tables
        self.admin(FAULT)
        self.addCleanup(self.admin, "DROP EVENT TRIGGER fault; DROP SCHEMA fault CASCADE")
        for block in GUARDING:
            self.add(block)
            before = self.admin(TRIGGERS_BY_TABLE)
            for step in itertools.count(1):
                self.admin(f"SELECT setval('fault.step', -{step})")
                if (done := self.try_tool()).returncode == 0:
                    break
                self.assertIn("injected fault", done.stdout)
                self.assertEqual(self.admin(TRIGGERS_BY_TABLE), before, block)
            self.assertGreater(step, 1, block)

    def deadlocks(self, *deployments):
        """A payment has written the second table when the first deployment begins, and then writes the first."""
        self.app(f"BEGIN; {CLAIM} INSERT INTO payment VALUES (7)")
        runs = self.pool.submit(lambda: [self.add(*blocks) or self.try_tool().stdout for blocks in deployments])
        wait_for(lambda: self.admin("SELECT 1 FROM pg_locks WHERE NOT granted"), "the migration of the second table")
        error = self.pool.submit(self.app, DEBIT + "COMMIT").exception()
        return "deadlock detected" in f"{error} {runs.result()}"

    def test_guards_in_separate_deployments_let_a_payment_finish(self):
        self.assertFalse(self.deadlocks(*([guard.replace("5s", "0")] for guard in GUARDS)))
        self.assertEqual(self.app(LIST), LISTED)
        self.assertEqual(self.app("SELECT balance FROM account, payment WHERE id = account_id"), [(-1,)])

    def test_control_one_deployment_deadlocks_if_the_tool_joins_its_migrations_even_without_fencelock(self):
        indexes = "CREATE INDEX ON account (note);", "CREATE INDEX ON payment (account_id);"
        for blocks in [guard.replace("5s", "0") for guard in GUARDS], indexes:
            self.begin_again()
            self.assertEqual(self.deadlocks(blocks), self.project.joins_migrations)


class InTransaction(Blocks):
    def test_a_failed_migration_undoes_its_batch_unless_the_batch_has_a_commit(self):
        """The tool would run the batch again."""
        for batch, balance in (BATCH, 0), (f"BEGIN;\n{as_separate_statements(BATCH)}\nCOMMIT;\n", 1):
            self.begin_again()
            self.add(batch + "SELECT 1 / 0;")
            self.assertIn("division by zero", self.run_tool(code=1))
            self.assertEqual(self.app("SELECT DISTINCT balance FROM account"), [(balance,)])


class Drizzle(InTransaction, shop.Case):
    new_project = projects.Drizzle


class Knex(InTransaction, shop.Case):
    new_project = projects.Knex


class Goose(InTransaction, shop.Case):
    new_project = projects.Goose


class Psql(Blocks, shop.Case):
    new_project = projects.Psql

    def test_no_guard_waits_indefinitely_for_a_long_transaction(self):
        self.app("BEGIN; LOCK account, payment, invoice, ledger IN ROW EXCLUSIVE MODE")
        for block in GUARDING:
            if "CREATE TABLE" not in block:
                script = "SET statement_timeout = '30s';" + block.replace("5s", "10ms")
                self.assertIn("lock timeout", self.shell("psql -X shop", input=script).stderr, block)

    def test_only_the_invoices_guard_keeps_an_outdated_copy_from_marking_it_as_unpaid(self):
        save = "UPDATE invoice SET state = 'edited', paid = false RETURNING paid"
        self.migrate("".join(GUARDS))
        self.assertEqual(self.app(save), [(False,)])
        self.migrate(shop.INVOICE_GUARD)
        self.assert_guarded(save)

    def test_control_separate_statements_leave_the_table_unguarded(self):
        self.migrate("CREATE VIEW balances AS SELECT balance FROM account")
        self.add(*GUARDS, as_separate_statements(RETYPE))
        self.assertIn("used by a view", self.run_tool(code=self.project.failure_code))
        self.assertEqual(self.app(LIST), LISTED[1:])


class Pages(unittest.TestCase):
    def test_no_block_ends_a_tools_transaction_or_has_a_placeholder_of_knex(self):
        for block in BLOCKS:
            self.assertNotRegex(block, r"COMMIT;|\?")


if __name__ == "__main__":
    unittest.main(verbosity=2)
