"""The guide's migrations on each tool, and what their changes of the schema do to a guard."""
import contextlib
import functools
import pathlib
import re
import sqlite3
import subprocess
import tempfile
import unittest

from fence.stores import postgresql_shop as shop, texts
from fence.stores.postgresql_shop import CLAIM, DEBIT, GUARDS, KIT, KIT_0_5, LIST, LISTED, RETYPE, SWAP, USAGE
from frameworks.migrations import case, projects
from releases import released

WIDEN = re.search("ALTER .*", RETYPE)[0]
WITHOUT_DETAIL = "a column used in a trigger definition"  # some tools do not print the line that names the guard
FUNCTIONS = "SELECT proname, prosrc FROM pg_proc WHERE pronamespace = 'fencelock'::regnamespace"

setUpModule = case.start


class Installation(case.WithProject):
    """A tool can have its own operations that `retype` and `swap` the balance."""

    schema = ""
    retype, swap = WIDEN, [SWAP]
    refusal = "fencelock_update_of_balance_by_id"

    def setUp(self):
        super().setUp()
        self.project.add_tables()

    def add_guards(self):
        for guard in GUARDS:
            self.project.add(self.project.sql(guard))
            if self.project.joins_migrations:
                self.run_tool()

    def rewritten_functions(self, kit):
        loaded = set(self.migrate(FUNCTIONS))
        return [name for name, _ in set(self.migrate(kit + FUNCTIONS)) - loaded]

    def change(self, *operations, code=0):
        """Migrates a guarded shop."""
        if self.project.count == 1:
            self.project.add_kit()
            self.add_guards()
        self.project.add(*operations)
        return self.run_tool(code=code)

    def test_the_guide_installs_the_kit_and_then_guards_and_retypes_during_payments(self):
        self.project.add_kit()
        self.run_tool()
        self.assertEqual(self.app(CLAIM + "SHOW idle_in_transaction_session_timeout"), [("10s",)])
        self.assert_fails("42501", self.app, "DELETE FROM fencelock.fence")
        self.assertEqual(self.rewritten_functions(KIT), [])
        with self.payments():
            self.add_guards()
            self.change(self.project.sql(RETYPE))
        self.assertEqual(self.app(LIST), LISTED)
        self.assert_guarded()

    def test_a_migration_upgrades_0_5_during_payments_and_a_later_swap_is_detected(self):
        self.run_tool()
        self.migrate(KIT_0_5 + USAGE + "".join(GUARDS))
        self.project.add_kit()
        with self.payments():
            self.run_tool()
        self.change(*self.swap)
        self.assert_asks_for_repair()

    def test_control_a_retype_without_the_recipe_fails_and_names_the_cause(self):
        self.assertIn(self.refusal, self.change(self.retype, code=self.project.failure_code))
        self.assert_guarded()


class GeneratedChanges(Installation):
    def test_a_guard_follows_a_retyped_key_and_a_renamed_column_and_table(self):
        self.change(*self.harmless)
        self.assert_guarded("UPDATE wallet SET cents = 1 WHERE id = 7")
        self.assert_guarded("INSERT INTO payment VALUES (7)")

    def test_a_renamed_key_fails_the_write(self):
        self.change(self.rename_key)
        self.assert_asks_for_repair(CLAIM + "INSERT INTO payment VALUES (7)")

    def test_a_replaced_column_is_not_silent(self):
        self.assertIn("fencelock_update_of_balance_by_id", self.change(*self.replace, code=1))
        self.assert_guarded()

    def test_a_recreated_table_is_missing_from_the_list(self):
        self.change(*self.recreate)
        self.assertEqual(self.app(LIST), LISTED[:1])


class Django(GeneratedChanges, shop.Case):
    new_project = projects.Django
    retype = "migrations.AlterField('Account', 'balance', models.BigIntegerField(null=True))"
    swap = ("migrations.AddField('Account', 'wide', models.BigIntegerField(default=0))",
            "migrations.RenameField('Account', 'balance', 'narrow')",
            "migrations.RenameField('Account', 'wide', 'balance')")
    harmless = ("migrations.AlterField('Account', 'id', models.BigAutoField(primary_key=True))",
                "migrations.RenameField('Account', 'balance', 'cents')",
                "migrations.AlterModelTable('Account', 'wallet')")
    rename_key = "migrations.RenameField('Payment', 'account', 'payer')"
    replace = ("migrations.RemoveField('Account', 'balance')",
               "migrations.AddField('Account', 'balance', models.BigIntegerField(default=0))")
    recreate = ("migrations.DeleteModel('Payment')",
                "migrations.CreateModel('Payment', [('account_id', models.IntegerField())], {'db_table': 'payment'})")

    def test_the_rename_of_the_guide_keeps_its_guard_in_both_directions(self):
        (recipe,) = texts.examples("Change a guarded table", "python", texts.MIGRATIONS)
        control = recipe.replace('reverse_sql=ADD.format("balance")', "reverse_sql=migrations.RunSQL.noop")
        self.project.add_kit()
        self.add_guards()
        for migration, guards in (recipe, LISTED), (control, LISTED[1:]):
            self.project.add_file(migration)
            self.run_tool()
            self.assert_guarded("UPDATE account SET cents = 1 WHERE id = 7")
            self.project.count -= 1
            self.run_tool(*self.project.command, "app", f"m{self.project.count}")
            self.assertEqual(self.app(LIST), guards)

    def test_the_test_database_gets_the_kit_and_the_guards(self):
        self.admin("ALTER ROLE migrations CREATEDB")
        self.project.add_kit()
        self.add_guards()
        self.project.write("app/tests.py", f"""from django import db, test
class Guards(test.TestCase):
    def test_list(self):
        self.assertEqual(db.connection.cursor().execute({LIST!r}).fetchall(), {LISTED})""")
        self.assertIn("Ran 1 test", self.run_tool(*self.project.manage, "test", "--settings=settings"))


class Django5(Django):
    new_project = staticmethod(functools.partial(projects.Django, release="older"))

    def test_a_replaced_column_is_not_silent(self):
        """This release drops a column with CASCADE."""
        self.change(*self.replace)
        self.assert_asks_for_repair(DEBIT)


class Alembic(GeneratedChanges, shop.Case):
    new_project = projects.Alembic
    retype = "op.alter_column('account', 'balance', type_=sa.BigInteger)"
    swap = ("op.add_column('account', sa.Column('wide', sa.BigInteger))",
            "op.alter_column('account', 'balance', new_column_name='narrow')",
            "op.alter_column('account', 'wide', new_column_name='balance')")
    harmless = ("op.alter_column('account', 'id', type_=sa.BigInteger)",
                "op.alter_column('account', 'balance', new_column_name='cents')",
                "op.rename_table('account', 'wallet')")
    rename_key = "op.alter_column('payment', 'account_id', new_column_name='payer')"
    # What --autogenerate makes of a renamed attribute.
    replace = "op.add_column('account', sa.Column('cents', sa.Integer))", "op.drop_column('account', 'balance')"
    recreate = ("with op.batch_alter_table('payment', recreate='always') as batch:",
                "    batch.add_column(sa.Column('note', sa.Text))")


class AlembicOnAsyncpg(Installation, shop.Case):
    new_project = staticmethod(functools.partial(projects.Alembic, url="postgresql+asyncpg:///shop"))
    retype, swap = Alembic.retype, Alembic.swap


class Flyway(Installation, shop.Case):
    new_project = projects.Flyway


class Psql(Installation, shop.Case):
    new_project = projects.Psql


class Drizzle(Installation, shop.Case):
    new_project = projects.Drizzle


class Knex(Installation, shop.Case):
    new_project = projects.Knex
    refusal = WITHOUT_DETAIL

    def test_control_knex_rewrites_the_question_marks_of_0_6(self):
        kit = pathlib.Path(released.source("737cacb8"), "fence/postgresql.sql").read_text()
        self.project.add(kit)
        self.run_tool()
        self.assertEqual(self.rewritten_functions(kit), ["way_around"])


class Goose(Installation, shop.Case):
    new_project = projects.Goose
    refusal = WITHOUT_DETAIL

    def test_control_the_kit_fails_without_the_markers(self):
        self.project.add(KIT)
        self.assertIn("unterminated dollar-quoted string", self.run_tool(code=1))


class SQLite(unittest.TestCase):
    def assert_loads_twice(self, project, operation):
        for _ in range(2):
            project.add(operation.replace("(kit)", "(fencelock.kit('sqlite'))"))
        subprocess.run(project.command, cwd=project.directory, check=True)
        with contextlib.closing(sqlite3.connect(project.directory / "shop")) as database:
            self.assertRaisesRegex(sqlite3.Error, "stale", database.execute,
                                   "INSERT INTO fencelock_claim VALUES ('a', 2), ('a', 1)")

    def test_django_and_alembic_load_the_kit(self):
        of_django, of_alembic = re.findall(r"`(\S*\(kit\))`", texts.section("SQLite"))
        with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
            self.assert_loads_twice(projects.Django(first, engine="sqlite3"), f"migrations.{of_django}")
            self.assert_loads_twice(projects.Alembic(second, "sqlite:///shop"), of_alembic)


if __name__ == "__main__":
    unittest.main(verbosity=2)
