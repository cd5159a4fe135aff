"""fence/postgresql.sql on a real server."""
import sys
import unittest

from fence import postgres, sql_fence


class FenceTest(sql_fence.SqlFence, unittest.TestCase):
    make_server = postgres.Postgres
    file, table, serial = "postgresql.sql", "fencelock.fence", "serial"
    statement = """SELECT fencelock."{how}"('{resource}', {token})"""
    waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
    stale, unclaimed = "FL001", "FL002"

    def setUp(self):
        self.server.sql("""DROP TABLE IF EXISTS ledger; DELETE FROM fencelock.fence;
            CREATE TABLE ledger (id int PRIMARY KEY, paid int NOT NULL, by_token bigint);
            INSERT INTO ledger VALUES (1, 0, NULL);""")

    def test_a_permit_fences_out_an_earlier_exclusive_holder(self):
        self.server.sql(self.call("claim_slot", "0, 3"))
        self.assertIn(self.stale, self.try_call("claim", 2).stderr)
        self.server.sql(self.call("claim", 4))
        self.server.sql(self.call("claim_slot", "12, 5"))
        for how in "claim", "check":
            self.assertIn(self.stale, self.try_call(how, 4).stderr)
        self.server.sql("SELECT fencelock.claim('in', 1)")

    def test_a_claim_fails_if_its_row_is_deleted(self):
        self.server.sql("SELECT fencelock.claim('inv', 5)")
        deleting, claiming = self.server.session(), self.server.session()
        deleting.run("BEGIN; DELETE FROM fencelock.fence WHERE resource = 'inv';")
        claiming.send("SELECT fencelock.claim('inv', 3);")
        self.await_one_waiter()
        deleting.run("COMMIT;")
        said = claiming.wait()
        passed = self.server.sql("SELECT token FROM fencelock.fence WHERE resource = 'inv'").stdout.strip()
        self.assertTrue("40001" in said or passed == "3", said)  # refused, or recorded: never passed unseen
        deleting.close()
        claiming.close()

    def test_a_waiting_claim_sees_earlier_commits_at_every_isolation_level(self):
        for level in ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"):
            for how in ("claim", '"check"'):
                self.server.sql("""DELETE FROM fencelock.fence; DROP TABLE IF EXISTS payment;
                    CREATE TABLE payment (token bigint); SELECT fencelock.claim('inv', 1)""")
                old, new = self.server.session(), self.server.session()
                old.run(f"BEGIN; SELECT fencelock.{how}('inv', 1); INSERT INTO payment VALUES (1);")
                new.send(f"""BEGIN ISOLATION LEVEL {level}; SELECT fencelock.claim('inv', 2);
                    INSERT INTO payment SELECT 2 WHERE NOT EXISTS (SELECT 1 FROM payment); COMMIT;""")
                self.await_one_waiter()
                old.run("COMMIT;")
                told = new.wait()
                self.assertEqual("40001" in told, level != "READ COMMITTED", told)
                self.assertEqual(self.server.sql("SELECT token FROM payment").stdout.split(), ["1"], level + how)
                old.close()
                new.close()

    def test_an_application_can_claim_but_not_lower_a_token(self):
        self.server.sql("""DROP OWNED BY payouts; DROP ROLE payouts""", check=False)
        self.server.sql("""CREATE ROLE payouts; GRANT USAGE ON SCHEMA fencelock TO payouts;
            GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencelock TO payouts""")
        self.server.sql("""SET ROLE payouts; SELECT fencelock.claim('inv', 2); SELECT fencelock."check"('inv', 2)""")
        lower = self.server.sql("SET ROLE payouts; UPDATE fencelock.fence SET token = 1", check=False)
        self.assertIn("42501", lower.stderr)

    def test_a_guarded_row_rejects_writes_without_a_check(self):
        self.server.sql("""CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON ledger
            FOR EACH ROW EXECUTE FUNCTION fencelock.guard('ledger/', 'id'); SELECT fencelock.claim('ledger/1', 5)""")
        for write in ("UPDATE ledger SET paid = 9", "DELETE FROM ledger", "INSERT INTO ledger VALUES (2, 0, 0)"):
            self.assertIn("FL003", self.server.sql(write, check=False).stderr, write)
        check = "BEGIN; SELECT fencelock.\"check\"('ledger/1', 5);"
        moved = self.server.sql(f"{check} UPDATE ledger SET id = 2; COMMIT", check=False)
        self.assertIn('"ledger/2"', moved.stderr)
        self.server.sql(f"{check} SAVEPOINT s; UPDATE ledger SET paid = 1; RELEASE s; COMMIT")
        self.server.sql(f"{check} DELETE FROM ledger; COMMIT")

    def test_a_guarded_table_rejects_writes_without_a_check(self):
        self.server.sql("""CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON ledger
            FOR EACH STATEMENT EXECUTE FUNCTION fencelock.guard('ledger')""")
        for write in ("UPDATE ledger SET paid = 9", "TRUNCATE ledger"):
            self.assertIn("FL003", self.server.sql(write, check=False).stderr, write)
        self.server.sql("BEGIN; SELECT fencelock.claim('ledger', 5); UPDATE ledger SET paid = 1; COMMIT")


if __name__ == "__main__":
    if postgres.bin_dir() is None:
        print("PostgreSQL's server is not installed: scripts/install-deps test-extra")
        sys.exit(77)
    unittest.main(verbosity=2)
