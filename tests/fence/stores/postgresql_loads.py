"""Loads and upgrades of PostgreSQL's kit, and new guards, in a running service."""
import re

from fence.stores import postgresql_shop as shop, texts
from fence.stores.postgresql_shop import (ACCOUNT_GUARD, CLAIM, DEBIT, GUARDS, GUIDE, KIT, KIT_0_5, LIST, LISTED,
                                          PARTITIONS, PAYMENT_GUARD, SWAP, TABLES, USAGE)

setUpModule = shop.start
(COMMANDS,) = texts.examples("Load the fence", "sh", GUIDE)
SET_OWNER = re.search(r"`(SELECT fencelock.set_owner.*?)`", texts.section("Load the kit", texts.POSTGRESQL))[1]
KITS_WITH_GUARDS = {KIT_0_5, *(kit for kit in texts.released_kits("postgresql.sql") if "add_guard" in kit)}
TRIGGERS = "SELECT oid FROM pg_trigger ORDER BY oid"
OPEN_PAYMENT = f"BEGIN; {CLAIM} {DEBIT} INSERT INTO payment VALUES (7)"


class Loads(shop.Case):
    schema = TABLES

    def test_the_guide_lets_the_application_claim_and_nothing_else_despite_default_privileges(self):
        self.shell(COMMANDS.replace("fencelock fence postgresql", "cat"), input=KIT, check=True)  # also a mutant
        self.app(CLAIM)
        for statement in ("UPDATE fencelock.fence SET token = 1", "DELETE FROM fencelock.fence",
                          "TRUNCATE fencelock.fence", "SELECT fencelock.set_owner('payouts')", KIT):
            self.assert_fails("42501", self.app, statement)
        self.assertIn("must claim the lock", self.assert_fails("42501", self.app, "SELECT fencelock.bypass_guards()"))

    def assert_cannot_claim(self, reader: shop.Session) -> None:
        for call in ("claim('a', 9)", "check('a', 9)", "claim_slot('a', 0, 9)", "claim_set('{a}', '{9}')",
                     "claim_all('{a}', '{9}')", "claim_all('{a,b}', '{9,9}', '{t,f}', 1)",
                     "wait_by_name('a', 9, false)"):
            self.assert_fails("42501", reader, "SELECT fencelock." + call)
        reader("SELECT fencelock.check_shared('a', 9), fencelock.claim_all('{a,b}', '{9,9}', '{t,t}', 1)")

    def test_a_role_that_may_only_read_makes_shared_checks_but_cannot_claim(self):
        self.admin("CREATE ROLE analyst LOGIN IN ROLE pg_read_all_data")
        for _ in "first load", "reload":
            self.migrate(KIT)
            self.assert_cannot_claim(self.connect("analyst"))

    def test_an_upgrade_keeps_who_may_claim_and_the_documented_step_closes_it(self):
        self.admin("CREATE ROLE auditor LOGIN IN ROLE pg_read_all_data")
        auditor, claim_all = self.connect("auditor"), "SELECT fencelock.claim_all('{a}', '{9}')"
        (step,) = texts.examples("Upgrade the kit", "sql", texts.MIGRATIONS)
        for earlier in set(texts.released_kits("postgresql.sql")):
            self.migrate(f"{earlier} GRANT USAGE ON SCHEMA fencelock TO payouts; {KIT}")
            auditor(claim_all)
            self.migrate(step + KIT)
            self.assert_cannot_claim(auditor)
            self.app(CLAIM + claim_all)
            self.migrate("DROP SCHEMA fencelock CASCADE")
        self.migrate(f"{KIT_0_5} {USAGE} REVOKE EXECUTE ON FUNCTION fencelock.claim FROM PUBLIC; {KIT}")
        self.assert_fails("42501", auditor, claim_all)
        self.app(claim_all)

    def test_a_failed_load_changes_nothing_and_has_an_exit_code(self):
        self.migrate("CREATE SCHEMA fencelock; CREATE FUNCTION fencelock.guard() RETURNS int RETURN 1")
        done = self.shell(COMMANDS.splitlines()[0])
        self.assertEqual(done.returncode, 3)
        self.assertIn("cannot change return type", done.stderr)
        self.assertEqual(self.migrate("SELECT to_regclass('fencelock.fence')"), [(None,)])

    def test_concurrent_loads_take_turns(self):
        for level in "READ COMMITTED", "SERIALIZABLE":
            for _ in "first load", "reload":
                self.migrate(f"BEGIN; {KIT}")
                second = self.blocked(self.connect("migrations"), f"BEGIN ISOLATION LEVEL {level}; {KIT} COMMIT")
                self.migrate("COMMIT")
                second.result()
            self.migrate(f"{CLAIM} DROP SCHEMA fencelock CASCADE")

    def test_a_schema_of_its_own_is_enough(self):
        self.admin("REVOKE CREATE ON DATABASE shop FROM migrations; CREATE SCHEMA fencelock AUTHORIZATION migrations")
        self.assertEqual(self.migrate(KIT + CLAIM + CLAIM), [(5,)])

    def test_an_administrator_hands_the_kit_over(self):
        self.admin("CREATE ROLE dba LOGIN IN ROLE migrations")
        for administrator in self.admin, self.connect("dba"):
            administrator(KIT_0_5 + USAGE + ACCOUNT_GUARD + CLAIM)
            self.assertIn("set_owner", self.assert_fails("42501", self.migrate, KIT))
            administrator(KIT + SET_OWNER)
            self.migrate(KIT)
            self.assert_fails("FL001", self.app, "SELECT fencelock.claim('account/7', 4)")
            self.assert_guarded()
            self.migrate("DROP SCHEMA fencelock CASCADE")

    def test_an_administrators_upgrade_leaves_the_kit_to_its_owner(self):
        self.migrate(KIT_0_5 + USAGE)
        self.admin(KIT)
        self.migrate(KIT + ACCOUNT_GUARD)
        self.assert_guarded()

    def test_a_table_owner_adds_guards_to_an_administrators_kit(self):
        self.admin(KIT + USAGE + USAGE.replace("payouts", "migrations"))
        self.migrate(PAYMENT_GUARD)
        self.assert_guarded("INSERT INTO payment VALUES (7)")


class NewGuards(shop.Case):
    schema = KIT + USAGE + TABLES

    def test_the_guide_adds_and_changes_guards_during_payments(self):
        with self.payments():
            for migration in *GUARDS, shop.RETYPE:
                self.migrate(migration)
        self.assertEqual(self.app(LIST), LISTED)
        self.assert_guarded()

    def test_control_two_tables_in_one_transaction_deadlock(self):
        self.app(f"BEGIN; {CLAIM} INSERT INTO payment VALUES (7)")
        migration = self.connect("fencelock")
        migration(f"BEGIN; SET deadlock_timeout = 1; {ACCOUNT_GUARD}")
        payment = self.blocked(self.app, DEBIT)
        errors = self.pool.submit(migration, PAYMENT_GUARD).exception(), payment.exception()
        self.assertEqual([error.pgcode for error in errors if error], ["40P01"])

    def test_a_payment_with_an_older_snapshot_passes_a_new_guard(self):
        self.app(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {CLAIM}")
        self.migrate(ACCOUNT_GUARD)
        self.app(DEBIT + "COMMIT")
        self.assertEqual(self.app.warnings, "")

    def test_an_unchanged_guard_takes_no_lock(self):
        guards = "".join(GUARDS) + """SELECT fencelock.add_guard('account', 'delete or update of "id",BALANCE', 'a');"""
        for tables in "", PARTITIONS:
            before = self.migrate(tables + guards + TRIGGERS)
            self.assertEqual(self.migrate(f"""{guards} SELECT mode FROM pg_locks
                WHERE pid = pg_backend_pid() AND mode <> 'AccessShareLock' AND locktype <> 'virtualxid'"""), [])
            self.assertEqual(self.migrate(TRIGGERS), before)

    def test_two_migrations_add_one_guard_concurrently(self):
        self.migrate(f"BEGIN; {PAYMENT_GUARD}")
        second = self.blocked(self.connect("migrations"), PAYMENT_GUARD.splitlines()[0])
        self.migrate("COMMIT")
        second.result()
        self.assertEqual(self.app(LIST), LISTED[1:])

    def test_a_guard_for_another_lock_is_refused_until_the_first_is_dropped(self):
        other = ACCOUNT_GUARD.replace("account/", "customer/")
        self.migrate(ACCOUNT_GUARD)
        refusal = self.assert_fails("42710", self.migrate, other)
        self.assertIn('already has a guard for "account/"', refusal)
        self.assert_guarded()
        self.migrate("SELECT " + re.search(r"fencelock.drop_guard\(.*?\)", refusal)[0] + ";" + other)
        self.assert_fails("FL003", self.app, CLAIM + DEBIT)


class Upgrades(shop.Case):
    schema = TABLES

    def test_the_guards_of_each_release_upgrade_during_payments_and_detect_a_swap(self):
        for earlier in KITS_WITH_GUARDS:
            self.begin_again()
            self.migrate(f"{earlier} {USAGE} SELECT fencelock.set_idle_timeout('1h'), fencelock.claim('old', 9)")
            names = [self.migrate(guard) for guard in GUARDS]
            with self.payments():
                self.migrate(KIT)
            self.assertEqual((self.migrate.warnings, self.app(LIST)), ("", LISTED))
            self.assertEqual(self.app(CLAIM + "SHOW idle_in_transaction_session_timeout"), [("1h",)])
            self.assert_fails("FL001", self.app, "SELECT fencelock.claim('old', 8)")
            self.assert_guarded()
            self.assert_guarded("INSERT INTO payment VALUES (7)")
            self.migrate(SWAP + KIT)
            self.assert_asks_for_repair()
            self.assertEqual([self.migrate(guard) for guard in GUARDS], names)
            self.assert_guarded()

    def test_each_released_function_keeps_its_signature(self):
        signatures = """SELECT proname, pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc
            WHERE pronamespace = 'fencelock'::regnamespace"""
        present = set(self.migrate(KIT + signatures))
        for earlier in texts.released_kits("postgresql.sql"):
            self.assertLessEqual(set(self.migrate(f"DROP SCHEMA fencelock CASCADE; {earlier} {signatures}")), present)

    def test_an_upgrade_and_a_payment_do_not_wait_for_each_other(self):
        self.migrate(KIT_0_5 + USAGE + "".join(GUARDS))
        self.app(OPEN_PAYMENT)
        self.migrate(f"BEGIN; SET LOCAL lock_timeout = 1; {KIT}")
        self.app(f"COMMIT; SET lock_timeout = 1; {OPEN_PAYMENT}")
        self.migrate("COMMIT")
        self.assertEqual(self.app(f"{DEBIT} COMMIT; SELECT min(balance) FROM account"), [(-3,)])

    def test_a_guard_of_0_5_counts_as_changed(self):
        before = self.migrate(KIT_0_5 + ACCOUNT_GUARD + KIT + TRIGGERS)
        self.assertNotEqual(self.migrate(ACCOUNT_GUARD + TRIGGERS), before)

    def test_a_guard_with_a_hashed_name_is_converted(self):
        guard = ACCOUNT_GUARD.replace("UPDATE OF balance", 'delete or update of note, "balance" or insert')
        self.assertNotIn("balance", self.migrate(KIT_0_5 + USAGE + guard)[0][0])
        self.migrate(KIT + SWAP)
        self.assert_asks_for_repair()

    def test_a_guard_that_cannot_be_converted_is_named_and_stops_no_payment(self):
        for steps, problem in (ACCOUNT_GUARD + SWAP, "unverified"), (PARTITIONS + ACCOUNT_GUARD, "partial"):
            self.begin_again()
            self.migrate(KIT_0_5 + USAGE + steps + KIT)
            self.assertIn(f"balance_by_id of account must be added again ({problem})", self.migrate.warnings)
            self.app(CLAIM + DEBIT)
            self.migrate(ACCOUNT_GUARD)
            self.assertEqual(self.problems(), [])
            self.assert_guarded()

    def test_new_guards_survive_the_migration_of_an_earlier_package(self):
        self.migrate(KIT + USAGE + PARTITIONS + ACCOUNT_GUARD + KIT_0_5)
        self.assert_guarded()
        self.assertEqual(self.app("SELECT balance FROM account"), [(-1,)])
