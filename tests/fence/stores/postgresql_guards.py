"""Guards through changes of the schema, the keys that they read, and serializable holders."""
import contextlib
import os

from psycopg2.errors import LockNotAvailable

from fence.stores import postgresql_shop as shop
from fence.stores.postgresql_shop import (ACCOUNT_GUARD, CLAIM, DEBIT, KIT, KIT_0_5, LIST, LISTED, PARTITIONS, SWAP,
                                          USAGE)

setUpModule = shop.start
REPLACE = "ALTER TABLE account DROP balance CASCADE, ADD balance int;"
CHILD = "CREATE TABLE part () INHERITS (account); INSERT INTO part VALUES (7, 0);"
KEYS = {
    "smallint": "-7", "bigint": "9007199254740993", "numeric(6, 2)": "7.5", "float8": "1.2345678901234567e30",
    "real": "NaN", "text": 'a "b" \\ {c}', "varchar(9)": "NULL", "char(5)": "ab", 'text COLLATE "C"': "",
    "uuid": "A0EEBC999C0B4EF8BB6D6BB9BD380A11", "bytea": "ab", "date": "2026-01-02", "timestamp": "2026-01-02 03:04",
    "timestamptz": "2026-01-02 03:04Z", "interval": "1 day 2 hours", "inet": "10.0.0.1", "money": "7", "int[]": "{1,2}",
    "tstzrange": "[2026-01-02 03:04Z,)", "json": '{"b":1,  "a":2}', "jsonb": '"a"', "colour": "red",
    "boolean": "t", "moment": "2026-01-02 03:04Z", "pair": "(1,2026-01-02)"}


class SchemaChanges(shop.Case):
    def test_a_replaced_column_fails_the_write_with_advice_that_works(self):
        for change, problem in (SWAP, "swapped"), (REPLACE, "dropped"):
            self.migrate(change)
            self.assertEqual(self.problems(), [problem])
            self.migrate("SELECT fencelock.bypass_guards();" + DEBIT)
            self.migrate(self.assert_asks_for_repair() + ACCOUNT_GUARD)
            self.assert_guarded()

    def test_a_guard_on_a_swapped_column_counts_as_changed(self):
        self.migrate(SWAP + ACCOUNT_GUARD + "ALTER TABLE account DROP narrow")
        self.assert_guarded()

    def test_partitions_and_children_detect_a_replaced_column(self):
        direct = DEBIT.replace("account", "part")
        for tables in PARTITIONS, CHILD:
            self.begin_again()
            self.migrate(tables + ACCOUNT_GUARD)
            for change in SWAP, REPLACE:
                self.migrate(change)
                self.assert_asks_for_repair(direct)
                self.migrate(self.assert_asks_for_repair() + ACCOUNT_GUARD)
                self.assertEqual((self.migrate.warnings, self.app(LIST)), ("", LISTED))
                self.assert_guarded(direct)

    def test_a_later_partition_detects_a_swap(self):
        self.migrate(f"""{PARTITIONS} {ACCOUNT_GUARD} CREATE TABLE later PARTITION OF account DEFAULT;
            INSERT INTO later VALUES (8, 0); {SWAP}""")
        self.assert_asks_for_repair("UPDATE later SET balance = 1")

    def test_a_row_that_moves_to_another_partition_detects_a_replaced_column(self):
        self.migrate(PARTITIONS + "CREATE TABLE later PARTITION OF account DEFAULT")
        for change in SWAP, REPLACE:
            self.migrate(ACCOUNT_GUARD + change)
            self.assert_asks_for_repair("UPDATE account SET id = 8, balance = 1")

    def test_a_table_that_became_a_partition_is_listed_until_its_parent_is_guarded(self):
        self.migrate("""ALTER TABLE account RENAME TO part; CREATE TABLE account (LIKE part) PARTITION BY LIST (id);
            DELETE FROM part WHERE id = 7; ALTER TABLE account ATTACH PARTITION part FOR VALUES IN (8);
            CREATE TABLE later PARTITION OF account DEFAULT; INSERT INTO account VALUES (7, 0)""")
        self.assertEqual(self.problems(), ["partial"])
        self.migrate(ACCOUNT_GUARD.replace("'account'", "'part'"))
        self.assertEqual(self.problems(), ["one partition"])
        self.migrate(ACCOUNT_GUARD)
        self.assertEqual(self.app(LIST), LISTED)
        self.assert_guarded()

    def test_a_guard_of_one_partition_detects_a_swap_through_the_parent(self):
        self.migrate(PARTITIONS + ACCOUNT_GUARD.replace("'account'", "'part'") + SWAP)
        self.assert_asks_for_repair()

    def test_a_renamed_column_stays_guarded_and_warns_once(self):
        self.migrate("ALTER TABLE account RENAME balance TO cents")
        for warnings in 1, 0:
            self.assert_guarded(DEBIT.replace("balance", "cents"))
            self.assertEqual(self.app.warnings.count("cannot detect a swap"), warnings)
        self.assertEqual(self.problems(), ["renamed"])

    def test_a_renamed_key_fails_the_write(self):
        self.assert_guarded()
        self.migrate("ALTER TABLE account RENAME id TO number")
        self.assert_asks_for_repair(CLAIM + DEBIT.replace("id", "number"))
        self.assertEqual(self.problems(), ["no key"])
        self.migrate("SELECT fencelock.bypass_guards(); UPDATE account SET balance = 1")

    def test_a_refused_change_names_the_guard(self):
        for state, change in ("0A000", "ALTER balance TYPE bigint"), ("2BP01", "DROP balance"):
            self.assertIn("fencelock_update_of_balance_by_id",
                          self.assert_fails(state, self.migrate, f"ALTER TABLE account {change}"))

    def test_an_open_connection_follows_each_change_of_the_key(self):
        write = DEBIT.replace("7", "'7'")
        self.migrate("CREATE TYPE digit AS ENUM ('7', '8')")
        for change in ("ALTER id TYPE bigint", "ALTER id TYPE text", "ALTER id TYPE digit USING id::digit",
                       "ALTER id TYPE numeric USING id::text::int; DROP TYPE digit", "DROP id, ADD id int DEFAULT 7"):
            self.assert_guarded(write)
            self.migrate(f"ALTER TABLE account {change}")
            self.app(CLAIM + write)

    def test_the_list_shows_what_no_trigger_can_notice(self):
        for change, problem in ("ALTER TABLE account DISABLE TRIGGER USER", "disabled"), (CHILD, "partial"):
            self.migrate(change)
            self.assertEqual(self.problems(), [problem])
            self.migrate(ACCOUNT_GUARD)
            self.assertEqual(self.app(LIST), LISTED)
        self.migrate("ALTER TABLE account RENAME TO earlier; CREATE TABLE account (LIKE earlier INCLUDING ALL)")
        self.assert_guarded(DEBIT.replace("account", "earlier"))
        self.assertEqual([row[0] for row in self.app(LIST)], ["earlier", "payment"])

    def test_the_list_shows_another_trigger_that_assigns_a_guarded_column_or_the_key(self):
        self.migrate("ALTER TABLE account ADD wide bigint")
        for code, problems in (("NEW.balance := NEW.wide", ["other trigger"]),
                               ('SELECT 8 INTO new."id"', ["other trigger"]),
                               ("IF NEW.balance = 0 THEN NEW.wide = NEW.balance; END IF", [])):
            self.migrate(f"""DROP FUNCTION IF EXISTS sync CASCADE;
                CREATE FUNCTION sync() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {code}; RETURN NEW; END $$;
                CREATE TRIGGER sync BEFORE UPDATE ON account FOR EACH ROW EXECUTE FUNCTION sync()""")
            self.assertEqual(self.problems(), problems, code)

    def test_the_list_does_not_vouch_for_a_trigger_that_may_not_fire(self):
        self.assertEqual(self.admin("""SET LOCAL session_replication_role = replica;
            SELECT DISTINCT problem FROM fencelock.guards()"""), [("replica role",)])
        self.migrate("""CREATE TRIGGER own BEFORE UPDATE ON account FOR EACH ROW WHEN (NEW.balance > 0)
            EXECUTE FUNCTION fencelock.guard('a')""")
        self.assertEqual(self.problems(), ["conditional"])

    def test_a_guard_with_a_disabled_partition_counts_as_changed(self):
        self.migrate(PARTITIONS + ACCOUNT_GUARD + "ALTER TABLE part DISABLE TRIGGER USER;" + ACCOUNT_GUARD)
        self.assert_guarded()

    def test_partitions_look_for_a_swap_once_in_each_statement(self):
        self.migrate(PARTITIONS + ACCOUNT_GUARD + "INSERT INTO account SELECT 7, 0 FROM generate_series(1, 99)")
        self.assertEqual(self.admin("""SET LOCAL track_functions = pl; UPDATE account SET id = id; DELETE FROM part;
            SELECT pg_stat_get_xact_function_calls('fencelock.demand_guard'::regproc)"""), [(2,)])

    def test_a_new_key_does_not_wait_for_another_migration(self):
        self.migrate("CREATE TABLE invoice (payer int); CREATE TABLE refund (payee int)")
        self.connect("migrations")("BEGIN; SELECT fencelock.add_guard('refund', 'INSERT', 'account/', 'payee')")
        self.migrate("SELECT fencelock.add_guard('invoice', 'INSERT', 'account/', 'payer')")
        self.assertIn("compile_keys()", self.migrate.warnings)
        self.assert_guarded("INSERT INTO invoice VALUES (7)")

    def test_a_new_guard_waits_for_an_open_load_no_longer_than_the_guides_timeout(self):
        self.migrate("SELECT fencelock.drop_guard('account', 'fencelock_update_of_balance_by_id')")
        load = self.connect("migrations")
        load("BEGIN;" + KIT)
        with contextlib.suppress(LockNotAvailable):  # only newer releases of PostgreSQL lock a replaced function
            self.migrate(ACCOUNT_GUARD.replace("5s", "100ms"))
        self.app(CLAIM + DEBIT)
        load("COMMIT")
        self.migrate(ACCOUNT_GUARD)
        self.assert_guarded()


class Partitions(shop.Case):
    def listings_for_a_change_of_the_guard(self):
        """Each call of guards() reads all triggers of the database, while the table is locked."""
        return self.connect("fencelock")(f"""SET track_functions = 'all'; {shop.RETYPE}
            SELECT calls FROM pg_stat_xact_user_functions WHERE funcname = 'guards'""")[0][0]

    def test_a_change_of_a_guard_does_not_list_the_guards_of_each_partition(self):
        self.migrate(shop.PARTITIONS + shop.ACCOUNT_GUARD)
        with_one = self.listings_for_a_change_of_the_guard()
        self.migrate("".join(f"CREATE TABLE part_{n} PARTITION OF account FOR VALUES IN ({n});" for n in range(5)))
        self.assertEqual(self.listings_for_a_change_of_the_guard(), with_one)
        self.assert_guarded()


class Keys(shop.Case):
    def test_each_type_gives_the_lock_name_of_0_5(self):
        def refusals():
            return {kind: self.assert_fails("FL003", self.app, f"INSERT INTO t{n} VALUES (%s)", value).splitlines()[0]
                    for n, (kind, value) in enumerate(KEYS.items())}

        self.migrate(f"""DROP SCHEMA fencelock CASCADE; {KIT_0_5} {USAGE} CREATE TYPE colour AS ENUM ('red');
            CREATE DOMAIN moment AS timestamptz; CREATE TYPE pair AS (a int, b date)""")
        for n, kind in enumerate(KEYS):
            self.migrate(f"CREATE TABLE t{n} (k {kind}); SELECT fencelock.add_guard('t{n}', 'INSERT', 'a/', 'k')")
        self.app("""SET TimeZone = 'Asia/Tokyo'; SET DateStyle = German; SET IntervalStyle = iso_8601;
            SET bytea_output = escape; SET extra_float_digits = -3""")
        earlier = refusals()
        self.assertIn('"a/2026-01-02T03:04:00+00:00"', earlier["moment"])
        self.migrate(KIT)
        self.assertEqual(refusals(), earlier)

    def test_a_guard_fetches_no_other_column(self):
        self.migrate("""CREATE TABLE invoice (payer int, paid boolean, pdf bytea, answer json);
            INSERT INTO invoice VALUES (7, false, %s, '"\\u0000"');
            SELECT fencelock.add_guard('invoice', 'UPDATE OF paid', 'account/', 'payer')""", os.urandom(100_000))
        fetched = "SELECT pg_stat_get_xact_blocks_fetched(reltoastrelid) FROM pg_class WHERE relname = 'invoice'"
        self.assertEqual(self.app(f"{CLAIM} UPDATE invoice SET paid = true; {fetched}"), [(0,)])
        self.assertGreater(self.app(f"SELECT md5(pdf) FROM invoice; {fetched}"), [(0,)])

    def test_a_key_can_have_any_name_with_or_without_its_own_branch(self):
        for n, name in enumerate(("loop", "key_column", "guarded", "count", "a\"b'c $$ $body$ %s \\")):
            column, literal = name.replace('"', '""'), name.replace("'", "''")
            self.migrate(f"""CREATE TABLE t{n} ("{column}" int, answer json);
                CREATE TRIGGER fenced BEFORE INSERT ON t{n}
                FOR EACH ROW EXECUTE FUNCTION fencelock.guard('account/', '{literal}')""")
            for step in "SELECT 1", "SELECT fencelock.compile_keys()":
                self.migrate(step)
                self.assert_guarded(f"""INSERT INTO t{n} VALUES (7, '"\\u0000"')""")

    def test_a_row_that_moves_needs_both_claims(self):
        move, other = "UPDATE account SET id = 9, balance = 0 WHERE id = 7", CLAIM.replace("7", "9")
        for claim in CLAIM, other:
            self.assert_fails("FL003", self.app, claim + move)
        self.app(CLAIM + other + move)

    def test_a_null_key_asks_for_a_value(self):
        write = "INSERT INTO payment VALUES (NULL)"
        self.assertIn("Give the column a value", self.assert_fails("FL003", self.app, CLAIM + write))
        self.migrate(f"SELECT fencelock.bypass_guards(); {write}")


class Serializable(shop.Case):
    def assert_all_commit(self, *steps):
        holders = {n: self.connect("payouts") for n in (1, 2, 3)}
        for step in "BEGIN ISOLATION LEVEL SERIALIZABLE", *steps:
            for n, holder in holders.items():
                holder(step.format(n))
        for holder in reversed(holders.values()):
            holder("COMMIT")

    def test_holders_of_different_locks_commit_with_a_small_fence(self):
        self.migrate("""SELECT fencelock.claim('account/' || n, 1), fencelock.claim_slot('pool/' || n, 0, 1)
            FROM generate_series(1, 9) n; ANALYZE fencelock.fence, fencelock.bypass""")
        for call in "claim", "check":
            self.assert_all_commit(
                f"SELECT fencelock.{call}('account/{{0}}', 2), fencelock.check_shared('account/9', 2)",
                "SELECT fencelock.claim_slot('pool/{0}', 0, 2); INSERT INTO payment VALUES ({0})")

    def test_a_name_with_another_collation_is_found_by_the_index(self):
        self.migrate("SELECT fencelock.claim_slot('pool/' || n, 0, 1) FROM generate_series(1, 200) n;" + CLAIM)
        name = "convert_from('account/7', 'UTF8')"  # as the packages send it
        ((rows_read,),) = self.app(f"""SELECT fencelock.claim({name}, 5), fencelock.check({name}, 5),
                fencelock.check_shared({name}, 5), fencelock.demand_row({name}, 'local'),
                fencelock.claim_all(ARRAY[{name}], ARRAY[5]);
            SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class
            WHERE relnamespace = 'fencelock'::regnamespace""")
        self.assertLess(rows_read, 50)

    def test_first_claims_commit(self):
        self.migrate(CLAIM + "ANALYZE fencelock.fence")
        self.assert_all_commit("""SELECT fencelock.claim('account/{0}', 2), fencelock.claim('account/1{0}', 2);
            INSERT INTO payment VALUES ({0}), (1{0})""")

    def test_sets_of_new_and_of_known_names_commit(self):
        self.migrate(CLAIM + "ANALYZE fencelock.fence")
        for _ in range(2):
            self.assert_all_commit("""SELECT fencelock.claim_all(ARRAY['account/{0}', 'account/1{0}'], ARRAY[2, 2]);
                INSERT INTO payment VALUES ({0}), (1{0})""")

    def test_a_noted_row_counts_only_for_its_name_and_its_transaction(self):
        self.app("SET default_transaction_isolation = serializable")
        ((noted,),) = self.app(CLAIM + "SHOW fencelock.rows")
        self.assert_fails("FL003", self.app, CLAIM.replace("7", "8") + DEBIT)
        self.assert_fails("FL003", self.app, f"SET LOCAL fencelock.rows = '{noted}'; {DEBIT}")
