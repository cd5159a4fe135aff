"""The reference's recipes for batches, copies and replicas."""
import re
import shutil
import tempfile

from fence.stores import postgresql_shop as shop, texts
from fence.stores.postgresql_shop import CLAIM, DEBIT, GUARDS, KIT, KIT_0_5, LIST, LISTED, SWAP, USAGE
from rig import wait_for

setUpModule = shop.start
BATCH, PRUNE = texts.examples("Batches", "sql", texts.POSTGRESQL)
DUMP, RESTORE, RESTORE_DATA = re.findall(r"`((?:pg_dump|pg_restore|psql) .*?)`",
                                         texts.section("Copies and replicas", texts.POSTGRESQL))
STALE_CLAIM = "SELECT fencelock.claim('account/7', 4);"


class Batches(shop.Case):
    def test_a_holder_that_has_read_does_not_overwrite_the_batch(self):
        self.app(f"BEGIN; {CLAIM}")
        batch = self.blocked(self.migrate, BATCH)
        self.app("UPDATE account SET balance = 10 WHERE id = 7; COMMIT")
        batch.result()
        self.assertEqual(self.app("SELECT balance FROM account ORDER BY id"), [(11,), (1,)])

    def test_control_it_overwrites_a_bare_bypass(self):
        self.app(f"BEGIN; {CLAIM}")
        self.migrate(re.sub("LOCK .*", "", BATCH))
        self.app("UPDATE account SET balance = 10 WHERE id = 7; COMMIT")
        self.assertEqual(self.app("SELECT balance FROM account ORDER BY id"), [(10,), (1,)])

    def test_pruning_keeps_recent_rows_and_skips_a_row_in_use(self):
        self.migrate("""INSERT INTO fencelock.fence (resource, token, checked_at)
            SELECT 'account/' || generate_series(1, 1500), 1, now() - interval '1 year';
            SELECT fencelock.claim('a', 1)""")
        self.app(f"BEGIN; {CLAIM}")
        for left in 501, 2, 2:
            self.assertEqual(self.migrate(PRUNE + "SELECT count(*) FROM fencelock.fence"), [(left,)])


class Copies(shop.Case):
    def setUp(self):
        super().setUp()
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.admin("CREATE DATABASE restored OWNER migrations")
        self.addCleanup(self.admin, "DROP DATABASE restored WITH (FORCE)")
        self.owner, self.copy = self.connect("migrations", "restored"), self.connect("payouts", "restored")
        self.app(CLAIM + "INSERT INTO payment VALUES (7)")

    def succeed(self, script):
        done = self.shell(script, cwd=self.directory)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_staging_gets_the_guards_without_the_tokens(self):
        self.succeed(f"{DUMP}; {RESTORE}")
        self.copy(STALE_CLAIM)
        self.assert_guarded(app=self.copy)

    def test_a_whole_restore_keeps_tokens_and_converted_guards(self):
        self.migrate(f"DROP SCHEMA fencelock CASCADE; {KIT_0_5} {USAGE} {''.join(GUARDS)} {CLAIM} {KIT}")
        self.succeed(re.sub(r"--exclude\S*", "", f"{DUMP}; {RESTORE}"))
        self.assert_fails("FL001", self.copy, STALE_CLAIM)
        self.assertEqual(self.copy(LIST), LISTED)
        self.owner(SWAP)
        self.assert_fails("FL003", self.copy, DEBIT)

    def test_a_role_that_reads_only_public_needs_a_grant_to_dump_and_still_cannot_claim(self):
        for grants in shop.BACKUP_GRANTS, "RESET ROLE; GRANT pg_read_all_data TO backup;":
            self.begin_again()
            self.admin("CREATE ROLE backup LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO backup")
            self.addCleanup(self.admin, "DROP OWNED BY backup; DROP ROLE backup")
            self.assertIn("permission denied for schema fencelock", self.shell("pg_dump shop", user="backup").stderr)
            self.admin(f"SET LOCAL ROLE migrations; {grants}")
            self.succeed(f"pg_dump -U backup -Fc -f shop.dump shop; {RESTORE}")
            self.addCleanup(self.connect("fencelock", "restored"), "DROP OWNED BY backup")
            self.assert_fails("FL001", self.copy, STALE_CLAIM)
            self.assert_guarded(app=self.copy)
            self.assert_fails("42501", self.connect("backup"), CLAIM.replace("5", "6"))

    def test_a_dump_of_both_schemas_keeps_tokens_and_guards(self):
        self.succeed("pg_dump -n public -n fencelock shop | psql -X restored")
        self.assert_fails("FL001", self.copy, STALE_CLAIM)
        self.assert_guarded(app=self.copy)

    def test_the_restore_accepts_excluded_schemas_but_not_selected_ones(self):
        self.migrate("CREATE SCHEMA archive")
        control = self.shell(f"{DUMP} -n public -n fencelock; {RESTORE}", cwd=self.directory)
        self.assertIn('schema "public" already exists', control.stderr)
        self.succeed(f"pg_dump -Fc -N archive -f shop.dump shop; {RESTORE}")
        self.assert_fails("FL001", self.copy, STALE_CLAIM)
        self.assert_guarded(app=self.copy)

    def test_control_a_dump_of_public_has_no_guards_even_after_a_load_of_the_kit(self):
        self.succeed("pg_dump -n public shop | psql -X restored")
        self.owner(KIT + USAGE)
        self.assertEqual(self.copy(DEBIT + LIST), [])

    def test_data_is_restored_into_guarded_tables(self):
        self.succeed(f"{DUMP}; {RESTORE} --schema-only; pg_dump --data-only -f data.sql shop")
        control = self.shell(RESTORE_DATA.replace("fencelock.bypass_guards()", "1"), cwd=self.directory)
        self.assertIn("without a token check", control.stderr)
        self.succeed(RESTORE_DATA)
        self.assertEqual(self.copy("TABLE payment"), [(7,)])

    def test_a_subscriber_that_is_upgraded_first_gets_tokens_and_guarded_rows(self):
        self.migrate(f"DROP SCHEMA fencelock CASCADE; {texts.released_kits('postgresql.sql')[0]} {USAGE}")
        self.migrate("CREATE PUBLICATION shop FOR TABLE payment, fencelock.fence")
        self.owner(self.schema)
        self.admin("SELECT pg_create_logical_replication_slot('shop', 'pgoutput')")
        subscriber = self.connect("fencelock", "restored")
        subscriber("CREATE SUBSCRIPTION shop CONNECTION %s PUBLICATION shop WITH (create_slot = off, copy_data = off)",
                   f"host={self.server.dir} port={self.server.port} user=fencelock dbname=shop")
        self.addCleanup(subscriber, "DROP SUBSCRIPTION shop")
        self.app(STALE_CLAIM + "INSERT INTO payment VALUES (7)")
        self.migrate(KIT)
        self.app(CLAIM + "INSERT INTO payment VALUES (7)")
        wait_for(lambda: len(subscriber("TABLE payment")) == 2, "the replicated payments")
        self.assert_fails("FL001", self.copy, STALE_CLAIM)


class Failover(shop.Case):
    def test_a_lost_claim_fails_its_check_and_admits_the_previous_holder_until_the_next_claim(self):
        self.app(STALE_CLAIM)
        replica = type(self.server)()
        self.addCleanup(shutil.rmtree, replica.dir)
        replica.server("pg_basebackup", "-h", self.server.dir, "-p", str(self.server.port), "-U", "fencelock",
                       "--checkpoint=fast", "--no-sync", "-D", replica.data)
        self.app(CLAIM)
        replica.start()
        self.addCleanup(replica.crash)
        promoted = self.connect("payouts", server=replica)
        self.assert_fails("FL002", promoted, CLAIM.replace("claim", "check"))
        promoted(STALE_CLAIM + DEBIT)
        promoted(CLAIM)
        self.assert_fails("FL001", promoted, STALE_CLAIM)
