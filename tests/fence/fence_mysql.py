"""fence/mysql.sql on a real MariaDB server."""
import unittest

from fence import mariadb, sql_fence


class FenceTest(sql_fence.SqlFence, unittest.TestCase):
    make_server = mariadb.MariaDB
    file, table, serial = "mysql.sql", "fencelock_fence", "INT AUTO_INCREMENT PRIMARY KEY"
    statement = "CALL fencelock_{how}('{resource}', {token})"
    waiting = "SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'"
    stale, unclaimed = "ERROR 32001 (45000)", "ERROR 32002 (45000)"

    def setUp(self):
        self.server.sql("""DELETE FROM fencelock_fence; DROP TABLE IF EXISTS ledger;
            CREATE TABLE ledger (id INT PRIMARY KEY, paid INT NOT NULL, by_token BIGINT) ENGINE = InnoDB;
            INSERT INTO ledger VALUES (1, 0, NULL);""")

    def test_invalid_arguments_have_their_own_error(self):
        self.assertIn("ERROR 32004 (45000)", self.try_call("claim", "NULL").stderr)
        self.assertIn(self.unclaimed, self.try_call("check", "NULL").stderr)

    def test_a_waiting_claim_sees_earlier_commits_at_every_isolation_level(self):
        for level in ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"):
            for how in ("claim", "check"):
                self.server.sql(f"""DELETE FROM fencelock_fence; DROP TABLE IF EXISTS payment;
                    CREATE TABLE payment (token BIGINT) ENGINE = InnoDB; BEGIN; {self.call('claim', 1)}; COMMIT""")
                old, new = self.server.session(), self.server.session()
                old.run(f"BEGIN; {self.call(how, 1)}; INSERT INTO payment VALUES (1);")
                new.send(f"""SET TRANSACTION ISOLATION LEVEL {level}; BEGIN; {self.call('claim', 2)};
                    SELECT COUNT(*) INTO @paid FROM payment;
                    INSERT INTO payment SELECT 2 FROM DUAL WHERE @paid = 0; COMMIT;""")
                self.await_one_waiter()
                old.run("COMMIT;")
                new.wait()
                self.assertEqual(self.server.sql("SELECT token FROM payment").stdout.split(), ["1"], level + how)
                old.close()
                new.close()

    def test_a_snapshot_conflict_is_stale_only_after_a_higher_token(self):
        if not self.server.sql("SHOW VARIABLES LIKE 'innodb_snapshot_isolation'").stdout:
            self.skipTest("this server has no innodb_snapshot_isolation")
        session = self.server.session()
        self.addCleanup(session.close)
        self.commit(self.call("claim", 1))
        for token, refusal in (1, "ERROR 32007"), (2, self.stale):
            session.run("SET innodb_snapshot_isolation = ON; BEGIN; SELECT paid FROM ledger;")
            self.commit(self.call("claim", token))
            self.assertIn(refusal, session.run(self.call("claim", 1) + ";"))

    def test_an_application_can_claim_but_not_lower_a_token(self):
        self.server.sql("""CREATE USER app@localhost; GRANT SELECT, UPDATE ON payouts.ledger TO app@localhost;
            GRANT EXECUTE ON PROCEDURE payouts.fencelock_claim TO app@localhost;
            GRANT EXECUTE ON PROCEDURE payouts.fencelock_check TO app@localhost""")
        self.commit(f"{self.call('claim', 2)}; {self.call('check', 2)}", user="app")
        self.assertIn(self.stale, self.commit(self.call("claim", 1), user="app", check=False).stderr)
        lower = self.server.sql("UPDATE fencelock_fence SET token = 1", user="app", check=False)
        self.assertIn("denied", lower.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
